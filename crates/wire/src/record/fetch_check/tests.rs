use super::*;
use crate::record::{BatchBuilder, BatchMeta, RecordFields};
use alloc::vec::Vec;
use base::plant::{Bug, assert_caught};

/// Its records have their offsets as timestamps.
fn batch(base_offset: i64, records: i64) -> Vec<u8> {
    let mut batch = BatchBuilder::new(BatchMeta { base_offset, ..BatchMeta::default() });
    (0..records)
        .for_each(|at| batch.push(&RecordFields { timestamp: base_offset + at, ..RecordFields::default() }));
    batch.finish()
}

fn header(batch: &[u8]) -> BatchHeader {
    BatchHeader::decode(batch).unwrap()
}

/// Reads up to `end`, or to the first error. Returns the offset and the timestamp of each batch, and whether it has failed.
fn consume(end: i64, fetch: impl Fn(i64) -> Vec<u8>) -> (Vec<(i64, i64)>, bool) {
    let (mut check, mut from, mut read) = (FetchCheck::default(), EndOffset::ZERO, Vec::new());
    for _ in 0..100 {
        if from.0 >= end {
            return (read, false);
        }
        let bytes = fetch(check.fetch_offset(from).0);
        let Ok(length) = check.usable(&bytes, from, EndOffset(end)) else { return (read, true) };
        for batch in parse_batches(&bytes[..length]).map(|batch| *batch.unwrap().header()) {
            read.push((batch.base_offset, batch.base_timestamp));
            from = batch.end_offset();
        }
    }
    panic!("no progress at {from}");
}

/// Responds as Kafka does: from one segment of three batches, which it finds by the offset in its name.
fn kafka(batches: &[Vec<u8>], bases: &[i64], offset: i64, most: usize) -> Vec<u8> {
    let first = bases.iter().step_by(3).rposition(|base| *base <= offset).unwrap_or(0);
    let rest = batches.chunks(3).skip(first).map(|segment| {
        let wanted = segment.iter().skip_while(|batch| header(batch).last_offset().0 < offset);
        Vec::from_iter(wanted.take(most).flatten().copied())
    });
    { rest }.find(|bytes| !bytes.is_empty()).unwrap_or_default()
}

#[test]
fn no_batch_of_a_corrupt_kafka_log_is_shifted_or_skipped() {
    for (records, index, bit) in
        [1, 10].into_iter().flat_map(|it| (0..9).flat_map(move |at| (0..9).map(move |bit| (it, at, bit))))
    {
        let bases = Vec::from_iter((0..9).map(|at| at * records));
        if index % 3 == 0 && (bases[index] ^ 1 << bit) + records <= bases[index] {
            // No response has this batch, so it cannot be told from a compacted one.
            continue;
        }
        let mut batches = Vec::from_iter(bases.iter().map(|base| batch(*base, records)));
        batches[index][..8].copy_from_slice(&(bases[index] ^ 1 << bit).to_be_bytes());
        let (read, has_failed) = consume(9 * records, |offset| kafka(&batches, &bases, offset, 3));
        let right = Vec::from_iter(bases.iter().map(|base| (*base, *base)));
        assert!(
            has_failed && right.starts_with(&read),
            "{records} records, batch {index}, bit {bit}: {read:?}"
        );
    }
}

#[test]
fn without_the_probe_the_last_batch_of_a_segment_would_be_shifted() {
    assert_caught(Bug::B45, no_batch_of_a_corrupt_kafka_log_is_shifted_or_skipped);
}

#[test]
fn a_compacted_log_is_read_whole() {
    let bases = [5, 20, 40, 60, 70, 95, 200];
    let (batches, right) = (bases.map(|base| batch(base, 10)), bases.map(|base| (base, base)).to_vec());
    for most in 1..=3 {
        assert_eq!(consume(210, |offset| kafka(&batches, &bases, offset, most)), (right.clone(), false));
    }
}

#[test]
fn a_broker_may_merge_split_and_skip_batches() {
    let merges = |offset| batch(0, if offset == 0 { 10 } else { 20 });
    assert_eq!(consume(20, merges), (alloc::vec![(0, 0), (0, 0)], false));
    let splits = |offset: i64| batch(offset.max(5), 20 - offset.max(5));
    assert_eq!(consume(20, splits), (alloc::vec![(5, 5)], false));
    let skips = |offset| batch(if offset < 14 { 5 } else { 15 }, 10);
    assert_eq!(consume(25, skips), (alloc::vec![(5, 5), (15, 15)], false));
}

#[test]
fn a_probe_outlasts_empty_responses_but_no_seek_or_truncation() {
    let (mut check, from) = (FetchCheck::default(), EndOffset::ZERO);
    assert_eq!(check.usable(&batch(5, 10), from, EndOffset(15)), Ok(0));
    assert_eq!(check.usable(&[], from, EndOffset(15)), Ok(0));
    assert_eq!([from, EndOffset(1)].map(|from| check.fetch_offset(from).0), [14, 1]);
    assert_eq!((check.usable(&[], from, EndOffset(14)), check.fetch_offset(from)), (Ok(0), from));
}

#[test]
fn a_change_of_the_leader_epoch_counts_only_with_the_next_batch() {
    let used = |epochs: &[i32]| {
        let in_epoch = |(base, epoch): (i64, &i32)| {
            let mut batch = batch(base, 1);
            batch[12..16].copy_from_slice(&epoch.to_be_bytes());
            batch
        };
        let bytes = Vec::from_iter((0..).zip(epochs).flat_map(in_epoch));
        SoundOffsets::of(&bytes, EndOffset::ZERO).length / batch(0, 1).len()
    };
    assert_eq!([used(&[9]), used(&[4, 5, 5]), used(&[4, 5, 6, 6])], [1, 3, 4]);
    assert_eq!([used(&[4, 9]), used(&[4, 9, 4]), used(&[4, 0, 4]), used(&[9, 4, 4])], [1; 4]);
}

#[test]
fn the_probe_of_an_overlap_begins_there_also_after_an_election() {
    let mut batches = [batch(0, 3), batch(3, 3), batch(5, 1)];
    batches[1..].iter_mut().for_each(|batch| batch[12..16].copy_from_slice(&7_i32.to_be_bytes()));
    let (mut check, from, end) = (FetchCheck::default(), EndOffset(3), EndOffset(7));
    assert_eq!(check.usable(&batches.concat(), EndOffset::ZERO, end), Ok(batches[0].len()));
    assert_eq!((check.usable(&batches[1..].concat(), from, end), check.fetch_offset(from).0), (Ok(0), 6));
}
