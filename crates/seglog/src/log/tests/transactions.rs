//! What a reader of committed records gets, beside a plain list of all batches.

use super::*;
use crate::disk::Operation;
use crate::producer::ProducerError;
use base::plant::{Bug, arm};
use base::{LastOffset, ProducerId, Rng, rounds};
use std::collections::BTreeSet;
use wire::record::{EndTxn, EndTxnMarker, Records};

const V2: Origin = Origin::Marker { transaction_version: 2 };

/// A batch as the model has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Known {
    base: i64,
    end: i64,
    producer: i64,
    epoch: i16,
    next_sequence: i32,
    marker: Option<EndTxn>,
}

struct Rig {
    rng: Rng,
    disk: MemDisk,
    log: Log,
    batches: Vec<Known>,
    /// The lowest high watermark that is still possible.
    replicated: i64,
}

pub(super) fn open(disk: &MemDisk) -> Log {
    open_with(disk, small()).unwrap().0
}

/// Base offsets of the data batches that a consumer shows, with the aborted transactions taken as Kafka's consumer does.
pub(super) fn consume(log: &mut Log, from: EndOffset, high_watermark: EndOffset, bytes_max: u64) -> Vec<i64> {
    let stable = log.last_stable_offset(high_watermark);
    let (mut next, mut shown) = (from, Vec::new());
    while let Some(slice) = log.read(next, bytes_max, stable, true).unwrap() {
        let Some(slice) = log.audited_part(slice, next).unwrap() else { continue };
        let mut aborted = log.aborted_transactions(&slice, stable).unwrap().into_iter().peekable();
        let mut skipped = BTreeSet::new();
        let mut bytes = vec![0; usize::try_from(slice.length).unwrap()];
        slice.file.read_at(&mut bytes, slice.position).unwrap();
        for batch in parse_batches(&bytes).map_while(Result::ok) {
            let header = batch.header();
            while let Some(begun) = aborted.next_if(|aborted| aborted.first <= header.last_offset()) {
                skipped.insert(begun.producer.0);
            }
            next = header.end_offset();
            if header.attributes.is_control() {
                let record = Records::new(batch.payload(), 1).next().unwrap().unwrap();
                if EndTxnMarker::parse(&record).unwrap().end == EndTxn::Abort {
                    skipped.remove(&header.producer_id);
                }
            } else if !header.attributes.is_transactional() || !skipped.contains(&header.producer_id) {
                shown.push(header.base_offset);
            }
        }
    }
    shown
}

impl Rig {
    fn new(seed: u64) -> Self {
        let disk = MemDisk::new();
        let mut log = create_with(&disk, small());
        flush_twice(&mut log);
        Self { rng: Rng::new(seed), disk, log, batches: Vec::new(), replicated: 0 }
    }

    fn last_of(&self, producer: i64) -> Option<&Known> {
        self.batches.iter().rev().find(|known| known.producer == producer)
    }

    /// A transactional batch, or a marker, or a batch without a producer.
    fn append(&mut self) {
        let producer = i64::try_from(self.rng.below(6)).unwrap() - 1;
        let last = self.last_of(producer).filter(|_| producer >= 0).copied();
        let is_open = last.is_some_and(|last| last.marker.is_none());
        let (epoch, sequence) = last.map_or((0, 0), |last| (last.epoch, last.next_sequence));
        let marker = (is_open && self.rng.chance(1, 3))
            .then(|| if self.rng.chance(2, 3) { EndTxn::Abort } else { EndTxn::Commit });
        let epoch = if marker.is_some() { epoch + 1 } else { epoch };
        let count = if marker.is_some() { 1 } else { 1 + self.rng.index(3) };
        let bytes = match marker {
            Some(end) => EndTxnMarker { end, coordinator_epoch: 0 }.batch(producer, epoch, at(0).wall),
            None if producer < 0 => plain(count),
            None => {
                let (producer_id, producer_epoch, base_sequence) = (producer, epoch, sequence);
                let meta = BatchMeta { producer_id, producer_epoch, base_sequence, ..BatchMeta::default() };
                batch(BatchMeta { transactional: true, ..meta }, count, self.rng.index(80), 5, b'x')
            }
        };
        let checked = CheckedBatches::from_broker(&bytes).unwrap();
        let origin = if marker.is_some() { V2 } else { CLIENT };
        let appended = self.log.append(&checked, origin, LeaderEpoch(3), at(0)).unwrap();
        let next_sequence = if marker.is_some() { 0 } else { sequence + i32::try_from(count).unwrap() };
        let (base, end) = (appended.base.0, appended.end.0);
        self.batches.push(Known { base, end, producer, epoch, next_sequence, marker });
    }

