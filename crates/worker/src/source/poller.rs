//! A `read_committed` consumer that returns batches of about the same size.

use super::{BATCH_BYTES, BATCH_RECORDS};
use crate::cluster::{Cluster, Offsets};
use crate::stop::Stop;
use base::Span;
use client::{
    ConsumeError, Consumer, ConsumerEvent, ConsumerRecord, ConsumerSettings, Isolation, OffsetReset, Polled,
    Seek, TopicPartition,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How often positions are checked while they are looked up.
const LOOKUP_POLL: Duration = Duration::from_millis(1);
/// The most bytes of one fetch response and of one decompressed batch, which count for the memory limit.
const FETCH_BYTES: i32 = 8 << 20;
const DECOMPRESSED_BYTES: u64 = 128 << 20;

pub(super) struct Poller<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) consumer: Consumer,
    /// How long it has waited for records in vain.
    stalled: Duration,
    /// The latest retriable error in that time.
    pub(super) problem: Option<String>,
    /// How many records make a batch, by the size of the last ones.
    pub(super) batch_records: usize,
    /// Ends the wait for records.
    pub(super) wake: Arc<Notify>,
}

pub(super) fn partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition }
}

impl<'a> Poller<'a> {
    /// A broker holds a fetch for up to `fetch_wait` if it has no records.
    pub(super) fn new(cluster: &'a Cluster, fetch_wait: Span) -> Self {
        Self::with(cluster, ConsumerSettings { fetch_wait, ..ConsumerSettings::new(Vec::new()) })
    }

    /// Fetches one batch at a time.
    pub(super) fn of_single_batches(cluster: &'a Cluster) -> Self {
        let fetch_wait = Span::ZERO;
        Self::with(
            cluster,
            ConsumerSettings { fetch_wait, partition_bytes_max: 1, ..ConsumerSettings::new(Vec::new()) },
        )
    }

    fn with(cluster: &'a Cluster, settings: ConsumerSettings) -> Self {
        let settings = ConsumerSettings {
            cluster: cluster.settings.clone(),
            isolation: Isolation::ReadCommitted,
            offset_reset: OffsetReset::None,
            fetch_bytes_max: FETCH_BYTES,
            decompressed_bytes_max: DECOMPRESSED_BYTES,
            ..settings
        };
        let consumer = cluster.runtime.block_on(async { Consumer::new(settings) });
        Self {
            cluster,
            consumer,
            stalled: Duration::ZERO,
            problem: None,
            batch_records: 16,
            wake: Arc::default(),
        }
    }

    /// The last stable offset of some partitions, which become the assignment, and are paused.
    pub(super) fn stable_ends(&mut self, topic: &str, partitions: &Offsets) -> Result<Offsets, Stop> {
        let all: Vec<_> = partitions.keys().map(|index| (partition(topic, *index), Seek::End)).collect();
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
            self.require_progress(topic)?;
        }
    }

    pub(super) fn poll(&mut self, wait: Duration) -> Result<Vec<ConsumerRecord>, Stop> {
        let polled = self.cluster.runtime.block_on(async {
            tokio::select! {
                biased;
                polled = tokio::time::timeout(wait, self.consumer.poll(self.batch_records)) => polled,
                () = self.wake.notified() => Ok(Polled::default()),
            }
        });
        match &polled {
            Ok(polled) if polled.events.iter().all(|event| matches!(event, ConsumerEvent::End(_))) => {
                self.stalled = Duration::ZERO
            }
            Ok(_) | Err(_) => self.stalled += wait,
        }
        let Polled { records, events } = polled.unwrap_or_default();
        let bytes: usize =
            records.iter().map(|record| record.value.as_ref().map_or(0, |value| value.len())).sum();
        if !records.is_empty() {
            self.batch_records = (BATCH_BYTES * records.len() / bytes.max(1)).clamp(1, BATCH_RECORDS);
        }
        for event in events {
            let ConsumerEvent::Partition { partition, error } = event else { continue };
            match &error {
                ConsumeError::OutOfRange { offset } => {
                    return Err(Stop::fail(format!(
                        "{partition}: offset {offset} was deleted before it was read"
                    )));
                }
                ConsumeError::Corrupt { .. } => {
                    return Err(Stop::fail(format!(
                        "{partition}: {error}. Decompression also fails if it lacks memory: try a higher limit"
                    )));
                }
                ConsumeError::Refused(_) | ConsumeError::Call(_) if error.is_retriable() => {
                    self.problem = Some(format!("{partition}: {error}"))
                }
                ConsumeError::Refused(_) | ConsumeError::Call(_) => {
                    return Err(Stop::Retry(format!("{partition}: {error}")));
                }
            }
        }
        Ok(records)
    }

    pub(super) fn require_progress(&self, topic: &str) -> Result<(), Stop> {
        if self.stalled < self.cluster.timeout() {
            return Ok(());
        }
        let cause = self.problem.clone().unwrap_or_else(|| {
            format!("a partition of {topic} has no leader that responds, or its tiered storage is slow")
        });
        Err(Stop::Retry(format!("{cause}; --timeout allows more time")))
    }
}
