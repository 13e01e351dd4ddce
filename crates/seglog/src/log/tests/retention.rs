use super::super::retention::{Candidate, Limits, believable, may_delete};
use super::*;
use crate::disk::{Fault, Operation};
use base::Rng;

const HOUR: i64 = 3_600_000;

fn candidate(end: i64, bytes: u64, youngest: i64) -> Candidate {
    Candidate { end, bytes, youngest: Timestamp(youngest), arrived: Timestamp::NONE, is_active: false }
}

fn limits(time: Option<u64>, bytes: Option<u64>, now: i64) -> Limits {
    let time = time.map(Span::from_millis);
    Limits { time, counts_arrival: true, bytes, start: 0, high_watermark: 1_000, now: Timestamp(now) }
}

#[test]
fn the_predicate_at_its_edges() {
    let old = |age, limit| may_delete(&candidate(10, 5, 0), 5, &limits(Some(limit), None, age));
    assert_eq!([old(99, 100), old(100, 100), old(101, 100)], [false, false, true]);
    assert!(!old(0, 0));
    assert!(old(1, 0));
    assert!(!old(-50, 0), "a clock that went back deletes nothing");

    let large = |total, limit| may_delete(&candidate(10, 40, 0), total, &limits(None, Some(limit), 0));
    assert_eq!([large(139, 100), large(140, 100), large(141, 100)], [false, true, true]);
    assert!(large(40, 0), "nothing is to be kept");

    let started = |start| may_delete(&candidate(10, 5, 0), 5, &Limits { start, ..limits(None, None, 0) });
    assert_eq!([started(9), started(10), started(11)], [false, true, true]);

    let all = |high_watermark| {
        let limits = Limits { high_watermark, start: 50, ..limits(Some(0), Some(0), 500) };
        may_delete(&candidate(10, 5, 0), 5, &limits)
    };
    assert_eq!([all(9), all(10)], [false, true], "nothing that is not committed goes");
    let empty = Candidate { is_active: true, bytes: 0, ..candidate(10, 0, 0) };
    assert!(!may_delete(&empty, 0, &limits(Some(0), Some(0), 500)));
}

#[test]
fn timestamps_are_believed_within_reason() {
    let modified = Timestamp(10 * HOUR);
    for (latest, believed) in [
        (5 * HOUR, 5 * HOUR),
        (0, 0),
        (11 * HOUR, 11 * HOUR),
        (11 * HOUR + 1, 10 * HOUR),
        (i64::MAX, 10 * HOUR),
        (-1, 10 * HOUR),
        (i64::MIN, 10 * HOUR),
    ] {
        assert_eq!(believable(latest, modified), Timestamp(believed), "{latest}");
    }
}

#[test]
fn only_segments_beyond_a_limit_are_deleted() {
    for seed in base::seeds(300) {
        let mut rng = Rng::new(seed);
        let disk = MemDisk::new();
        let config = LogConfig {
            retention_time: rng.chance(1, 2).then(|| Span::from_millis(rng.below(400))),
            retention_bytes: rng.chance(1, 2).then(|| rng.below(6_000)),
            deletes: rng.chance(5, 6),
            ..small()
        };
        let mut log = create_with(&disk, config.clone());
        flush_twice(&mut log);
        for k in 0..i64::try_from(rng.below(60)).unwrap() {
            let jitter = i64::try_from(rng.below(30)).unwrap();
            append(&mut log, &batch(BatchMeta::default(), 3, 20, 1_000_000 + k * 10 - jitter, b'x')).unwrap();
        }
        let before = read_all(&mut log, EndOffset(0)).unwrap();
        let high = EndOffset(i64::try_from(rng.below(u64::try_from(log.end().0).unwrap() + 1)).unwrap());
        let now = at(rng.below(1_500));
        disk.set_clock(now.wall);
        let end = log.end();
        if let Some(job) = log.plan_retention(high, now).unwrap() {
            job.run().unwrap().run().unwrap();
        }
        assert!(log.start() <= high.max(EndOffset(0)) && log.end() == end, "seed {seed}");
        let (gone, kept): (Vec<&BatchHeader>, Vec<&BatchHeader>) =
            before.iter().partition(|h| h.end_offset() <= log.start());
        let start = log.start();
        assert_eq!(
            bases(&read_all(&mut log, start).unwrap()),
            kept.iter().map(|h| h.base_offset).collect::<Vec<_>>()
        );
        let kept_bytes: u64 = kept.iter().map(|header| header.total_bytes()).sum();
        let youngest_gone = gone.iter().map(|header| header.max_timestamp).max();
        if let Some(youngest) = youngest_gone {
            assert!(config.deletes);
            let by_time =
                config.retention_time.is_some_and(|limit| now.wall.since(Timestamp(youngest)) > limit);
            let by_size = config.retention_bytes.is_some_and(|limit| kept_bytes >= limit);
            assert!(by_time || by_size, "seed {seed}: deleted within the limits");
        }
        assert!(log.plan_retention(high, now).unwrap().is_none(), "seed {seed}: once is enough");
        let crashed = disk.crash_clone(&mut rng, 50);
        let (log, _) = open_with(&crashed, config).unwrap();
        assert!(log.start() >= start.min(log.end()), "seed {seed}: a deleted record came back");
    }
}

