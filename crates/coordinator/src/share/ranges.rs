//! Values for ranges of offsets.

use alloc::collections::BTreeMap;
use core::ops::Range;

/// Data that is derived from the entries of a [`RangeMap`].
pub(super) trait Index<V> {
    fn add(&mut self, range: &Range<i64>, value: &V);
    fn remove(&mut self, range: &Range<i64>, value: &V);
}

/// Disjoint ranges with a value each. Adjacent ranges have different values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RangeMap<V, I> {
    /// The end and the value of each range, by its start.
    entries: BTreeMap<i64, (i64, V)>,
    index: I,
}

/// The number of offsets in a range.
pub(super) const fn length(range: &Range<i64>) -> u64 {
    if range.start < range.end { range.end.abs_diff(range.start) } else { 0 }
}

impl<V, I: Default> Default for RangeMap<V, I> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), index: I::default() }
    }
}

impl<V: Clone + Eq, I: Index<V>> RangeMap<V, I> {
    pub(super) const fn index(&self) -> &I {
        &self.index
    }

    /// The number of ranges.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The end of the last range.
    pub(super) fn end(&self) -> Option<i64> {
        self.entries.last_key_value().map(|(_, (end, _))| *end)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<i64>, &V)> {
        self.entries.iter().map(|(start, (end, value))| (*start..*end, value))
    }

    /// The parts of the ranges that lie in `bounds`.
    pub(super) fn within(&self, bounds: Range<i64>) -> impl Iterator<Item = (Range<i64>, &V)> {
        let first = self.entries.range(..=bounds.start).next_back().map_or(bounds.start, |(start, _)| *start);
        let entries = self.entries.range(first..bounds.end.max(first));
        entries
            .map(move |(start, (end, value))| (bounds.start.max(*start)..bounds.end.min(*end), value))
            .filter(|(range, _)| !range.is_empty())
    }

    /// The value of an offset, and the rest of its range.
    pub(super) fn at(&self, offset: i64) -> Option<(Range<i64>, &V)> {
        let (_, (end, value)) = self.entries.range(..=offset).next_back()?;
        (offset < *end).then_some((offset..*end, value))
    }

    pub(super) fn set(&mut self, mut range: Range<i64>, value: V) {
        if range.is_empty() {
            return;
        }
        self.clear(range.clone());
        if let Some((start, (end, before))) = self.entries.range(..range.start).next_back()
            && *end == range.start
            && *before == value
        {
            range.start = *start;
            self.take(range.start);
        }
        if self.entries.get(&range.end).is_some_and(|(_, after)| *after == value)
            && let Some((after, _)) = self.take(range.end)
        {
            range.end = after.end;
        }
        self.put(range, value);
    }

    /// Removes the values of these offsets.
    pub(super) fn clear(&mut self, range: Range<i64>) {
        while let Some((start, (end, _))) = self.entries.range(..range.end).next_back()
            && *end > range.start
            && let Some((old, value)) = self.take(*start)
        {
            self.put(range.end..old.end, value.clone());
            self.put(old.start..range.start, value);
        }
    }

    fn put(&mut self, range: Range<i64>, value: V) {
        if !range.is_empty() {
            self.index.add(&range, &value);
            self.entries.insert(range.start, (range.end, value));
        }
    }

    fn take(&mut self, start: i64) -> Option<(Range<i64>, V)> {
        let (end, value) = self.entries.remove(&start)?;
        self.index.remove(&(start..end), &value);
        Some((start..end, value))
    }
}
