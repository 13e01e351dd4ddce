//! A repair leaves each remaining record of a transaction its outcome, or says that it is unknown.

use super::*;
use crate::disk::MemDisk;
use crate::scan::marker_of;
use crate::{Log, LogConfig, Origin};
use base::plant::{Bug, assert_caught};
use base::{LeaderEpoch, Now, PartitionIndex, Rng, Timestamp, Uuid};
use std::collections::BTreeSet;
use wire::record::{Batch, BatchBuilder, BatchMeta, CheckedBatches, EndTxn, EndTxnMarker, RecordFields};

/// Whether the record at an offset is aborted. `None` while its transaction is open.
type Outcomes = BTreeMap<i64, Option<bool>>;

fn name() -> PartitionName {
    PartitionName::new("t", PartitionIndex(0)).unwrap()
}

fn open(disk: &MemDisk) -> (Arc<LogDir>, Log) {
    let dir = LogDir::open(Arc::new(disk.clone()), "boot").unwrap();
    let config = LogConfig { segment_bytes: 400, index_interval_bytes: 1, ..LogConfig::default() };
    let log = Log::create(&dir, &name(), TopicId(Uuid([7; 16])), config, Now::default()).unwrap();
    (dir, log)
}

/// Three producers write transactions that overlap. By the seed, no marker raises the epoch, each does, or some aborts do.
fn written(seed: u64) -> MemDisk {
    let (disk, mut rng) = (MemDisk::new(), Rng::new(seed));
    let (dir, mut log) = open(&disk);
    dir.write_identity(&DirIdentity { cluster_id: "c".into(), node_id: 1, directory_id: Uuid([1; 16]) })
        .unwrap();
    let mut producers = [(0, false); 3];
    for step in 0..33 {
        let (at, is_last) = if step < 30 { (rng.index(3), false) } else { (step - 30, true) };
        let (id, (epoch, is_open)) = (i64::try_from(at).unwrap(), &mut producers[at]);
        *is_open = !(is_last || (*is_open && rng.chance(1, 2)));
        let bytes = if *is_open {
            let meta = BatchMeta {
                transactional: true,
                producer_id: id,
                producer_epoch: *epoch,
                ..BatchMeta::default()
            };
            let mut batch = BatchBuilder::new(meta);
            batch.push(&RecordFields { value: Some(b"v"), ..RecordFields::default() });
            batch.finish()
        } else {
            let end = if rng.chance(1, 2) { EndTxn::Abort } else { EndTxn::Commit };
            *epoch += i16::from(seed % 3 == 1 || (seed % 3 == 2 && end == EndTxn::Abort && rng.chance(1, 2)));
            EndTxnMarker { end, coordinator_epoch: 0 }.batch(id, *epoch, Timestamp(0))
        };
        log.append(
            &CheckedBatches::from_broker(&bytes).unwrap(),
            Origin::Broker,
            LeaderEpoch(1),
            Now::default(),
        )
        .unwrap();
    }
    let done = log.checkpoint_job().unwrap().run().unwrap();
    log.checkpointed(done);
    dir.flush_round(Vec::from_iter(log.flush_job())).unwrap();
    dir.flush_round(Vec::new()).unwrap();
    disk
}

fn without_files(whole: &MemDisk, prefix: &str) -> MemDisk {
    let disk = whole.crash_clone(&mut Rng::new(1), 100);
    for file in disk.list("t-0").unwrap().into_iter().filter(|file| file.name.starts_with(prefix)) {
        disk.remove(&format!("t-0/{}", file.name)).unwrap();
    }
    disk
}

