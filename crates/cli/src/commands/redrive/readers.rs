//! A share group's records return by being appended to their topic, so its other readers would get them twice.

use crate::failure::{Done, Failure};
use client::{Admin, SHARE_PROTOCOL};

/// Fails if another group that the caller may see has a position in the topic. Each job has a group too.
pub(super) async fn require_only(admin: &Admin, topic: &str, group: &str) -> Done {
    let mut others = Vec::new();
    for other in admin.list_groups().await?.into_iter().filter(|other| other.id != group) {
        let reads = if other.protocol_type == SHARE_PROTOCOL {
            admin.share_offsets(&other.id).await?.iter().any(|at| at.topic == topic)
        } else {
            admin.group_offsets(&other.id).await?.iter().any(|at| at.topic == topic)
        };
        others.extend(reads.then_some(other.id));
    }
    if others.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "nothing is sent, because {} would get the records of {topic} a second time. Let the workers of {group} read their \
         dead-letter topic, or add --all-readers if duplicates do no harm",
        others.join(", ")
    )))
}
