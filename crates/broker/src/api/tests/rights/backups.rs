//! Requests of backups and restores.

use super::requests::Told;
use super::*;
use cluster::config::{MIRROR_LINK_KEY, RESTORE_CLIENT_ID, RESTORE_LINK};
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::export_configs::ExportConfigsRequest;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::restore_metadata::RestoreMetadataRequest;

/// Secrets are given out over encrypted connections only.
pub(super) fn export(guarded: &mut Guarded) -> Told {
    let encrypted = guarded.node.connect_by("SSL");
    let request = ExportConfigsRequest { include_secrets: true, ..Default::default() };
    let sent = guarded.node.send_on(encrypted, 0, &request);
    vec![("request", guarded.node.reply::<ExportConfigsRequest>(sent).unwrap().error_code)]
}

pub(super) fn pause(guarded: &mut Guarded) -> Told {
    vec![("request", guarded.node.latest(&wire::pause_commits::PauseCommitsRequest::default()).error_code)]
}

pub(super) fn restore(guarded: &mut Guarded) -> Told {
    vec![("request", guarded.node.latest(&RestoreMetadataRequest::default()).error_code)]
}

/// The error code for a batch at offset 5 from a client that restores.
fn restored(node: &mut TestNode, topic: &str) -> ErrorCode {
    let mut batch = wire::record::BatchBuilder::new(wire::record::BatchMeta::default());
    batch.push(&wire::record::RecordFields::default());
    let mut batch = batch.finish();
    batch[..8].copy_from_slice(&5_i64.to_be_bytes());
    let partition_data = vec![PartitionProduceData {
        records: Some(wire::Records::Bytes(batch.into())),
        ..Default::default()
    }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 1_000, topic_data, ..Default::default() };
    let encoded = wire::encode_request(1, Some(&RESTORE_CLIENT_ID.into()), 9, &request).unwrap();
    let conn = node.connect();
    node.send_frame(conn, encoded.bytes.slice(wire::frame::SIZE_BYTES..));
    let response = node.reply::<ProduceRequest>(crate::test_node::Sent { conn, version: 9 }).unwrap();
    ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
}

#[test]
fn batches_keep_their_offsets_only_with_both_permissions_and_in_a_topic_that_is_being_restored() {
    let (alter, write) =
        (Right(Operation::Alter, ResourceType::Cluster), Right(Operation::Write, ResourceType::Topic));
    let cases: [(&[Right], &str, ErrorCode); 5] = [
        (&[], "restored", ErrorCode::None),
        (&[], "t", ErrorCode::InvalidRequest),
        (&[], "mirrored", ErrorCode::InvalidRequest),
        (&[alter], "restored", ErrorCode::ClusterAuthorizationFailed),
        (&[write], "restored", ErrorCode::TopicAuthorizationFailed),
    ];
    for (denied, topic, expected) in cases {
        let mut guarded = Guarded::new(Need::new(alter.0, alter.1), &[]);
        let topics = [("restored", RESTORE_LINK), ("mirrored", "east")].map(|(name, link)| {
            let configs = vec![CreatableTopicConfig {
                name: MIRROR_LINK_KEY.into(),
                value: Some(link.into()),
                ..Default::default()
            }];
            CreatableTopic {
                name: name.into(),
                num_partitions: 1,
                replication_factor: 1,
                configs,
                ..Default::default()
            }
        });
        guarded.node.latest(&CreateTopicsRequest { topics: topics.into(), ..Default::default() });
        guarded.rules.deny(denied.iter().copied());
        assert_eq!(restored(&mut guarded.node, topic), expected, "{topic} without {denied:?}");
    }
}
