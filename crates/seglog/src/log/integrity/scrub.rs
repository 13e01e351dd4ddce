//! Scrubbing: checks the batches of a segment as they are on the device, in steps and without the log's lock.

use super::quarantine::{Flaw, fingerprint};
use crate::dir::GapRule;
use crate::disk::{DiskError, DiskFile, OpenMode};
use crate::epochs::EpochCache;
use crate::gap_index::{GapCheck, GapIndex};
use crate::log::Log;
use crate::names::{FileKind, Stage, path};
use crate::scan::{ChecksumScan, Damage, HeaderScan, LocatedBatch, Order, ScanError};
use base::EndOffset;
use std::sync::Arc;
use wire::record::{BatchError, BatchHeader};

/// After this many damaged batches, the rest of a segment counts as damaged.
const FLAWS_MAX: u32 = 100;

/// The check of one segment.
#[derive(Debug)]
pub struct SegmentScrub {
    file: Arc<dyn DiskFile>,
    base: i64,
    size: u64,
    /// The offset after the segment.
    until: i64,
    gaps: GapRule,
    gap_check: GapCheck,
    was_active: bool,
    /// Counts the truncations of the log.
    generation: u64,
    /// Where the next batch begins, and its lowest valid offset.
    next: (u64, i64),
    /// The same for the batch before it, if that follows a gap. No checksum covers a base offset, so a raised one shows only in
    /// the batch after it.
    after_gap: Option<(u64, i64)>,
    flaws: u32,
    /// A batch follows a gap, and the gap index lacks it.
    has_unindexed_gap: bool,
    epochs: EpochCache,
    /// The leader epoch of the batch before the next one.
    epoch: Option<i32>,
    /// The batch of the last step's flaw, if only its leader epoch is in doubt. Its neighbours may be in other segments.
    suspect: Option<BatchHeader>,
}

impl Log {
    /// Begins to check the segment with an offset. `None` at the end of the log, and while a compaction replaces segments.
    ///
    /// # Errors
    /// If the segment cannot be opened.
    pub fn scrub_from(&self, offset: EndOffset) -> Result<Option<SegmentScrub>, DiskError> {
        let (offset, end) = (offset.max(self.start), self.end);
        if offset >= end || self.compact.is_swapping() {
            return Ok(None);
        }
        let base = self.floor_base(offset.0);
        let file =
            self.dir.disk().open(&path(&self.path, base, FileKind::Log, Stage::Live), OpenMode::Read)?;
        let size = if base == self.active.base { self.active.size } else { file.length()? };
        let gap_check =
            GapCheck::new(GapIndex::open(&**self.dir.disk(), &self.path, base), size, self.next_base(base));
        Ok(Some(SegmentScrub {
            file: file.uncached()?,
            base,
            size,
            until: self.next_base(base).unwrap_or(end.0),
            gaps: self.gap_rule(),
            gap_check,
            was_active: base == self.active.base,
            generation: self.checkpoint.lease().generation(),
            next: (0, base),
            after_gap: None,
            flaws: 0,
            has_unindexed_gap: false,
            epochs: self.epochs.clone(),
            epoch: None,
            suspect: None,
        }))
    }

    /// False if the segment was deleted since, or the log truncated.
    #[must_use]
    pub fn still_has(&self, scrub: &SegmentScrub) -> bool {
        scrub.generation == self.checkpoint.lease().generation() && scrub.until > self.start.0
    }

    /// Keeps readers from the flaw of the last step. Returns whether it is new, and `None` if its offsets are no longer in the
    /// log, or the log does not confirm it. Waits for the device.
    pub fn found_flaw(&mut self, scrub: &SegmentScrub, flaw: Flaw) -> Option<bool> {
        let is_damage = self.still_has(scrub)
            && flaw.offsets.end > self.start.0
            && scrub.suspect.is_none_or(|header| self.has_corrupt_epoch(&header));
        is_damage.then(|| self.quarantine(flaw))
    }

    /// Checks the bytes of a flaw again. It can begin with an intact batch after a gap, which a repair leaves as it is. Waits for
    /// the device.
    pub(in crate::log) fn is_intact_again(&self, flaw: &Flaw) -> bool {
        let scrub = self.scrub_from(EndOffset(flaw.offsets.start)).ok().flatten();
        scrub.filter(|it| it.base == flaw.segment && flaw.bytes.start <= it.size).is_some_and(|mut scrub| {
            scrub.next = (flaw.bytes.start, flaw.offsets.start);
            matches!(scrub.step(flaw.bytes.end - flaw.bytes.start + 1), Ok(None))
        })
    }

