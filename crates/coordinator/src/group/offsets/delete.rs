//! OffsetDelete, and the offsets of topics and groups that are deleted.

use super::command::DeleteOffsets;
use super::error::DeleteOffsetsError;
use super::reply::TopicOutcome;
use crate::group::classic::LiveGroup;
use crate::group::command::DeletedTopic;
use crate::group::hard::{Hard, HardGroup};
use crate::group::ids::{GroupId, TopicName};
use crate::group::outcome::Outcome;
use crate::group::record::{CommittedOffset, OffsetKey, Record};
use crate::group::soft::Soft;
use crate::group::status::GroupState;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::{PartitionIndex, Timestamp, TopicId};

/// Deletes offsets of topics to which no member is subscribed.
pub(in crate::group) fn delete(
    hard: &Hard,
    soft: &Soft,
    request: &DeleteOffsets,
    out: &mut Outcome,
) -> Result<Vec<TopicOutcome<DeleteOffsetsError>>, DeleteOffsetsError> {
    if request.group.as_str().is_empty() {
        return Err(DeleteOffsetsError::InvalidGroupId);
    }
    let group = hard.group(&request.group).filter(|group| group.share_group().is_none());
    let group = group.ok_or(DeleteOffsetsError::GroupIdNotFound)?;
    let live = soft.live(&request.group);
    if live.is_some_and(|live| live.state() != GroupState::Empty && !live.is_consumer()) {
        return Err(DeleteOffsetsError::NonEmptyGroup);
    }
    let mut outcomes = Vec::with_capacity(request.topics.len());
    for (name, partitions) in &request.topics {
        let error = is_read(group, live, name).then_some(DeleteOffsetsError::GroupSubscribedToTopic);
        if error.is_none() {
            out.records.extend(tombstones(&request.group, group, name, partitions));
        }
        let partitions = partitions.iter().map(|partition| (*partition, error)).collect();
        outcomes.push(TopicOutcome { name: name.clone(), id: TopicId::ZERO, partitions });
    }
    Ok(outcomes)
}

/// True if a member is subscribed to the topic.
pub(super) fn is_read(group: &HardGroup, live: Option<&LiveGroup>, topic: &TopicName) -> bool {
    if let Some(streams) = group.streams_group() {
        return streams.is_subscribed_to(topic);
    }
    match group.consumer_group() {
        Some(consumers) => consumers.is_subscribed_to(topic),
        None => live.is_some_and(|live| live.is_subscribed_to(topic)),
    }
}

fn tombstones(
    id: &GroupId,
    group: &HardGroup,
    topic: &TopicName,
    partitions: &[PartitionIndex],
) -> Vec<Record> {
    let known = partitions.iter().filter(|partition| {
        group.offset(topic, **partition).is_some() || group.is_staged(topic, **partition)
    });
    known.map(|partition| tombstone(id, topic, *partition)).collect()
}

pub(super) fn tombstone(group: &GroupId, topic: &TopicName, partition: PartitionIndex) -> Record {
    Record::OffsetCommit {
        key: OffsetKey { group: group.clone(), topic: topic.clone(), partition },
        value: None,
    }
}

impl HardGroup {
    /// The tombstones of all offsets of the group, including those of open transactions.
    pub(in crate::group) fn offset_tombstones(&self, id: &GroupId) -> Vec<Record> {
        let committed = self.offsets().iter();
        let committed =
            committed.flat_map(|(topic, partitions)| partitions.keys().map(move |at| (topic, *at)));
        let staged = self.staged.iter().map(|(topic, partition, _)| (topic, partition));
        let only_staged = staged.filter(|(topic, partition)| self.offset(topic, *partition).is_none());
        committed.chain(only_staged).map(|(topic, partition)| tombstone(id, topic, partition)).collect()
    }
}

/// Deletes all offsets of topics that were deleted, or retains them from a time on. The records may be appended in several batches.
pub(in crate::group) fn topics_deleted(
    hard: &Hard,
    topics: &[DeletedTopic],
    now: Timestamp,
    out: &mut Outcome,
) {
    let affected =
        topics.iter().enumerate().flat_map(|(at, topic)| hard.groups_of(&topic.name).map(move |id| (id, at)));
    for (id, at) in affected.collect::<BTreeSet<_>>() {
        let (Some(group), topic) = (hard.group(id), &topics[at]) else { continue };
        for partition in offsets_of(group, topic) {
            let own = group
                .offset(&topic.name, partition)
                .filter(|offset| [TopicId::ZERO, topic.id].contains(&offset.topic_id));
            if let Some(offset) = own {
                out.record(
                    CommittedOffset { topic_id: topic.id, ..offset.clone() }.retain(id, partition, now),
                );
            }
            out.record(tombstone(id, &topic.name, partition));
        }
    }
}

/// The partitions of a deleted topic for which the group has offsets. Offsets of a newer topic with the same name do not
/// count.
fn offsets_of(group: &HardGroup, topic: &DeletedTopic) -> BTreeSet<PartitionIndex> {
    let is_same = |offset: &CommittedOffset| offset.topic_id == TopicId::ZERO || offset.topic_id == topic.id;
    let committed = group.offsets().get(&topic.name).into_iter().flatten();
    let committed = committed.filter(|(_, offset)| is_same(offset)).map(|(partition, _)| *partition);
    let staged =
        group.staged.iter().filter(|(name, _, offset)| **name == topic.name && offset.is_some_and(is_same));
    committed.chain(staged.map(|(_, partition, _)| partition)).collect()
}
