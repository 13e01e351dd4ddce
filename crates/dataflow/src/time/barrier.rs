//! Limits a job's watermark by the progress of the jobs that write its inputs (G9).
//!
//! A job does not sort its output, so its reader cannot derive a watermark from the records alone. Each round takes what
//! the writers have committed, then the end offsets of their topics, and raises the limit once those are read (G10).
//!
//! A writer may know nothing about the column that its reader takes for the event time. The reader then proposes its own
//! watermark, which holds once the writer has processed all input that existed at the time of the proposal.

use super::watermarks::Lane;
use crate::{END, START};
use base::planted;

/// What a writer has committed.
#[derive(Clone, Copy, Debug)]
pub enum Promise {
    /// Its watermark for the reader's event time.
    Watermark(i64),
    /// The wall-clock time up to which it has processed its input.
    CompleteUntil(i64),
}

/// The rounds of one reader.
#[derive(Debug)]
pub struct Barrier {
    /// A wall-clock time, and the reader's unlimited watermark then.
    proposal: Option<(i64, i64)>,
    accepted: i64,
    /// The next limit, and the offsets from which it holds.
    round: Option<(i64, Vec<(Lane, i64)>)>,
    limit: i64,
}

impl Default for Barrier {
    fn default() -> Self {
        Self { proposal: None, accepted: START, round: None, limit: START }
    }
}

impl Barrier {
    /// The highest watermark that the reader may have.
    #[must_use]
    pub fn limit(&self) -> i64 {
        if planted!(G9) { END } else { self.limit }
    }

    /// Whether a round waits for its offsets.
    #[must_use]
    pub const fn is_in_round(&self) -> bool {
        self.round.is_some()
    }

    /// Begins a round. `ends` were looked up after the promises had arrived.
    pub fn begin(&mut self, promises: &[Promise], ends: Vec<(Lane, i64)>, now: i64, unlimited: i64) {
        let (proposed_at, proposed) = *self.proposal.get_or_insert((now, unlimited));
        if !promises.iter().any(|one| matches!(one, Promise::CompleteUntil(time) if *time < proposed_at)) {
            self.proposal = Some((now, unlimited));
            let is_vouched = promises.iter().any(|one| matches!(one, Promise::CompleteUntil(_)));
            self.accepted = if is_vouched { proposed } else { START };
        }
        let limits = promises.iter().map(|promise| match promise {
            Promise::Watermark(watermark) => *watermark,
            Promise::CompleteUntil(_) => self.accepted,
        });
        let limit = limits.min().unwrap_or(END);
        (self.limit, self.round) = (self.limit.min(limit), Some((limit, ends)));
    }

    /// Ends the round if its offsets are read, and returns whether it has.
    pub fn advance(&mut self, position: impl Fn(Lane) -> i64) -> bool {
        let is_read = |(lane, end): &(Lane, i64)| position(*lane) >= *end || planted!(G10);
        let ended = self.round.take_if(|(_, ends)| ends.iter().all(is_read));
        ended.map(|(limit, _)| self.limit = limit).is_some()
    }
}
