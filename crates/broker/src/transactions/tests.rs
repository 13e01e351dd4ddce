//! Transactions in whole clusters, as clients see them.

mod pauses;

use crate::test_cluster::TestCluster;
use base::{ProducerEpoch, ProducerId};
use coordinator::Producer;
use std::collections::BTreeSet;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::end_txn::EndTxnRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::metadata::MetadataRequest;
use wire::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields, parse_batches};
use wire::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::{ErrorCode, Records};

const ID: &str = "payments";

/// A cluster of three with a topic of three partitions, and a transactional producer.
struct Client {
    cluster: TestCluster,
    producer: Producer,
    /// The next sequence of each partition.
    sequences: [i32; 3],
    coordinator: usize,
}

impl Client {
    fn new() -> Self {
        let mut cluster = TestCluster::new(3, &[("transaction.state.log.num.partitions", "4")]);
        cluster.all_serve();
        let topic = CreatableTopic {
            name: "t".into(),
            num_partitions: 3,
            replication_factor: 3,
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
        assert_eq!(cluster.call(1, 7, &request).topics[0].error_code, 0);
        cluster.run(100);
        let producer = Producer { id: ProducerId(-1), epoch: ProducerEpoch(-1) };
        let mut client = Self { cluster, producer, sequences: [0; 3], coordinator: 0 };
        client.init();
        client
    }

    fn find(&mut self, key_type: i8, key: &str) -> usize {
        let request = FindCoordinatorRequest {
            key_type,
            coordinator_keys: vec![key.into()],
            ..FindCoordinatorRequest::default()
        };
        for _ in 0..100 {
            let found = self.cluster.call(1, 4, &request).coordinators.remove(0);
            if found.error_code == 0 {
                return usize::try_from(found.node_id).unwrap();
            }
            assert_eq!(ErrorCode::from_code(found.error_code), ErrorCode::CoordinatorNotAvailable);
            self.cluster.run(50);
        }
        panic!("no coordinator");
    }

    fn init(&mut self) {
        let request = InitProducerIdRequest {
            transactional_id: Some(ID.into()),
            transaction_timeout_ms: 10_000,
            producer_id: -1,
            producer_epoch: -1,
            ..InitProducerIdRequest::default()
        };
        for _ in 0..100 {
            self.coordinator = self.find(1, ID);
            let response = self.cluster.call(self.coordinator, 4, &request);
            let code = ErrorCode::from_code(response.error_code);
            if code == ErrorCode::None {
                let epoch = ProducerEpoch(response.producer_epoch);
                self.producer = Producer { id: ProducerId(response.producer_id), epoch };
                self.sequences = [0; 3];
                return;
            }
            assert!(code.is_retriable(), "{code}");
            self.cluster.run(50);
        }
        panic!("no producer id");
    }

    fn leader(&mut self, partition: usize) -> usize {
        let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
        let response = self.cluster.call(1, 12, &request);
        let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some("t")).unwrap();
        let state = topic.partitions.iter().find(|it| usize::try_from(it.partition_index) == Ok(partition));
        usize::try_from(state.unwrap().leader_id).unwrap()
    }

    /// Writes a record in the open transaction, or begins one.
    fn write(&mut self, partition: usize, value: &str) -> ErrorCode {
        let mut batch = BatchBuilder::new(BatchMeta {
            transactional: true,
            producer_id: self.producer.id.0,
            producer_epoch: self.producer.epoch.0,
            base_sequence: self.sequences[partition],
            ..BatchMeta::default()
        });
        batch.push(&RecordFields { timestamp: 1, value: Some(value.as_bytes()), ..RecordFields::default() });
        let data = PartitionProduceData {
            index: i32::try_from(partition).unwrap(),
            records: Some(Records::Bytes(batch.finish().into())),
            ..PartitionProduceData::default()
        };
        let topic = TopicProduceData { name: "t".into(), partition_data: vec![data], ..Default::default() };
        let request = ProduceRequest {
            transactional_id: Some(ID.into()),
            acks: -1,
            timeout_ms: 5_000,
            topic_data: vec![topic],
            ..ProduceRequest::default()
        };
        for _ in 0..100 {
            let leader = self.leader(partition);
            let response = self.cluster.call(leader, 12, &request);
            let code = ErrorCode::from_code(response.responses[0].partition_responses[0].error_code);
            if !code.is_retriable() {
                self.sequences[partition] += i32::from(code == ErrorCode::None);
                return code;
            }
            self.cluster.run(50);
        }
        panic!("the record is never taken");
    }

