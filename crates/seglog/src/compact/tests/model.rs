//! Compaction beside a plain list of all that was ever written: with transactions, cuts, deletions, crashes, and a replica
//! that lags behind.

use super::*;
use crate::log::CheckpointJob;
use base::rounds;
use std::collections::BTreeSet;

/// A record, as a consumer sees it.
type Found = (i64, Vec<u8>, Option<Vec<u8>>);

/// A record or a marker as it was written.
#[derive(Clone, Debug)]
struct Known {
    found: Found,
    /// Where its batch ends.
    end: i64,
    producer: i64,
    epoch: i16,
    next_sequence: i32,
    transactional: bool,
    marker: Option<EndTxn>,
}

struct Rig {
    rng: Rng,
    config: LogConfig,
    millis: u64,
    disk: MemDisk,
    log: Log,
    /// Under way; it may take as long as several compactions.
    checkpoint: Option<CheckpointJob>,
    replica: Log,
    known: Vec<Known>,
    high_watermark: EndOffset,
    /// When a tombstone was first below a compaction's bound.
    met: BTreeMap<i64, Timestamp>,
}

/// What was seen over all seeds.
#[derive(Debug, Default)]
struct Tally {
    records: usize,
    tombstones: usize,
    markers: usize,
}

fn open_with(disk: &MemDisk, config: &LogConfig, now: Now) -> Log {
    let dir = LogDir::open(Arc::new(disk.clone()), "boot").unwrap();
    Log::create(&dir, &name(), TOPIC, config.clone(), now).unwrap()
}

/// What a consumer gets up to `stable`, skipping aborted transactions as Kafka's does.
fn committed(log: &mut Log, from: EndOffset, stable: EndOffset, bytes_max: u64) -> Vec<Found> {
    let (mut next, mut shown) = (from, Vec::new());
    while let Some(slice) = log.read(next, bytes_max, stable, true).unwrap() {
        let mut aborted = log.aborted_transactions(&slice, stable).unwrap().into_iter().peekable();
        let mut skipped = BTreeSet::new();
        let mut bytes = vec![0; usize::try_from(slice.length).unwrap()];
        slice.file.read_at(&mut bytes, slice.position).unwrap();
        for batch in parse_batches(&bytes).map_while(Result::ok) {
            batch.check_crc().unwrap();
            let header = *batch.header();
            while let Some(begun) = aborted.next_if(|aborted| aborted.first <= header.last_offset()) {
                skipped.insert(begun.producer.0);
            }
            next = header.end_offset();
            let records = Records::new(batch.payload(), header.record_count).map(Result::unwrap);
            for record in records {
                let offset = header.base_offset + i64::from(record.offset_delta);
                if header.attributes.is_control() {
                    if EndTxnMarker::parse(&record).unwrap().end == EndTxn::Abort {
                        skipped.remove(&header.producer_id);
                    }
                } else if offset >= from.0
                    && !(header.attributes.is_transactional() && skipped.contains(&header.producer_id))
                {
                    let key = record.key.unwrap().to_vec();
                    shown.push((offset, key, record.value.map(<[u8]>::to_vec)));
                }
            }
        }
    }
    shown
}

/// Offsets of all records from `from` on, and the number of markers before it.
fn all_offsets(log: &mut Log, from: EndOffset) -> (Vec<i64>, usize) {
    let (mut next, mut offsets, mut markers) = (log.start(), Vec::new(), 0);
    while let Some(slice) = log.read(next, 900, log.end(), true).unwrap() {
        let mut bytes = vec![0; usize::try_from(slice.length).unwrap()];
        slice.file.read_at(&mut bytes, slice.position).unwrap();
        for batch in parse_batches(&bytes).map_while(Result::ok) {
            let header = *batch.header();
            next = header.end_offset();
            markers += usize::from(header.attributes.is_control() && next <= from);
            let records = Records::new(batch.payload(), header.record_count).map(Result::unwrap);
            let all = records.map(|record| header.base_offset + i64::from(record.offset_delta));
            offsets.extend(all.filter(|offset| *offset >= from.0));
        }
    }
    (offsets, markers)
}

/// The latest value of each key that has one.
fn values(found: &[Found]) -> BTreeMap<&[u8], &[u8]> {
    let latest: BTreeMap<&[u8], _> = found.iter().map(|(_, key, value)| (&key[..], value)).collect();
    latest.into_iter().filter_map(|(key, value)| Some((key, value.as_deref()?))).collect()
}

