//! Follows the topics and the captured tables of a query or a job, and knows how far each partition is read.

use super::Record;
use super::leaders::Leaders;
use super::log_ends::LogEnds;
use super::poller::{Poller, partition};
use super::stalls::Response;
use super::start::start_offsets;
use super::tombstones::Tombstones;
use super::topic::stable_ends;
use super::watch::Watch;
use crate::clock;
use crate::cluster::{Cluster, Offsets};
use crate::connector::{self, Source, Stored};
use crate::stop::Stop;
use base::{EndOffset, Span, planted};
use cdc::capture::Captured;
use client::{OffsetSpec, Seek, TopicDescription};
use dataflow::Observed;
use jobs::Slot;
use jobs::protocol::Task;
use serde::{Deserialize, Serialize};
use sql::Table;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use worker_base::finding::Finding;

const FETCH_WAIT: Span = Span::from_millis(250);
/// An older response says nothing about the present.
const FRESH: Span = Span::from_secs(2);
/// How often the topics are described, to find new partitions.
const DESCRIBE_EVERY: Duration = Duration::from_secs(2);

/// How far a topic is read. It is part of a job's checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) id: String,
    /// The next offset of each partition.
    pub(crate) positions: Offsets,
    /// Where a bounded table ends.
    pub(crate) ends: Option<Offsets>,
    /// Of a table in PostgreSQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) captured: Option<Captured>,
    /// The first positions.
    #[serde(default)]
    pub(crate) starts: Offsets,
    #[serde(default)]
    pub(crate) leaders: Leaders,
    /// About when a compacted topic was last read to its end. From state format 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    current_ms: Option<i64>,
}

/// Records of one partition.
pub(crate) struct Batch {
    pub(crate) topic: String,
    pub(crate) records: Vec<Record>,
}

/// Why the watermark waits for the producers of a partition.
pub(crate) enum HoldCause {
    Failover,
    Stall,
}

pub(crate) struct Streams<'a> {
    poller: Poller<'a>,
    pub(crate) progress: BTreeMap<String, Progress>,
    watches: BTreeMap<String, Watch>,
    captures: BTreeMap<String, Box<dyn Source>>,
    described_at: Instant,
    paused: BTreeSet<(String, i32)>,
    /// The topics whose writers are behind.
    pub(crate) behind: BTreeSet<String>,
}

impl Progress {
    /// Whether each partition is read up to an offset, or to its bound.
    pub(crate) fn has_reached(&self, ends: &Offsets) -> bool {
        ends.iter().all(|(index, end)| {
            self.positions.get(index).is_none_or(|at| {
                at >= end || self.ends.as_ref().is_some_and(|bound| Some(at) >= bound.get(index))
            })
        })
    }

    fn is_finished(&self, index: i32) -> bool {
        self.ends.as_ref().is_some_and(|ends| self.positions.get(&index) >= ends.get(&index))
    }
}

