//! Topics that are copied from another cluster: who may write to them, and what becomes of them.

use crate::gateway::tests::call_as;
use crate::owner::mail::Target;
use crate::security::caller::Caller;
use crate::test_cluster::TestCluster;
use base::plant::{self, Bug};
use base::{BrokerId, EndOffset, PartitionIndex, TopicId, Uuid};
use cluster::config::{
    MIRROR_CUTS_KEY, MIRROR_LINK_KEY, MIRROR_PROMOTED_KEY, MIRROR_STATE_KEY, ResourceKind,
};
use seglog::disk::{Fault, Operation};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use wire::produce::{PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::{ErrorCode, Records};

/// A cluster with a copy `t`.
struct World {
    cluster: TestCluster,
    topic: Uuid,
}

fn batch(base: i64, value: &str, producer: Option<i64>) -> Vec<u8> {
    let meta = BatchMeta {
        transactional: producer.is_some(),
        producer_id: producer.unwrap_or(-1),
        producer_epoch: if producer.is_some() { 0 } else { -1 },
        base_sequence: if producer.is_some() { 0 } else { -1 },
        ..BatchMeta::default()
    };
    let mut batch = BatchBuilder::new(meta);
    batch.push(&RecordFields { timestamp: 9, value: Some(value.as_bytes()), ..RecordFields::default() });
    let mut bytes = batch.finish();
    // The offset lies outside of the checksum.
    bytes[..8].copy_from_slice(&base.to_be_bytes());
    bytes
}

impl World {
    fn new() -> Self {
        Self::with_nodes(1)
    }

    fn with_nodes(count: usize) -> Self {
        Self::with_settings(count, &[])
    }

    fn creation(name: &str, count: usize) -> CreateTopicsRequest {
        let config = CreatableTopicConfig {
            name: MIRROR_LINK_KEY.into(),
            value: Some("east".into()),
            ..CreatableTopicConfig::default()
        };
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: i16::try_from(count).unwrap(),
            configs: vec![config],
            ..CreatableTopic::default()
        };
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() }
    }

    fn with_settings(count: usize, settings: &[(&str, &str)]) -> Self {
        let mut cluster = TestCluster::new(count, settings);
        cluster.all_serve();
        let response = cluster.call(1, 7, &Self::creation("t", count));
        assert_eq!(response.topics[0].error_code, 0, "{response:?}");
        cluster.run(500);
        Self { cluster, topic: response.topics[0].topic_id }
    }

    /// Sends records as the node itself, or as a client; without records the node ends the copying.
    fn write(&mut self, is_node: bool, records: Option<Vec<u8>>) -> PartitionProduceResponse {
        let records = records.map(|bytes| Records::Bytes(bytes.into()));
        let partition_data = vec![PartitionProduceData { records, ..PartitionProduceData::default() }];
        let topic_data =
            vec![TopicProduceData { topic_id: self.topic, partition_data, ..TopicProduceData::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() };
        let node = Caller::of_copier(BrokerId(1));
        let caller = if is_node { node } else { Caller { node: None, ..node } };
        let leader = self.leader();
        let response = call_as(&mut self.cluster, (leader, Arc::new(caller)), Target::Own, request).unwrap();
        response.responses[0].partition_responses[0].clone()
    }

    fn copy(&mut self, records: Vec<u8>) -> Result<i64, ErrorCode> {
        let response = self.write(true, Some(records));
        let code = ErrorCode::from_code(response.error_code);
        if code.is_none() { Ok(response.base_offset) } else { Err(code) }
    }

    fn set(&mut self, key: &str, value: Option<&str>) {
        self.set_all(&[(key, value)]);
    }

    fn set_all(&mut self, changes: &[(&str, Option<&str>)]) {
        let response = self.cluster.call(1, 1, &Self::alteration(changes));
        assert_eq!(response.responses[0].error_code, 0, "{response:?}");
        self.cluster.run(500);
    }

    /// Changes the topic as the link of a node. Returns the error code and the value of the key afterwards.
    fn set_as_link(&mut self, node: usize, key: &str, value: Option<&str>) -> (ErrorCode, Option<String>) {
        let link = Arc::new(Caller::of_copier(BrokerId(i32::try_from(node).unwrap())));
        let request = Self::alteration(&[(key, value)]);
        let response = call_as(&mut self.cluster, (node, link), Target::Own, request).unwrap();
        self.cluster.run(500);
        let view = self.cluster.node(node).unwrap().view();
        let value = view.image.overrides(ResourceKind::Topic, "t").and_then(|set| set.get(key).cloned());
        (ErrorCode::from_code(response.responses[0].error_code), value)
    }

    fn alteration(changes: &[(&str, Option<&str>)]) -> IncrementalAlterConfigsRequest {
        let config = |(key, value): &(&str, Option<&str>)| AlterableConfig {
            name: (*key).into(),
            config_operation: if value.is_some() { 0 } else { 1 },
            value: value.map(Into::into),
            ..AlterableConfig::default()
        };
        let resource = AlterConfigsResource {
            resource_type: ResourceKind::Topic as i8,
            resource_name: "t".into(),
            configs: changes.iter().map(config).collect(),
            ..AlterConfigsResource::default()
        };
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
    }

    fn state(&self) -> cluster::PartitionState {
        let node = (1..).find_map(|id| self.cluster.node(id)).unwrap();
        let view = node.view();
        view.image.topic("t").unwrap().partitions[0].as_ref().clone()
    }

    fn leader(&self) -> usize {
        usize::try_from(self.state().leader.unwrap().0).unwrap()
    }

    /// The end of the log on each node.
    fn ends(&self, count: usize) -> Vec<EndOffset> {
        let key = (TopicId(self.topic), PartitionIndex(0));
        let end = |id| self.cluster.node(id).unwrap().view().replicas.get(&key).unwrap().extent().1;
        (1..=count).map(end).collect()
    }

    fn final_end(&self) -> Option<EndOffset> {
        let view = self.cluster.node(1).unwrap().view();
        view.replicas.get(&(TopicId(self.topic), PartitionIndex(0))).unwrap().final_end()
    }

    /// The end for consumers of committed records.
    fn stable_end(&mut self) -> i64 {
        self.stable_end_in(7)
    }

    fn stable_end_in(&mut self, version: i16) -> i64 {
        let partition = ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() };
        let topics =
            vec![ListOffsetsTopic { name: "t".into(), partitions: vec![partition], ..Default::default() }];
        let request = ListOffsetsRequest { replica_id: -1, isolation_level: 1, topics, ..Default::default() };
        self.cluster.call(1, version, &request).topics[0].partitions[0].offset
    }
}

