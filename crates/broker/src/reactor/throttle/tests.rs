//! Clients with quotas on a node.

use super::*;
use crate::test_node::{Sent, TestNode};
use wire::Records;
use wire::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::metadata::MetadataRequest;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

/// Before topics had ids.
const VERSION: i16 = 12;

/// Limits the client id of all requests of the tests.
fn limit(node: &mut TestNode, key: QuotaKey, value: f64) {
    let part = EntityData { entity_type: "client-id".into(), entity_name: None, ..Default::default() };
    let op = OpData { key: key.name().into(), value, ..Default::default() };
    let entry = RequestEntryData { entity: vec![part], ops: vec![op], ..Default::default() };
    let altered = node.latest(&AlterClientQuotasRequest { entries: vec![entry], ..Default::default() });
    assert_eq!(altered.entries[0].error_code, 0);
}

fn records(size: usize) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchMeta { producer_id: -1, ..BatchMeta::default() });
    batch.push(&RecordFields { timestamp: 1, key: None, value: Some(&vec![7; size]), headers: &[] });
    let records = Some(Records::Bytes(batch.finish().into()));
    let part = PartitionProduceData { records, ..Default::default() };
    let topic = TopicProduceData { name: "t".into(), partition_data: vec![part], ..Default::default() };
    ProduceRequest { acks: 1, timeout_ms: 1_000, topic_data: vec![topic], ..Default::default() }
}

fn fetch(offset: i64) -> FetchRequest {
    let part = FetchPartition { fetch_offset: offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let topic = FetchTopic { topic: "t".into(), partitions: vec![part], ..Default::default() };
    FetchRequest {
        replica_id: -1,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![topic],
        ..Default::default()
    }
}

/// Sends a request as soon as the node reads the connection again.
fn when_read<R: wire::Request>(node: &mut TestNode, conn: ConnId, version: i16, request: &R) -> Sent {
    while !node.reactor().may_read(conn) {
        node.pass(Span::from_millis(10));
    }
    node.send_on(conn, version, request)
}

#[test]
fn a_producer_over_its_rate_is_held_to_it() {
    let mut node = TestNode::new();
    limit(&mut node, QuotaKey::ProducerByteRate, 10_000.0);
    let conn = node.connect();
    let (begun, mut bytes, mut throttled) = (node.now.mono, 0, 0);
    while node.now.mono.since(begun) < Span::from_secs(120) {
        let sent = when_read(&mut node, conn, 9, &records(3_000));
        let response = node.reply::<ProduceRequest>(sent).expect("the response does not wait");
        throttled += response.throttle_time_ms;
        // At first, a producer may send as much as all windows allow.
        bytes += if node.now.mono.since(begun) > Span::from_secs(20) { 3_000 } else { 0 };
        node.pass(Span::from_millis(1));
    }
    assert!((900_000..=1_100_000).contains(&bytes), "{bytes} bytes in 100 s");
    assert!((90_000..=130_000).contains(&throttled), "{throttled} ms");
}

#[test]
fn a_consumer_over_its_rate_gets_no_records_and_misses_none() {
    let mut node = TestNode::new();
    for _ in 0..100 {
        assert_eq!(node.call(9, &records(3_000)).responses[0].partition_responses[0].error_code, 0);
    }
    limit(&mut node, QuotaKey::ConsumerByteRate, 10_000.0);
    let conn = node.connect();
    let (begun, mut offset, mut session, mut empty) = (node.now.mono, 0, (0, 0), 0);
    while offset < 100 {
        let request = FetchRequest { session_id: session.0, session_epoch: session.1, ..fetch(offset) };
        let sent = when_read(&mut node, conn, VERSION, &request);
        let response = node.reply::<FetchRequest>(sent).expect("there are records");
        assert_eq!(response.error_code, 0);
        session = (response.session_id, if response.session_id == 0 { 0 } else { session.1 + 1 });
        if response.throttle_time_ms > 0 {
            assert!(response.responses.is_empty() && !node.reactor().may_read(conn));
            empty += 1;
            continue;
        }
        let Some(Records::Bytes(found)) = &response.responses[0].partitions[0].records else { panic!() };
        let batches = wire::record::parse_batches(found).map_while(Result::ok);
        offset = batches.map(|batch| batch.header().base_offset + 1).last().expect("records");
    }
    let took = node.now.mono.since(begun).as_millis();
    assert!(empty > 0 && (18_000..=33_000).contains(&took), "300 kB, 100 kB of them at once: {took} ms");
}

#[test]
fn requests_are_charged_for_the_time_of_the_thread() {
    let mut node = TestNode::new();
    limit(&mut node, QuotaKey::RequestPercentage, 1.0);
    let conn = node.connect();
    let request = MetadataRequest { topics: Some(vec![]), ..Default::default() };
    let call = |node: &mut TestNode| {
        let sent = node.send_on(conn, 9, &request);
        let now = node.now.mono;
        node.reactor().note_done(|| now + Span::from_millis(200));
        node.reply::<MetadataRequest>(sent).expect("a response").throttle_time_ms
    };
    assert_eq!(call(&mut node), 0);
    // 20 % of a thread's second, spread over ten seconds, is twice the limit; no client waits longer than a window.
    assert_eq!(call(&mut node), 1_000);
    assert!(!node.reactor().may_read(conn));
    node.advance(1);
    assert!(node.reactor().may_read(conn));
    node.advance(11);
    assert_eq!(call(&mut node), 0);
}

#[test]
fn topics_over_the_limit_are_refused_or_delay_older_clients() {
    let mut node = TestNode::new();
    limit(&mut node, QuotaKey::ControllerMutationRate, 1.0);
    let create = |node: &mut TestNode, version: i16, names: [&str; 2]| {
        let topic = |name: &str| CreatableTopic {
            name: name.into(),
            num_partitions: 12,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: names.map(topic).into(), ..Default::default() };
        let conn = node.connect();
        let sent = node.send_on(conn, version, &request);
        let response = node.reply::<CreateTopicsRequest>(sent).expect("a response");
        let codes: Vec<i16> = response.topics.iter().map(|topic| topic.error_code).collect();
        (codes, response.throttle_time_ms, node.reactor().may_read(conn))
    };
    assert_eq!(create(&mut node, 7, ["a", "b"]), (vec![0, 89], 1_000, false));
    assert_eq!(create(&mut node, 5, ["b", "c"]), (vec![0, 0], 25_000, false));
    node.advance(25);
    assert_eq!(create(&mut node, 7, ["a", "d"]), (vec![36, 0], 0, true));
    assert_eq!(create(&mut node, 1, ["e", "f"]).0, [89, 89], "this version has no time to wait");
}
