//! Small appends that are durable only in the journal.

use super::*;
use crate::dir::{FlushKind, FlushThreads, JournalFault, JournalPlan, JournalSizes, OpenDirError};
use crate::disk::{Fault, Operation, RealDisk};
use crate::durable::{read_small, unseal, write_small};
use crate::stopped::StoppedDir;
use crate::text::DirIdentity;
use base::Rng;
use base::plant::{Bug, arm, assert_caught};
use std::sync::atomic::{AtomicUsize, Ordering};

const SEGMENT: &str = "t-0/00000000000000000000.log";

/// Partitions with one batch in their segments, in a directory that uses a journal from now on.
fn logs(disk: &MemDisk, count: i32) -> Vec<Log> {
    logs_on(Arc::new(disk.clone()), count, JournalSizes::tiny(32 << 10))
}

fn logs_on(disk: Arc<dyn Disk>, count: i32, sizes: JournalSizes) -> Vec<Log> {
    let dir = LogDir::open(disk, "boot").unwrap();
    dir.write_identity(&DirIdentity { cluster_id: "c".into(), node_id: 1, directory_id: Uuid([1; 16]) })
        .unwrap();
    dir.use_journal(JournalPlan { sizes, stamp: 7 });
    let create = |index| Log::create(&dir, &partition(index), TOPIC, LogConfig::default(), at(0)).unwrap();
    let mut logs: Vec<Log> = (0..count).map(create).collect();
    round(&mut logs, &plain(1));
    logs
}

fn partition(index: i32) -> PartitionName {
    PartitionName::new("t", PartitionIndex(index)).unwrap()
}

fn round(logs: &mut [Log], bytes: &[u8]) {
    logs.iter_mut().for_each(|log| _ = append(log, bytes).unwrap());
    let jobs = logs.iter_mut().filter_map(Log::flush_job).collect();
    let outcomes = logs[0].dir().flush_round(jobs).unwrap();
    for (log, outcome) in logs.iter_mut().zip(&outcomes) {
        log.flushed_to(outcome);
        assert_eq!(log.flushed(), log.end());
    }
}

fn power_failure(disk: &MemDisk) -> MemDisk {
    disk.crash_clone(&mut Rng::new(0), 0)
}

fn ends(disk: &MemDisk, count: i32) -> Vec<i64> {
    let dir = LogDir::open(Arc::new(disk.clone()), "boot").unwrap();
    let end = |index| {
        let (mut log, _) = Log::open(&dir, &partition(index), TOPIC, LogConfig::default(), at(0)).unwrap();
        read_all(&mut log, EndOffset::ZERO).unwrap();
        log.end().0
    };
    (0..count).map(end).collect()
}

fn flushes(disk: &MemDisk, work: impl FnOnce()) -> u64 {
    for operation in [Operation::Sync, Operation::SyncDir, Operation::SyncFs] {
        disk.set_latency(operation, Span::from_millis(1));
    }
    let _ = disk.take_latency();
    work();
    disk.take_latency().as_millis()
}

#[test]
fn a_round_of_small_appends_is_one_flush_and_survives_a_power_failure() {
    for count in [1, 6, 20] {
        let disk = MemDisk::new();
        let mut logs = logs(&disk, count);
        round(&mut logs, &plain(1));
        assert_eq!(flushes(&disk, || (0..9).for_each(|_| round(&mut logs, &plain(1)))), 9);
        let after = power_failure(&disk);
        assert_eq!(length(&after, SEGMENT), plain(1).len() as u64, "only the journal has the rest");
        assert!(ends(&after, count).iter().all(|end| *end == 11));
        assert!(after.length("journal").is_err());
        assert!(ends(&power_failure(&after), count).iter().all(|end| *end == 11));
    }
}

#[test]
fn nothing_is_lost_when_the_journal_is_reused_or_large_appends_pass_it_by() {
    let disk = MemDisk::new();
    let (mut logs, mut rng) = (logs(&disk, 3), Rng::new(base::seed(1)));
    let _ = base::marks::take();
    for end in 2..200 {
        let bytes = if end % 17 == 0 { 120_000 } else { 200 };
        round(&mut logs, &batch(BatchMeta::default(), 1, bytes, 1_000_000, b'x'));
        assert_eq!(ends(&disk.crash_clone(&mut rng, 50), 3), [end; 3]);
    }
    assert!(base::marks::take().contains_key("journal_filled"));
}

