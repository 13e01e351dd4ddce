//! Deleting from the front: by age, by size, by request.
//!
//! One predicate decides for all tiers (rule F7). The log's new start offset is durable before a file is removed (B15).

use super::checkpoint::Snapshot;
use super::{AppendError, Log, ReadError};
use crate::aborted::AbortedFile;
use crate::dir::{LogDir, PartitionKey};
use crate::disk::{Disk, DiskError, DiskErrorKind};
use crate::durable::remove_if_there;
use crate::lease::Lease;
use crate::names::{FileKind, Stage, path};
use crate::scan::ScanError;
use base::{EndOffset, Now, Span, Timestamp, hit, planted};
use std::sync::Arc;

/// How far a record's timestamp may be after the file's last change to be plausible.
pub(super) const FUTURE_MAX: Span = Span::from_secs(3600);

/// Moves the start of a log durably and renames the files in front of it.
#[derive(Debug)]
pub struct DeleteJob {
    /// The first remaining segment may have no durable name yet. If a crash kept only a later one, the log would
    /// begin there, and leave a hole after its tier.
    syncs_names: bool,
    dir: Arc<LogDir>,
    path: Arc<str>,
    key: PartitionKey,
    start: EndOffset,
    bases: Vec<i64>,
    /// Producer state that exists only in the data that will be deleted.
    snapshot: Option<Snapshot>,
    /// What must be written before the snapshot, which proves it complete.
    aborted: Vec<AbortedFile>,
    lease: Lease,
    obsolete: Vec<i64>,
}

/// Removes renamed files, after `file.delete.delay.ms` or at once: open handles go on reading.
#[derive(Debug)]
pub struct RemoveJob {
    dir: Arc<LogDir>,
    paths: Vec<String>,
    lease: Lease,
}

/// What the predicate looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// First offset after the segment.
    pub end: i64,
    /// Its size.
    pub bytes: u64,
    /// When its youngest record was written, according to plausible timestamps.
    pub youngest: Timestamp,
    /// When its last record arrived; [`Timestamp::NONE`] if that was not stored.
    pub arrived: Timestamp,
    /// It is still written to.
    pub is_active: bool,
}

/// The limits in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The age at which a segment goes.
    pub time: Option<Span>,
    /// Its arrival has to be that long ago too.
    pub counts_arrival: bool,
    /// The size that has to remain.
    pub bytes: Option<u64>,
    /// Segments before this offset go in any case.
    pub start: i64,
    /// Nothing at or after this offset goes.
    pub high_watermark: i64,
    /// The time against which ages are measured.
    pub now: Timestamp,
}

/// The retention predicate: may this segment, the first of a log of `total` bytes, be deleted? Lower bounds
/// only: data is kept at least as long and as much as the limits say.
#[must_use]
pub fn may_delete(candidate: &Candidate, total: u64, limits: &Limits) -> bool {
    if candidate.end > limits.high_watermark || (candidate.is_active && candidate.bytes == 0) {
        return false;
    }
    let before_start = !candidate.is_active && candidate.end <= limits.start;
    let arrived = if limits.counts_arrival && !planted!(B50) { candidate.arrived } else { Timestamp::NONE };
    let too_old = limits.time.is_some_and(|limit| limits.now.since(candidate.youngest.max(arrived)) > limit);
    let too_much = limits.bytes.is_some_and(|limit| total.saturating_sub(candidate.bytes) >= limit);
    before_start || too_old || too_much
}

/// When a segment's youngest record was written. A timestamp from the future (rule F6) or none at all is
/// replaced by the time at which the file last changed.
#[must_use]
pub fn believable(latest: i64, modified: Timestamp) -> Timestamp {
    let bogus = latest < 0 || Timestamp(latest) > modified.plus(FUTURE_MAX);
    if bogus { modified } else { Timestamp(latest) }
}

impl Log {
    /// Determines the expired segments, moves the start offset in memory and returns the job that does it on disk.
    /// `None` if there are none. Nothing at or after `high_watermark` is deleted. Stops before a segment without a
    /// summary: it is then the first one, for [`Log::measure_first`].
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn plan_retention(
        &mut self,
        high_watermark: EndOffset,
        now: Now,
    ) -> Result<Option<DeleteJob>, ReadError> {
        let limits = Limits {
            time: self.config.retention_time.filter(|_| self.config.deletes),
            counts_arrival: self.config.retention_counts_arrival,
            bytes: self.config.retention_bytes.filter(|_| self.config.deletes),
            start: self.start.0,
            high_watermark: high_watermark.min(self.end).0,
            now: now.wall,
        };
        let mut total = if limits.bytes.is_some() { self.size()? } else { 0 };
        let mut start = self.start.0;
        let mut base = self.first_base();
        loop {
            let candidate = self.candidate(base, now.wall).map_err(|error| ReadError::scan(base, error))?;
            if !may_delete(&candidate, total, &limits) {
                break;
            }
            total = total.saturating_sub(candidate.bytes);
            start = start.max(candidate.end);
            if candidate.is_active {
                // Without a new segment to go on with, this one stays until the next time.
                if let Err(AppendError::Unavailable(_)) = self.roll(now) {
                    start = start.min(base);
                }
                break;
            }
            base = candidate.end;
            if self.is_unknown(base) {
                break;
            }
        }
        Ok(self.delete_before(start))
    }

