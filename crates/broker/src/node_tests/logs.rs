//! Segments, retention, compaction and the rules for records.

use super::requests::batch;
use super::{Case, Site, Trial, case, check};
use cluster::config::ResourceKind;
use wire::ErrorCode;
use wire::describe_producers::{DescribeProducersRequest, TopicRequest};
use wire::record::{BatchHeader, BatchMeta, Compression, TimestampType};

const HOUR: i64 = 3_600_000;
const COMPACTED: &str = "log.cleanup.policy=compact log.roll.ms=1000 log.cleaner.backoff.ms=500";

#[rustfmt::skip] // one row per setting
const CASES: &[Case] = &[
    case("cleanup.policy log.cleanup.policy", "compact", |t| overwritten(t.with_file("log.roll.ms=1000")).count() == 2),
    case("min.compaction.lag.ms log.cleaner.min.compaction.lag.ms", "120000", compaction_waits_for_the_lag),
    case("max.compaction.lag.ms log.cleaner.max.compaction.lag.ms", "1000", |t| overwritten(t.with_file("log.cleanup.policy=compact")).count() == 2),
    case("min.cleanable.dirty.ratio log.cleaner.min.cleanable.ratio", "1.0E-4", |t| is_compacted_again(t, 100, 10)),
    case("min.cleanable.dirty.ratio log.cleaner.min.cleanable.ratio", "0.95", |t| !is_compacted_again(t, 20, 60)),
    case("delete.retention.ms log.cleaner.delete.retention.ms", "1000", tombstone_is_removed),
    case("log.cleaner.backoff.ms", "86400000", |t| overwritten(t.with_file("log.cleanup.policy=compact log.roll.ms=1000")).count() == 11),
    case("retention.ms log.retention.ms", "3600000", |t| expires(t.node(), 310_000)),
    case("log.retention.minutes", "60", |t| expires(t.node(), 310_000)),
    case("log.retention.hours", "1", |t| expires(t.node(), 310_000)),
    case("log.retention.check.interval.ms", "1000", |t| expires(t.with_file("log.retention.hours=1"), 3_000)),
    case("retention.bytes log.retention.bytes", "10", |t| overwritten(t.with_file("log.roll.ms=1000 log.retention.check.interval.ms=1000")).count() == 1),
    case("segment.bytes log.segment.bytes", "1048576", |t| t.node().fill(3, 600_000).segments("t") == 3),
    case("segment.ms log.roll.ms", "3600000", |t| segments_of_a_day(t.node()) > 12),
    case("log.roll.hours", "1", |t| segments_of_a_day(t.node()) > 12),
    case("segment.jitter.ms log.roll.jitter.ms", "7200000", |t| segments_of_a_day(t.with_file("log.roll.hours=2")) > 12),
    case("log.roll.jitter.hours", "2", |t| segments_of_a_day(t.with_file("log.roll.hours=2")) > 12),
    case("segment.index.bytes log.index.size.max.bytes", "48", |t| t.node().fill(20, 5_000).segments("t") > 1),
    case("index.interval.bytes log.index.interval.bytes", "10", |t| t.with_file("log.index.size.max.bytes=48").fill(20, 10).segments("t") > 1),
    case("flush.messages log.flush.interval.messages", "9223372036854775807", acknowledges_before_the_flush),
    case("ottla.durability", "replicated", acknowledges_before_the_flush),
    case("compression.type", "zstd", |t| stored(t.node()).attributes.compression() == Ok(Compression::Zstd)),
    case("compression.gzip.level", "1", |t| is_larger(t, "compression.type=gzip")),
    case("compression.zstd.level", "-100", |t| is_larger(t, "compression.type=zstd")),
    case("max.message.bytes message.max.bytes", "100", |t| t.node().write_aged(0, &[0; 200], None) == ErrorCode::MessageTooLarge as i16),
    case("max.decompressed.message.bytes", "1000", large_compressed_batch_is_rejected),
    case("ottla.compression.ratio.check.bytes", "1000", large_compressed_batch_is_rejected),
    case("ottla.compression.validation.enable", "false", malformed_compressed_batch_is_stored),
    case("message.timestamp.type log.message.timestamp.type", "LogAppendTime", |t| stored(t.node()).attributes.timestamp_type() == TimestampType::LogAppendTime),
    case("message.timestamp.before.max.ms log.message.timestamp.before.max.ms", "1000", |t| t.node().write_aged(5_000, b"", None) == ErrorCode::InvalidTimestamp as i16),
    case("message.timestamp.after.max.ms log.message.timestamp.after.max.ms", "1000", |t| t.node().write_aged(-5_000, b"", None) == ErrorCode::InvalidTimestamp as i16),
    case("producer.id.expiration.ms", "2000", producer_is_forgotten),
    case("fetch.max.bytes", "1024", |t| t.node().fill(3, 900).batches(0).len() == 1),
    case("max.incremental.fetch.session.cache.slots", "0", |t| t.node().fetch(0).session_id == 0),
];

