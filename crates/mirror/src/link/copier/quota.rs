//! Fits the size of fetches to the source's quota.
//!
//! Kafka sends an empty response to a fetch that exceeds the quota. Old brokers do so for ever if the fetch is larger than
//! the whole quota window (KAFKA-9677).

use base::{Instant, Span};

const FETCH_BYTES_MAX: i32 = 8 << 20;
const FETCH_BYTES_MIN: i32 = 4 << 10;
/// How long a link counts as throttled after a throttled response, and the longest pause.
const THROTTLED_FOR: Span = Span::from_secs(30);

#[derive(Debug)]
pub(super) struct Quota {
    fetch_bytes: i32,
    throttled_at: Option<Instant>,
}

impl Default for Quota {
    fn default() -> Self {
        Self { fetch_bytes: FETCH_BYTES_MAX, throttled_at: None }
    }
}

impl Quota {
    pub(super) const fn fetch_bytes(&self) -> i32 {
        self.fetch_bytes
    }

    pub(super) fn is_throttled(&self, now: Instant) -> bool {
        self.throttled_at.is_some_and(|at| now.since(at) < THROTTLED_FOR)
    }

    /// Notes a response, and returns how long to wait before the next fetch (KIP-219).
    pub(super) fn responded(&mut self, throttle_time_ms: i32, is_empty: bool, now: Instant) -> Span {
        if throttle_time_ms <= 0 {
            self.fetch_bytes = (self.fetch_bytes + self.fetch_bytes / 4).min(FETCH_BYTES_MAX);
            return Span::ZERO;
        }
        self.throttled_at = Some(now);
        if is_empty {
            self.fetch_bytes = (self.fetch_bytes / 4).max(FETCH_BYTES_MIN);
        }
        Span::from_wire_millis(throttle_time_ms.into()).min(THROTTLED_FOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fetches_shrink_until_they_fit_the_quota_window_and_grow_again() {
        let mut quota = Quota::default();
        for _ in 0..3 {
            assert_eq!(quota.responded(700, true, Instant::ZERO).as_millis(), 700);
        }
        assert!(quota.fetch_bytes() < 500_000 && quota.is_throttled(Instant::ZERO));
        let later = Instant::ZERO + THROTTLED_FOR;
        for _ in 0..20 {
            assert_eq!(quota.responded(0, false, later), Span::ZERO);
        }
        assert!(quota.fetch_bytes() == FETCH_BYTES_MAX && !quota.is_throttled(later));
    }
}
