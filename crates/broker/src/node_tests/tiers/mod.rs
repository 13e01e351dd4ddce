//! Tiered topics: what their tests share, and the effects of their settings.

mod compaction;
mod failback;
mod failures;
mod filling;
mod garbage;
mod listings;
mod losses;
mod manifests;
mod markers;
mod orphans;
mod purges;
mod reads;
mod retained;
mod retention;
mod scrubbing;
mod snapshots;

use super::coordinators::init;
use super::requests::{batch, produce_request};
use super::{Case, Site, Trial, case, check};
use cluster::config::ResourceKind;
use cluster::tier::TierUsage;
use seglog::disk::Disk as _;
use wire::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use wire::end_txn::EndTxnRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use wire::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsTopic,
};
use wire::produce::ProduceRequest;
use wire::record::{BatchMeta, parse_batches};
use wire::{ErrorCode, Records};

const STORE: &str =
    "ottla.remote.storage.url=file:///tier log.retention.check.interval.ms=100 log.roll.ms=100";
/// With these, records are uploaded within a second.
const FILE: &str = "ottla.remote.storage.url=file:///tier log.retention.check.interval.ms=100 log.roll.ms=100 \
    remote.log.manager.task.interval.ms=100 log.segment.delete.delay.ms=1000 ottla.balancer.enable=false";
const TIERED: &str = "remote.storage.enable=true";
/// They then leave the disk.
pub(super) const REMOTE: &str = "remote.storage.enable=true local.retention.ms=200";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("ottla.remote.storage.url", "file:///tier", |t| t.node().create("u", &[1], TIERED) == 0),
    case("remote.storage.enable", "true", |t| uploads(t.with_file(FILE))),
    case("local.retention.ms log.local.retention.ms", "200", |t| drops(t.tiered(""))),
    case("local.retention.bytes log.local.retention.bytes", "1000", |t| drops(t.tiered(""))),
    case("remote.copy.lag.ms log.remote.copy.lag.ms", "60000", |t| !uploads(t.tiered(""))),
    case("remote.copy.lag.bytes log.remote.copy.lag.bytes", "1000", |t| uploads(t.tiered("remote.copy.lag.ms=60000"))),
    case("remote.log.copy.disable", "true", |t| !uploads(t.tiered(""))),
    case("remote.log.delete.on.disable", "true", |t| t.tiered("").try_set(ResourceKind::Topic, "t", "remote.storage.enable=false").0 == 0),
    case("ottla.remote.upload.interval.ms", "500", |t| uploads(t.tiered("segment.ms=600000"))),
    case("remote.log.manager.task.interval.ms", "100", commits_often),
    case("remote.log.manager.copy.max.bytes.per.second", "500", uploads_lag),
    case("remote.log.manager.fetch.max.bytes.per.second", "1000", reads_are_slow),
    case("remote.list.offsets.request.timeout.ms", "1000", search_times_out),
    case("ottla.remote.cache.bytes", "1048576", downloads_again),
    case("ottla.remote.disk.free.percent", "0", keeps_segments_on_a_crowded_disk),
    case("ottla.remote.read.back.enable", "false", drops_without_reading_back),
    case("ottla.remote.scrub.bytes.per.second", "0", |t| !scrubbing::finds_corruption(t, true)),
    case("ottla.remote.scrub.interval.ms", "1000", |t| scrubbing::finds_corruption(t, false)),
    case("ottla.remote.sweep.interval.ms", "1000", finds_a_loss_soon),
    case("ottla.remote.purge.suspended", "true", keeps_deleted_objects),
    case("ottla.remote.purge.suspend.on.cold.start", "false", purges::goes_on_after_a_cold_start),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

#[test]
fn a_copy_lag_beyond_the_local_retention_is_refused() {
    let mut site = tiered(1, &[1], &format!("{REMOTE} retention.bytes=1000"));
    for (lag, is_valid) in [
        ("ms=200", true),
        ("ms=201", false),
        ("ms=-1", true),
        ("ms=-2", false),
        ("bytes=1000", true),
        ("bytes=1001", false),
    ] {
        let code = site.try_set(ResourceKind::Topic, "t", &format!("remote.copy.lag.{lag}")).0;
        assert_eq!(code, if is_valid { 0 } else { ErrorCode::InvalidConfig as i16 }, "{lag}");
    }
}