#[test]
fn copied_records_keep_their_offsets_and_are_stored_once() {
    let mut world = World::new();
    assert_eq!(world.copy(batch(100, "a", None)), Ok(101), "the first records may be deleted there");
    assert_eq!(world.copy([batch(100, "a", None), batch(105, "b", None)].concat()), Ok(106));
    assert_eq!(world.copy(batch(105, "b", None)), Ok(106));
    assert_eq!(world.stable_end(), 106);
    // Another record at the same offset: the other cluster has lost one, or is another one.
    assert_eq!(world.copy(batch(105, "c", None)), Err(ErrorCode::InvalidRecord));
    let mut damaged = batch(106, "d", None);
    *damaged.last_mut().unwrap() ^= 1;
    assert_eq!(world.copy(damaged), Err(ErrorCode::CorruptMessage));
    assert_eq!(world.stable_end(), 106);
}

#[test]
fn clients_write_to_a_copy_only_after_its_promotion() {
    let mut world = World::new();
    let client = |world: &mut World| {
        let response = world.write(false, Some(batch(0, "from a client", None)));
        (ErrorCode::from_code(response.error_code), response.base_offset)
    };
    assert_eq!(world.copy(batch(0, "a", None)), Ok(1));
    assert_eq!(client(&mut world).0, ErrorCode::InvalidRequest);
    assert_eq!(
        world.write(true, None).error_code,
        ErrorCode::InvalidRequest as i16,
        "nobody has asked for it"
    );
    world.set(MIRROR_STATE_KEY, Some("promoting"));
    assert_eq!(world.copy(batch(1, "b", None)), Err(ErrorCode::InvalidRequest));
    assert_eq!(client(&mut world).0, ErrorCode::InvalidRequest);
    assert_eq!(world.write(true, None).error_code, 0);
    world.set(MIRROR_LINK_KEY, None);
    assert_eq!(client(&mut world), (ErrorCode::None, 1));
    assert_eq!(world.copy(batch(2, "c", None)), Err(ErrorCode::InvalidRequest));
}