    fn end(&mut self, committed: bool) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.producer.id.0,
            producer_epoch: self.producer.epoch.0,
            committed,
            ..EndTxnRequest::default()
        };
        for _ in 0..100 {
            self.coordinator = self.find(1, ID);
            let response = self.cluster.call(self.coordinator, 5, &request);
            let code = ErrorCode::from_code(response.error_code);
            if code == ErrorCode::None {
                let epoch = ProducerEpoch(response.producer_epoch);
                self.producer = Producer { id: ProducerId(response.producer_id), epoch };
                self.sequences = [0; 3];
            }
            if !code.is_retriable() {
                return code;
            }
            self.cluster.run(50);
        }
        panic!("the transaction never ends");
    }

    fn fetch(&mut self, partition: usize, fetch_offset: i64) -> PartitionData {
        let wanted = FetchPartition {
            partition: i32::try_from(partition).unwrap(),
            fetch_offset,
            partition_max_bytes: 1 << 20,
            ..FetchPartition::default()
        };
        let topic = FetchTopic { topic: "t".into(), partitions: vec![wanted], ..FetchTopic::default() };
        let request = FetchRequest {
            replica_id: -1,
            max_bytes: 1 << 20,
            isolation_level: 1,
            topics: vec![topic],
            session_epoch: -1,
            ..FetchRequest::default()
        };
        let leader = self.leader(partition);
        let data = self.cluster.call(leader, 11, &request).responses.remove(0).partitions.remove(0);
        assert_eq!(data.error_code, 0);
        data
    }

    /// The last stable offset, and the values that a reader of committed records gets, as Kafka's consumer takes them.
    fn committed(&mut self, partition: usize) -> (i64, Vec<String>) {
        let (mut next, mut values) = (0, Vec::new());
        loop {
            let data = self.fetch(partition, next);
            if next >= data.last_stable_offset {
                return (data.last_stable_offset, values);
            }
            let Some(Records::Bytes(bytes)) = &data.records else { panic!("no records") };
            let aborted = data.aborted_transactions.unwrap_or_default();
            let mut ended = BTreeSet::new();
            for batch in parse_batches(bytes).map_while(Result::ok) {
                let header = *batch.header();
                next = header.end_offset().0;
                let begun = aborted.iter().filter(|it| it.first_offset <= header.last_offset().0);
                let is_aborted = begun.clone().any(|it| {
                    it.producer_id == header.producer_id
                        && !ended.contains(&(it.producer_id, it.first_offset))
                });
                if header.attributes.is_control() {
                    ended.extend(begun.map(|it| (it.producer_id, it.first_offset)));
                } else if !is_aborted {
                    let records = wire::record::Records::new(batch.payload(), header.record_count);
                    let value = |record: wire::record::Record<'_>| record.value.unwrap().to_vec();
                    values.extend(records.map(|it| String::from_utf8(value(it.unwrap())).unwrap()));
                }
            }
        }
    }
}

/// The last stable offset and values to expect.
fn stable(offset: i64, values: &[&str]) -> (i64, Vec<String>) {
    (offset, values.iter().map(ToString::to_string).collect())
}

#[test]
fn committed_records_are_read_and_aborted_ones_are_named() {
    let mut client = Client::new();
    assert_eq!(client.write(0, "a"), ErrorCode::None);
    assert_eq!(client.write(0, "b"), ErrorCode::None);
    assert_eq!(client.write(1, "c"), ErrorCode::None);
    assert_eq!(client.committed(0), stable(0, &[]));
    assert_eq!(client.end(true), ErrorCode::None);
    client.cluster.run(500);
    assert_eq!(client.committed(0), stable(3, &["a", "b"]));
    assert_eq!(client.committed(1), stable(2, &["c"]));
    assert_eq!(client.committed(2), stable(0, &[]));
    assert_eq!(client.write(0, "d"), ErrorCode::None);
    assert_eq!(client.committed(0), stable(3, &["a", "b"]));
    assert_eq!(client.end(false), ErrorCode::None);
    client.cluster.run(500);
    assert_eq!(client.committed(0), stable(5, &["a", "b"]));
}

#[test]
fn a_transaction_ends_though_its_coordinator_and_a_leader_die() {
    let mut client = Client::new();
    for partition in 0..3 {
        assert_eq!(client.write(partition, "a"), ErrorCode::None);
    }
    assert_eq!(client.end(true), ErrorCode::None);
    // The markers are on their way.
    let coordinator = client.coordinator;
    client.cluster.kill(coordinator, 100);
    client.cluster.run(200);
    client.cluster.start(coordinator);
    client.cluster.all_serve();
    client.cluster.run(20_000);
    let marks = base::marks::take();
    assert!(
        marks.contains_key("markers_written_again"),
        "no marker was missing when the coordinator was killed"
    );
    for partition in 0..3 {
        assert_eq!(client.committed(partition), stable(2, &["a"]));
    }
    assert_eq!(client.write(0, "b"), ErrorCode::None);
    assert_eq!(client.end(true), ErrorCode::None);
}

