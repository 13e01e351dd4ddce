//! All groups with their committed offsets and their lags.

use super::Missing;
use super::load::{Load, add};
use super::trend::{self, Trend};
use super::written::Position;
use admin::lag;
use base::{BrokerId, Instant, Now, TopicId};
use cluster::Image;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use wire::list_groups::ListedGroup;

/// How many partitions of a group its lag in time is taken from. Those with the most unread records come first.
const TIMED_PARTITIONS: usize = 4;

/// The groups at one time.
#[derive(Debug)]
pub(crate) struct Groups {
    /// By id.
    pub(crate) all: Vec<Arc<Group>>,
    /// Brokers that have not answered.
    pub(crate) missing: Missing,
    /// By topic.
    pub(crate) readers: HashMap<Arc<str>, Readers>,
    /// How many committed offsets there are.
    pub(crate) offset_count: usize,
}

/// The groups that read a topic.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Readers {
    pub(crate) count: usize,
    /// The greatest lag of a group with members, with its partition and the committed offset there.
    pub(crate) worst: Option<(i64, i32, i64)>,
}

/// A group.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) id: String,
    /// `consumer`, `classic` and so on.
    pub(crate) kind: String,
    pub(crate) state: String,
    pub(crate) coordinator: BrokerId,
    /// By topic and partition.
    pub(crate) offsets: Vec<Committed>,
    /// Two earlier times with the sum of all offsets then, to see how fast the group reads.
    pub(crate) speed_since: [(Instant, i64); 2],
    /// The records that it has not read.
    pub(crate) lag: i64,
    pub(crate) trend: Trend,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// The lag of a share group, which has finished some of the later records.
    pub(crate) unfinished: Option<i64>,
    /// The extent of the log, read after the offset, unless the offset was at its end.
    pub(crate) log: Option<Range<i64>>,
    /// Since when the offset is known to be the same.
    pub(crate) same_since: Instant,
    /// Whether it was another one before that.
    pub(crate) has_moved: bool,
}

impl Committed {
    /// The records after it. `topic` is the id of its topic.
    pub(crate) fn lag(&self, topic: TopicId, load: &Load) -> Option<i64> {
        let at_end = || (self.end(topic, load)? == self.offset).then_some(self.offset..self.offset);
        lag::Position {
            offset: self.offset,
            unfinished: self.unfinished,
            log: self.log.clone().or_else(at_end)?,
        }
        .lag()
    }

    /// The log end offset of its partition.
    pub(crate) fn end(&self, topic: TopicId, load: &Load) -> Option<i64> {
        self.log
            .as_ref()
            .map(|log| log.end)
            .or_else(|| load.partition(topic, usize::try_from(self.partition).ok()?).end)
    }

    /// When it was seen to move last.
    pub(crate) fn moved_at(&self, now: Now) -> Option<i64> {
        self.has_moved.then(|| now.wall.0 - now.mono.since(self.same_since).as_millis().cast_signed())
    }
}

impl Group {
    pub(crate) fn new(listed: &ListedGroup, coordinator: BrokerId, offsets: Vec<Committed>) -> Self {
        Self {
            id: listed.group_id.to_string(),
            kind: listed.group_type.to_lowercase(),
            state: listed.group_state.to_string(),
            coordinator,
            offsets,
            speed_since: [(Instant::ZERO, 0); 2],
            lag: 0,
            trend: Trend::Unknown,
        }
    }

    /// The group as if it read only some topics. Its speed in them is not known.
    pub(crate) fn only_in(&self, is_wanted: impl Fn(&str) -> bool, (image, load): (&Image, &Load)) -> Self {
        let mut group = self.clone();
        group.offsets.retain(|at| is_wanted(&at.topic));
        group.set_lag(None, (image, load));
        group
    }

    fn set_lag(&mut self, written: Option<f64>, (image, load): (&Image, &Load)) {
        let lags = lags(image, load, &self.offsets);
        self.lag = lags.iter().sum();
        self.trend = trend::of(self, &lags, written, load.at());
    }

    /// True without members.
    pub(crate) fn is_empty(&self) -> bool {
        matches!(&*self.state, "Empty" | "Dead")
    }

