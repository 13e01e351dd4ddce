//! The background work of one partition: checkpoints, compaction and retention.

pub(crate) mod relocate;
pub(crate) mod scrub;
mod unlinked;

use crate::{Inner, Replica};
use base::{EndOffset, Now, Span, Timestamp, hit};
use seglog::disk::DiskError;
use seglog::{CheckpointDone, CheckpointJob, CompactError, Compacted, DeleteJob, TimeQuery};

/// While a partition is written to, fewer bytes than these since the last checkpoint need no new one: a start scans them in
/// no time.
const UNCHECKED_BYTES_MIN: u64 = 256 << 10;
/// Bytes of keys that a compaction keeps in memory.
const COMPACTION_MEMORY: usize = 16 << 20;

/// Deletions of one partition in a pass of retention: it may be written to meanwhile.
const DELETIONS_MAX: usize = 100;

/// What a partition needs after an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// Nothing new.
    Nothing,
    /// It was idle before, and is to be inspected.
    Inspection,
    /// So much was written since the last checkpoint that the next one is due at once.
    Checkpoint,
}

/// In which queues of [`crate::data_dir::maintenance::Maintenance`] a partition is.
#[derive(Debug, Default)]
pub(super) struct Background {
    /// It will be inspected.
    is_busy: bool,
    /// A checkpoint is scheduled or running.
    is_checkpointing: bool,
    /// It may be compacted.
    is_compactable: bool,
    /// It is being copied to another log directory, and is not compacted meanwhile.
    pub(super) is_moving: bool,
    /// Bytes at the last inspection.
    inspected_bytes: u64,
    /// Base offset of the active segment at the last compaction, or when none was needed.
    compacted_at: i64,
}

impl Background {
    /// A compaction may be due although no segment was closed.
    pub(super) const fn reconsider_compaction(&mut self) {
        self.compacted_at = -1;
    }
}

/// The result of an inspection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Findings {
    pub(crate) needs_checkpoint: bool,
    pub(crate) may_compact: bool,
    /// There were writes since the last inspection.
    pub(crate) is_busy: bool,
}

/// The result of a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compaction {
    /// Segments were compacted, perhaps not all.
    Done,
    /// There are records that can be compacted later.
    TooEarly,
    /// There is nothing to compact before the next segment is closed.
    Unneeded,
}

impl Inner {
    /// What the partition needs after an append, or after it was opened with data.
    pub(super) fn note_write(&mut self) -> Need {
        self.count_producers();
        if !self.background.is_busy {
            self.background.is_busy = true;
            return Need::Inspection;
        }
        let is_due = self.log.checkpoint_owed() >= self.log.config().checkpoint_bytes;
        if is_due && !self.background.is_checkpointing {
            self.background.is_checkpointing = true;
            return Need::Checkpoint;
        }
        Need::Nothing
    }

    fn may_compact(&self) -> bool {
        self.config.cleanup.compact
            && !self.is_compacted_remotely()
            && self.log.segments() > 1
            && self.log.active_base().0 != self.background.compacted_at
    }
}

impl Replica {
    /// What the partition needs once it is open.
    pub(crate) fn maintenance_when_opened(&self) -> Need {
        let mut inner = self.inner();
        let has_work = inner.log.checkpoint_owed() > 0 || inner.may_compact() || inner.log.has_unlinked();
        if has_work { inner.note_write() } else { Need::Nothing }
    }

    /// Finds out which background work is due.
    pub(crate) fn inspect(&self) -> Findings {
        let mut inner = self.inner();
        let is_here = !inner.role.is_gone();
        let unchecked = inner.log.checkpoint_owed();
        let is_busy =
            is_here && (inner.bytes != inner.background.inspected_bytes || inner.log.has_unlinked());
        inner.background.inspected_bytes = inner.bytes;
        inner.background.is_busy = is_busy;
        let is_enough = unchecked >= UNCHECKED_BYTES_MIN || (unchecked > 0 && !is_busy);
        let needs_checkpoint = is_here && !inner.background.is_checkpointing && is_enough;
        inner.background.is_checkpointing |= needs_checkpoint;
        let may_compact = is_here && !inner.background.is_compactable && inner.may_compact();
        inner.background.is_compactable |= may_compact;
        Findings { needs_checkpoint, may_compact, is_busy }
    }

    /// A checkpoint of the log as it is now.
    pub(crate) fn checkpoint(&self) -> Option<CheckpointJob> {
        let mut inner = self.inner();
        let job = (!inner.role.is_gone()).then(|| inner.log.checkpoint_job()).flatten();
        inner.background.is_checkpointing &= job.is_some();
        job
    }

    /// A checkpoint before a clean shutdown, if there were writes since the last one.
    pub(crate) fn final_checkpoint(&self) -> Option<CheckpointJob> {
        let mut inner = self.inner();
        let is_needed = !inner.role.is_gone() && inner.log.checkpoint_owed() > 0;
        is_needed.then(|| inner.log.checkpoint_job()).flatten()
    }

    /// Updates the log after a checkpoint. True if the partition has to be scheduled for a flush.
    pub(crate) fn checkpointed(&self, outcome: Result<CheckpointDone, DiskError>) -> bool {
        let mut inner = self.inner();
        inner.background.is_checkpointing = false;
        match outcome {
            Ok(done) => inner.log.checkpointed(done),
            Err(_) => inner.log.checkpoint_failed(),
        }
        !inner.role.is_gone() && inner.log.is_dirty() && inner.flush.request()
    }

