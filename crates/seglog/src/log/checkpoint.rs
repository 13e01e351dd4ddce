//! Checkpoints, which save the next start a scan: producer snapshots, written here, and the active segment's index,
//! which is written with the next flush so that the flush point records how far it is complete.

use super::Log;
use crate::aborted::AbortedFile;
use crate::dir::LogDir;
use crate::disk::{Disk, DiskError, DiskFile};
use crate::durable::{remove_if_there, write_small};
use crate::lease::Lease;
use crate::names::{FileKind, Stage, path};
use crate::producer::{self, ProducerStates};
use base::{EndOffset, Instant, Now};
use std::sync::Arc;

/// What a log remembers about its checkpoints.
#[derive(Debug)]
pub(super) struct CheckpointState {
    rolled_at: Instant,
    /// Bytes that the next start would have to read without a checkpoint.
    owed: u64,
    in_flight: bool,
    /// Snapshots that were taken and may not be on the device yet.
    pending: Vec<Snapshot>,
    lease: Lease,
}

/// Producer state before an offset, encoded.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) offset: i64,
    bytes: Arc<[u8]>,
}

impl Snapshot {
    pub(super) fn take(offset: i64, producers: &ProducerStates) -> Self {
        Self { offset, bytes: producer::encode(producers).into() }
    }

    /// Writes the snapshot into a partition directory. Waits for the device.
    pub(super) fn write(&self, disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
        write_small(disk, &path(dir, self.offset, FileKind::Snapshot, Stage::Live), &self.bytes)
    }
}

/// Files to be written; made by the log under its lock, run without.
#[derive(Debug)]
pub struct CheckpointJob {
    dir: Arc<LogDir>,
    path: Arc<str>,
    /// Written first: a snapshot proves them complete.
    aborted: Vec<AbortedFile>,
    snapshots: Vec<Snapshot>,
    obsolete: Vec<i64>,
    lease: Lease,
    active: Arc<dyn DiskFile>,
    size: u64,
}

/// What a [`CheckpointJob`] did; the log takes it back.
#[derive(Debug)]
pub struct CheckpointDone {
    /// Segments whose aborted transactions were written, and how many.
    aborted: Vec<(i64, usize)>,
    /// Of the lease under which that was done.
    generation: u64,
    snapshots: Vec<i64>,
    obsolete: Vec<i64>,
}

impl CheckpointState {
    pub(super) fn new(now: Now, owed: u64) -> Self {
        Self { rolled_at: now.mono, owed, in_flight: false, pending: Vec::new(), lease: Lease::default() }
    }

    pub(super) const fn note_appended(&mut self, bytes: u64) {
        self.owed += bytes;
    }

    /// True while a job is out.
    pub(super) const fn is_in_flight(&self) -> bool {
        self.in_flight
    }

    /// When the active segment began.
    pub(super) const fn rolled_at(&self) -> Instant {
        self.rolled_at
    }

    pub(super) fn note_rolled(&mut self, now: Now, base: i64, producers: &ProducerStates) {
        self.rolled_at = now.mono;
        self.note_snapshot(base, producers);
    }

    /// Keeps the state before `offset` until it is written.
    pub(super) fn note_snapshot(&mut self, offset: i64, producers: &ProducerStates) {
        if !producers.is_empty() {
            self.pending.push(Snapshot::take(offset, producers));
        }
    }

    /// Segments before `first` were deleted. A log with few writes may have no checkpoint for days, so their snapshots go now.
    pub(super) fn note_deleted(&mut self, first: i64) {
        self.pending.retain(|snapshot| snapshot.offset >= first);
    }

    /// Waits until no snapshot is being written and keeps jobs made before from writing any. Returns those
    /// that were pending up to `end`.
    pub(super) fn invalidate(&mut self, end: EndOffset) -> Vec<Snapshot> {
        self.lease.renew();
        let mut pending = std::mem::take(&mut self.pending);
        pending.retain(|snapshot| snapshot.offset <= end.0);
        pending
    }

    /// The pending snapshot at an offset.
    pub(super) fn pending_at(&self, offset: i64) -> Option<Snapshot> {
        self.pending.iter().find(|snapshot| snapshot.offset == offset).cloned()
    }

    pub(super) fn lease(&self) -> Lease {
        self.lease.clone()
    }
}

impl Log {
    /// Bytes that the next start would have to read without a checkpoint.
    #[must_use]
    pub const fn checkpoint_owed(&self) -> u64 {
        self.checkpoint.owed
    }