#[test]
fn each_setting_takes_effect() {
    check(CASES);
}

#[test]
fn a_shorter_cleaner_backoff_ends_the_current_pause() {
    let mut site = Site::start(&[&format!("{COMPACTED} log.cleaner.backoff.ms=86400000")]);
    site.create("t", &[1], "");
    let mut site = overwritten(site);
    assert_eq!(site.count(), 11);
    site.set(ResourceKind::Broker, "", "log.cleaner.backoff.ms=500");
    site.run(2_000);
    assert_eq!(site.count(), 2);
}

/// Rolls the segment with a record of a new key, and gives the cleaner time.
fn roll(site: &mut Site) {
    site.run(1_500);
    assert_eq!(site.write_aged(0, &site.now().to_be_bytes(), Some(b"")), 0);
    site.run(30_000);
}

/// Ten values of a key in a closed segment, and one more record.
fn overwritten(mut site: Site) -> Site {
    roll(site.fill(10, 10));
    site
}

fn compaction_waits_for_the_lag(trial: &Trial) -> bool {
    let mut site = overwritten(trial.with_file(COMPACTED));
    let before = site.count();
    site.run(120_000);
    (before, site.count()) == (11, 2)
}

fn is_compacted_again(trial: &Trial, clean: i32, dirty: usize) -> bool {
    let mut site = trial.with_file(COMPACTED);
    (0..clean).for_each(|key| assert_eq!(site.write_aged(0, &key.to_be_bytes(), Some(&[0; 10])), 0));
    roll(&mut site);
    roll(site.fill(dirty, 10));
    site.count() == clean + 3
}

fn tombstone_is_removed(trial: &Trial) -> bool {
    let mut site = trial.with_file(COMPACTED);
    assert_eq!(site.write_aged(0, b"deleted", None), 0);
    // The last value of the key, and the two records that rolled segments.
    overwritten(overwritten(site)).count() == 3
}

/// Whether a record of two hours is deleted, and one of half an hour is not.
/// Only timestamps count here, so that the probe need not run for hours.
fn expires(mut site: Site, millis: u64) -> bool {
    site.set(ResourceKind::Broker, "", "ottla.retention.arrival.time.enable=false");
    let left = [2 * HOUR, HOUR / 2].map(|age| {
        assert_eq!(site.write_aged(age, b"", None), 0);
        site.run(millis);
        site.count()
    });
    left == [0, 1]
}

fn segments_of_a_day(mut site: Site) -> usize {
    (0..96).rev().for_each(|quarter| assert_eq!(site.write_aged(quarter * HOUR / 4, b"", None), 0));
    site.segments("t")
}

fn acknowledges_before_the_flush(trial: &Trial) -> bool {
    let mut site = trial.node();
    site.fill(1, 10).kill(1, 0);
    site.bring_up(1);
    site.count() == 0
}

fn stored(mut site: Site) -> BatchHeader {
    let text: Vec<_> = (0..3_000).map(|n| format!("order {} of customer {}", n * n % 977, n % 13)).collect();
    assert_eq!(site.write_aged(0, b"", Some(text.join(",").as_bytes())), 0);
    site.batches(0)[0]
}