/// The other cluster's producer 7 is not the one that writes here later.
#[test]
fn a_promotion_aborts_open_transactions_and_forgets_producers() {
    let mut world = World::new();
    assert_eq!(world.copy(batch(0, "never committed", Some(7))), Ok(1));
    assert_eq!(world.stable_end(), 0);
    world.set(MIRROR_STATE_KEY, Some("promoting"));
    for _ in 0..2 {
        let ended = world.write(true, None);
        assert_eq!((ended.error_code, world.stable_end()), (0, 3), "a marker, and the end of the producers");
        assert_eq!(ended.base_offset, 1, "the end of the copied records");
    }
    world.set(MIRROR_LINK_KEY, None);
    // The states of producers are read from the log again.
    world.cluster.kill(1, 100);
    world.cluster.start(1);
    world.cluster.run(5_000);
    let mut own = BatchBuilder::new(BatchMeta {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: 0,
        ..Default::default()
    });
    own.push(&RecordFields { value: Some(b"never committed"), ..RecordFields::default() });
    let response = world.write(false, Some(own.finish()));
    assert_eq!((response.error_code, response.base_offset), (0, 3), "it is no repetition");
}

#[test]
fn older_consumers_neither_get_the_promotion_marker_nor_wait_for_it() {
    // The offsets of the batches, and the high watermark.
    let fetch = |world: &mut World, version, fetch_offset| {
        let partitions =
            vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }];
        let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
        let part = world
            .cluster
            .call(1, version, &FetchRequest { topics, ..Default::default() })
            .responses
            .remove(0)
            .partitions
            .remove(0);
        let Some(Records::Bytes(bytes)) = &part.records else { panic!("{part:?}") };
        let offsets = wire::record::parse_batches(bytes).map(|batch| batch.unwrap().header().base_offset);
        (offsets.collect::<Vec<_>>(), part.high_watermark)
    };
    let mut world = World::new();
    let mut idempotent = BatchBuilder::new(BatchMeta {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: 0,
        ..Default::default()
    });
    idempotent.push(&RecordFields { timestamp: world.cluster.clock().wall.0, ..Default::default() });
    assert_eq!(world.copy(idempotent.finish()), Ok(1));
    world.set(MIRROR_STATE_KEY, Some("promoting"));
    assert_eq!(world.write(true, None).error_code, 0);
    world.set_all(&[(MIRROR_LINK_KEY, None), (MIRROR_STATE_KEY, None), (MIRROR_PROMOTED_KEY, Some(":1"))]);
    assert_eq!((fetch(&mut world, 12, 0), world.stable_end()), ((vec![0, 1], 2), 2));
    assert_eq!((fetch(&mut world, 10, 0), world.stable_end_in(5)), ((vec![0], 1), 1));
    assert_eq!(fetch(&mut world, 10, 1), (vec![], 1));
    assert_eq!(world.write(false, Some(batch(0, "new", None))).base_offset, 2);
    assert_eq!([0, 1].map(|offset| fetch(&mut world, 10, offset)), [(vec![0], 3), (vec![2], 3)]);
}

