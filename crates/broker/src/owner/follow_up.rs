//! The effects that follow an append or a job, whichever owner has started it.

use super::effects::Effects;
use crate::job::JobDone;
use crate::node::shared::Shared;
use base::{Now, planted};
use replica::{Appended, Replica};
use std::sync::Arc;

impl Shared {
    /// Does what follows an append, once the partition's lock is free.
    pub(crate) fn appended(
        &self,
        replica: &Arc<Replica>,
        appended: &mut Appended,
        now: Now,
        fx: &mut Effects,
    ) {
        self.counters.produced(appended.bytes, appended.records);
        replica.meter.note_written(appended.bytes, now.mono);
        fx.with_replica(|fx| self.data_dir.appended(replica, appended, now, fx));
    }

    /// Handles the result of a job that any owner can start. Any thread may do that.
    pub fn job_done(&self, now: Now, done: JobDone, fx: &mut Effects) {
        match done {
            JobDone::Partition(done) => fx.with_replica(|fx| self.data_dir.finish(done, now, fx)),
            JobDone::Searched(_)
            | JobDone::Tier(_)
            | JobDone::Prefetched { .. }
            | JobDone::Validated { .. }
            | JobDone::Trimmed { .. }
            | JobDone::Truncated { .. }
            | JobDone::RaftPersisted { .. }
            | JobDone::SplitNoted(_)
            | JobDone::Snapshotted { .. }
            | JobDone::PartitionsOpened(_)
            | JobDone::Discarded(_)
            | JobDone::Removed { .. }
            | JobDone::LeftoversFound(_)
            | JobDone::Retained(_)
            | JobDone::Upkeep(_)
            | JobDone::ShardLoaded { .. } => {
                fx.fatal = Some("a job ended at another owner than began it".into());
            }
        }
        if !planted!(B1) {
            self.end_if_fenced(fx);
        }
    }

    /// Going on with a directory that has failed a flush would acknowledge what is not there (B1).
    pub(crate) fn end_if_fenced(&self, fx: &mut Effects) {
        if let Some(cause) = self.data_dir.log_dir().fenced() {
            fx.fatal = Some(format!("the data directory is fenced: {cause}"));
        }
    }
}
