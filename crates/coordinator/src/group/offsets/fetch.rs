//! OffsetFetch.

use super::command::{FetchOffsets, FetchTopic};
use super::error::FetchOffsetsError;
use super::reply::{FetchedOffset, FetchedTopic};
use crate::group::hard::{Hard, HardGroup, PartitionOffsets};
use crate::group::ids::TopicName;
use crate::group::record::CommittedOffset;
use alloc::vec::Vec;
use base::TopicId;

/// The committed offsets in the request, or all offsets of the group.
pub(in crate::group) fn fetch(
    hard: &Hard,
    request: FetchOffsets,
) -> Result<Vec<FetchedTopic>, FetchOffsetsError> {
    let group = hard.group(&request.group);
    if let (Some(consumers), Some((id, epoch))) = (group.and_then(HardGroup::consumer_group), &request.member)
    {
        consumers.check_fetch(id, *epoch)?;
    }
    if let (Some(streams), Some((id, epoch))) = (group.and_then(HardGroup::streams_group), &request.member) {
        streams.check_fetch(id, *epoch)?;
    }
    let is_stable = request.is_stable_required;
    Ok(match request.topics {
        Some(topics) => topics.into_iter().map(|topic| fetch_topic(group, topic, is_stable)).collect(),
        None => group.map(|group| fetch_all(group, is_stable)).unwrap_or_default(),
    })
}

fn fetch_topic(group: Option<&HardGroup>, topic: FetchTopic, is_stable: bool) -> FetchedTopic {
    let fetched = |partition| {
        if is_stable && group.is_some_and(|group| group.is_staged(&topic.name, partition)) {
            return FetchedOffset::Unstable;
        }
        let committed = group.and_then(|group| group.offset(&topic.name, partition));
        let is_other = |id: TopicId| id != TopicId::ZERO && topic.id != TopicId::ZERO && id != topic.id;
        // A new topic with the name of a deleted one does not get the offsets of the deleted one.
        match committed {
            Some(committed) if !is_other(committed.topic_id) => FetchedOffset::Committed(committed.clone()),
            Some(_) | None => FetchedOffset::None,
        }
    };
    let partitions = topic.partitions.iter().map(|partition| (*partition, fetched(*partition))).collect();
    FetchedTopic { name: topic.name, id: topic.id, partitions }
}

fn fetch_all(group: &HardGroup, is_stable: bool) -> Vec<FetchedTopic> {
    let fetched = |topic: &TopicName, partition, committed: &CommittedOffset| {
        let is_unstable = is_stable && group.is_staged(topic, partition);
        if is_unstable { FetchedOffset::Unstable } else { FetchedOffset::Committed(committed.clone()) }
    };
    let topic = |(name, partitions): (&TopicName, &PartitionOffsets)| FetchedTopic {
        name: name.clone(),
        id: TopicId::ZERO,
        partitions: partitions
            .iter()
            .map(|(partition, committed)| (*partition, fetched(name, *partition, committed)))
            .collect(),
    };
    group.offsets().iter().map(topic).collect()
}