/// Two records are common, two were only written here, and the other cluster has three others instead.
#[test]
fn records_that_the_other_cluster_never_had_are_removed_once() {
    let mut world = World::with_nodes(3);
    world.set(MIRROR_LINK_KEY, None);
    for value in ["common", "common", "only here", "only here"] {
        assert_eq!(world.write(false, Some(batch(0, value, None))).error_code, 0);
    }
    world.set(MIRROR_STATE_KEY, Some("stopped"));
    assert_eq!(world.write(false, Some(batch(0, "late", None))).error_code, ErrorCode::InvalidRequest as i16);
    let cut = format!("0:2:{}", world.state().leader_epoch.0 + 1);
    let changes = [(MIRROR_CUTS_KEY, Some(&*cut)), (MIRROR_LINK_KEY, Some("west")), (MIRROR_STATE_KEY, None)];
    world.set_all(&changes);
    world.cluster.run(2_000);
    assert_eq!(world.ends(3), [EndOffset(2); 3]);
    let copied: Vec<u8> = (2..5).flat_map(|at| batch(at, "from the other cluster", None)).collect();
    assert_eq!(world.copy(copied), Ok(5));
    // The cut stays in the settings, and must not be made again.
    let leader = world.leader();
    world.cluster.kill(leader, 0);
    world.cluster.run(12_000);
    world.cluster.start(leader);
    world.cluster.run(12_000);
    assert_eq!(world.ends(3), [EndOffset(5); 3]);
    assert_eq!(world.copy(batch(5, "more", None)), Ok(6));
}

#[test]
fn a_read_error_does_not_keep_records_that_have_to_be_removed() {
    for failures in 1..=4 {
        let mut world = World::new();
        world.set(MIRROR_LINK_KEY, None);
        for value in ["common", "only here"] {
            assert_eq!(world.write(false, Some(batch(0, value, None))).error_code, 0);
        }
        world.set(MIRROR_STATE_KEY, Some("stopped"));
        let cut = format!("0:1:{}", world.state().leader_epoch.0 + 1);
        (0..failures).for_each(|skip| world.cluster.disk(1).inject(Operation::Read, skip, Fault::NoMemory));
        world.set_all(&[
            (MIRROR_CUTS_KEY, Some(&*cut)),
            (MIRROR_LINK_KEY, Some("west")),
            (MIRROR_STATE_KEY, None),
        ]);
        world.cluster.run(30_000);
        assert_eq!(world.ends(1), [EndOffset(1)], "{failures} failures");
    }
}

/// The damage is in the magic byte or the leader epoch of the first batch that has to go, on each replica in turn.
#[test]
fn a_corrupt_batch_does_not_keep_records_that_have_to_be_removed() {
    for (node, byte) in (1..=3).flat_map(|node| [(node, 16), (node, 13)]) {
        let mut world = World::with_nodes(3);
        world.set(MIRROR_LINK_KEY, None);
        for value in ["common", "only here"] {
            assert_eq!(world.write(false, Some(batch(0, value, None))).error_code, 0);
        }
        world.set(MIRROR_STATE_KEY, Some("stopped"));
        let bit = (batch(0, "common", None).len() as u64 + byte) * 8 + 3;
        world.cluster.disk(node).flip_bit("t-0/00000000000000000000.log", bit).unwrap();
        let cut = format!("0:1:{}", world.state().leader_epoch.0 + 1);
        world.set_all(&[
            (MIRROR_CUTS_KEY, Some(&*cut)),
            (MIRROR_LINK_KEY, Some("west")),
            (MIRROR_STATE_KEY, None),
        ]);
        world.cluster.run(20_000);
        assert_eq!((world.ends(3), world.state().isr.len()), (vec![EndOffset(1); 3], 3), "node {node}");
    }
}