#[test]
fn a_whole_log_may_expire_and_goes_on() {
    let disk = MemDisk::new();
    disk.set_clock(at(0).wall);
    let mut log = create_with(&disk, LogConfig { retention_time: Some(Span::from_millis(10)), ..small() });
    for _ in 0..30 {
        append(&mut log, &plain(3)).unwrap();
    }
    let job = log.plan_retention(EndOffset(90), at(11)).unwrap().unwrap();
    assert_eq!((job.start(), log.start(), log.end()), (EndOffset(90), EndOffset(90), EndOffset(90)));
    job.run().unwrap().run().unwrap();
    assert_eq!(log.segments(), 1);
    append(&mut log, &plain(3)).unwrap();
    assert_eq!(bases(&read_all(&mut log, EndOffset(90)).unwrap()), [90]);
    let logs = files(&disk).into_iter().filter(|name| name.ends_with(".log")).count();
    assert_eq!(logs, 1);
}

#[test]
fn an_index_is_no_reason_to_delete() {
    let disk = MemDisk::new();
    disk.set_clock(at(0).wall);
    let config = LogConfig { retention_time: Some(Span::from_millis(500)), ..small() };
    let mut log = create_with(&disk, config);
    for _ in 0..30 {
        append(&mut log, &plain(3)).unwrap();
    }
    flush_twice(&mut log);
    log.release();
    // The first segment's time index now says that it is older than it is.
    let path = "t-0/00000000000000000000.timeindex";
    assert!(length(&disk, path) >= 12);
    disk.flip_bit(path, length(&disk, path) * 8 - 12 * 8 + 45).unwrap();
    assert!(log.plan_retention(EndOffset(90), at(400)).unwrap().is_none());
    assert!(log.plan_retention(EndOffset(90), at(501)).unwrap().is_some());
}

#[test]
fn records_are_deleted_by_request_and_stay_deleted() {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    for _ in 0..30 {
        append(&mut log, &plain(3)).unwrap();
    }
    let beyond = log.delete_records(EndOffset(61), EndOffset(60)).unwrap_err();
    assert!(matches!(beyond, ReadError::OutOfRange { .. }));
    let job = log.delete_records(EndOffset(50), EndOffset(60)).unwrap().unwrap();
    assert_eq!(log.start(), EndOffset(50));
    job.run().unwrap();
    assert!(log.delete_records(EndOffset(40), EndOffset(60)).unwrap().is_none(), "a start only grows");
    flush_twice(&mut log);
    for survive in [0, 50, 100] {
        let crashed = disk.crash_clone(&mut Rng::new(survive), u8::try_from(survive).unwrap());
        let (mut log, _) = open_with(&crashed, small()).unwrap();
        assert_eq!((log.start(), log.end()), (EndOffset(50), EndOffset(90)));
        assert_eq!(bases(&read_all(&mut log, EndOffset(50)).unwrap())[0], 48);
        assert!(log.read(EndOffset(49), 1, EndOffset(90), true).is_err());
    }
}

