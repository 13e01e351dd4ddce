//! The schema registry in whole clusters.

use crate::owner::Owner;
use crate::owner::effects::Input;
use crate::owner::mail::{Mail, SchemaCall, SchemaCallback, SchemasMail};
use crate::test_cluster::TestCluster;
use cluster::{AUDIT_TOPIC, SCHEMAS_TOPIC};
use schema_registry::api::{Method, Request, Response};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields, Records as RecordWalk, parse_batches};
use wire::{ErrorCode, Records};

type Slot = Arc<Mutex<Option<Response>>>;

/// Sends a request to the registry of a node.
fn send(cluster: &mut TestCluster, node: usize, method: Method, path: &str, body: &str) -> Slot {
    let slot = Slot::default();
    let own = slot.clone();
    let request = Request { method, path: path.into(), query: String::new(), body: body.into() };
    let callback = SchemaCallback::new(move |response| *own.lock().unwrap() = Some(response));
    let call = SchemaCall { request: Arc::new(request), callback };
    cluster.deliver(node, Owner::Schemas, Input::Mail(Mail::Schemas(SchemasMail::Call(call))));
    slot
}

/// Waits for the response.
fn receive(cluster: &mut TestCluster, slot: &Slot) -> (u16, String) {
    for _ in 0..1_000 {
        if let Some(Response { status, body, .. }) = slot.lock().unwrap().take() {
            return (status, body);
        }
        cluster.run(20);
    }
    panic!("no response");
}

fn call(cluster: &mut TestCluster, node: usize, method: Method, path: &str, body: &str) -> (u16, String) {
    let slot = send(cluster, node, method, path, body);
    receive(cluster, &slot)
}

