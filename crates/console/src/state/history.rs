//! The figures of the last hour. They are taken all the time, because people come when something has already happened.
//!
//! A node asks all brokers for the ends of their logs and the offsets of their groups, as pages do, and keeps what follows in at
//! most 16 MiB. So it can answer for the whole cluster, also about brokers that are gone. The more partitions there are, the longer
//! are the intervals, and the less this costs. If all nodes did so, the requests would grow with the square of their number.
//! Therefore only a few always do, and the others do while their console is used.

use super::groups::Groups;
use super::load::{Load, PartitionSize, number};
use super::written::Position;
use base::{BrokerId, Instant, Span, TopicId};
use cluster::Image;
use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, PoisonError};

/// How far back it goes, and how many intervals that has at most and at least.
pub(crate) const KEPT_FOR: Span = Span::from_secs(60 * 60);
const SAMPLES_MAX: usize = 120;
const SAMPLES_MIN: usize = 12;
/// The most memory, without what names take.
const BYTES_MAX: usize = 11 << 20;
/// The figures of the last hour.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<Samples>);

/// The samples of topics, brokers and groups.
#[derive(Debug, Default)]
pub(crate) struct Samples {
    /// What the latest sample was taken from.
    latest: Option<Load>,
    /// When the samples were taken, oldest first. Series that began later have fewer values.
    pub(crate) times: VecDeque<i64>,
    pub(crate) topics: HashMap<TopicId, Track>,
    /// Bytes written per second, by leader.
    pub(crate) brokers: HashMap<BrokerId, VecDeque<f32>>,
    /// When a page has asked for something last.
    pub(crate) looked_at: Option<Instant>,
    /// By how many seconds each group was behind. Not a number if that is not known.
    pub(crate) lags: HashMap<String, VecDeque<f32>>,
}

/// What stands for an end that is not known.
const UNKNOWN: i64 = -1;

/// A topic.
#[derive(Debug, Default)]
pub(crate) struct Track {
    /// The end of each partition at the latest sample, or [`UNKNOWN`].
    ends: Vec<i64>,
    /// By how much the ends grew: for each sample, for each partition.
    added: VecDeque<u32>,
    /// Bytes written per second.
    pub(crate) written: VecDeque<f32>,
    /// The size of a record, as far as it is known.
    record_bytes: f64,
}

/// How many samples there are for a cluster of this size.
fn samples(partitions: usize, others: usize) -> usize {
    (BYTES_MAX / (4 * (partitions + others)).max(1)).clamp(SAMPLES_MIN, SAMPLES_MAX)
}

fn push(values: &mut VecDeque<f32>, value: f64, kept: usize) {
    make_room(values, 1, kept);
    #[expect(clippy::cast_possible_truncation, reason = "figures for people")]
    values.push_back(value as f32);
}

/// Makes room for `more` values in a ring of at most `most`. A queue that grows by itself may take twice the memory.
fn make_room<T>(values: &mut VecDeque<T>, more: usize, most: usize) {
    values.drain(..(values.len() + more).saturating_sub(most));
    values.shrink_to(most);
    if values.len() + more > values.capacity() {
        values.reserve_exact((2 * values.len() + more).min(most) - values.len());
    }
}

impl Track {
    /// Adds a sample, and returns the bytes that were written to each partition.
    fn add(&mut self, sizes: &[PartitionSize], grown: &[Option<i64>], seconds: f64, kept: usize) -> Vec<f64> {
        if self.ends.len() != sizes.len() {
            *self = Self { ends: vec![UNKNOWN; sizes.len()], ..Self::default() };
        }
        make_room(&mut self.added, sizes.len(), kept * sizes.len());
        let mut written = Vec::with_capacity(sizes.len());
        let (mut bytes_known, mut records_known) = (0.0, 0.0);
        for ((end, size), grown) in self.ends.iter_mut().zip(sizes).zip(grown) {
            let new = size.end.unwrap_or(*end);
            let added = if *end < 0 { 0 } else { (new - *end).max(0) };
            *end = new;
            self.added.push_back(u32::try_from(added).unwrap_or(u32::MAX));
            written.push(match grown {
                Some(grown) if *grown >= 0 => {
                    (bytes_known, records_known) =
                        (bytes_known + number(*grown), records_known + number(added));
                    number(*grown)
                }
                // Old segments were deleted in the meantime.
                Some(_) | None => number(added) * self.record_bytes,
            });
        }
        if records_known > 0.0 {
            self.record_bytes = bytes_known / records_known;
        }
        push(&mut self.written, written.iter().sum::<f64>() / seconds, kept);
        written
    }

