//! Reads every batch of a log, and names the offsets of its damage.

use super::segment_file::{SegmentFile, is_compacted, overlap};
use super::{Begin, DamagedBytes, Loss, Piece, StoppedDir, StoppedError, Verified, WholeBatch};
use crate::dir::{FlushPoint, PartitionKey};
use crate::disk::{Disk, DiskError, OpenMode};
use crate::epochs::{EpochCache, Neighbours};
use crate::gap_index::{GapCheck, GapIndex, Shifted};
use crate::names::{FileKind, PartitionName, Stage, parse_segment_file};
use crate::scan::{ChecksumScan, HeaderScan, LocatedBatch, Order, ScanError, is_confirmed};
use base::{LeaderEpoch, TopicId};
use std::collections::BTreeSet;
use std::ops::Range;
use wire::record::{BatchError, BatchHeader};

struct Walk<'v> {
    /// Its end is the offset that comes next.
    found: Verified,
    /// `None` without a flush point.
    flushed: Option<i64>,
    point: FlushPoint,
    /// That of the last batch.
    epoch: i32,
    /// `None` if leader epochs are not checked.
    checkpoint: Option<EpochCache>,
    /// That of the current segment.
    gap_check: GapCheck,
    visit: &'v mut dyn FnMut(Piece<'_>),
}

