//! Periodic work of the metadata owner: it retries what failed on a full disk, takes snapshots, applies retention and
//! maintains partitions.

use super::Metadata;
use crate::node::effects::{Effects, Level};
use crate::node::job::Job;
use crate::node::job::{ApplyRetention, Retained};
use crate::node::mail::ReplicationMail;
use crate::node::raft_store::StoreError;
use crate::node::wall_clock::ClockState;
use base::{Instant, Now, Span, TopicId, hit};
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

    /// Opens the partitions that found no room on the disk before, and those that were too many.
    pub(super) fn open_when_due(&mut self, now: Now, fx: &mut Effects) {
        match self.local.unopened.take() {
            Some((at, topics)) if now.mono >= at => {
                self.open_missing_of(topics, now, fx);
                if let Some((at, _)) = &self.local.unopened {
                    fx.wake(*at);
                }
            }
            Some((at, topics)) => {
                fx.wake(at);
                self.local.unopened = Some((at, topics));
            }
            None => {}
        }
    }

    /// Opens what is missing of these topics at this moment.
    pub(super) fn open_later(&mut self, topics: &[TopicId], at: Instant) {
        if topics.is_empty() {
            return;
        }
        let (due, waiting) = self.local.unopened.get_or_insert_with(|| (at, Vec::new()));
        *due = at.min(*due);
        waiting.extend(topics);
        waiting.sort_unstable();
        waiting.dedup();
    }

    pub(super) fn snapshot_if_due(&mut self, fx: &mut Effects) {
        // The records of an unfinished decision are in the log only, so the log must not be compacted. The same holds
        // for deletions whose directories still exist: the next start has to know them (B11).
        let is_due = self.snapshot_wanted
            || self.quorum.entries_in_memory() >= self.node.config.quorum.snapshot_entries;
        if !is_due
            || self.snapshotting
            || self.local.removals > 0
            || (!self.local.removed.is_empty() && !self.has_all_open())
            || self.open.is_some()
        {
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

    /// True if all partitions are open, so that later deletions remove their directories at once.
    fn has_all_open(&self) -> bool {
        self.is_serving() && self.local.unopened.is_none() && !self.local.is_opening()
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

    /// Every `log.retention.check.interval.ms`, unless the wall clock is in doubt.
    pub(super) fn apply_retention(&mut self, now: Now, fx: &mut Effects) {
        if now.mono < self.local.next_retention {
            return fx.wake(self.local.next_retention);
        }
        self.local.next_retention =
            now.mono + self.node.config.log.retention_check_interval.max(Span::from_millis(1));
        fx.wake(self.local.next_retention);
        match self.local.wall_clock.check(now) {
            ClockState::Trusted if self.local.is_retaining => {}
            ClockState::Trusted => {
                self.local.is_retaining = true;
                let replicas = self.view.replicas.clone();
                fx.jobs.push(Job::ApplyRetention(ApplyRetention { replicas, now }));
            }
            ClockState::Distrusted => {}
            ClockState::Jumped => {
                hit!(retention_distrusts_clock);
                fx.log(
                    Level::Warn,
                    "The wall clock has jumped: no record is deleted for its age before the clock is set back, the node is restarted, or a day has passed",
                );
            }
        }
    }

    /// A pass of retention has ended.
    pub(super) fn retained(&mut self, retained: Retained, fx: &mut Effects) {
        self.local.is_retaining = false;
        fx.log.extend(retained.lines);
        for replica in &retained.moved {
            fx.with_replica(|fx| replica.notify_readers(fx));
        }
        let followed: Vec<_> =
            retained.moved.into_iter().filter(|replica| replica.followed().is_some()).collect();
        if !followed.is_empty() {
            // The replication owner reports the new log start offsets to the leaders.
            fx.send(ReplicationMail::Progress(followed));
        }
    }

    /// Maintains the partitions that were written to lately.
    pub(super) fn maintain_partitions(&mut self, now: Now, fx: &mut Effects) {
        let pause = self.local.settings.upkeep.cleaner_backoff;
        let next = fx.with_replica(|fx| self.shared.data_dir.run_due(now, pause, fx));
        next.into_iter().for_each(|at| fx.wake(at));
    }
}
