//! Groups, committed offsets and transactions.

use super::requests::{batch, produce_request};
use super::{Case, Scope, Site, Trial, case, check};
use cluster::config::ResourceKind;
use cluster::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use wire::ErrorCode;
use wire::consumer_group_describe::{ConsumerGroupDescribeRequest, DescribedGroup};
use wire::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use wire::end_txn::EndTxnRequest;
use wire::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use wire::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use wire::list_transactions::ListTransactionsRequest;
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use wire::offset_fetch::OffsetFetchRequest;
use wire::produce::ProduceRequest;
use wire::record::BatchMeta;

const FULL: i16 = ErrorCode::GroupMaxSizeReached as i16;
const BAD_TIMEOUT: i16 = ErrorCode::InvalidSessionTimeout as i16;

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("consumer.assignment.interval.ms group.consumer.assignment.interval.ms", "15000", assignment_is_delayed),
    case("consumer.heartbeat.interval.ms group.consumer.heartbeat.interval.ms", "20", |t| join(&mut ready(t, "group.consumer.min.heartbeat.interval.ms=1"), "a").heartbeat_interval_ms == 20),
    case("consumer.session.timeout.ms group.consumer.session.timeout.ms", "60000", silent_member_stays),
    case("group.consumer.max.assignment.interval.ms", "2000", |t| rejects(t, "consumer.assignment.interval.ms=3000")),
    case("group.consumer.min.assignment.interval.ms", "500", |t| rejects(t, "consumer.assignment.interval.ms=100")),
    case("group.consumer.max.heartbeat.interval.ms", "6000", |t| rejects(t, "consumer.heartbeat.interval.ms=7000")),
    case("group.consumer.min.heartbeat.interval.ms", "100", |t| !rejects(t, "consumer.heartbeat.interval.ms=100")),
    case("group.consumer.max.session.timeout.ms", "300000", |t| !rejects(t, "consumer.session.timeout.ms=300000")),
    case("group.consumer.min.session.timeout.ms", "9000", |t| !rejects(t, "consumer.session.timeout.ms=9000")),
    case("group.consumer.assignors", "range", |t| describe(&mut with_member(t)).assignor_name.as_str() == "range"),
    case("group.consumer.max.size", "1", |t| join(&mut with_member(t), "b").error_code == FULL),
    case("group.consumer.migration.policy", "disabled", |t| join_classic(&mut with_member(t)) != 0),
    case("ottla.offset.reset.live", "true", |t| commit(&mut with_member(t), 0) == 0),
    case("group.initial.rebalance.delay.ms", "0", |t| ready(t, "").timed(join_classic) < 10),
    case("group.max.session.timeout.ms", "9000", |t| join_classic(&mut ready(t, "")) == BAD_TIMEOUT),
    case("group.min.session.timeout.ms", "11000", |t| join_classic(&mut ready(t, "")) == BAD_TIMEOUT),
    case("group.max.size", "1", second_classic_member_is_rejected),
    case("offset.metadata.max.bytes", "5", |t| commit(&mut ready(t, ""), 6) == ErrorCode::OffsetMetadataTooLarge as i16),
    case("offsets.retention.minutes", "1", |t| offset_expires(t, "offsets.retention.check.interval.ms=1000")),
    case("offsets.retention.check.interval.ms", "1000", |t| offset_expires(t, "offsets.retention.minutes=1")),
    case("offsets.topic.num.partitions", "3", |t| shape(t, OFFSETS_TOPIC) == (3, 2)),
    case("offsets.topic.replication.factor", "1", |t| shape(t, OFFSETS_TOPIC) == (1, 1)),
    case("offsets.topic.segment.bytes", "4096", offsets_topic_rolls),
    case("transaction.state.log.num.partitions", "3", |t| shape(t, TRANSACTIONS_TOPIC) == (3, 2)),
    case("transaction.state.log.replication.factor", "1", |t| shape(t, TRANSACTIONS_TOPIC) == (1, 1)),
    case("transaction.state.log.segment.bytes", "1048576", transactions_topic_rolls),
    case("transaction.state.log.min.isr", "2", |t| !one_replica_serves_transactions(t)),
    case("transaction.max.timeout.ms", "1000", |t| init(&mut ready(t, ""), "x").error_code == ErrorCode::InvalidTransactionTimeout as i16),
    case("transactional.id.expiration.ms", "1000", |t| id_expires(t, "transaction.remove.expired.transaction.cleanup.interval.ms=1000")),
    case("transaction.remove.expired.transaction.cleanup.interval.ms", "1000", |t| id_expires(t, "transactional.id.expiration.ms=1000")),
    case("ottla.producer.id.floor", "1000000000000000000", gets_a_new_producer_id),
    case("add.partitions.to.txn.retry.backoff.max.ms", "2000", |t| wait_for_the_last_transaction(t, "", 1) > 500),
    case("add.partitions.to.txn.retry.backoff.ms", "2000", remote_coordinator_is_asked_less_often),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

pub(super) fn ready(trial: &Trial, file: &str) -> Site {
    trial.with_file(file).with_coordinators()
}

fn with_member(trial: &Trial) -> Site {
    let mut site = ready(trial, "");
    assert_eq!(join(&mut site, "a").error_code, 0);
    site
}

fn join(site: &mut Site, member: &str) -> ConsumerGroupHeartbeatResponse {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        rebalance_timeout_ms: 300_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    site.ask(1, &request)
}

