//! Which transactions of a partition are open, and which have ended but may not be replicated yet.

use base::{LastOffset, ProducerId, Timestamp};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of ended transactions that are kept separately. If more wait for their markers to be replicated, the
/// last ones count as one.
const ENDED_MAX: usize = 1_000;

/// A transaction that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    /// Its producer.
    pub producer: ProducerId,
    /// Offset of its first record.
    pub first: LastOffset,
    /// When it began, by the broker's wall clock. If the log was opened since: when the producer last wrote before that.
    pub since: Timestamp,
}

/// The transactions that hold back the last stable offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Transactions {
    /// Producer and beginning, by first offset.
    open: BTreeMap<i64, (ProducerId, Timestamp)>,
    /// Both offsets increase: a transaction that begins after a later one, and ends before it, holds back nothing.
    ended: VecDeque<Ended>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ended {
    first: i64,
    marker: i64,
}

impl Transactions {
    pub(super) fn begin(&mut self, first: i64, producer: ProducerId, since: Timestamp) {
        self.open.insert(first, (producer, since));
    }

    /// Returns the last stable offset after the marker, were everything replicated.
    pub(super) fn end(&mut self, first: i64, marker: i64) -> i64 {
        self.open.remove(&first);
        while self.ended.back().is_some_and(|ended| ended.first >= first) {
            self.ended.pop_back();
        }
        let is_full = self.ended.len() >= ENDED_MAX;
        match self.ended.back_mut().filter(|_| is_full) {
            Some(last) => last.marker = marker,
            None => self.ended.push_back(Ended { first, marker }),
        }
        self.open.first_key_value().map_or(marker + 1, |(first, _)| *first)
    }

    /// Removes transactions whose markers are replicated.
    pub(super) fn replicated_to(&mut self, high_watermark: i64) {
        while self.ended.front().is_some_and(|ended| ended.marker < high_watermark) {
            self.ended.pop_front();
        }
    }

    /// First offset of the earliest transaction without a marker below the high watermark.
    pub(super) fn first_unstable(&self, high_watermark: i64) -> Option<i64> {
        let open = self.open.first_key_value().map(|(first, _)| *first);
        let after = self.ended.partition_point(|ended| ended.marker < high_watermark);
        let ended = self.ended.get(after).map(|ended| ended.first);
        open.into_iter().chain(ended).min()
    }

    pub(super) fn oldest(&self) -> Option<OpenTransaction> {
        let (first, (producer, since)) = self.open.first_key_value()?;
        Some(OpenTransaction { producer: *producer, first: LastOffset(*first), since: *since })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Rng;

    /// Against a list of all transactions.
    #[test]
    fn the_first_unstable_offset_agrees_with_the_plain_model() {
        for seed in base::seeds(200) {
            let mut rng = Rng::new(seed);
            let mut transactions = Transactions::default();
            let mut all: Vec<(i64, Option<i64>)> = Vec::new();
            let mut replicated = 0;
            for offset in 0..200 {
                let open: Vec<usize> = (0..all.len()).filter(|k| all[*k].1.is_none()).collect();
                if open.len() < 5 && rng.chance(1, 2) {
                    transactions.begin(offset, ProducerId(offset), Timestamp(0));
                    all.push((offset, None));
                } else if !open.is_empty() {
                    let (first, marker) = &mut all[open[rng.index(open.len())]];
                    *marker = Some(offset);
                    let stable = transactions.end(*first, offset);
                    let open = all.iter().filter(|(_, marker)| marker.is_none()).map(|(first, _)| *first);
                    assert_eq!(stable, open.min().unwrap_or(offset + 1), "seed {seed}");
                }
                let high_watermark = replicated + i64::try_from(rng.below(20)).unwrap();
                let held = all.iter().filter(|(_, marker)| marker.is_none_or(|at| at >= high_watermark));
                let expected = held.map(|(first, _)| *first).min();
                assert_eq!(transactions.first_unstable(high_watermark), expected, "seed {seed}");
                if rng.chance(1, 4) {
                    replicated = high_watermark.min(offset);
                    transactions.replicated_to(replicated);
                }
            }
        }
    }

    #[test]
    fn too_many_ended_transactions_hold_back_more_but_not_for_ever() {
        let mut transactions = Transactions::default();
        let count = i64::try_from(ENDED_MAX).unwrap() * 3;
        for k in 0..count {
            transactions.begin(k * 2, ProducerId(k), Timestamp(0));
            transactions.end(k * 2, k * 2 + 1);
        }
        assert_eq!(transactions.ended.len(), ENDED_MAX);
        assert_eq!(transactions.first_unstable(0), Some(0));
        assert_eq!(transactions.first_unstable(11), Some(10));
        let last = i64::try_from(ENDED_MAX).unwrap() * 2 - 2;
        assert_eq!(transactions.first_unstable(count * 2 - 1), Some(last));
        assert_eq!(transactions.first_unstable(count * 2), None);
    }
}
