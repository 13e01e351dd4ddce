//! How much a client has used lately, measured as Kafka does: in samples of one window each, over the last windows.

use base::{Instant, Span};
use std::collections::VecDeque;

/// The windows over which a rate is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Windows {
    /// The length of one.
    pub(crate) length: Span,
    /// How many there are; the last one is not over yet.
    pub(crate) count: u32,
}

impl Windows {
    /// The length of all of them.
    pub(super) fn span(self) -> Span {
        self.length * u64::from(self.count)
    }

    /// The length of those that are over.
    pub(super) fn whole(self) -> Span {
        self.length * u64::from(self.count.saturating_sub(1))
    }
}

/// What was used in one window, which begins with its first use.
#[derive(Clone, Copy, Debug)]
struct Sample {
    begun: Instant,
    last: Instant,
    amount: f64,
}

/// A rate. One without use in all windows is the same as a new one.
#[derive(Debug, Default)]
pub(super) struct Rate(VecDeque<Sample>);

impl Rate {
    pub(super) fn record(&mut self, amount: f64, windows: Windows, now: Instant) {
        match self.0.back_mut() {
            Some(sample) if now.since(sample.begun) < windows.length => {
                sample.amount += amount;
                sample.last = now;
            }
            Some(_) | None => self.0.push_back(Sample { begun: now, last: now, amount }),
        }
    }

    /// True if nothing was used within the windows.
    pub(super) fn is_idle(&mut self, windows: Windows, now: Instant) -> bool {
        while self.0.front().is_some_and(|sample| now.since(sample.last) >= windows.span()) {
            self.0.pop_front();
        }
        self.0.is_empty()
    }

    /// Records an amount unless it is more than the limit allows. Then returns how long the client has to wait. Any amount
    /// is recorded if the client was idle.
    pub(super) fn admit(&mut self, amount: f64, limit: f64, windows: Windows, now: Instant) -> Span {
        let is_idle = self.is_idle(windows, now);
        self.record(amount, windows, now);
        let excess = self.excess(limit, windows, now);
        if excess == Span::ZERO || is_idle {
            return Span::ZERO;
        }
        self.record(-amount, windows, now);
        excess
    }

    /// How long the client must not use anything, so that its rate is back at `limit` per second.
    pub(super) fn excess(&mut self, limit: f64, windows: Windows, now: Instant) -> Span {
        let (used, seconds) = self.measure(windows, now);
        millis(used / limit - seconds)
    }

    /// How much the client can use now within its limit.
    pub(super) fn left(&mut self, limit: f64, windows: Windows, now: Instant) -> f64 {
        let (used, seconds) = self.measure(windows, now);
        limit * seconds - used
    }

    /// What was used, and in how many seconds.
    fn measure(&mut self, windows: Windows, now: Instant) -> (f64, f64) {
        if self.is_idle(windows, now) {
            return (0.0, seconds(windows.whole()));
        }
        let begun = self.0.front().map_or(now, |sample| sample.begun);
        // A client that has just begun is measured as if it had been idle in the windows before.
        let elapsed = now.since(begun).as_nanos();
        let full = elapsed / windows.length.as_nanos();
        let missing = u64::from(windows.count.saturating_sub(1)).saturating_sub(full);
        let elapsed = Span::from_nanos(elapsed) + windows.length * missing;
        (self.0.iter().map(|sample| sample.amount).sum(), seconds(elapsed).max(0.001))
    }
}

/// Tokens, each of which allows one change: they are refilled at the rate of the limit. Kafka measures changes of the
/// metadata this way, because single requests can be large (KIP-599).
#[derive(Clone, Copy, Debug)]
pub(super) struct Tokens {
    left: f64,
    /// The tokens of a second.
    limit: f64,
    at: Instant,
}

impl Tokens {
    /// All that there can be.
    pub(super) fn full(limit: f64, windows: Windows, now: Instant) -> Self {
        Self { left: limit * seconds(windows.span()), limit, at: now }
    }

    /// Adds the tokens for the time since the last call.
    pub(super) fn refill(&mut self, windows: Windows, now: Instant) {
        let most = Self::full(self.limit, windows, now).left;
        self.left = (self.left + self.limit * seconds(now.since(self.at))).min(most);
        self.at = now;
    }

    /// The limit may have changed.
    pub(super) const fn set_limit(&mut self, limit: f64) {
        self.limit = limit;
    }

