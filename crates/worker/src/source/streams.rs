//! Follows the topics of a query or a job, and knows how far each partition is read.

use super::Record;
use super::poller::{Poller, partition};
use super::topic::stable_ends;
use super::watch::Watch;
use crate::clock;
use crate::cluster::{Cluster, Offsets};
use crate::stop::Stop;
use base::{EndOffset, Span};
use client::{OffsetSpec, Seek};
use dataflow::Observed;
use serde::{Deserialize, Serialize};
use sql::Table;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const FETCH_WAIT: Span = Span::from_millis(250);
/// An older response says nothing about the present.
const FRESH: Span = Span::from_secs(2);
/// How often the topics are described, to find new partitions.
const DESCRIBE_EVERY: Duration = Duration::from_secs(2);

/// How far a topic is read. It is part of a job's checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) id: String,
    /// The next offset of each partition.
    pub(crate) positions: Offsets,
    /// Where a bounded table ends.
    pub(crate) ends: Option<Offsets>,
}

/// Records of one partition.
pub(crate) struct Batch {
    pub(crate) topic: String,
    pub(crate) records: Vec<Record>,
}

pub(crate) struct Streams<'a> {
    poller: Poller<'a>,
    pub(crate) progress: BTreeMap<String, Progress>,
    watches: BTreeMap<String, Watch>,
    described_at: Instant,
    paused: BTreeSet<(String, i32)>,
    /// The topics whose writers are behind.
    pub(crate) behind: BTreeSet<String>,
}

impl Progress {
    fn is_finished(&self, index: i32) -> bool {
        self.ends.as_ref().is_some_and(|ends| self.positions.get(&index) >= ends.get(&index))
    }
}

impl<'a> Streams<'a> {
    /// Continues at `progress`, and begins the other tables where their options say.
    pub(crate) fn open(
        cluster: &'a Cluster,
        tables: &[&Table],
        mut progress: BTreeMap<String, Progress>,
    ) -> Result<Self, Stop> {
        let mut watches = BTreeMap::new();
        for Table { topic, name, starts_at_end, is_bounded, .. } in tables {
            if tables.iter().any(|other| {
                other.topic == *topic
                    && (other.starts_at_end, other.is_bounded) != (*starts_at_end, *is_bounded)
            }) {
                return Err(Stop::fail(format!(
                    "two tables of the topic {topic} have different scan options"
                )));
            }
            let described = cluster
                .find(topic)?
                .ok_or_else(|| Stop::fail(format!("the topic {topic} of `{name}` does not exist")))?;
            let id = described.id.to_string();
            if progress.get(topic).is_some_and(|known| known.id != id) {
                return Err(Stop::fail(format!("the topic {topic} was deleted and created again")));
            }
            if !progress.contains_key(topic) {
                let ends =
                    (*starts_at_end || *is_bounded).then(|| stable_ends(cluster, topic)).transpose()?;
                let positions = ends
                    .clone()
                    .filter(|_| *starts_at_end)
                    .map_or_else(|| cluster.offsets(topic, OffsetSpec::Earliest), Ok)?;
                progress.insert(topic.clone(), Progress { id, positions, ends: None });
            }
            if let Some(own) = progress.get_mut(topic) {
                own.ends = is_bounded
                    .then(|| own.ends.take().map_or_else(|| stable_ends(cluster, topic), Ok))
                    .transpose()?;
                own.add_partitions(described.partitions.iter().map(|one| one.index));
            }
            watches.insert(topic.clone(), Watch::new(&described));
        }
        let poller = Poller::new(cluster, FETCH_WAIT);
        let streams = Self {
            poller,
            progress,
            watches,
            described_at: clock::now(),
            paused: BTreeSet::new(),
            behind: BTreeSet::new(),
        };
        streams.assign();
        Ok(streams)
    }

