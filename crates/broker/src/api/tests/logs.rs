//! What clients observe of a partition's log: compaction, timestamps, fetch limits and offsets.

mod flushing;
mod validation;

use crate::test_node::{Hold, TestNode};
use codec::Codec;
use seglog::disk::Disk;
use wire::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchHeader, BatchMeta, Compression, RecordFields, parse_batches};
use wire::{ErrorCode, Records};

const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const SHORT_SEGMENTS: (&str, &str) = ("segment.ms", "1000");
/// Seconds within which a due compaction runs.
const CLEANER_ROUND: u64 = 40;

/// A node with the topic `log`.
fn node_with(settings: &[(&str, &str)]) -> TestNode {
    let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: (*name).into(),
        value: Some((*value).into()),
        ..Default::default()
    };
    let configs = settings.iter().map(config).collect();
    let topic = CreatableTopic {
        name: "log".into(),
        num_partitions: 1,
        replication_factor: 1,
        configs,
        ..Default::default()
    };
    let mut node = TestNode::new();
    let created = node.latest(&CreateTopicsRequest { topics: vec![topic], ..Default::default() });
    assert_eq!(created.topics[0].error_code, 0, "{created:?}");
    node
}

fn batch(producer_id: i64, key: u8, bytes: usize, timestamps: &[i64]) -> BatchBuilder {
    let mut batch = BatchBuilder::new(BatchMeta {
        producer_id,
        producer_epoch: 0,
        base_sequence: 0,
        ..Default::default()
    });
    for &timestamp in timestamps {
        batch.push(&RecordFields {
            timestamp,
            key: Some(&[key]),
            value: Some(&vec![0; bytes]),
            headers: &[],
        });
    }
    batch
}

fn zstd(batch: BatchBuilder) -> Vec<u8> {
    let payload = codec::compress(Codec::Zstd, None, batch.payload()).unwrap();
    batch.finish_compressed(Compression::Zstd, &payload)
}

fn producing(batch: Vec<u8>) -> ProduceRequest {
    let part = PartitionProduceData { records: Some(Records::Bytes(batch.into())), ..Default::default() };
    let topic = TopicProduceData { name: "log".into(), partition_data: vec![part], ..Default::default() };
    ProduceRequest { acks: 1, topic_data: vec![topic], ..Default::default() }
}

fn produce(node: &mut TestNode, batch: Vec<u8>) -> ErrorCode {
    let response = node.call(9, &producing(batch));
    ErrorCode::from_code(response.responses[0].partition_responses[0].error_code)
}

fn write(node: &mut TestNode, keys: impl IntoIterator<Item = u8>, bytes: usize) {
    for key in keys {
        assert_eq!(produce(node, batch(-1, key, bytes, &[node.now.wall.0]).finish()), ErrorCode::None);
    }
}

/// Closes the segment with one more record, and gives compaction time to run.
fn close(node: &mut TestNode, key: u8) {
    node.advance(2);
    write(node, [key], 10);
    node.advance(CLEANER_ROUND);
}

fn fetch(fetch_offset: i64, partition_max_bytes: i32, min_bytes: i32) -> FetchRequest {
    let partitions = vec![FetchPartition { fetch_offset, partition_max_bytes, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "log".into(), partitions, ..Default::default() }];
    FetchRequest { min_bytes, max_wait_ms: 9_000, topics, ..Default::default() }
}

fn headers(node: &mut TestNode, version: i16) -> Vec<BatchHeader> {
    let mut headers: Vec<BatchHeader> = Vec::new();
    loop {
        let offset = headers.last().map_or(0, |header| header.end_offset().0);
        let part = node.call(version, &fetch(offset, 1 << 20, 0)).responses.remove(0).partitions.remove(0);
        if offset == part.high_watermark {
            return headers;
        }
        let Some(Records::Bytes(bytes)) = &part.records else { panic!("{part:?}") };
        assert!(!bytes.is_empty(), "{part:?}");
        let batches = parse_batches(bytes).map_while(Result::ok);
        headers.extend(batches.map(|batch| batch.check_crc().map(|()| *batch.header()).unwrap()));
    }
}

fn counts(node: &mut TestNode, version: i16) -> Vec<i32> {
    headers(node, version).iter().map(|header| header.record_count).collect()
}

