//! Changes of partitions: requests of their leaders, and brokers that are fenced, restarted or unfenced.

use super::brokers::registration_in_epoch;
use super::settings::{Settings, TopicSettings, min_isr_of};
use super::{Outcome, Refusal, Reply, VolatileState, demotion};
use crate::image::{Delta, Image, Topic};
use crate::partition::{IsrChange, IsrChangeError, PartitionState};
use crate::record::Record;
use alloc::format;
use alloc::vec::Vec;
use base::{BrokerId, LeaderEpoch, PartitionIndex, TopicId, Uuid, planted};
use wire::ErrorCode;

/// A leader's request for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionChange {
    /// Its topic.
    pub topic: TopicId,
    /// Its number.
    pub index: PartitionIndex,
    /// The change.
    pub change: IsrChange,
}

/// A replica, and the directory that its broker has it in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// Its topic.
    pub topic: TopicId,
    /// Its partition's number.
    pub index: PartitionIndex,
    /// The directory's id.
    pub directory: Uuid,
}

impl Assignment {
    /// The directory of a damaged replica that has fetched in the current leader epoch, and needs a new one before it gives up its
    /// files. Earlier releases take it for [`Uuid::LOST`].
    pub const TO_BE_REPLACED: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 99]);
}

/// Decides each partition separately; a repeated partition is decided after its first change.
pub(super) fn alter(
    image: &Image,
    soft: &VolatileState,
    requester: (BrokerId, i64),
    changes: &[PartitionChange],
    records: &mut Vec<Record>,
) -> Reply {
    let decided = each(image, requester, changes, records, |image, wanted| {
        Ok((wanted.topic, wanted.index, alter_one(image, soft, wanted)?))
    });
    decided.map_or_else(|refusal| Reply::Done(Err(refusal)), Reply::Partitions)
}

/// A replica in an unknown directory is lost: it is neither in sync nor eligible, unless no other replica has all
/// committed records. Then the partition stays as it is, and the operator decides.
pub(super) fn assign(
    image: &Image,
    soft: &VolatileState,
    requester: (BrokerId, i64),
    assignments: &[Assignment],
    records: &mut Vec<Record>,
) -> Reply {
    let decided = each(image, requester, assignments, records, |image, assigned| {
        Ok((assigned.topic, assigned.index, assign_one(image, soft, requester.0, assigned)?))
    });
    match decided {
        Ok(states) => Reply::Changed(states.into_iter().map(|state| state.map(drop)).collect()),
        Err(refusal) => Reply::Done(Err(refusal)),
    }
}

/// Decides the partitions that a broker names, each after the decisions before it.
fn each<T>(
    image: &Image,
    (broker, epoch): (BrokerId, i64),
    wanted: &[T],
    records: &mut Vec<Record>,
    decide: impl Fn(&Image, &T) -> Outcome<(TopicId, PartitionIndex, PartitionState)>,
) -> Outcome<Vec<Outcome<PartitionState>>> {
    registration_in_epoch(image, broker, epoch)?;
    let mut image = image.clone();
    let mut one = |wanted: &T| {
        let (topic, index, state) = decide(&image, wanted)?;
        if image.topic_by_id(topic).and_then(|topic| topic.partition(index)) != Some(&state) {
            let record = Record::Partition { topic, index, state: state.clone() };
            image.replay(&record, &mut Delta::default());
            records.push(record);
        }
        Ok(state)
    };
    Ok(wanted.iter().map(&mut one).collect())
}

fn partition_of(image: &Image, id: TopicId, index: PartitionIndex) -> Outcome<(&Topic, &PartitionState)> {
    let topic = image
        .topic_by_id(id)
        .ok_or_else(|| Refusal::new(ErrorCode::UnknownTopicId, format!("There is no topic {id}.")))?;
    let state = topic.partition(index).ok_or_else(|| {
        let message = format!("{} has no partition {index}.", topic.name);
        Refusal::new(ErrorCode::UnknownTopicOrPartition, message)
    })?;
    Ok((topic, state))
}

fn assign_one(
    image: &Image,
    soft: &VolatileState,
    broker: BrokerId,
    assigned: &Assignment,
) -> Outcome<PartitionState> {
    let (topic, state) = partition_of(image, assigned.topic, assigned.index)?;
    let name = format!("{}-{}", topic.name, assigned.index);
    if !state.is_on(broker) {
        let message = format!("Broker {broker} has no replica of {name}.");
        return Err(Refusal::new(ErrorCode::NotLeaderOrFollower, message));
    }
    if image.broker(broker).is_some_and(|broker| broker.directories.contains(&assigned.directory)) {
        return Ok(state.clone());
    }
    if !state.isr.iter().chain(&state.elr).any(|holder| *holder != broker) {
        let message = format!("No other broker holds all that is safe of {name}.");
        return Err(Refusal::new(ErrorCode::EligibleLeadersNotAvailable, message));
    }
    let is_alive = |id: BrokerId| id != broker && image.serves(id);
    let mut next = state.remove_copy(broker, min_isr_of(image, soft, topic, state), is_alive);
    // The leader has to forget the replica's progress, or it would add the replica to the ISR again at once.
    if next != *state || assigned.directory == Assignment::TO_BE_REPLACED {
        next.leader_epoch = LeaderEpoch(state.leader_epoch.0 + 1);
        next.partition_epoch = state.partition_epoch + 1;
    }
    Ok(next)
}