#[test]
fn the_size_is_that_of_the_files_and_opens_none() {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    let measured = |log: &mut Log, when: &str| {
        disk.inject(crate::disk::Operation::Open, 0, crate::disk::Fault::Io);
        let size = log.size().unwrap_or_else(|error| panic!("{when}: {error}"));
        disk.clear_faults();
        assert_eq!(Ok(size), bytes_in_files(&disk), "{when}");
        size
    };
    (0..60).for_each(|_| _ = append(&mut log, &plain(3)).unwrap());
    flush_twice(&mut log);
    let full = measured(&mut log, "after rolls");
    log.release();
    assert_eq!(measured(&mut log, "when released"), full);
    drop(log);
    let (mut log, _) = open_with(&disk, small()).unwrap();
    assert_eq!(measured(&mut log, "when opened"), full);
    let job = log.delete_records(EndOffset(50), log.end()).unwrap().unwrap();
    job.run().unwrap().run().unwrap();
    assert!(measured(&mut log, "after a trim") < full);
    log.truncate_to(EndOffset(100), at(0)).unwrap();
    let cut = measured(&mut log, "after a cut");
    log.configure(LogConfig { retention_bytes: Some(cut / 4), ..small() });
    log.plan_retention(log.end(), at(0)).unwrap().unwrap().run().unwrap().run().unwrap();
    let kept = measured(&mut log, "after retention");
    assert!((cut / 4..cut).contains(&kept));
    drop(log);
    let (mut log, _) = open_with(&disk, small()).unwrap();
    assert_eq!(measured(&mut log, "when opened again"), kept);
}

#[test]
fn idle_logs_that_retention_has_emptied_keep_no_files_open() {
    let disk = MemDisk::new();
    let dir = open_dir(&disk);
    let filled = |index| {
        let name = PartitionName::new("t", PartitionIndex(index)).unwrap();
        let config = LogConfig { retention_bytes: Some(0), ..small() };
        let mut log = Log::create(&dir, &name, TOPIC, config, at(0)).unwrap();
        append(&mut log, &plain(1)).unwrap();
        flush(&mut log);
        log
    };
    let mut logs: Vec<Log> = (0..50).map(filled).collect();
    for log in &mut logs {
        log.plan_retention(log.end(), at(1)).unwrap().unwrap().run().unwrap().run().unwrap();
        log.release_deleted(EndOffset(0));
        assert_eq!(log.flush.rolled().count(), 1, "a crash could still bring the segment back");
        log.release_deleted(log.start());
    }
    assert!(disk.open_files() <= 2 * OPEN_MAX, "{}", disk.open_files());
}

fn sequenced(base_sequence: i32) -> Vec<u8> {
    let meta = BatchMeta { producer_id: 9, producer_epoch: 0, base_sequence, ..BatchMeta::default() };
    batch(meta, 1, 1_500, 1_000_000, b'x')
}

/// A flushed log with one batch of an idempotent producer in each segment.
fn segments_of_one_batch(disk: &MemDisk, count: i32) -> Log {
    let mut log = create_with(disk, small());
    for sequence in 0..count {
        append(&mut log, &sequenced(sequence)).unwrap();
    }
    flush_twice(&mut log);
    log
}

fn offsets_of(disk: &MemDisk, suffix: &str) -> Vec<i64> {
    let mut offsets: Vec<i64> =
        files(disk).iter().filter_map(|file| file.strip_suffix(suffix)?.parse().ok()).collect();
    offsets.sort_unstable();
    offsets
}

/// Moves the start while the disk accepts no write.
fn fail_to_delete(disk: &MemDisk, log: &mut Log, start: i64) {
    let job = log.delete_records(EndOffset(start), log.end()).unwrap().unwrap();
    disk.set_open_files_max(Some(0));
    disk.inject(Operation::Write, 0, Fault::NoMemory);
    assert!(job.attempt().unwrap_err().is_retriable());
    disk.clear_faults();
    disk.set_open_files_max(None);
    log.deletion_failed(job);
}

#[test]
fn snapshots_of_deleted_segments_are_not_kept_for_the_next_checkpoint() {
    let disk = MemDisk::new();
    let mut log = segments_of_one_batch(&disk, 20);
    log.delete_records(EndOffset(18), log.end()).unwrap().unwrap().run().unwrap().run().unwrap();
    checkpoint(&mut log);
    assert_eq!(offsets_of(&disk, ".snapshot"), [18, 19, 20]);
}

