//! Runs the jobs of partitions, and applies their results.

use super::DataDir;
use crate::Replica;
use crate::background::Compaction;
use crate::effects::{Effects, Event, Level, LogLine};
use crate::flusher::{FlushDone, Flusher};
use crate::jobs::Job;
use base::{Now, Timestamp};
use seglog::disk::DiskError;
use seglog::{CheckpointDone, CompactError};
use std::sync::Arc;

/// The result of a [`Job`].
#[derive(Debug)]
pub enum JobDone {
    /// Of [`Job::Flush`].
    Flushed(FlushDone),
    /// Of [`Job::Delete`].
    Deleted {
        /// The partition.
        replica: Arc<Replica>,
        /// Whether the segments are deleted.
        outcome: Result<(), DiskError>,
    },
    /// Of [`Job::Verify`] and [`Job::Quarantine`].
    Verified {
        /// The partition.
        replica: Arc<Replica>,
        /// One of the batches is damaged.
        is_damaged: bool,
    },
    /// Of [`Job::Checkpoint`].
    Checkpointed {
        /// The partition.
        replica: Arc<Replica>,
        /// What was written.
        outcome: Result<CheckpointDone, DiskError>,
    },
    /// Of [`Job::WriteBack`].
    WrittenBack {
        /// The partitions for which it has failed, or whose active segment was truncated.
        failed: Vec<Arc<Replica>>,
        /// What it has done.
        lines: Vec<LogLine>,
    },
    /// Of [`Job::Compact`].
    Compacted {
        /// The partition.
        replica: Arc<Replica>,
        /// Whether there is more to compact.
        outcome: Result<Compaction, CompactError>,
    },
}

impl Job {
    pub(crate) fn run(
        self,
        flushers: &[Flusher],
        bounds: impl Fn(Now) -> Option<(Timestamp, Timestamp)>,
    ) -> JobDone {
        match self {
            Self::Flush(turn) => JobDone::Flushed(flushers[turn.dir].run(turn)),
            Self::Delete { replica, segments } => {
                JobDone::Deleted { outcome: replica.delete_segments(segments), replica }
            }
            Self::Quarantine { replica, from } => {
                replica.quarantine_at(from);
                JobDone::Verified { replica, is_damaged: true }
            }
            Self::Verify { replica, from, bytes_max } => {
                let is_damaged = replica.is_damaged_from(from, bytes_max);
                if is_damaged {
                    replica.quarantine_at(from);
                }
                JobDone::Verified { replica, is_damaged }
            }
            Self::Checkpoint { replica, checkpoint } => {
                JobDone::Checkpointed { replica, outcome: checkpoint.run() }
            }
            Self::WriteBack(mut replicas) => {
                let lines = replicas.iter().flat_map(|replica| replica.write_back_unlinked()).collect();
                replicas.retain(|replica| replica.has_unlinked() || replica.is_truncated());
                JobDone::WrittenBack { failed: replicas, lines }
            }
            Self::Compact { replica, now } => {
                let outcome = match bounds(now) {
                    Some((wall, latest)) => replica.compact(Now { wall, ..now }, latest),
                    None => Ok(Compaction::TooEarly),
                };
                if matches!(outcome, Err(CompactError::Damaged(_))) {
                    replica.quarantine_all();
                }
                JobDone::Compacted { replica, outcome }
            }
        }
    }
}

impl JobDone {
    pub(crate) fn finish(self, dir: &DataDir, now: Now, fx: &mut Effects) {
        match self {
            Self::Flushed(done) => dir.flushers[done.turn.dir].finish(done, now, fx),
            Self::Deleted { replica, outcome: Ok(()) } => {
                if replica.dir().has_retired_segments() {
                    fx.events.push(Event::NewDeadline);
                }
                if replica.followed().is_some() {
                    fx.events.push(Event::Progress(vec![replica]));
                }
            }
            Self::Deleted { outcome: Err(error), .. } => {
                fx.log(Level::Error, format!("files could not be deleted: {error}"));
            }
            Self::Verified { replica, is_damaged: true } => fx.events.push(Event::Damaged(replica)),
            Self::Verified { is_damaged: false, .. } => {}
            Self::Checkpointed { replica, outcome } => {
                dir.maintenance.checkpointed(&replica, outcome, dir, now, fx);
            }
            Self::WrittenBack { failed, lines } => {
                lines.into_iter().for_each(|line| fx.log(line.level, line.text));
                for replica in failed {
                    dir.maintain(&replica, now, fx);
                    fx.events.push(Event::Damaged(replica));
                }
                dir.maintenance.written_back(fx);
            }
            Self::Compacted { replica, outcome } => dir.maintenance.compacted(&replica, outcome, now, fx),
        }
    }
}
