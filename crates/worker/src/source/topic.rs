//! Reads topics as a `read_committed` consumer.

use super::watch::Watch;
use super::{BATCH_BYTES, BATCH_RECORDS, Reader, Record};
use crate::{clock, protocol};
use base::{EndOffset, Span};
use client::core::parse_addresses;
use client::{
    Admin, AdminError, ClusterSettings, ConfigResource, ConsumeError, Consumer, ConsumerEvent,
    ConsumerRecord, ConsumerSettings, ErrorCode, Isolation, OffsetReset, OffsetSpec, Polled, Security, Seek,
    TopicDescription, TopicPartition,
};
use sql::{Error, Result};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// How long a reader waits for records before it returns none.
const POLL: Duration = Duration::from_millis(50);
/// How often positions are checked while they are looked up.
const LOOKUP_POLL: Duration = Duration::from_millis(1);
/// The most bytes of one fetch response and of one decompressed batch, which count for the memory limit.
const FETCH_BYTES: i32 = 8 << 20;
const DECOMPRESSED_BYTES: u64 = 128 << 20;
/// How often a query of an upsert table reads on to the new end. Each pass is shorter, and so is its race with compaction.
const CATCH_UPS: u8 = 3;

pub(crate) struct Cluster {
    runtime: Runtime,
    settings: ClusterSettings,
    /// It gives up for good when no broker can be reached, so it is replaced after such an error.
    admin: Cell<Option<Admin>>,
}

/// The part of a topic to read. The counts are offsets, shared among the partitions.
#[derive(Clone, Copy)]
pub(crate) struct Extent {
    /// Only so many from the start.
    pub(crate) first: Option<usize>,
    /// Only so many before the present end.
    pub(crate) last: Option<usize>,
    /// Continue beyond the present end.
    pub(crate) follows: bool,
    /// Also what is written meanwhile, because compaction may delete an unread record for such a successor.
    pub(crate) catches_up: bool,
}

pub(crate) struct Topic<'a> {
    cluster: &'a Cluster,
    name: String,
    consumer: Consumer,
    /// The partitions that are not read to their end yet, and where each ends.
    ends: BTreeMap<i32, i64>,
    /// Where each partition ends in the present pass, and how many passes may follow.
    pass: (BTreeMap<i32, i64>, u8),
    follows: bool,
    /// How long it has waited for records in vain, and the latest retriable error in that time.
    stall: (Duration, Option<String>),
    /// When the partitions were counted last.
    described_at: Instant,
    watch: Watch,
    /// How many records make a batch, by the size of the last ones.
    batch_records: usize,
}

impl Cluster {
    /// It connects when it is first used.
    pub(crate) fn new(cluster: &protocol::Cluster) -> Result<Self> {
        let failed = |error: &dyn std::fmt::Display| Error::new(error.to_string());
        let settings = ClusterSettings {
            client_id: Some("ottla-sql".to_owned()),
            request_timeout: Span::from_millis(cluster.timeout_ms),
            allow_auto_create: false,
            security: Security::from_settings(&cluster.settings).map_err(|error| failed(&error))?,
            ..ClusterSettings::new(parse_addresses(&cluster.bootstrap).map_err(|error| failed(&error))?)
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| failed(&error))?;
        Ok(Self { runtime, settings, admin: Cell::new(None) })
    }

    fn ask<T>(&self, ask: impl AsyncFnOnce(&Admin) -> Result<T, AdminError>) -> Result<T, AdminError> {
        let new = || Admin::new(ClusterSettings { fail_fast: true, ..self.settings.clone() });
        self.runtime.block_on(async {
            let admin = self.admin.take().unwrap_or_else(new);
            let outcome = ask(&admin).await;
            self.admin.set((!matches!(outcome, Err(AdminError::Call(_)))).then_some(admin));
            outcome
        })
    }

    pub(crate) fn topics(&self) -> Result<Vec<String>> {
        let topics = self.ask(async |admin| admin.list_topics().await).map_err(failed)?;
        Ok(topics.into_iter().filter(|topic| !topic.is_internal).map(|topic| topic.name).collect())
    }