#[test]
fn retention_completes_a_failed_deletion_with_its_producer_state() {
    let disk = MemDisk::new();
    let mut log = segments_of_one_batch(&disk, 5);
    fail_to_delete(&disk, &mut log, 2);
    fail_to_delete(&disk, &mut log, 3);
    assert_eq!(offsets_of(&disk, ".log"), [0, 1, 2, 3, 4]);
    log.plan_retention(log.end(), at(0)).unwrap().unwrap().run().unwrap().run().unwrap();
    assert_eq!(offsets_of(&disk, ".log"), [3, 4]);
    assert_eq!(offsets_of(&disk, ".snapshot"), [3]);
    assert!(log.plan_retention(log.end(), at(0)).unwrap().is_none());
}

#[test]
fn delete_records_is_durable_when_it_is_repeated_after_a_failure() {
    let disk = MemDisk::new();
    let mut log = segments_of_one_batch(&disk, 5);
    fail_to_delete(&disk, &mut log, 3);
    log.delete_records(EndOffset(3), log.end()).unwrap().unwrap().run().unwrap().run().unwrap();
    assert!(log.delete_records(EndOffset(3), log.end()).unwrap().is_none());
    let (log, _) = open_with(&disk.crash_clone(&mut Rng::new(1), 0), small()).unwrap();
    assert_eq!((log.start(), log.end()), (EndOffset(3), EndOffset(5)));
}

#[test]
fn a_log_that_starts_over_removes_what_a_failed_deletion_has_left() {
    let disk = MemDisk::new();
    let mut log = segments_of_one_batch(&disk, 5);
    fail_to_delete(&disk, &mut log, 3);
    log.start_over_at(EndOffset(1), at(0)).unwrap();
    assert_eq!(offsets_of(&disk, ".log"), [1]);
    assert!(log.plan_retention(log.end(), at(0)).unwrap().is_none());
}

#[test]
fn a_deletion_that_fails_after_the_log_has_started_over_spares_its_new_segments() {
    let disk = MemDisk::new();
    let mut log = segments_of_one_batch(&disk, 5);
    let job = log.delete_records(EndOffset(3), log.end()).unwrap().unwrap();
    log.start_over_at(EndOffset(2), at(0)).unwrap();
    log.deletion_failed(job);
    log.plan_retention(log.end(), at(0)).unwrap().unwrap().run().unwrap().run().unwrap();
    assert_eq!(offsets_of(&disk, ".log"), [2]);
    assert_eq!(offsets_of(&disk, ".snapshot"), []);
}

#[test]
fn a_purge_that_lacks_memory_is_repeated() {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    (0..10).for_each(|_| _ = append(&mut log, &plain(20)).unwrap());
    let end = log.end();
    let deletion = log.delete_records(end, end).unwrap().unwrap();
    deletion.run().unwrap().run_after(Span::from_secs(1)).unwrap();
    let has_deleted = || files(&disk).iter().any(|name| name.ends_with(".deleted"));
    log.dir().purge_segments(at(0).mono).unwrap();
    disk.inject(Operation::Remove, 0, Fault::NoMemory);
    log.dir().purge_segments(at(1_000).mono).unwrap();
    assert!(has_deleted());
    log.dir().purge_segments(at(2_000).mono).unwrap();
    assert!(!has_deleted());
}

#[test]
fn snapshots_do_not_pile_up_in_a_log_that_is_never_flushed() {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    for base_sequence in 0..100 {
        let meta = BatchMeta { producer_id: 4, producer_epoch: 0, base_sequence, ..BatchMeta::default() };
        append(&mut log, &batch(meta, 1, 300, 5, b'x')).unwrap();
        log.delete_records(log.end(), log.end()).unwrap().unwrap().run().unwrap().run().unwrap();
    }
    assert_eq!(log.flushed(), EndOffset::ZERO);
    assert_eq!(files(&disk).iter().filter(|name| name.ends_with(".snapshot")).count(), 1);
}

#[test]
fn a_new_log_does_not_inherit_the_cleaner_checkpoint_of_its_name() {
    let disk = MemDisk::new();
    LogDir::open(Arc::new(disk.clone()), "boot").unwrap().note_cleaned(&name(), EndOffset(5)).unwrap();
    let mut log = create_with(&disk, small());
    append(&mut log, &plain(9)).unwrap();
    flush_twice(&mut log);
    drop(log);
    assert_eq!(open_with(&disk, small()).unwrap().0.cleaned_to(), EndOffset::ZERO);
}

#[test]
fn without_the_rule_new_records_would_count_as_compacted() {
    base::plant::assert_caught(
        base::plant::Bug::E5,
        a_new_log_does_not_inherit_the_cleaner_checkpoint_of_its_name,
    );
}