    /// Has a closed, intact segment compacted again if its gap index is missing or incomplete, as after an upgrade.
    /// Returns whether it does.
    pub fn reindex_gaps(&mut self, scrub: &SegmentScrub) -> bool {
        let has_unindexed_gap = scrub.has_unindexed_gap || scrub.next.1 < scrub.until;
        let is_intact = scrub.is_done() && scrub.flaws == 0 && self.still_has(scrub);
        let is_needed = has_unindexed_gap && is_intact && !scrub.was_active && self.config.compacts;
        if is_needed {
            self.compact.redo(scrub.base..scrub.until);
        }
        is_needed
    }
}

impl SegmentScrub {
    /// The offsets of the segment.
    #[must_use]
    pub const fn offsets(&self) -> std::ops::Range<EndOffset> {
        EndOffset(self.base)..EndOffset(self.until)
    }

    /// Whether it was the last segment when the check began.
    #[must_use]
    pub const fn was_active(&self) -> bool {
        self.was_active
    }

    /// The bytes that are checked.
    #[must_use]
    pub const fn position(&self) -> u64 {
        self.next.0
    }

    /// True if nothing is left to check.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        // A failed write may have left bytes behind the last batch.
        self.next.1 >= self.until || (self.gaps.allows(self.next.1, self.until) && self.next.0 >= self.size)
    }

    /// Checks batches of about so many bytes, up to and including the first damaged one. Waits for the device.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn step(&mut self, bytes: u64) -> Result<Option<Flaw>, DiskError> {
        let (file, (from, expected)) = (Arc::clone(&self.file), self.next);
        let mut scan = ChecksumScan::new(&*file, from, self.size, expected, Order::Increasing);
        self.suspect = None;
        while !self.is_done() && self.next.0 - from < bytes {
            let next = scan.next();
            if let Ok(Some(batch)) = &next
                && let Some(shifted) = self.gap_check.shifted(batch)
            {
                let following = (batch.end_position(), shifted.offsets.end);
                return self.skip((batch.position, shifted.offsets.start), Some(following)).map(Some);
            }
            match next {
                Ok(Some(batch)) if self.has_room_for(&batch) => {
                    self.pass(&batch);
                    if self.suspect.is_some() {
                        return self.flaw_of(&batch).map(Some);
                    }
                }
                Ok(_) => return self.skip(self.next, None).map(Some),
                Err(ScanError::Damaged(Damage { cause: BatchError::CrcMismatch { .. }, .. })) => {
                    return self.skip_batch().map(Some);
                }
                Err(ScanError::Damaged(_)) => {
                    return self.skip(self.after_gap.unwrap_or(self.next), None).map(Some);
                }
                Err(ScanError::Disk(error)) => return Err(error),
            }
        }
        Ok(None)
    }

    fn has_room_for(&self, batch: &LocatedBatch) -> bool {
        batch.header.end_offset().0 <= self.until
    }

    fn pass(&mut self, batch: &LocatedBatch) {
        self.after_gap = (batch.header.base_offset > self.next.1).then_some(self.next);
        self.has_unindexed_gap |= self.after_gap.is_some() && !self.gap_check.confirms(batch);
        self.next = (batch.end_position(), batch.header.end_offset().0);
        let epoch = Some(batch.header.partition_leader_epoch);
        let is_new = std::mem::replace(&mut self.epoch, epoch) != epoch;
        self.suspect = (is_new && self.epochs.contradicts(&batch.header)).then_some(batch.header);
    }

    fn flaw_of(&self, batch: &LocatedBatch) -> Result<Flaw, DiskError> {
        Ok(Flaw {
            offsets: batch.header.base_offset..batch.header.end_offset().0,
            segment: self.base,
            bytes: batch.position..batch.end_position(),
            fingerprint: fingerprint(&*self.file, batch.position)?,
            is_in_records: false,
        })
    }

    /// The checksum of the next batch is wrong. Its length is right if a whole batch follows.
    fn skip_batch(&mut self) -> Result<Flaw, DiskError> {
        let (position, expected) = self.next;
        let batch = HeaderScan::new(&*self.file, position, self.size, expected).next().ok().flatten();
        let following = batch.filter(|_| self.flaws < FLAWS_MAX).and_then(|batch| {
            let mut scan = ChecksumScan::new(
                &*self.file,
                batch.end_position(),
                self.size,
                expected + 1,
                Order::Increasing,
            );
            scan.next().ok()?.filter(|following| self.has_room_for(following))
        });
        let flaw = self.skip(self.next, following.map(|batch| (batch.position, batch.header.base_offset)))?;
        Ok(Flaw { is_in_records: true, ..flaw })
    }

    /// Continues at a whole batch, or else at the end of the segment.
    fn skip(&mut self, (position, offset): (u64, i64), to: Option<(u64, i64)>) -> Result<Flaw, DiskError> {
        let fingerprint = fingerprint(&*self.file, position)?;
        (self.next, self.after_gap) = (to.unwrap_or((self.size, self.until)), None);
        self.flaws += 1;
        let (offsets, bytes) = (offset..self.next.1, position..self.next.0);
        Ok(Flaw { offsets, segment: self.base, bytes, fingerprint, is_in_records: false })
    }
}
