//! The requests about the share group `s` and the streams group `k`, which use topic `t`.

use super::requests::latest;
use super::*;
use wire::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use wire::delete_share_group_offsets::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic};
use wire::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic,
};
use wire::describe_share_partitions::DescribeSharePartitionsRequest;
use wire::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use wire::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};
use wire::share_group_describe::ShareGroupDescribeRequest;
use wire::share_group_heartbeat::ShareGroupHeartbeatRequest;
use wire::streams_group_describe::StreamsGroupDescribeRequest;
use wire::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology};
use wire::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;

/// The case of an API for the share state of one partition.
macro_rules! state_case {
    ($module:ident, $request:ident, $topic:ident) => {
        |guarded| {
            let topics = vec![wire::$module::$topic {
                partitions: vec![wire::$module::PartitionData::default()],
                ..Default::default()
            }];
            let request = wire::$module::$request { group_id: "s".into(), topics, ..Default::default() };
            latest(guarded, "partition", &request, |r| once(r.results[0].partitions[0].error_code))
        }
    };
}

pub(super) const CASES: &[(ApiKey, Case)] = &[
    (ApiKey::ShareGroupHeartbeat, |guarded| {
        latest(guarded, "request", &joining_share(), |r| once(r.error_code))
    }),
    (ApiKey::ShareGroupDescribe, |guarded| {
        let request = ShareGroupDescribeRequest { group_ids: vec!["s".into()], ..Default::default() };
        latest(guarded, "group", &request, |r| once(r.groups[0].error_code))
    }),
    (ApiKey::ShareFetch, |guarded| {
        let request = opening_session(guarded);
        latest(guarded, "code", &request, |r| {
            once(r.error_code)
                .chain(r.responses.into_iter().flat_map(|it| it.partitions).map(|it| it.error_code))
        })
    }),
    (ApiKey::ShareAcknowledge, |guarded| {
        let opening = opening_session(guarded);
        guarded.node.latest(&opening);
        let acknowledgement_batches =
            vec![AcknowledgementBatch { acknowledge_types: vec![1], ..Default::default() }];
        let partitions = vec![AcknowledgePartition { acknowledgement_batches, ..Default::default() }];
        let topics =
            vec![AcknowledgeTopic { topic_id: opening.topics[0].topic_id, partitions, ..Default::default() }];
        let (group_id, member_id) = (opening.group_id, opening.member_id);
        let request = ShareAcknowledgeRequest {
            group_id,
            member_id,
            share_session_epoch: 1,
            topics,
            ..Default::default()
        };
        latest(guarded, "code", &request, |r| {
            once(r.error_code)
                .chain(r.responses.into_iter().flat_map(|it| it.partitions).map(|it| it.error_code))
        })
    }),
    (
        ApiKey::InitializeShareGroupState,
        state_case!(initialize_share_group_state, InitializeShareGroupStateRequest, InitializeStateData),
    ),
    (
        ApiKey::ReadShareGroupState,
        state_case!(read_share_group_state, ReadShareGroupStateRequest, ReadStateData),
    ),
    (
        ApiKey::WriteShareGroupState,
        state_case!(write_share_group_state, WriteShareGroupStateRequest, WriteStateData),
    ),
    (
        ApiKey::DeleteShareGroupState,
        state_case!(delete_share_group_state, DeleteShareGroupStateRequest, DeleteStateData),
    ),
    (
        ApiKey::ReadShareGroupStateSummary,
        state_case!(read_share_group_state_summary, ReadShareGroupStateSummaryRequest, ReadStateSummaryData),
    ),
    (ApiKey::StreamsGroupHeartbeat, |guarded| {
        let mut request = StreamsGroupHeartbeatRequest { group_id: "stateful".into(), ..joining_streams() };
        let changelog = TopicInfo { name: "changelog".into(), ..Default::default() };
        request.topology.as_mut().unwrap().subtopologies[0].state_changelog_topics.push(changelog);
        let mut told = latest(guarded, "request", &request, |r| once(r.error_code));
        let topics =
            Some(vec![MetadataRequestTopic { name: Some("changelog".into()), ..Default::default() }]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        told.extend(latest(guarded, "changelog", &request, |r| once(r.topics[0].error_code)));
        told
    }),
    (ApiKey::StreamsGroupDescribe, |guarded| {
        let request = StreamsGroupDescribeRequest { group_ids: vec!["k".into()], ..Default::default() };
        latest(guarded, "group", &request, |r| once(r.groups[0].error_code))
    }),
    (ApiKey::DescribeShareGroupOffsets, |guarded| {
        let topic = DescribeShareGroupOffsetsRequestTopic {
            topic_name: "t".into(),
            partitions: vec![0],
            ..Default::default()
        };
        let groups = vec![DescribeShareGroupOffsetsRequestGroup {
            group_id: "s".into(),
            topics: Some(vec![topic]),
            ..Default::default()
        }];
        latest(
            guarded,
            "code",
            &DescribeShareGroupOffsetsRequest { groups, ..Default::default() },
            |mut r| {
                let group = r.groups.remove(0);
                once(group.error_code).chain(group.topics.into_iter().map(|it| it.partitions[0].error_code))
            },
        )
    }),
    (ApiKey::AlterShareGroupOffsets, |guarded| {
        let partitions = vec![AlterShareGroupOffsetsRequestPartition::default()];
        let topics = vec![AlterShareGroupOffsetsRequestTopic {
            topic_name: "t".into(),
            partitions,
            ..Default::default()
        }];
        let request = AlterShareGroupOffsetsRequest { group_id: "new".into(), topics, ..Default::default() };
        latest(guarded, "code", &request, |r| {
            once(r.error_code).chain(r.responses.into_iter().map(|it| it.partitions[0].error_code))
        })
    }),
    (ApiKey::DeleteShareGroupOffsets, |guarded| {
        guarded.node.latest(&ShareGroupHeartbeatRequest { member_epoch: -1, ..joining_share() });
        let topics =
            vec![DeleteShareGroupOffsetsRequestTopic { topic_name: "t".into(), ..Default::default() }];
        let request = DeleteShareGroupOffsetsRequest { group_id: "s".into(), topics, ..Default::default() };
        latest(guarded, "code", &request, |r| {
            once(r.error_code).chain(r.responses.into_iter().map(|it| it.error_code))
        })
    }),
    (ApiKey::StreamsGroupTopologyDescriptionUpdate, |guarded| {
        let request = StreamsGroupTopologyDescriptionUpdateRequest {
            group_id: "k".into(),
            member_id: "m".into(),
            ..Default::default()
        };
        latest(guarded, "request", &request, |r| once(r.error_code))
    }),
    (ApiKey::DescribeSharePartitions, |guarded| {
        let opening = opening_session(guarded);
        guarded.node.latest(&opening);
        let request = DescribeSharePartitionsRequest { group_id: "s".into(), ..Default::default() };
        latest(guarded, "code", &request, |r| once(r.error_code).chain(r.partitions.into_iter().map(|_| 0)))
    }),
];

pub(super) fn join_groups(guarded: &mut Guarded) {
    assert_eq!(guarded.node.latest(&joining_share()).error_code, 0);
    guarded.node.advance(2);
    assert!(guarded.node.latest(&joining_share()).assignment.is_some());
    assert_eq!(guarded.node.latest(&joining_streams()).error_code, 0);
}

fn joining_share() -> ShareGroupHeartbeatRequest {
    let subscribed_topic_names = Some(vec!["t".into()]);
    ShareGroupHeartbeatRequest {
        group_id: "s".into(),
        member_id: "m".into(),
        subscribed_topic_names,
        ..Default::default()
    }
}

fn joining_streams() -> StreamsGroupHeartbeatRequest {
    let subtopologies = vec![Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["t".into()],
        ..Default::default()
    }];
    StreamsGroupHeartbeatRequest {
        group_id: "k".into(),
        member_id: "m".into(),
        process_id: Some("p".into()),
        rebalance_timeout_ms: 1_000,
        topology: Some(Topology { subtopologies, ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    }
}

fn opening_session(guarded: &Guarded) -> ShareFetchRequest {
    let topic_id = guarded.topic_id;
    let topics =
        vec![FetchTopic { topic_id, partitions: vec![FetchPartition::default()], ..Default::default() }];
    ShareFetchRequest {
        group_id: Some("s".into()),
        member_id: Some("m".into()),
        max_records: 1,
        topics,
        ..Default::default()
    }
}
