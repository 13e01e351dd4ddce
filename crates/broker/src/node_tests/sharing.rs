//! Clients that share a cluster: balancing by traffic, the limit of producer ids, and a disk that others have filled.

use super::requests::{batch, create_request, produce_request};
use super::{Case, Site, Trial, case, check};
use crate::Limit;
use crate::test_node::TestNode;
use seglog::disk::{Fault, Operation};
use std::sync::atomic::Ordering;
use wire::ErrorCode;
use wire::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use wire::produce::ProduceRequest;
use wire::record::BatchMeta;

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("ottla.balancer.traffic.enable", "true", busy_leaders_part),
    case("ottla.producer.ids.max", "120", churning_client_waits),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

#[test]
fn at_the_limit_idle_producers_are_evicted_and_an_active_one_stays_idempotent() {
    let mut node = TestNode::new();
    let mut write = |id, sequence, pause| {
        node.advance(pause);
        let response = node.call(9, &idempotent(id, sequence, node.now.wall.0));
        let partition = &response.responses[0].partition_responses[0];
        (partition.error_code, partition.base_offset)
    };
    (0..20).for_each(|id| assert_eq!(write(id, 0, 0), (0, id)));
    assert_eq!(write(0, 1, 600), (0, 20));
    let configs = vec![AlterableConfig {
        name: "ottla.producer.ids.max".into(),
        value: Some("10".into()),
        ..Default::default()
    }];
    let resources = vec![AlterConfigsResource { resource_type: 4, configs, ..Default::default() }];
    node.latest(&IncrementalAlterConfigsRequest { resources, ..Default::default() });
    let counts = [100, 100, 200].map(|seconds| {
        node.advance(seconds);
        node.shared().producer_count()
    });
    assert_eq!((counts, node.shared().producer_limit.evicted.load(Ordering::Relaxed)), ([20, 20, 1], 19));
    let retried = node.call(9, &idempotent(0, 1, node.now.wall.0));
    assert_eq!(retried.responses[0].partition_responses[0].base_offset, 20);
}

#[test]
fn a_topic_with_too_many_partitions_counts_as_a_refusal() {
    let (mut node, mut request) = (TestNode::new(), create_request("wide", &[], ""));
    request.topics[0].num_partitions = 10_001;
    assert_eq!(node.call(7, &request).topics[0].error_code, ErrorCode::PolicyViolation.code());
    assert_eq!(node.shared().limits.refusals(Limit::ControllerPolicy), 1);
}

#[test]
fn no_batch_overtakes_one_that_a_full_disk_has_refused() {
    let mut node = TestNode::new();
    let write = |node: &mut TestNode, id, sequence| {
        let response = node.call(9, &idempotent(id, sequence, node.now.wall.0));
        let partition = &response.responses[0].partition_responses[0];
        (ErrorCode::from_code(partition.error_code), partition.base_offset)
    };
    assert_eq!(write(&mut node, 1, 0), (ErrorCode::None, 0));
    node.disk.inject(Operation::Write, 0, Fault::NoSpace);
    assert_eq!(write(&mut node, 2, 0).0, ErrorCode::KafkaStorageError);
    node.disk.clear_faults();
    assert_eq!(write(&mut node, 2, 1).0, ErrorCode::KafkaStorageError);
    let retried = [(1, 1), (2, 0), (2, 1)].map(|(id, sequence)| write(&mut node, id, sequence));
    assert_eq!(retried, [1, 2, 3].map(|offset| (ErrorCode::None, offset)));
}

#[test]
fn a_producer_that_predates_the_storage_error_gets_another_retriable_one() {
    for (version, code) in [(3, ErrorCode::NotLeaderOrFollower), (4, ErrorCode::KafkaStorageError)] {
        let mut node = TestNode::new();
        node.disk.inject(Operation::Write, 0, Fault::NoSpace);
        let response = node.call(version, &idempotent(1, 0, node.now.wall.0));
        assert_eq!(response.responses[0].partition_responses[0].error_code, code.code());
    }
}