#[test]
fn markers_for_a_frozen_leader_go_to_its_successor() {
    let mut client = Client::new();
    let spared = [1, client.coordinator];
    let partition = (0..3).find(|partition| !spared.contains(&client.leader(*partition))).unwrap();
    // The first transaction opens the link.
    assert_eq!([client.write(partition, "a"), client.end(true)], [ErrorCode::None; 2]);
    assert_eq!(client.write(partition, "b"), ErrorCode::None);
    let leader = client.leader(partition);
    client.cluster.deaf.insert((leader, crate::Owner::Transactions));
    assert_eq!(client.end(true), ErrorCode::None);
    client.cluster.stop(leader);
    client.cluster.run(14_000);
    assert_eq!(client.committed(partition), stable(4, &["a", "b"]));
}

#[test]
fn without_the_rule_markers_would_wait_for_a_frozen_leader() {
    base::plant::assert_caught(base::plant::Bug::I18, markers_for_a_frozen_leader_go_to_its_successor);
}

#[test]
fn a_producer_that_was_replaced_is_fenced_and_its_transaction_aborted() {
    let mut client = Client::new();
    assert_eq!(client.write(0, "a"), ErrorCode::None);
    let old = client.producer;
    client.init();
    assert_ne!(client.producer, old);
    let new = core::mem::replace(&mut client.producer, old);
    assert_eq!(client.write(0, "b"), ErrorCode::InvalidProducerEpoch);
    assert_eq!(client.end(true), ErrorCode::ProducerFenced);
    client.producer = new;
    client.sequences = [0; 3];
    client.cluster.run(200);
    assert_eq!(client.committed(0), stable(2, &[]));
    assert_eq!(client.write(0, "c"), ErrorCode::None);
}

#[test]
fn an_abandoned_transaction_is_aborted_after_its_timeout() {
    let mut client = Client::new();
    assert_eq!(client.write(0, "a"), ErrorCode::None);
    client.cluster.run(9_000);
    assert_eq!(client.committed(0), stable(0, &[]));
    client.cluster.run(3_000);
    assert_eq!(client.committed(0), stable(2, &[]));
}

#[test]
fn offsets_of_a_transaction_count_when_it_commits() {
    let mut client = Client::new();
    let keeper = client.find(0, "readers");
    client.cluster.run(500);
    for (offset, committed, expected) in [(7, false, -1), (8, true, 8)] {
        let partition = TxnOffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
        let topic = TxnOffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = TxnOffsetCommitRequest {
            transactional_id: ID.into(),
            group_id: "readers".into(),
            producer_id: client.producer.id.0,
            producer_epoch: client.producer.epoch.0,
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..TxnOffsetCommitRequest::default()
        };
        let mut code = ErrorCode::CoordinatorLoadInProgress;
        for _ in 0..50 {
            let response = client.cluster.call(keeper, 5, &request);
            code = ErrorCode::from_code(response.topics[0].partitions[0].error_code);
            if !code.is_retriable() {
                break;
            }
            client.cluster.run(50);
        }
        assert_eq!(code, ErrorCode::None);
        assert_eq!(client.end(committed), ErrorCode::None);
        client.cluster.run(300);
        let topic =
            OffsetFetchRequestTopics { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
        let group = OffsetFetchRequestGroup {
            group_id: "readers".into(),
            topics: Some(vec![topic]),
            ..OffsetFetchRequestGroup::default()
        };
        let request = OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() };
        let response = client.cluster.call(keeper, 8, &request);
        let found = &response.groups[0].topics[0].partitions[0];
        assert_eq!((found.error_code, found.committed_offset), (0, expected));
    }
}

#[test]
fn aborted_records_stay_hidden_after_a_restart_without_transaction_indexes() {
    use seglog::disk::Disk as _;
    let mut client = Client::new();
    for (value, commits) in [("a", false), ("b", true)] {
        assert_eq!((client.write(0, value), client.end(commits)), (ErrorCode::None, ErrorCode::None));
    }
    client.cluster.run(1_000);
    for id in 1..=3 {
        let node = client.cluster.node(id).unwrap();
        crate::close(&node.shared, &node.latest_view);
        client.cluster.kill(id, 100);
        let disk = client.cluster.disk(id);
        let index = disk.list("t-0").unwrap().into_iter().find(|file| file.name.ends_with(".txnindex"));
        disk.remove(&format!("t-0/{}", index.unwrap().name)).unwrap();
    }
    (1..=3).for_each(|id| client.cluster.start(id));
    client.cluster.all_serve();
    client.cluster.run(3_000);
    assert_eq!(client.committed(0), stable(4, &["b"]));
}