    /// Moves the start offset on request (DeleteRecords), at most to `high_watermark`. The job makes it durable, and
    /// only then may the request be answered. `None` if the start offset is there already, and no deletion has failed.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] beyond the high watermark.
    pub fn delete_records(
        &mut self,
        start: EndOffset,
        high_watermark: EndOffset,
    ) -> Result<Option<DeleteJob>, ReadError> {
        if start > high_watermark.min(self.end) {
            return Err(ReadError::OutOfRange { start: self.start, end: high_watermark });
        }
        let first = self.first_base();
        let is_needed = start > self.start || !self.failed_deletions.is_empty();
        let job = is_needed.then(|| self.delete_before(start.0)).flatten();
        debug_assert!(self.first_base() >= first, "a log is only ever deleted from the front");
        Ok(job)
    }

    /// Takes back a job that has failed. The next job of retention or DeleteRecords completes it.
    pub fn deletion_failed(&mut self, job: DeleteJob) {
        hit!(deletion_failed);
        self.failed_deletions.push(job);
    }

    /// Forgets the failed deletions, and returns the base offsets of the segments that they have left.
    pub(super) fn take_undeleted(&mut self) -> Vec<i64> {
        self.failed_deletions.drain(..).flat_map(|job| job.bases).collect()
    }

    pub(super) fn delete_before(&mut self, start: i64) -> Option<DeleteJob> {
        let start = EndOffset(start).max(self.start);
        let wait = self.compact.is_swapping();
        let bases: Vec<i64> = self
            .closed
            .keys()
            .copied()
            .take_while(|base| !wait && self.next_base(*base).is_some_and(|next| next <= start.0))
            .collect();
        if bases.is_empty() && start == self.start && self.failed_deletions.is_empty() {
            return None;
        }
        hit!(log_start_moved);
        let first = bases.last().and_then(|base| self.next_base(*base));
        let snapshot = first.and_then(|first| self.snapshot_for(first));
        self.snapshots.extend(snapshot.iter().map(|snapshot| snapshot.offset));
        let aborted = self.aborted.unsaved().into_iter().filter(|file| bases.contains(&file.base)).collect();
        self.closed.retain(|base, _| !bases.contains(base));
        self.aborted.retain_segments(|base| !bases.contains(&base));
        self.set_bounds(start, self.end);
        self.epochs.truncate_start(start);
        self.flush.note_deleted(self.first_base());
        self.checkpoint.note_deleted(self.first_base());
        let mut job = DeleteJob {
            syncs_names: self.tier.is_some() && self.flushed <= start,
            dir: Arc::clone(&self.dir),
            path: Arc::clone(&self.path),
            key: self.key,
            start,
            snapshot,
            aborted,
            lease: self.checkpoint.lease(),
            obsolete: self.take_snapshots_before(self.first_base()),
            bases,
        };
        for failed in std::mem::take(&mut self.failed_deletions) {
            job.take_over(failed, self.first_base());
        }
        Some(job)
    }

    /// The snapshot that preserves producer states after their data is deleted (rule C11): the state at `first`, before
    /// which everything is deleted. If it is not in memory, it is read from the data one last time.
    fn snapshot_for(&mut self, first: i64) -> Option<Snapshot> {
        if self.snapshots.contains(&first) || self.producers.is_empty() {
            return None;
        }
        if let Some(pending) = self.checkpoint.pending_at(first) {
            return Some(pending);
        }
        let then = self.replay_apart(first, first, |_, _| {});
        then.ok().map(|then| Snapshot::take(first, &then))
    }

    /// Snapshots that belong to deleted segments, but for the newest that a crash would leave. They are removed after the new start
    /// is durable, so that includes those up to `first`, even in a log that was never flushed.
    fn take_snapshots_before(&mut self, first: i64) -> Vec<i64> {
        let before_start = self.snapshots.range(..=first).next_back().copied();
        let newest_durable = self.newest_durable_snapshot().max(before_start).unwrap_or(i64::MIN);
        let gone: Vec<i64> = self.snapshots.range(..first.min(newest_durable)).copied().collect();
        self.snapshots = self.snapshots.split_off(&first.min(newest_durable));
        gone
    }

    pub(super) fn candidate(&mut self, base: i64, now: Timestamp) -> Result<Candidate, ScanError> {
        let is_active = base == self.active.base;
        let end = self.next_base(base).unwrap_or(self.end.0);
        // The time entries were compared with the log when the segment was opened (rule B7).
        let summary = self.summary(base)?;
        let youngest = self.youngest_as_of(now, base, &summary);
        Ok(Candidate { end, bytes: summary.size, youngest, arrived: self.arrival_as_of(end, now), is_active })
    }
}

