//! Creating, opening and recovering a log.
//!
//! Opening lists the directory and reads the segment with the flush point and those after it, nothing else: the cost
//! does not grow with the log. Their recovery is described in `recover`.

mod claim;
mod recover;
pub(crate) mod unsettled;

use super::{Log, LogConfig, LogDamage, OpenLogError, ReadError, Unsettled};
use crate::aborted::AbortedTransaction;
use crate::compact::complete_swaps;
use crate::dir::{FlushPoint, LogDir, PartitionKey, topic_in};
use crate::disk::{Disk, DiskErrorKind};
use crate::durable::{read_small, remove_if_there, sync_parent};
use crate::epochs::EpochCache;
use crate::names::{
    FileKind, LEADER_EPOCHS, PartitionName, QUARANTINE, REPAIRS, Stage, TIER, parse_segment_file, path,
};
use crate::producer::{self, ProducerStates};
use crate::scan::{HeaderScan, LocatedBatch, ScanError, read_marker, until_damage, verify};
use crate::segment::Segment;
use crate::text;
use base::{EndOffset, LeaderEpoch, Now, Timestamp, TopicId, hit, planted};
use claim::claim;
use recover::{LogLocation, Recovery};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use wire::record::BatchError;

/// How far back a snapshot's producer windows are looked for.
const WINDOW_STRETCH: u64 = 256 << 10;

/// What opening a log found and did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenReport {
    /// Bytes past the flush point that were checked.
    pub checked_bytes: u64,
    /// What was cut off.
    pub truncation: Option<Truncation>,
}

/// A tail that was cut off because it was not whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Truncation {
    /// Where the log ends now.
    pub end: EndOffset,
    /// Why it does not go on.
    pub cause: BatchError,
    /// How much was cut off.
    pub bytes: u64,
    /// That was only the beginning of a batch, as a killed process leaves it.
    pub is_torn: bool,
}

/// Files of a partition directory that opening works with.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub(super) bases: BTreeSet<i64>,
    snapshots: BTreeSet<i64>,
    /// Base offsets of segments with aborted transactions.
    aborted: BTreeSet<i64>,
    /// Paths of what a crash left behind.
    leftovers: Vec<String>,
    /// A compaction was interrupted when its result was whole.
    has_swaps: bool,
    has_quarantine: bool,
    has_tier: bool,
    has_repairs: bool,
}

impl Log {
    /// Opens the log of a partition, creating its directory and first segment if there are none; only then it
    /// does not wait for the device.
    ///
    /// # Errors
    /// Any [`OpenLogError`].
    pub fn create(
        dir: &Arc<LogDir>,
        name: &PartitionName,
        topic: TopicId,
        config: LogConfig,
        now: Now,
    ) -> Result<Self, OpenLogError> {
        Self::create_unsettled(dir, name, topic, config, now)?.settle()
    }

    /// As [`Log::create`], but what was recovered is left to be made durable.
    ///
    /// # Errors
    /// Any [`OpenLogError`].
    pub fn create_unsettled(
        dir: &Arc<LogDir>,
        name: &PartitionName,
        topic: TopicId,
        config: LogConfig,
        now: Now,
    ) -> Result<Unsettled, OpenLogError> {
        dir.admit_partition(name)?;
        match dir.disk().create_dir(&name.to_string()) {
            Err(error) if error.kind == DiskErrorKind::AlreadyExists => {}
            other => other?,
        }
        Self::open_unsettled(dir, name, topic, config, now)
    }

    /// Opens the log in an existing partition directory and recovers it. Waits for the device.
    ///
    /// # Errors
    /// Any [`OpenLogError`].
    pub fn open(
        dir: &Arc<LogDir>,
        name: &PartitionName,
        topic: TopicId,
        config: LogConfig,
        now: Now,
    ) -> Result<(Self, OpenReport), OpenLogError> {
        let unsettled = Self::open_unsettled(dir, name, topic, config, now)?;
        let report = unsettled.report();
        Ok((unsettled.settle()?, report))
    }

