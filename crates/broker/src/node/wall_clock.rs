//! Checks whether the wall clock can be trusted. Retention must not delete records because a clock has jumped.

use base::{Instant, Now, Span, Timestamp};

/// A step of the wall clock against the monotonic one that is more than drift.
const JUMP: Span = Span::from_secs(60);
/// A clock that jumped is trusted again after this time, in which it could have been corrected.
const TRUSTED_AFTER: Span = Span::from_secs(24 * 3_600);

/// Compares the wall clock with the monotonic clock.
#[derive(Debug)]
pub(crate) struct WallClock {
    trusted: Now,
    distrusted_since: Option<Instant>,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockState {
    /// It agrees with the monotonic clock.
    Trusted,
    /// It has jumped since the last check.
    Jumped,
    /// It jumped earlier and was not corrected.
    Distrusted,
}

impl WallClock {
    pub(crate) const fn new(now: Now) -> Self {
        Self { trusted: now, distrusted_since: None }
    }

    /// Compares the clocks.
    pub(crate) fn check(&mut self, now: Now) -> ClockState {
        let expected = self.trusted.wall.plus(now.mono.since(self.trusted.mono));
        let is_near = difference(expected, now.wall) <= JUMP;
        let distrusted_since = self.distrusted_since.unwrap_or(now.mono);
        if is_near || now.mono.since(distrusted_since) >= TRUSTED_AFTER {
            // Small differences add up over the months: each look begins anew.
            *self = Self::new(now);
            return ClockState::Trusted;
        }
        let is_first = self.distrusted_since.replace(distrusted_since).is_none();
        if is_first { ClockState::Jumped } else { ClockState::Distrusted }
    }
}

fn difference(one: Timestamp, other: Timestamp) -> Span {
    one.since(other).max(other.since(one))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(mono_seconds: u64, wall_seconds: i64) -> Now {
        Now { mono: Instant::ZERO + Span::from_secs(mono_seconds), wall: Timestamp(wall_seconds * 1_000) }
    }

    #[test]
    fn a_clock_with_drift_is_trusted_and_one_that_jumps_is_not() {
        let mut clock = WallClock::new(at(0, 1_000));
        // Half a minute per step, ten minutes in all.
        for step in 1..=20 {
            assert_eq!(
                clock.check(at(step * 600, 1_000 + i64::try_from(step).unwrap() * 630)),
                ClockState::Trusted
            );
        }
        let (mono, wall) = (12_000, 13_600);
        assert_eq!(clock.check(at(mono + 10, wall + 1_000)), ClockState::Jumped);
        assert_eq!(clock.check(at(mono + 20, wall + 1_010)), ClockState::Distrusted);
        assert_eq!(clock.check(at(mono + 30, wall + 30)), ClockState::Trusted);
        assert_eq!(clock.check(at(mono + 40, wall - 1_000)), ClockState::Jumped);
    }

    #[test]
    fn a_clock_that_jumped_is_trusted_again_after_a_day() {
        let mut clock = WallClock::new(at(0, 1_000));
        assert_eq!(clock.check(at(10, 9_000)), ClockState::Jumped);
        assert_eq!(clock.check(at(86_000, 9_000 + 85_990)), ClockState::Distrusted);
        assert_eq!(clock.check(at(86_410, 9_000 + 86_400)), ClockState::Trusted);
        assert_eq!(clock.check(at(86_420, 9_000 + 86_410)), ClockState::Trusted);
    }
}