fn alter_one(image: &Image, soft: &VolatileState, wanted: &PartitionChange) -> Outcome<PartitionState> {
    let PartitionChange { topic: id, index, change } = wanted;
    let (topic, state) = partition_of(image, *id, *index)?;
    // Replicas that stay in sync without having reported have no epoch.
    let eligible = |id: BrokerId, epoch: i64| {
        let is_seen = |known: i64| epoch == -1 || epoch == known || planted!(A10);
        image.broker(id).is_some_and(|broker| (!broker.fenced || planted!(A9)) && is_seen(broker.epoch))
    };
    let min_isr = min_isr_of(image, soft, topic, state);
    let or_handover = |next| demotion::hand_over((image, soft), state, &next, min_isr).unwrap_or(next);
    state.change_isr(change, min_isr, eligible).map(or_handover).map_err(|refused| {
        let (code, reason) = match refused {
            IsrChangeError::Fenced => (ErrorCode::FencedLeaderEpoch, "somebody else leads by now".into()),
            IsrChangeError::Ahead => (ErrorCode::NotController, "the asker knows a later controller".into()),
            IsrChangeError::Outdated => (ErrorCode::InvalidUpdateVersion, "it has changed since".into()),
            IsrChangeError::Ineligible(id) => {
                (ErrorCode::IneligibleReplica, format!("broker {id} is fenced, or not the one that was seen"))
            }
            IsrChangeError::Invalid => {
                (ErrorCode::InvalidRequest, "these are not replicas, the leader among them, each once".into())
            }
        };
        Refusal::new(code, format!("{}-{index}: {reason}.", topic.name))
    })
}

/// A broker was fenced or restarted: each of its partitions gets another leader, or none. Even if it leads again, it
/// needs a new epoch: the end of its log may be lost, and two records must not have the same offset and epoch.
pub(super) fn broker_unavailable(
    image: &Image,
    soft: &VolatileState,
    broker: BrokerId,
    records: &mut Vec<Record>,
) {
    let is_alive = |id: BrokerId| id != broker && image.serves(id);
    change(image, soft, records, |state, config| {
        let is_affected = state.leader == Some(broker) || state.isr.contains(&broker);
        is_affected.then(|| state.remove_from_isr(broker, config.min_isr(state), is_alive))
    });
}

/// The records that a restarted broker still has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SurvivingData {
    /// All: it closed its directory properly.
    All,
    /// Those that were flushed.
    Flushed,
    /// None: its disk was replaced.
    Nothing,
}

/// A broker has restarted. Where it may lack committed records, it is neither in sync nor eligible: if it did not close
/// its directory, unless no other replica is (KIP-966); if its disk was replaced, in any case. An empty replica must
/// not lead and make the others truncate their logs: then the partition has no leader until the operator decides.
pub(super) fn broker_restarted(
    image: &Image,
    soft: &VolatileState,
    broker: BrokerId,
    surviving_data: SurvivingData,
    records: &mut Vec<Record>,
) {
    let is_alive = |id: BrokerId| id != broker && image.serves(id);
    change(image, soft, records, |state, config| {
        if state.leader != Some(broker) && !state.isr.contains(&broker) && !state.elr.contains(&broker) {
            return None;
        }
        let min_isr = config.min_isr(state);
        let has_all = match surviving_data {
            SurvivingData::All => true,
            SurvivingData::Flushed => {
                let is_last = !state.isr.iter().chain(&state.elr).any(|holder| *holder != broker);
                is_last || config.is_flushed(state)
            }
            SurvivingData::Nothing => false,
        };
        Some(if has_all {
            state.remove_from_isr(broker, min_isr, is_alive)
        } else {
            state.remove_copy(broker, min_isr, is_alive)
        })
    });
}

/// A broker was unfenced: partitions without a leader may get one.
pub(super) fn broker_unfenced(
    image: &Image,
    soft: &VolatileState,
    broker: BrokerId,
    records: &mut Vec<Record>,
) {
    let is_alive = |id: BrokerId| id == broker || image.serves(id);
    change(image, soft, records, |state, config| {
        let needs_leader = state.leader.is_none() && state.is_on(broker);
        needs_leader.then(|| state.elect_if_leaderless(config.min_isr(state), is_alive))
    });
}

/// Adds the records of all partitions that change.
fn change(
    image: &Image,
    soft: &VolatileState,
    records: &mut Vec<Record>,
    next: impl Fn(&PartitionState, &TopicSettings<'_>) -> Option<PartitionState>,
) {
    for topic in image.topics() {
        let config = &Settings::new(image, soft).topic(topic);
        for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let next = next(state, config).filter(|next| *next != **state);
            records.extend(next.map(|state| Record::Partition { topic: topic.id, index, state }));
        }
    }
}