    /// The topics that it reads.
    pub(crate) fn topics(&self) -> impl Iterator<Item = &str> {
        by_their_topics(&self.offsets).map(|(name, _)| &**name)
    }

    pub(crate) fn committed(&self) -> i64 {
        self.offsets.iter().map(|at| at.offset).sum()
    }
}

impl Groups {
    /// Computes the lags once, for all pages that show them.
    pub(crate) fn with_lags(
        mut all: Vec<Arc<Group>>,
        missing: Missing,
        (image, load): (&Image, &Load),
    ) -> Self {
        for group in all.iter_mut().map(Arc::make_mut) {
            group.set_lag(written(image, load, &group.offsets), (image, load));
        }
        Self::new(all, missing, (image, load))
    }

    pub(crate) fn new(all: Vec<Arc<Group>>, missing: Missing, (image, load): (&Image, &Load)) -> Self {
        let mut readers: HashMap<Arc<str>, Readers> = HashMap::new();
        for group in &all {
            for (name, offsets) in by_their_topics(&group.offsets) {
                let readers = readers.entry(name.clone()).or_default();
                readers.count += 1;
                let Some(topic) = image.topic(name).filter(|_| !group.is_empty()) else { continue };
                let behind = |at: &Committed| Some((at.lag(topic.id, load)?, at.partition, at.offset));
                readers.worst = readers.worst.max(offsets.iter().filter_map(behind).max());
            }
        }
        let offset_count = all.iter().map(|group| group.offsets.len()).sum();
        Self { all, missing, readers, offset_count }
    }

    pub(crate) fn group(&self, id: &str) -> Option<&Arc<Group>> {
        let at = self.all.binary_search_by(|group| group.id.as_str().cmp(id)).ok()?;
        self.all.get(at)
    }
}

/// Committed offsets by topic. Looking up the topic of each offset would take most of the time of a page.
pub(crate) fn by_their_topics(offsets: &[Committed]) -> impl Iterator<Item = (&Arc<str>, &[Committed])> {
    let of_topics = offsets.chunk_by(|a, b| Arc::ptr_eq(&a.topic, &b.topic) || a.topic == b.topic);
    of_topics.filter_map(|of_topic| Some((&of_topic.first()?.topic, of_topic)))
}

/// The unread records at each committed offset.
fn lags(image: &Image, load: &Load, offsets: &[Committed]) -> Vec<i64> {
    let mut lags = Vec::with_capacity(offsets.len());
    for (name, offsets) in by_their_topics(offsets) {
        let id = image.topic(name).map(|topic| topic.id);
        lags.extend(offsets.iter().map(|at| id.and_then(|id| at.lag(id, load)).unwrap_or(0)));
    }
    lags
}

/// How many records per second are written to the partitions that a group reads.
fn written(image: &Image, load: &Load, offsets: &[Committed]) -> Option<f64> {
    let mut sum = None;
    for (name, offsets) in by_their_topics(offsets) {
        let Some(topic) = image.topic(name) else { continue };
        let rates: Vec<_> = load.rates(topic).collect();
        let rate = |at: &Committed| rates.get(usize::try_from(at.partition).ok()?)?.records;
        sum = offsets.iter().map(rate).fold(sum, add);
    }
    sum
}

/// The next records of the partitions in which a group is behind most.
pub(crate) fn behind(group: &Group, image: &Image, load: &Load) -> Vec<Position> {
    let mut partitions: Vec<(i64, Position)> = Vec::new();
    for (name, offsets) in by_their_topics(&group.offsets) {
        let Some(id) = image.topic(name).map(|topic| topic.id) else { continue };
        let behind =
            |at: &Committed| Some((at.lag(id, load).filter(|lag| *lag > 0)?, (id, at.partition, at.offset)));
        partitions.extend(offsets.iter().filter_map(behind));
    }
    partitions.sort_unstable_by_key(|(lag, _)| std::cmp::Reverse(*lag));
    partitions.into_iter().take(TIMED_PARTITIONS).map(|(_, position)| position).collect()
}