/// As a mirror sees them, which has only the markers. Also returns the segment and the position of each batch.
fn by_markers(disk: &MemDisk) -> (Outcomes, Vec<(i64, u64)>) {
    let (mut outcomes, mut open, mut places) =
        (Outcomes::new(), BTreeMap::<i64, Vec<i64>>::new(), Vec::new());
    let visit = |piece: Piece<'_>| {
        let Piece::Batch(batch) = piece else { panic!("{piece:?}") };
        places.push((batch.segment, batch.position));
        let records = open.entry(batch.header.producer_id).or_default();
        if let Some(marker) = marker_of(&Batch::parse(&batch.read().unwrap()).unwrap()) {
            outcomes.extend(records.drain(..).map(|offset| (offset, Some(marker.end == EndTxn::Abort))));
        } else if batch.header.record_count > 0 {
            records.push(batch.header.base_offset);
            outcomes.insert(batch.header.base_offset, None);
        }
    };
    StoppedDir::open(Arc::new(disk.clone())).unwrap().verify(&name(), visit).unwrap();
    (outcomes, places)
}

/// Repairs the log, and compares what is left. Returns how many markers have neither an outcome nor a hint.
#[track_caller]
fn repair_keeps(disk: &MemDisk, before: &Outcomes, case: &str) -> usize {
    let mut dir = StoppedDir::open(Arc::new(disk.clone())).unwrap();
    let log = dir.verify(&name(), |_| {}).unwrap();
    let markers = dir.lost_markers(&log).unwrap();
    dir.repair(&log).unwrap();
    drop(dir);
    assert!(markers.iter().all(|marker| marker.offset.is_some() || !marker.has_ended), "{case}: {markers:?}");
    let (after, unknown) = (by_markers(disk).0, Vec::from_iter(markers.iter().filter(|it| it.end.is_none())));
    let (_dir, mut log) = open(disk);
    assert_eq!(log.last_stable_offset(log.end()), log.end(), "{case}");
    for (offset, is_aborted) in after {
        let is_reported =
            |has_ended| unknown.iter().any(|it| it.has_ended == has_ended && it.first <= offset);
        if is_reported(false) {
            continue;
        }
        assert!(
            is_aborted == before[&offset] || (is_reported(true) && is_aborted == Some(true)),
            "{case}: offset {offset}"
        );
        let slice = std::iter::repeat_n((), 50).find_map(|()| {
            let slice = log.read(EndOffset(offset), 1, log.end(), true).unwrap().unwrap();
            log.audited_part(slice, EndOffset(offset)).unwrap()
        });
        let header = log.header_at(EndOffset(offset)).unwrap().unwrap();
        let aborted = log.aborted_transactions(&slice.unwrap(), log.end()).unwrap();
        assert_eq!(
            Some(aborted.iter().any(|it| it.has(&header))),
            is_aborted,
            "{case}: a consumer at {offset}"
        );
    }
    unknown.iter().filter(|it| !it.lacks_only_index).count()
}

#[test]
fn corrupt_batches_change_no_outcome_unreported() {
    let (mut cases, mut unknown) = (0, 0);
    for seed in 0..12 {
        let whole = written(seed);
        let (before, places) = by_markers(&whole);
        for (at, distance) in (0..places.len()).flat_map(|at| [(at, 0), (at, 2)]) {
            let disk = without_files(&whole, "none");
            for (base, position) in
                BTreeSet::from_iter(places.get(at + distance).into_iter().chain([&places[at]]))
            {
                disk.flip_bit(&format!("t-0/{base:020}.log"), (position + 65) * 8).unwrap();
            }
            unknown +=
                repair_keeps(&disk, &before, &format!("seed {seed}, batch {at} and {distance}")).min(1);
            cases += 1;
        }
    }
    assert!(unknown < cases / 2, "{unknown} of {cases}");
}

#[test]
fn lost_files_change_no_outcome_unreported() {
    for seed in 0..20 {
        let whole = written(seed);
        let (before, places) = by_markers(&whole);
        let bases =
            Vec::from_iter(places.into_iter().filter(|(_, position)| *position == 0).map(|(base, _)| base));
        for (at, base) in bases.iter().enumerate() {
            let without = |disk: &MemDisk, suffix| without_files(disk, &format!("{base:020}.{suffix}"));
            let (log, case) = (without(&whole, "log"), format!("seed {seed}, segment {base}"));
            let has_index = log.length(&format!("t-0/{base:020}.txnindex")).is_ok();
            repair_keeps(&without(&log, "txnindex"), &before, &case);
            repair_keeps(&without(&log, ""), &before, &case);
            if let Some(next) = bases.get(at + 1) {
                repair_keeps(&without_files(&log, &format!("{next:020}.")), &before, &case);
            }
            assert!(repair_keeps(&log, &before, &case) == 0 || !has_index, "{case}");
        }
    }
}

