//! What is stored about the records of a share partition.

use super::ranges::{Index, RangeMap, length};
use alloc::vec::Vec;
use base::planted;
use core::ops::Range;

/// The stored state of a record. A record only moves up in this order, so changes can be applied in any order, and twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Delivery {
    /// It is delivered again, after this many deliveries.
    Available(i16),
    /// It is not delivered again, after this many deliveries, and its dead letter has to be written.
    Archiving(i16),
    /// It is accepted or archived, or the offset has no record.
    Finished,
}

/// Kafka's numbers for the states.
const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

/// A range as Kafka stores it: first offset, last offset, state and delivery count.
type StateBatch = (i64, i64, i8, i16);

/// The number of finished offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct FinishedCount(u64);

impl Index<Delivery> for FinishedCount {
    fn add(&mut self, range: &Range<i64>, value: &Delivery) {
        self.0 += if *value == Delivery::Finished { length(range) } else { 0 };
    }

    fn remove(&mut self, range: &Range<i64>, value: &Delivery) {
        self.0 -= if *value == Delivery::Finished { length(range) } else { 0 };
    }
}

/// The state of a share partition, or changes to it. Records without a state have not been delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deliveries {
    start: i64,
    ranges: RangeMap<Delivery, FinishedCount>,
}

impl Default for Deliveries {
    fn default() -> Self {
        Self::starting_at(-1)
    }
}

impl Deliveries {
    /// All records before `start` are finished. It is −1 until the group has a position.
    #[must_use]
    pub fn starting_at(start: i64) -> Self {
        Self { start: start.max(-1), ranges: RangeMap::default() }
    }

    /// Reads Kafka's form, in which ranges may overlap.
    pub fn from_batches(start: i64, batches: impl Iterator<Item = StateBatch>) -> Self {
        let mut deliveries = Self::starting_at(start);
        for (first, last, state, count) in batches {
            let delivery = match state {
                ACKNOWLEDGED | ARCHIVED => Delivery::Finished,
                ARCHIVING => Delivery::Archiving(count),
                _ => Delivery::Available(count.max(0)),
            };
            deliveries.raise(first..last.saturating_add(1), delivery);
        }
        deliveries
    }

    /// Kafka's form. All finished records count as archived, so that their ranges merge.
    pub fn batches(&self) -> impl Iterator<Item = StateBatch> {
        self.iter().map(|(range, delivery)| {
            let (state, count) = match delivery {
                Delivery::Available(count) => (AVAILABLE, count),
                Delivery::Archiving(count) => (ARCHIVING, count),
                Delivery::Finished => (ARCHIVED, 0),
            };
            (range.start, range.end - 1, state, count)
        })
    }

    /// The first offset that may not be finished.
    #[must_use]
    pub const fn start(&self) -> i64 {
        self.start
    }

    /// The number of finished offsets after the start.
    #[must_use]
    pub const fn finished(&self) -> u64 {
        self.ranges.index().0
    }

    pub(super) fn range_count(&self) -> usize {
        self.ranges.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<i64>, Delivery)> {
        self.ranges.iter().map(|(range, delivery)| (range, *delivery))
    }

    /// Gives records a state, unless they have a later one.
    pub(super) fn raise(&mut self, range: Range<i64>, delivery: Delivery) {
        let range = range.start.max(self.start).max(0)..range.end;
        let later =
            self.ranges.within(range.clone()).filter(|(_, known)| **known > delivery && !planted!(H5));
        let later: Vec<_> = later.map(|(range, known)| (range, *known)).collect();
        self.ranges.set(range, delivery);
        later.into_iter().for_each(|(range, known)| self.ranges.set(range, known));
    }

    /// Finishes all records before an offset.
    pub(super) fn advance(&mut self, start: i64) {
        if start > self.start {
            self.ranges.clear(self.start..start);
            self.start = start;
        }
    }

    pub(super) fn merge(&mut self, changes: &Self) {
        self.advance(changes.start);
        changes.iter().for_each(|(range, delivery)| self.raise(range, delivery));
    }
}