    /// As [`Log::open`], but what was recovered is left to be made durable. Waits for the device only where something
    /// was interrupted that has to be completed first.
    ///
    /// # Errors
    /// Any [`OpenLogError`].
    pub fn open_unsettled(
        dir: &Arc<LogDir>,
        name: &PartitionName,
        topic: TopicId,
        config: LogConfig,
        now: Now,
    ) -> Result<Unsettled, OpenLogError> {
        if dir.fenced().is_some() {
            return Err(OpenLogError::Fenced);
        }
        let path: Arc<str> = name.to_string().into();
        let key = PartitionKey { topic, partition: name.partition() };
        // Recovery may truncate the log.
        dir.drain_journal_of(key)?;
        let metadata = claim(dir, &path, topic, dir.flush_point(key, name).is_some())?;
        let mut listing = Listing::read(&**dir.disk(), &path)?;
        if listing.has_swaps {
            complete_swaps(&**dir.disk(), &path).map_err(|error| OpenLogError::scan(0, error))?;
            listing = Listing::read(&**dir.disk(), &path)?;
        }
        let point = listing.flush_point(dir, key, name);
        listing.remove_leftovers(&**dir.disk())?;
        let start = point.unwrap_or_default().start;
        let recovery = Recovery::new(dir, &path, &config, point).run(&listing)?;
        let (report, epochs) = (recovery.report, recovery.epochs.clone());
        let mut in_doubt = recovery.in_doubt();
        if !in_doubt.is_empty() {
            // Without their topic id, the batches would be set aside after a power failure.
            in_doubt.extend(metadata.clone());
        }
        let name = name.clone();
        let mut log = recovery.into_log(LogLocation { dir: Arc::clone(dir), name, key, start, now })?;
        if listing.has_tier {
            log.load_tier()?;
        }
        if listing.has_repairs {
            log.repairs = super::Repairs::read(&**log.dir.disk(), &log.path)?;
        }
        log.load_epochs(&epochs)?;
        log.check_last_epoch(point.unwrap_or_default())?;
        log.load_arrivals(now.wall);
        if listing.has_quarantine {
            log.load_flaws()?;
        }
        log.note_aborted_files(&listing.aborted);
        log.load_producers(listing.snapshots, point, now)?;
        if let Some(metadata) = metadata {
            log.flush.mark_new(metadata);
        }
        Ok(Unsettled::new(log, in_doubt, report))
    }

    /// The topic that a partition directory belongs to.
    ///
    /// # Errors
    /// As the disk.
    pub fn topic_of(dir: &LogDir, name: &PartitionName) -> Result<Option<TopicId>, OpenLogError> {
        Ok(topic_in(&**dir.disk(), &name.to_string())?)
    }

    /// Reads the checkpoint, and the later epochs from the log.
    fn load_epochs(&mut self, swept: &[(LeaderEpoch, i64)]) -> Result<(), OpenLogError> {
        let file = read_small(&**self.dir.disk(), &format!("{}/{LEADER_EPOCHS}", self.path))?;
        match file.as_deref().and_then(text::decode_epochs) {
            Some(starts) => self.epochs = EpochCache::new(starts),
            None if self.end > self.start => {
                hit!(epochs_rebuilt);
                self.rebuild_epochs().map_err(read_error)?;
            }
            None => {}
        }
        self.epochs.replay(swept);
        self.epochs.truncate_end(self.end);
        self.epochs.truncate_start(self.start);
        Ok(())
    }

    /// Refuses the files of a replica with another history. No checksum covers the epoch of a batch or the epoch checkpoint, so
    /// both have to contradict the flush point.
    fn check_last_epoch(&mut self, point: FlushPoint) -> Result<(), OpenLogError> {
        let cached = |end: EndOffset| self.epochs.epoch_of(EndOffset(end.0 - 1));
        // Beyond the flush point, the cache was just built from the batches.
        self.flush.last_epoch = if self.end == point.end { point.last_epoch } else { cached(self.end) };
        if point.last_epoch.is_none() || point.end <= self.start || cached(point.end) == point.last_epoch {
            return Ok(());
        }
        let (last, base) = (point.end.0 - 1, self.floor_base(point.end.0 - 1));
        let located = self
            .ask(base, |segment| segment.find_located(last))
            .map_err(|error| OpenLogError::scan(base, error))?;
        match located.and_then(|located| point.ends_with(&located.header)) {
            Some(false) if !planted!(B31) => Err(OpenLogError::Damaged(LogDamage::Diverged { offset: last })),
            Some(_) | None => Ok(()),
        }
    }