/// Removes or corrupts the files of a kind, each with a chance.
fn spoil(disk: &MemDisk, suffix: &str, rng: &mut Rng) -> bool {
    let (percent, mut has_removed) = ([0, 50, 100][rng.index(3)], false);
    for file in disk.list("t-0").unwrap().into_iter().filter(|file| file.name.ends_with(suffix)) {
        let path = format!("t-0/{}", file.name);
        match (rng.chance(percent, 100), rng.chance(1, 2)) {
            (true, true) => {
                has_removed = true;
                disk.remove(&path).unwrap();
            }
            (true, false) => disk.flip_bit(&path, 40).unwrap(),
            (false, _) => {}
        }
    }
    has_removed
}

#[test]
fn an_operator_who_knows_the_named_transactions_gets_all_outcomes_right() {
    let (mut exact, mut hints) = (0, 0);
    for seed in (0..30).chain([752]) {
        let (whole, mut rng) = (written(seed), Rng::new(seed));
        let (before, places) = by_markers(&whole);
        for round in 0..40 {
            let (disk, case) = (without_files(&whole, "none"), format!("seed {seed}, round {round}"));
            for (base, position) in BTreeSet::from_iter((0..=rng.index(5)).map(|_| places[rng.index(30)])) {
                // The attributes, or the record.
                let bit = (position + [22, 65][rng.index(2)]) * 8 + 5;
                disk.flip_bit(&format!("t-0/{base:020}.log"), bit).unwrap();
            }
            let has_removed_index = spoil(&disk, ".txnindex", &mut rng);
            spoil(&disk, ".snapshot", &mut rng);
            let mut dir = StoppedDir::open(Arc::new(disk.clone())).unwrap();
            let log = dir.verify(&name(), |_| {}).unwrap();
            let (mut markers, mut right_to) = (Vec::new(), i64::MAX);
            for mut marker in dir.lost_markers(&log).unwrap() {
                let end = if before[&marker.first] == Some(true) { EndTxn::Abort } else { EndTxn::Commit };
                assert!(!marker.lacks_only_index || has_removed_index || end == EndTxn::Commit, "{case}");
                hints += usize::from(marker.lacks_only_index);
                if marker.end.is_none() && !marker.decide(end, &markers) {
                    right_to = right_to.min(marker.first);
                }
                markers.push(marker);
            }
            dir.repair_with(&log, Filling { markers: &markers, ..Filling::default() }).unwrap();
            drop(dir);
            exact += usize::from(right_to == i64::MAX);
            for (offset, is_aborted) in by_markers(&disk).0.range(..right_to) {
                assert_eq!(*is_aborted, before[offset], "{case}: offset {offset}, {markers:?}");
            }
        }
    }
    assert!(exact > 600 && hints > 0, "{exact} repairs with all decisions, {hints} hints");
}

#[test]
fn a_corrupt_record_needs_no_decision() {
    let whole = written(0);
    let (before, places) = by_markers(&whole);
    for (base, position) in before.keys().map(|offset| places[usize::try_from(*offset).unwrap()]) {
        let disk = without_files(&whole, "none");
        disk.flip_bit(&format!("t-0/{base:020}.log"), (position + 65) * 8).unwrap();
        let dir = StoppedDir::open(Arc::new(disk)).unwrap();
        assert_eq!(dir.lost_markers(&dir.verify(&name(), |_| {}).unwrap()).unwrap(), []);
    }
}