#[test]
fn no_batch_overtakes_one_that_a_small_isr_has_refused() {
    let mut site = Site::start(&[""; 2]);
    site.create("t", &[1, 2], "min.insync.replicas=2");
    let write = |site: &mut Site, sequence| {
        let response = site.ask(9, &idempotent(1, sequence, site.now()));
        ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
    };
    assert_eq!(write(&mut site, 0), ErrorCode::None);
    site.take_down(2);
    assert_eq!([1, 2].map(|sequence| write(&mut site, sequence)), [ErrorCode::NotEnoughReplicas; 2]);
    site.set(cluster::config::ResourceKind::Topic, "t", "min.insync.replicas=1");
    assert_eq!(write(&mut site, 2), ErrorCode::NotEnoughReplicas);
    assert_eq!([1, 2].map(|sequence| write(&mut site, sequence)), [ErrorCode::None; 2]);
}

#[test]
fn only_a_new_leader_makes_an_unknown_producer_retry() {
    let write = |node: &mut TestNode, producer_id, sequence| {
        let response = node.call(9, &idempotent(producer_id, sequence, node.now.wall.0));
        ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
    };
    let mut node = TestNode::new();
    node.advance(30);
    assert_eq!(write(&mut node, 1, 7), ErrorCode::None);
    node.crash();
    assert_eq!(write(&mut node, 2, 1), ErrorCode::NotEnoughReplicas);
    assert_eq!([0, 1].map(|sequence| write(&mut node, 2, sequence)), [ErrorCode::None; 2]);
}

#[test]
fn the_planted_bug_of_refused_batches_is_caught() {
    base::plant::assert_caught(base::plant::Bug::C18, no_batch_overtakes_one_that_a_full_disk_has_refused);
}

fn idempotent(producer_id: i64, base_sequence: i32, now: i64) -> ProduceRequest {
    let meta = BatchMeta { producer_id, producer_epoch: 0, base_sequence, ..BatchMeta::default() };
    produce_request(batch(meta, now, b"key", None).finish())
}

fn churning_client_waits(trial: &Trial) -> bool {
    let mut site = trial.node();
    site.run(2_000);
    let mut write = |id, sequence| {
        let request = idempotent(id, sequence, site.now());
        site.timed(|site| assert_eq!(site.ask(9, &request).responses[0].partition_responses[0].error_code, 0))
    };
    let millis = Vec::from_iter((0..130).map(|id| write(id, 0)));
    assert!(millis[1..120].iter().chain([&write(0, 1)]).all(|it| *it < 30), "{millis:?}");
    site.run(2_000);
    let shared = &site.node(1).unwrap().shared;
    let is_named =
        shared.health.findings().iter().any(|(_, it)| it.what.contains("producers of client \"client\""));
    is_named && millis[129] >= 40 && shared.limits.refusals(Limit::ProducerIds) == 9
}

fn busy_leaders_part(trial: &Trial) -> bool {
    let mut site = trial.cluster(2, "num.partitions=4 default.replication.factor=2", &[1], "");
    assert_eq!(site.ask(7, &create_request("wide", &[], "")).topics[0].error_code, 0);
    let leader = |site: &Site, index: u8| {
        site.image().topic("wide").unwrap().partitions[usize::from(index)].leader.unwrap().0
    };
    let busy = Vec::from_iter((0..4).filter(|index| leader(&site, *index) == 1));
    for index in busy.iter().cycle().take(14) {
        site.run(4_000);
        let mut request =
            produce_request(batch(BatchMeta::default(), site.now(), &[0; 300_000], None).finish());
        (request.topic_data[0].name, request.topic_data[0].partition_data[0].index) =
            ("wide".into(), (*index).into());
        let id = leader(&site, *index).try_into().unwrap();
        site.call(id, 9, &request);
    }
    leader(&site, busy[0]) != leader(&site, busy[1])
}
