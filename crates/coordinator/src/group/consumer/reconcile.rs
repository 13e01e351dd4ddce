//! How a member gets from the partitions that it has to those that it shall have.
//!
//! ```text
//!            has to give up partitions                       has given them up
//!   Stable ─────────────────────────────► UnrevokedPartitions ────────────────┐
//!     ▲                                     ▲                                 │
//!     │ gets the last partition             │ the next target takes some away │
//!     └───────────────────────────── UnreleasedPartitions ◄───────────────────┘
//!                                     some partitions still have another owner
//! ```
//!
//! A member gives up partitions before it enters the next epoch, and a partition is assigned only if no member has it. So a
//! partition never has two owners (D4), also if the coordinator changes in between: the log has each step before the member
//! learns of it.

use super::partitions::{PartitionMap, Partitions};
use super::record::{MemberAssignment, MemberState};
use crate::group::ids::Epoch;
use base::{PartitionIndex, TopicId, planted};

/// What decides about the next step of a member.
pub(super) struct Reconciliation<'a> {
    /// The epoch of the target assignment.
    pub(super) epoch: Epoch,
    /// What the member shall have.
    pub(super) target: &'a Partitions,
    /// The partitions that the member says it has; none if it does not say.
    pub(super) reported: Option<&'a Partitions>,
    /// True for topics to which the member subscribes now. The target may be older.
    pub(super) is_subscribed: &'a dyn Fn(TopicId) -> bool,
    /// True if another member has the partition.
    pub(super) is_taken: &'a dyn Fn(TopicId, PartitionIndex) -> bool,
}

impl Reconciliation<'_> {
    /// The next step, which may be none.
    pub(super) fn next(&self, member: &MemberAssignment) -> MemberAssignment {
        match member.state {
            MemberState::Stable if member.epoch == self.epoch => self.without_unsubscribed(member),
            MemberState::UnrevokedPartitions | MemberState::Unknown(_)
                if self.still_has(&member.pending_revocation) =>
            {
                self.without_unsubscribed(member)
            }
            MemberState::Stable
            | MemberState::UnrevokedPartitions
            | MemberState::UnreleasedPartitions
            | MemberState::Unknown(_) => self.towards_target(member),
        }
    }

    /// True if the member has one of these partitions, or does not say that it has none.
    fn still_has(&self, partitions: &PartitionMap<Epoch>) -> bool {
        !partitions.is_empty() && self.reported.is_none_or(|reported| reported.intersects(partitions))
    }

    fn is_targeted(&self, topic: TopicId, partition: PartitionIndex) -> bool {
        self.target.contains(topic, partition) && (self.is_subscribed)(topic)
    }

    fn towards_target(&self, member: &MemberAssignment) -> MemberAssignment {
        let (mut assigned, excess) =
            split(&member.assigned, |topic, partition| self.is_targeted(topic, partition));
        if self.still_has(&excess) && !planted!(D4) {
            return MemberAssignment {
                state: MemberState::UnrevokedPartitions,
                assigned,
                pending_revocation: excess,
                ..member.clone()
            };
        }
        let mut state = MemberState::Stable;
        for (topic, partition, ()) in self.target.iter() {
            if assigned.contains(topic, partition) || !(self.is_subscribed)(topic) {
                continue;
            }
            if (self.is_taken)(topic, partition) && !planted!(D4) {
                state = MemberState::UnreleasedPartitions;
            } else {
                assigned.insert(topic, partition, self.epoch);
            }
        }
        let previous_epoch = if member.epoch == self.epoch { member.previous_epoch } else { member.epoch };
        let pending_revocation = PartitionMap::default();
        MemberAssignment { epoch: self.epoch, previous_epoch, state, assigned, pending_revocation }
    }

    /// Topics to which a member does not subscribe any more are taken away at once, and not with the next target.
    fn without_unsubscribed(&self, member: &MemberAssignment) -> MemberAssignment {
        let (assigned, mut excess) = split(&member.assigned, |topic, _| (self.is_subscribed)(topic));
        if excess.is_empty() {
            return member.clone();
        }
        if !self.still_has(&excess) {
            return MemberAssignment { assigned, ..member.clone() };
        }
        for (topic, partition, epoch) in member.pending_revocation.iter() {
            excess.insert(topic, partition, *epoch);
        }
        MemberAssignment {
            state: MemberState::UnrevokedPartitions,
            assigned,
            pending_revocation: excess,
            ..member.clone()
        }
    }
}

/// The partitions for which `is_kept` is true, and the others.
fn split(
    partitions: &PartitionMap<Epoch>,
    is_kept: impl Fn(TopicId, PartitionIndex) -> bool,
) -> (PartitionMap<Epoch>, PartitionMap<Epoch>) {
    let (mut kept, mut others) = (PartitionMap::default(), PartitionMap::default());
    for (topic, partition, epoch) in partitions.iter() {
        let side = if is_kept(topic, partition) { &mut kept } else { &mut others };
        side.insert(topic, partition, *epoch);
    }
    (kept, others)
}