#[test]
fn journaled_records_do_not_return_after_the_log_has_continued_at_its_tier_end() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    (0..3).for_each(|_| round(&mut logs, &plain(1)));
    assert_eq!(
        length(&power_failure(&disk), SEGMENT),
        plain(1).len() as u64,
        "only the journal has the rest"
    );
    logs[0].continue_at(EndOffset(100), (&crate::producer::ProducerStates::default(), None), at(0)).unwrap();
    (0..2).for_each(|_| round(&mut logs, &plain(1)));
    let after = power_failure(&disk);
    let dir = LogDir::open(Arc::new(after.clone()), "boot").unwrap();
    let (log, _) = Log::open(&dir, &partition(0), TOPIC, LogConfig::default(), at(0)).unwrap();
    assert_eq!((log.start().0, log.end().0), (100, 102));
    assert!(after.length(SEGMENT).is_err());
}

#[test]
fn a_log_that_its_tier_has_emptied_keeps_its_start_after_a_crash() {
    let disk = MemDisk::new();
    let mut log = logs(&disk, 1).remove(0);
    let tier_end = log.end();
    log.rely_on(Uuid([2; 16])).unwrap();
    log.roll(at(0)).unwrap();
    let _removal = log.delete_records(tier_end, tier_end).unwrap().unwrap().run().unwrap();
    assert_eq!(power_failure(&disk).length("t-0/00000000000000000001.log").ok(), Some(0));
    for _ in 0..3 {
        append(&mut log, &plain(1)).unwrap();
        log.roll(at(0)).unwrap();
    }
    for seed in 0..100 {
        let dir = LogDir::open(Arc::new(disk.crash_clone(&mut Rng::new(seed), 50)), "boot").unwrap();
        let (log, _) = Log::open(&dir, &partition(0), TOPIC, LogConfig::default(), at(0)).unwrap();
        assert_eq!(log.start(), tier_end, "seed {seed}");
    }
}

/// Unlike [`round`], it leaves the upkeep of the journal to others.
fn small_round(log: &mut Log) {
    append(log, &plain(1)).unwrap();
    assert_eq!(log.flush_need().kind, FlushKind::Tail);
    let jobs = Vec::from_iter(log.flush_job());
    log.flushed_to(&log.dir().flush_on(&Track::of(FlushKind::Tail), jobs).unwrap()[0]);
}

#[test]
fn a_small_append_costs_one_flush_at_each_step_of_the_creation_and_the_drain() {
    let disk = MemDisk::new();
    let (mut log, mut steps) = (logs(&disk, 1).remove(0), Vec::new());
    for end in 2..300 {
        assert_eq!(flushes(&disk, || small_round(&mut log)), 1);
        if log.dir().is_journal_due() {
            steps.push(log.dir().tend_journal(&Track::default()).unwrap());
        }
        assert_eq!(ends(&power_failure(&disk), 1), [end]);
    }
    assert_eq!(steps, [true, false, true]);
}

#[test]
fn without_their_rules_the_journal_would_lose_acknowledged_records() {
    assert_caught(Bug::B36, nothing_is_lost_when_the_journal_is_reused_or_large_appends_pass_it_by);
    assert_caught(Bug::B37, a_small_append_costs_one_flush_at_each_step_of_the_creation_and_the_drain);
}

#[test]
fn a_replay_that_is_interrupted_at_any_point_is_repeated() {
    for count in [2, 13] {
        let disk = MemDisk::new();
        let (mut logs, mut rng) = (logs(&disk, count), Rng::new(base::seed(2)));
        (0..3).for_each(|_| round(&mut logs, &plain(1)));
        for operations in 0.. {
            let after = power_failure(&disk);
            after.fail_from(Some(after.operations() + operations));
            let is_open = LogDir::open(Arc::new(after.clone()), "boot").is_ok();
            assert!(
                ends(&after.crash_clone(&mut rng, 50), count).iter().all(|end| *end == 4),
                "{operations}"
            );
            if is_open {
                break;
            }
        }
    }
}

#[test]
fn a_truncated_batch_does_not_come_back_over_its_successor() {
    assert_eq!(end_after_a_truncation(), 10);
    arm(Some(Bug::B23));
    assert_eq!(end_after_a_truncation(), 2, "planted bug B23 does its harm");
    arm(None);
}

