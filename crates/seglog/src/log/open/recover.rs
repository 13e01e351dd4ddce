//! Recovering a log's segments when it is opened.
//!
//! Data past the flush point is checked byte by byte and cut off at the first damaged batch. The rest must be settled,
//! which is to say flushed, before anything can read it (rule B6). Below the flush point only headers are read, from
//! the last index entry on. The batch that ends at the flush point determines the end of the log, so its checksum is
//! checked as well; all others are checked by their readers. Damage below the flush point is an error and is never cut
//! off (rule B9).

use super::{Listing, OpenReport, Truncation};
use crate::aborted::AbortedIndex;
use crate::audit::Audit;
use crate::dir::{FlushPoint, Indexed, LogDir, PartitionKey};
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::epochs::EpochCache;
use crate::gap_index::{GapCheck, GapIndex};
use crate::index::{Entry, SegmentIndex, relative};
use crate::log::checkpoint::CheckpointState;
use crate::log::closed::Closed;
use crate::log::compaction::CompactState;
use crate::log::flush::FlushState;
use crate::log::retention::remove_segment;
use crate::log::{Log, LogConfig, LogDamage, OpenLogError};
use crate::names::{FileKind, PartitionName, Stage, path};
use crate::page_cache::redirty;
use crate::producer::ProducerStates;
use crate::scan::{
    ChecksumScan, Damage, HeaderScan, LocatedBatch, Order, ScanError, is_confirmed, is_torn, until_damage,
};
use crate::segment::{Index, ScanEnd, Segment, read_index};
use base::{EndOffset, LeaderEpoch, Now, hit, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::record::BatchError;

/// A log on its way.
pub(in crate::log) struct Recovery<'d> {
    dir: &'d LogDir,
    path: &'d str,
    config: &'d LogConfig,
    point: Option<FlushPoint>,
    closed: BTreeMap<i64, Closed>,
    /// Segments that were looked at, in order.
    tail: Vec<Segment>,
    end: i64,
    /// Apache Kafka's cleaner may have taken away the end of the segment before the one that begins here.
    gap_before: Option<i64>,
    /// The base offset of the segment after the one that is being recovered.
    next_base: Option<i64>,
    pub(in crate::log) epochs: Vec<(LeaderEpoch, i64)>,
    /// Neither the flush point nor the batches after it show a transaction.
    no_transactions: bool,
    /// Something was kept or cut past the flush point.
    touched: bool,
    pub(in crate::log) report: OpenReport,
}

/// The directory and identity of a recovered log.
pub(in crate::log) struct LogLocation {
    pub(in crate::log) dir: Arc<LogDir>,
    pub(in crate::log) name: PartitionName,
    pub(in crate::log) key: PartitionKey,
    pub(in crate::log) start: EndOffset,
    pub(in crate::log) now: Now,
}

impl<'d> Recovery<'d> {
    pub(in crate::log) fn new(
        dir: &'d LogDir,
        path: &'d str,
        config: &'d LogConfig,
        point: Option<FlushPoint>,
    ) -> Self {
        Self {
            dir,
            path,
            config,
            point,
            closed: BTreeMap::new(),
            tail: Vec::new(),
            end: 0,
            gap_before: None,
            next_base: None,
            epochs: Vec::new(),
            no_transactions: point.is_some_and(|point| point.no_transactions),
            touched: false,
            report: OpenReport::default(),
        }
    }