impl DeleteJob {
    /// The log's start, durable once the job has run.
    #[must_use]
    pub const fn start(&self) -> EndOffset {
        self.start
    }

    /// Moves the start durably, then takes the files away from the log by renaming them. Waits for the device.
    ///
    /// # Errors
    /// As the disk; the directory is fenced if that is the error's consequence. What was not renamed is dropped
    /// when the log is next opened.
    pub fn run(self) -> Result<RemoveJob, DiskError> {
        self.attempt()
    }

    /// The same as [`Self::run`], but the job remains for [`Log::deletion_failed`].
    ///
    /// # Errors
    /// As the disk; the directory is fenced if that is the error's consequence.
    pub fn attempt(&self) -> Result<RemoveJob, DiskError> {
        self.dir.fence_on_error(self.delete())
    }

    /// Adds the work of a failed job. Files from `first` on are left alone: the log has been cut, and uses their names again.
    fn take_over(&mut self, failed: Self, first: i64) {
        self.bases.extend(failed.bases.into_iter().filter(|base| *base < first));
        self.obsolete.extend(failed.obsolete.into_iter().filter(|offset| *offset < first));
        if self.snapshot.is_none() && failed.lease.generation() == self.lease.generation() {
            self.snapshot = failed.snapshot.filter(|snapshot| snapshot.offset == first);
            self.aborted.extend(failed.aborted);
        }
    }

    fn delete(&self) -> Result<RemoveJob, DiskError> {
        if planted!(B15) {
            self.rename_files()?;
        }
        if self.syncs_names {
            self.lease.hold_if_there(|| self.dir.disk().sync_dir(&self.path))?;
        }
        if let Some(snapshot) = &self.snapshot {
            let disk = &**self.dir.disk();
            let write = || {
                self.aborted.iter().try_for_each(|file| file.write(disk, &self.path))?;
                snapshot.write(disk, &self.path)
            };
            match self.lease.hold(write) {
                // On a full disk, freeing space is more important.
                Err(error) if error.is_retriable() => hit!(snapshot_without_space),
                other => _ = other?,
            }
        }
        self.dir.set_start(self.key, self.start)?;
        let mut paths = self.rename_files()?;
        let snapshot = |offset: &i64| path(&self.path, *offset, FileKind::Snapshot, Stage::Live);
        paths.extend(self.obsolete.iter().map(snapshot));
        Ok(RemoveJob { dir: Arc::clone(&self.dir), paths, lease: self.lease.clone() })
    }

    /// Not if the partition was deleted meanwhile: the names may be another's.
    fn rename_files(&self) -> Result<Vec<String>, DiskError> {
        Ok(self.lease.hold_if_there(|| self.rename_all())?.unwrap_or_default())
    }

    fn rename_all(&self) -> Result<Vec<String>, DiskError> {
        let disk = self.dir.disk();
        let mut renamed = Vec::new();
        for base in &self.bases {
            for kind in FileKind::OF_SEGMENT {
                let target = path(&self.path, *base, kind, Stage::Deleted);
                match disk.rename(&path(&self.path, *base, kind, Stage::Live), &target) {
                    Ok(()) => renamed.push(target),
                    Err(error) if error.kind == DiskErrorKind::NotFound => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(renamed)
    }
}

impl RemoveJob {
    /// Removes the files.
    ///
    /// # Errors
    /// As the disk. What stays is removed when the log is next opened.
    pub fn run(&self) -> Result<(), DiskError> {
        self.dir.remove_files(&self.paths, &self.lease)
    }

    /// Leaves the segments to [`LogDir::purge_segments`], unless there is no delay.
    ///
    /// # Errors
    /// As [`RemoveJob::run`].
    pub fn run_after(mut self, delay: Span) -> Result<(), DiskError> {
        // Snapshots are not renamed, so their names may be used again.
        let is_kept = |path: &mut String| delay > Span::ZERO && path.ends_with(".deleted");
        let kept: Vec<_> = self.paths.extract_if(.., is_kept).collect();
        if !kept.is_empty() {
            self.dir.retire(kept, self.lease.clone(), delay);
        }
        self.run()
    }
}

/// Removes the files of segments at once.
pub(super) fn remove_segments(dir: &LogDir, path: &str, bases: &[i64]) -> Result<(), DiskError> {
    bases.iter().rev().try_for_each(|base| remove_segment(&**dir.disk(), path, *base))
}

/// Removes all files of a segment, the log first: the others are meaningless without it.
pub(super) fn remove_segment(disk: &dyn Disk, dir: &str, base: i64) -> Result<(), DiskError> {
    for kind in FileKind::OF_SEGMENT {
        remove_if_there(disk, &path(dir, base, kind, Stage::Live))?;
    }
    Ok(())
}