    /// The partition is deleted: jobs that were made for it touch nothing any more under its directory's name,
    /// which another may bear soon. Waits for one that is at it.
    pub fn abandon(&mut self) {
        self.checkpoint.lease.end();
    }

    /// A checkpoint of the log as it is now. `None` if one is under way.
    pub fn checkpoint_job(&mut self) -> Option<CheckpointJob> {
        if self.checkpoint.in_flight {
            return None;
        }
        let pending = self.checkpoint.pending.last().map(|snapshot| snapshot.offset);
        let latest = pending.or(self.snapshots.last().copied());
        // Without producers, the flush point records this, and no file is needed.
        if latest != Some(self.end.0) {
            self.checkpoint.note_snapshot(self.end.0, &self.producers);
        }
        let snapshots = self.checkpoint.pending.clone();
        let newest = snapshots.last().map(|snapshot| snapshot.offset);
        let job = CheckpointJob {
            dir: Arc::clone(&self.dir),
            path: Arc::clone(&self.path),
            aborted: self.aborted.unsaved(),
            obsolete: newest.map(|newest| self.obsolete_snapshots(newest)).unwrap_or_default(),
            snapshots,
            lease: self.checkpoint.lease(),
            active: Arc::clone(&self.active.file),
            size: self.active.size,
        };
        self.flush.want_index();
        self.checkpoint.in_flight = true;
        self.checkpoint.owed = 0;
        Some(job)
    }

    /// Takes back what became of a checkpoint.
    pub fn checkpointed(&mut self, done: CheckpointDone) {
        self.checkpoint.in_flight = false;
        if done.generation == self.checkpoint.lease.generation() {
            done.aborted.iter().for_each(|(base, count)| self.aborted.saved(*base, *count));
        }
        self.checkpoint.pending.retain(|snapshot| !done.snapshots.contains(&snapshot.offset));
        self.snapshots.extend(done.snapshots);
        for offset in done.obsolete {
            self.snapshots.remove(&offset);
        }
    }

    /// A checkpoint failed, perhaps on a full disk. The next one tries again.
    pub fn checkpoint_failed(&mut self) {
        self.checkpoint.in_flight = false;
        self.checkpoint.owed += 1;
    }

    /// Snapshots that neither belong to a segment nor are among the two newest nor the newest that a crash
    /// would leave.
    fn obsolete_snapshots(&self, newest: i64) -> Vec<i64> {
        let mut older = self.snapshots.range(..newest).rev();
        older.next();
        let newest_durable = self.newest_durable_snapshot();
        let bound = |offset: &&i64| {
            **offset != self.active.base
                && !self.closed.contains_key(offset)
                && Some(**offset) != newest_durable
        };
        older.filter(bound).copied().collect()
    }

    /// The newest snapshot of a state that is on the device: later ones are dropped with the tail they are of.
    pub(super) fn newest_durable_snapshot(&self) -> Option<i64> {
        self.snapshots.range(..=self.flushed.0).next_back().copied()
    }
}

impl CheckpointJob {
    /// Writes the files. Waits for the device.
    ///
    /// # Errors
    /// As the disk. Nothing depends on what was not written; the directory is fenced if that is the error's
    /// consequence.
    pub fn run(&self) -> Result<CheckpointDone, DiskError> {
        self.dir.fence_on_error(self.write())
    }

    fn write(&self) -> Result<CheckpointDone, DiskError> {
        let disk = &**self.dir.disk();
        // The flush that follows finds the device at work already.
        self.active.write_behind(0, self.size);
        let generation = self.lease.generation();
        let mut done =
            CheckpointDone { aborted: Vec::new(), generation, snapshots: Vec::new(), obsolete: Vec::new() };
        let write = || {
            self.aborted.iter().try_for_each(|file| file.write(disk, &self.path))?;
            let mut snapshots = self.snapshots.iter();
            snapshots.try_for_each(|snapshot| snapshot.write(disk, &self.path))
        };
        if self.lease.hold(|| self.dir.in_partition(&self.path, write))?.is_some() {
            done.aborted = self.aborted.iter().map(|file| (file.base, file.entries)).collect();
            done.snapshots = self.snapshots.iter().map(|snapshot| snapshot.offset).collect();
            let removed = self.lease.hold_if_there(|| {
                let mut obsolete = self.obsolete.iter();
                obsolete.try_for_each(|offset| {
                    remove_if_there(disk, &path(&self.path, *offset, FileKind::Snapshot, Stage::Live))
                })
            })?;
            done.obsolete = removed.map(|()| self.obsolete.clone()).unwrap_or_default();
        }
        Ok(done)
    }
}