fn records(node: &mut TestNode) -> i32 {
    counts(node, 12).iter().sum()
}

fn listing(timestamp: i64) -> ListOffsetsRequest {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "log".into(), partitions, ..Default::default() }];
    ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }
}

fn offset_at(node: &mut TestNode, timestamp: i64) -> i64 {
    node.latest(&listing(timestamp)).topics[0].partitions[0].offset
}

#[test]
fn records_stay_for_the_min_compaction_lag_and_go_without_a_further_write() {
    let mut node = node_with(&[COMPACT, SHORT_SEGMENTS, ("min.compaction.lag.ms", "200000")]);
    node.disk.set_clock(node.now.wall);
    write(&mut node, [1; 10], 10);
    close(&mut node, 2);
    node.advance(150);
    assert_eq!(records(&mut node), 11);
    node.advance(CLEANER_ROUND);
    assert_eq!(records(&mut node), 2);
}

#[test]
fn the_max_compaction_lag_closes_a_segment_and_overrides_the_dirty_ratio() {
    for (lag, left) in [("1000", 2), ("86400000", 11)] {
        let mut node =
            node_with(&[COMPACT, ("max.compaction.lag.ms", lag), ("min.cleanable.dirty.ratio", "1")]);
        write(&mut node, [1; 10], 10);
        close(&mut node, 2);
        assert_eq!(records(&mut node), left, "{lag}");
    }
}

#[test]
fn the_dirty_ratio_is_exact() {
    // Ten values are 0.43 % of the log if they are small, and 75 % if they are large.
    for (ratio, bytes, left) in
        [("1.0E-4", 10, 1), ("0.004", 10, 1), ("0.005", 10, 10), ("0.7", 60_000, 1), ("0.95", 60_000, 10)]
    {
        let mut node = node_with(&[COMPACT, SHORT_SEGMENTS, ("min.cleanable.dirty.ratio", ratio)]);
        write(&mut node, 0..20, 10_000);
        close(&mut node, 100);
        write(&mut node, [50; 10], bytes);
        close(&mut node, 101);
        assert_eq!(records(&mut node), 22 + left, "{ratio}");
    }
}

