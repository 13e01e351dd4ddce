//! What brokers and the clients that restore a backup agree on.
//!
//! A topic that is being restored is a mirror topic whose link is [`RESTORE_LINK`], and whose records come from a client.

/// The link of a topic that is being restored. No real link can have this name.
pub const RESTORE_LINK: &str = "(restore)";
/// The client id of Produce requests whose batches keep their offsets.
pub const RESTORE_CLIENT_ID: &str = "ottla-restore";
/// By how much producer ids skip ahead of all that is known, after a repair, a restore or an import.
pub const PRODUCER_ID_MARGIN: i64 = 1_000_000;
/// The same for leader epochs, and after a repair for partition epochs.
pub const EPOCH_MARGIN: i32 = 1_000;
/// A restore does not skip beyond this producer id. No cluster assigns such ids, but a client can put any id into a batch.
pub const PRODUCER_ID_MAX: i64 = 1 << 62;

/// The lowest producer id that is handed out at a time: the time in microseconds. So a controller that was restored from a
/// snapshot does not hand out an id again, for which brokers would discard new records as duplicates (E24).
#[must_use]
pub fn first_producer_id_at(now: base::Timestamp) -> i64 {
    if base::planted!(E24) || base::planted!(E16) {
        0
    } else {
        now.0.saturating_mul(1_000).min(PRODUCER_ID_MAX / 4)
    }
}