impl<'a> Streams<'a> {
    /// Continues at `progress`, and begins the other tables where their options say. It leaves out those that are no topics.
    pub(crate) fn open(
        cluster: &'a Cluster,
        tables: &[&Table],
        mut progress: BTreeMap<String, Progress>,
    ) -> Result<Self, Stop> {
        let mut watches = BTreeMap::new();
        let topics = tables.iter().filter(|table| table.connector.is_topic());
        for table @ Table { topic, name, start, is_bounded, .. } in topics {
            if tables.iter().any(|other| {
                other.topic == *topic && (&other.start, other.is_bounded) != (start, *is_bounded)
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
                let positions = start_offsets(cluster, table)?;
                progress.insert(
                    topic.clone(),
                    Progress { id, starts: positions.clone(), positions, ..Progress::default() },
                );
            }
            if let Some(own) = progress.get_mut(topic) {
                own.ends = is_bounded
                    .then(|| own.ends.take().map_or_else(|| stable_ends(cluster, topic), Ok))
                    .transpose()?;
                own.add_partitions(described.partitions.iter().map(|one| one.index));
                watches.insert(topic.clone(), own.watch(&described));
            }
        }
        let poller = Poller::new(cluster, FETCH_WAIT);
        let streams = Self {
            poller,
            progress,
            watches,
            captures: BTreeMap::new(),
            described_at: clock::now(),
            paused: BTreeSet::new(),
            behind: BTreeSet::new(),
        };
        streams.assign();
        Ok(streams)
    }

    /// Adds the tables that a job reads from PostgreSQL.
    pub(crate) fn capture(&mut self, tables: &[&Table], task: &Task) -> Result<(), Stop> {
        for table in tables {
            if let Some(connector) = connector::of(table)
                && let Entry::Vacant(entry) = self.captures.entry(table.topic.clone())
            {
                let own = self.progress.entry(table.topic.clone()).or_default();
                let place = (&mut own.captured, *own.positions.entry(0).or_default());
                entry.insert(connector.open_source((table, task), place, self.poller.wake.clone())?);
            }
        }
        Ok(())
    }

    /// Takes the progress that is committed.
    pub(crate) fn confirm(&self, committed: &BTreeMap<String, Progress>) {
        for (name, capture) in &self.captures {
            committed.get(name).and_then(|own| own.captured.as_ref()).inspect(|at| capture.confirm(at));
        }
    }

    pub(crate) fn take_findings(&mut self) -> impl Iterator<Item = Finding> {
        self.captures.iter_mut().flat_map(|(name, capture)| capture.take_findings(name))
    }

    /// How the job can harm its sources at the moment. Tables of one database have the same risks.
    pub(crate) fn risks(&self) -> Vec<jobs::Warning> {
        let all = self.captures.values().flat_map(|capture| capture.risks());
        BTreeMap::from_iter(all.map(|risk| (risk.kind, risk))).into_values().collect()
    }

    pub(crate) fn slots(&self) -> Vec<Slot> {
        self.captures.values().map(|capture| capture.slot()).collect()
    }

    /// What a captured table does before its changes arrive, and whether it has rows already.
    pub(crate) fn activity(&self) -> Option<(String, bool)> {
        let all = self.captures.iter().filter_map(|(name, capture)| {
            capture.activity().map(|(activity, has_rows)| (format!("{name}: {activity}"), has_rows))
        });
        all.min_by_key(|(_, has_rows)| *has_rows)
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
            .filter(|(topic, ..)| self.watches.contains_key(*topic))
            .map(|(topic, index, offset)| (partition(topic, index), Seek::Offset(EndOffset(offset))));
        self.poller.consumer.assign(&all.collect::<Vec<_>>());
    }

    /// The next records. The positions are those after them.
    pub(crate) fn poll<'s>(
        &mut self,
        wait: Duration,
        stored: impl Fn(&str) -> Option<Stored<'s>>,
    ) -> Result<Vec<Batch>, Stop> {
        let mut batches = self.poll_topics(wait)?;
        for (name, capture) in &mut self.captures {
            if let Some(Progress { positions, captured: Some(captured), .. }) = self.progress.get_mut(name)
                && let Some(stored) = stored(name).filter(|_| !self.paused.contains(&(name.clone(), 0)))
                && let Some(records) = capture.poll((captured, positions.entry(0).or_default()), stored)?
            {
                // There may be more.
                self.poller.wake.notify_one();
                batches.extend((!records.is_empty()).then(|| Batch { topic: name.clone(), records }));
            }
        }
        Ok(batches)
    }

    fn poll_topics(&mut self, wait: Duration) -> Result<Vec<Batch>, Stop> {
        let mut batches: Vec<Batch> = Vec::new();
        self.note_retries();
        // The watermark advances before the next stall can hold it again.
        if self.watches.values_mut().map(|watch| watch.stalls.release(clock::now())).max() == Some(true) {
            return Ok(batches);
        }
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
        self.note_arrivals(&batches);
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
        // A failover has to be known before the first records of the new leader advance the watermark.
        let now = clock::now();
        if self.note_responses(&batches, now) || now - self.described_at >= DESCRIBE_EVERY {
            for (topic, own) in &mut self.progress {
                let Some(watch) = self.watches.get_mut(topic) else { continue };
                let described = self.poller.cluster.describe(topic);
                described.iter().for_each(|topic| {
                    own.leaders
                        .update(&topic.partitions, clock::now_millis(), |index| watch.was_silent(index, now))
                });
                has_more |= own.add_partitions(watch.update(described)?.into_iter());
            }
            self.described_at = clock::now();
            self.note_withheld();
        }
        self.note_stalls();
        self.require_tombstones()?;
        if has_more || before != self.open_partitions().count() {
            self.assign();
        }
        Ok(batches)
    }