    pub(in crate::log) fn run(mut self, listing: &Listing) -> Result<Self, OpenLogError> {
        let mut known = self.point.unwrap_or_default();
        if known.end <= known.start {
            // No record is marked as durable; an interrupted restart of the log at another offset looks like this.
            known.end = EndOffset::ZERO;
        }
        self.check_head(listing, known)?;
        // What lies before the start is deleted, perhaps not all of it yet: there may be holes.
        let floor = listing.bases.range(..=known.end.max(known.start).0).next_back();
        // A segment that was closed after the flush may have a tail that was cut off in memory only.
        let before = floor.filter(|base| **base == known.end.0 && known.start < known.end);
        self.gap_before = before.copied().filter(|_| self.dir.was_kafkas());
        let before = before.and_then(|base| listing.bases.range(..base).next_back());
        let floor = before.or(floor).or_else(|| listing.bases.first());
        let Some(floor) = floor.copied() else { return self.start_empty(known.start.0) };
        self.closed = listing.bases.range(..floor).map(|base| (*base, Closed::Unseen)).collect();
        self.end = floor;
        let tail: Vec<i64> = listing.bases.range(floor..).copied().collect();
        for (index, base) in tail.iter().enumerate() {
            self.next_base = tail.get(index + 1).copied();
            if self.gap_before == Some(*base) {
                self.end = self.end.max(*base);
            }
            let follows = if self.is_unbroken() { *base == self.end } else { *base >= self.end };
            if !follows {
                self.stop(BatchError::OffsetsNotIncreasing { expected: self.end, found: *base }, 0, false);
            } else {
                self.recover_segment(*base, known.end.0)?;
            }
            if follows && self.next_base == Some(self.end) && self.report.truncation.take().is_some() {
                hit!(closed_segment_truncated);
            }
            if self.report.truncation.is_some() {
                let kept = index + usize::from(follows);
                self.remove_segments(&tail[kept..])?;
                break;
            }
        }
        if self.end < known.start.0 {
            return self.start_over(known.start.0);
        }
        Ok(self)
    }

    /// Past the flush point no compaction has made holes between segments. A log without a flush point was never
    /// compacted either, unless Apache Kafka did it.
    fn is_unbroken(&self) -> bool {
        self.point.is_some() || !self.dir.was_kafkas()
    }

    /// All durable data must exist; a missing log is the same as a truncated one.
    fn check_head(&self, listing: &Listing, known: FlushPoint) -> Result<(), OpenLogError> {
        if known.end <= known.start || planted!(B9) {
            return Ok(());
        }
        let damage = match listing.bases.first().copied().map(EndOffset) {
            None => LogDamage::Short { end: known.start, flushed: known.end },
            Some(first) if first > known.start => LogDamage::Beheaded { first, start: known.start },
            Some(_) => return Ok(()),
        };
        Err(OpenLogError::Damaged(damage))
    }

    fn start_empty(mut self, base: i64) -> Result<Self, OpenLogError> {
        self.tail.push(Segment::create(&**self.dir.disk(), self.path, base)?);
        self.end = base;
        Ok(self)
    }

    /// Everything that is there lies before the start: none of it counts.
    fn start_over(mut self, base: i64) -> Result<Self, OpenLogError> {
        let all: Vec<i64> =
            self.closed.keys().copied().chain(self.tail.iter().map(|segment| segment.base)).collect();
        self.remove_segments(&all)?;
        self.closed.clear();
        self.tail.clear();
        self.touched = false;
        self.start_empty(base)
    }

    /// Walks what was durable of a segment and checks the rest.
    fn recover_segment(&mut self, base: i64, flushed: i64) -> Result<(), OpenLogError> {
        let disk = self.dir.disk();
        let file = disk.open(&path(self.path, base, FileKind::Log, Stage::Live), OpenMode::Write)?;
        let mut segment = Segment::of_file(base, file, Index::Memory(SegmentIndex::default()))?;
        let mut position = 0;
        self.end = base;
        if flushed > base {
            match self.walk_durable(&mut segment, flushed) {
                Ok(walked) => (position, self.end) = (walked.position, walked.end),
                Err(OpenLogError::Damaged(LogDamage::Batch { damage, .. })) if planted!(B9) => {
                    self.end = segment
                        .end_before(damage.position)
                        .map_err(|error| OpenLogError::scan(base, error))?;
                    return self.cut(segment, damage);
                }
                Err(error) => return Err(error),
            }
        }
        segment.trim_index_files(&**self.dir.disk(), self.path)?;
        if !planted!(B27) {
            redirty(&*segment.file, position..segment.size)?;
        }
        self.checksum_scan(segment, position)
    }

