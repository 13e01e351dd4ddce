//! The commit protocol of a job, as a state machine without a clock or I/O.
//!
//! The worker performs each [`Step`], and asks for the next one. It ends when a step fails or has an unknown outcome.
//! The order of the steps gives exactly-once results: the previous worker is fenced before the state is replayed (G2),
//! and nothing reaches the local store (G1), a source (G6) or a connector (G7) before its transaction has committed.

use base::planted;
use std::collections::VecDeque;
use std::time::Duration;

const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// The commit interval during a backlog, which merges more updates of the state.
pub const CATCH_UP_INTERVAL: Duration = Duration::from_secs(1);
/// How long a job waits for records while it has nothing to commit.
const IDLE_POLL: Duration = Duration::from_millis(250);
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// What a worker does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Fences earlier workers, which ends their transactions.
    Fence,
    /// Replays the state topic into the local store.
    Replay,
    /// Processes the records that arrive within a time.
    Read(Duration),
    /// Flushes the dataflow, and prepares a commit if anything has changed.
    Prepare {
        /// Whether it prepares one in any case.
        is_forced: bool,
    },
    /// Commits the prepared results, state and positions in one transaction.
    Transact,
    /// Writes the prepared state to the local store.
    Store,
    /// Lets sources discard the input before the prepared positions.
    Confirm,
    /// Makes one attempt to send rows from the outbox to the connector.
    Deliver,
    /// Waits for the connector.
    BackOff(Duration),
    /// Publishes the status.
    Report,
    /// Ends, because all input is bounded and processed.
    Finish,
}

/// The outcome of [`Step::Deliver`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Delivery {
    /// The outbox is empty.
    #[default]
    Complete,
    /// The connector has a new connection, and has sent nothing.
    Connected,
    /// Some rows are sent.
    Sent,
    /// The target is unavailable.
    Unavailable,
}

/// The worker's situation after a step.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    /// Positions have advanced since the last commit.
    pub has_read: bool,
    /// It has had a backlog for [`CATCH_UP_INTERVAL`].
    pub is_catching_up: bool,
    /// It cannot read on: its commit is large, its last flush was partial, or its input has ended.
    pub must_flush: bool,
    /// [`Step::Prepare`] has prepared a commit.
    pub is_prepared: bool,
    /// The outcome of the last delivery.
    pub delivery: Delivery,
    /// Deliveries have left changes that must be committed before the positions are reported.
    pub has_receipts: bool,
    /// The last commit was the final one.
    pub is_finished: bool,
}

/// The protocol of one worker.
#[derive(Debug)]
pub struct Protocol {
    planned: VecDeque<Step>,
    last: Step,
    flushed_at: Duration,
    backoff: Duration,
}

const PREPARE: Step = Step::Prepare { is_forced: false };

impl Default for Protocol {
    fn default() -> Self {
        let start = if planted!(G2) { [Step::Replay, Step::Fence] } else { [Step::Fence, Step::Replay] };
        Self { planned: start.into(), last: Step::Fence, flushed_at: Duration::ZERO, backoff: BACKOFF_MIN }
    }
}

impl Protocol {
    /// The step after the last one has succeeded. `now` is monotonic.
    pub fn next(&mut self, now: Duration, facts: &Facts) -> Step {
        self.last = self
            .planned
            .pop_front()
            .unwrap_or_else(|| self.decide(now.saturating_sub(self.flushed_at), facts));
        if let Step::Prepare { .. } = self.last {
            self.flushed_at = now;
        }
        self.last
    }

    fn decide(&mut self, since_flush: Duration, facts: &Facts) -> Step {
        let interval = if facts.is_catching_up { CATCH_UP_INTERVAL } else { COMMIT_INTERVAL };
        match self.last {
            Step::Fence | Step::Replay => PREPARE,
            Step::Prepare { .. } if facts.is_prepared => self.begin_commit(),
            Step::Transact => Step::Store,
            Step::Prepare { .. } | Step::Store => Step::Confirm,
            Step::Confirm | Step::BackOff(_) => Step::Deliver,
            Step::Deliver => self.after_delivery(since_flush, facts),
            Step::Report if facts.is_finished => Step::Finish,
            Step::Report | Step::Read(_) if facts.must_flush => PREPARE,
            Step::Read(_) if since_flush >= interval => PREPARE,
            Step::Report | Step::Read(_) if facts.has_read => {
                Step::Read(interval.saturating_sub(since_flush))
            }
            Step::Report | Step::Read(_) => Step::Read(IDLE_POLL),
            Step::Finish => Step::Finish,
        }
    }

    fn begin_commit(&mut self) -> Step {
        let bugs =
            [(planted!(G1), Step::Store), (planted!(G6), Step::Confirm), (planted!(G7), Step::Deliver)];
        let Some((_, early)) = bugs.into_iter().find(|(is_planted, _)| *is_planted) else {
            return Step::Transact;
        };
        self.planned.push_back(Step::Transact);
        early
    }

    fn after_delivery(&mut self, since_flush: Duration, facts: &Facts) -> Step {
        match facts.delivery {
            Delivery::Complete | Delivery::Unavailable if facts.has_receipts => PREPARE,
            Delivery::Complete => Step::Report,
            // A fenced worker fails in this commit, before it overwrites the rows of its successor (G8).
            Delivery::Connected => Step::Prepare { is_forced: !planted!(G8) },
            Delivery::Sent => {
                self.backoff = BACKOFF_MIN;
                if since_flush >= CATCH_UP_INTERVAL { PREPARE } else { Step::Deliver }
            }
            Delivery::Unavailable => {
                let longer = (self.backoff * 2).min(BACKOFF_MAX);
                Step::BackOff(std::mem::replace(&mut self.backoff, longer))
            }
        }
    }
}
