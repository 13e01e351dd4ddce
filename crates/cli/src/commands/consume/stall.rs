//! Ends a read that has to reach the end of its partitions if a broker keeps returning a storage error.

use crate::failure::{Done, Failure};
use client::{ConsumeError, Consumer, ConsumerEvent, ErrorCode, Polled, TopicPartition};
use std::collections::BTreeSet;
use std::time::Duration;

/// The partitions that have returned no records since a storage error.
pub(super) struct StallWatch {
    /// `None` for a read without an end, which waits for the repair.
    patience: Option<Duration>,
    failing: BTreeSet<TopicPartition>,
}

impl StallWatch {
    pub(super) const fn new(patience: Option<Duration>) -> Self {
        Self { patience, failing: BTreeSet::new() }
    }

    pub(super) async fn poll(&mut self, consumer: &Consumer, records_max: usize) -> Done<Polled> {
        let polled = match self.patience.zip(self.failing.first()) {
            None => consumer.poll(records_max).await,
            Some((patience, partition)) => {
                tokio::time::timeout(patience, consumer.poll(records_max)).await.map_err(|_elapsed| {
                    Failure::failed(format!(
                        "{partition} cannot be read: KAFKA_STORAGE_ERROR; `ottla doctor` names the cause, and --timeout allows more time"
                    ))
                })?
            }
        };
        self.failing.retain(|it| {
            !polled
                .records
                .iter()
                .any(|record| (&record.topic, record.partition) == (&it.topic, it.partition))
        });
        for event in &polled.events {
            if let ConsumerEvent::Partition { partition, error } = event
                && *error == ConsumeError::Refused(ErrorCode::KafkaStorageError)
            {
                self.failing.insert(partition.clone());
            }
        }
        Ok(polled)
    }
}
