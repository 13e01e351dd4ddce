//! Periodic work of the metadata owner: it retries what failed on a full disk, and takes snapshots.

use super::Metadata;
use crate::job::Job;
use crate::owner::effects::{Effects, Level};
use crate::raft_store::StoreError;
use base::{Instant, Now};
use quorum::SnapshotPoint;
use std::sync::Arc;

impl Metadata {
    /// Repeats a write that failed on a full disk.
    pub(super) fn retry_when_due(&mut self, now: Now, fx: &mut Effects) {
        let Some((at, persist)) = self.full.take() else { return };
        if now.mono >= at {
            fx.jobs.push(Job::PersistRaft { store: self.store.clone(), persist: persist.clone() });
            // Kept as a sign that the disk was full; the next result replaces it.
            self.full = Some((Instant::from_nanos(u64::MAX), persist));
        } else {
            fx.wake(at);
            self.full = Some((at, persist));
        }
    }

    pub(super) fn snapshot_if_due(&mut self, fx: &mut Effects) {
        // The records of an unfinished decision are in the log only, so the log must not be compacted. The same holds
        // for deletions whose directories still exist: the next start has to know them (B11).
        let is_due = self.snapshot_wanted
            || self.quorum.entries_in_memory() >= self.node.config.quorum.snapshot_entries;
        if !is_due || self.snapshotting || self.handover.keeps_deletions() || self.open.is_some() {
            return;
        }
        let Some(point) = self.quorum.applied_point() else { return };
        self.snapshot_wanted = false;
        // Entries that do not commit make no newer one.
        if point.index <= self.quorum.snapshot_point().index {
            return;
        }
        self.snapshotting = true;
        let image = Arc::new(self.committed.clone());
        fx.jobs.push(Job::SnapshotMetadata { store: self.store.clone(), image, point });
    }

    /// A snapshot is written, or is not.
    pub(super) fn snapshotted(&mut self, outcome: Result<Box<SnapshotPoint>, StoreError>, fx: &mut Effects) {
        self.snapshotting = false;
        match outcome {
            Ok(point) => self.quorum.compact(*point),
            Err(error) => {
                fx.log(Level::Error, format!("a snapshot of the metadata cannot be written: {error}"))
            }
        }
    }
}