    fn step(&mut self) {
        match self.rng.below(100) {
            0..70 => self.append(),
            70..78 => flush(&mut self.log),
            78..82 => checkpoint(&mut self.log),
            82..84 => self.log.release(),
            84..86 => {
                let end = self.log.end().0;
                let target = EndOffset(end - i64::try_from(self.rng.below(40)).unwrap().min(end));
                let end = self.log.truncate_to(target.max(self.log.start()), at(0)).unwrap();
                self.cut(end);
            }
            86..88 => {
                let start = self.log.start().0 + i64::try_from(self.rng.below(20)).unwrap();
                let start = EndOffset(start).min(self.log.end());
                if let Some(job) = self.log.delete_records(start, self.log.end()).unwrap() {
                    job.run().unwrap().run().unwrap();
                }
            }
            88..90 => self.reopen(),
            _ => {
                let stable = EndOffset(self.replicated).max(self.log.start());
                self.replicated = self.replicated.max(stable.0);
                self.log.replicated_to(stable);
            }
        }
    }

    /// The process ends, or the machine.
    fn reopen(&mut self) {
        let survive = [0, 30, 100][self.rng.index(3)];
        if self.log.flushed() < self.log.start() {
            // Records that are deleted without ever having been flushed may take their producers along.
            flush(&mut self.log);
        }
        let flushed = self.log.flushed();
        self.disk = self.disk.crash_clone(&mut self.rng, survive);
        self.log = open(&self.disk);
        assert!(self.log.end() >= flushed);
        self.cut(self.log.end());
    }

    fn cut(&mut self, end: EndOffset) {
        self.batches.retain(|known| known.end <= end.0);
        // What ended before the snapshot counts as replicated.
        self.replicated = end.0;
    }

    /// How the transaction of a data batch ended, and where its marker is.
    fn outcome(&self, known: &Known) -> Option<(i64, EndTxn)> {
        let later = self.batches.iter().filter(|other| other.producer == known.producer);
        later.filter(|other| other.base > known.base).find_map(|other| Some((other.base, other.marker?)))
    }

    fn check(&mut self) -> Result<(), String> {
        let (start, end) = (self.log.start(), self.log.end().0);
        let span = u64::try_from(end - self.replicated).unwrap();
        let high_watermark = self.replicated + i64::try_from(self.rng.below(span + 1)).unwrap();
        let high_watermark = EndOffset(high_watermark).max(start);
        let stable = self.log.last_stable_offset(high_watermark);
        let data = self.batches.iter().filter(|known| known.marker.is_none() && known.end > start.0);
        let undecided = |known: &&Known| {
            let end = self.outcome(known).map(|(marker, _)| marker);
            known.producer >= 0 && end.is_none_or(|marker| marker >= high_watermark.0)
        };
        let first = data.clone().filter(undecided).map(|known| known.base).min().unwrap_or(i64::MAX);
        if stable.0 > first.max(start.0) || (first >= high_watermark.0 && stable < high_watermark.min(start))
        {
            return Err(format!("{stable} is no stable offset: {first} is undecided below {high_watermark}"));
        }
        let from = start.0 + i64::try_from(self.rng.below(20)).unwrap();
        let from = EndOffset(from).min(stable).max(start);
        let committed = |known: &&Known| {
            let is_aborted = self.outcome(known).is_some_and(|(_, end)| end == EndTxn::Abort);
            known.end > from.0 && known.end <= stable.0 && (known.producer < 0 || !is_aborted)
        };
        let expected: Vec<i64> = data.filter(committed).map(|known| known.base).collect();
        let bytes_max = 100 + self.rng.below(3_000);
        let shown = consume(&mut self.log, from, high_watermark, bytes_max);
        if shown == expected { Ok(()) } else { Err(format!("shown {shown:?}, committed {expected:?}")) }
    }
}

fn run(seed: u64) -> Result<(), String> {
    let mut rig = Rig::new(seed);
    for step in 0..300 {
        rig.step();
        if step % 5 == 0 {
            rig.check().map_err(|error| format!("seed {seed}, step {step}: {error}"))?;
        }
    }
    Ok(())
}