    fn note_arrivals(&mut self, batches: &[Batch]) {
        let waiting = self
            .partitions()
            .filter(|(topic, index, _)| self.progress[*topic].leaders.awaits_producers(*index));
        let waiting: Vec<_> = waiting
            .map(|(topic, index, _)| {
                (topic.to_owned(), index, matches!(self.backlog(topic, index), Some((0, _))))
            })
            .collect();
        for (topic, index, is_at_end) in waiting {
            let Some(Progress { leaders, .. }) = self.progress.get_mut(&topic) else { continue };
            if batches.iter().any(|batch| batch.topic == topic && batch.records[0].partition == index) {
                leaders.note_records(index);
            } else if is_at_end {
                leaders.note_end(index);
            }
        }
    }

    /// It precedes a poll, when all records before the positions are processed.
    fn note_retries(&mut self) {
        let all = self
            .progress
            .iter()
            .flat_map(|(topic, own)| own.leaders.retried().map(move |index| (topic, index)));
        let is_read =
            |(topic, index): &(&String, i32)| self.backlog(topic, *index).is_some_and(|(lag, _)| lag == 0);
        for (topic, index) in Vec::from_iter(all.filter(is_read).map(|(topic, index)| (topic.clone(), index)))
        {
            self.progress.entry(topic).and_modify(|own| own.leaders.note_current(index, clock::now_millis()));
        }
    }

    /// Returns whether a partition responds again after a silence.
    fn note_responses(&mut self, batches: &[Batch], now: Instant) -> bool {
        let mut has_returned = false;
        for (topic, watch) in &mut self.watches {
            let Some(Progress { positions, leaders, .. }) = self.progress.get_mut(topic) else { continue };
            for index in positions.keys() {
                let fetched = self.poller.consumer.fetched(&partition(topic, *index));
                let age = fetched.map(|fetched| Duration::from_millis(fetched.age.as_millis()));
                has_returned |= watch.note_response(*index, age, now);
            }
            if batches.iter().any(|batch| batch.topic == *topic) {
                let age = watch.responded_at().and_then(|at| i64::try_from((now - at).as_millis()).ok());
                leaders.responded_ms = age.map(|age| clock::now_millis() - age);
            }
        }
        has_returned
    }

    fn note_withheld(&mut self) {
        let now = clock::now();
        for (topic, watch) in &mut self.watches {
            let own = &self.progress[topic];
            for (&index, &position) in &own.positions {
                let is_fetched = !own.is_finished(index) && !self.paused.contains(&(topic.clone(), index));
                let fetched = self.poller.consumer.fetched(&partition(topic, index));
                let is_lagging = is_fetched && fetched.is_none_or(|it| position < it.end.0);
                let responded_at =
                    fetched.and_then(|it| now.checked_sub(Duration::from_millis(it.age.as_millis())));
                watch.withheld.observe(index, is_lagging.then_some((position, responded_at)));
            }
        }
    }

    fn note_stalls(&mut self) {
        let now = clock::now();
        for (topic, watch) in &mut self.watches {
            let Some(log_ends) = &watch.log_ends else { continue };
            for (&index, position) in &self.progress[topic].positions {
                if self.paused.contains(&(topic.clone(), index)) {
                    watch.stalls.pause(index);
                } else if let Some(fetched) = self.poller.consumer.fetched(&partition(topic, index)) {
                    let response = Response {
                        at: now.checked_sub(Duration::from_millis(fetched.age.as_millis())).unwrap_or(now),
                        high_watermark: fetched.high_watermark.0,
                        is_read: *position >= fetched.end.0,
                        has_pending: log_ends.exceeds(index, fetched.high_watermark.0),
                    };
                    watch.stalls.observe(index, response);
                }
            }
        }
    }

    /// Makes the job stop if it may have missed a deletion in a topic with updates.
    pub(crate) fn watch_tombstones(&mut self, topic: &str) -> Result<(), Stop> {
        const DEFAULT_MILLIS: i64 = 86_400_000;
        if let Some(watch) = self.watches.get_mut(topic)
            && self.poller.cluster.is_compacted(topic)? != Some(false)
        {
            let millis =
                self.poller.cluster.config(topic, "delete.retention.ms")?.and_then(|text| text.parse().ok());
            watch.tombstones = Some(Tombstones::new(millis.unwrap_or(DEFAULT_MILLIS)));
        }
        Ok(())
    }

