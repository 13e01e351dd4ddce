//! One request at a time, with a back-off after failures.

use crate::store::failure::Failure;
use base::{Instant, Span};

const BACKOFF_MIN: Span = Span::from_millis(100);
const BACKOFF_MAX: Span = Span::from_secs(5);

/// The state of a machine's requests.
#[derive(Debug, Default)]
pub(crate) struct RetryingRequest {
    pub(crate) is_busy: bool,
    /// The last failure, until the work that it has interrupted succeeds.
    pub(crate) failure: Option<Failure>,
    failures: u32,
    retry_at: Instant,
}

impl RetryingRequest {
    pub(crate) fn is_free(&self, now: Instant) -> bool {
        !self.is_busy && now >= self.retry_at
    }

    /// Ends the request in flight.
    pub(crate) fn end<T>(&mut self, result: Result<T, Failure>, now: Instant) -> Option<T> {
        self.is_busy = false;
        result.map_err(|failure| self.fail(failure, now)).ok()
    }

    pub(crate) fn fail(&mut self, failure: Failure, now: Instant) {
        self.fail_until(failure, now + (BACKOFF_MIN * (1 << self.failures.min(8))).min(BACKOFF_MAX));
    }

    pub(crate) fn fail_until(&mut self, failure: Failure, retry_at: Instant) {
        self.retry_at = retry_at;
        (self.failure, self.failures) = (Some(failure), self.failures.saturating_add(1));
    }

    pub(crate) fn succeed(&mut self) {
        (self.failure, self.failures) = (None, 0);
    }
}