    /// Each partition, with its position.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&str, i32, i64)> {
        self.progress.iter().flat_map(|(topic, own)| {
            own.positions.iter().map(|(index, offset)| (topic.as_str(), *index, *offset))
        })
    }

    fn open_partitions(&self) -> impl Iterator<Item = (&str, i32, i64)> {
        self.partitions().filter(|(topic, index, _)| !self.progress[*topic].is_finished(*index))
    }

    fn assign(&self) {
        let all = self
            .open_partitions()
            .map(|(topic, index, offset)| (partition(topic, index), Seek::Offset(EndOffset(offset))));
        self.poller.consumer.assign(&all.collect::<Vec<_>>());
    }

    /// The next records. The positions are those after them.
    pub(crate) fn poll(&mut self, wait: Duration) -> Result<Vec<Batch>, Stop> {
        let mut batches: Vec<Batch> = Vec::new();
        for record in self.poller.poll(wait)? {
            let ends = self.progress.get(&*record.topic).and_then(|own| own.ends.as_ref());
            if ends.is_some_and(|ends| Some(&record.offset.0) >= ends.get(&record.partition)) {
                continue;
            }
            match batches
                .last_mut()
                .filter(|last| last.topic == *record.topic && last.records[0].partition == record.partition)
            {
                Some(batch) => batch.records.push(record.into()),
                None => batches.push(Batch { topic: record.topic.to_string(), records: vec![record.into()] }),
            }
        }
        let (before, mut has_more) = (self.open_partitions().count(), false);
        for (topic, Progress { positions, ends, .. }) in &mut self.progress {
            for (index, offset) in positions {
                let bound =
                    ends.as_ref().and_then(|ends| ends.get(index)).map_or(i64::MAX, |end| *end.max(offset));
                *offset = self
                    .poller
                    .consumer
                    .position(&partition(topic, *index))
                    .map_or(*offset, |at| at.0.min(bound));
            }
        }
        if clock::now() - self.described_at >= DESCRIBE_EVERY {
            for ((topic, watch), own) in self.watches.iter_mut().zip(self.progress.values_mut()) {
                has_more |=
                    own.add_partitions(watch.update(self.poller.cluster.describe(topic))?.into_iter());
            }
            self.described_at = clock::now();
        }
        if has_more || before != self.open_partitions().count() {
            self.assign();
        }
        Ok(batches)
    }

    /// Stops reading these partitions, and reads all others.
    pub(crate) fn pause(&mut self, paused: BTreeSet<(String, i32)>) {
        for changed @ (topic, index) in paused.symmetric_difference(&self.paused) {
            self.poller.consumer.pause(&partition(topic, *index), paused.contains(changed));
        }
        self.paused = paused;
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.open_partitions().next().is_none()
    }

    /// The offsets between the position and the high watermark, and whether some of them are committed records. `None` if
    /// no recent fetch has shown that.
    pub(crate) fn backlog(&self, topic: &str, index: i32) -> Option<(i64, bool)> {
        let own = self.progress.get(topic)?;
        let position = *own.positions.get(&index)?;
        if let Some(end) = own.ends.as_ref().and_then(|ends| ends.get(&index)) {
            return Some(((end - position).max(0), position < *end));
        }
        let fetched = self.poller.consumer.fetched(&partition(topic, index))?;
        let lag = (fetched.high_watermark.0 - position).max(0);
        (fetched.age <= FRESH || lag > 0).then_some((lag, position < fetched.end.0))
    }

    pub(crate) fn observe(&self, topic: &str, index: i32) -> Observed {
        let is_held = || self.behind.contains(topic) || self.paused.contains(&(topic.to_owned(), index));
        match self.backlog(topic, index) {
            _ if self.progress[topic].is_finished(index) => Observed::Finished,
            Some((0, _)) if !is_held() => Observed::AtEnd,
            Some(_) | None => Observed::Busy,
        }
    }

    pub(crate) fn lag(&self) -> Option<i64> {
        self.partitions().map(|(topic, index, _)| Some(self.backlog(topic, index)?.0)).sum()
    }

    /// A partition that cannot be read at the moment, and why.
    pub(crate) fn outage(&self) -> Option<String> {
        let is_read = |topic: &str, index| {
            self.paused.contains(&(topic.to_owned(), index)) || self.backlog(topic, index).is_some()
        };
        let (topic, index, _) = self.partitions().find(|(topic, index, _)| !is_read(topic, *index))?;
        let known =
            self.poller.problem.as_ref().filter(|problem| problem.starts_with(&format!("{topic}-{index}:")));
        Some(known.cloned().unwrap_or_else(|| format!("{topic}-{index} has no leader that responds")))
    }

    /// What has happened to the topics since the last call.
    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        self.watches.values_mut().filter_map(|watch| watch.warning.take()).collect()
    }
}

impl Progress {
    /// New partitions are read from their start, unless the table is bounded. Returns whether there are any.
    fn add_partitions(&mut self, all: impl Iterator<Item = i32>) -> bool {
        let before = self.positions.len();
        for index in all.filter(|index| self.ends.as_ref().is_none_or(|ends| ends.contains_key(index))) {
            self.positions.entry(index).or_insert(0);
        }
        self.positions.len() > before
    }
}