    pub(crate) fn is_compacted(&self, topic: &str) -> Result<bool> {
        let resource = ConfigResource::Topic(topic.to_owned());
        match self.ask(async |admin| admin.describe_configs(&resource, Some(&["cleanup.policy"])).await) {
            Ok(configs) => Ok(configs
                .iter()
                .any(|config| config.value.as_ref().is_some_and(|policy| policy.contains("compact")))),
            Err(error) if error.code() == ErrorCode::TopicAuthorizationFailed => Err(Error::new(format!(
                "the permission DescribeConfigs on {topic} is needed to know whether it is compacted; without it, declare the table with CREATE TABLE"
            ))),
            Err(error) => Err(failed(error)),
        }
    }

    fn describe(&self, topic: &str) -> Result<TopicDescription, AdminError> {
        self.ask(async |admin| Ok(admin.describe_topics(&[topic]).await?.remove(0)))
    }

    /// `None` if there is no such topic.
    pub(crate) fn read(&self, name: &str, extent: Extent) -> Result<Option<Topic<'_>>> {
        let watch = match self.describe(name) {
            Err(error) if error.is_not_found() || error.code() == ErrorCode::InvalidTopicException => {
                return Ok(None);
            }
            described => Watch::new(&described.map_err(failed)?),
        };
        let starts = self.ask(async |admin| admin.list_offsets(name, None, OffsetSpec::Earliest).await);
        let starts: BTreeMap<_, _> = starts
            .map_err(failed)?
            .into_iter()
            .map(|at| (at.partition, at.offset.map_or(0, |offset| offset.0)))
            .collect();
        let settings = ConsumerSettings {
            cluster: self.settings.clone(),
            isolation: Isolation::ReadCommitted,
            offset_reset: OffsetReset::None,
            fetch_bytes_max: FETCH_BYTES,
            // A partition that is read to its end must not delay the others.
            fetch_wait: Span::from_millis(if extent.follows { 100 } else { 1 }),
            decompressed_bytes_max: DECOMPRESSED_BYTES,
            ..ConsumerSettings::new(Vec::new())
        };
        let consumer = self.runtime.block_on(async { Consumer::new(settings) });
        let (name, ends, now) = (name.to_owned(), BTreeMap::new(), clock::now());
        let mut topic = Topic {
            cluster: self,
            name,
            consumer,
            ends,
            pass: (BTreeMap::new(), if extent.catches_up { CATCH_UPS } else { 0 }),
            follows: extent.follows,
            stall: (Duration::ZERO, None),
            described_at: now,
            watch,
            batch_records: 16,
        };
        let share = |count: usize| i64::try_from(count.div_ceil(starts.len().max(1))).unwrap_or(i64::MAX);
        for (index, end) in topic.stable_ends(&starts)? {
            let start = extent.last.map_or(starts[&index], |last| (end - share(last)).max(starts[&index]));
            let end = if extent.follows {
                i64::MAX
            } else {
                extent.first.map_or(end, |first| (start + share(first)).min(end))
            };
            topic.read_range(index, start, end);
        }
        Ok(Some(topic))
    }
}

fn failed(error: AdminError) -> Error {
    Error::new(error.to_string())
}