    /// Reads the headers of a segment's durable part from the last index entry on. A log is only refused for damage in
    /// its own data, so without its index (rule B7).
    fn walk_durable(&self, segment: &mut Segment, flushed: i64) -> Result<ScanEnd, OpenLogError> {
        let index = self.read_indexes(segment.base)?;
        let is_short_cut = !index.offsets.is_empty();
        match self.walk_from(segment, index, flushed) {
            Err(OpenLogError::Damaged(_)) if is_short_cut => {
                hit!(index_dropped);
                self.walk_from(segment, SegmentIndex::default(), flushed)
            }
            walked => walked,
        }
    }

    fn walk_from(
        &self,
        segment: &mut Segment,
        index: SegmentIndex,
        flushed: i64,
    ) -> Result<ScanEnd, OpenLogError> {
        segment.written = (index.offsets.len(), index.times.len());
        let walked = segment
            .resume(index, self.config.index_interval_bytes, Some(flushed))
            .and_then(|walked| self.check_last(segment, &walked, flushed).map(|()| walked))
            .map_err(|error| OpenLogError::scan(segment.base, error))?;
        if walked.end < flushed && self.gap_before != Some(flushed) && !planted!(B9) {
            let (end, flushed) = (EndOffset(walked.end), EndOffset(flushed));
            return Err(OpenLogError::Damaged(LogDamage::Short { end, flushed }));
        }
        Ok(walked)
    }

    /// The last batch of a walk must be what was written, and end where the flush ended: the log's end rests on
    /// it, and its base offset lies outside of its checksum.
    fn check_last(&self, segment: &Segment, walked: &ScanEnd, flushed: i64) -> Result<(), ScanError> {
        let Some(last) = &walked.last else { return Ok(()) };
        let LocatedBatch { header, position } = last;
        let order = Order::Increasing;
        ChecksumScan::new(&*segment.file, *position, walked.position, header.base_offset, order).next()?;
        // Apache Kafka's cleaner may have taken away what ended at its recovery point.
        let leaves_gap = self.dir.was_kafkas() && header.base_offset >= flushed;
        // So may ours, in a newer copy that an operator has put in place of the directory.
        let may_be_newer =
            self.config.compacts && (header.base_offset >= flushed || header.record_count == 0);
        if walked.end > flushed
            && !leaves_gap
            && !(may_be_newer && is_confirmed(&*segment.file, segment.size, last, self.next_base)?)
        {
            let (base_offset, last_offset_delta) = (header.base_offset, header.last_offset_delta);
            let cause = BatchError::InvalidOffsetRange { base_offset, last_offset_delta };
            return Err(ScanError::Damaged(Damage { position: *position, cause }));
        }
        Ok(())
    }

    /// The index entries that the flush point records as complete; none if some of them are missing.
    fn read_indexes(&self, base: i64) -> Result<SegmentIndex, OpenLogError> {
        let indexed = self.point.unwrap_or_default().indexed;
        if indexed.base != base || indexed.offsets == 0 {
            return Ok(SegmentIndex::default());
        }
        let disk = self.dir.disk();
        let mut offsets = read_entries_of(&**disk, self.path, base, FileKind::OffsetIndex)?;
        let mut times = read_entries_of(&**disk, self.path, base, FileKind::TimeIndex)?;
        if offsets.len() < indexed.offsets as usize || times.len() < indexed.times as usize {
            hit!(index_dropped);
            return Ok(SegmentIndex::default());
        }
        offsets.truncate(indexed.offsets as usize);
        times.truncate(indexed.times as usize);
        Ok(SegmentIndex::new(offsets, times))
    }