    /// Loads the newest valid snapshot and replays the batches after it.
    fn load_producers(
        &mut self,
        mut snapshots: BTreeSet<i64>,
        point: Option<FlushPoint>,
        now: Now,
    ) -> Result<(), OpenLogError> {
        let beyond = snapshots.split_off(&(self.end.0 + 1));
        for offset in &beyond {
            self.remove_snapshot(*offset)?;
        }
        if !beyond.is_empty() {
            // Otherwise one of them might reappear after a crash when the log has grown past it with other batches.
            sync_parent(&**self.dir.disk(), &format!("{}/", self.path))?;
        }
        self.snapshots = snapshots;
        let from = self.load_snapshot(i64::MAX)?.or_else(|| {
            point.filter(|point| point.no_producers && point.end <= self.end).map(|point| point.end.0)
        });
        self.lower_aborted(from.unwrap_or(i64::MIN)).map_err(read_error)?;
        if planted!(C11) {
            self.producers = ProducerStates::default();
            return Ok(());
        }
        self.replay_producers(from.unwrap_or(i64::MIN)..i64::MAX, now).map_err(read_error)?;
        if from != Some(self.end.0) {
            self.checkpoint.note_snapshot(self.end.0, &self.producers);
        }
        Ok(())
    }

    /// Removes segments before the start whose deletion was interrupted. This is done last, because their batches may
    /// be needed to rebuild producer states.
    pub(super) fn finish_deletion(&mut self) -> Result<(), OpenLogError> {
        match self.delete_before(self.start.0) {
            Some(job) => Ok(job.run()?.run()?),
            None => Ok(()),
        }
    }

    /// Applies the batches of `range` to the producer states, and notes aborted transactions.
    pub(super) fn replay_producers(&mut self, range: Range<i64>, now: Now) -> Result<(), ReadError> {
        self.replay(range, now, |log, base, aborted| log.aborted.note(base, aborted))
    }

    /// As [`Log::replay_producers`], but aborted transactions are given to `on_abort`, with the base offset of the segment
    /// that has the marker.
    pub(super) fn replay(
        &mut self,
        range: Range<i64>,
        now: Now,
        mut on_abort: impl FnMut(&mut Self, i64, AbortedTransaction),
    ) -> Result<(), ReadError> {
        if range.start >= self.end.0 {
            return Ok(());
        }
        let from = range.start;
        self.for_each_batch(range, |log, segment, located| {
            if located.header.base_offset < from {
                return Ok(());
            }
            if located.position == 0 && segment.base > from && !log.snapshots.contains(&segment.base) {
                // As if the log had just rolled: what is deleted or cut later may need it.
                log.checkpoint.note_snapshot(segment.base, &log.producers);
            }
            if let Some(aborted) = apply_stored(&mut log.producers, segment, located, now.wall)? {
                on_abort(log, segment.base, aborted);
            }
            Ok(())
        })
    }

    /// Loads the newest valid snapshot at or before `until`, removing invalid ones; returns its offset.
    pub(super) fn load_snapshot(&mut self, until: i64) -> Result<Option<i64>, OpenLogError> {
        while let Some(offset) = self.snapshots.range(..=until).next_back().copied() {
            let path = path(&self.path, offset, FileKind::Snapshot, Stage::Live);
            let bytes = read_small(&**self.dir.disk(), &path)?;
            if let Some(states) = bytes.as_deref().and_then(producer::decode) {
                self.producers = states;
                self.refill_windows(offset);
                return Ok(Some(offset));
            }
            hit!(snapshot_dropped);
            self.remove_snapshot(offset)?;
        }
        Ok(None)
    }

    /// A snapshot has one batch per producer; up to five are needed, so that a client that had them in flight gets its
    /// responses after a restart too. Reads a bounded part of the log, and may fail without harm.
    fn refill_windows(&mut self, snapshot: i64) {
        if self.producers.is_empty() || snapshot <= self.first_base() || planted!(C11) {
            return;
        }
        let base = self.floor_base(snapshot - 1);
        let from = self.ask(base, |segment| {
            let end = segment.find(snapshot)?.map_or(segment.size, |location| location.position);
            let start = segment.floor_position(end.saturating_sub(WINDOW_STRETCH))?.unwrap_or(0);
            let first = HeaderScan::new(&*segment.file, start, segment.size, base).next()?;
            Ok(first.map_or(snapshot, |located| located.header.base_offset))
        });
        let Ok(from) = from else { return };
        let mut seen = ProducerStates::default();
        let _ = self.for_each_batch(from..snapshot, |_, segment, located| {
            apply_stored(&mut seen, segment, located, Timestamp::NONE).map(drop)
        });
        self.producers.refill(&seen);
    }

