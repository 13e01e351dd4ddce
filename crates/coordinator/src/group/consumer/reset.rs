//! Members of a consumer group give up partitions whose offsets were reset, and get them again.

use super::partitions::Partitions;
use super::record::{ConsumerRecord, MemberAssignment, MemberState};
use super::turn::Turn;
use crate::group::ids::Epoch;
use crate::group::reset::ResetPartition;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId};

impl Turn<'_> {
    /// The target assignment stays: a member that has given up a partition gets it again, unless another one shall have it.
    pub(in crate::group) fn take_back(&mut self, set: &[ResetPartition]) {
        let ids = set.iter().map(|(name, id, partition)| (self.topics.id_of(name, *id), *partition, ()));
        let set: Partitions = ids.collect();
        let changed: Vec<_> = self
            .group
            .members()
            .filter_map(|(id, _)| Some((id.clone(), self.group.assignment(id).without(&set)?)))
            .collect();
        for (id, assignment) in changed {
            self.write(ConsumerRecord::Assignment(id, Some(Arc::new(assignment))));
        }
    }
}

impl MemberAssignment {
    /// True if the member has partitions to give up whose offsets were reset.
    pub(in crate::group) fn has_resets(&self) -> bool {
        self.pending_revocation.iter().any(|(_, _, since)| *since == Epoch::RESET)
    }

    /// True if this partition is one of them.
    pub(in crate::group) fn is_reset(&self, topic: TopicId, partition: PartitionIndex) -> bool {
        self.pending_revocation.get(topic, partition) == Some(&Epoch::RESET)
    }

    /// The assignment in which the member has to give up those of the partitions that it has. None if it has none of them, or is
    /// away and will read the offsets when it comes back.
    fn without(&self, set: &Partitions) -> Option<Self> {
        if self.epoch == Epoch::AWAY || !self.owned().any(|(topic, partition)| set.contains(topic, partition))
        {
            return None;
        }
        let mut after = Self { state: MemberState::UnrevokedPartitions, ..self.clone() };
        for (topic, partition) in self.owned().filter(|(topic, partition)| set.contains(*topic, *partition)) {
            after.assigned.update(topic, partition, |_| None);
            after.pending_revocation.insert(topic, partition, Epoch::RESET);
        }
        Some(after)
    }
}
