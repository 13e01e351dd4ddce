//! Counts the producers of many logs without their locks.

use super::PRODUCERS_MAX;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// From this many producers on, a partition is close to forgetting active ones.
pub const CROWDED_FROM: usize = PRODUCERS_MAX / 5 * 4;

/// The sum of all [`Share`]s that exist.
#[derive(Debug, Default)]
pub struct Tally {
    producers: AtomicUsize,
    crowded: AtomicUsize,
}

/// The producers of one log, until it is dropped.
#[derive(Debug)]
pub struct Share {
    tally: Arc<Tally>,
    count: usize,
}

impl Tally {
    /// A producer counts once for each partition.
    pub fn count(&self) -> usize {
        self.producers.load(Ordering::Relaxed)
    }

    /// Whether a partition has [`CROWDED_FROM`] producers.
    pub fn has_crowded(&self) -> bool {
        self.crowded.load(Ordering::Relaxed) > 0
    }
}

impl Share {
    /// Adds a log with `count` producers.
    pub fn new(tally: Arc<Tally>, count: usize) -> Self {
        let mut share = Self { tally, count: 0 };
        share.set(count);
        share
    }

    /// Replaces its count.
    pub fn set(&mut self, count: usize) {
        let before = std::mem::replace(&mut self.count, count);
        if count != before {
            let [is, was] = [count, before].map(|count| usize::from(count >= CROWDED_FROM));
            self.tally.producers.fetch_add(count.wrapping_sub(before), Ordering::Relaxed);
            self.tally.crowded.fetch_add(is.wrapping_sub(was), Ordering::Relaxed);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_counts_until_it_is_dropped() {
        let tally = Arc::<Tally>::default();
        let (mut small, large) = (Share::new(tally.clone(), 5), Share::new(tally.clone(), CROWDED_FROM));
        small.set(2);
        assert_eq!((tally.count(), tally.has_crowded()), (CROWDED_FROM + 2, true));
        drop(large);
        assert_eq!((tally.count(), tally.has_crowded()), (2, false));
    }
}
