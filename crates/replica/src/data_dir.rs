//! The data directory of a node, as its partitions need it: it flushes them, and runs checkpoints and compactions.

use crate::effects::Effects;
use crate::flusher::Flusher;
use crate::jobs::{Job, JobDone};
use crate::maintenance::Maintenance;
use crate::{Appended, Copied, Replica};
use base::{EndOffset, Instant, Now, Span};
use seglog::PartitionName;
use seglog::dir::LogDir;
use std::sync::Arc;

/// The flusher and the maintenance of all partitions in a data directory.
#[derive(Debug)]
pub struct DataDir {
    pub(crate) flusher: Flusher,
    pub(crate) maintenance: Maintenance,
}

impl DataDir {
    /// For a directory that was opened.
    #[must_use]
    pub fn new(dir: Arc<LogDir>) -> Self {
        Self { flusher: Flusher::new(dir), maintenance: Maintenance::default() }
    }

    /// The directory.
    #[must_use]
    pub const fn log_dir(&self) -> &Arc<LogDir> {
        self.flusher.dir()
    }

    /// The high watermark of a partition when the node was last shut down; zero after a crash.
    #[must_use]
    pub fn high_watermark(&self, name: &PartitionName) -> EndOffset {
        self.flusher.high_watermark(name)
    }

    /// Schedules the flush and the maintenance of a partition that clients or a coordinator have written to, and notifies its
    /// readers.
    pub fn appended(&self, replica: &Arc<Replica>, appended: &mut Appended, now: Now, fx: &mut Effects) {
        if appended.needs_flush {
            self.flusher.schedule(replica, fx);
        }
        self.maintenance.schedule(replica, appended.maintenance, now, fx);
        fx.notify(core::mem::take(&mut appended.notices));
    }

    /// The same for records that were copied from the leader.
    pub fn copied(&self, replica: &Arc<Replica>, copied: Copied, now: Now, fx: &mut Effects) {
        fx.notify(copied.notices);
        if copied.needs_flush {
            self.flusher.schedule(replica, fx);
        }
        self.maintenance.schedule(replica, copied.maintenance, now, fx);
        let delete = |segments| Job::Delete { replica: replica.clone(), segments };
        fx.jobs.extend(copied.deleted.map(|segments| delete(*segments)));
    }

    /// Schedules the maintenance that a partition needs after it was opened or configured.
    pub fn maintain(&self, replica: &Arc<Replica>, now: Now, fx: &mut Effects) {
        self.maintenance.schedule(replica, replica.maintenance_when_opened(), now, fx);
    }

    /// Flushes a partition that was opened, if it is new: its files have to stay open until its directory entry is durable.
    pub fn flush_if_new(&self, replica: &Arc<Replica>, fx: &mut Effects) {
        if replica.needs_flush() {
            self.flusher.schedule(replica, fx);
        }
    }

    /// Starts what is due by now. Returns the next deadline.
    pub fn run_due(&self, now: Now, compaction_pause: Span, fx: &mut Effects) -> Option<Instant> {
        let maintenance = self.maintenance.run(now, compaction_pause, fx);
        let flusher = self.flusher.resume(now, fx);
        maintenance.into_iter().chain(flusher).min()
    }

    /// Runs a job. Waits for the disk.
    #[must_use]
    pub fn run(&self, job: Job) -> JobDone {
        job.run(&self.flusher)
    }

    /// Updates the partitions after a job, and starts the next one.
    pub fn finish(&self, done: JobDone, now: Now, fx: &mut Effects) {
        done.finish(self, now, fx);
    }

    /// Flushes everything and marks the directory as cleanly closed, so that the next start has nothing to check. Waits for
    /// the disk.
    pub fn close(&self, replicas: &[Arc<Replica>], broker_epoch: i64) {
        self.flusher.close(replicas, broker_epoch);
    }
}
