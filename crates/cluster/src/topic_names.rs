//! Topic names: the names of the internal topics, and the rules for legal names, with Kafka's error messages.

use crate::refusal::Refusal;
use alloc::format;
use wire::ErrorCode;

/// The topic of consumer groups and their committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic of transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The topic of the records that share groups have delivered.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// The topic of the schema registry. It is no internal one: other registries can write it, and mirrors copy it.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// The topic of the audit log.
pub const AUDIT_TOPIC: &str = "__ottla_audit";

/// The topic of the `Idempotency-Key`s of HTTP ingest.
pub const IDEMPOTENCY_KEYS_TOPIC: &str = "__ottla_idempotency_keys";

/// The longest topic name, in bytes: it becomes a directory name with a partition number behind it.
const NAME_BYTES_MAX: usize = 249;

/// True for the names of topics that belong to the platform.
#[must_use]
pub fn is_internal(name: &str) -> bool {
    matches!(
        name,
        OFFSETS_TOPIC | TRANSACTIONS_TOPIC | AUDIT_TOPIC | SHARE_STATE_TOPIC | IDEMPOTENCY_KEYS_TOPIC
    )
}

/// Checks that `name` may name a topic.
///
/// # Errors
/// INVALID_TOPIC_EXCEPTION with the reason.
pub fn check_topic_name(name: &str) -> Result<(), Refusal> {
    let refuse = |message| Err(Refusal::new(ErrorCode::InvalidTopicException, message));
    if name.is_empty() {
        return refuse("Topic name is invalid: the empty string is not allowed".into());
    }
    if name == "." || name == ".." {
        return refuse(format!("Topic name is invalid: '{name}' is not allowed"));
    }
    if name.len() > NAME_BYTES_MAX {
        return refuse(format!(
            "Topic name is invalid: the length of '{name}' is longer than the max allowed length {NAME_BYTES_MAX}"
        ));
    }
    if !name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-')) {
        return refuse(format!(
            "Topic name is invalid: '{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        ));
    }
    Ok(())
}

/// Names that differ only in `.` and `_` collide in metric names.
pub(crate) fn collide(a: &str, b: &str) -> bool {
    let fold = |byte: u8| if byte == b'.' { b'_' } else { byte };
    a.len() == b.len() && a != b && a.bytes().map(fold).eq(b.bytes().map(fold))
}

/// True when the name can collide with another at all.
pub(crate) fn can_collide(name: &str) -> bool {
    name.bytes().any(|byte| matches!(byte, b'.' | b'_'))
}
