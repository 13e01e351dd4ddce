//! Decides when the files of a log that is no longer a replica may go. Its successor starts at the tier end, so
//! they may be the last intact copy of the records before it (T27).
//!
//! A lost object is made again from the files, and put back under its own name. That needs no commit, because
//! its fingerprint proves the content to be the same.

use crate::format::manifest::Entry;
use crate::format::object::Object;
use crate::local::retention::{Goal, LocalRetention};
use crate::step::action::{Action, Outbox};
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use base::{EndOffset, Instant, Span, hit};
use cluster::tier::{ObjectName, TierPoint};
use std::ops::Range;

const RETRY_AFTER: Span = Span::from_secs(60);

/// The machine.
#[derive(Debug)]
pub struct RetainedLog {
    retention: LocalRetention,
    /// Its offsets that have not been read back.
    unchecked: Range<EndOffset>,
    /// The object that is being put back.
    repairing: Option<Entry>,
    /// The last one for which that has ended, and when.
    tried: Option<(ObjectName, Instant)>,
}

impl RetainedLog {
    /// One with these offsets.
    #[must_use]
    pub fn new(offsets: Range<EndOffset>) -> Self {
        Self { retention: LocalRetention::default(), unchecked: offsets, repairing: None, tried: None }
    }

    /// The next request.
    pub fn step(&mut self, point: &TierPoint, reads_back: bool, now: Instant) -> Option<Task> {
        if self.repairing.is_some() {
            return None;
        }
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
        self.retention.step(&goal, now, &mut Outbox(&mut actions));
        let action = actions.pop()?;
        self.retention.lost = None;
        if let Action::Drop(to, _) = action {
            self.unchecked.start = self.unchecked.start.max(to);
            self.retention.kept(Ok(()), now);
        }
        if let Action::Request(_, task) = action { Some(task) } else { None }
    }

    /// The object that the last check has found to be lost, to be made for [`RetainedLog::rebuilt`].
    pub fn begin_repair(&mut self, now: Instant) -> Option<Entry> {
        let entry = self.retention.lost.take()?;
        let is_due = self.tried.is_none_or(|(name, at)| name != entry.name || now.since(at) >= RETRY_AFTER);
        self.repairing = is_due.then_some(entry);
        self.repairing
    }

    /// The write of the object, unless the files lack its batches or have others.
    pub fn rebuilt(&mut self, object: Option<Object>, now: Instant) -> Option<(ObjectName, Task)> {
        let entry = self.repairing?;
        let Some(object) = object.filter(|object| object.is_content_of(&entry)) else {
            (self.repairing, self.tried) = (None, Some((entry.name, now)));
            return None;
        };
        Some((entry.name, Task::WriteObject(entry.name, object)))
    }

    /// The request has ended. Returns the loss that it has repaired; the next check reads that object back.
    pub fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) -> Option<Failure> {
        let Some(entry) = self.repairing.take() else {
            self.retention.answered(result, now);
            return None;
        };
        self.retention.request.end(result, now)?;
        hit!(tier_object_put_back);
        self.tried = Some((entry.name, now));
        self.retention.request.failure.take()
    }

    /// The loss that keeps the files, unless a repair is still to be tried.
    #[must_use]
    pub fn lasting_loss(&self) -> Option<&Failure> {
        let loss = self.failure().filter(|failure| failure.is_loss())?;
        let is_tried = |name| self.tried.is_some_and(|(tried, _)| tried == name);
        loss.lost_data().is_none_or(|(name, _)| is_tried(name)).then_some(loss)
    }

    /// Whether the store has all of its records that are not deleted.
    #[must_use]
    pub fn is_redundant(&self) -> bool {
        self.unchecked.is_empty()
    }

    /// Why the check does not advance.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.retention.request.failure.as_ref()
    }
}