    pub(super) fn remove_snapshot(&mut self, offset: i64) -> Result<(), OpenLogError> {
        self.snapshots.remove(&offset);
        let path = path(&self.path, offset, FileKind::Snapshot, Stage::Live);
        Ok(remove_if_there(&**self.dir.disk(), &path)?)
    }
}

/// Applies a stored batch to producer states, unless it is corrupt: a flipped bit in its header could fence its producer, or
/// make a later batch pass for a retry. A header that continues a known sequence needs no checksum.
fn apply_stored(
    states: &mut ProducerStates,
    segment: &Segment,
    located: &LocatedBatch,
    seen: Timestamp,
) -> Result<Option<AbortedTransaction>, ScanError> {
    let (header, marker) = (&located.header, read_marker(&*segment.file, located)?);
    let is_unchecked = header.has_producer() && !header.attributes.is_transactional();
    if is_unchecked
        && !states.is_continued_by(header)
        && until_damage(verify(&*segment.file, located))?.is_none()
    {
        return Ok(None);
    }
    Ok(states.apply(header, marker, seen))
}

impl Listing {
    fn read(disk: &dyn Disk, dir: &str) -> Result<Self, OpenLogError> {
        let mut listing = Self::default();
        let mut indexes = Vec::new();
        for entry in disk.list(dir)? {
            let path = || format!("{dir}/{}", entry.name);
            match parse_segment_file(&entry.name) {
                Some((base, FileKind::Log, Stage::Live)) => {
                    listing.bases.insert(base);
                }
                Some((offset, FileKind::Snapshot, Stage::Live)) => {
                    listing.snapshots.insert(offset);
                }
                Some((base, kind, Stage::Live)) => {
                    listing.aborted.extend((kind == FileKind::TxnIndex).then_some(base));
                    indexes.push((base, path()));
                }
                Some((_, FileKind::Log, Stage::Swap)) => listing.has_swaps = true,
                Some(_) => listing.leftovers.push(path()),
                None if entry.name.ends_with(".tmp") => listing.leftovers.push(path()),
                None if entry.name == TIER => listing.has_tier = true,
                None if entry.name == REPAIRS => listing.has_repairs = true,
                None => listing.has_quarantine |= entry.name == QUARANTINE,
            }
        }
        let strays = indexes.into_iter().filter(|(base, _)| !listing.bases.contains(base));
        let strays: Vec<String> = strays.map(|(_, path)| path).collect();
        listing.leftovers.extend(strays);
        Ok(listing)
    }

    /// The flush point. Kafka records a start offset only if it is not the first segment's.
    fn flush_point(&self, dir: &LogDir, key: PartitionKey, name: &PartitionName) -> Option<FlushPoint> {
        let mut point = dir.flush_point(key, name)?;
        if !dir.is_recorded(key) {
            let first = self.bases.first().copied().unwrap_or_default();
            point.start = point.start.max(EndOffset(first));
        }
        Some(point)
    }

    fn remove_leftovers(&mut self, disk: &dyn Disk) -> Result<(), OpenLogError> {
        for path in self.leftovers.drain(..) {
            remove_if_there(disk, &path)?;
        }
        Ok(())
    }
}

/// Offsets of the snapshots in a partition directory.
pub(super) fn list_snapshots(disk: &dyn Disk, dir: &str) -> Result<BTreeSet<i64>, OpenLogError> {
    let names = disk.list(dir)?.into_iter();
    let snapshots = names.filter_map(|entry| match parse_segment_file(&entry.name) {
        Some((offset, FileKind::Snapshot, Stage::Live)) => Some(offset),
        Some(_) | None => None,
    });
    Ok(snapshots.collect())
}

pub(super) fn read_error(error: ReadError) -> OpenLogError {
    match error {
        ReadError::Disk(error) => OpenLogError::Disk(error),
        ReadError::Damaged(damage) => OpenLogError::Damaged(damage),
        ReadError::OutOfRange { start, end } => {
            OpenLogError::Damaged(LogDamage::Short { end, flushed: start })
        }
    }
}