    /// Checks a segment's batches from `position` on, and cuts it at the first bad one.
    fn checksum_scan(&mut self, mut segment: Segment, position: u64) -> Result<(), OpenLogError> {
        let strict = self.is_unbroken() && !self.config.compacts;
        let order = if strict { Order::Contiguous } else { Order::Increasing };
        let file = Arc::clone(&segment.file);
        let mut checksum_scan = ChecksumScan::new(&*file, position, segment.size, self.end, order);
        let index =
            (position < segment.size).then(|| GapIndex::open(&**self.dir.disk(), self.path, segment.base));
        let mut gaps = GapCheck::new(index.flatten(), segment.size, self.next_base);
        self.touched |= position < segment.size;
        self.report.checked_bytes += segment.size - position;
        loop {
            match checksum_scan.next() {
                Ok(None) => break,
                Ok(Some(located)) => {
                    let header = &located.header;
                    // Where offsets may jump, a torn base offset shows in that no segment could name it.
                    if relative(segment.base, header.last_offset().0).is_none() {
                        let (base_offset, last_offset_delta) = (header.base_offset, header.last_offset_delta);
                        let cause = BatchError::InvalidOffsetRange { base_offset, last_offset_delta };
                        return self.cut(segment, Damage { position: located.position, cause });
                    }
                    if header.base_offset > self.end
                        && !gaps.confirms(&located)
                        && !self.accepts_gap(&segment, &located)?
                    {
                        let cause = BatchError::OffsetsNotIncreasing {
                            expected: self.end,
                            found: header.base_offset,
                        };
                        return self.cut(segment, Damage { position: located.position, cause });
                    }
                    segment.note(header, located.position, self.config.index_interval_bytes);
                    self.no_transactions &= !header.attributes.is_transactional();
                    self.epochs.push((LeaderEpoch(header.partition_leader_epoch), header.base_offset));
                    self.end = header.end_offset().0;
                }
                Err(ScanError::Damaged(damage)) => match self.after_deleted(&segment, &damage)? {
                    Some(next) => {
                        hit!(damage_before_start_passed);
                        checksum_scan = ChecksumScan::new(
                            &*file,
                            next.position,
                            segment.size,
                            next.header.base_offset,
                            order,
                        );
                    }
                    None => return self.cut(segment, damage),
                },
                Err(error) => return Err(OpenLogError::scan(segment.base, error)),
            }
        }
        self.tail.push(segment);
        Ok(())
    }

    /// Whether to keep an unflushed batch after a gap that the index lacks. It is fetched again, unless it may have been promised as
    /// flushed, or an earlier release may have written it (B48) and its successor confirms its offsets (B42).
    fn accepts_gap(&self, segment: &Segment, batch: &LocatedBatch) -> Result<bool, OpenLogError> {
        let follows_deleted = batch.header.base_offset <= self.point.unwrap_or_default().start.0;
        if self.config.is_flushed || !self.is_unbroken() || follows_deleted || planted!(B42) {
            return Ok(true);
        }
        if self.config.has_indexed_gaps && self.point.is_some() && self.next_base.is_none() && !planted!(B48)
        {
            return Ok(false);
        }
        let next = until_damage(
            HeaderScan::new(&*segment.file, batch.end_position(), segment.size, i64::MIN).next(),
        )?;
        let next = next.map(|next| next.header.base_offset).or(self.next_base);
        Ok(next.is_some_and(|next| next >= batch.header.end_offset().0))
    }

    /// The next valid batch after a damaged one, if everything in between lies before the start offset: that part is
    /// deleted, although it still exists, and must not affect the batches after it. The start offset may be recorded
    /// before the flush point is.
    fn after_deleted(
        &self,
        segment: &Segment,
        damage: &Damage,
    ) -> Result<Option<LocatedBatch>, OpenLogError> {
        let start = self.point.unwrap_or_default().start.0;
        if self.end >= start || !matches!(damage.cause, BatchError::CrcMismatch { .. }) {
            return Ok(None);
        }
        let file = &*segment.file;
        let mut header_scan = HeaderScan::new(file, damage.position, segment.size, self.end);
        while let Ok(Some(LocatedBatch { header, .. })) = header_scan.next() {
            // The checksum does not cover the base offset, so a torn write can lower that of a valid batch. The next batch
            // must follow the records of this one. Their count is the bound, because damage may have raised the last offset.
            let least = header.base_offset + i64::from(header.record_count.max(1));
            match ChecksumScan::new(file, header_scan.position(), segment.size, least, Order::Increasing)
                .next()
            {
                Ok(next) => return Ok(next.filter(|next| next.header.base_offset <= start)),
                Err(ScanError::Damaged(_)) => {}
                Err(error) => return Err(OpenLogError::scan(segment.base, error)),
            }
        }
        Ok(None)
    }

