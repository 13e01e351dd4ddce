//! Moves a replica to another log directory. It keeps its role, its high watermark and its waiters, and gets another log.

use crate::effects::{Effects, Event};
use crate::role::Role;
use crate::{Inner, Replica};
use base::Now;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::disk::DiskError;
use seglog::{Log, LogCopy, OpenLogError};
use std::sync::Arc;

/// The result of a step.
#[derive(Debug)]
pub enum MoveStep {
    /// It has copied so many bytes, and another one has to follow. None if it has to wait for other work on the log.
    Copied(u64),
    /// The replica is in the target. The job removes its old files, unless they could not be renamed.
    Moved(Option<RemoveDirJob>),
}

/// Why a replica stays where it is.
#[derive(Debug)]
pub enum MoveError {
    /// It is closed.
    Closed,
    /// The copy has failed.
    Failed(OpenLogError),
}

impl From<DiskError> for MoveError {
    fn from(error: DiskError) -> Self {
        Self::Failed(error.into())
    }
}

impl Replica {
    /// Begins a move, and suspends compaction until it is complete or cancelled.
    #[must_use]
    pub fn begin_move(&self, target: Arc<LogDir>) -> LogCopy {
        let mut inner = self.inner();
        inner.background.is_moving = true;
        inner.log.copy_to(target)
    }

    /// The move does not go on.
    pub fn cancel_move(&self) {
        self.inner().background.is_moving = false;
    }

    /// Copies about so many bytes without the lock. If that was all, it copies what was appended meanwhile with the lock, and calls
    /// `commit` to record the new directory durably. Waits for the disks.
    ///
    /// # Errors
    /// [`MoveError`].
    pub fn move_step(
        self: &Arc<Self>,
        copy: &mut LogCopy,
        (bytes_max, now): (u64, Now),
        commit: impl FnOnce() -> Result<(), DiskError>,
        fx: &mut Effects,
    ) -> Result<MoveStep, MoveError> {
        let bound = self.inner().open_log()?.copy_bound();
        let Some(bound) = bound else { return Ok(MoveStep::Copied(0)) };
        let (bytes, has_caught_up) = copy.step(bound, bytes_max)?;
        if !has_caught_up {
            return Ok(MoveStep::Copied(bytes));
        }
        let mut inner = self.inner();
        let Some(log) = inner.open_log()?.complete_copy(copy, now).map_err(MoveError::Failed)? else {
            return Ok(MoveStep::Copied(bytes));
        };
        if let Err(error) = commit() {
            if error.is_retriable() {
                log.dir().delete_partition(log.name(), self.topic)?.run()?;
            } else {
                // The next start may find the replica in either directory, so neither may get more records.
                inner.role = Role::Gone;
            }
            return Err(error.into());
        }
        let mut old = inner.continue_with(log);
        old.abandon();
        let removal = old.dir().delete_partition(old.name(), self.topic).ok();
        let (notices, reports) = inner.note_flushed();
        drop(inner);
        fx.notify(notices);
        fx.events.extend(reports.then(|| Event::Progress(vec![self.clone()])));
        Ok(MoveStep::Moved(removal))
    }
}

impl Inner {
    fn open_log(&self) -> Result<&Log, MoveError> {
        if self.role.is_gone() || self.log.dir().fenced().is_some() {
            Err(MoveError::Closed)
        } else {
            Ok(&self.log)
        }
    }

    /// Returns the old log. The new one is durable.
    fn continue_with(&mut self, mut log: Log) -> Log {
        match self.role.leader() {
            Some(leader) => log.begin_epoch(leader.epoch),
            None => log.forget_unwritten_epoch(),
        }
        log.replicated_to(self.high_watermark());
        self.flush = crate::flusher::FlushPhase::Idle;
        (self.background.is_moving, self.durable_start) = (false, log.start());
        std::mem::replace(&mut self.log, log)
    }
}