/// A round that began before the truncation ends after it.
fn end_after_a_truncation() -> i64 {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    round(&mut logs, &plain(1));
    append(&mut logs[0], &plain(1)).unwrap();
    let late = logs[0].flush_job().unwrap();
    logs[0].truncate_to(EndOffset(1), at(0)).unwrap();
    append(&mut logs[0], &plain(9)).unwrap();
    let outcomes = logs[0].dir().flush_round(vec![late]).unwrap();
    logs[0].flushed_to(&outcomes[0]);
    flush(&mut logs[0]);
    ends(&power_failure(&disk), 1)[0]
}

#[test]
fn a_deleted_partition_has_all_its_records_in_its_own_files() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    round(&mut logs, &plain(1));
    logs[0].abandon();
    let removal = logs[0].dir().delete_partition(&name(), TOPIC).unwrap();
    disk.sync_dir("").unwrap();
    let segment = SEGMENT.replace("t-0", removal.path());
    assert_eq!(length(&power_failure(&disk), &segment), 2 * plain(1).len() as u64);
}

#[test]
fn the_files_of_another_topic_are_left_alone() {
    let disk = MemDisk::new();
    round(&mut logs(&disk, 1), &plain(1));
    let after = power_failure(&disk);
    let other = crate::text::encode_partition_metadata(TopicId(Uuid([6; 16])));
    write_small(&after, "t-0/partition.metadata", other.as_bytes()).unwrap();
    drop(open_dir(&after));
    assert_eq!(length(&after, SEGMENT), plain(1).len() as u64);
}

#[test]
fn an_idle_journal_is_drained_and_a_closed_directory_has_none() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    round(&mut logs, &plain(1));
    let dir = Arc::clone(logs[0].dir());
    assert_eq!([dir.tidy(&Track::default()), dir.tidy(&Track::default())], [Ok(false), Ok(true)]);
    assert_eq!(length(&power_failure(&disk), SEGMENT), 2 * plain(1).len() as u64);
    round(&mut logs, &plain(1));
    dir.close(&crate::text::Offsets::new(), &crate::text::Offsets::new(), 1).unwrap();
    let after = power_failure(&disk);
    assert!(after.length("journal").is_err());
    assert_eq!(length(&after, SEGMENT), 3 * plain(1).len() as u64);
}

#[test]
fn a_directory_gets_the_new_format_only_with_its_first_journal() {
    let disk = MemDisk::new();
    let format = || unseal(*b"OTLD", &read_small(&disk, "ottla-format").unwrap().unwrap()).unwrap().0;
    let mut logs = logs(&disk, 1);
    assert_eq!(format(), 1);
    round(&mut logs, &plain(1));
    assert_eq!(format(), 2);
}

#[test]
fn without_room_for_the_journal_segments_are_flushed() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    disk.set_capacity(Some(disk.space().unwrap().total - disk.space().unwrap().free + 2_000));
    round(&mut logs, &plain(1));
    assert!(disk.length("journal").is_err() && disk.length("journal.tmp").is_err());
    disk.set_capacity(None);
    round(&mut logs, &plain(1));
    assert_eq!(logs[0].dir().tidy(&Track::default()), Ok(false));
    // The block, and then the new stamp that the truncation needs.
    append(&mut logs[0], &plain(1)).unwrap();
    disk.inject(Operation::Write, 0, Fault::NoSpace);
    flush(&mut logs[0]);
    assert_eq!(ends(&power_failure(&disk), 1), [4]);
    disk.inject(Operation::Write, 1, Fault::NoSpace);
    logs[0].truncate_to(EndOffset(2), at(0)).unwrap();
    assert!(disk.length("journal").is_err());
    assert_eq!(ends(&power_failure(&disk), 1), [2]);
}

#[test]
fn a_failed_flush_of_a_segment_fences_the_directory_and_keeps_the_journal() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    round(&mut logs, &plain(1));
    assert_eq!(logs[0].dir().tidy(&Track::default()), Ok(false));
    disk.inject(Operation::Sync, 0, Fault::LostSync);
    assert!(logs[0].dir().tidy(&Track::default()).is_err());
    let after = power_failure(&disk);
    assert_eq!(LogDir::open(Arc::new(disk.restart_clone()), "boot").err(), Some(OpenDirError::Fenced));
    drop(LogDir::open(Arc::new(after.clone()), "next boot").unwrap());
    assert_eq!(ends(&after, 1), [2]);
}

#[test]
fn records_that_a_damaged_journal_has_lost_are_missed() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    round(&mut logs, &plain(1));
    assert_eq!(logs[0].dir().tidy(&Track::default()), Ok(false));
    let after = power_failure(&disk);
    after.flip_bit("journal", (4096 + 100) * 8).unwrap();
    let missing = LogDamage::Short { end: EndOffset(1), flushed: EndOffset(2) };
    assert_eq!(open_with(&after, LogConfig::default()).err(), Some(OpenLogError::Damaged(missing)));
}