impl StoppedDir {
    /// Compares the checksums of a partition's batches, and its offsets with its flush point.
    ///
    /// # Errors
    /// [`StoppedError::Compacting`], or as the disk.
    pub fn verify(
        &self,
        name: &PartitionName,
        visit: impl FnMut(Piece<'_>),
    ) -> Result<Verified, StoppedError> {
        self.verify_from(name, Begin::AtStart, visit)
    }

    /// The same from another offset than the log start offset. Deleted batches are read as long as their segment exists.
    ///
    /// # Errors
    /// As [`StoppedDir::verify`].
    pub fn verify_from(
        &self,
        name: &PartitionName,
        begin: Begin,
        mut visit: impl FnMut(Piece<'_>),
    ) -> Result<Verified, StoppedError> {
        let (topic, dir) = (self.topic_of(name)?, name.to_string());
        let point =
            topic.and_then(|topic| self.points.get(&PartitionKey { topic, partition: name.partition() }));
        let bases = self.segments(&dir)?;
        let start = point.map_or_else(|| bases.first().copied().unwrap_or(0), |point| point.start.0);
        let start = match begin {
            Begin::AtStart => start,
            Begin::WithSegment => bases.iter().copied().rfind(|base| *base <= start).unwrap_or(start),
            Begin::At(offset) => offset,
        };
        // Earlier segments are deleted, although they may still exist.
        let bases = &bases[bases.partition_point(|base| *base <= start).saturating_sub(1)..];
        let offsets = start..bases.first().map_or(start, |first| start.min(*first));
        let found = Verified::empty(name.clone(), topic, offsets);
        let (flushed, point) = (point.map(|point| point.end.0), point.copied().unwrap_or_default());
        let checkpoint = Some(self.epochs_of(&found.name)?);
        let is_uncompacted = self.uncompacted.get().zip(topic).is_some_and(|(all, id)| all.contains(&id));
        let may_skip_flush_point = self.was_kafkas || !is_uncompacted || point.end <= point.start;
        let mut walk = Walk {
            found,
            flushed,
            point,
            epoch: 0,
            checkpoint,
            gap_check: GapCheck::default(),
            visit: &mut visit,
        };
        for (at, &base) in bases.iter().enumerate() {
            // Apache Kafka's cleaner leaves gaps between segments.
            if base > walk.expected() && !(self.was_kafkas && at > 0) {
                if !walk.is_durable() {
                    break;
                }
                walk.lose(base, None);
            }
            walk.found.offsets.end = base;
            let file = self.journal().open(&*self.disk, &dir, base)?;
            let next = bases.get(at + 1).copied();
            let next_epoch = next.and_then(|next| self.first_epoch(&dir, next));
            let size = file.length()?;
            let segment = SegmentFile { file: &*file, base, size, next, next_epoch, may_skip_flush_point };
            walk.gap_check = GapCheck::new(GapIndex::open(&*self.disk, &dir, base), size, next);
            if walk.segment(&segment)?.is_some() {
                break;
            }
        }
        walk.flushed.into_iter().for_each(|flushed| walk.lose(flushed, None));
        walk.found.offsets.end = walk.expected().max(start);
        Ok(walk.found)
    }

    /// `None` if the segment is empty or unreadable, which its own walk reports.
    fn first_epoch(&self, dir: &str, base: i64) -> Option<i32> {
        let file = self.journal().open(&*self.disk, dir, base).ok()?;
        let first = HeaderScan::new(&*file, 0, file.length().ok()?, base).next().ok()??;
        Some(first.header.partition_leader_epoch)
    }

    /// The base offsets, in order.
    pub(super) fn segments(&self, dir: &str) -> Result<Vec<i64>, StoppedError> {
        let mut bases = Vec::new();
        for entry in self.disk.list(dir)? {
            match parse_segment_file(&entry.name) {
                Some((base, FileKind::Log, Stage::Live)) => bases.push(base),
                Some((_, FileKind::Log, Stage::Swap)) => return Err(StoppedError::Compacting),
                Some(_) | None => {}
            }
        }
        Ok(bases)
    }
}

/// Walks one segment of any broker as [`StoppedDir::verify`] does, but without a flush point or a leader epoch checkpoint.
/// `disk` is the directory of the partition, and `next` the base offset of the following segment.
///
/// Returns the bytes after the last whole batch if there is no following segment. All other damage is visited as a loss.
///
/// # Errors
/// As the disk.
pub fn verify_segment(
    disk: &dyn Disk,
    partition: &PartitionName,
    (base, file): (i64, &str),
    next: Option<i64>,
    visit: &mut dyn FnMut(Piece<'_>),
) -> Result<Option<DamagedBytes>, DiskError> {
    let file = disk.open(file, OpenMode::Read)?;
    let size = file.length()?;
    let mut walk = Walk {
        // No loss counts as deleted.
        found: Verified::empty(partition.clone(), None, -1..base),
        flushed: None,
        point: FlushPoint::default(),
        epoch: 0,
        checkpoint: None,
        gap_check: GapCheck::new(GapIndex::open_in(disk, base), size, next),
        visit,
    };
    walk.segment(&SegmentFile {
        file: &*file,
        base,
        size,
        next,
        next_epoch: None,
        may_skip_flush_point: true,
    })
}

impl Verified {
    const fn empty(name: PartitionName, topic: Option<TopicId>, offsets: Range<i64>) -> Self {
        Self {
            name,
            topic,
            offsets,
            bytes: 0,
            losses: Vec::new(),
            deleted_damage: Vec::new(),
            epoch: 0,
            producer_id: -1,
            has_transactions: false,
            compacted_to: 0,
            epochs: Vec::new(),
            diverged: None,
            unindexed: BTreeSet::new(),
        }
    }
}

fn with_corrupt_epoch(segment: i64, batch: &LocatedBatch, right: LeaderEpoch) -> Loss {
    let BatchHeader { base_offset, last_offset_delta, .. } = batch.header;
    // The released variants have none for it.
    let cause = BatchError::InvalidOffsetRange { base_offset, last_offset_delta };
    Loss {
        offsets: base_offset..batch.header.end_offset().0,
        damage: Some(DamagedBytes { segment, bytes: batch.position..batch.end_position(), cause }),
        epoch: right.0,
        right_epoch: Some(right),
    }
}

impl Walk<'_> {
    const fn expected(&self) -> i64 {
        self.found.offsets.end
    }

    /// Whether the next offset was flushed, or may have been.
    fn is_durable(&self) -> bool {
        self.flushed.is_none_or(|flushed| self.expected() < flushed)
    }

    /// Continues at a later offset.
    fn lose(&mut self, until: i64, damage: Option<DamagedBytes>) {
        self.note(Loss { offsets: self.expected()..until, damage, epoch: self.epoch, right_epoch: None });
    }

    fn note(&mut self, loss: Loss) {
        self.found.offsets.end = loss.offsets.end.max(loss.offsets.start);
        if loss.offsets.end <= self.found.offsets.start {
            self.found.deleted_damage.extend(Some(loss).filter(|loss| loss.damage.is_some()));
        } else if loss.damage.is_some() || !loss.offsets.is_empty() {
            (self.visit)(Piece::Loss(&loss));
            self.found.losses.push(loss);
        }
    }

    /// Returns the bytes with which the log ends in this segment, if nothing shows that they were flushed.
    fn segment(&mut self, segment: &SegmentFile<'_>) -> Result<Option<DamagedBytes>, DiskError> {
        let mut position = 0;
        while let Some((from, cause)) = self.batches(segment, position)? {
            // These bytes have no offset, but a node cannot open a flushed segment that ends with them.
            if segment.next == Some(self.expected()) {
                let damage = DamagedBytes { segment: segment.base, bytes: from..segment.size, cause };
                let is_flushed = self.flushed.is_none_or(|flushed| self.expected() <= flushed);
                self.lose(self.expected(), is_flushed.then_some(damage));
                break;
            }
            let bound = self.bound(segment);
            let offsets = self.expected()..bound.unwrap_or(i64::MAX);
            let run = segment.at(from)?.map_or(Ok(None), |first| self.shifted_run(segment, &first))?;
            let last = run.map_or(from, |last| last.position);
            let mut next = if self.is_durable() { segment.search(last, offsets.clone())? } else { None };
            if let Some(first) = next
                && self.may_be_lowered(segment, last, &first)?
            {
                next = segment.search(first.position, offsets)?;
            }
            let resumes_at = next.map(|next| {
                self.gap_check.shifted(&next).map_or(next.header.base_offset, |shifted| shifted.offsets.start)
            });
            let Some(until) = resumes_at.or(bound).filter(|_| self.is_durable()) else {
                return Ok(Some(DamagedBytes { segment: segment.base, bytes: from..segment.size, cause }));
            };
            position = next.map_or(segment.size, |next| next.position);
            self.lose(until, Some(DamagedBytes { segment: segment.base, bytes: from..position, cause }));
        }
        Ok(None)
    }

    /// Whether the first whole batch after the damage at a position may have moved into the lost offsets. That leaves a gap after
    /// it, and contradicts the gap index or the damaged header.
    fn may_be_lowered(
        &mut self,
        segment: &SegmentFile<'_>,
        damaged: u64,
        batch: &LocatedBatch,
    ) -> Result<bool, DiskError> {
        let of_next_segment = segment.next.filter(|_| batch.end_position() == segment.size);
        let successor = segment.after(batch)?.map(|next| next.header.base_offset).or(of_next_segment);
        let precedes_gap = successor.is_some_and(|base| base > batch.header.end_offset().0);
        if !precedes_gap || self.gap_check.confirms(batch) || self.gap_check.shifted(batch).is_some() {
            return Ok(false);
        }
        let before = segment.at(damaged)?;
        Ok(self.gap_check.has_index()
            || before.is_some_and(|it| it.end_position() == batch.position && overlap(&it, batch) > 0))
    }

    /// The offset beyond which the next batch cannot reach.
    fn bound(&self, segment: &SegmentFile<'_>) -> Option<i64> {
        segment.next.into_iter().chain(self.flushed.filter(|_| self.is_durable())).min()
    }

    /// See [`SegmentFile::shifted_run`].
    fn shifted_run(
        &mut self,
        segment: &SegmentFile<'_>,
        first: &LocatedBatch,
    ) -> Result<Option<LocatedBatch>, DiskError> {
        let Some(bound) = self.bound(segment).filter(|_| !self.gap_check.confirms(first)) else {
            return Ok(None);
        };
        segment.shifted_run(first, self.expected(), bound)
    }

    /// Whether a batch can follow a gap. In a newer copy of a compacted log, the gap may cover the flush point.
    fn has_place(&mut self, segment: &SegmentFile<'_>, batch: &LocatedBatch) -> Result<bool, DiskError> {
        let gap = batch.header.base_offset - self.expected();
        if self.shifted_run(segment, batch)?.is_some() {
            return Ok(false);
        }
        // Then the next batch is the corrupt one.
        let is_overlap_wider = segment.after(batch)?.is_some_and(|next| overlap(batch, &next) > gap)
            && self.gap_check.confirms(batch);
        Ok(is_overlap_wider
            || segment.fits(batch, self.bound(segment))?
            || (segment.fits(batch, segment.next)?
                && is_confirmed(segment.file, segment.size, batch, segment.next)?))
    }

    /// See [`EpochCache::corrected`].
    fn corrected_epoch(
        &self,
        segment: &SegmentFile<'_>,
        batch: &LocatedBatch,
    ) -> Result<Option<LeaderEpoch>, DiskError> {
        let Some(checkpoint) = &self.checkpoint else { return Ok(None) };
        let (header, end) = (&batch.header, batch.header.end_offset());
        let is_unchanged = self.found.bytes > 0 && header.partition_leader_epoch == self.epoch;
        if is_unchanged || end.0 <= self.found.offsets.start || !checkpoint.contradicts(header) {
            return Ok(None);
        }
        let next = segment.after(batch)?;
        let recorded = self.point.last_epoch.filter(|_| end == self.point.end).map(|epoch| epoch.0);
        let after = next.map(|next| next.header.partition_leader_epoch).or(segment.next_epoch).or(recorded);
        Ok(checkpoint.corrected(header, Neighbours { before: Some(self.epoch), after }))
    }

    /// Visits whole batches, and returns the position of the first other bytes and what is wrong with them.
    fn batches(
        &mut self,
        segment: &SegmentFile<'_>,
        from: u64,
    ) -> Result<Option<(u64, BatchError)>, DiskError> {
        let mut scan =
            ChecksumScan::new(segment.file, from, segment.size, self.expected(), Order::Increasing);
        loop {
            let located = match scan.next() {
                Ok(Some(located)) => located,
                Ok(None) => return Ok(None),
                Err(ScanError::Damaged(damage)) => return Ok(Some((damage.position, damage.cause))),
                Err(ScanError::Disk(error)) => return Err(error),
            };
            let LocatedBatch { header, position } = located;
            if let Some(Shifted { offsets, damage }) = self.gap_check.shifted(&located) {
                let bytes = position..located.end_position();
                scan =
                    ChecksumScan::new(segment.file, bytes.end, segment.size, offsets.end, Order::Increasing);
                let damage = Some(DamagedBytes { segment: segment.base, bytes, cause: damage.cause });
                self.note(Loss { offsets, damage, epoch: self.epoch, right_epoch: None });
                continue;
            }
            // The checksum does not cover the base offset, so a raised one shows only in what follows it.
            if (header.base_offset > self.expected() && !self.has_place(segment, &located)?)
                || segment.next.is_some_and(|next| header.base_offset >= next)
            {
                let cause =
                    BatchError::OffsetsNotIncreasing { expected: self.expected(), found: header.base_offset };
                return Ok(Some((position, cause)));
            }
            if header.base_offset > self.expected() && !self.gap_check.confirms(&located) {
                self.found.unindexed.insert(segment.base);
            }
            if is_compacted(&header, self.expected()) {
                self.found.compacted_to = header.end_offset().0;
            }
            if let Some(epoch) = self.corrected_epoch(segment, &located)? {
                self.note(with_corrupt_epoch(segment.base, &located, epoch));
                self.epoch = epoch.0;
                continue;
            }
            let found = &mut self.found;
            (found.offsets.end, self.epoch) = (header.end_offset().0, header.partition_leader_epoch);
            match found.epochs.last_mut() {
                _ if header.record_count == 0 => {}
                Some((offsets, epoch)) if *epoch == self.epoch => offsets.end = found.offsets.end,
                Some(_) | None => found.epochs.push((header.base_offset..found.offsets.end, self.epoch)),
            }
            if self.point.start < self.point.end && self.point.ends_with(&header) == Some(false) {
                found.diverged = Some(header.last_offset().0);
            }
            found.bytes += header.total_bytes();
            found.epoch = found.epoch.max(header.partition_leader_epoch);
            found.producer_id = found.producer_id.max(header.producer_id);
            found.has_transactions |= header.attributes.is_transactional();
            if found.offsets.end > found.offsets.start {
                (self.visit)(Piece::Batch(WholeBatch {
                    segment: segment.base,
                    position,
                    header,
                    file: segment.file,
                }));
            }
        }
    }
}