#[test]
fn broker_settings_below_their_minimum_are_refused() {
    let mut site = tiered(1, &[1], TIERED);
    for (key, minimum) in [
        ("remote.list.offsets.request.timeout.ms", 1),
        ("remote.fetch.max.wait.ms", 1),
        ("log.remote.copy.lag.ms", -1),
        ("log.local.retention.bytes", -2),
    ] {
        site.set(ResourceKind::Broker, "", &format!("{key}={minimum}"));
        let code = site.try_set(ResourceKind::Broker, "", &format!("{key}={}", minimum - 1)).0;
        assert_eq!(code, ErrorCode::InvalidRequest as i16, "{key}");
    }
}

impl Trial {
    fn tiered(&self, topic: &str) -> Site {
        self.cluster(1, FILE, &[1], &format!("{TIERED} {topic}"))
    }
}

/// Nodes with the topic `t`.
pub(super) fn tiered(nodes: usize, replicas: &[i32], topic: &str) -> Site {
    let mut site = Site::start(&vec![FILE; nodes]);
    assert_eq!(site.create("t", replicas, topic), 0);
    site.run(500);
    site.via = usize::try_from(replicas[0]).unwrap();
    site
}

impl Site {
    /// Writes batches of 300 bytes into several segments, and gives the node time to upload them.
    pub(super) fn stream(&mut self, count: usize) -> &mut Self {
        (0..count).for_each(|_| self.fill(1, 230).run(30));
        self.run(2_000);
        self
    }

    pub(super) fn at_coordinator<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let leader = self.image().topic(cluster::TRANSACTIONS_TOPIC).unwrap().partitions[0].leader.unwrap();
        let via = std::mem::replace(&mut self.via, usize::try_from(leader.0).unwrap());
        let result = work(self);
        self.via = via;
        result
    }

    /// Writes the first record of a transaction, and returns the request that aborts it.
    fn open_transaction(&mut self) -> EndTxnRequest {
        let (code, abort) = self.try_transaction();
        assert_eq!(code, 0);
        abort
    }

    /// The same, with the error code of the record.
    fn try_transaction(&mut self) -> (i16, EndTxnRequest) {
        let producer = self.at_coordinator(|site| init(site, "x"));
        let (producer_id, producer_epoch) = (producer.producer_id, producer.producer_epoch);
        let meta = BatchMeta {
            transactional: true,
            producer_id,
            producer_epoch,
            base_sequence: 0,
            ..Default::default()
        };
        let request = produce_request(batch(meta, self.now(), b"aborted", None).finish());
        let written = self.ask(12, &ProduceRequest { transactional_id: Some("x".into()), ..request });
        let abort =
            EndTxnRequest { transactional_id: "x".into(), producer_id, producer_epoch, ..Default::default() };
        (written.responses[0].partition_responses[0].error_code, abort)
    }

    fn usage(&self, id: usize) -> TierUsage {
        let view = self.node(id).unwrap().view();
        let replica = view.replica(view.image.topic("t").unwrap().id, base::PartitionIndex(0)).unwrap();
        replica.tier_metrics().unwrap_or_default()
    }

    fn data_objects(&self) -> Vec<String> {
        self.store.objects.0.keys().filter(|path| path.ends_with(".data")).cloned().collect()
    }

    fn findings(&self, id: usize) -> String {
        format!("{:?}", self.node(id).unwrap().shared.health.findings())
    }

    fn trim(&mut self, offset: i64) {
        let response = self.ask(1, &trim_request(offset));
        assert_eq!(response.topics[0].partitions[0].low_watermark, offset);
    }

    /// Empties the cache.
    fn restart(&mut self, id: usize) {
        self.kill(id, 100);
        self.bring_up(id);
    }

    fn poll_all(&mut self, topics: &[&str], fetch_offset: i64, max_wait_ms: i32) -> Vec<PartitionData> {
        self.ask(11, &fetch_request(topics, fetch_offset, max_wait_ms))
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .collect()
    }

    fn poll(&mut self, offset: i64) -> PartitionData {
        self.poll_all(&["t"], offset, 100).remove(0)
    }

    /// The offset, the key and whether it has a value, of each record from the log start on.
    fn read_all(&mut self) -> Result<Vec<(i64, Vec<u8>, bool)>, ErrorCode> {
        let (mut next, mut found, until) = (self.offset(-2)?, Vec::new(), self.now() + 120_000);
        while next < self.offset(-1)? {
            assert!(self.now() < until, "a reader is stuck at {next}");
            let part = self.poll(next);
            if part.error_code != 0 {
                return Err(ErrorCode::from_code(part.error_code));
            }
            for batch in parse_batches(records(&part)).map_while(Result::ok) {
                let header = batch.header();
                for record in wire::record::Records::new(batch.payload(), header.record_count) {
                    let record = record.unwrap();
                    let offset = header.base_offset + i64::from(record.offset_delta);
                    found.push((offset, record.key.unwrap().to_vec(), record.value.is_some()));
                }
                next = header.end_offset().0;
            }
        }
        Ok(found)
    }

    #[track_caller]
    fn has_exactly(&mut self, offsets: std::ops::Range<i64>) {
        let found: Vec<_> = self.read_all().unwrap().into_iter().map(|record| record.0).collect();
        assert_eq!(found, Vec::from_iter(offsets), "{:#?}", self.log);
    }

    fn list_offset(&mut self, version: i16, timestamp: i64) -> ListOffsetsPartitionResponse {
        let partitions =
            vec![ListOffsetsPartition { timestamp, current_leader_epoch: -1, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: "t".into(), partitions, ..Default::default() }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        self.ask(version, &request).topics.remove(0).partitions.remove(0)
    }

    fn offset_in(&mut self, version: i16, timestamp: i64) -> Result<i64, ErrorCode> {
        let part = self.list_offset(version, timestamp);
        if part.error_code == 0 { Ok(part.offset) } else { Err(ErrorCode::from_code(part.error_code)) }
    }

    pub(super) fn offset(&mut self, timestamp: i64) -> Result<i64, ErrorCode> {
        self.offset_in(9, timestamp)
    }
}