#[test]
fn segment_jitter_shortens_segments_by_varying_amounts() {
    let lengths = |jitter| {
        let mut node = node_with(&[("segment.ms", "9500"), ("segment.jitter.ms", jitter)]);
        for second in 0..100 {
            assert_eq!(produce(&mut node, batch(-1, 0, 1, &[second * 1_000]).finish()), ErrorCode::None);
        }
        let files = node.disk.list("log-0").unwrap();
        let mut bases: Vec<i64> =
            files.iter().filter_map(|file| file.name.strip_suffix(".log")?.parse().ok()).collect();
        bases.sort_unstable();
        bases.windows(2).map(|pair| pair[1] - pair[0]).collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(lengths("0"), [10].into());
    let jittered = lengths("9000");
    assert!(jittered.len() > 3 && jittered.last() <= Some(&10), "{jittered:?}");
}

#[test]
fn older_consumers_skip_segments_that_compaction_has_emptied() {
    let mut node = node_with(&[COMPACT, ("segment.bytes", "1048576")]);
    write(&mut node, [1; 4], 600_000);
    node.advance(CLEANER_ROUND);
    for _ in 0..2 {
        assert_eq!(counts(&mut node, 4), [1, 1]);
        assert_eq!(counts(&mut node, 12), [0, 0, 1, 1]);
        node.restart(Hold::Nothing);
    }
}

#[test]
fn older_consumers_get_no_empty_batches_of_idempotent_producers() {
    let mut node = node_with(&[COMPACT, SHORT_SEGMENTS]);
    for (producer, key) in (0..).zip([1, 2, 1, 1, 1]) {
        let batch = batch(producer, key, 10, &[node.now.wall.0]).finish();
        assert_eq!(produce(&mut node, batch), ErrorCode::None);
    }
    close(&mut node, 3);
    assert_eq!(counts(&mut node, 11), [1, 1, 1]);
    assert_eq!(counts(&mut node, 12), [0, 1, 0, 0, 1, 1]);
}

#[test]
fn produce_corrects_the_max_timestamp() {
    for (claimed, is_compressed) in
        [(-1, false), (-1, true), (5, true), (10, true), (20, false), (99, false), (99, true)]
    {
        let mut node = node_with(&[]);
        for (newest, code) in [(30, ErrorCode::None), (i64::MAX, ErrorCode::InvalidTimestamp)] {
            let mut batch = batch(-1, 0, 1, &[10, newest, 20]);
            batch.set_max_timestamp(claimed);
            assert_eq!(produce(&mut node, if is_compressed { zstd(batch) } else { batch.finish() }), code);
        }
        assert_eq!(headers(&mut node, 12)[0].max_timestamp, 30);
        assert_eq!([0, 25, 31, -3].map(|time| offset_at(&mut node, time)), [0, 1, -1, 1]);
    }
}

#[test]
fn a_fetch_waits_for_min_bytes_only_without_a_backlog() {
    let mut node = node_with(&[("segment.bytes", "2097152")]);
    write(&mut node, 0..38, 100_000);
    // The second segment begins at offset 20.
    for (offset, is_answered) in [(0, true), (19, true), (20, true), (27, true), (28, false)] {
        let sent = node.send(12, &fetch(offset, 1 << 20, 1 << 20));
        assert_eq!(node.reply::<FetchRequest>(sent).is_some(), is_answered, "{offset}");
    }
}

#[test]
fn a_very_compressible_batch_is_rejected_permanently_or_stays_readable() {
    assert_eq!(produce(&mut node_with(&[COMPACT]), zstd(batch(-1, 0, 20 << 20, &[10]))), ErrorCode::None);
    let batch = zstd(batch(-1, 0, 33 << 20, &[10, 20]));
    assert_eq!(produce(&mut node_with(&[COMPACT]), batch.clone()), ErrorCode::MessageTooLarge);
    let mut validating = node_with(&[("confluent.value.schema.validation", "true")]);
    assert_eq!(produce(&mut validating, batch.clone()), ErrorCode::MessageTooLarge);
    let mut node = node_with(&[]);
    assert_eq!(produce(&mut node, batch), ErrorCode::None);
    assert_eq!(offset_at(&mut node, 15), 1);
}

#[test]
fn the_latest_offset_waits_for_the_flush_of_acknowledged_records() {
    let mut node = node_with(&[]);
    let offset = |node: &mut TestNode, sent| {
        Some(node.reply::<ListOffsetsRequest>(sent)?.topics[0].partitions[0].offset)
    };
    node.hold = Hold::Flushes;
    write(&mut node, [0], 1);
    assert_eq!(offset_at(&mut node, -2), 0);
    let sent = node.send(7, &listing(-1));
    node.advance(5);
    assert_eq!(offset(&mut node, sent), Some(0), "a stalled disk delays the response for a limited time");
    let sent = node.send(7, &listing(-1));
    assert_eq!(offset(&mut node, sent), None);
    node.release();
    assert_eq!(offset(&mut node, sent), Some(1));
}

#[test]
fn older_consumers_skip_a_batch_whose_remaining_records_they_have_read() {
    let mut node = node_with(&[COMPACT, SHORT_SEGMENTS]);
    let timestamp = node.now.wall.0;
    let mut thinned = batch(-1, 1, 10, &[timestamp; 2]);
    thinned.push(&RecordFields { timestamp, key: Some(&[2]), ..Default::default() });
    assert_eq!(produce(&mut node, zstd(thinned)), ErrorCode::None);
    write(&mut node, [2], 10);
    close(&mut node, 3);
    // Of the offsets 0 to 2, only 1 is left.
    for (offset, base_offset) in [(0, 0), (1, 0), (2, 3)] {
        let response = node.call(11, &fetch(offset, 1, 0));
        let Some(Records::Bytes(bytes)) = &response.responses[0].partitions[0].records else {
            panic!("{response:?}")
        };
        assert_eq!(BatchHeader::decode(bytes).unwrap().base_offset, base_offset, "{offset}");
    }
}

#[test]
fn a_compaction_that_a_slow_flush_held_back_runs_without_a_further_write() {
    let mut node = node_with(&[COMPACT, SHORT_SEGMENTS]);
    node.hold = Hold::Flushes;
    write(&mut node, [1; 10], 10);
    close(&mut node, 2);
    node.release();
    assert_eq!(records(&mut node), 11);
    node.advance(CLEANER_ROUND);
    assert_eq!(records(&mut node), 2);
}
