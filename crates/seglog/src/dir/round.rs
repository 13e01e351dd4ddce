//! A flush round: some logs of a directory, made durable together.

use super::partition::in_partition;
use super::points::{FlushPoint, PartitionKey};
use super::track::{Flush, Track};
use super::{LogDir, uses_sync_fs};
use crate::disk::{DiskError, DiskFile};
use crate::durable::Replacement;
use crate::lease::Lease;
use crate::segment::IndexWrite;
use base::{EndOffset, hit, planted};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A new leader epoch takes a flush of its file, of the segment and of their directory.
const FLUSHES_PER_EPOCH: usize = 3;
/// On a slow device, a flush counts as so many.
const SLOW_WEIGHT: usize = 3;

/// The bytes at the end of a segment, if they are all that a log has to flush.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tail {
    pub(crate) base: i64,
    pub(crate) position: u64,
    pub(crate) length: u32,
}

/// The files of one log to flush; created by the log under its lock, and run without it.
#[derive(Debug)]
pub struct FlushJob {
    pub(crate) key: PartitionKey,
    pub(crate) point: FlushPoint,
    pub(crate) generation: u64,
    pub(crate) files: Vec<Arc<dyn DiskFile>>,
    /// Set if the journal can stand in for the only one of `files`, and nothing else has to be flushed.
    pub(crate) tail: Option<Tail>,
    /// Indexes of segments that were closed: behind a flush point they are not made anew from the log.
    pub(crate) indexes: Vec<IndexWrite>,
    /// The partition's directory, and whether it has names that are not durable.
    pub(crate) dir: Arc<str>,
    pub(crate) dir_is_dirty: bool,
    /// The partition's own name in the data directory is not durable.
    pub(crate) is_new: bool,
    /// Path, content and change number of the leader epochs, if their file is behind.
    pub(crate) epochs: Option<(String, String, u64)>,
    /// Until the partition is deleted.
    pub(crate) lease: Lease,
}

/// What became of a [`FlushJob`]; the log takes it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a log that does not hear of its flush acknowledges nothing"]
pub struct FlushOutcome {
    /// Which log.
    pub key: PartitionKey,
    /// What was reached.
    pub flushed: Flushed,
    pub(crate) generation: u64,
    pub(crate) epochs: Option<u64>,
}

/// The result of a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flushed {
    /// Everything before this offset is durable.
    To(EndOffset),
    /// Something was missing to begin the flush, or to write the leader epochs or indexes that go before it: room on the
    /// disk, memory, open files. Nothing is lost; a later round tries again.
    Postponed,
}

impl FlushJob {
    /// The log that made it.
    #[must_use]
    pub const fn key(&self) -> PartitionKey {
        self.key
    }

    /// What the log will have flushed when the job is done.
    #[must_use]
    pub const fn end(&self) -> EndOffset {
        self.point.end
    }

    const fn done(&self) -> FlushOutcome {
        FlushOutcome { flushed: Flushed::To(self.point.end), ..self.postponed() }
    }

    const fn postponed(&self) -> FlushOutcome {
        let (key, generation) = (self.key, self.generation);
        FlushOutcome { key, flushed: Flushed::Postponed, generation, epochs: None }
    }
}

impl LogDir {
    /// A round for a caller without tracks: it waits for the upkeep of the journal instead of bypassing it. An empty
    /// round records what is left to record.
    ///
    /// # Errors
    /// As [`LogDir::flush_on`].
    pub fn flush_round(&self, jobs: Vec<FlushJob>) -> Result<Vec<FlushOutcome>, DiskError> {
        let track = Track::default();
        while jobs.iter().any(|job| job.tail.is_some()) && !self.tend_journal(&track)? {}
        self.flush_on(&track, jobs)
    }

    /// Makes everything in `jobs` durable, and at times records what the rounds before reached. Waits for the device.
    /// Rounds on different tracks may overlap, because a log has one job at a time.
    ///
    /// # Errors
    /// As the disk, or the error that fenced the directory. After an error the directory is fenced and nothing
    /// of the round may be acknowledged.
    pub fn flush_on(&self, track: &Track, jobs: Vec<FlushJob>) -> Result<Vec<FlushOutcome>, DiskError> {
        let outcomes = self.flush_jobs(track, jobs)?;
        if !planted!(I17) {
            let written = self.points().write_early(outcomes.iter().map(|outcome| outcome.key));
            self.fence_on_error(written)?;
        }
        Ok(outcomes)
    }

    /// A round up to the moment before it writes its own flush points.
    pub(crate) fn flush_jobs(
        &self,
        track: &Track,
        mut jobs: Vec<FlushJob>,
    ) -> Result<Vec<FlushOutcome>, DiskError> {
        self.check_fence()?;
        let flushed = match self.journal_tails(track, &mut jobs) {
            Ok(true) => Ok(jobs.iter().map(FlushJob::done).collect()),
            Ok(false) => track.counted(self.flush_all(track, &jobs)),
            Err(error) => Err(error),
        };
        let outcomes = match flushed {
            Ok(outcomes) => outcomes,
            Err(error) if error.is_retriable() => {
                hit!(flush_round_postponed);
                self.note_refusal(&error);
                return Ok(jobs.iter().map(FlushJob::postponed).collect());
            }
            Err(error) => {
                if !planted!(B1) {
                    self.fence(&error);
                }
                return Err(error);
            }
        };
        // A concurrent flush may have got the error of one of these files.
        self.check_fence()?;
        let mut points = self.points();
        for (job, outcome) in jobs.iter().zip(&outcomes) {
            if matches!(outcome.flushed, Flushed::To(_)) {
                points.reached(job.key, job.point, job.generation);
            }
        }
        Ok(outcomes)
    }