#[test]
fn readers_see_what_was_committed_and_nothing_else() {
    let _ = base::marks::take();
    for seed in base::seeds(rounds(150)) {
        run(seed).unwrap();
    }
    let marks = base::marks::take();
    assert!(["segment_rolled", "log_truncated", "log_start_moved"].iter().all(|m| marks.contains_key(m)));
}

#[test]
fn without_the_rule_open_transactions_would_be_visible() {
    arm(Some(Bug::C10));
    let found = (0..20).any(|seed| run(seed).is_err());
    arm(None);
    assert!(found);
}

/// A log of several segments whose transactions were all aborted, but for one in the middle.
pub(super) fn aborted_log() -> (MemDisk, Vec<i64>) {
    let disk = MemDisk::new();
    let mut log = create_with(&disk, small());
    let mut committed = Vec::new();
    for k in 0..60 {
        let meta = BatchMeta { producer_id: 4, producer_epoch: k, base_sequence: 0, ..BatchMeta::default() };
        let bytes = batch(BatchMeta { transactional: true, ..meta }, 2, 30, 5, b'x');
        let appended = append(&mut log, &bytes).unwrap();
        let end = if k == 30 { EndTxn::Commit } else { EndTxn::Abort };
        committed.extend((k == 30).then_some(appended.base.0));
        let bytes = EndTxnMarker { end, coordinator_epoch: 0 }.batch(4, k + 1, at(0).wall);
        log.append(&CheckedBatches::from_broker(&bytes).unwrap(), V2, LeaderEpoch(3), at(0)).unwrap();
    }
    checkpoint(&mut log);
    flush_twice(&mut log);
    (disk, committed)
}

#[test]
fn damage_to_the_files_of_aborted_transactions_changes_nothing() {
    let (disk, committed) = aborted_log();
    let files: Vec<_> = files(&disk).into_iter().filter(|name| name.ends_with(".txnindex")).collect();
    assert!(files.len() > 3, "{files:?}");
    let mut rng = Rng::new(base::seed(1));
    let _ = base::marks::take();
    for file in &files {
        let path = format!("t-0/{file}");
        for damage in 0..12 {
            let rotten = disk.crash_clone(&mut rng, 100);
            if damage < 10 {
                rotten.flip_bit(&path, rng.below(length(&rotten, &path) * 8)).unwrap();
            } else {
                let file = rotten.open(&path, OpenMode::Write).unwrap();
                // Without the checksum, the file is as Kafka would have written it.
                file.truncate(length(&rotten, &path) - if damage == 10 { 34 } else { 50 }).unwrap();
            }
            for _ in 0..2 {
                let mut log = open(&rotten);
                let end = log.end();
                assert_eq!(consume(&mut log, EndOffset(0), end, 700), committed, "{file}");
            }
        }
    }
    assert!(base::marks::take().contains_key("aborted_transactions_rebuilt"));
}

#[test]
fn transactions_are_not_rebuilt_from_damaged_batches() {
    const SEGMENT: &str = "t-0/00000000000000000000.log";
    let (disk, _) = aborted_log();
    for file in files(&disk).iter().filter(|name| name.ends_with(".snapshot")) {
        disk.remove(&format!("t-0/{file}")).unwrap();
    }
    let mut rng = Rng::new(base::seed(1));
    let whole = disk.crash_clone(&mut rng, 100);
    assert!(open_with(&whole, small()).is_ok());
    let meta = BatchMeta { transactional: true, ..BatchMeta::default() };
    let marker = batch(meta, 2, 30, 5, b'x').len() as u64;
    // The producer id of a batch and of its marker, the marker's control flag, and its type.
    for bit in [50 * 8, (marker + 50) * 8, (marker + 22) * 8 + 5, (marker + 69) * 8] {
        let rotten = disk.crash_clone(&mut rng, 100);
        rotten.flip_bit(SEGMENT, bit).unwrap();
        let opened = open_with(&rotten, small()).map(|_| ());
        assert!(matches!(opened, Err(OpenLogError::Damaged(_))), "bit {bit}: {opened:?}");
    }
}

