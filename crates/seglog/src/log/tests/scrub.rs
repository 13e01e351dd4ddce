//! The scrubber finds damage, and no read returns it afterwards.

use super::*;

const SEGMENT: &str = "t-0/00000000000000000000.log";

fn filled(disk: &MemDisk) -> Log {
    let mut log = create_with(disk, small());
    (0..40).for_each(|_| _ = append(&mut log, &plain(2)).unwrap());
    flush_twice(&mut log);
    log
}

/// The offsets of the flaws that a pass finds.
fn scrub(log: &mut Log) -> Vec<std::ops::Range<i64>> {
    let (mut from, mut found) = (EndOffset::ZERO, Vec::new());
    while let Some(mut segment) = log.scrub_from(from).unwrap() {
        while !segment.is_done() {
            let Some(flaw) = segment.step(300).unwrap() else { continue };
            let offsets = flaw.offsets.clone();
            found.extend(log.found_flaw(&segment, flaw).map(|_| offsets));
        }
        from = segment.offsets().end;
    }
    found
}

/// Reads from each offset, and fails if a read returns a batch other than the one that was written. Returns the offsets that cannot be
/// read.
#[track_caller]
fn unreadable(log: &mut Log) -> Vec<i64> {
    let is_refused = |from: &i64| {
        let Ok(slice) = log.read(EndOffset(*from), 700, log.end(), true) else { return true };
        let slice = slice.unwrap();
        let mut bytes = vec![0; usize::try_from(slice.length).unwrap()];
        slice.file.read_at(&mut bytes, slice.position).unwrap();
        for (batch, base) in parse_batches(&bytes).map_while(Result::ok).zip((from / 2 * 2..).step_by(2)) {
            assert!(
                batch.check_crc().is_ok() && batch.header().base_offset == base,
                "from {from}, at {base}"
            );
        }
        false
    };
    (0..80).filter(is_refused).collect()
}

#[test]
fn whichever_byte_of_a_batch_is_damaged_it_is_found_and_not_served() {
    let length = plain(2).len() as u64;
    for byte in 0..length {
        let disk = MemDisk::new();
        let mut log = filled(&disk);
        assert_eq!(scrub(&mut log), []);
        disk.flip_bit(SEGMENT, (5 * length + byte) * 8 + 2).unwrap();
        let found = scrub(&mut log);
        assert!(found.len() == 1 && found[0].start == 10, "byte {byte}: {found:?}");
        let refused = unreadable(&mut log);
        assert!(refused.contains(&10) && !refused.contains(&79), "byte {byte}: {refused:?}");
        assert!(byte < 61 || refused == [10, 11], "byte {byte} is in the records: {refused:?}");
    }
}

#[test]
fn a_flaw_is_known_after_a_restart_until_it_is_repaired_or_deleted() {
    let (disk, bit) = (MemDisk::new(), (plain(2).len() as u64 * 3 - 2) * 8);
    let mut log = filled(&disk);
    disk.flip_bit(SEGMENT, bit).unwrap();
    assert_eq!(scrub(&mut log), std::slice::from_ref(&(4..6)));
    let restart = |log: Log| {
        drop(log);
        open_with(&disk, small()).unwrap().0
    };
    log = restart(log);
    assert_eq!(unreadable(&mut log), [4, 5]);
    disk.flip_bit(SEGMENT, bit).unwrap();
    log = restart(log);
    assert!(
        !log.has_flaws()
            && unreadable(&mut log).is_empty()
            && !files(&disk).contains(&"damaged-batches".into())
    );
    disk.flip_bit(SEGMENT, bit).unwrap();
    assert!(!scrub(&mut log).is_empty() && log.has_flaws());
    log.delete_records(EndOffset(6), log.end()).unwrap().unwrap().run().unwrap();
    assert!(scrub(&mut log).is_empty() && !log.has_flaws());
}

#[test]
fn a_truncation_during_the_check_is_no_damage() {
    let disk = MemDisk::new();
    let mut log = filled(&disk);
    let mut segment = log.scrub_from(EndOffset::ZERO).unwrap().unwrap();
    log.truncate_to(EndOffset(4), at(0)).unwrap();
    append(&mut log, &plain(3)).unwrap();
    let flaw = segment.step(u64::MAX).unwrap().unwrap();
    assert_eq!((log.found_flaw(&segment, flaw), log.has_flaws()), (None, false));
}