fn join_classic(site: &mut Site) -> i16 {
    // A subscription of version 0 to `t`.
    let metadata = b"\0\0\0\0\0\x01\0\x01t\0\0\0\0".to_vec().into();
    let request = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata, ..Default::default() }],
        ..Default::default()
    };
    site.ask(3, &request).error_code
}

fn describe(site: &mut Site) -> DescribedGroup {
    site.ask(0, &ConsumerGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() })
        .groups
        .remove(0)
}

pub(super) fn commit(site: &mut Site, metadata_bytes: usize) -> i16 {
    let committed_metadata = Some("m".repeat(metadata_bytes).into());
    let partitions = vec![OffsetCommitRequestPartition { committed_metadata, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
    site.ask(9, &OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() }).topics[0]
        .partitions[0]
        .error_code
}

pub(super) fn init(site: &mut Site, id: &str) -> InitProducerIdResponse {
    site.ask(
        5,
        &InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        },
    )
}

fn assignment_is_delayed(trial: &Trial) -> bool {
    let mut site = with_member(trial);
    site.run(1_500);
    join(&mut site, "b");
    let group = describe(&mut site);
    group.assignment_epoch < group.group_epoch
}

fn silent_member_stays(trial: &Trial) -> bool {
    let mut site = with_member(trial);
    site.run(55_000);
    !describe(&mut site).members.is_empty()
}

pub(super) fn rejects(trial: &Trial, setting: &str) -> bool {
    trial.node().try_set(ResourceKind::Group, "g", setting).0 == ErrorCode::InvalidConfig as i16
}

fn second_classic_member_is_rejected(trial: &Trial) -> bool {
    let mut site = ready(trial, "");
    [(); 2].map(|()| join_classic(&mut site)) == [0, FULL]
}

fn offset_expires(trial: &Trial, file: &str) -> bool {
    let mut site = ready(trial, file);
    assert_eq!(commit(&mut site, 0), 0);
    site.run(65_000);
    site.ask(7, &OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() })
        .topics
        .is_empty()
}

fn shape(trial: &Trial, topic: &str) -> (usize, usize) {
    trial.cluster(2, "", &[1], "").with_coordinators().shape(topic).unwrap()
}

fn offsets_topic_rolls(trial: &Trial) -> bool {
    let mut site = ready(trial, "");
    (0..300).for_each(|_| assert_eq!(commit(&mut site, 4_000), 0));
    site.segments(OFFSETS_TOPIC) == 2
}

fn transactions_topic_rolls(trial: &Trial) -> bool {
    let mut site = ready(trial, "");
    (0..300).for_each(|_| assert_eq!(init(&mut site, &"x".repeat(4_000)).error_code, 0));
    site.segments(TRANSACTIONS_TOPIC) == 2
}

fn one_replica_serves_transactions(trial: &Trial) -> bool {
    let mut site = trial.cluster(2, "", &[1], "").with_coordinators();
    site.take_down(2);
    init(&mut site, "x").error_code == 0
}

fn gets_a_new_producer_id(trial: &Trial) -> bool {
    let mut site = ready(trial, "");
    init(&mut site, "x").producer_id != init(&mut site, "x").producer_id
}

fn id_expires(trial: &Trial, file: &str) -> bool {
    let mut site = ready(trial, file);
    assert_eq!(init(&mut site, "x").error_code, 0);
    site.run(5_000);
    site.ask(0, &ListTransactionsRequest::default()).transaction_states.is_empty()
}

fn remote_coordinator_is_asked_less_often(trial: &Trial) -> bool {
    let wait =
        |trial| wait_for_the_last_transaction(trial, "add.partitions.to.txn.retry.backoff.max.ms=5000", 2);
    let default = Trial { setting: String::new(), place: Scope::Nowhere };
    wait(trial) > wait(&default)
}

/// How long a write to `leader` waits while a silent follower delays the marker of the previous transaction by about a second.
/// Node 1 is the coordinator.
fn wait_for_the_last_transaction(trial: &Trial, file: &str, leader: usize) -> i64 {
    let fixed =
        "transaction.state.log.replication.factor=1 ottla.balancer.enable=false replica.lag.time.max.ms=1000";
    let fixed = format!("{fixed} {file}");
    let mut site = ready(trial, &fixed);
    let setting = if trial.place == Scope::File { &trial.setting } else { "" };
    (0..leader).for_each(|_| site.join(&format!("{fixed} {setting}")));
    site.reassign(&[leader, leader + 1].map(|id| i32::try_from(id).unwrap()));
    site.run(1_000);
    let InitProducerIdResponse { producer_id, producer_epoch, .. } = init(&mut site, "x");
    let write = |site: &mut Site, producer_epoch| {
        let meta = BatchMeta {
            transactional: true,
            producer_id,
            producer_epoch,
            base_sequence: 0,
            ..Default::default()
        };
        let request = produce_request(batch(meta, site.now(), b"", None).finish());
        site.call(leader, 12, &ProduceRequest { transactional_id: Some("x".into()), ..request })
    };
    assert_eq!(write(&mut site, producer_epoch).responses[0].partition_responses[0].error_code, 0);
    site.stop(leader + 1);
    let ended = site.ask(
        5,
        &EndTxnRequest {
            transactional_id: "x".into(),
            producer_id,
            producer_epoch,
            committed: true,
            ..Default::default()
        },
    );
    site.timed(|site| write(site, ended.producer_epoch))
}
