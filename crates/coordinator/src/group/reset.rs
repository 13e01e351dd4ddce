//! Offsets that an operator sets while the group has members.
//!
//! A member knows its position and would go on from there, and then commit over what was set. So it has to give up the
//! partition, whose offset counts from now on, and gets it again. Until it has given it up, its commits for the partition are
//! accepted and dropped: for the application nothing has gone wrong.
//!
//! `ottla.offset.reset.live` allows it for a group. Without it, the coordinator refuses as Kafka does.

use super::hard::{Hard, HardGroup};
use super::ids::TopicName;
use super::offsets::{CommitError, CommitOffsets, TopicOutcome};
use super::record::Record;
use super::shard::Shard;
use super::soft::Soft;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId, hit};

/// A topic by its name and its id, which may be unknown, and a partition.
pub(super) type ResetPartition = (TopicName, TopicId, PartitionIndex);

impl Shard<'_> {
    /// True if the sender is no member, the group has members, and its settings allow this.
    pub(super) fn is_live_reset(&self, request: &CommitOffsets) -> bool {
        let is_nobody =
            request.member.is_none() && request.instance.is_none() && !request.generation.is_some();
        let has_members = || {
            self.has_consumers(&request.group)
                || self.soft.live(&request.group).is_some_and(|live| live.can_reset())
        };
        is_nobody && has_members() && self.soft.consumers.has_live_resets(&request.group)
    }

    /// Lets members give up the partitions whose offsets were set.
    pub(super) fn take_back(&mut self, request: &CommitOffsets, verdicts: &[TopicOutcome<CommitError>]) {
        let set: Vec<ResetPartition> = verdicts
            .iter()
            .flat_map(|topic| {
                let set = topic.partitions.iter().filter(|(_, error)| error.is_none());
                set.map(|(partition, _)| (topic.name.clone(), topic.id, *partition))
            })
            .collect();
        if set.is_empty() {
            return;
        }
        hit!(offsets_reset_under_members);
        let is_consumer_group = self.on_consumers(&request.group, |turn| turn.take_back(&set)).is_some();
        if !is_consumer_group {
            let (hard, now) = (self.hard, self.now);
            self.soft.with(hard, &request.group, now, &mut self.out, |turn| turn.take_back(set));
        }
    }
}

/// Drops the offsets that a member commits for partitions that it has to give up because of a reset.
pub(super) fn drop_overtaken(hard: &Hard, soft: &Soft, request: &CommitOffsets, records: &mut Vec<Record>) {
    let Some(member) = &request.member else { return };
    if let Some(consumers) = hard.group(&request.group).and_then(HardGroup::consumer_group) {
        let assignment = consumers.assignment(member);
        if assignment.has_resets() {
            let topics = soft.consumers.topics();
            drop_commits(records, |topic, id, partition| {
                assignment.is_reset(topics.id_of(topic, id), partition)
            });
        }
    } else if let Some(live) = soft.live(&request.group).filter(|live| !live.resets.is_empty()) {
        drop_commits(records, |topic, _, partition| live.resets.contains(&(topic.clone(), partition)));
    }
}

fn drop_commits(
    records: &mut Vec<Record>,
    is_overtaken: impl Fn(&TopicName, TopicId, PartitionIndex) -> bool,
) {
    records.retain(|record| match record {
        Record::OffsetCommit { key, value: Some(value) } | Record::StagedOffset { key, value, .. } => {
            !is_overtaken(&key.topic, value.topic_id, key.partition)
        }
        Record::OffsetCommit { value: None, .. }
        | Record::GroupMetadata { .. }
        | Record::TransactionEnd { .. }
        | Record::Consumer { .. }
        | Record::Share { .. }
        | Record::Streams { .. } => true,
    });
}
