//! A replica's part in flush rounds.

use super::phase::FlushPhase;
use crate::Replica;
use crate::effects::Effects;
use seglog::dir::{FlushJob, FlushNeed, FlushOutcome, Flushed, LogDir};
use std::sync::Arc;

/// What follows a flush.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AfterFlush {
    /// What there is to flush already. The caller queues it.
    pub(super) need: Option<FlushNeed>,
    /// The leader has to be informed.
    pub(super) reports: bool,
}

impl Replica {
    /// True if there is data to flush and no flush is scheduled. The caller schedules it.
    pub(crate) fn needs_flush(&self) -> bool {
        let mut inner = self.inner();
        inner.log.is_dirty() && inner.flush.request()
    }

    pub(super) fn flush_need(&self) -> FlushNeed {
        self.inner().log.flush_need()
    }

    /// What is to be flushed in a directory.
    pub(super) fn begin_flush(&self, dir: &Arc<LogDir>) -> Option<FlushJob> {
        // A replica that has moved away and back may have been queued twice.
        let mut inner = self.inner_in(dir).filter(|inner| inner.flush == FlushPhase::Queued)?;
        // A deleted partition need not be durable.
        let job = if inner.role.is_gone() { None } else { inner.log.flush_job() };
        inner.flush = if job.is_some() { FlushPhase::InRound } else { FlushPhase::Idle };
        job
    }

    /// Refuses further appends, and queues the replica for the last round.
    pub(super) fn begin_shutdown(&self) {
        let mut inner = self.inner();
        inner.log.begin_shutdown();
        inner.flush = FlushPhase::Queued;
    }

    /// Updates the replica after a flush.
    pub(super) fn flushed(&self, dir: &Arc<LogDir>, outcome: FlushOutcome, fx: &mut Effects) -> AfterFlush {
        let Some(mut inner) = self.inner_in(dir) else { return AfterFlush::default() };
        inner.log.flushed_to(&outcome);
        let (notices, reports) = inner.note_flushed();
        let is_queued = inner.flush != FlushPhase::InRound || outcome.flushed == Flushed::Postponed;
        inner.flush = if is_queued { FlushPhase::Queued } else { FlushPhase::Idle };
        let need = is_queued.then(|| inner.log.flush_need());
        drop(inner);
        fx.notify(notices);
        AfterFlush { need, reports }
    }

    /// A flush failed: the data has to be flushed again.
    pub(super) fn flush_failed(&self) {
        let mut inner = self.inner();
        inner.log.flush_failed();
        inner.flush = FlushPhase::Queued;
    }
}
