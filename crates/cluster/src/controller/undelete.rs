//! Restores a deleted topic: a new topic whose replicas begin with the files that their brokers still have.
//!
//! It has a new id, so a deletion stays final for every node and client. Only the leader is in sync at first. The other replicas
//! compare their logs with its log, as after any election.

use super::topics::{check_assignment, check_new_name};
use super::{CreatedTopic, Outcome, PARTITIONS_PER_REQUEST_MAX, Refusal, VolatileState, configs, tiers};
use crate::config::{EPOCH_MARGIN, MIRROR_CUTS_KEY, PROTECTION_KEY};
use crate::image::{Image, Topic};
use crate::partition::PartitionState;
use crate::record::{FactorSource, Record};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use wire::ErrorCode;

/// A topic to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredTopic {
    /// Its name from now on.
    pub name: String,
    /// The id that it had.
    pub deleted: TopicId,
    /// Whether it was created without a replication factor.
    pub implicit_factor: bool,
    /// Its partitions, in order.
    pub partitions: Vec<RestoredPartition>,
    /// Its settings.
    pub configs: Vec<(String, Option<String>)>,
    /// Only check the command.
    pub validate_only: bool,
}

/// A partition of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredPartition {
    /// Its replicas.
    pub replicas: Vec<BrokerId>,
    /// The one whose files count, and the last leader epoch. `None` if the partition begins empty.
    pub source: Option<(BrokerId, LeaderEpoch)>,
}

impl core::fmt::Display for RestoredTopic {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "topic {} from the deleted topic {}", self.name, self.deleted)
    }
}

pub(super) fn restore(
    image: &Image,
    soft: &mut VolatileState,
    mut topic: RestoredTopic,
    records: &mut Vec<Record>,
) -> Outcome<CreatedTopic> {
    check_new_name(image, &topic.name)?;
    // The files of a partition that an earlier restore has left empty are still free.
    let has_taken_files = |other: &&Arc<Topic>| {
        let mut both = other.partitions.iter().zip(&topic.partitions);
        other.restored_from == Some(topic.deleted)
            && both.any(|(state, wanted)| state.leader_epoch.0 >= EPOCH_MARGIN && wanted.source.is_some())
    };
    if let Some(other) = image.topics().find(has_taken_files) {
        let message = format!("The topic is restored already, as {}.", other.name);
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let count = i32::try_from(topic.partitions.len()).ok();
    let Some(partitions) = count.filter(|count| (1..=PARTITIONS_PER_REQUEST_MAX).contains(count)) else {
        let message = format!("A restored topic has 1 to {PARTITIONS_PER_REQUEST_MAX} partitions.");
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    };
    // The logs of in-sync replicas are cut already, and the protection was only off for the deletion.
    topic.configs.retain(|(key, _)| key != MIRROR_CUTS_KEY && key != PROTECTION_KEY);
    let settings = configs::for_new_topic(&topic.name, &topic.configs)?;
    let states = topic.partitions.iter().map(|partition| state_of(image, partition));
    let mut states = states.collect::<Outcome<Vec<_>>>()?;
    // A partition that begins empty continues at its tier end, after the epochs of its remote records.
    for (index, state) in (0..).map(PartitionIndex).zip(&mut states) {
        let points = image.tiers.of(topic.deleted).filter_map(|tier| image.tiers.point(tier.id, index));
        state.leader_epoch =
            points.map(|point| LeaderEpoch(point.last_epoch.0 + 1)).fold(state.leader_epoch, Ord::max);
    }
    let id = soft.next_topic_id();
    let tiers = tiers::of_restored(image, topic.deleted, id)?;
    let replication_factor = i16::try_from(states[0].replicas.len()).unwrap_or(i16::MAX);
    if !topic.validate_only {
        let (name, restored_from) = (topic.name.as_str().into(), Some(topic.deleted));
        let factor_source = FactorSource::of_new_topic(image, topic.implicit_factor);
        records.push(Record::Topic { name, id, factor_source, restored_from });
        let indexes = (0..).map(PartitionIndex);
        records.extend(indexes.zip(states).map(|(index, state)| Record::Partition {
            topic: id,
            index,
            state,
        }));
        records.extend(settings.into_iter().chain(tiers));
    }
    Ok(CreatedTopic { id, partitions, replication_factor, configs: Vec::new() })
}

fn state_of(
    image: &Image,
    RestoredPartition { replicas, source }: &RestoredPartition,
) -> Outcome<PartitionState> {
    check_assignment(image, replicas, replicas.len())?;
    let leader = match source {
        Some((source, _)) => {
            Some(*source).filter(|source| replicas.contains(source) && image.serves(*source))
        }
        None => replicas.iter().copied().find(|replica| image.serves(*replica)),
    };
    let Some(leader) = leader else {
        return Err(Refusal::new(
            ErrorCode::BrokerNotAvailable,
            "The broker that is to lead a partition is fenced.",
        ));
    };
    let epoch = source.map_or(0, |(_, last)| last.0.clamp(0, i32::MAX / 2) + EPOCH_MARGIN);
    let (isr, leader_epoch) = (alloc::vec![leader], LeaderEpoch(epoch));
    Ok(PartitionState { isr, leader: Some(leader), leader_epoch, ..PartitionState::new(replicas.clone()) })
}