#[test]
fn replicas_with_other_outcomes_in_a_gap_have_other_repairs() {
    let whole = written(0);
    let (before, places) = by_markers(&whole);
    let (base, position) = (0..).zip(places).find(|(offset, _)| !before.contains_key(offset)).unwrap().1;
    let [committed, aborted] = [EndTxn::Commit, EndTxn::Abort].map(|end| {
        let disk = without_files(&whole, "none");
        disk.flip_bit(&format!("t-0/{base:020}.log"), (position + 65) * 8).unwrap();
        let mut dir = StoppedDir::open(Arc::new(disk.clone())).unwrap();
        let log = dir.verify(&name(), |_| {}).unwrap();
        let mut markers = dir.lost_markers(&log).unwrap();
        assert!(markers[0].decide(end, &[]));
        dir.repair_with(&log, Filling { markers: &markers, ..Filling::default() }).unwrap();
        drop(dir);
        open(&disk).1.repairs()
    });
    assert_ne!(committed, aborted);
}

#[test]
fn a_marker_with_one_corrupt_byte_is_corrected() {
    let whole = written(1);
    let (before, places) = by_markers(&whole);
    let (base, position) = places[31];
    for (byte, bits) in (8..12).chain(16..78).flat_map(|byte| [(byte, 1), (byte, 8)]) {
        let disk = without_files(&whole, "none");
        (0..bits).for_each(|bit| {
            disk.flip_bit(&format!("t-0/{base:020}.log"), (position + byte) * 8 + bit).unwrap()
        });
        let dir = StoppedDir::open(Arc::new(disk.clone())).unwrap();
        let log = dir.verify(&name(), |_| {}).unwrap();
        let marker = dir.corrected_marker(&log, &log.losses[0]).unwrap();
        dir.patch(&log, &log.losses[0], &marker.unwrap()).unwrap();
        drop(dir);
        assert_eq!(by_markers(&disk).0, before, "byte {byte}");
    }
}

#[test]
fn a_tier_has_the_outcomes_of_the_transactions_that_span_its_end() {
    for seed in 0..20 {
        let whole = written(seed);
        let ((before, places), mut headers) = (by_markers(&whole), Vec::new());
        let visit = |piece: Piece<'_>| {
            headers.extend(if let Piece::Batch(batch) = piece { Some(batch.header) } else { None })
        };
        StoppedDir::open(Arc::new(whole.clone())).unwrap().verify(&name(), visit).unwrap();
        for (tier_end, (base, _)) in (0..).zip(&places) {
            let mut open = BTreeMap::new();
            for header in headers.iter().take_while(|header| header.base_offset < tier_end) {
                let (id, at) = (header.producer_id, header.base_offset);
                let first = open.remove(&id).map_or(at, |known: Spanning| *known.offsets.start());
                let end = before
                    .get(&at)
                    .map(|is_aborted| if *is_aborted == Some(true) { EndTxn::Abort } else { EndTxn::Commit });
                let (producer, epoch) = (base::ProducerId(id), base::ProducerEpoch(header.producer_epoch));
                open.extend(
                    end.is_some().then_some((id, Spanning { producer, epoch, offsets: first..=at, end })),
                );
            }
            let disk = without_files(&whole, &format!("{base:020}."));
            let mut dir = StoppedDir::open(Arc::new(disk)).unwrap();
            let log = dir.verify(&name(), |_| {}).unwrap();
            let markers = dir.lost_markers_after(&log, tier_end, open.values().cloned()).unwrap();
            let filling = Filling {
                markers: &markers,
                tier_end: Some((EndOffset(tier_end), LeaderEpoch(1))),
                ..Filling::default()
            };
            dir.repair_with(&log, filling).unwrap();
            let mut next_markers = BTreeMap::new();
            let visit = |piece: Piece<'_>| {
                let Piece::Batch(batch) = piece else { panic!("{piece:?}") };
                if let Some(marker) = marker_of(&Batch::parse(&batch.read().unwrap()).unwrap()) {
                    next_markers.entry(batch.header.producer_id).or_insert(marker.end);
                }
            };
            dir.verify_from(&name(), Begin::At(tier_end), visit).unwrap();
            for (id, spanning) in open {
                assert_eq!(
                    next_markers.get(&id).copied(),
                    spanning.end,
                    "seed {seed}, tier end {tier_end}, producer {id}"
                );
            }
        }
    }
}

#[test]
fn without_the_rule_a_repair_would_expose_aborted_records() {
    assert_caught(Bug::B40, corrupt_batches_change_no_outcome_unreported);
}
