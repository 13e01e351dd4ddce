//! DescribeQuorum (55): the controllers and how far each has replicated the metadata log.
//!
//! Version notes: from version 2 on the response has the voters' addresses and directory ids (KIP-853).

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::metadata::{MemberReport, Metadata};
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::raft_store::METADATA_TOPIC;
use base::Now;
use wire::ErrorCode;
use wire::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, PartitionData, ReplicaState, TopicData,
};

pub(super) struct DescribeQuorum;

impl Api for DescribeQuorum {
    type Request = DescribeQuorumRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Cluster)];

    fn downgrade(version: i16, response: &mut DescribeQuorumResponse) {
        if version >= 2 {
            return;
        }
        response.nodes.clear();
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for voter in partitions.flat_map(|partition| &mut partition.current_voters) {
            voter.replica_directory_id = base::Uuid::ZERO;
        }
    }
}

pub(super) fn handle(
    metadata: &mut Metadata,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<DescribeQuorum>(&raw)?;
    if !is_of_metadata(&request) {
        let response = super::encode::<DescribeQuorum>(&raw, refused(request));
        metadata.respond(&raw, response, fx);
        return Ok(());
    }
    // Only the leader knows the progress of the others.
    if !metadata.is_controller() {
        metadata.forward(now, raw, fx);
        return Ok(());
    }
    if let Err(code) = super::check_on_controller::<DescribeQuorum>(metadata, &raw) {
        let response = DescribeQuorumResponse {
            error_code: code.code(),
            error_message: Some(code.message().into()),
            ..DescribeQuorumResponse::default()
        };
        let response = super::encode::<DescribeQuorum>(&raw, response);
        metadata.respond(&raw, response, fx);
        return Ok(());
    }
    let topic = TopicData {
        topic_name: METADATA_TOPIC.into(),
        partitions: vec![partition(metadata, now)],
        ..TopicData::default()
    };
    let nodes = nodes(metadata);
    let response = DescribeQuorumResponse { topics: vec![topic], nodes, ..DescribeQuorumResponse::default() };
    let response = super::encode::<DescribeQuorum>(&raw, response);
    metadata.respond(&raw, response, fx);
    Ok(())
}

/// There is one quorum: that of the metadata.
fn is_of_metadata(request: &DescribeQuorumRequest) -> bool {
    let [topic] = request.topics.as_slice() else { return false };
    let [partition] = topic.partitions.as_slice() else { return false };
    topic.topic_name.as_str() == METADATA_TOPIC && partition.partition_index == 0
}

fn refused(request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    let code = ErrorCode::UnknownTopicOrPartition;
    let partition = |index| PartitionData {
        partition_index: index,
        error_code: code as i16,
        error_message: Some(code.message().into()),
        ..PartitionData::default()
    };
    let topics = request.topics.into_iter().map(|topic| TopicData {
        topic_name: topic.topic_name,
        partitions: topic.partitions.iter().map(|requested| partition(requested.partition_index)).collect(),
        ..TopicData::default()
    });
    DescribeQuorumResponse { topics: topics.collect(), ..DescribeQuorumResponse::default() }
}

fn partition(metadata: &Metadata, now: Now) -> PartitionData {
    let (term, committed, members) = metadata.report();
    // Kafka counts metadata offsets exclusively: the end is one past the last index.
    let end = |index: u64| i64::try_from(index).unwrap_or(i64::MAX) + 1;
    let own = metadata.view().node.config.node_id;
    let state = |member: &MemberReport| {
        let last_contact = if member.is_active || member.node == own { now.wall.0 } else { -1 };
        ReplicaState {
            replica_id: member.node.0,
            replica_directory_id: member.directory,
            log_end_offset: end(if member.node == own { committed } else { member.matched }),
            last_fetch_timestamp: last_contact,
            last_caught_up_timestamp: if member.node == own || member.matched >= committed {
                last_contact
            } else {
                -1
            },
            ..ReplicaState::default()
        }
    };
    let of = |votes: bool| members.iter().filter(move |member| member.votes == votes).map(state).collect();
    PartitionData {
        leader_id: own.0,
        leader_epoch: i32::try_from(term).unwrap_or(i32::MAX),
        high_watermark: end(committed),
        current_voters: of(true),
        observers: of(false),
        ..PartitionData::default()
    }
}

fn nodes(metadata: &Metadata) -> Vec<Node> {
    let node = |broker: &std::sync::Arc<cluster::Registration>| {
        let endpoint = broker.peer_endpoint()?;
        let listener = Listener {
            name: endpoint.listener.as_str().into(),
            host: endpoint.host.as_str().into(),
            port: endpoint.port,
            ..Listener::default()
        };
        Some(Node { node_id: broker.id.0, listeners: vec![listener], ..Node::default() })
    };
    metadata.view().image.brokers().filter_map(node).collect()
}
