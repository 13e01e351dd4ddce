//! More logs are written than the process may open files.

use super::*;
use crate::disk::{Fault, Operation};
use base::plant::{Bug, arm};

/// Logs with a flushed record each.
fn logs(dir: &Arc<LogDir>, count: i32) -> Vec<Log> {
    let create = |index| {
        let name = PartitionName::new("t", PartitionIndex(index)).unwrap();
        let mut log = Log::create(dir, &name, TOPIC, small(), at(0)).unwrap();
        append(&mut log, &plain(1)).unwrap();
        flush_twice(&mut log);
        log
    };
    (0..count).map(create).collect()
}

#[test]
fn appends_and_rolls_need_no_flush_to_free_descriptors() {
    let disk = MemDisk::new();
    let dir = open_dir(&disk);
    disk.set_open_files_max(Some(3 * OPEN_MAX));
    let mut logs = logs(&dir, 50);
    for _ in 0..10 {
        logs.iter_mut().for_each(|log| _ = append(log, &plain(20)).unwrap());
    }
    assert!(logs[0].segments() > 2);
    flush(&mut logs[0]);
    let after = disk.crash_clone(&mut base::Rng::new(1), 0);
    assert_eq!(open_with(&after, small()).unwrap().0.end(), EndOffset(201));
}

#[test]
fn a_failed_write_of_a_closed_file_fences_the_directory() {
    assert!(is_failed_writeback_noticed());
    arm(Some(Bug::B26));
    assert!(!is_failed_writeback_noticed(), "planted bug B26 does its harm");
    arm(None);
}

fn is_failed_writeback_noticed() -> bool {
    let disk = MemDisk::new();
    let dir = open_dir(&disk);
    let mut logs = logs(&dir, 50);
    logs.iter_mut().for_each(|log| _ = append(log, &plain(1)).unwrap());
    // The kernel fails to write the first segment and drops its inode. Only the file system remembers the error.
    disk.inject(Operation::Sync, 0, Fault::LostSync);
    disk.open("t-0/00000000000000000000.log", OpenMode::Read).unwrap().sync_data().unwrap_err();
    disk.inject(Operation::SyncFs, 0, Fault::Io);
    dir.flush_round(logs[0].flush_job().into_iter().collect()).is_err() && dir.fenced().is_some()
}