fn is_larger(trial: &Trial, file: &str) -> bool {
    let mut usual = Site::start(&[file]);
    usual.create("t", &[1], "");
    stored(trial.with_file(file)).batch_length > stored(usual).batch_length
}

fn large_compressed_batch_is_rejected(trial: &Trial) -> bool {
    let mut site = trial.with_file(COMPACTED);
    let plain = batch(BatchMeta::default(), site.now(), b"key", Some(&vec![0; 100_000]));
    let payload = codec::compress(codec::Codec::Zstd, None, plain.payload()).unwrap();
    site.produce(plain.finish_compressed(Compression::Zstd, &payload)) != 0
}

fn malformed_compressed_batch_is_stored(trial: &Trial) -> bool {
    let mut site = trial.node();
    let plain = batch(BatchMeta::default(), site.now(), b"key", None);
    site.produce(plain.finish_compressed(Compression::Gzip, b"not gzip")) == 0
}

fn producer_is_forgotten(trial: &Trial) -> bool {
    let mut site = trial.with_file("log.retention.check.interval.ms=1000");
    let meta = BatchMeta { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    assert_eq!(site.produce(batch(meta, site.now(), b"", None).finish()), 0);
    site.run(5_000);
    let topics = vec![TopicRequest { name: "t".into(), partition_indexes: vec![0], ..Default::default() }];
    site.ask(0, &DescribeProducersRequest { topics, ..Default::default() }).topics[0].partitions[0]
        .active_producers
        .is_empty()
}

#[test]
fn linked_lz4_blocks_are_stored_as_independent_ones() {
    let mut site = super::Site::start(&[""]);
    site.create("t", &[1], "");
    let now = site.now();
    let plain = || batch(BatchMeta::default(), now, b"key", Some(&[7; 1_000]));
    let independent = codec::compress(codec::Codec::Lz4, None, plain().payload()).unwrap();
    let mut linked = independent.clone();
    // The frame descriptor and its checksum.
    linked[4..7].copy_from_slice(&[0x40, 0x40, 0xc0]);
    for payload in [independent, linked] {
        assert_eq!(site.produce(plain().finish_compressed(Compression::Lz4, &payload)), 0);
    }
    let stored = site.batches(0);
    assert_eq!(stored[0].crc, stored[1].crc);
}

#[test]
fn a_restart_moves_the_directory_of_a_deleted_topic_out_of_its_successors_way() {
    let mut site = super::Site::start(&["ottla.balancer.enable=false"; 3]);
    site.create("t", &[1, 2, 3], "");
    site.fill(3, 100).stall_storage(3, true);
    assert_eq!(site.delete("t"), 0);
    site.create("t", &[1, 2, 3], "");
    site.run(500);
    site.kill(3, 100);
    site.stall_storage(3, false);
    let _earlier = base::marks::take();
    site.bring_up(3);
    site.run(5_000);
    assert!(base::marks::take().contains_key("deleted_directory_moved"));
    assert!(site.node(3).unwrap().view().replicas.values().map(|it| it.extent().1.0).eq([0]));
}

#[test]
fn a_node_that_misses_a_deletion_behind_a_snapshot_sets_the_directory_aside() {
    let mut site = super::Site::start(&["ottla.metadata.snapshot.entries=8"; 3]);
    site.create("t", &[1, 2, 3], "");
    site.fill(3, 100).take_down(3);
    assert_eq!(site.delete("t"), 0);
    site.create("t", &[1, 2, 3], "");
    for number in 0..30 {
        site.create(&format!("other-{number}"), &[1], "");
    }
    crate::test_cluster::TestCluster::start(&mut site, 3);
    site.stall_storage(3, true);
    site.run(2_000);
    site.kill(3, 100);
    site.stall_storage(3, false);
    let _earlier = base::marks::take();
    site.bring_up(3);
    assert!(base::marks::take().contains_key("unknown_directory_moved"), "{:#?}", site.log);
    assert!(site.node(3).unwrap().view().replicas.values().all(|it| it.extent().1.0 == 0));
}
