//! What others learn about a streams group: operators, and members that serve interactive queries.

use super::Streams;
use super::plan::{Plan, inputs};
use super::tasks::task_ids;
use crate::group::ids::{GroupId, MemberId};
use crate::group::roster::Turn;
use crate::group::shard::Shard;
use alloc::sync::Arc;
use alloc::vec::Vec;
use cluster::controller::{Outcome, Refusal};
use twox_hash::XxHash3_64;
use wire::stored::streams_group as stored;
use wire::streams_group_describe::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member, Subtopology, TaskIds, TaskOffset, TopicInfo,
    Topology, TopologyDescription,
};
use wire::streams_group_heartbeat::{
    self as heartbeat, EndpointToPartitions, StreamsGroupHeartbeatResponse, TopicPartition,
};
use wire::{ErrorCode, Message as _, Writer};

impl Shard<'_> {
    pub(in crate::group) fn describe_streams_group(&mut self, id: &GroupId) -> Outcome<DescribedGroup> {
        self.with_roster::<Streams, _>(id, false, |turn| {
            let topology = turn.group.topics.clone().unwrap_or_default();
            let plan = Arc::new(Plan::new(&topology, turn.image));
            turn.live.extra.plan.get_or_insert_with(|| plan.clone());
            let parts = topology.subtopologies.iter().map(|part| subtopology(part, &plan));
            Ok(DescribedGroup {
                group_state: turn.group.state(Some(turn.live)).name().into(),
                group_epoch: turn.group.epoch().epoch.0,
                assignment_epoch: turn.group.target_epoch().epoch.0,
                topology: Some(Topology {
                    epoch: topology.epoch,
                    subtopologies: Some(parts.collect()),
                    ..Topology::default()
                }),
                members: turn.group.members.iter().map(|(id, member)| turn.describe(id, member)).collect(),
                topology_description: turn.live.extra.description.clone(),
                assignor_name: Some("sticky".into()),
                ..DescribedGroup::default()
            })
        })
    }

    /// Keeps the description of the topology that a member sends (API 93).
    pub(in crate::group) fn describe_topology(
        &mut self,
        (id, member): (&GroupId, &MemberId),
        epoch: i32,
        description: TopologyDescription,
    ) -> Outcome<()> {
        self.with_roster::<Streams, _>(id, false, |turn| {
            turn.check_known(member)?;
            if turn.group.topics.as_ref().is_none_or(|topology| topology.epoch != epoch) {
                return Err(Refusal::new(
                    ErrorCode::InvalidRequest,
                    "The group's topology has another epoch.",
                ));
            }
            turn.live.extra.description = Some(description);
            Ok(())
        })
    }
}