    fn cut(&mut self, mut segment: Segment, damage: Damage) -> Result<(), OpenLogError> {
        hit!(tail_truncated);
        let (bytes, is_torn) =
            (segment.size - damage.position, is_torn(&*segment.file, segment.size, damage)?);
        segment.file.truncate(damage.position)?;
        segment.size = damage.position;
        self.tail.push(segment);
        self.stop(damage.cause, bytes, is_torn && self.next_base.is_none());
        Ok(())
    }

    /// The log ends here.
    fn stop(&mut self, cause: BatchError, bytes: u64, is_torn: bool) {
        self.touched = true;
        self.report.truncation = Some(Truncation { end: EndOffset(self.end), cause, bytes, is_torn });
    }

    fn remove_segments(&mut self, bases: &[i64]) -> Result<(), OpenLogError> {
        for base in bases.iter().rev() {
            hit!(segment_truncated);
            if let Some(truncation) = &mut self.report.truncation {
                truncation.bytes +=
                    self.dir.disk().length(&path(self.path, *base, FileKind::Log, Stage::Live))?;
            }
            remove_segment(&**self.dir.disk(), self.path, *base)?;
        }
        Ok(())
    }

    /// The files of the tail, if it may not be on the device as it is here.
    pub(in crate::log) fn in_doubt(&self) -> Vec<Arc<dyn DiskFile>> {
        let tail = self.tail.iter().filter(|_| self.touched);
        tail.map(|segment| Arc::clone(&segment.file)).collect()
    }

    pub(in crate::log) fn into_log(mut self, location: LogLocation) -> Result<Log, OpenLogError> {
        let LogLocation { dir, name, key, start, now } = location;
        let Some(mut active) = self.tail.pop() else {
            return Err(OpenLogError::Damaged(LogDamage::Short { end: start, flushed: start }));
        };
        active.gap_index = GapIndex::resume(&**dir.disk(), self.path, active.base, active.size)?;
        let mut unsealed = Vec::new();
        for mut segment in self.tail {
            segment.note_end();
            segment.gap_index = GapIndex::open(&**dir.disk(), self.path, segment.base);
            unsealed.push(segment.base);
            self.closed.insert(segment.base, segment.into());
        }
        let first = self.closed.first_key_value().map_or(active.base, |(base, _)| *base);
        let end = EndOffset(self.end);
        let generation = dir.points().open_generation(key);
        let cleaned = dir.cleaned(&name);
        Ok(Log {
            failed_deletions: Vec::new(),
            flush: FlushState::new(generation, unsealed, !dir.was_clean()),
            checkpoint: CheckpointState::new(now, self.report.checked_bytes),
            path: self.path.into(),
            now,
            dir,
            name,
            key,
            config: self.config.clone(),
            opened: self
                .closed
                .iter()
                .filter(|(_, slot)| slot.open().is_some())
                .map(|(base, _)| *base)
                .collect(),
            closed: self.closed,
            active,
            start: start.max(EndOffset(first)),
            end,
            flushed: end,
            indexed: Indexed::default(),
            compact: CompactState::new(cleaned.min(end).0),
            untimed: crate::log::read::untimed::UntimedIndexes::default(),
            arrivals: crate::log::arrivals::Arrivals::default(),
            flaws: Vec::new(),
            tier: None,
            are_ends_checked: false,
            incomplete_to: EndOffset::ZERO,
            repairs: crate::log::Repairs::default(),
            unlinked: None,
            is_half_cut: false,
            cut_tail: self.report.truncation,
            epochs: EpochCache::default(),
            producers: ProducerStates::default(),
            aborted: AbortedIndex::default(),
            audit: Audit::new(if self.no_transactions { 0 } else { end.0 }),
            snapshots: BTreeSet::new(),
        })
    }
}

fn read_entries_of<E: Entry>(
    disk: &dyn Disk,
    dir: &str,
    base: i64,
    kind: FileKind,
) -> Result<Vec<E>, OpenLogError> {
    Ok(read_index(disk, &path(dir, base, kind, Stage::Live))?)
}
