//! The log directories of a node, as its partitions need them: a flusher for each, and checkpoints and compactions for all.

pub(crate) mod maintenance;
mod run;

pub use run::JobDone;

use crate::effects::{Effects, Level, LogLine};
use crate::flusher::{FlushTimes, Flusher};
use crate::jobs::Job;
use crate::{Appended, Copied, Replica};
use base::{EndOffset, Instant, Now, Span, Timestamp};
use maintenance::Maintenance;
use seglog::PartitionName;
use seglog::dir::LogDir;
use std::sync::Arc;

/// The flushers and the maintenance of all partitions of a node.
#[derive(Debug)]
pub struct DataDir {
    pub(crate) flushers: Vec<Flusher>,
    pub(crate) maintenance: Maintenance,
}

impl DataDir {
    /// For the directories that were opened. The first has the metadata log.
    #[must_use]
    pub fn new(first: Arc<LogDir>, more: impl Iterator<Item = Arc<LogDir>>) -> Self {
        let all = std::iter::once(first).chain(more).enumerate();
        let flushers: Vec<_> = all.map(|(number, dir)| Flusher::new(number, dir)).collect();
        for flusher in &flushers {
            flushers.iter().for_each(|other| flusher.dir().note_sibling(other.dir()));
        }
        Self { flushers, maintenance: Maintenance::default() }
    }

    /// The first directory.
    #[must_use]
    pub fn log_dir(&self) -> &Arc<LogDir> {
        self.flushers[0].dir()
    }

    /// The high watermark of a partition when the node was last shut down; zero after a crash.
    #[must_use]
    pub fn high_watermark(&self, dir: &Arc<LogDir>, name: &PartitionName) -> EndOffset {
        self.flusher_in(dir).high_watermark(name)
    }

    fn flusher_in(&self, dir: &Arc<LogDir>) -> &Flusher {
        let flusher = self.flushers.iter().find(|flusher| Arc::ptr_eq(flusher.dir(), dir));
        flusher.expect("a log is in one of the node's directories")
    }

    /// Queues a partition for a round of its directory.
    pub(crate) fn flush(&self, replica: &Arc<Replica>, now: Now, fx: &mut Effects) {
        match &self.flushers[..] {
            [only] => only.schedule(replica, now.mono, fx),
            _ => self.flusher_in(&replica.dir()).schedule(replica, now.mono, fx),
        }
    }

    /// Schedules the flush and the maintenance of a partition that clients or a coordinator have written to, and notifies its
    /// readers.
    pub fn appended(&self, replica: &Arc<Replica>, appended: &mut Appended, now: Now, fx: &mut Effects) {
        if appended.needs_flush {
            self.flush(replica, now, fx);
        }
        self.maintenance.schedule(replica, appended.maintenance, now, fx);
        fx.notify(core::mem::take(&mut appended.notices));
    }

    /// The same for records that were copied from the leader.
    pub fn copied(&self, replica: &Arc<Replica>, copied: Copied, now: Now, fx: &mut Effects) {
        fx.notify(copied.notices);
        fx.events.extend(copied.lost_tail.map(crate::Event::RecordsLost));
        if copied.needs_flush {
            self.flush(replica, now, fx);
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
    pub fn flush_if_new(&self, replica: &Arc<Replica>, now: Now, fx: &mut Effects) {
        if replica.needs_flush() {
            self.flush(replica, now, fx);
        }
    }

    /// Starts what is due by now. Returns the next deadline.
    pub fn run_due(&self, now: Now, compaction_pause: Span, fx: &mut Effects) -> Option<Instant> {
        let maintenance = self.maintenance.run(now, compaction_pause, fx);
        self.flushers.iter().filter_map(|flusher| flusher.resume(now, fx)).chain(maintenance).min()
    }

    /// The flush times of the directories that are online, since the previous call.
    pub fn flush_times(&self, now: Instant) -> impl Iterator<Item = (&Arc<LogDir>, FlushTimes)> {
        self.online().map(move |flusher| (flusher.dir(), flusher.times(now)))
    }

    /// Measures the directories that have not been flushed for `idle`.
    pub fn probe_idle(&self, now: Instant, idle: Span, fx: &mut Effects) {
        self.online().for_each(|flusher| flusher.probe_if_idle(now, idle, fx));
    }

    fn online(&self) -> impl Iterator<Item = &Flusher> {
        self.flushers.iter().filter(|flusher| flusher.dir().fenced().is_none())
    }

    /// Runs a job. Waits for the disk. `bounds` returns the earliest and the latest time that a reading of the
    /// clock can stand for, if that is known.
    #[must_use]
    pub fn run(&self, job: Job, bounds: impl Fn(Now) -> Option<(Timestamp, Timestamp)>) -> JobDone {
        job.run(&self.flushers, bounds)
    }

    /// Updates the partitions after a job, and starts the next one.
    pub fn finish(&self, done: JobDone, now: Now, fx: &mut Effects) {
        done.finish(self, now, fx);
    }

    /// Flushes the replicas at shutdown. With a broker epoch, it also writes the clean shutdown marker. Waits for the disk.
    /// Returns the lines for the log; an error means that records may be lost.
    pub fn flush_all(&self, replicas: &[Arc<Replica>], clean_epoch: Option<i64>) -> Vec<LogLine> {
        let mut lines: Vec<_> = replicas.iter().flat_map(|replica| replica.write_back_unlinked()).collect();
        let error = |text| LogLine { level: Level::Error, text };
        lines.extend(replicas.iter().filter(|replica| replica.has_unlinked()).map(|replica| {
            error(format!("{}-{} loses the records of a removed segment", replica.name, replica.index))
        }));
        for flusher in self.online() {
            let own = replicas.iter().filter(|replica| Arc::ptr_eq(&replica.dir(), flusher.dir()));
            let own = Vec::from_iter(own.cloned());
            let is_flushed = flusher.flush_all(&own);
            if let Some(epoch) = clean_epoch.filter(|_| is_flushed) {
                flusher.mark_clean(&own, epoch);
            }
            let postponed =
                || (!is_flushed).then(|| "it lacks disk space, memory or file descriptors".to_owned());
            let cause = flusher.dir().fenced().map(ToString::to_string).or_else(postponed);
            lines.extend(cause.map(|cause| error(format!("The last flush has failed: {cause}"))));
        }
        lines
    }
}
