//! Decides when the files of a log that is no longer a replica may go. Its successor starts at the tier end, so
//! they may be the last intact copy of the records before it (T27).

use crate::action::{Action, Outbox};
use crate::failure::Failure;
use crate::keeper::{Goal, Keeper};
use crate::request::{Answer, Task};
use base::{EndOffset, Instant};
use cluster::tier::TierPoint;
use std::ops::Range;

/// The machine.
#[derive(Debug)]
pub struct RetainedLog {
    keeper: Keeper,
    /// Its offsets that have not been read back.
    unchecked: Range<EndOffset>,
}

impl RetainedLog {
    /// One with these offsets.
    #[must_use]
    pub fn new(offsets: Range<EndOffset>) -> Self {
        Self { keeper: Keeper::default(), unchecked: offsets }
    }

    /// The next request.
    pub fn step(&mut self, point: &TierPoint, reads_back: bool, now: Instant) -> Option<Task> {
        // The replicas have the records after the tier end, and check them themselves.
        if !point.is_unverified {
            self.unchecked = self.unchecked.start.max(point.start)..self.unchecked.end.min(point.end);
        }
        let goal = Goal {
            point: Some(point),
            log_start: point.start,
            local_start: self.unchecked.start,
            droppable_to: self.unchecked.end,
            tier_end: point.end,
            must_restart: false,
            reads_back,
        };
        let mut actions = Vec::new();
        self.keeper.step(&goal, now, &mut Outbox(&mut actions));
        let action = actions.pop()?;
        if let Action::Drop(to, _) = action {
            self.unchecked.start = self.unchecked.start.max(to);
            self.keeper.kept(Ok(()), now);
        }
        if let Action::Request(_, task) = action { Some(task) } else { None }
    }

    /// The request has ended.
    pub fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        self.keeper.answered(result, now);
    }

    /// Whether the store has all of its records that are not deleted.
    #[must_use]
    pub fn is_redundant(&self) -> bool {
        self.unchecked.is_empty()
    }

    /// Why the check does not advance.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.keeper.line.failure.as_ref()
    }
}