impl Topic<'_> {
    fn partition(&self, partition: i32) -> TopicPartition {
        TopicPartition { topic: self.name.as_str().into(), partition }
    }

    fn read_range(&mut self, index: i32, start: i64, end: i64) {
        self.consumer.seek(&self.partition(index), Seek::Offset(EndOffset(start)));
        self.consumer.pause(&self.partition(index), start >= end);
        self.ends.extend((start < end).then_some((index, end)));
        self.pass.0.insert(index, end.max(start));
    }

    /// Begins another pass over what was written during the last one, if the extent asks for it.
    fn catch_up(&mut self) -> Result<()> {
        let Some(left) = self.pass.1.checked_sub(1) else { return Ok(()) };
        let starts = std::mem::take(&mut self.pass.0);
        for (index, end) in self.stable_ends(&starts)? {
            self.read_range(index, starts[&index], end);
        }
        self.pass.1 = if self.ends.is_empty() { 0 } else { left };
        Ok(())
    }

    /// The last stable offset of each partition. They are paused afterwards.
    fn stable_ends(&mut self, partitions: &BTreeMap<i32, i64>) -> Result<BTreeMap<i32, i64>> {
        let all: Vec<_> = partitions.keys().map(|index| (self.partition(*index), Seek::End)).collect();
        self.consumer.assign(&all);
        for (partition, _) in &all {
            self.consumer.pause(partition, true);
            self.consumer.seek(partition, Seek::End);
        }
        loop {
            let position = |(partition, _): &(TopicPartition, Seek)| {
                Some((partition.partition, self.consumer.position(partition)?.0))
            };
            if let Some(ends) = all.iter().map(position).collect() {
                return Ok(ends);
            }
            self.poll(LOOKUP_POLL)?;
            self.require_progress()?;
        }
    }

    fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>> {
        let polled = self
            .cluster
            .runtime
            .block_on(async { tokio::time::timeout(wait, self.consumer.poll(self.batch_records)).await });
        match &polled {
            Ok(polled) if polled.events.iter().all(|event| matches!(event, ConsumerEvent::End(_))) => {
                self.stall = (Duration::ZERO, None)
            }
            Ok(_) | Err(_) => self.stall.0 += wait,
        }
        let Polled { records, events } = polled.unwrap_or_default();
        let bytes: usize =
            records.iter().map(|record| record.value.as_ref().map_or(0, |value| value.len())).sum();
        if !records.is_empty() {
            self.batch_records = (BATCH_BYTES * records.len() / bytes.max(1)).clamp(1, BATCH_RECORDS);
        }
        for event in events {
            let ConsumerEvent::Partition { partition, error } = event else { continue };
            let cause = match &error {
                ConsumeError::OutOfRange { offset } => {
                    format!("{partition}: offset {offset} was deleted before the query had read it")
                }
                ConsumeError::Corrupt { .. } => format!(
                    "{partition}: {error}. Decompression also fails if it lacks memory: try a higher --memory"
                ),
                ConsumeError::Refused(_) | ConsumeError::Call(_) => {
                    format!("{partition}: {error}")
                }
            };
            if !error.is_retriable() {
                return Err(Error::new(cause));
            }
            self.stall.1 = Some(cause);
        }
        Ok(records)
    }

    fn require_progress(&self) -> Result<()> {
        let timeout = Duration::from_nanos(self.cluster.settings.request_timeout.as_nanos());
        if self.stall.0 < timeout {
            return Ok(());
        }
        let cause = self
            .stall
            .1
            .clone()
            .unwrap_or_else(|| format!("a partition of {} has no leader that responds", self.name));
        Err(Error::new(format!("{cause}; --timeout allows more time")))
    }

    /// Reads new partitions too, and notices that the topic is deleted. A cluster that does not respond is asked again later.
    fn follow_partitions(&mut self) -> Result<()> {
        const INTERVAL: Duration = Duration::from_secs(2);
        if clock::now() - self.described_at < INTERVAL {
            return Ok(());
        }
        let indexes = self.watch.update(self.cluster.describe(&self.name))?;
        self.described_at = clock::now();
        self.ends.extend(indexes.into_iter().map(|index| (index, i64::MAX)));
        self.consumer.assign(
            &self.ends.keys().map(|index| (self.partition(*index), Seek::Beginning)).collect::<Vec<_>>(),
        );
        Ok(())
    }
}

impl Reader for Topic<'_> {
    fn next(&mut self) -> Result<Option<Vec<Record>>> {
        if self.ends.is_empty() {
            self.catch_up()?;
        }
        if self.ends.is_empty() {
            self.watch.update(self.cluster.describe(&self.name))?;
            return Ok(None);
        }
        let mut records = self.poll(POLL)?;
        records.retain(|record| self.ends.get(&record.partition).is_some_and(|end| record.offset.0 < *end));
        if self.follows {
            self.follow_partitions()?;
        } else {
            self.require_progress()?;
            let is_read = |(index, end): (&i32, &i64)| {
                self.consumer.position(&self.partition(*index)).is_some_and(|at| at.0 >= *end)
            };
            for index in
                self.ends.iter().filter(|one| is_read(*one)).map(|(index, _)| *index).collect::<Vec<_>>()
            {
                self.consumer.pause(&self.partition(index), true);
                self.ends.remove(&index);
            }
        }
        Ok(Some(records.into_iter().map(Record::from).collect()))
    }

    fn take_warning(&mut self) -> Option<String> {
        self.watch.warning.take().filter(|_| self.follows)
    }

    fn name(&self) -> &str {
        &self.name
    }
}

impl From<ConsumerRecord> for Record {
    fn from(
        ConsumerRecord { key, value, headers, partition, offset, timestamp, .. }: ConsumerRecord,
    ) -> Self {
        let timestamp = Some(timestamp.0).filter(|millis| *millis != -1);
        Self { key, value, headers, partition, offset: offset.0, timestamp, line: None, is_insert: true }
    }
}