    /// When an offset was written, if that was in the last hour. `latest` is the end of the partition, and the time then.
    fn written_at(
        &self,
        times: &VecDeque<i64>,
        (partition, offset): (usize, i64),
        latest: (i64, i64),
    ) -> Option<i64> {
        let mut end = *self.ends.get(partition).filter(|end| **end >= 0)?;
        // As if the records between two samples had come at equal intervals.
        let between = |(start, since): (i64, i64), (end, until): (i64, i64)| {
            since + (until - since).max(0) * (offset - start).min(end - start) / (end - start).max(1)
        };
        if offset >= end {
            return Some(between((end, *times.back()?), latest));
        }
        let (width, earlier) = (self.ends.len(), times.iter().rev().skip(1));
        for ((sample, until), since) in (0..self.written.len()).rev().zip(times.iter().rev()).zip(earlier) {
            let start = end - i64::from(*self.added.get(sample * width + partition)?);
            if offset >= start {
                return Some(between((start, *since), (end, *until)));
            }
            end = start;
        }
        None
    }
}

impl Samples {
    fn written_at(&self, (topic, partition, offset): Position, load: &Load) -> Option<i64> {
        let index = usize::try_from(partition).ok()?;
        let latest = (load.partition(topic, index).end?, load.taken_at);
        self.topics.get(&topic)?.written_at(&self.times, (index, offset), latest)
    }

    /// Adds a sample, and returns how many there are in an hour.
    pub(crate) fn add(&mut self, at: i64, image: &Image, load: &Load, groups: &Groups) -> usize {
        let partitions = image.topics().map(|topic| topic.partitions.len()).sum();
        let kept = samples(partitions, image.topics().count() + groups.all.len());
        let seconds = self.times.back().map_or(1.0, |last| number((at - last).max(1)) / 1_000.0);
        let before = self.latest.replace(load.without_rates());
        self.times.push_back(at);
        while self.times.len() > kept {
            self.times.pop_front();
        }
        let mut by_leader: HashMap<BrokerId, f64> = image.brokers().map(|broker| (broker.id, 0.0)).collect();
        for topic in image.topics() {
            let count = topic.partitions.len();
            let mut sizes: Vec<_> = load.sizes(topic.id).collect();
            sizes.resize_with(count, Default::default);
            let mut grown = before.as_ref().map(|before| load.growth(before, topic.id)).unwrap_or_default();
            grown.resize(count, None);
            let is_new = before.as_ref().is_some_and(|before| !before.has(topic.id));
            let new = || Track { ends: vec![if is_new { 0 } else { UNKNOWN }; count], ..Track::default() };
            let track = self.topics.entry(topic.id).or_insert_with(new);
            let written = track.add(&sizes, &grown, seconds, kept);
            for (state, bytes) in topic.partitions.iter().zip(written) {
                if let Some(sum) = state.leader.and_then(|leader| by_leader.get_mut(&leader)) {
                    *sum += bytes / seconds;
                }
            }
        }
        self.topics.retain(|id, _| image.topic_by_id(*id).is_some());
        self.brokers.retain(|id, _| by_leader.contains_key(id));
        for (id, written) in by_leader {
            push(self.brokers.entry(id).or_default(), written, kept);
        }
        kept
    }

    pub(crate) fn add_lags(&mut self, lags: Vec<(&str, f64)>) {
        let kept = self.times.len();
        // Each group has a value for each sample since it was seen first. One that is missing in the latest is gone.
        let mut old = std::mem::take(&mut self.lags);
        for (group, lag) in lags {
            let mut values = old.remove(group).unwrap_or_default();
            push(&mut values, lag, kept);
            self.lags.insert(group.to_owned(), values);
        }
    }

    /// The values of a series at equal intervals. A value is the mean since the one before.
    pub(crate) fn spread(
        &self,
        values: &VecDeque<f32>,
        (from, to): (i64, i64),
        points: usize,
    ) -> Vec<Option<f64>> {
        let missing = self.times.len() - values.len().min(self.times.len());
        let steps = i64::try_from(points.max(2) - 1).unwrap_or(1);
        let value = |step: i64| {
            let until = from + (to - from) * step / steps;
            let since = until - (to - from) / steps;
            let first = self.times.partition_point(|time| *time <= since);
            // Between two samples, the later one counts, and after the last sample, that one.
            let end = self.times.partition_point(|time| *time <= until).max(first + 1).min(self.times.len());
            let first = first.min(end.checked_sub(1)?);
            let own = (first..end).filter_map(|sample| values.get(sample.checked_sub(missing)?));
            let known: Vec<f64> =
                own.filter(|value| !value.is_nan()).map(|value| f64::from(*value)).collect();
            let count = i64::try_from(known.len()).ok().filter(|count| *count > 0)?;
            let is_before = self.times.front().is_none_or(|begin| until < *begin);
            (!is_before).then(|| known.iter().sum::<f64>() / number(count))
        };
        (0..=steps).map(value).collect()
    }
}