    fn require_tombstones(&mut self) -> Result<(), Stop> {
        for (topic, own) in &mut self.progress {
            let Some(tombstones) = self.watches.get_mut(topic).and_then(|watch| watch.tombstones.as_mut())
            else {
                continue;
            };
            let fetched = |index: &i32| self.poller.consumer.fetched(&partition(topic, *index));
            let gaps = own.positions.keys().filter_map(|index| Some((*index, fetched(index)?.gap_end?.0)));
            if tombstones.are_missed(gaps.collect(), own.current_ms, clock::now_millis()) {
                return Err(Stop::fail(format!(
                    "it has been behind in {topic} for longer than its delete.retention.ms of {}, and compaction has removed unread records, \
                     so deleted rows could stay. Run its statement with --rebuild",
                    tombstones.retention_millis
                )));
            }
            if own
                .positions
                .iter()
                .all(|(index, at)| fetched(index).is_some_and(|it| *at >= it.end.0 && it.age <= FRESH))
            {
                tombstones.note_current(&mut own.current_ms, clock::now_millis());
            }
        }
        Ok(())
    }

    /// Begins to look for stalled writes of a topic that has a watermark.
    pub(crate) fn watch_writes(&mut self, topic: &str) {
        if let Some(watch) = self.watches.get_mut(topic) {
            watch.log_ends.get_or_insert_with(|| LogEnds::start(self.poller.cluster, topic.to_owned()));
        }
    }

    /// Whether the leader of a partition has records that consumers cannot read yet.
    pub(crate) fn has_pending(&self, topic: &str, index: i32) -> bool {
        let log_ends = self.watches.get(topic).and_then(|watch| watch.log_ends.as_ref());
        let fetched = self.poller.consumer.fetched(&partition(topic, index));
        log_ends.zip(fetched).is_some_and(|(ends, fetched)| ends.exceeds(index, fetched.high_watermark.0))
    }

    /// A partition whose producers may still have a backlog.
    pub(crate) fn hold(&self, topic: &str) -> Option<(i32, HoldCause)> {
        let retried = self.progress[topic].leaders.retried().next().map(|index| (index, HoldCause::Failover));
        retried.or_else(|| Some((self.watches.get(topic)?.stalls.held()?, HoldCause::Stall)))
    }

    /// The high watermarks of a topic, from its leaders.
    pub(crate) fn latest(&self, topic: &str) -> Result<Offsets, Stop> {
        self.poller.cluster.offsets(topic, OffsetSpec::Latest)
    }

    /// The position of a partition. One that is read to its bound has passed every offset.
    pub(crate) fn position(&self, topic: &str, index: i32) -> i64 {
        let own = &self.progress[topic];
        if own.is_finished(index) { i64::MAX } else { own.positions.get(&index).copied().unwrap_or(0) }
    }

    /// A wall-clock time, and an offset before which a partition has all that was committed then.
    pub(crate) fn horizon(&self, topic: &str, index: i32) -> Option<(i64, i64)> {
        if let Some(capture) = self.captures.get(topic) {
            return Some((capture.slot().complete_ms?, 0));
        }
        if self.progress[topic].is_finished(index) {
            return Some((clock::now_millis(), 0));
        }
        let fetched = self.poller.consumer.fetched(&partition(topic, index))?;
        Some((clock::now_millis().saturating_sub_unsigned(fetched.age.as_millis()), fetched.end.0))
    }

    /// The next poll returns at most so many records of topics.
    pub(crate) fn limit_polls(&mut self, records: usize) {
        self.poller.batch_records = self.poller.batch_records.min(records).max(1);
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
        if let Some((capture, captured)) = self.captures.get(topic).zip(own.captured.as_ref()) {
            let is_behind = !capture.is_current(captured);
            return Some((is_behind.into(), is_behind));
        }
        let position = *own.positions.get(&index)?;
        if let Some(end) = own.ends.as_ref().and_then(|ends| ends.get(&index)) {
            return Some(((end - position).max(0), position < *end));
        }
        let fetched = self.poller.consumer.fetched(&partition(topic, index))?;
        let lag = (fetched.high_watermark.0 - position).max(0);
        (fetched.age <= FRESH || lag > 0).then_some((lag, position < fetched.end.0))
    }

    /// Whether an open transaction is all that keeps a partition from being read further.
    pub(crate) fn is_blocked(&self, topic: &str, index: i32) -> bool {
        matches!(self.backlog(topic, index), Some((1.., false)))
    }

    /// Whether committed records are known to be waiting.
    pub(crate) fn has_records(&self) -> bool {
        self.partitions()
            .any(|(topic, index, _)| self.backlog(topic, index).is_some_and(|(_, has_records)| has_records))
    }

