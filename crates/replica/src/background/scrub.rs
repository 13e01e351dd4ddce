//! The scrubber's steps through one partition. The lock is held only between reads.

use crate::{Inner, Job, Replica};
use base::{EndOffset, Instant, Span, planted};
use seglog::SegmentScrub;
use seglog::disk::{DiskError, DiskErrorKind};
use std::sync::Arc;

/// What opening a segment counts as, so that the rate limits small files too.
const SEGMENT_COST: u64 = 64 << 10;
/// A quarantine reads a whole segment, and consumers retry at once.
const QUARANTINE_INTERVAL: Span = Span::from_secs(10);

/// How far the check of a replica has come.
#[derive(Debug, Default)]
pub struct ScrubCursor {
    /// The first offset of the segment that is being checked, or is next.
    pub from: EndOffset,
    segment: Option<Box<SegmentScrub>>,
}

/// The result of a step.
#[derive(Debug, Default)]
pub struct ScrubStep {
    /// The bytes that were checked.
    pub bytes: u64,
    /// What counts for the rate limit.
    pub cost: u64,
    /// It has found damage, perhaps again.
    pub is_damaged: bool,
    /// What is damaged, unless that was known.
    pub news: Option<String>,
    /// A compaction has to write a gap index, so [`crate::DataDir::maintain`] has to be called.
    pub needs_compaction: bool,
    /// The end of the log is reached.
    pub is_last: bool,
}

impl ScrubCursor {
    /// A cursor at the segment with an offset.
    #[must_use]
    pub const fn at(from: EndOffset) -> Self {
        Self { from, segment: None }
    }
}

impl ScrubStep {
    /// A file that is missing or unreadable is damage. A lack of memory or descriptors is none.
    fn failed(self, error: &DiskError) -> Self {
        let is_damaged = matches!(error.kind, DiskErrorKind::Io(_) | DiskErrorKind::NotFound);
        Self { is_damaged, news: is_damaged.then(|| error.to_string()), is_last: is_damaged, ..self }
    }
}

impl Replica {
    /// Checks about so many bytes. Waits for the disk, without the lock.
    pub fn scrub(&self, cursor: &mut ScrubCursor, bytes: u64) -> ScrubStep {
        let mut step = ScrubStep::default();
        let inner = self.inner();
        let begun = cursor.segment.take().filter(|segment| inner.log.still_has(segment));
        let segment = match begun {
            _ if inner.role.is_gone() => Ok(None),
            Some(segment) => Ok(Some(segment)),
            None => {
                step.cost = SEGMENT_COST;
                inner.log.scrub_from(cursor.from).map(|segment| segment.map(Box::new))
            }
        };
        drop(inner);
        let mut segment = match segment {
            Ok(Some(segment)) => segment,
            Ok(None) => return ScrubStep { is_last: true, ..ScrubStep::default() },
            Err(error) => return step.failed(&error),
        };
        let before = segment.position();
        // One failed read does not condemn a replica.
        let found = segment.step(bytes).or_else(|_| segment.step(bytes));
        step.bytes = segment.position() - before;
        step.cost += step.bytes;
        match found {
            Ok(Some(flaw)) => {
                let text = format!("offsets {} to {}", flaw.offsets.start, flaw.offsets.end - 1);
                let is_new = self.inner().log.found_flaw(&segment, flaw);
                (step.is_damaged, step.news) = (is_new.is_some(), (is_new == Some(true)).then_some(text));
            }
            Ok(None) => {}
            Err(error) => return ScrubStep { cost: step.cost.max(SEGMENT_COST), ..step }.failed(&error),
        }
        step.needs_compaction = segment.is_done() && self.inner().reindex_gaps(&segment);
        let offsets = segment.offsets();
        // The active segment is checked once, as far as it was written when its check began.
        step.is_last = segment.is_done() && segment.was_active();
        *cursor = match segment.is_done() {
            true => ScrubCursor::at(offsets.end),
            false => ScrubCursor { from: offsets.start, segment: Some(segment) },
        };
        step
    }

    /// The job for a read that has met damage, unless one has just run.
    #[must_use]
    pub fn quarantine_job(self: &Arc<Self>, from: EndOffset, now: Instant) -> Option<Job> {
        self.inner().begins_quarantine(now).then(|| Job::Quarantine { replica: self.clone(), from })
    }

    /// The same for a batch that has failed its check without the lock. A truncation may be the cause, so the job reads it again.
    #[must_use]
    pub fn verify_job(self: &Arc<Self>, from: EndOffset, now: Instant) -> Option<Job> {
        self.inner().begins_quarantine(now).then(|| Job::Verify { replica: self.clone(), from, bytes_max: 1 })
    }

    /// Keeps readers from the damage that a read from this offset on has met (B41). Checks one segment, and waits for the disk.
    pub fn quarantine_at(&self, offset: EndOffset) {
        let mut inner = self.inner();
        let before = inner.damaged_before(offset).filter(|last| !inner.log.is_flawed_at(*last));
        let offset = before.unwrap_or(offset);
        if inner.log.is_flawed_at(offset) || planted!(B41) {
            return;
        }
        drop(inner);
        let mut cursor = ScrubCursor::at(offset);
        while !self.scrub(&mut cursor, u64::MAX).is_last && cursor.segment.is_some() {}
    }

    /// The same for a read of the whole log. Known damage explains its failure, so a retry does not repeat the check.
    pub(crate) fn quarantine_all(&self) {
        if self.has_flaws() || planted!(B41) {
            return;
        }
        let mut cursor = ScrubCursor::default();
        while !self.scrub(&mut cursor, u64::MAX).is_last {}
    }

    /// True if the log has batches that are known to be damaged.
    #[must_use]
    pub fn has_flaws(&self) -> bool {
        self.inner().log.has_flaws()
    }

    /// The offsets of those batches, in order.
    #[must_use]
    pub fn flawed_offsets(&self) -> Vec<std::ops::Range<i64>> {
        let mut offsets = Vec::from_iter(self.inner().log.flawed_offsets());
        offsets.sort_by_key(|offsets| offsets.start);
        offsets
    }
}

impl Inner {
    fn begins_quarantine(&mut self, now: Instant) -> bool {
        let is_due = self.quarantined_at.is_none_or(|at| now.since(at) >= QUARANTINE_INTERVAL);
        if is_due {
            self.quarantined_at = Some(now);
        }
        is_due
    }

    fn reindex_gaps(&mut self, segment: &SegmentScrub) -> bool {
        let is_needed = self.log.reindex_gaps(segment);
        if is_needed {
            self.background.reconsider_compaction();
        }
        is_needed
    }

    /// The last offset before `from`, if its batch cannot be read.
    pub(crate) fn damaged_before(&mut self, from: EndOffset) -> Option<EndOffset> {
        let last = EndOffset(from.min(self.log.end()).0.saturating_sub(1));
        matches!(self.log.header_at(last), Err(seglog::ReadError::Damaged(_))).then_some(last)
    }
}
