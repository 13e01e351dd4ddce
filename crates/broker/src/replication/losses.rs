//! What a follower does when it has to remove records that it knew as committed.
//!
//! Replication alone never does that. It happens after an unclean election, a recovery of the quorum, a restore from backups of
//! different ages, or a power failure of the replicas of a topic that is not flushed.

use crate::job::Job;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::StorageMail;
use base::{BrokerId, EndOffset, LeaderEpoch, Now, hit};
use replica::{Replica, Truncation};
use std::sync::Arc;

/// Call it before the log is truncated.
pub(super) fn warn_of_lost_records(
    replica: &Replica,
    (leader, leader_start): (BrokerId, EndOffset),
    truncation: Truncation,
    fx: &mut Effects,
) {
    // A follower starts over only if the leader has deleted its records.
    let (Truncation::To(end), Some(own)) = (truncation, replica.follower_position(leader)) else { return };
    let end = replica.truncation_discards_uploads(truncation).unwrap_or(end);
    let lost = end.max(own.log_start).max(leader_start).0..own.high_watermark.0;
    if !lost.is_empty() {
        hit!(committed_records_truncated);
        let text = format!(
            "Replica {}-{} removes the committed offsets {} to {}, because its leader, broker {leader}, does not have them: acknowledged \
             records are lost. If other replicas or backups have them, copy those before their brokers start",
            replica.name,
            replica.index,
            lost.start,
            lost.end - 1
        );
        fx.log(Level::Warn, text);
    }
}

/// True if a job truncates the log. A request for a new copy has no reply, and is dropped if the epoch has changed.
pub(super) fn truncate_or_copy_again(
    replica: Arc<Replica>,
    (epoch, truncation): (LeaderEpoch, Truncation),
    now: Now,
    fx: &mut Effects,
) -> bool {
    if replica.needs_new_copy(truncation) {
        fx.send(StorageMail::CopyAgain(replica, epoch));
        return false;
    }
    if replica.truncation_discards_uploads(truncation).is_some() {
        fx.send(StorageMail::StartOver(replica, epoch));
        return false;
    }
    fx.jobs.push(Job::Truncate { replica, epoch, truncation, now });
    true
}

/// The leader wants the follower to continue at the tier end. The storage owner starts its log over.
pub(super) fn send_to_tier(replica: &Arc<Replica>, epoch: LeaderEpoch, fx: &mut Effects) {
    replica.send_to_tier(epoch);
    fx.send(StorageMail::Tier(replica.clone()));
}
