//! Restarts without a reboot after a failed flush, and file systems on which syncfs is not enough.

use super::*;
use crate::dir::{JournalPlan, OpenDirError};
use crate::disk::{Fault, Operation};
use base::Rng;
use base::plant::{Bug, arm};

/// More than are flushed one by one where syncfs is reliable, and more than stay open.
const MANY: i32 = 30;

fn open_all(dir: &Arc<LogDir>, count: i32) -> Vec<Log> {
    let open = |index| {
        let name = PartitionName::new("t", PartitionIndex(index)).unwrap();
        Log::create_unsettled(dir, &name, TOPIC, LogConfig::default(), at(0)).unwrap()
    };
    dir.settle((0..count).map(open).collect()).into_iter().map(Result::unwrap).collect()
}

fn append_to_all(logs: &mut [Log]) {
    logs.iter_mut().for_each(|log| _ = append(log, &plain(1)).unwrap());
}

fn flush_all(logs: &mut [Log]) {
    let jobs = logs.iter_mut().map(|log| log.flush_job().unwrap()).collect();
    let outcomes = logs[0].dir().flush_round(jobs).unwrap();
    logs.iter_mut().zip(&outcomes).for_each(|(log, outcome)| log.flushed_to(outcome));
}

fn after_power_failure(disk: &MemDisk) -> MemDisk {
    disk.crash_clone(&mut Rng::new(1), 0)
}

/// Whether everything that the logs count as flushed can be read after a power failure.
fn are_durable(disk: &MemDisk, logs: &[Log]) -> bool {
    let dir = open_dir(&after_power_failure(disk));
    logs.iter().all(|log| {
        Log::create(&dir, log.name(), TOPIC, LogConfig::default(), at(0)).is_ok_and(|mut found| {
            found.end() >= log.flushed() && read_all(&mut found, EndOffset::ZERO).is_ok()
        })
    })
}

#[track_caller]
fn holds_only_without(bug: Bug, holds: impl Fn() -> bool) {
    assert!(holds());
    arm(Some(bug));
    assert!(!holds(), "planted bug {bug:?} does its harm");
    arm(None);
}

#[test]
fn a_tail_whose_writeback_has_failed_is_not_taken_for_durable() {
    for case in 0..8 {
        let (count, is_new, is_pinned) = (if case & 1 == 0 { 1 } else { MANY }, case & 2 != 0, case & 4 != 0);
        holds_only_without(Bug::B27, || {
            let disk = MemDisk::new();
            if is_pinned {
                disk.ignore_evictions();
            }
            let mut logs = open_all(&open_dir(&disk), count);
            if !is_new {
                append_to_all(&mut logs);
                flush_all(&mut logs);
            }
            append_to_all(&mut logs);
            disk.fail_writeback();
            let disk = disk.restart_clone();
            let mut logs = open_all(&open_dir(&disk), count);
            assert!(is_new || logs.iter().all(|log| log.end() >= EndOffset(1)));
            let are_recovered_ones_durable = are_durable(&disk, &logs);
            append_to_all(&mut logs);
            flush_all(&mut logs);
            are_recovered_ones_durable && are_durable(&disk, &logs)
        });
    }
}

#[test]
fn a_long_tail_is_written_again_or_else_cut_if_the_disk_refuses_that() {
    for (is_full, end) in [(false, 6), (true, 2)] {
        let disk = MemDisk::new();
        let mut logs = open_all(&open_dir(&disk), 1);
        append_to_all(&mut logs);
        flush_twice(&mut logs[0]);
        let large = batch(BatchMeta::default(), 1, 900_000, 1_000_000, b'x');
        (0..5).for_each(|_| _ = append(&mut logs[0], &large).unwrap());
        disk.fail_writeback();
        let disk = disk.restart_clone();
        let dir = open_dir(&disk);
        if is_full {
            disk.inject(Operation::Write, 0, Fault::NoSpace);
        }
        let logs = open_all(&dir, 1);
        assert_eq!(logs[0].end(), EndOffset(end));
        assert!(are_durable(&disk, &logs));
    }
}

