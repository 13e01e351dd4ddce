//! Share groups: their members, the delivery of records, dead letters and the state topic.

use super::coordinators::{ready, rejects};
use super::requests::{batch, produce_request};
use super::scrubbing::{fill_segments, raise_base_offset};
use super::tiers::{REMOTE, tiered};
use super::{Case, Site, Trial, case, check};
use crate::{CensusCallback, ConnId, GroupsMail, Input, Loss, Owner};
use cluster::config::ResourceKind;
use cluster::{OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use coordinator::share::Acknowledgement::{self, Accept, Reject, Release, Renew};
use wire::ErrorCode;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::init_producer_id::InitProducerIdRequest;
use wire::initialize_share_group_state::{InitializeShareGroupStateRequest, InitializeStateData};
use wire::produce::ProduceRequest;
use wire::record::BatchMeta;
use wire::share_fetch::{
    AcknowledgementBatch, FetchPartition as SharedPartition, FetchTopic as SharedTopic, PartitionData,
    ShareFetchRequest, ShareFetchResponse,
};
use wire::share_group_describe::{DescribedGroup, ShareGroupDescribeRequest};
use wire::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

const LETTERS: &str = "errors.deadletterqueue.topic.name=dlq.t";
const NO_BACKOFF: &str = "ottla.share.retry.backoff.ms=0";
const CREATES: &str = "errors.deadletterqueue.auto.create.topics.enable=true";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("group.share.max.assignment.interval.ms", "2000", |t| rejects(t, "share.assignment.interval.ms=3000")),
    case("group.share.min.assignment.interval.ms", "500", |t| rejects(t, "share.assignment.interval.ms=100")),
    case("group.share.max.heartbeat.interval.ms", "6000", |t| rejects(t, "share.heartbeat.interval.ms=7000")),
    case("group.share.min.heartbeat.interval.ms", "100", |t| !rejects(t, "share.heartbeat.interval.ms=100")),
    case("group.share.max.session.timeout.ms", "300000", |t| !rejects(t, "share.session.timeout.ms=300000")),
    case("group.share.min.session.timeout.ms", "9000", |t| !rejects(t, "share.session.timeout.ms=9000")),
    case("share.assignment.interval.ms group.share.assignment.interval.ms", "15000", assignment_is_delayed),
    case("share.heartbeat.interval.ms group.share.heartbeat.interval.ms", "20", |t| join(&mut ready(t, "group.share.min.heartbeat.interval.ms=1"), "a").heartbeat_interval_ms == 20),
    case("share.session.timeout.ms group.share.session.timeout.ms", "60000", silent_member_stays),
    case("group.share.max.size", "1", |t| join(&mut with_member(t), "b").error_code == ErrorCode::GroupMaxSizeReached as i16),
    case("group.share.max.delivery.count.limit", "20", |t| !rejects(t, "share.delivery.count.limit=20")),
    case("group.share.min.delivery.count.limit", "4", |t| rejects(t, "share.delivery.count.limit=3")),
    case("group.share.max.partition.max.record.locks", "9000", |t| !rejects(t, "share.partition.max.record.locks=9000")),
    case("group.share.min.partition.max.record.locks", "200", |t| rejects(t, "share.partition.max.record.locks=150")),
    case("group.share.max.record.lock.duration.ms", "60000", |t| rejects(t, "share.record.lock.duration.ms=70000")),
    case("group.share.min.record.lock.duration.ms", "15000", |t| rejects(t, "share.record.lock.duration.ms=2000")),
    case("group.share.max.share.sessions", "1", second_session_is_refused),
    case("share.auto.offset.reset", "earliest", |t| reads_old_records(t, 1)),
    case("share.auto.offset.reset", "by_duration:PT10M", |t| reads_old_records(t, 1) && !reads_old_records(t, 20)),
    case("share.isolation.level", "read_uncommitted", |t| !open_transaction_is_held_back(t)),
    case("share.delivery.count.limit group.share.delivery.count.limit", "2", |t| deliveries(Worker::holding(t, "", NO_BACKOFF)) == 2),
    case("share.partition.max.record.locks group.share.partition.max.record.locks", "100", locks_run_out),
    case("share.record.lock.duration.ms group.share.record.lock.duration.ms", "2000", |t| Worker::holding(t, "", NO_BACKOFF).after(2_100) == 1),
    case("share.renew.acknowledge.enable", "false", |t| Worker::holding(t, "", "").fetch(Some(Renew)).acknowledge_error_code != 0),
    case("ottla.share.retry.backoff.ms", "2000", |t| backs_off(t, "", 0)),
    case("ottla.share.retry.backoff.max.ms", "2000", |t| backs_off(t, "ottla.share.retry.backoff.ms=2000", 1)),
    case("ottla.share.ordering", "key", second_record_of_a_key_waits),
    case("ottla.share.delivery.delay.ms", "5000", record_is_delayed),
    case("ottla.share.dead.letters.enable", "false", |t| letters_in(&mut after_reject(t, "", ""), "__dlq.t").is_none()),
    case("errors.deadletterqueue.copy.record.enable", "false", |t| !letters_in(&mut after_reject(t, "", ""), "__dlq.t").unwrap().contains("payload")),
    case("errors.deadletterqueue.topic.name", "dlq.t", |t| dead_letter(t, CREATES, "").is_some()),
    case("errors.deadletterqueue.auto.create.topics.enable", "true", |t| dead_letter(t, "", LETTERS).is_some()),
    case("errors.deadletterqueue.copy.record.enable", "true", |t| dead_letter(t, CREATES, LETTERS).unwrap().contains("payload")),
    case("errors.deadletterqueue.topic.name.prefix", "failed-", |t| rejects(t, LETTERS)),
    case("errors.deadletterqueue.group.enable", "true", topic_takes_dead_letters),
    case("share.coordinator.state.topic.num.partitions", "3", |t| two_nodes(t).site.shape(SHARE_STATE_TOPIC) == Some((3, 2))),
    case("share.coordinator.state.topic.replication.factor", "1", |t| two_nodes(t).site.shape(SHARE_STATE_TOPIC) == Some((1, 1))),
    case("share.coordinator.state.topic.min.isr", "2", |t| !one_replica_stores_acknowledgements(t)),
    case("share.coordinator.state.topic.segment.bytes", "1048576", state_topic_rolls),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

/// A worker without any setting that has the lock of one record.
fn default_worker() -> Worker {
    let mut site = Site::start(&["offsets.topic.num.partitions=1"]);
    site.create("t", &[1], "");
    let mut worker = Worker::new(site.with_coordinators(), "");
    worker.write();
    assert_eq!(worker.after(0), 1);
    worker
}

#[test]
fn by_default_the_deliveries_outlast_a_minute_and_end_in_a_dead_letter() {
    let mut worker = default_worker();
    let start = worker.site.now();
    for _ in 1..5 {
        worker.fetch(Some(Release));
        assert!((0..100).any(|_| worker.after(500) == 1));
    }
    assert!(worker.site.now() - start > 70_000);
    assert_eq!(worker.site.shape("__dlq.t"), None);
    worker.fetch(Some(Release));
    worker.site.run(500);
    assert!(letters_in(&mut worker.site, "__dlq.t").unwrap().contains("payload"));
}

#[test]
fn without_their_rules_a_queue_would_drop_records() {
    for bug in [base::plant::Bug::H7, base::plant::Bug::H8] {
        base::plant::assert_caught(bug, by_default_the_deliveries_outlast_a_minute_and_end_in_a_dead_letter);
    }
}

#[test]
fn dead_letters_are_deleted_with_their_topic_and_a_namesake_is_not() {
    let mut worker = default_worker();
    worker.fetch(Some(Reject));
    worker.site.run(500);
    let site = &mut worker.site;
    assert!(letters_in(site, "__dlq.t").is_some());
    assert_eq!([site.create("u", &[1], ""), site.create("__dlq.u", &[1], "")], [0; 2]);
    assert_eq!([site.delete("t"), site.delete("u")], [0; 2]);
    assert_eq!(["__dlq.t", "__dlq.u"].map(|topic| site.shape(topic).is_some()), [false, true]);
}

#[test]
fn without_its_rule_dead_letters_would_outlive_their_topic() {
    base::plant::assert_caught(
        base::plant::Bug::H10,
        dead_letters_are_deleted_with_their_topic_and_a_namesake_is_not,
    );
}

#[test]
fn dead_letters_wait_while_their_name_is_taken() {
    for (taken, why) in [("__dlq.t", "needs errors.deadletterqueue.group.enable"), ("__dlq_t", "collides")] {
        let mut worker = default_worker();
        assert_eq!(worker.site.create(taken, &[1], ""), 0);
        worker.fetch(Some(Reject));
        worker.site.run(2_000);
        assert!(worker.site.has_logged("dead letters wait") && worker.site.has_logged(why));
        assert_eq!(letters_in(&mut worker.site, taken), None);
        assert_eq!(worker.site.delete(taken), 0);
        worker.site.run(3_000);
        assert!(letters_in(&mut worker.site, "__dlq.t").unwrap().contains("payload"));
    }
}

#[test]
fn unfinished_records_that_retention_deletes_are_reported() {
    let mut site = Site::start(&["log.retention.check.interval.ms=100 offsets.topic.num.partitions=1"]);
    site.create("t", &[1], "retention.ms=1000");
    let mut worker = Worker::new(site.with_coordinators(), "");
    (0..3).for_each(|_| worker.write());
    assert_eq!(worker.after(35_000), 0);
    let (sender, receiver) = std::sync::mpsc::channel();
    let count = GroupsMail::Count(CensusCallback::new(move |census| sender.send(census).unwrap()));
    worker.site.deliver(1, Owner::Groups, Input::Mail(crate::owner::mail::Mail::Groups(count)));
    worker.site.run(100);
    let losses = receiver.try_recv().unwrap().queues.losses.into_iter().map(|(_, loss, _)| loss);
    assert_eq!(Vec::from_iter(losses), [Loss { count: 3, range: 0..3 }]);
}

#[test]
fn without_the_rule_the_loss_of_a_queue_would_be_silent() {
    base::plant::assert_caught(base::plant::Bug::I19, unfinished_records_that_retention_deletes_are_reported);
}

#[test]
fn a_corrupt_batch_that_a_share_group_finds_is_not_served_to_consumers() {
    let mut site = Site::start(&["ottla.scrub.bytes.per.second=0"]).with_coordinators();
    site.create("t", &[1], "");
    site.fill(3, 1_000).disk(1).flip_bit("t-0/00000000000000000000.log", 1_500 * 8).unwrap();
    let mut worker = Worker::new(site, "share.auto.offset.reset=earliest");
    (0..3).for_each(|_| _ = worker.after(300));
    assert!(worker.site.has_logged("A batch of t-0 is damaged"));
    assert_eq!(
        worker.site.fetch(1).responses[0].partitions[0].error_code,
        ErrorCode::KafkaStorageError as i16
    );
}

#[test]
fn a_batch_with_a_raised_base_offset_is_delivered_from_the_store() {
    for (batch, is_far) in [(0, false), (1, false), (1, true), (3, false), (3, true)] {
        let mut site = tiered(1, &[1], "remote.storage.enable=true segment.ms=1000").with_coordinators();
        fill_segments(&mut site, true);
        raise_base_offset(&site, batch, is_far);
        let mut worker = Worker::new(site, "share.auto.offset.reset=earliest");
        (0..20).for_each(|_| _ = worker.after(300));
        assert_eq!(worker.received, 12, "{batch} {is_far} {:#?}", worker.site.log);
        assert!(
            worker.site.replica(1).local_start.0 >= 4
                && worker.site.has_logged("t-0 has a corrupt local batch")
        );
    }
}

#[test]
fn records_from_a_slow_store_are_delivered_in_the_order_of_their_key() {
    let mut site = tiered(1, &[1], REMOTE).with_coordinators();
    site.stream(20).store.delay = 300;
    let mut worker = Worker::new(site, "share.auto.offset.reset=earliest ottla.share.ordering=key");
    for offset in 0..20 {
        for _ in 0..10 {
            worker.after(if worker.received > offset { 0 } else { 300 });
        }
        assert_eq!((worker.received, worker.offset), (offset + 1, offset));
        worker.fetch(Some(Accept));
    }
}

#[test]
fn a_fetch_without_a_share_coordinator_gets_an_error_that_clients_retry() {
    let file = "offsets.topic.num.partitions=1 share.coordinator.state.topic.num.partitions=1";
    let mut site = Site::start(&[file]).with_coordinators();
    site.create("t", &[1], "");
    site.join(file);
    assert_eq!(site.create(SHARE_STATE_TOPIC, &[2], ""), 0);
    site.take_down(2);
    let mut worker = Worker::new(site, "");
    let error = (0..2_000).map(|_| worker.fetch(None).error_code).find(|code| *code != 0);
    assert_eq!(error.map(ErrorCode::from_code), Some(ErrorCode::ReplicaNotAvailable));
}

fn with_member(trial: &Trial) -> Site {
    let mut site = ready(trial, "");
    assert_eq!(join(&mut site, "a").error_code, 0);
    site.run(3_500);
    join(&mut site, "a");
    site
}

fn describe(site: &mut Site) -> DescribedGroup {
    site.ask(1, &ShareGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() })
        .groups
        .remove(0)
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

fn join(site: &mut Site, member: &str) -> ShareGroupHeartbeatResponse {
    subscribe(site, member, "t")
}

fn subscribe(site: &mut Site, member: &str, topic: &str) -> ShareGroupHeartbeatResponse {
    let subscribed_topic_names = Some(vec![topic.into()]);
    site.ask(
        1,
        &ShareGroupHeartbeatRequest {
            group_id: "g".into(),
            member_id: member.into(),
            subscribed_topic_names,
            ..Default::default()
        },
    )
}

/// A member with an open session.
struct Worker {
    site: Site,
    topic: &'static str,
    conn: ConnId,
    epoch: i32,
    /// The first record of the latest delivery.
    offset: i64,
    /// The number of records of all deliveries.
    received: i64,
}

impl Worker {
    fn new(site: Site, group: &str) -> Self {
        Self::of(site, "t", group)
    }

    fn of(mut site: Site, topic: &'static str, group: &str) -> Self {
        group.split_whitespace().for_each(|setting| site.set(ResourceKind::Group, "g", setting));
        assert_eq!(subscribe(&mut site, "a", topic).error_code, 0);
        site.run(1_000);
        let request = fetch_request(&site, (topic, "a"), 0, None);
        let conn = site.send(1, 2, &request);
        let mut worker = Self { site, topic, conn, epoch: 0, offset: 0, received: 0 };
        worker.receive();
        worker
    }

    /// With the lock of one record.
    fn holding(trial: &Trial, file: &str, group: &str) -> Self {
        let mut worker = Self::new(ready(trial, file), group);
        worker.write();
        assert_eq!(worker.after(0), 1);
        worker
    }

    fn write(&mut self) {
        let mut request =
            produce_request(batch(BatchMeta::default(), self.site.now(), b"key", Some(b"payload")).finish());
        request.topic_data[0].name = self.topic.into();
        assert_eq!(self.site.ask(9, &request).responses[0].partition_responses[0].error_code, 0);
    }

    fn receive(&mut self) -> PartitionData {
        let response = self.site.await_response::<ShareFetchRequest>(1, 2, self.conn);
        assert_eq!(response.error_code, 0);
        let part =
            response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        self.offset = part.acquired_records.first().map_or(self.offset, |it| it.first_offset);
        self.received +=
            part.acquired_records.iter().map(|it| it.last_offset - it.first_offset + 1).sum::<i64>();
        self.epoch += 1;
        part
    }

    fn fetch(&mut self, acknowledgement: Option<Acknowledgement>) -> PartitionData {
        let request = fetch_request(
            &self.site,
            (self.topic, "a"),
            self.epoch,
            acknowledgement.map(|it| (self.offset, it)),
        );
        self.site.send_on((1, self.conn), 2, &request);
        self.receive()
    }

    /// The number of records that a fetch gets after this time.
    fn after(&mut self, millis: u64) -> i64 {
        self.site.run(millis);
        let before = self.received;
        self.fetch(None);
        self.received - before
    }
}

fn fetch_request(
    site: &Site,
    (topic, member): (&str, &str),
    epoch: i32,
    said: Option<(i64, Acknowledgement)>,
) -> ShareFetchRequest {
    let batch = |(offset, what)| AcknowledgementBatch {
        first_offset: offset,
        last_offset: offset,
        acknowledge_types: vec![what as i8],
        ..Default::default()
    };
    let partitions = vec![SharedPartition {
        acknowledgement_batches: said.map(batch).into_iter().collect(),
        ..Default::default()
    }];
    let is_renew_ack = said.is_some_and(|(_, what)| what == Renew);
    let wants = i32::from(!is_renew_ack);
    ShareFetchRequest {
        group_id: Some("g".into()),
        member_id: Some(member.into()),
        share_session_epoch: epoch,
        max_wait_ms: 50 * wants,
        max_bytes: 1_000_000 * wants,
        max_records: 500 * wants,
        is_renew_ack,
        topics: vec![SharedTopic {
            topic_id: site.image().topic(topic).unwrap().id.0,
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn second_session_is_refused(trial: &Trial) -> bool {
    let mut site = Worker::new(ready(trial, "group.share.max.size=1"), "").site;
    let request = fetch_request(&site, ("t", "b"), 0, None);
    let ShareFetchResponse { error_code, .. } = site.ask(2, &request);
    let refusals = site.node(1).unwrap().shared.limits.refusals(crate::Limit::ShareSessions);
    error_code == ErrorCode::ShareSessionLimitReached as i16 && refusals == 1
}

fn reads_old_records(trial: &Trial, minutes: i64) -> bool {
    let mut site = ready(trial, "");
    assert_eq!(site.write_aged(minutes * 60_000, b"key", None), 0);
    let mut worker = Worker::new(site, "");
    worker.after(100);
    worker.received == 1
}

fn open_transaction_is_held_back(trial: &Trial) -> bool {
    let mut worker = Worker::new(ready(trial, ""), "");
    let transactional_id = Some("x".into());
    let init =
        InitProducerIdRequest { transactional_id, transaction_timeout_ms: 60_000, ..Default::default() };
    let producer = worker.site.ask(5, &init);
    let meta = BatchMeta {
        transactional: true,
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        base_sequence: 0,
        ..Default::default()
    };
    let request = produce_request(batch(meta, worker.site.now(), b"", None).finish());
    let response =
        worker.site.ask(12, &ProduceRequest { transactional_id: init.transactional_id, ..request });
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    worker.after(0) == 0
}

fn deliveries(mut worker: Worker) -> i64 {
    while !worker.fetch(Some(Release)).acquired_records.is_empty() {}
    worker.received
}

fn locks_run_out(trial: &Trial) -> bool {
    let mut worker = Worker::new(ready(trial, ""), "");
    (0..120).for_each(|_| worker.write());
    worker.after(0) == 100
}

/// True if a record waits for two seconds after its release, which follows so many earlier ones.
fn backs_off(trial: &Trial, group: &str, earlier: usize) -> bool {
    let mut worker = Worker::holding(trial, "", group);
    for _ in 0..earlier {
        worker.fetch(Some(Release));
        assert_eq!(worker.after(2_500), 1);
    }
    worker.fetch(Some(Release));
    [1_700, 700].map(|millis| worker.after(millis)) == [0, 1]
}

fn second_record_of_a_key_waits(trial: &Trial) -> bool {
    let mut worker = Worker::holding(trial, "", "");
    worker.write();
    let has_waited = worker.after(100) == 0;
    worker.fetch(Some(Accept));
    assert_eq!(worker.received, 2);
    has_waited
}

fn record_is_delayed(trial: &Trial) -> bool {
    let mut worker = Worker::new(ready(trial, ""), "");
    worker.write();
    [4_800, 300].map(|millis| worker.after(millis)) == [0, 1]
}

/// The batch in `dlq.t` after a reject, as text.
fn dead_letter(trial: &Trial, file: &str, group: &str) -> Option<String> {
    letters_in(&mut after_reject(trial, file, group), "dlq.t")
}

fn after_reject(trial: &Trial, file: &str, group: &str) -> Site {
    let mut worker = Worker::holding(trial, file, group);
    worker.fetch(Some(Reject));
    worker.site.run(500);
    worker.site
}

fn letters_in(site: &mut Site, topic: &str) -> Option<String> {
    site.shape(topic)?;
    let partitions = vec![FetchPartition { partition_max_bytes: 10_000, ..Default::default() }];
    let topics = vec![FetchTopic { topic: topic.into(), partitions, ..Default::default() }];
    let response = site.ask(12, &FetchRequest { topics, ..Default::default() });
    let Some(wire::Records::Bytes(bytes)) = &response.responses[0].partitions[0].records else { return None };
    Some(String::from_utf8_lossy(bytes).into_owned()).filter(|text| text.contains("__dlq.errors.offset"))
}

/// The group consumes `u`, and `t` is its dead-letter topic.
fn topic_takes_dead_letters(trial: &Trial) -> bool {
    let mut site = ready(trial, "errors.deadletterqueue.topic.name.prefix=t");
    site.create("u", &[1], "");
    let mut worker = Worker::of(site, "u", "errors.deadletterqueue.topic.name=t");
    worker.write();
    assert_eq!(worker.after(0), 1);
    worker.fetch(Some(Reject));
    worker.site.run(500);
    worker.site.count() == 1
}

fn two_nodes(trial: &Trial) -> Worker {
    let file = "offsets.topic.replication.factor=1 share.coordinator.state.topic.replication.factor=2";
    let mut site = trial.cluster(2, file, &[1], "").with_coordinators();
    let coordinator = site.image().topic(OFFSETS_TOPIC).unwrap().partitions[0].leader.unwrap();
    site.via = usize::try_from(coordinator.0).unwrap();
    let mut worker = Worker::new(site, "");
    worker.site.via = 1;
    worker
}

fn one_replica_stores_acknowledgements(trial: &Trial) -> bool {
    let mut worker = two_nodes(trial);
    worker.site.take_down(2);
    worker.write();
    worker.after(0) == 1 && worker.fetch(Some(Accept)).acknowledge_error_code == 0
}

fn state_topic_rolls(trial: &Trial) -> bool {
    let mut site = Worker::new(ready(trial, ""), "").site;
    let topic_id = site.image().topic("t").unwrap().id.0;
    for group in 0..40 {
        let topics = vec![InitializeStateData {
            topic_id,
            partitions: vec![Default::default()],
            ..Default::default()
        }];
        let request = InitializeShareGroupStateRequest {
            group_id: format!("{group:30000}").into(),
            topics,
            ..Default::default()
        };
        assert_eq!(site.ask(0, &request).results[0].partitions[0].error_code, 0);
    }
    site.segments(SHARE_STATE_TOPIC) > 1
}