fn trim_request(offset: i64) -> DeleteRecordsRequest {
    let partitions = vec![DeleteRecordsPartition { offset, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    DeleteRecordsRequest { topics, timeout_ms: 1_000, ..Default::default() }
}

fn fetch_request(topics: &[&str], fetch_offset: i64, max_wait_ms: i32) -> FetchRequest {
    let topic = |name: &&str| FetchTopic {
        topic: (*name).into(),
        partitions: vec![FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() }],
        ..Default::default()
    };
    let topics = topics.iter().map(topic).collect();

    FetchRequest { max_wait_ms, min_bytes: 1, isolation_level: 1, topics, ..Default::default() }
}

fn records(part: &PartitionData) -> &[u8] {
    if let Some(Records::Bytes(bytes)) = &part.records { bytes } else { &[] }
}

fn uploads(mut site: Site) -> bool {
    site.stream(20).usage(1).tier_end > 0
}

fn drops(mut site: Site) -> bool {
    site.stream(20).usage(1).local_start > 0
}

fn commits_often(trial: &Trial) -> bool {
    let mut site = trial.cluster(1, STORE, &[1], TIERED);
    site.stream(20).stream(20).usage(1).tier_end > 30
}

fn uploads_lag(trial: &Trial) -> bool {
    trial.tiered("").stream(60).usage(1).tier_end < 30
}

fn reads_are_slow(trial: &Trial) -> bool {
    trial.tiered(REMOTE).stream(40).timed(|site| site.has_exactly(0..40)) > 5_000
}

fn search_times_out(trial: &Trial) -> bool {
    let mut site = trial.tiered(REMOTE);
    site.stream(20).store.delay = 2_000;
    site.offset(1) == Err(ErrorCode::RequestTimedOut)
}

fn downloads_again(trial: &Trial) -> bool {
    let mut site = trial.tiered(REMOTE);
    site.fill(30, 100_000).stream(10).has_exactly(0..40);
    let before = site.store.reads;
    site.has_exactly(0..40);
    site.store.reads > before + 10
}

fn keeps_segments_on_a_crowded_disk(trial: &Trial) -> bool {
    let mut site = trial.tiered("");
    let space = site.fill(100, 500_000).disk(1).space().unwrap();
    site.disk(1).set_capacity(Some((space.total - space.free) * 100 / 82));
    site.run(10_000);
    site.usage(1).local_start == 0
}

fn drops_without_reading_back(trial: &Trial) -> bool {
    let mut site = trial.tiered(REMOTE);
    site.store.fails = Some(|operation| matches!(operation, tier::Operation::Scan(_)));
    drops(site)
}

fn finds_a_loss_soon(trial: &Trial) -> bool {
    let mut site = trial.tiered(REMOTE);
    let path = site.stream(20).data_objects().remove(0);
    site.store.objects.0.remove(&path);
    site.run(6_000);
    site.findings(1).contains("is missing")
}

fn keeps_deleted_objects(trial: &Trial) -> bool {
    let mut site = trial.tiered("");
    site.stream(20).delete("t");
    site.run(20_000);
    !site.data_objects().is_empty()
}