#[test]
fn a_link_adds_no_acl_offset_or_topic_after_a_promotion() {
    use wire::create_acls::{AclCreation, CreateAclsRequest};
    use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestTopic};
    let class = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let mut world = World::with_settings(
        1,
        &[class, ("super.users", "User:ANONYMOUS"), ("offsets.topic.num.partitions", "1")],
    );
    world.cluster.call(
        1,
        1,
        &wire::find_coordinator::FindCoordinatorRequest { key: "g".into(), ..Default::default() },
    );
    world.cluster.run(1_000);
    let link = || (1, Arc::new(Caller::of_copier(BrokerId(1))));
    for expected in [ErrorCode::None, ErrorCode::InvalidRequest] {
        let (resource_name, principal, host) = ("t".into(), "User:a".into(), "*".into());
        let read = AclCreation {
            resource_type: 2,
            resource_name,
            principal,
            host,
            operation: 3,
            permission_type: 3,
            ..Default::default()
        };
        let acls = CreateAclsRequest { creations: vec![read], ..Default::default() };
        let acls = call_as(&mut world.cluster, link(), Target::Own, acls).unwrap();
        let topics = vec![OffsetCommitRequestTopic {
            topic_id: world.topic,
            partitions: vec![Default::default()],
            ..Default::default()
        }];
        let commit = OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
        let commit = call_as(&mut world.cluster, link(), Target::Own, commit).unwrap();
        assert_eq!(
            [acls.results[0].error_code, commit.topics[0].partitions[0].error_code],
            [expected.code(); 2]
        );
        world.set(MIRROR_LINK_KEY, None);
    }
    let of_deleted_link = call_as(&mut world.cluster, link(), Target::Own, World::creation("u", 1)).unwrap();
    assert_eq!(of_deleted_link.topics[0].error_code, ErrorCode::InvalidRequest.code());
}

#[test]
fn a_stopped_partition_ends_only_where_no_transaction_is_open() {
    let mut world = World::new();
    assert_eq!(world.copy(batch(0, "whole", None)), Ok(1));
    world.set(MIRROR_STATE_KEY, Some("stopped"));
    assert_eq!(world.final_end(), Some(EndOffset(1)));
    world.set(MIRROR_STATE_KEY, None);
    assert_eq!(world.copy(batch(1, "may be committed", Some(7))), Ok(2));
    world.set(MIRROR_STATE_KEY, Some("stopped"));
    assert_eq!(world.final_end(), None);
}

/// Each node tries, because two of them forward their requests to the controller.
#[test]
fn a_link_does_not_change_a_topic_after_its_promotion() {
    let mut world = World::with_nodes(3);
    let kept = Some("9000000".to_owned());
    assert_eq!(world.set_as_link(1, "retention.ms", kept.as_deref()), (ErrorCode::None, kept.clone()));
    world.set_all(&[(MIRROR_LINK_KEY, None)]);
    for node in 1..=3 {
        assert_eq!(
            world.set_as_link(node, "retention.ms", Some("1")),
            (ErrorCode::InvalidRequest, kept.clone())
        );
    }
}

/// Links rely on this to leave replayed metadata alone.
#[test]
fn a_view_tells_whether_its_metadata_are_from_before_the_restart() {
    let mut cluster = TestCluster::new(3, &[("ottla.metadata.snapshot.entries", "1")]);
    cluster.all_serve();
    cluster.run(2_000);
    let seen = |cluster: &TestCluster| {
        let view = cluster.node(1).unwrap().view();
        (view.image.broker(BrokerId(1)).is_some_and(|broker| !broker.fenced), view.is_registered)
    };
    (1..=3).for_each(|id| cluster.kill(id, 100));
    cluster.start(1);
    cluster.run(2_000);
    assert_eq!(seen(&cluster), (true, false));
    (2..=3).for_each(|id| cluster.start(id));
    cluster.all_serve();
    assert_eq!(seen(&cluster), (true, true));
}

#[test]
fn without_its_rule_each_of_these_fails() {
    let rules: [(Bug, fn()); 5] = [
        (Bug::F1, clients_write_to_a_copy_only_after_its_promotion),
        (Bug::F2, copied_records_keep_their_offsets_and_are_stored_once),
        (Bug::F3, a_promotion_aborts_open_transactions_and_forgets_producers),
        (Bug::F4, records_that_the_other_cluster_never_had_are_removed_once),
        (Bug::F10, a_link_does_not_change_a_topic_after_its_promotion),
    ];
    for (bug, test) in rules {
        plant::arm(Some(bug));
        let failed = catch_unwind(AssertUnwindSafe(test)).is_err();
        plant::arm(None);
        assert!(failed, "{bug:?}");
    }
}
