//! How many bytes a link may copy in a second on this node.

use base::{Instant, Span};
use std::cell::Cell;

/// The time from which more may be copied.
#[derive(Debug)]
pub(crate) struct Throttle {
    rate_max: Option<u64>,
    free_at: Cell<Instant>,
}

impl Throttle {
    pub(crate) const fn new(rate_max: Option<u64>) -> Self {
        Self { rate_max, free_at: Cell::new(Instant::ZERO) }
    }

    /// Notes bytes that were copied, and returns how long to wait before the next fetch.
    pub(crate) fn copied(&self, bytes: u64, now: Instant) -> Span {
        let Some(rate) = self.rate_max.filter(|rate| *rate > 0) else { return Span::ZERO };
        let takes = u128::from(bytes) * 1_000_000_000 / u128::from(rate);
        let takes = Span::from_nanos(u64::try_from(takes).unwrap_or(u64::MAX));
        let free_at = self.free_at.get().max(now) + takes;
        self.free_at.set(free_at);
        free_at.since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_fetches_together_keep_to_the_rate() {
        let throttle = Throttle::new(Some(1_000));
        let at = |millis: u64| Instant::from_nanos(millis * 1_000_000);
        assert_eq!(throttle.copied(500, at(1_000)).as_millis(), 500);
        assert_eq!(
            throttle.copied(500, at(1_100)).as_millis(),
            900,
            "another broker's records at the same time"
        );
        assert_eq!(throttle.copied(100, at(9_000)).as_millis(), 100, "what was not used is not saved up");
        assert_eq!(Throttle::new(None).copied(1 << 40, at(0)), Span::ZERO);
    }
}