impl Turn<'_, Streams> {
    fn describe(&self, id: &MemberId, member: &stored::StreamsGroupMemberMetadataValue) -> Member {
        let (has, target) =
            (self.group.assignment(id), self.group.targets.get(id).cloned().unwrap_or_default());
        let assignment = |active: &[stored::TaskIds], standby: &[stored::TaskIds]| Assignment {
            active_tasks: task_ids!(active, TaskIds),
            standby_tasks: task_ids!(standby, TaskIds),
            ..Assignment::default()
        };
        let offsets = |at: usize| {
            let reported = self.live.extra.offsets.get(id).into_iter().flat_map(|both| &both[at]);
            let offset = |it: &heartbeat::TaskOffset| TaskOffset {
                subtopology_id: it.subtopology_id.clone(),
                partition: it.partition,
                offset: it.offset,
                ..TaskOffset::default()
            };
            reported.map(offset).collect()
        };
        Member {
            member_id: id.as_str().into(),
            member_epoch: has.member_epoch,
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            topology_epoch: member.topology_epoch,
            process_id: member.process_id.clone(),
            user_endpoint: member.user_endpoint.as_ref().map(|it| Endpoint {
                host: it.host.clone(),
                port: it.port,
                ..Endpoint::default()
            }),
            client_tags: pairs(&member.client_tags),
            task_offsets: offsets(0),
            task_end_offsets: offsets(1),
            assignment: assignment(&has.active_tasks, &has.standby_tasks),
            target_assignment: assignment(&target.active_tasks, &target.standby_tasks),
            ..Member::default()
        }
    }

    /// Adds the partitions behind each endpoint, unless the member has them. Their epoch is their hash, so that it means the
    /// same to the next coordinator.
    pub(super) fn add_endpoints(
        &mut self,
        plan: &Plan,
        known: i32,
        response: &mut StreamsGroupHeartbeatResponse,
    ) {
        if self.live.extra.endpoints.is_none() || !self.is_unchanged() {
            let endpoints = self.endpoints(plan);
            let mut bytes = Writer::default();
            endpoints.iter().for_each(|endpoint| endpoint.encode(&mut bytes, 0));
            let hash = bytes.finish().map_or(0, |encoded| XxHash3_64::oneshot(&encoded.bytes));
            let epoch = if endpoints.is_empty() { 0 } else { i32::try_from(hash >> 33).unwrap_or(0).max(1) };
            self.live.extra.endpoints = Some((epoch, endpoints));
        }
        if let Some((epoch, endpoints)) = &self.live.extra.endpoints {
            response.endpoint_information_epoch = *epoch;
            response.partitions_by_user_endpoint = (*epoch != known).then(|| endpoints.clone());
        }
    }

    fn endpoints(&self, plan: &Plan) -> Vec<EndpointToPartitions> {
        let partitions = |tasks: &[stored::TaskIds]| {
            let mut topics = Vec::new();
            for ids in tasks {
                let parts = self.group.topics.iter().flat_map(|topology| &topology.subtopologies);
                for name in parts.filter(|part| part.subtopology_id == ids.subtopology_id).flat_map(inputs) {
                    let count = plan.partitions.get(name).copied().unwrap_or(0);
                    let partitions = ids.partitions.iter().copied().filter(|at| *at < count).collect();
                    topics.push(TopicPartition {
                        topic: name.clone(),
                        partitions,
                        ..TopicPartition::default()
                    });
                }
            }
            topics
        };
        let endpoints = self.group.members.iter().filter_map(|(id, member)| {
            let (at, has) = (member.user_endpoint.as_ref()?, self.group.assignment(id));
            Some(EndpointToPartitions {
                user_endpoint: heartbeat::Endpoint {
                    host: at.host.clone(),
                    port: at.port,
                    ..Default::default()
                },
                active_partitions: partitions(&has.active_tasks),
                standby_partitions: partitions(&has.standby_tasks),
                ..EndpointToPartitions::default()
            })
        });
        endpoints.collect()
    }
}

fn subtopology(part: &stored::Subtopology, plan: &Plan) -> Subtopology {
    let topic = |topic: &stored::TopicInfo| TopicInfo {
        name: topic.name.clone(),
        partitions: plan.partitions.get(&topic.name).copied().unwrap_or(topic.partitions),
        replication_factor: topic.replication_factor,
        topic_configs: pairs(&topic.topic_configs),
        ..TopicInfo::default()
    };
    Subtopology {
        subtopology_id: part.subtopology_id.clone(),
        source_topics: part.source_topics.clone(),
        repartition_sink_topics: part.repartition_sink_topics.clone(),
        state_changelog_topics: part.state_changelog_topics.iter().map(topic).collect(),
        repartition_source_topics: part.repartition_source_topics.iter().map(topic).collect(),
        ..Subtopology::default()
    }
}

fn pairs(stored: &[stored::KeyValue]) -> Vec<KeyValue> {
    stored
        .iter()
        .map(|it| KeyValue { key: it.key.clone(), value: it.value.clone(), ..KeyValue::default() })
        .collect()
}