fn saved(disk: &MemDisk) -> Vec<JournalFault> {
    JournalFault::saved(disk).unwrap().into_iter().map(|(_, fault)| fault).collect()
}

/// The block of a round with one `plain(1)`.
const BLOCK_BYTES: u64 = 160;

#[test]
fn a_damaged_block_costs_only_its_own_records_and_is_never_silent() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    (0..4).for_each(|_| round(&mut logs, &plain(1)));
    for (byte, is_started) in (0..BLOCK_BYTES).flat_map(|byte| [(byte, false), (byte, true)]) {
        let after = power_failure(&disk);
        after.flip_bit("journal", (4096 + BLOCK_BYTES + byte) * 8).unwrap();
        if is_started {
            assert!(matches!(open_with(&after, LogConfig::default()), Err(OpenLogError::Damaged(_))));
        }
        let mut dir = StoppedDir::open(Arc::new(after.clone())).unwrap();
        assert_eq!(dir.is_journal_damaged(), !is_started);
        let found = dir.verify(&name(), |_| {}).unwrap();
        let lost: Vec<_> = found.losses.iter().map(|loss| (loss.offsets.start, loss.offsets.end)).collect();
        assert_eq!((&found.offsets, lost), (&(0..5), vec![(2, 3)]), "byte {byte}");
        dir.repair(&found).unwrap();
        let repaired = power_failure(&after);
        assert_eq!((ends(&repaired, 1), saved(&repaired)), (vec![5], vec![JournalFault::Damaged]));
    }
}

#[test]
fn a_damaged_head_loses_nothing_and_revives_no_drained_block() {
    let disk = MemDisk::new();
    let mut logs = logs(&disk, 1);
    round(&mut logs, &plain(1));
    let journaled = power_failure(&disk);
    logs[0].truncate_to(EndOffset(1), at(0)).unwrap();
    for bit in 0..20 * 8 {
        for (disk, end) in [(&journaled, 2), (&disk, 1)] {
            let after = power_failure(disk);
            after.flip_bit("journal", bit).unwrap();
            assert_eq!(ends(&after, 1), [end], "bit {bit}");
        }
    }
}

#[test]
fn the_entries_of_a_partition_follow_it_to_another_directory_or_are_saved() {
    let (disk, other) = (MemDisk::new(), MemDisk::new());
    round(&mut logs(&disk, 1), &plain(1));
    drop(logs(&other, 1));
    let [from, to] = [&disk, &other].map(power_failure);
    from.rename("t-0", "moved").unwrap();
    from.sync_dir("").unwrap();
    let alone = power_failure(&from);
    drop(open_dir(&alone));
    assert_eq!(saved(&alone), [JournalFault::Orphaned]);

    let dirs = [&from, &to].map(|disk| StoppedDir::open(Arc::new(disk.clone())).unwrap());
    StoppedDir::match_journals(&dirs.each_ref()).unwrap();
    assert_eq!(dirs[1].verify(&name(), |_| {}).unwrap().offsets, 0..2);
    StoppedDir::replay_journals(&dirs.each_ref()).unwrap();
    assert_eq!((ends(&power_failure(&to), 1), saved(&from)), (vec![2], vec![]));
}

#[test]
fn a_stopped_directory_is_read_with_its_journal_and_changed_only_by_a_replay() {
    let disk = MemDisk::new();
    let (mut logs, mut rng) = (logs(&disk, 1), Rng::new(base::seed(3)));
    for bytes in [100, 100, 120_000, 700, 700] {
        round(&mut logs, &batch(BatchMeta::default(), 1, bytes, 1_000_000, b'x'));
    }
    assert_eq!(logs[0].dir().tidy(&Track::default()), Ok(false));
    for survive in [0, 30, 60, 100] {
        let after = disk.crash_clone(&mut rng, survive);
        let before = read_small(&after, SEGMENT).unwrap();
        let dir = StoppedDir::open(Arc::new(after.clone())).unwrap();
        let found = dir.verify(&name(), |_| {}).unwrap();
        assert_eq!((&found.offsets, &found.losses[..]), (&(0..6), &[][..]));
        assert_eq!(read_small(&after, SEGMENT).unwrap(), before);
        assert_eq!(dir.awaits_replay(&name()), Ok(before != read_small(&disk, SEGMENT).unwrap()));
        dir.replay_journal().unwrap();
        assert_eq!(read_small(&power_failure(&after), SEGMENT), read_small(&disk, SEGMENT));
        assert_eq!((dir.awaits_replay(&name()), dir.verify(&name(), |_| {})), (Ok(false), Ok(found)));
    }
}