impl Rig {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let config = LogConfig {
            delete_retention: Span::from_secs([0, 20][rng.index(2)]),
            compaction_lag_min: Span::from_secs([0, 3][rng.index(2)]),
            deletes: rng.chance(1, 3),
            retention_time: Some(Span::from_secs(90)),
            ..config()
        };
        let disk = MemDisk::new();
        let log = open_with(&disk, &config, at(0));
        let replica = open_with(&MemDisk::new(), &config, at(0));
        let (known, met) = (Vec::new(), BTreeMap::new());
        let high_watermark = EndOffset(0);
        Self { rng, config, millis: 0, disk, log, checkpoint: None, replica, known, high_watermark, met }
    }

    fn now(&self) -> Now {
        at(self.millis)
    }

    /// There are nine kinds of producers, and new ones all the time. The first writes without an identity, the next two without
    /// transactions, and the last three raise their epoch with each marker.
    fn append(&mut self) {
        let oldest = self.log.producers().oldest_open_transaction().filter(|_| self.rng.chance(1, 3));
        let new = i64::try_from(self.rng.below(9) + self.millis / 30_000 * 9).unwrap();
        let producer = oldest.map_or(new, |open| open.producer.0);
        let kind = producer % 9;
        let last = self.known.iter().rev().find(|known| known.producer == producer).cloned();
        let is_open = last.as_ref().is_some_and(|last| last.transactional && last.marker.is_none());
        let (epoch, sequence) = last.map_or((0, 0), |last| (last.epoch, last.next_sequence));
        if is_open && self.rng.chance(1, 2) {
            return self.end_transaction(producer, epoch, sequence);
        }
        let (transactional, now) = (kind >= 3, self.now());
        let mut meta = BatchMeta { transactional, ..BatchMeta::default() };
        if kind > 0 {
            (meta.producer_id, meta.producer_epoch, meta.base_sequence) = (producer, epoch, sequence);
        }
        let mut builder = BatchBuilder::new(meta);
        let base = self.log.end().0;
        let count = 1 + i32::try_from(self.rng.below(3)).unwrap();
        for delta in 0..count {
            let key = vec![b'k', u8::try_from(self.rng.below(15)).unwrap()];
            let value = (!self.rng.chance(1, 3)).then(|| vec![b'v'; self.rng.index(40)]);
            let fields = RecordFields {
                timestamp: now.wall.0,
                key: Some(&key),
                value: value.as_deref(),
                headers: &[],
            };
            builder.push(&fields);
            self.known.push(Known {
                found: (base + i64::from(delta), key, value),
                end: base + i64::from(count),
                producer,
                epoch,
                next_sequence: sequence + count,
                transactional,
                marker: None,
            });
        }
        let bytes = builder.finish();
        let checked = CheckedBatches::from_produce(&bytes).unwrap();
        let origin = Origin::Client { strict: true };
        assert!(!self.log.append(&checked, origin, LeaderEpoch(1), now).unwrap().duplicate);
    }

    fn end_transaction(&mut self, producer: i64, epoch: i16, sequence: i32) {
        let marker = if self.rng.chance(1, 2) { EndTxn::Abort } else { EndTxn::Commit };
        let raises = producer % 9 > 5;
        let (epoch, next_sequence) = if raises { (epoch + 1, 0) } else { (epoch, sequence) };
        let bytes =
            EndTxnMarker { end: marker, coordinator_epoch: 0 }.batch(producer, epoch, self.now().wall);
        let origin = Origin::Marker { transaction_version: if raises { 2 } else { 1 } };
        let checked = CheckedBatches::from_broker(&bytes).unwrap();
        let appended = self.log.append(&checked, origin, LeaderEpoch(1), self.now()).unwrap();
        let (found, end) = ((appended.base.0, Vec::new(), None), appended.end.0);
        let (transactional, marker) = (true, Some(marker));
        self.known.push(Known { found, end, producer, epoch, next_sequence, transactional, marker });
    }

    fn step(&mut self, tally: &mut Tally) {
        self.millis += self.rng.below(1_500);
        self.disk.set_clock(self.now().wall);
        match self.rng.below(100) {
            0..70 => self.append(),
            70..75 => {
                let bytes_max = 1 + self.rng.below(600);
                self.replicate(bytes_max);
            }
            75..85 => {
                let ahead: Vec<i64> = self
                    .known
                    .iter()
                    .map(|known| known.end)
                    .filter(|end| *end > self.high_watermark.0)
                    .collect();
                if !ahead.is_empty() {
                    self.high_watermark = EndOffset(ahead[self.rng.index(ahead.len())]);
                }
                self.log.replicated_to(self.high_watermark);
            }
            85..87 => {
                let ahead = self.rng.below(20);
                let cut = EndOffset(self.high_watermark.0 + i64::try_from(ahead).unwrap());
                let end = self.log.truncate_to(cut, self.now()).unwrap();
                self.known.retain(|known| known.end <= end.0);
                self.high_watermark = self.high_watermark.min(end);
            }
            87..89 => {
                let stable = self.log.last_stable_offset(self.high_watermark);
                let job = self.log.plan_retention(stable, self.now()).unwrap();
                job.into_iter().for_each(|job| job.run().unwrap().run().unwrap());
            }
            89..91 => self.checkpoint_if_due(),
            _ => self.compact(tally),
        }
    }

    fn checkpoint_if_due(&mut self) {
        match self.checkpoint.take() {
            Some(job) => self.log.checkpointed(job.run().unwrap()),
            None => self.checkpoint = self.log.checkpoint_job(),
        }
    }

    fn replicate(&mut self, bytes_max: u64) {
        let from = self.replica.end();
        if from < self.log.start() {
            self.replica.start_over_at(self.log.start(), self.now()).unwrap();
        }
        let from = self.replica.end();
        let Some(slice) = self.log.read(from, bytes_max, self.high_watermark, true).unwrap() else { return };
        let mut bytes = vec![0; usize::try_from(slice.length).unwrap()];
        slice.file.read_at(&mut bytes, slice.position).unwrap();
        // The first batch may begin before the start of the log.
        let first = parse_batches(&bytes).next().unwrap().unwrap().header().base_offset;
        if first < from.0 {
            self.replica.start_over_at(EndOffset(first), self.now()).unwrap();
        }
        let checked = CheckedBatches::from_leader(&bytes, self.replica.end()).unwrap().unwrap();
        self.replica.append_as_follower(&checked, at(self.millis)).unwrap();
        if self.rng.chance(1, 4) {
            compact(&mut self.replica, at(self.millis), MEMORY);
        }
    }

    /// One compaction, which may be cut short by a crash.
    fn compact(&mut self, tally: &mut Tally) {
        flush(&mut self.log);
        let stable = self.log.last_stable_offset(self.high_watermark);
        let start = self.log.start();
        let before = committed(&mut self.log, start, stable, 900);
        let (_, markers) = all_offsets(&mut self.log, stable);
        self.log.slowest_replica_at(self.replica.end());
        let crash = self.rng.chance(1, 3).then(|| self.disk.operations() + self.rng.below(400));
        self.disk.fail_from(crash);
        let is_whole = self.try_to_compact().is_ok();
        self.disk.fail_from(None);
        let now = self.now().wall;
        for known in self.known.iter().filter(|known| known.found.2.is_none() && known.end <= stable.0) {
            self.met.entry(known.found.0).or_insert(now);
        }
        if !is_whole || self.rng.chance(1, 3) {
            self.reopen();
        }
        assert!(self.log.last_stable_offset(self.high_watermark) >= stable);
        let after = committed(&mut self.log, start, stable, 900);
        assert!(after.iter().all(|found| before.contains(found)), "records are back: {before:?}, {after:?}");
        assert_eq!(values(&before), values(&after));
        let tombstones = |found: &[Found]| found.iter().filter(|found| found.2.is_none()).count();
        tally.records += before.len() - after.len();
        tally.tombstones += tombstones(&before) - tombstones(&after);
        tally.markers += markers - all_offsets(&mut self.log, stable).1;
        self.check(stable);
    }

    fn try_to_compact(&mut self) -> Result<(), ()> {
        let memory = [100, 600, MEMORY][self.rng.index(3)];
        let config = LogConfig { segment_bytes: 1_500, ..self.config.clone() };
        self.log.configure(config);
        let job = self.log.compaction_job(self.high_watermark, self.now());
        self.log.configure(self.config.clone());
        let Some(job) = job.map_err(|_| ())? else { return Ok(()) };
        let done = job.run(&InvertingCodec, memory).map_err(|_| ())?;
        if let Some(swap) = self.log.compacted(done).map_err(|_| ())? {
            swap.run().map_err(|_| ())?;
            self.log.swapped();
        }
        Ok(())
    }

    /// The machine ends. Half of the time, all that is derived from the log is lost as well.
    fn reopen(&mut self) {
        let (start, end) = (self.log.start(), self.log.end());
        let last_batches = |log: &Log| -> Vec<_> {
            let last =
                |state: &crate::producer::ProducerState| state.batches().last().map(|b| b.last_sequence);
            log.producers().iter().map(|(id, state)| (id, state.epoch, last(state))).collect()
        };
        let producers = last_batches(&self.log);
        let survive = [0, 50, 100][self.rng.index(3)];
        self.disk = self.disk.crash_clone(&mut self.rng, survive);
        if start.0 == 0 && self.rng.chance(1, 2) {
            for entry in self.disk.list("c-0").unwrap() {
                if entry.name.ends_with(".snapshot") || entry.name.ends_with(".txnindex") {
                    self.disk.remove(&format!("c-0/{}", entry.name)).unwrap();
                }
            }
            // Else the next crash might bring back some of them.
            self.disk.sync_dir("c-0").unwrap();
        }
        self.checkpoint = None;
        self.log = open_with(&self.disk, &self.config, self.now());
        assert_eq!((self.log.start(), self.log.end()), (start, end));
        assert_eq!(last_batches(&self.log), producers);
        // What ended before the snapshot counts as replicated.
        self.high_watermark = end;
    }

    /// How the transaction of a record ended.
    fn outcome(&self, record: &Known) -> Option<EndTxn> {
        let mut later = self.known.iter().filter(|known| known.found.0 > record.found.0);
        later.find_map(|known| known.marker.filter(|_| known.producer == record.producer))
    }

    fn check(&mut self, stable: EndOffset) {
        let start = self.log.start();
        let records = self.known.iter().filter(|known| known.marker.is_none());
        let expected: Vec<Found> = records
            .clone()
            .filter(|known| (start.0..stable.0).contains(&known.found.0))
            .filter(|known| !known.transactional || self.outcome(known) == Some(EndTxn::Commit))
            .map(|known| known.found.clone())
            .collect();
        let shown = committed(&mut self.log, start, stable, 900);
        let was_written = |found| expected.binary_search(found).is_ok();
        assert!(shown.iter().all(was_written), "shown {shown:?}, committed {expected:?}");
        assert_eq!(values(&shown), values(&expected), "latest values");
        let latest: BTreeMap<_, _> = expected.iter().map(|found| (&found.1, found)).collect();
        for (offset, _, _) in latest.into_values().filter(|found| !shown.contains(found)) {
            let met = self.met.get(offset).expect("no compaction has met it");
            assert!(
                self.now().wall > met.plus(self.config.delete_retention),
                "the tombstone at {offset} went too early"
            );
        }
        let from = EndOffset(start.0 + i64::try_from(self.rng.below(40)).unwrap()).min(stable);
        let part = committed(&mut self.log, from, stable, 100 + self.rng.below(900));
        let rest: Vec<_> = shown.into_iter().filter(|found| found.0 >= from.0).collect();
        assert_eq!(part, rest, "from {from} on");
        let untouched: Vec<i64> =
            records.map(|known| known.found.0).filter(|offset| *offset >= stable.0).collect();
        let (offsets, _) = all_offsets(&mut self.log, stable);
        let is_record = |offset: &i64| untouched.binary_search(offset).is_ok();
        assert_eq!(offsets.into_iter().filter(is_record).collect::<Vec<_>>(), untouched);
    }

    /// The replica gets the rest, and must be as good a leader.
    fn check_replica(&mut self) {
        self.high_watermark = self.log.end();
        while self.replica.end() < self.log.end() {
            self.replicate(500);
        }
        let stable = self.log.last_stable_offset(self.log.end());
        assert_eq!(self.replica.last_stable_offset(self.log.end()), stable);
        let start = self.log.start().max(self.replica.start());
        let here = committed(&mut self.log, start, stable, 900);
        let there = committed(&mut self.replica, start, stable, 900);
        assert_eq!(values(&here), values(&there));
    }
}

#[test]
fn readers_of_committed_records_see_the_same_before_and_after() {
    let mut tally = Tally::default();
    for seed in base::seeds(rounds(40)) {
        println!("seed {seed}");
        let mut rig = Rig::new(seed);
        for _ in 0..300 {
            rig.step(&mut tally);
        }
        rig.check_replica();
    }
    assert!(tally.records > 1_000 && tally.tombstones > 200 && tally.markers > 50, "{tally:?}");
}