    pub(crate) fn observe(&self, topic: &str, index: i32) -> Observed {
        let is_held = || {
            self.behind.contains(topic)
                || self.progress[topic].leaders.awaits_producers(index)
                || self.paused.contains(&(topic.to_owned(), index))
                || self.has_pending(topic, index)
        };
        match self.backlog(topic, index) {
            _ if self.progress[topic].is_finished(index) => Observed::Finished,
            Some((0, _)) if !is_held() => Observed::AtEnd,
            None if planted!(G4) => Observed::AtEnd,
            Some(_) | None => Observed::Busy,
        }
    }

    /// The changes of a captured table cannot be counted before they are read.
    pub(crate) fn lag(&self) -> Option<i64> {
        self.partitions().map(|(topic, index, _)| self.lag_of(topic, index)).sum()
    }

    fn lag_of(&self, topic: &str, index: i32) -> Option<i64> {
        Some(self.backlog(topic, index)?.0).filter(|lag| *lag == 0 || !self.captures.contains_key(topic))
    }

    /// The lag by the leaders' present high watermarks. `None` if one does not respond in time.
    pub(crate) fn look_up_lag(&self, timeout: Duration) -> Option<i64> {
        let lag = |(topic, own): (&String, &Progress)| -> Option<i64> {
            if own.ends.is_some() || own.captured.is_some() {
                return own.positions.keys().map(|index| self.lag_of(topic, *index)).sum();
            }
            let ends = self.poller.cluster.ask(async |admin| {
                let ends = admin.list_offsets(topic, None, client::OffsetSpec::Latest);
                tokio::time::timeout(timeout, ends).await.ok().transpose()
            });
            let position = |index| own.positions.get(&index).copied().unwrap_or(0);
            ends.ok()??.iter().map(|end| Some((end.offset?.0 - position(end.partition)).max(0))).sum()
        };
        self.progress.iter().map(lag).sum()
    }

    /// A partition that cannot be read at the moment, and why.
    pub(crate) fn outage(&self) -> Option<String> {
        if let Some(outage) =
            self.captures.iter().find_map(|(name, capture)| Some(format!("{name}: {}", capture.outage()?)))
        {
            return Some(outage);
        }
        let is_withheld = |(topic, index, position): &(&str, i32, i64)| {
            self.watches.get(*topic).is_some_and(|watch| watch.withheld.contains(*index, *position))
                && self.poller.consumer.fetched(&partition(topic, *index)).is_some()
        };
        if let Some((topic, index, _)) = self.partitions().find(is_withheld) {
            return Some(format!(
                "{topic}-{index}: its leader responds without the next records. Check its tiered storage and its quotas"
            ));
        }
        let is_read = |topic: &str, index| {
            self.paused.contains(&(topic.to_owned(), index)) || self.backlog(topic, index).is_some()
        };
        let (topic, index, _) = self.partitions().find(|(topic, index, _)| !is_read(topic, *index))?;
        let known =
            self.poller.problem.as_ref().filter(|problem| problem.starts_with(&format!("{topic}-{index}:")));
        Some(known.cloned().unwrap_or_else(|| {
            format!("{topic}-{index} has no leader that responds, or its storage fails (see `ottla doctor`)")
        }))
    }

    /// What has happened to the topics since the last call.
    pub(crate) fn take_warnings(&mut self) -> Vec<String> {
        self.watches.values_mut().filter_map(|watch| watch.warning.take()).collect()
    }
}

impl Progress {
    /// Begins to watch the topic, and finds the leaders that were lost while the job had no worker.
    fn watch(&mut self, topic: &TopicDescription) -> Watch {
        let (mut watch, now, now_ms) = (Watch::new(topic), clock::now(), clock::now_millis());
        let age = self.leaders.responded_ms.and_then(|at| u64::try_from(now_ms - at).ok());
        let responded_at = age.and_then(|age| now.checked_sub(Duration::from_millis(age)));
        watch.resume(responded_at);
        for index in self.positions.keys() {
            responded_at.into_iter().for_each(|at| watch.stalls.resume(*index, at));
            watch.note_response(*index, None, now);
        }
        let led: Vec<_> = topic.partitions.iter().filter(|one| one.leader.is_some()).cloned().collect();
        self.leaders.update(&led, now_ms, |index| watch.was_silent(index, now));
        watch
    }

    /// New partitions are read from their start, unless the table is bounded. Returns whether there are any.
    fn add_partitions(&mut self, all: impl Iterator<Item = i32>) -> bool {
        let before = self.positions.len();
        for index in all.filter(|index| self.ends.as_ref().is_none_or(|ends| ends.contains_key(index))) {
            self.positions.entry(index).or_insert(0);
        }
        self.positions.len() > before
    }
}