#[test]
fn the_padding_of_a_block_counts_as_its_entries() {
    let disk = MemDisk::new();
    round(&mut logs(&disk, 1), &plain(1));
    let journal = read_small(&disk, "journal").unwrap().unwrap();
    assert_eq!(hex::encode(&journal[4096..][..16]), "000000000000000700000090e297e643");
    assert_eq!(journal[4096 + 145..], [0; 4096 - 145]);
}

/// Runs the work at once.
#[derive(Debug, Default)]
struct CountedThreads(AtomicUsize);

impl FlushThreads for CountedThreads {
    fn offer(&self, work: Box<dyn FnOnce() + Send>) {
        self.0.fetch_add(1, Ordering::Relaxed);
        work();
    }
}

#[test]
fn the_window_of_a_java_producer_is_one_flush_and_is_written_back_in_pieces() {
    let (disk, threads) = (MemDisk::new(), Arc::new(CountedThreads::default()));
    let mut logs = logs_on(Arc::new(disk.clone()), 6, JournalSizes::NODE);
    (0..17).for_each(|_| round(&mut logs, &plain(1)));
    assert_eq!(disk.length("journal"), Ok(4096 + (1 << 20)), "it grows as it is used");
    logs[0].dir().use_threads(threads.clone());
    let window = batch(BatchMeta::default(), 1, 5 * (16 << 10), 1_000_000, b'x');
    assert_eq!(flushes(&disk, || (0..8).for_each(|_| round(&mut logs, &window))), 8);
    assert_eq!(threads.0.load(Ordering::Relaxed), 2);
    assert_eq!(ends(&power_failure(&disk), 6), [26; 6]);
}

#[test]
fn a_small_file_system_gets_a_small_journal() {
    let disk = MemDisk::new();
    disk.set_capacity(Some(32 << 20));
    let mut logs = logs_on(Arc::new(disk.clone()), 2, JournalSizes::NODE);
    (0..100).for_each(|_| round(&mut logs, &plain(1)));
    assert_eq!(disk.length("journal"), Ok(4096 + (128 << 10)));
    assert_eq!(ends(&power_failure(&disk), 2), [101; 2]);
}

#[test]
fn a_real_journal_restores_what_its_segment_has_lost() {
    let root = tempfile::tempdir().unwrap();
    let disk = || Arc::new(RealDisk::open_root(root.path()).unwrap());
    let mut logs = logs_on(disk(), 1, JournalSizes::NODE);
    (0..17).for_each(|_| round(&mut logs, &plain(1)));
    let flushed = disk().length(SEGMENT).unwrap();
    for fill in 0..30 {
        round(&mut logs, &batch(BatchMeta::default(), 1, 70_000 + usize::from(fill) * 311, 1_000_000, fill));
    }
    drop(logs);
    let written = read_small(&*disk(), SEGMENT).unwrap();
    disk().open(SEGMENT, OpenMode::Write).unwrap().truncate(flushed).unwrap();
    drop(LogDir::open(disk(), "next boot").unwrap());
    assert!(read_small(&*disk(), SEGMENT).unwrap() == written);
}

/// A journal as `ottla.version` 8 writes it.
#[test]
fn the_format_of_the_journal_is_pinned() {
    let (disk, unpadded) = (MemDisk::new(), JournalSizes { alignment: 1, ..JournalSizes::tiny(32 << 10) });
    round(&mut logs_on(Arc::new(disk.clone()), 1, unpadded), &plain(1));
    let journal = read_small(&disk, "journal").unwrap().unwrap();
    assert_eq!(hex::encode(&journal[..20]), "4f544a4c0000000158e2d6610000000000000007");
    assert_eq!(
        hex::encode(&journal[4096..][..57]),
        concat!(
            "0000000000000007",
            "00000081",
            "32d21ffd",
            "05050505050505050505050505050505",
            "0000000000000000",
            "0000000000000058",
            "00000058",
            "0003",
            "742d30"
        )
    );
    assert_eq!(journal[4096 + 57..][..88], read_small(&disk, SEGMENT).unwrap().unwrap()[88..]);
}
