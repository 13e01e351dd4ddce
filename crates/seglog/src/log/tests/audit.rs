//! Aborted records stay hidden without their transaction indexes.

use super::transactions::{aborted_log, consume, open};
use super::*;
use base::Rng;
use wire::record::{EndTxn, EndTxnMarker};

fn remove_all(disk: &MemDisk, suffix: &str) {
    let found = Vec::from_iter(files(disk).into_iter().filter(|name| name.ends_with(suffix)));
    assert!(!found.is_empty(), "{suffix}");
    found.iter().for_each(|file| disk.remove(&format!("t-0/{file}")).unwrap());
}

fn committed_from(log: &mut Log, from: i64) -> Vec<i64> {
    consume(log, EndOffset(from), log.end(), 700)
}

fn begin(log: &mut Log, producer_id: i64) -> i64 {
    let meta = BatchMeta {
        producer_id,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BatchMeta::default()
    };
    append(log, &batch(meta, 2, 30, 5, b'x')).unwrap().base.0
}

fn end(log: &mut Log, producer: i64, end: EndTxn) {
    let bytes = EndTxnMarker { end, coordinator_epoch: 0 }.batch(producer, 1, at(0).wall);
    let origin = Origin::Marker { transaction_version: 2 };
    log.append(&CheckedBatches::from_broker(&bytes).unwrap(), origin, LeaderEpoch(3), at(0)).unwrap();
}

fn fill(log: &mut Log, batches: usize) -> Vec<i64> {
    (0..batches).map(|_| append(log, &plain(1)).unwrap().base.0).collect()
}

fn close(mut log: Log) {
    checkpoint(&mut log);
    flush_twice(&mut log);
}

#[test]
fn aborted_records_stay_hidden_after_indexes_are_removed() {
    for suffix in ["index", ".txnindex", "0000.txnindex"] {
        let (disk, committed) = aborted_log();
        for _ in 0..2 {
            remove_all(&disk, suffix);
            (0..2).for_each(|_| assert_eq!(committed_from(&mut open(&disk), 0), committed, "{suffix}"));
        }
    }
}

#[test]
fn without_the_rule_aborted_records_would_appear() {
    base::plant::assert_caught(base::plant::Bug::B30, aborted_records_stay_hidden_after_indexes_are_removed);
}

#[test]
fn aborted_records_stay_hidden_after_the_indexes_of_an_open_log_are_removed() {
    for batches in [1, 40] {
        let (disk, mut committed) = aborted_log();
        let mut log = open(&disk);
        ["index", ".snapshot"].iter().for_each(|suffix| remove_all(&disk, suffix));
        committed.extend(fill(&mut log, batches));
        close(log);
        assert_eq!(committed_from(&mut open(&disk), 0), committed);
    }
}

/// The restarts between the writes leave indexes that have only the later aborts of their segment.
#[test]
fn readers_at_any_offset_skip_overlapping_transactions_whose_indexes_are_lost() {
    let mut rng = Rng::new(base::seed(1));
    for _ in 0..20 {
        let (disk, mut committed, mut pending) = (MemDisk::new(), Vec::new(), Vec::new());
        let mut log = create_with(&disk, small());
        for producer in 0..=100 {
            pending.push((producer, begin(&mut log, producer)));
            committed.extend(fill(&mut log, 1));
            for (producer, first) in pending.extract_if(.., |_| producer == 100 || rng.chance(1, 8)) {
                let commits = producer % 3 == 0;
                end(&mut log, producer, if commits { EndTxn::Commit } else { EndTxn::Abort });
                committed.extend(commits.then_some(first));
            }
            if producer % 25 == 0 {
                close(log);
                for file in files(&disk).iter().filter(|name| name.ends_with(".txnindex") && rng.chance(1, 2))
                {
                    disk.remove(&format!("t-0/{file}")).unwrap();
                }
                log = open(&disk);
            }
        }
        committed.sort_unstable();
        for _ in 0..20 {
            let wanted = &committed[usize::try_from(rng.below(committed.len() as u64 - 11)).unwrap()..][..11];
            let to = EndOffset(wanted[10]);
            assert_eq!(consume(&mut log, EndOffset(wanted[0]), to, 700), wanted[..10]);
        }
        assert_eq!(committed_from(&mut log, 0), committed);
    }
}

#[test]
fn a_transaction_whose_marker_is_in_a_missing_segment_fails_the_read() {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    let (before, first) = (fill(&mut log, 3), EndOffset(begin(&mut log, 1)));
    fill(&mut log, 100);
    end(&mut log, 1, EndTxn::Abort);
    let (lost, after) = (log.active.base, fill(&mut log, 100));
    close(log);
    remove_all(&disk, &format!("{lost:020}.log"));
    let mut log = open(&disk);
    let failure = (0..100).find_map(|_| log.audit_step(first).err());
    assert!(matches!(failure, Some(ReadError::Damaged(_))), "{failure:?}");
    assert_eq!(consume(&mut log, EndOffset(0), first, 700), before);
    assert_eq!(committed_from(&mut log, after[90]), after[90..]);
}

#[test]
fn only_a_log_that_is_known_to_have_no_transactions_needs_no_audit() {
    for history in
        ["plain", "written by an earlier release", "transactional", "transactional after the flush point"]
    {
        let disk = MemDisk::new();
        let mut log = create_with(&disk, small());
        fill(&mut log, 3);
        flush_twice(&mut log);
        if history.starts_with("transactional") {
            begin(&mut log, 1);
            end(&mut log, 1, EndTxn::Abort);
            checkpoint(&mut log);
        }
        if history == "transactional" {
            flush_twice(&mut log);
        } else if history == "written by an earlier release" {
            let point = crate::dir::FlushPoint { no_transactions: false, no_producers: true, ..log.point() };
            log.dir.take_over(log.key, Some(point)).unwrap();
        }
        drop(log);
        for _ in 0..2 {
            let log = open(&disk);
            assert_eq!(log.audit_look_up(EndOffset(0)).is_none(), history == "plain", "{history}");
            close(log);
        }
    }
}
