//! Collects the frames of a replication stream into the next message for the job.

use super::Position;
use super::changes::{Changes, Step};
use super::feed::{End, Message, Obsolete};
use postgres::slot::{Frame, IDLE_EVERY};
use std::time::Instant;
use worker_base::clock;
use worker_base::record::{BATCH_BYTES, BATCH_RECORDS};

pub(super) struct Pending {
    changes: Changes,
    message: Message,
    bytes: usize,
    /// The position of the last message, and when it was new.
    sent: (Position, Instant),
    /// Whether the server waits for a confirmation, as it does before it shuts down.
    is_awaited: bool,
    /// The end that the changes have to reach next, and the time of the last one that they have reached.
    goal: Option<End>,
    reached_ms: i64,
}

impl Pending {
    pub(super) fn new(changes: Changes) -> Self {
        let (sent, message) = ((changes.position(), clock::now()), Message::default());
        Self { changes, message, bytes: 0, sent, is_awaited: false, goal: None, reached_ms: 0 }
    }

    pub(super) fn add(&mut self, frame: Frame) -> Result<(), String> {
        let message = match frame {
            Frame::Message(message) => message,
            Frame::Keepalive { lsn, is_awaited } => {
                self.is_awaited |= is_awaited;
                return self.changes.reach(lsn);
            }
        };
        match self.changes.next(message)? {
            Step::Nothing => {}
            Step::Truncate => self.message.obsolete = Some(Obsolete::All),
            Step::Change(change) => {
                self.bytes += change.size();
                self.message.changes.push_back((change, Some(self.changes.position())));
            }
        }
        Ok(())
    }

    /// Notes whether the changes have reached an end of the WAL.
    pub(super) fn check(&mut self, latest: Option<End>) {
        self.goal = self.goal.or(latest.filter(|end| end.millis != self.reached_ms));
        // The rows that a TRUNCATE removes are deleted after its message.
        let is_reached =
            |goal: &mut End| goal.lsn <= self.changes.position().at.lsn && self.message.obsolete.is_none();
        if let Some(End { millis, .. }) =
            self.goal.take_if(|goal| !self.changes.is_replaying() && is_reached(goal))
        {
            (self.reached_ms, self.message.complete_ms) = (millis, Some(millis));
        }
    }

    pub(super) const fn is_replaying(&self) -> bool {
        self.changes.is_replaying()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= BATCH_BYTES
            || self.message.changes.len() >= BATCH_RECORDS
            || self.message.obsolete.is_some()
    }

    /// Whether the job has to commit the position.
    fn has_moved(&self) -> bool {
        let (position, (sent, at)) = (self.changes.position(), self.sent);
        position.at.partial != sent.at.partial
            || !self.message.changes.is_empty()
            || self.message.obsolete.is_some()
            || (position != sent && (self.is_awaited || clock::now() - at >= IDLE_EVERY))
    }

    pub(super) fn is_due(&self) -> bool {
        self.has_moved() || self.message.complete_ms.is_some()
    }

    pub(super) fn take(&mut self) -> Message {
        if self.has_moved() {
            (self.sent, self.is_awaited) = ((self.changes.position(), clock::now()), false);
        }
        self.bytes = 0;
        Message { position: Some(self.sent.0), ..std::mem::take(&mut self.message) }
    }
}
