//! Reassignments, elections and removals of brokers on request.

use super::settings::min_isr_of;
use super::topics::check_assignment;
use super::{Outcome, Refusal, Reply, VolatileState, partitions};
use crate::config::{CORDON_KEY, DEGRADED_KEY, DEMOTED_KEY, REMOVAL_KEY, ResourceKind};
use crate::health::Demotions;
use crate::image::{Delta, Image, Topic};
use crate::partition::{PartitionState, Preference};
use crate::record::{FactorSource, Record, Registration, Resource};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex};
use wire::ErrorCode;

/// The new replicas of a partition; `None` cancels a reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// Its topic.
    pub topic: String,
    /// Its number.
    pub index: PartitionIndex,
    /// Its new replicas, the preferred leader first.
    pub to: Option<Vec<BrokerId>>,
}

/// A kind of election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The preferred replica, if it is in sync.
    Preferred,
    /// Any live replica, if no other can lead: records that it lacks are lost.
    Unclean,
}

/// Decides each partition separately.
pub(super) fn reassign(
    image: &Image,
    soft: &VolatileState,
    moves: &[Move],
    may_change_factor: bool,
    records: &mut Vec<Record>,
) -> Reply {
    let mut image = image.clone();
    let mut one = |wanted: &Move| {
        let (topic, state) = find(&image, &wanted.topic, wanted.index)?;
        let next = moved(&image, soft, &topic, &state, wanted, may_change_factor)?;
        let explicit = wanted.to.as_ref().and_then(|to| with_explicit_factor(&image, &topic, &state, to));
        let changed = (next != state).then_some(Record::Partition {
            topic: topic.id,
            index: wanted.index,
            state: next,
        });
        for record in explicit.into_iter().chain(changed) {
            image.replay(&record, &mut Delta::default());
            records.push(record);
        }
        Ok(())
    };
    Reply::Changed(moves.iter().map(&mut one).collect())
}

fn find(image: &Image, topic: &str, index: PartitionIndex) -> Outcome<(Arc<Topic>, PartitionState)> {
    let unknown = || {
        let message = format!("Unable to find partition {topic}-{index}.");
        Refusal::new(ErrorCode::UnknownTopicOrPartition, message)
    };
    let topic = image.topic(topic).ok_or_else(unknown)?;
    let state = topic.partition(index).ok_or_else(unknown)?.clone();
    Ok((topic.clone(), state))
}

fn moved(
    image: &Image,
    soft: &VolatileState,
    topic: &Topic,
    state: &PartitionState,
    wanted: &Move,
    may_change_factor: bool,
) -> Outcome<PartitionState> {
    let min_isr = min_isr_of(image, soft, topic, state);
    let alive = |id: BrokerId| image.serves(id);
    let Some(to) = &wanted.to else {
        if !state.is_moving() {
            let code = ErrorCode::NoReassignmentInProgress;
            return Err(Refusal::new(code, code.message()));
        }
        return state.cancel_move(min_isr, alive).ok_or_else(|| {
            let message = "none of the replicas before the move is in sync: it cannot be taken back";
            Refusal::new(ErrorCode::InvalidReplicaAssignment, message)
        });
    };
    check_assignment(image, to, to.len())?;
    let before = state.settled_replicas().len();
    if !may_change_factor && to.len() != before {
        let message = format!("The replication factor is changed from {before} to {}", to.len());
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
    }
    let preference = if chooses_leader(image, state, to) { Preference::Manual } else { state.preference };
    Ok(PartitionState { preference, ..state.move_to(to, min_isr, alive) }.counted(state))
}

/// A reassignment to fewer replicas makes the topic's factor explicit, or the balancer would add them again. One that only
/// drains brokers does not.
fn with_explicit_factor(
    image: &Image,
    topic: &Topic,
    state: &PartitionState,
    to: &[BrokerId],
) -> Option<Record> {
    let before = state.target_replicas();
    let is_drained = |id: &BrokerId| image.broker(*id).is_none_or(|broker| image.is_cordoned(broker));
    let is_lowered = to.len() < before.iter().filter(|id| to.contains(id) || !is_drained(id)).count();
    (is_lowered && topic.factor_source.is_implicit() && image.has_level_17()).then(|| Record::Topic {
        name: topic.name.clone(),
        id: topic.id,
        factor_source: FactorSource::Explicit,
        restored_from: topic.restored_from,
    })
}

/// False for a reassignment that drains a broker or changes the replication factor.
fn chooses_leader(image: &Image, state: &PartitionState, to: &[BrokerId]) -> bool {
    let before = state.settled_replicas();
    let is_available = |id: &BrokerId| image.broker(*id).is_some_and(|broker| image.takes_replicas(broker));
    to.len() == before.len() && before.iter().filter(|id| !to.contains(id)).all(is_available)
}

