//! Logs with batches whose max timestamp is −1.

use super::*;
use base::Rng;

fn write(log: &mut Log, timestamps: &[i64], bytes: usize, is_untimed: bool) {
    let mut builder = BatchBuilder::new(BatchMeta::default());
    for &timestamp in timestamps {
        builder.push(&RecordFields { timestamp, value: Some(&vec![0; bytes]), ..RecordFields::default() });
    }
    if is_untimed {
        builder.set_max_timestamp(-1);
    }
    append(log, &builder.finish()).unwrap();
}

fn reopen(disk: &MemDisk, mut log: Log) -> Log {
    flush_twice(&mut log);
    checkpoint(&mut log);
    flush_twice(&mut log);
    let config = log.config().clone();
    drop(log);
    open_with(disk, config).unwrap().0
}

fn scan(log: &mut Log, query: TimeQuery) {
    while let Some(scan) = log.time_scan(query, EndOffset::ZERO).unwrap() {
        log.times_scanned(scan.run(&NoCodec).unwrap());
    }
}

/// `times` has the timestamp of each offset.
fn check_lookups(log: &mut Log, times: &[i64]) {
    let start = log.start().0;
    let readable = || (0..).zip(times).filter(|(offset, _)| *offset >= start);
    let first_at = |target| readable().find(|(_, time)| **time >= target).map(|(offset, _)| offset);
    for target in times.iter().step_by(3).flat_map(|time| [*time, time + 1]) {
        let found = log.find_time(Timestamp(target), &NoCodec).unwrap();
        assert_eq!(found.map(|hit| hit.offset.0), first_at(target), "{target}");
    }
    let newest = readable().map(|(_, time)| *time).max();
    assert_eq!(log.find_latest_time(&NoCodec).unwrap().map(|hit| hit.offset.0), newest.and_then(first_at));
}

#[test]
fn lookups_find_untimed_batches_after_restarts_truncations_and_deletions() {
    for seed in base::seeds(40) {
        let (disk, mut rng, mut times) = (MemDisk::new(), Rng::new(seed), Vec::new());
        let mut log = create_with(&disk, small());
        for _ in 0..6 {
            for _ in 0..15 {
                let batch = [(); 3].map(|()| rng.below(1_000).cast_signed());
                write(&mut log, &batch, 20, rng.chance(1 + seed % 4, 4));
                times.extend(batch);
            }
            check_lookups(&mut log, &times);
            let end = log.end();
            match rng.below(3) {
                0 => log = reopen(&disk, log),
                1 => _ = log.truncate_to(EndOffset(end.0 - 9), at(0)).unwrap(),
                _ => _ = log.delete_records(EndOffset(end.0 - 20), end).unwrap().unwrap().run().unwrap(),
            }
            times.truncate(usize::try_from(log.end().0).unwrap());
            scan(&mut log, TimeQuery::Lookup(Timestamp(900)));
        }
    }
}

#[test]
fn lookups_find_untimed_batches_anywhere_in_a_large_segment() {
    for untimed in [0..40, 0..10, 15..25, 30..40] {
        let disk = MemDisk::new();
        let mut log = create_with(&disk, LogConfig::default());
        let times: Vec<i64> = (0..40).collect();
        times.iter().for_each(|time| write(&mut log, &[*time], 100_000, untimed.contains(time)));
        log.roll(at(0)).unwrap();
        check_lookups(&mut reopen(&disk, log), &times);
    }
}

#[test]
fn retention_keeps_a_segment_whose_young_records_are_untimed() {
    let disk = MemDisk::new();
    disk.set_clock(at(9_000).wall);
    let mut log = create_with(&disk, LogConfig { retention_time: Some(Span::from_secs(5)), ..small() });
    write(&mut log, &[at(0).wall.0], 20, false);
    write(&mut log, &[at(9_000).wall.0], 20, true);
    log.roll(at(9_000)).unwrap();
    let mut log = reopen(&disk, log);
    for (now, is_deleted) in [(14_000, false), (14_001, true)] {
        scan(&mut log, TimeQuery::Expiry(at(now - 5_000).wall));
        assert_eq!(log.plan_retention(log.end(), at(now)).unwrap().is_some(), is_deleted);
    }
}