impl History {
    pub(crate) fn lock(&self) -> std::sync::MutexGuard<'_, Samples> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A page asks for something.
    pub(crate) fn note_look(&self, now: Instant) {
        self.lock().looked_at = Some(now);
    }

    /// Drops everything. Old samples would have a gap before the next ones.
    pub(crate) fn forget(&self) {
        let mut state = self.lock();
        if state.latest.is_some() {
            *state = Samples::default();
        }
    }

    /// When records were written, as far as that was in the last hour. `load` has the ends of the partitions now.
    pub(crate) fn written_at(&self, positions: &[Position], load: &Load) -> HashMap<Position, i64> {
        let state = self.lock();
        let time = |position: &Position| Some((*position, state.written_at(*position, load)?));
        positions.iter().filter_map(time).collect()
    }
}

/// Several series as one. Shorter ones began later.
pub(crate) fn merge<'a>(
    all: impl Iterator<Item = &'a VecDeque<f32>>,
    length: usize,
    add: impl Fn(f32, f32) -> f32,
) -> VecDeque<f32> {
    let mut merged = VecDeque::from(vec![0.0; length]);
    for values in all {
        for (sum, value) in
            merged.iter_mut().rev().zip(values.iter().rev()).filter(|(_, value)| !value.is_nan())
        {
            *sum = add(*sum, *value);
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(ends: &[i64]) -> Vec<PartitionSize> {
        ends.iter().map(|end| PartitionSize { end: Some(*end), bytes: None }).collect()
    }

    #[test]
    fn offsets_have_the_times_of_their_samples() {
        let (mut track, times) = (Track::default(), VecDeque::from([1_000, 2_000, 3_000, 4_000]));
        for ends in [[10, 5], [20, 5], [20, 5], [40, 6]] {
            track.add(&sizes(&ends), &[None, None], 1.0, 9);
        }
        let at = |partition, offset| track.written_at(&times, (partition, offset), (60, 6_000));
        let found = [at(0, 39), at(0, 20), at(0, 15), at(0, 10)];
        assert_eq!(found, [Some(3_950), Some(3_000), Some(1_500), Some(1_000)]);
        assert_eq!((at(0, 9), at(1, 5), at(1, 4), at(2, 0)), (None, Some(3_000), None, None));
        assert_eq!((at(0, 40), at(0, 50), at(0, 60)), (Some(4_000), Some(5_000), Some(6_000)));
    }

    #[test]
    fn deleted_segments_do_not_hide_what_was_written() {
        let mut track = Track::default();
        track.add(&sizes(&[0]), &[None], 1.0, 9);
        track.add(&sizes(&[10]), &[Some(1_000)], 10.0, 9);
        track.add(&sizes(&[30]), &[Some(-5_000)], 10.0, 9);
        assert_eq!(track.written, [0.0, 100.0, 200.0]);
    }

    #[test]
    fn memory_is_bounded_by_longer_intervals() {
        let mut track = Track::default();
        for end in 0..20 {
            track.add(&sizes(&[end, end]), &[None, None], 1.0, 5);
        }
        assert_eq!((track.added.len(), track.written.len()), (10, 5));
        assert_eq!((track.added.capacity(), track.written.capacity()), (10, 5));
        assert_eq!(samples(10_000, 11_000), SAMPLES_MAX);
        assert!(samples(100_000, 20_000) * 120_000 * 4 <= BYTES_MAX);
    }

    #[test]
    fn a_series_is_spread_over_the_time_that_is_shown() {
        let mut state = Samples { times: VecDeque::from([10, 20, 30, 40]), ..Samples::default() };
        let spread = |state: &Samples, range, points| {
            state.spread(&VecDeque::from([1.0, 3.0, f32::NAN]), range, points)
        };
        // The series began at the second sample.
        assert_eq!(spread(&state, (10, 40), 4), [None, Some(1.0), Some(3.0), None]);
        assert_eq!(spread(&state, (0, 40), 3), [None, Some(1.0), Some(3.0)]);
        assert_eq!(spread(&state, (15, 25), 3), [Some(1.0), Some(1.0), Some(3.0)]);
        state.times.clear();
        assert_eq!(spread(&state, (10, 40), 2), [None, None]);
        assert_eq!(
            merge([&VecDeque::from([1.0]), &VecDeque::from([f32::NAN, 2.0])].into_iter(), 3, |a, b| a + b),
            [0.0, 0.0, 3.0]
        );
    }
}