/// A schema of its own for each number.
fn schema(number: usize) -> String {
    format!(r#"{{"schema": "{{\"type\":\"fixed\",\"name\":\"F\",\"size\":{number}}}"}}"#)
}

fn id((status, body): &(u16, String)) -> u32 {
    assert_eq!(*status, 200, "{body}");
    let rest = body.split("\"id\":").nth(1).unwrap();
    rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap()
}

fn cluster() -> TestCluster {
    let mut cluster = TestCluster::new(3, &[("offsets.topic.replication.factor", "3")]);
    cluster.all_serve();
    cluster
}

fn leader(cluster: &TestCluster) -> usize {
    leader_of(cluster, SCHEMAS_TOPIC)
}

fn leader_of(cluster: &TestCluster, topic: &str) -> usize {
    let view = (1..=3).find_map(|id| cluster.node(id)).unwrap().latest_view.lock().unwrap().clone();
    let leader = view.image.topic(topic).unwrap().partitions[0].leader.unwrap();
    usize::try_from(leader.0).unwrap()
}

#[test]
fn schemas_that_all_nodes_get_at_once_have_distinct_ids_without_gaps() {
    let mut cluster = cluster();
    let mut ids = BTreeSet::new();
    for round in 0..3 {
        let sent: Vec<(usize, Slot)> = (0..9)
            .map(|at| {
                let number = 1 + round * 9 + at;
                let path = format!("/subjects/s{number}/versions");
                (number, send(&mut cluster, 1 + at % 3, Method::Post, &path, &schema(number)))
            })
            .collect();
        if round == 1 {
            let leader = leader(&cluster);
            cluster.kill(leader, 100);
            cluster.run(500);
            cluster.start(leader);
        }
        for (number, slot) in sent {
            // The requests of the node that was killed have ended with it.
            let response = match slot.lock().unwrap().take() {
                None if Arc::strong_count(&slot) == 1 => None,
                response => response.map(|response| (response.status, response.body)),
            };
            let is_lost = response.is_none() && Arc::strong_count(&slot) == 1;
            let response = match response {
                Some(response) => response,
                None if is_lost => {
                    let path = format!("/subjects/s{number}/versions");
                    cluster.all_serve();
                    call(&mut cluster, 1, Method::Post, &path, &schema(number))
                }
                None => receive(&mut cluster, &slot),
            };
            assert!(ids.insert(id(&response)), "{response:?}");
        }
    }
    assert_eq!(ids.into_iter().collect::<Vec<_>>(), (1..=27).collect::<Vec<_>>());
    for node in 1..=3 {
        let (status, body) = call(&mut cluster, node, Method::Get, "/subjects", "");
        assert_eq!((status, body.matches("\"s").count()), (200, 27), "{body}");
    }
}

#[test]
fn no_id_is_assigned_again_after_the_topic_is_deleted_and_reads_do_not_create_it() {
    let mut cluster = cluster();
    let mut leaders = BTreeSet::new();
    for round in 0..4 {
        for subject in ["a", ":.other:a"] {
            let response = call(
                &mut cluster,
                1,
                Method::Post,
                &format!("/subjects/{subject}/versions"),
                &schema(round + 1),
            );
            assert_eq!(id(&response) as usize, round * 1_001 + 1);
        }
        leaders.insert(leader(&cluster));
        cluster.call(1, 1, &crate::test_node::lift_protection(SCHEMAS_TOPIC));
        let topic_names = vec![SCHEMAS_TOPIC.into()];
        cluster.call(
            1,
            5,
            &wire::delete_topics::DeleteTopicsRequest {
                topic_names,
                timeout_ms: 5_000,
                ..Default::default()
            },
        );
        // Another topic shifts the placement, so that the registry also runs on nodes that are not the controller.
        let topics = vec![CreatableTopic {
            name: format!("t{round}").into(),
            num_partitions: 1,
            replication_factor: 3,
            ..Default::default()
        }];
        cluster.call(1, 7, &CreateTopicsRequest { topics, timeout_ms: 5_000, ..Default::default() });
        cluster.run(1_000);
        assert_eq!(call(&mut cluster, 2, Method::Get, "/schemas/ids/1", "").0, 404);
        assert!(cluster.node(2).unwrap().latest_view.lock().unwrap().image.topic(SCHEMAS_TOPIC).is_none());
    }
    assert!(leaders.len() > 1);
}

#[test]
fn without_the_rule_the_ids_of_lost_schemas_would_be_assigned_again() {
    base::plant::assert_caught(
        base::plant::Bug::I15,
        no_id_is_assigned_again_after_the_topic_is_deleted_and_reads_do_not_create_it,
    );
}

#[test]
fn what_another_registry_writes_is_read_before_the_next_answer() {
    let mut cluster = cluster();
    assert_eq!(id(&call(&mut cluster, 1, Method::Post, "/subjects/a/versions", &schema(1))), 1);
    let mut batch = BatchBuilder::new(BatchMeta::default());
    let key = br#"{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}"#;
    let value = br#"{"subject":"b","version":1,"id":7,"schema":"\"int\"","deleted":false}"#;
    for (key, value) in [(&b"nonsense"[..], &b"{"[..]), (key, value)] {
        batch.push(&RecordFields { timestamp: 9, key: Some(key), value: Some(value), ..Default::default() });
    }
    let records = Some(Records::Bytes(batch.finish().into()));
    let partition_data = vec![PartitionProduceData { index: 0, records, ..Default::default() }];
    let topic_data =
        vec![TopicProduceData { name: SCHEMAS_TOPIC.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() };
    let leader = leader(&cluster);
    let response = cluster.call(leader, 12, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    let (status, body) = call(&mut cluster, 1, Method::Get, "/subjects/b/versions/1", "");
    assert!(status == 200 && body.contains("\"ts\":9"), "{body}");
    assert_eq!(id(&call(&mut cluster, 2, Method::Post, "/subjects/c/versions", &schema(2))), 8);
}

#[test]
fn a_topic_that_would_lose_schemas_is_not_written() {
    let mut cluster = cluster();
    call(&mut cluster, 1, Method::Post, "/subjects/a/versions", &schema(1));
    cluster.call(1, 1, &crate::test_node::lift_protection(SCHEMAS_TOPIC));
    let change = wire::incremental_alter_configs::AlterableConfig {
        name: "cleanup.policy".into(),
        value: Some("delete".into()),
        ..Default::default()
    };
    let resource = wire::incremental_alter_configs::AlterConfigsResource {
        resource_type: 2,
        resource_name: SCHEMAS_TOPIC.into(),
        configs: vec![change],
        ..Default::default()
    };
    let request = wire::incremental_alter_configs::IncrementalAlterConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    assert_eq!(cluster.call(1, 1, &request).responses[0].error_code, 0);
    cluster.run(200);
    let (status, body) = call(&mut cluster, 1, Method::Post, "/subjects/b/versions", &schema(2));
    assert!(status == 500 && body.contains("cleanup.policy=compact"), "{body}");
    assert_eq!(call(&mut cluster, 1, Method::Get, "/subjects/a/versions", "").0, 200);
}

/// Batches of this size are compressed, and so checked by a job.
const LARGE: usize = 5 << 20;

fn produce_batch(cluster: &mut TestCluster, topic: &str, values: &[&[u8]]) -> i16 {
    let mut batch = BatchBuilder::new(BatchMeta::default());
    for value in values {
        batch.push(&RecordFields { timestamp: 9, value: Some(value), ..Default::default() });
    }
    let batch = if batch.payload().len() < LARGE {
        batch.finish()
    } else {
        let payload = codec::compress(codec::Codec::Zstd, None, batch.payload()).unwrap();
        batch.finish_compressed(wire::record::Compression::Zstd, &payload)
    };
    let records = Some(Records::Bytes(batch.into()));
    let partition_data = vec![PartitionProduceData { index: 0, records, ..Default::default() }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data, ..Default::default() };
    let leader = leader_of(cluster, topic);
    cluster.call(leader, 12, &request).responses[0].partition_responses[0].error_code
}

/// The records of a topic: their offsets, values and the values of their headers.
fn read(cluster: &mut TestCluster, topic: &str) -> Vec<(i64, Vec<u8>, Vec<String>)> {
    let partition = FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() };
    let topics = vec![FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() }];
    let request = FetchRequest { max_bytes: 1 << 20, topics, ..Default::default() };
    let leader = leader_of(cluster, topic);
    let response = cluster.call(leader, 12, &request);
    let part = &response.responses[0].partitions[0];
    assert_eq!(part.error_code, 0);
    let Some(Records::Bytes(bytes)) = &part.records else { panic!("no records: {part:?}") };
    let mut all = Vec::new();
    for batch in parse_batches(bytes).map(Result::unwrap) {
        let header = batch.header();
        for record in RecordWalk::new(batch.payload(), header.record_count).map(Result::unwrap) {
            let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().to_vec()).unwrap();
            let headers = record.headers().map(|header| text(header.value)).collect();
            let offset = header.base_offset + i64::from(record.offset_delta);
            all.push((offset, record.value.unwrap().to_vec(), headers));
        }
    }
    all
}

