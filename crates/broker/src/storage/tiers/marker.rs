//! Watches the cluster's marker, so that a store that is down, lost or replaced is noticed even if nothing is uploaded or read.

use base::{Instant, Span};
use tier::{Answer, Failure};

const CHECK_EVERY: Span = Span::from_secs(60);
const RECHECK_AFTER: Span = Span::from_secs(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Marker {
    #[default]
    Unknown,
    Missing,
    Size(u64),
}

#[derive(Debug, Default)]
pub(super) struct MarkerWatch {
    /// The last response of the store.
    pub(super) found: Marker,
    /// Why the last check has failed.
    pub(super) failure: Option<Failure>,
    next_at: Instant,
    is_checking: bool,
}

impl MarkerWatch {
    /// True if a check is to be sent. It is urgent after another request has failed.
    pub(super) fn begin(&mut self, is_urgent: bool, now: Instant) -> bool {
        let is_due = !self.is_checking && (is_urgent || now >= self.next_at);
        self.is_checking |= is_due;
        is_due
    }

    /// True if the marker is back or has been replaced, so that other objects may be missing.
    pub(super) fn checked(&mut self, result: Result<Answer, Failure>, now: Instant) -> bool {
        let before = self.found;
        self.failure = result.as_ref().err().cloned();
        if let Ok(Answer::Listing(sizes)) = result {
            self.found = sizes.into_values().next().map_or(Marker::Missing, Marker::Size);
        }
        let is_there = matches!(self.found, Marker::Size(_)) && self.failure.is_none();
        (self.is_checking, self.next_at) = (false, now + if is_there { CHECK_EVERY } else { RECHECK_AFTER });
        is_there && before != Marker::Unknown && before != self.found
    }
}