    /// Compacts closed segments, if enough of them is new, and replaces them. Waits for the disk, without the lock.
    /// `now` has the earliest plausible time, and `latest` the latest.
    pub(crate) fn compact(&self, now: Now, latest: Timestamp) -> Result<Compaction, CompactError> {
        let made = match self.make_compacted(now, latest) {
            Ok(made) => made,
            Err(error) => {
                self.inner().log.compaction_failed();
                return Err(error);
            }
        };
        let Some(swap) = made.map(|made| self.inner().log.compacted(made)).transpose()?.flatten() else {
            return Ok(self.not_compacted());
        };
        // If this fails, it is completed when the log is opened again.
        swap.run()?;
        hit!(partition_compacted);
        self.inner().log.swapped();
        Ok(Compaction::Done)
    }

    fn make_compacted(&self, now: Now, latest: Timestamp) -> Result<Option<Compacted>, CompactError> {
        let mut inner = self.inner();
        let (lag, dirty_from) = (inner.config.compaction_lag_min, inner.log.cleaned_to());
        if lag > Span::ZERO {
            inner = self.scan_times(inner, older_than(lag, now), dirty_from);
        }
        if inner.role.is_gone() || inner.background.is_moving || inner.is_compacted_remotely() {
            return Ok(None);
        }
        let high_watermark = inner.high_watermark();
        // A follower knows only what the replicas in sync have; tombstones stay for `delete.retention.ms` in any case.
        let slowest = inner.role.leader().map_or(high_watermark, cluster::Leader::slowest_log_end);
        inner.log.slowest_replica_at(slowest);
        let job = inner.log.compaction_job(high_watermark, now).map_err(CompactError::from)?;
        let codec = inner.codec();
        drop(inner);
        job.map(|job| job.keeping_tombstones_from(latest).run(&codec, COMPACTION_MEMORY)).transpose()
    }

    /// Nothing was compacted: whether there is something to compact later.
    pub(crate) fn not_compacted(&self) -> Compaction {
        let mut inner = self.inner();
        let is_here = !inner.role.is_gone();
        if is_here && (inner.background.is_moving || inner.log.may_compact_later()) && inner.may_compact() {
            return Compaction::TooEarly;
        }
        inner.background.is_compactable = false;
        inner.background.compacted_at = inner.log.active_base().0;
        Compaction::Unneeded
    }

    /// Deletes the segments that `retention.ms` or `retention.bytes` does not keep; open handles can still read them. True if
    /// there were any. Also passes the arrival times to the log directory. Waits for the disk, without the lock.
    ///
    /// # Errors
    /// When a file cannot be deleted.
    pub fn apply_retention(&self, now: Now) -> Result<bool, DiskError> {
        let mut has_deleted = false;
        for _ in 0..DELETIONS_MAX {
            let Some(segments) = self.plan_retention(now) else { break };
            hit!(retention_deleted);
            self.delete_segments(segments)?;
            has_deleted = true;
        }
        let mut inner = self.inner();
        if !inner.role.is_gone() {
            inner.log.report_arrivals(now.wall);
        }
        Ok(has_deleted)
    }

    /// Makes the start of the log durable. The files before it stay for `file.delete.delay.ms`. Waits for the disk, without the lock.
    pub(crate) fn delete_segments(&self, segments: DeleteJob) -> Result<(), DiskError> {
        let delay = self.inner().config.file_delete_delay;
        self.delete_segments_after(segments, delay)
    }

    pub(crate) fn delete_segments_after(&self, segments: DeleteJob, delay: Span) -> Result<(), DiskError> {
        let start = segments.start();
        match segments.attempt() {
            Ok(files) => files.run_after(delay)?,
            Err(error) => {
                self.inner().log.deletion_failed(segments);
                return Err(error);
            }
        }
        let mut inner = self.inner();
        inner.durable_start = inner.durable_start.max(start.min(inner.log.start()));
        inner.log.release_deleted(start);
        Ok(())
    }

    fn plan_retention(&self, now: Now) -> Option<DeleteJob> {
        let mut inner = self.inner();
        while let Some(measuring) = inner.log.measure_first() {
            drop(inner);
            let measured = measuring.run();
            inner = self.inner();
            // A segment that cannot be read is kept.
            inner.log.measured(measured.ok()?);
        }
        let time = if inner.is_tiered() {
            inner.config.tiering.local_retention.time
        } else {
            inner.config.retention.filter(|_| inner.config.cleanup.delete)
        };
        if let Some(retention) = time {
            inner = self.scan_times(inner, older_than(retention, now), EndOffset::ZERO);
        }
        if inner.role.is_gone() {
            return None;
        }
        inner.log.expire_producers(now);
        inner.count_producers();
        // Only the leader applies retention to a tiered partition, by a commit.
        if inner.is_tiered() {
            return None;
        }
        let high_watermark = inner.high_watermark();
        inner.log.plan_retention(high_watermark, now).ok().flatten()
    }
}

const fn older_than(age: Span, now: Now) -> TimeQuery {
    TimeQuery::Expiry(Timestamp(now.wall.0.saturating_sub_unsigned(age.as_millis())))
}
