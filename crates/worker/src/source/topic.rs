//! Reads a part of a topic that has an end.

use super::poller::{Poller, partition};
use super::watch::Watch;
use super::{Reader, Record};
use crate::cluster::{Cluster, Offsets};
use crate::stop::Stop;
use base::{EndOffset, Span};
use client::{OffsetSpec, Seek};
use std::time::Duration;

/// How long a reader waits for records before it returns none.
const POLL: Duration = Duration::from_millis(50);
/// A partition that is read to its end must not delay the others.
const FETCH_WAIT: Span = Span::from_millis(1);
/// How often a query of an upsert table reads on to the new end. Each pass is shorter, and so is its race with compaction.
const CATCH_UPS: u8 = 3;

/// The part of a topic to read. The counts are offsets, shared among the partitions.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extent {
    /// Only so many from the start.
    pub(crate) first: Option<usize>,
    /// Only so many before the present end.
    pub(crate) last: Option<usize>,
    /// Also what is written meanwhile, because compaction may delete an unread record for such a successor.
    pub(crate) catches_up: bool,
}

pub(crate) struct Topic<'a> {
    name: String,
    poller: Poller<'a>,
    /// Where each partition ends in the present pass.
    ends: Offsets,
    /// Those that are not read so far yet.
    open: Offsets,
    passes_left: u8,
    watch: Watch,
}

/// The last stable offsets of a topic.
pub(crate) fn stable_ends(cluster: &Cluster, topic: &str) -> Result<Offsets, Stop> {
    let partitions =
        cluster.describe(topic)?.partitions.iter().map(|partition| (partition.index, 0)).collect();
    Poller::new(cluster, FETCH_WAIT).stable_ends(topic, &partitions)
}

/// The records at some partitions and offsets. `None` if one of them no longer exists.
pub(crate) fn records_at(
    cluster: &Cluster,
    topic: &str,
    places: &[(i32, i64)],
) -> Result<Option<Vec<Record>>, Stop> {
    let (mut poller, mut records) = (None, Vec::new());
    for &(index, offset) in places {
        let poller = poller.get_or_insert_with(|| Poller::of_single_batches(cluster));
        let (partition, seek) = (partition(topic, index), Seek::Offset(EndOffset(offset)));
        poller.consumer.assign(&[(partition.clone(), seek)]);
        poller.consumer.seek(&partition, seek);
        let record = loop {
            poller.batch_records = 1;
            let record = poller.poll(POLL)?.into_iter().next();
            poller.require_progress(topic)?;
            if record.is_some() || poller.consumer.position(&partition).is_some_and(|at| at.0 > offset) {
                break record.filter(|record| record.offset.0 == offset);
            }
        };
        let Some(record) = record else { return Ok(None) };
        records.push(record.into());
    }
    Ok(Some(records))
}

impl<'a> Topic<'a> {
    /// `None` if there is no such topic.
    pub(crate) fn open(cluster: &'a Cluster, name: &str, extent: Extent) -> Result<Option<Self>, Stop> {
        let Some(described) = cluster.find(name)? else { return Ok(None) };
        let (starts, mut topic) =
            (cluster.offsets(name, OffsetSpec::Earliest)?, Self::new(cluster, name, Watch::new(&described)));
        topic.passes_left = if extent.catches_up { CATCH_UPS } else { 0 };
        let share = |count: usize| i64::try_from(count.div_ceil(starts.len().max(1))).unwrap_or(i64::MAX);
        for (index, end) in topic.poller.stable_ends(name, &starts)? {
            let start = extent.last.map_or(starts[&index], |last| (end - share(last)).max(starts[&index]));
            topic.read_range(index, start, extent.first.map_or(end, |first| (start + share(first)).min(end)));
        }
        Ok(Some(topic))
    }

    /// Some offsets of the first partition.
    pub(crate) fn range(
        cluster: &'a Cluster,
        name: &str,
        offsets: std::ops::Range<i64>,
    ) -> Result<Self, Stop> {
        let mut topic = Self::new(cluster, name, Watch::new(&cluster.describe(name)?));
        topic.poller.consumer.assign(&[(partition(name, 0), Seek::Offset(EndOffset(offsets.start)))]);
        topic.read_range(0, offsets.start, offsets.end);
        Ok(topic)
    }

    fn new(cluster: &'a Cluster, name: &str, watch: Watch) -> Self {
        let poller = Poller::new(cluster, FETCH_WAIT);
        Self {
            name: name.to_owned(),
            poller,
            ends: Offsets::new(),
            open: Offsets::new(),
            passes_left: 0,
            watch,
        }
    }

    fn read_range(&mut self, index: i32, start: i64, end: i64) {
        self.poller.consumer.seek(&partition(&self.name, index), Seek::Offset(EndOffset(start)));
        self.poller.consumer.pause(&partition(&self.name, index), start >= end);
        self.open.extend((start < end).then_some((index, end)));
        self.ends.insert(index, end.max(start));
    }

    /// Skips the records before some offsets.
    pub(crate) fn begin_at(&mut self, starts: &Offsets) {
        self.open.clear();
        for (index, end) in self.ends.clone() {
            self.read_range(index, starts.get(&index).copied().unwrap_or(0), end);
        }
    }

    /// Continues to the present end, after the last one was reached.
    pub(crate) fn extend(&mut self) -> Result<(), Stop> {
        let latest = self.poller.cluster.offsets(&self.name, OffsetSpec::Latest)?;
        if latest.len() != self.ends.len()
            || latest.values().zip(self.ends.values()).any(|(new, old)| new < old)
        {
            return Err(Stop::Retry(format!(
                "{} has new partitions, or was truncated or created again",
                self.name
            )));
        }
        self.passes_left = (latest != self.ends).into();
        Ok(())
    }

    /// Begins another pass over what was written during the last one, if the extent asks for it.
    fn catch_up(&mut self) -> Result<(), Stop> {
        let Some(left) = self.passes_left.checked_sub(1) else { return Ok(()) };
        let starts = std::mem::take(&mut self.ends);
        for (index, end) in self.poller.stable_ends(&self.name, &starts)? {
            self.read_range(index, starts[&index], end);
        }
        self.passes_left = if self.open.is_empty() { 0 } else { left };
        Ok(())
    }
}

impl Reader for Topic<'_> {
    fn next(&mut self) -> Result<Option<Vec<Record>>, Stop> {
        if self.open.is_empty() {
            self.catch_up()?;
        }
        if self.open.is_empty() {
            self.watch.update(self.poller.cluster.describe(&self.name))?;
            return Ok(None);
        }
        let mut records = self.poller.poll(POLL)?;
        records.retain(|record| self.open.get(&record.partition).is_some_and(|end| record.offset.0 < *end));
        self.poller.require_progress(&self.name)?;
        let (consumer, name) = (&self.poller.consumer, &self.name);
        let is_read = |index: &i32, end: &mut i64| {
            consumer.position(&partition(name, *index)).is_some_and(|at| at.0 >= *end)
        };
        self.open
            .extract_if(.., is_read)
            .for_each(|(index, _)| consumer.pause(&partition(name, index), true));
        Ok(Some(records.into_iter().map(Record::from).collect()))
    }

    fn is_partitioned(&self) -> bool {
        self.ends.len() > 1
    }

    fn name(&self) -> &str {
        &self.name
    }
}