#[test]
fn a_missing_segment_is_found_and_withholds_only_its_own_offsets_until_it_is_back() {
    for compacts in [false, true] {
        let disk = MemDisk::new();
        let mut log = filled(&disk);
        (0..80).for_each(|_| _ = append(&mut log, &plain(2)).unwrap());
        flush_twice(&mut log);
        let [_, lost, next, _, ..] = log.closed_bases()[..] else { panic!("too few segments") };
        let (file, aside) = (format!("t-0/{lost:020}.log"), "t-0/aside");
        disk.rename(&file, aside).unwrap();
        assert!(log.inventory().unwrap().suspects() == [lost] && log.examine_segment(lost).is_some());
        let restart = |log: Log| {
            drop(log);
            open_with(&disk, LogConfig { compacts, ..small() }).unwrap().0
        };
        log = restart(log);
        assert!(log.inventory().unwrap().suspects() == [0] && log.examine_segment(0).is_some());
        assert_eq!(unreadable(&mut log), Vec::from_iter(lost..next.min(80)));
        assert_eq!(scrub(&mut log), std::slice::from_ref(&(lost..next)));
        assert_eq!(log.compaction_job(log.end(), at(0)).is_err(), compacts);
        disk.rename(aside, &file).unwrap();
        log = restart(log);
        assert!(
            !log.has_flaws()
                && unreadable(&mut log).is_empty()
                && log.inventory().unwrap().suspects().is_empty()
        );
    }
}

#[test]
fn a_corrupt_leader_epoch_is_not_served_or_adopted_and_a_stale_checkpoint_is_no_damage() {
    const CHECKPOINT: &str = "t-0/leader-epoch-checkpoint";
    let (bytes, whole) = (plain(2), MemDisk::new());
    let config = || LogConfig { segment_bytes: 3 * u32::try_from(bytes.len()).unwrap(), ..small() };
    let mut log = create_with(&whole, config());
    for epoch in [3, 3, 3, 3, 3, 6, 6, 6, 6] {
        log.append(&CheckedBatches::from_produce(&bytes).unwrap(), CLIENT, LeaderEpoch(epoch), at(0))
            .unwrap();
    }
    flush_twice(&mut log);
    let ends = |log: &mut Log| [3, 6, 7].map(|epoch| log.end_of_epoch(LeaderEpoch(epoch)).unwrap());
    let right = ends(&mut log);
    let copy = || whole.crash_clone(&mut base::Rng::new(1), 100);
    let flips = (0..9).flat_map(|batch| [(batch, 13 * 8), (batch, 12 * 8 + 7)]);
    for (batch, bit) in flips.chain([(2, 15 * 8), (3, 15 * 8), (6, 15 * 8 + 1), (8, 15 * 8 + 1)]) {
        let (disk, offset) = (copy(), 2 * i64::from(batch));
        let position = u64::from(batch % 3_u8) * bytes.len() as u64;
        disk.flip_bit(&format!("t-0/{:020}.log", batch / 3 * 6), position * 8 + bit).unwrap();
        let mut log = open_with(&disk, config()).unwrap().0;
        let refused = Vec::from_iter((0..18).filter(|at| log.header_at(EndOffset(*at)).is_err()));
        assert_eq!((refused, ends(&mut log)), (vec![offset, offset + 1], right), "batch {batch}, bit {bit}");
        assert_eq!(scrub(&mut log), std::slice::from_ref(&(offset..offset + 2)));
    }
    for stale in ["0\n1\n3 0\n", "0\n2\n3 0\n6 12\n", "0\n2\n2 0\n7 10\n", "0\n0\n"] {
        let disk = copy();
        crate::durable::write_small(&disk, CHECKPOINT, stale.as_bytes()).unwrap();
        let mut log = open_with(&disk, config()).unwrap().0;
        assert!(
            scrub(&mut log).is_empty() && (0..18).all(|at| log.header_at(EndOffset(at)).is_ok()),
            "{stale}"
        );
    }
}

#[test]
fn the_quarantine_of_a_leader_epoch_lasts_only_while_a_repair_would_find_it() {
    for (later_epoch, is_out_of_order) in [(4, true), (10, false)] {
        let (disk, bytes) = (MemDisk::new(), plain(2));
        let mut log = create_with(&disk, small());
        let append_in = |log: &mut Log, epoch| {
            log.append(&CheckedBatches::from_produce(&bytes).unwrap(), CLIENT, LeaderEpoch(epoch), at(0))
                .unwrap();
            flush_twice(log);
        };
        (0..2).for_each(|_| append_in(&mut log, 4));
        disk.flip_bit(SEGMENT, (bytes.len() as u64 + 15) * 8).unwrap();
        assert_eq!(scrub(&mut log), std::slice::from_ref(&(2..4)));
        append_in(&mut log, later_epoch);
        drop(log);
        assert_eq!(open_with(&disk, small()).unwrap().0.has_flaws(), is_out_of_order);
    }
}