/// `None` for the partitions means all of them; the reply then leaves out those that need no election.
pub(super) fn elect(
    image: &Image,
    election: Election,
    partitions: Option<Vec<(String, PartitionIndex)>>,
    records: &mut Vec<Record>,
) -> Reply {
    let is_all = partitions.is_none();
    let partitions = partitions.unwrap_or_else(|| {
        let all = image.topics().flat_map(|topic| {
            (0..).map(PartitionIndex).zip(&topic.partitions).map(|(index, _)| (topic.name.to_string(), index))
        });
        all.collect()
    });
    let mut outcomes = Vec::new();
    for (topic, index) in partitions {
        let outcome = elect_one(image, election, &topic, index).map(|new| records.extend(new));
        let is_reported = !matches!(&outcome, Err(refusal) if refusal.code == ErrorCode::ElectionNotNeeded);
        if is_reported || !is_all {
            outcomes.push((topic, index, outcome));
        }
    }
    Reply::Elected(outcomes)
}

fn elect_one(image: &Image, election: Election, topic: &str, index: PartitionIndex) -> Outcome<Vec<Record>> {
    let (topic, state) = find(image, topic, index)?;
    let alive = |id: BrokerId| image.serves(id);
    let refuse =
        |code: ErrorCode, reason: &str| Err(Refusal::new(code, format!("{}-{index}: {reason}", topic.name)));
    let next = match election {
        Election::Preferred if state.leader == state.replicas.first().copied() => {
            return refuse(ErrorCode::ElectionNotNeeded, "the preferred replica leads already");
        }
        Election::Unclean if state.leader.is_some() => {
            return refuse(ErrorCode::ElectionNotNeeded, "it has a leader");
        }
        Election::Preferred
            if state.replicas.first().is_some_and(|id| Demotions::of(image).contains(*id)) =>
        {
            return refuse(
                ErrorCode::PreferredLeaderNotAvailable,
                "the preferred replica's broker is demoted",
            );
        }
        Election::Preferred => state.prefer(alive),
        Election::Unclean => state.before_unclean_election().elect_unclean(alive),
    };
    match (next, election) {
        (Some(state), _) => Ok(alloc::vec![Record::Partition { topic: topic.id, index, state }]),
        (None, Election::Preferred) => refuse(
            ErrorCode::PreferredLeaderNotAvailable,
            "the preferred replica is not in sync, or not there",
        ),
        (None, Election::Unclean) => {
            refuse(ErrorCode::EligibleLeadersNotAvailable, "none of its replicas is there")
        }
    }
}

/// Removes a broker, unless it has the only copy of a partition.
pub(super) fn unregister(
    image: &Image,
    soft: &VolatileState,
    id: BrokerId,
    records: &mut Vec<Record>,
) -> Reply {
    let Some(broker) = image.broker(id) else {
        let message = format!("Broker ID {id} is not currently registered");
        return Reply::Done(Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message)));
    };
    if let Some((topic, index)) = only_copy(image, id) {
        let message =
            format!("Broker {id} holds the only copy of {topic}-{index}: move it to another broker first.");
        return Reply::Done(Err(Refusal::new(ErrorCode::InvalidRequest, message)));
    }
    partitions::broker_unavailable(image, soft, id, records);
    remove_registration(image, broker, records);
    Reply::Done(Ok(()))
}

/// Removes a registration, and the settings that prepared the removal: the next broker with this id is an ordinary one.
pub(super) fn remove_registration(image: &Image, broker: &Registration, records: &mut Vec<Record>) {
    let Registration { id, epoch, .. } = *broker;
    records.push(Record::UnregisterBroker { id, epoch });
    let resource = Resource { kind: ResourceKind::Broker, name: format!("{id}").into() };
    let set = image.overrides(resource.kind, &resource.name);
    let keys = [CORDON_KEY, REMOVAL_KEY, DEMOTED_KEY, DEGRADED_KEY].into_iter();
    records.extend(
        keys.filter(|key| set.is_some_and(|set| set.contains_key(*key))).map(|key| Record::Config {
            resource: resource.clone(),
            key: key.into(),
            value: None,
        }),
    );
}

/// A partition whose committed records only this broker has.
fn only_copy(image: &Image, id: BrokerId) -> Option<(Arc<str>, PartitionIndex)> {
    let is_only = |state: &PartitionState| {
        let mut holders = state.isr.iter().chain(&state.elr);
        state.is_on(id) && holders.clone().next().is_some() && holders.all(|holder| *holder == id)
    };
    image.topics().find_map(|topic| {
        let mut all = (0..).map(PartitionIndex).zip(&topic.partitions);
        all.find(|(_, state)| is_only(state)).map(|(index, _)| (topic.name.clone(), index))
    })
}