    /// Does what rounds leave for later: records the flush points, and drains a journal that was not used
    /// since the last call. False if it has to be called again. Waits for the device.
    ///
    /// # Errors
    /// As [`LogDir::flush_on`].
    pub fn tidy(&self, track: &Track) -> Result<bool, DiskError> {
        self.flush_on(track, Vec::new())?;
        Ok(self.drain_idle_journal(track)? && !self.points().has_unrecorded())
    }

    /// While the device is slow, the number of flushes decides how long a round takes, so fewer files are flushed one by one.
    pub fn set_slow(&self, is_slow: bool) {
        self.is_slow.store(is_slow, Ordering::Relaxed);
    }

    pub(super) fn prefers_sync_fs(&self, flushes: usize) -> bool {
        uses_sync_fs(
            &*self.disk,
            flushes * if self.is_slow.load(Ordering::Relaxed) { SLOW_WEIGHT } else { 1 },
        )
    }

    fn flush_all(&self, track: &Track, jobs: &[FlushJob]) -> Result<Vec<FlushOutcome>, DiskError> {
        let mut written: Vec<Arc<dyn DiskFile>> = Vec::new();
        if track.records_points() {
            // With nothing else to flush, this is what the round is for.
            written.extend(self.points().record(jobs.is_empty())?);
        }
        let mut outcomes: Vec<FlushOutcome> = jobs.iter().map(FlushJob::done).collect();
        let mut epochs = Vec::new();
        for (job, outcome) in jobs.iter().zip(&mut outcomes) {
            epochs.extend(self.write_side_files(job, outcome, &mut written)?);
        }
        self.replace_epochs(track, &epochs)?;
        for (job, outcome) in jobs.iter().zip(&mut outcomes) {
            let is_written = outcome.flushed != Flushed::Postponed;
            outcome.epochs = job.epochs.as_ref().filter(|_| is_written).map(|(.., change)| *change);
        }
        let (files, dirs) = (jobs.iter().map(|job| job.files.len()).sum::<usize>(), changed_dirs(jobs));
        if self.prefers_sync_fs((files + dirs.len()).max(epochs.len() * FLUSHES_PER_EPOCH)) {
            hit!(round_flushed_file_system);
            self.sync_fs()?;
            return Ok(outcomes);
        }
        let dirs = dirs.into_iter().filter(|_| !planted!(B3)).map(|(dir, lease)| self.dir_flush(dir, lease));
        self.sync_each(track, jobs.iter().flat_map(|job| &job.files).chain(&written), dirs.collect())?;
        if jobs.iter().any(|job| job.is_new) && !planted!(B3) {
            self.fence_on_error(track.counted(self.disk.sync_dir("")))?;
        }
        Ok(outcomes)
    }

    fn dir_flush(&self, dir: &str, lease: &Lease) -> Flush {
        let (disk, dir, lease) = (Arc::clone(&self.disk), dir.to_owned(), lease.clone());
        // The directory of a partition that was deleted meanwhile is not there any more.
        Box::new(move || {
            lease.hold_if_there(|| in_partition(&*disk, &dir, || disk.sync_dir(&dir))).map(|_| ())
        })
    }

    /// Batches below a flush point are not read on recovery, so the data derived from them is flushed first. Returns
    /// the new file of the leader epochs if they have changed; it still has to replace the old one.
    fn write_side_files<'j>(
        &self,
        job: &'j FlushJob,
        outcome: &mut FlushOutcome,
        written: &mut Vec<Arc<dyn DiskFile>>,
    ) -> Result<Option<NewEpochs<'j>>, DiskError> {
        if job.indexes.is_empty() && job.epochs.is_none() {
            return Ok(None);
        }
        let write = || {
            self.write_indexes(job, written)?;
            let Some((path, content, _)) = &job.epochs else { return Ok(None) };
            let replacement = Replacement::write(&*self.disk, path, content.as_bytes())?;
            Ok(Some(NewEpochs { replacement, lease: &job.lease }))
        };
        // A cut writes these files itself.
        match job.lease.hold(|| self.in_partition(&job.dir, write)) {
            Ok(epochs) => Ok(epochs.flatten()),
            Err(error) if error.is_retriable() => {
                outcome.flushed = Flushed::Postponed;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Puts new files of leader epochs in the place of the old ones. Their content is durable first (rule B4), all of it
    /// at once: many partitions are written to for the first time together. The names follow with the directories.
    fn replace_epochs(&self, track: &Track, epochs: &[NewEpochs<'_>]) -> Result<(), DiskError> {
        if self.prefers_sync_fs(epochs.len() * FLUSHES_PER_EPOCH) {
            track.counted(self.sync_fs())?;
        } else if !planted!(B4) {
            self.sync_each(track, epochs.iter().map(|epochs| epochs.replacement.file()), Vec::new())?;
        }
        epochs.iter().try_for_each(|NewEpochs { replacement, lease }| {
            lease.hold(|| replacement.put_in_place(&*self.disk)).map(|_| ())
        })
    }

    fn write_indexes(&self, job: &FlushJob, written: &mut Vec<Arc<dyn DiskFile>>) -> Result<(), DiskError> {
        for index in &job.indexes {
            written.push(index.run(&*self.disk)?);
        }
        Ok(())
    }
}

/// A file of leader epochs that is written and not in its place yet.
struct NewEpochs<'j> {
    replacement: Replacement,
    lease: &'j Lease,
}

/// The partition directories with names that are not durable.
fn changed_dirs(jobs: &[FlushJob]) -> BTreeMap<&str, &Lease> {
    let changed = jobs.iter().filter(|job| job.dir_is_dirty || job.epochs.is_some());
    changed.map(|job| (&*job.dir, &job.lease)).collect()
}