#[test]
fn records_that_are_not_accepted_become_dead_letters() {
    let mut cluster = cluster();
    assert_eq!(id(&call(&mut cluster, 1, Method::Post, "/subjects/t-value/versions", &schema(1))), 1);
    let set = |name: &str| CreatableTopicConfig {
        name: name.into(),
        value: Some("true".into()),
        ..Default::default()
    };
    let configs = vec![set("confluent.value.schema.validation"), set("ottla.schema.dead.letters.enable")];
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 3,
        configs,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() };
    let response = cluster.call(cluster.controller().unwrap(), 5, &request);
    assert_eq!(response.topics[0].error_code, 0, "{response:?}");
    cluster.run(500);
    let good = b"\0\0\0\0\x01x";
    assert_eq!(produce_batch(&mut cluster, "t", &[b"plain", good, b"\0\0\0\0\x09x"]), 0);
    assert_eq!(produce_batch(&mut cluster, "t", &[b"other"]), 0);
    assert_eq!(produce_batch(&mut cluster, "t", &[good]), 0);
    let kept = read(&mut cluster, "t");
    assert_eq!(kept, [1, 4].map(|offset| (offset, good.to_vec(), Vec::new())));
    let letters = read(&mut cluster, "dlq.t");
    let values: Vec<&[u8]> = letters.iter().map(|(_, value, _)| &value[..]).collect();
    assert_eq!(values, [&b"plain"[..], b"\0\0\0\0\x09x", b"other"]);
    for (_, _, headers) in letters {
        assert_eq!(headers[..2], ["t".to_owned(), "0".to_owned()]);
        assert!(!headers[2].is_empty());
    }
}