#[test]
fn a_lost_flush_point_does_not_hide_a_later_truncation() {
    holds_only_without(Bug::B29, || {
        let disk = MemDisk::new();
        let mut log = create_with(&disk, small());
        (0..2).for_each(|_| _ = append(&mut log, &plain(1)).unwrap());
        flush_twice(&mut log);
        append(&mut log, &plain(1)).unwrap();
        flush(&mut log);
        disk.inject(Operation::Sync, 0, Fault::LostSync);
        log.dir().flush_round(Vec::new()).unwrap_err();
        let disk = disk.restart_clone();
        disk.remove(crate::names::FENCED).unwrap();
        let mut log = create_with(&disk, small());
        log.truncate_to(EndOffset(1), at(0)).unwrap();
        are_durable(&disk, &[log])
    });
}

#[test]
fn a_device_that_keeps_failing_stays_closed_until_the_reboot() {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    (0..10).for_each(|_| disk.inject(Operation::Sync, 0, Fault::LostSync));
    let jobs = Vec::from_iter(log.flush_job());
    log.dir().flush_round(jobs).unwrap_err();
    disk.fail_writeback();
    assert_eq!(LogDir::open(Arc::new(disk.restart_clone()), "boot").err(), Some(OpenDirError::Fenced));
    // The marker has its name and not its content.
    LogDir::open(Arc::new(disk.crash_clone(&mut Rng::new(1), 100)), "next boot").unwrap();
}

#[test]
fn rounds_drains_replays_and_recovery_flush_each_file_where_syncfs_is_not_enough() {
    for step in ["round", "drain", "replay", "recovery"] {
        holds_only_without(Bug::B28, || {
            let mut disk = MemDisk::new();
            let mut logs = open_all(&open_dir(&disk), MANY);
            append_to_all(&mut logs);
            flush_all(&mut logs);
            disk.ignore_sync_fs();
            if matches!(step, "drain" | "replay") {
                logs[0]
                    .dir()
                    .use_journal(JournalPlan { sizes: crate::dir::JournalSizes::tiny(64 << 10), stamp: 1 });
            }
            append_to_all(&mut logs);
            if step != "recovery" {
                flush_all(&mut logs);
            }
            match step {
                "drain" => while !logs[0].dir().tidy(&Track::default()).unwrap() {},
                "replay" => {
                    disk = after_power_failure(&disk);
                    open_dir(&disk);
                }
                "recovery" => {
                    disk = disk.restart_clone();
                    logs = open_all(&open_dir(&disk), MANY);
                }
                _ => {}
            }
            are_durable(&disk, &logs)
        });
    }
}

#[test]
fn a_failed_writeback_is_noticed_before_its_file_is_closed_where_syncfs_is_not_enough() {
    holds_only_without(Bug::B28, || {
        let disk = MemDisk::new();
        disk.ignore_sync_fs();
        let mut logs = open_all(&open_dir(&disk), MANY);
        append_to_all(&mut logs[..1]);
        disk.fail_writeback();
        (0..3).for_each(|_| append_to_all(&mut logs[1..]));
        assert!(disk.open_files() <= 3 * OPEN_MAX);
        let jobs = Vec::from_iter(logs[0].flush_job());
        logs[0].dir().flush_round(jobs).is_err()
    });
}

#[test]
fn the_removal_of_a_new_segment_is_noticed_after_a_crash() {
    for segments in [1, 2] {
        holds_only_without(Bug::I17, || {
            let disk = MemDisk::new();
            let mut log = create_with(&disk, small());
            while log.end() == EndOffset::ZERO || log.segments() < segments {
                flush_twice(&mut log);
                append(&mut log, &plain(30)).unwrap();
            }
            flush(&mut log);
            let disk = disk.restart_clone();
            disk.remove(&format!("t-0/{:020}.log", log.active_base().0)).unwrap();
            matches!(open_with(&disk, small()), Err(OpenLogError::Damaged(_)))
        });
    }
}

#[test]
fn the_loss_of_the_last_acknowledged_batch_is_noticed_after_a_crash() {
    holds_only_without(Bug::I17, || {
        let disk = MemDisk::new();
        let mut log = create_with(&disk, small());
        append(&mut log, &plain(3)).unwrap();
        flush_twice(&mut log);
        append(&mut log, &plain(2)).unwrap();
        flush(&mut log);
        let disk = disk.restart_clone();
        disk.remove("t-0/00000000000000000000.log").unwrap();
        matches!(
            open_with(&disk, small()),
            Err(OpenLogError::Damaged(LogDamage::Short { flushed: EndOffset(5), .. }))
        )
    });
}
