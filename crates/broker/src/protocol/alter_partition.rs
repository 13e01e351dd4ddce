//! AlterPartition (56): the leader of partitions requests a change of their in-sync replicas. Also sent by this node.
//!
//! Version notes: from version 3 on each replica has the epoch of its broker (KIP-903). The response has replicas and
//! eligible leaders in tags of our own, so that the leader gets the partition's whole state. A request with another tag
//! proposes changes of tiers instead.

use super::{Api, Handled, NODE, Need, OnController, ResponseOf, ToController, ViewContext};
use base::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use cluster::PartitionState;
use cluster::controller::{Command, Outcome, PartitionChange, Reply};
use cluster::partition::Proposal;
use cluster::tier::Field;
use wire::Request;
use wire::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, BrokerState, PartitionData, RequestPartitionData,
    RequestTopicData, TopicData,
};

pub(crate) struct AlterPartition;

impl Api for AlterPartition {
    type Request = AlterPartitionRequest;
    const NEEDS: &'static [Need] = NODE;
    // Nodes use the latest version only.
    const SERVED: core::ops::RangeInclusive<i16> = 3..=3;
}

const _: () = assert!(*<AlterPartitionRequest as Request>::VERSIONS.end() == 3);

impl OnController for AlterPartition {
    fn command(_: &ViewContext<'_>, request: AlterPartitionRequest) -> Handled<ResponseOf<Self>> {
        let from = BrokerId(request.broker_id);
        if let Some(changes) = &request.tier_changes {
            let changes = Field::decoded(changes.clone()).unwrap_or_default();
            return Handled::Command(Command::AlterTiers {
                broker: from,
                epoch: request.broker_epoch,
                changes,
            });
        }
        let changes = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(move |partition| change(from, TopicId(topic.topic_id), partition))
        });
        Handled::Command(Command::AlterPartitions {
            broker: from,
            epoch: request.broker_epoch,
            changes: changes.collect(),
        })
    }

    fn response(_: &ViewContext<'_>, request: AlterPartitionRequest, reply: Reply) -> AlterPartitionResponse {
        if reply == Reply::Done(Ok(())) {
            return AlterPartitionResponse::default();
        }
        let Reply::Partitions(outcomes) = reply else {
            return AlterPartitionResponse {
                error_code: super::refusal_code(&reply) as i16,
                ..AlterPartitionResponse::default()
            };
        };
        let mut outcomes = outcomes.into_iter();
        let mut topic = |requested: RequestTopicData| TopicData {
            topic_id: requested.topic_id,
            partitions: requested
                .partitions
                .iter()
                .zip(outcomes.by_ref())
                .map(|(requested, outcome)| partition_data(requested.partition_index, outcome))
                .collect(),
            ..TopicData::default()
        };
        let topics = request.topics.into_iter().map(&mut topic).collect();
        AlterPartitionResponse { topics, ..AlterPartitionResponse::default() }
    }
}

fn change(from: BrokerId, topic: TopicId, requested: &RequestPartitionData) -> PartitionChange {
    let replica = |state: &BrokerState| (BrokerId(state.broker_id), state.broker_epoch);
    PartitionChange {
        topic,
        index: PartitionIndex(requested.partition_index),
        change: Proposal {
            from,
            leader_epoch: LeaderEpoch(requested.leader_epoch),
            partition_epoch: requested.partition_epoch,
            isr: requested.new_isr_with_epochs.iter().map(replica).collect(),
            confirms_handover: requested.confirms_handover,
        },
    }
}

fn partition_data(index: i32, outcome: Outcome<PartitionState>) -> PartitionData {
    let numbers = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
    match outcome {
        Ok(state) => PartitionData {
            partition_index: index,
            leader_id: state.leader.map_or(-1, |id| id.0),
            leader_epoch: state.leader_epoch.0,
            isr: numbers(&state.isr),
            partition_epoch: state.partition_epoch,
            replicas: numbers(&state.replicas),
            eligible_leader_replicas: numbers(&state.elr),
            adding_replicas: numbers(&state.adding),
            removing_replicas: numbers(&state.removing),
            successor: state.successor.map_or(-1, |id| id.0),
            ..PartitionData::default()
        },
        Err(refusal) => PartitionData {
            partition_index: index,
            error_code: refusal.code as i16,
            ..PartitionData::default()
        },
    }
}

impl ToController for AlterPartition {
    fn request(command: &Command) -> Option<AlterPartitionRequest> {
        if let Command::AlterTiers { broker, epoch, changes } = command {
            return Some(AlterPartitionRequest {
                broker_id: broker.0,
                broker_epoch: *epoch,
                tier_changes: Some(changes.encoded()),
                ..AlterPartitionRequest::default()
            });
        }
        let Command::AlterPartitions { broker, epoch, changes } = command else { return None };
        let mut topics: Vec<RequestTopicData> = Vec::new();
        for PartitionChange { topic, index, change } in changes {
            let state = |(id, epoch): &(BrokerId, i64)| BrokerState {
                broker_id: id.0,
                broker_epoch: *epoch,
                ..BrokerState::default()
            };
            let partition = RequestPartitionData {
                partition_index: index.0,
                leader_epoch: change.leader_epoch.0,
                new_isr_with_epochs: change.isr.iter().map(state).collect(),
                partition_epoch: change.partition_epoch,
                confirms_handover: change.confirms_handover,
                ..RequestPartitionData::default()
            };
            // The outcomes are in this order.
            match topics.last_mut().filter(|last| last.topic_id == topic.0) {
                Some(last) => last.partitions.push(partition),
                None => topics.push(RequestTopicData {
                    topic_id: topic.0,
                    partitions: vec![partition],
                    ..RequestTopicData::default()
                }),
            }
        }
        Some(AlterPartitionRequest {
            broker_id: broker.0,
            broker_epoch: *epoch,
            topics,
            ..AlterPartitionRequest::default()
        })
    }

    fn reply(response: AlterPartitionResponse) -> Reply {
        if let Some(code) = super::refusal(response.error_code) {
            return super::refused(code);
        }
        let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
        Reply::Partitions(partitions.map(outcome).collect())
    }
}

fn outcome(partition_data: PartitionData) -> Outcome<PartitionState> {
    if let Some(code) = super::refusal(partition_data.error_code) {
        return Err(code.into());
    }
    let ids = |numbers: Vec<i32>| numbers.into_iter().map(BrokerId).collect();
    Ok(PartitionState {
        replicas: ids(partition_data.replicas),
        isr: ids(partition_data.isr),
        elr: ids(partition_data.eligible_leader_replicas),
        adding: ids(partition_data.adding_replicas),
        removing: ids(partition_data.removing_replicas),
        leader: Some(BrokerId(partition_data.leader_id)).filter(|id| id.0 >= 0),
        successor: Some(BrokerId(partition_data.successor)).filter(|id| id.0 >= 0),
        leader_epoch: LeaderEpoch(partition_data.leader_epoch),
        partition_epoch: partition_data.partition_epoch,
        // Only the controller reads it.
        preference: Default::default(),
        unclean_epoch: LeaderEpoch(0),
    })
}
