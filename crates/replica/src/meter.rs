//! The bytes that clients write to a replica and read from it.

use base::Instant;
use std::sync::{Mutex, MutexGuard, PoisonError};

const WINDOW_SECONDS: u64 = 5;
/// Each window replaces this part of the moving average, which therefore covers about a minute.
const WEIGHT: u64 = 12;
/// After so many windows nothing is left of it.
const WINDOWS_MAX: u64 = 400;

/// Bytes in both directions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    /// From producers.
    pub written: u64,
    /// To consumers.
    pub read: u64,
}

/// The counters of one replica. They have their own lock, which no disk can block.
#[derive(Debug, Default)]
pub struct Meter(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    uncollected: Transfer,
    window: u64,
    /// In this window and in the one before.
    read: [u64; 2],
    /// As the leader: in this window, and the moving average of the earlier ones.
    led: [u64; 2],
}

impl Meter {
    /// Counts an append.
    pub fn note_written(&self, bytes: u64, now: Instant) {
        let mut counts = self.at(now);
        counts.uncollected.written += bytes;
        counts.led[0] += bytes;
    }

    /// Counts a response to a consumer.
    pub fn note_read(&self, bytes: u64, is_leader: bool, now: Instant) {
        let mut counts = self.at(now);
        counts.uncollected.read += bytes;
        counts.read[0] += bytes;
        counts.led[0] += if is_leader { bytes } else { 0 };
    }

    /// The bytes since the last call.
    pub fn collect(&self, now: Instant) -> Transfer {
        std::mem::take(&mut self.at(now).uncollected)
    }

    /// Bytes per second that consumers have read in the last seconds.
    pub fn read_rate(&self, now: Instant) -> u64 {
        self.at(now).read[1].div_ceil(WINDOW_SECONDS)
    }

    /// Bytes per second that clients have exchanged with this replica as the leader, as a moving average. Its sum
    /// over all replicas does not depend on which of them has led when.
    pub fn leader_rate(&self, now: Instant) -> u64 {
        self.at(now).led[1] / WINDOW_SECONDS
    }

    fn at(&self, now: Instant) -> MutexGuard<'_, Counts> {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let window = (now.as_nanos() / 1_000_000_000 / WINDOW_SECONDS).max(counts.window);
        for _ in 0..(window - std::mem::replace(&mut counts.window, window)).min(WINDOWS_MAX) {
            counts.read = [0, counts.read[0]];
            counts.led = [0, (counts.led[0] + counts.led[1] * (WEIGHT - 1)) / WEIGHT];
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_of_a_partition_survives_a_leader_change_and_ends_with_its_traffic() {
        let (meters, at) =
            (<[Meter; 2]>::default(), |second: u64| Instant::from_nanos(second * 1_000_000_000));
        for second in 0..640 {
            let leader = usize::from(second >= 600);
            meters[leader].note_written(10_000, at(second));
            meters[0].note_read(7_000, false, at(second));
        }
        let rates = meters.each_ref().map(|meter| meter.leader_rate(at(640)));
        assert!(rates[1] > 4_000 && (9_990..=10_000).contains(&(rates[0] + rates[1])), "{rates:?}");
        assert_eq!([640, 645].map(|second| meters[0].read_rate(at(second))), [7_000, 0]);
        assert_eq!(meters[1].collect(at(9_000)), Transfer { written: 400_000, read: 0 });
        assert_eq!((meters[1].collect(at(9_000)), meters[1].leader_rate(at(9_000))), Default::default());
    }
}