#[test]
fn a_schema_is_accepted_as_soon_as_it_is_registered_under_the_subject() {
    for bytes in [1, LARGE] {
        is_accepted_once_registered(&[&b"\0\0\0\0\x02"[..], &vec![b'x'; bytes]].concat());
    }
}

fn is_accepted_once_registered(value: &[u8]) {
    let mut cluster = cluster();
    let name = "confluent.value.schema.validation".into();
    create_topic_with(
        &mut cluster,
        "t",
        vec![CreatableTopicConfig { name, value: Some("true".into()), ..Default::default() }],
    );
    cluster.run(500);
    let register = |cluster: &mut TestCluster, subject: &str, number| {
        id(&call(cluster, 1, Method::Post, &format!("/subjects/{subject}/versions"), &schema(number)))
    };
    assert_eq!(register(&mut cluster, "first-value", 2), 1);
    for subject in ["other-value", "t-value"] {
        assert_eq!(produce_batch(&mut cluster, "t", &[value]), ErrorCode::InvalidRecord.code());
        assert_eq!(register(&mut cluster, subject, 1), 2);
    }
    assert_eq!(produce_batch(&mut cluster, "t", &[value]), 0);
}

fn create_topic(cluster: &mut TestCluster, name: &str) {
    create_topic_with(cluster, name, Vec::new());
}

fn create_topic_with(cluster: &mut TestCluster, name: &str, configs: Vec<CreatableTopicConfig>) {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 3,
        configs,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() };
    let response = cluster.call(cluster.controller().unwrap(), 5, &request);
    assert_eq!(response.topics[0].error_code, 0, "{response:?}");
}

#[test]
fn the_audit_log_goes_to_a_topic_that_clients_cannot_write() {
    let settings = [("offsets.topic.replication.factor", "3"), ("ottla.audit.topic.enable", "true")];
    let mut cluster = TestCluster::new(3, &settings);
    cluster.all_serve();
    create_topic(&mut cluster, "first");
    cluster.run(1_000);
    assert_eq!(produce_batch(&mut cluster, AUDIT_TOPIC, &[b"{}"]), ErrorCode::InvalidTopicException as i16);
    // Whichever node is the controller, the topic is then led by another one.
    let controller = cluster.controller().unwrap();
    if leader_of(&cluster, AUDIT_TOPIC) == controller {
        cluster.kill(controller, 100);
        cluster.run(10_000);
        cluster.start(controller);
        cluster.all_serve();
    }
    create_topic(&mut cluster, "second");
    cluster.run(1_000);
    let values = read(&mut cluster, AUDIT_TOPIC).into_iter().map(|(_, value, _)| String::from_utf8(value));
    let values: Vec<String> = values.map(Result::unwrap).collect();
    assert_eq!(values.len(), 2, "{values:?}");
    assert!(values[0].contains("topic first") && values[1].contains("topic second"), "{values:?}");
}

#[test]
fn a_dedicated_controller_reaches_brokers_whose_listener_has_other_security() {
    let account = "Module required username=node password=secret user_node=secret;";
    for (map, describes_it) in [
        ("PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", true),
        ("PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", true),
        ("PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", false),
    ] {
        let common =
            [("controller.quorum.voters", "1@node-1:9093"), ("controller.listener.names", "CONTROLLER")];
        let security = [
            ("listener.security.protocol.map", map),
            ("inter.broker.listener.name", "PLAINTEXT"),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("sasl.mechanism.controller.protocol", "PLAIN"),
            ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
            ("listener.name.controller.plain.sasl.jaas.config", account),
            ("listener.name.plaintext.plain.sasl.jaas.config", account),
        ];
        let controller = [("process.roles", "controller"), ("listeners", "CONTROLLER://node-1:9093")];
        let broker = [("process.roles", "broker"), ("listeners", "PLAINTEXT://node-2:9092")];
        let mut cluster = TestCluster::of_files(&[
            [&common[..], &controller, if describes_it { &security } else { &[] }].concat(),
            [&common[..], &broker, &security].concat(),
        ]);
        cluster.all_serve();
        let (status, body) = call(&mut cluster, 1, Method::Post, "/subjects/s/versions", &schema(1));
        let expected = if describes_it { (200, "\"id\":1") } else { (500, "no connection to node-2:9092") };
        assert!(status == expected.0 && body.contains(expected.1), "{map}: {body}");
    }
}