    /// True if there are all tokens that there can be.
    pub(super) fn is_idle(&mut self, windows: Windows, now: Instant) -> bool {
        self.refill(windows, now);
        self.left >= Self::full(self.limit, windows, now).left
    }

    /// Takes tokens, possibly more than there are.
    pub(super) fn take(&mut self, count: f64) {
        self.left -= count;
    }

    /// How long it takes until no token is owed.
    pub(super) fn excess(&self) -> Span {
        millis(-self.left / self.limit)
    }
}

#[expect(clippy::cast_precision_loss, reason = "a window is far shorter than 2^53 nanoseconds")]
pub(super) fn seconds(span: Span) -> f64 {
    span.as_nanos() as f64 / 1e9
}

/// Rounds to milliseconds, which is what responses name. Less than nothing is nothing.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the value is clamped")]
fn millis(seconds: f64) -> Span {
    Span::from_millis((seconds * 1e3).round().clamp(0.0, f64::from(i32::MAX)) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Rng;

    const WINDOWS: Windows = Windows { length: Span::from_secs(1), count: 11 };

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::from_millis(millis)
    }

    /// The excess in milliseconds, from everything that was ever recorded, by the definition of Kafka's metrics.
    fn naive(history: &[(u64, f64)], limit: f64, now: u64) -> f64 {
        let mut samples: Vec<(u64, u64, f64)> = Vec::new();
        for (at, amount) in history {
            if samples.last().is_none_or(|(begun, _, _)| at - begun >= 1_000) {
                samples.push((*at, *at, 0.0));
            }
            let (_, last, sum) = samples.last_mut().unwrap();
            (*last, *sum) = (*at, *sum + amount);
        }
        samples.retain(|(_, last, _)| now - last < 11_000);
        let Some((begun, _, _)) = samples.first() else { return 0.0 };
        let mut elapsed = now - begun;
        while elapsed < 10_000 {
            elapsed += 1_000;
        }
        let window = f64::from(u32::try_from(elapsed).unwrap());
        let rate = samples.iter().map(|(_, _, sum)| sum).sum::<f64>() / window * 1e3;
        ((rate - limit) / limit * window).round().max(0.0)
    }

    #[test]
    fn the_rate_equals_the_one_of_the_whole_history() {
        for seed in base::seeds(200) {
            let mut rng = Rng::new(seed);
            let (mut rate, mut history, mut now) = (Rate::default(), Vec::new(), 5);
            let pause_max = [3, 300, 3_000, 20_000][usize::try_from(seed % 4).unwrap()];
            for _ in 0..200 {
                now += rng.between(0, pause_max);
                let amount = f64::from(u32::try_from(rng.between(1, 5_000)).unwrap());
                history.push((now, amount));
                rate.record(amount, WINDOWS, at(now));
                let excess = rate.excess(1_000.0, WINDOWS, at(now));
                let expected = naive(&history, 1_000.0, now);
                let found = f64::from(u32::try_from(excess.as_millis()).unwrap());
                assert!((found - expected).abs() <= 1.0, "seed {seed} at {now}: {found}, not {expected}");
            }
        }
    }

    #[test]
    fn a_client_that_waits_as_told_keeps_to_its_limit() {
        // More than all windows allow at once is counted as used within them, as in Kafka.
        for lump in [10.0, 700.0, 9_000.0] {
            let (mut rate, mut now, mut sum) = (Rate::default(), 0, 0.0);
            while now < 600_000 {
                rate.record(lump, WINDOWS, at(now));
                // What is sent in the first windows may be more.
                sum += if now > 60_000 { lump } else { 0.0 };
                now += rate.excess(1_000.0, WINDOWS, at(now)).as_millis().max(1);
            }
            let per_second = sum / 540.0;
            assert!((900.0..1_100.0).contains(&per_second), "{lump}: {per_second}");
        }
    }

    #[test]
    fn tokens_are_refilled_at_the_limit_up_to_all_windows() {
        let mut tokens = Tokens::full(2.0, WINDOWS, at(0));
        assert!(tokens.is_idle(WINDOWS, at(0)));
        tokens.take(32.0);
        assert_eq!(tokens.excess(), Span::from_secs(5), "22 were there");
        assert!(!tokens.is_idle(WINDOWS, at(5_000)));
        assert_eq!(tokens.excess(), Span::ZERO);
        assert!(tokens.is_idle(WINDOWS, at(100_000)));
        tokens.take(23.0);
        assert_eq!(tokens.excess(), Span::from_millis(500), "no more than for all windows");
    }
}