#[test]
fn after_a_look_up_no_file_is_opened() {
    let (disk, _) = aborted_log();
    let dir = LogDir::open(Arc::new(disk.clone()), "boot").unwrap();
    let (mut log, _) = Log::open(&dir, &name(), TOPIC, small(), at(0)).unwrap();
    disk.set_latency(Operation::Open, Span::from_millis(1));
    let (mut next, mut jobs) = (EndOffset(0), 0);
    while next < log.end() {
        let _ = disk.take_latency();
        let look_up = log.look_up(next);
        jobs += u32::from(look_up.is_some());
        assert_eq!(disk.take_latency(), Span::ZERO);
        if let Some(found) = look_up.and_then(|look_up| look_up.run()) {
            let _ = disk.take_latency();
            log.looked_up(found);
        }
        let slice = log.read(next, 300, log.end(), true).unwrap().unwrap();
        let aborted = log.aborted_transactions(&slice, log.end()).unwrap();
        assert_eq!(disk.take_latency(), Span::ZERO, "at {next}");
        assert!(aborted.len() <= 4, "only those that overlap: {aborted:?}");
        next = EndOffset(slice.base.0 + 3);
    }
    assert!((4..20).contains(&jobs), "{jobs}");
}

#[test]
fn followers_accept_all_batches_of_their_leader() {
    let (disk, committed) = aborted_log();
    let mut leader = open(&disk);
    let mut follower = create_with(&MemDisk::new(), small());
    while let Some(slice) = leader.read(follower.end(), 900, leader.end(), true).unwrap() {
        let mut bytes = vec![0; usize::try_from(slice.length).unwrap()];
        slice.file.read_at(&mut bytes, slice.position).unwrap();
        let checked = CheckedBatches::from_leader(&bytes, follower.end()).unwrap().unwrap();
        follower.append_as_follower(&checked, at(0)).unwrap();
    }
    let end = follower.end();
    assert_eq!((end, consume(&mut follower, EndOffset(0), end, 700)), (leader.end(), committed));
}

#[test]
fn a_refused_marker_is_not_written() {
    let mut log = create_with(&MemDisk::new(), small());
    let meta = BatchMeta { producer_id: 4, producer_epoch: 7, base_sequence: 0, ..BatchMeta::default() };
    append(&mut log, &batch(BatchMeta { transactional: true, ..meta }, 1, 30, 5, b'x')).unwrap();
    let open = log.producers().oldest_open_transaction().unwrap();
    assert_eq!((open.producer, open.first, open.since), (ProducerId(4), LastOffset(0), at(0).wall));
    let marker =
        |epoch| EndTxnMarker { end: EndTxn::Commit, coordinator_epoch: 0 }.batch(4, epoch, at(0).wall);
    let (late, good) = (marker(7), marker(8));
    let late = log.append(&CheckedBatches::from_broker(&late).unwrap(), V2, LeaderEpoch(3), at(0));
    assert!(matches!(late, Err(AppendError::Producer(ProducerError::InvalidEpoch { .. }))), "{late:?}");
    assert_eq!((log.end(), log.last_stable_offset(log.end())), (EndOffset(1), EndOffset(0)));
    log.append(&CheckedBatches::from_broker(&good).unwrap(), V2, LeaderEpoch(3), at(0)).unwrap();
    assert_eq!(log.last_stable_offset(log.end()), EndOffset(2));
}

#[test]
fn aborted_records_stay_hidden_after_a_removed_directory_is_written_back() {
    let mut rig = Rig::new(1);
    let write = |rig: &mut Rig| {
        (0..20).for_each(|_| rig.append());
        checkpoint(&mut rig.log);
        flush_twice(&mut rig.log);
    };
    // Without a handle cache, which would close the removed files.
    rig.disk = rig.disk.restart_clone();
    let dir = LogDir::open(Arc::new(rig.disk.clone()), "boot").unwrap();
    rig.log = Log::open(&dir, &name(), TOPIC, small(), at(0)).unwrap().0;
    write(&mut rig);
    assert!(files(&rig.disk).iter().any(|name| name.ends_with(".txnindex")));
    files(&rig.disk).iter().for_each(|file| rig.disk.remove(&format!("t-0/{file}")).unwrap());
    rig.disk.remove_dir("t-0").unwrap();
    write(&mut rig);
    while let Some(job) = rig.log.begin_write_back().unwrap() {
        job.run().unwrap();
        assert!(rig.log.finish_write_back(&job).unwrap());
    }
    rig.reopen();
    (0..20).for_each(|_| rig.check().unwrap());
}
