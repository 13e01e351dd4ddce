//! AddPartitionsToTxn and AddOffsetsToTxn: the partitions that get a marker when the transaction ends.

use super::command::AddPartitions;
use super::error::{AddPartitionsError, PartitionError};
use super::machine::Shard;
use super::state::{State, Transaction};
use crate::group::TopicName;
use alloc::vec::Vec;
use base::{PartitionIndex, Timestamp, hit, planted};

/// An upper bound of what a record needs besides its partitions and its id.
const RECORD_BYTES: usize = 128;

impl Shard<'_> {
    /// Adds partitions to the open transaction, or opens one. The caller checks that they exist.
    pub(super) fn add_partitions(&mut self, request: &AddPartitions) -> Result<(), AddPartitionsError> {
        let known = self.hard.get(request.id.as_str()).ok_or(AddPartitionsError::InvalidProducerIdMapping)?;
        // First of all: the producer may already use the id that it gets once the markers are written.
        if known.state.prepared().is_some() && !planted!(C4) {
            return Err(AddPartitionsError::ConcurrentTransactions);
        }
        if known.producer.id != request.producer.id {
            return Err(AddPartitionsError::InvalidProducerIdMapping);
        }
        if known.producer.epoch != request.producer.epoch {
            return Err(AddPartitionsError::ProducerFenced);
        }
        let is_open = known.state == State::Ongoing;
        if is_open && known.partitions.contains_all(&request.partitions) {
            hit!(partitions_added_before);
            return Ok(());
        }
        let mut partitions = known.partitions.clone();
        partitions.extend(&request.partitions);
        if partitions.size_bound() + request.id.as_str().len() + RECORD_BYTES
            > self.soft.config.record_bytes_max
        {
            hit!(transaction_too_large);
            return Err(AddPartitionsError::UnknownServerError);
        }
        let now = self.now.wall;
        let next = Transaction {
            partitions,
            started_at: if is_open { known.started_at } else { now.max(Timestamp(0)) },
            version: request.version,
            ..known.moved(State::Ongoing, now)
        };
        self.write(&request.id, next);
        Ok(())
    }

    /// Checks each partition against the open transaction (KIP-890): clients of older versions have added them before.
    pub(super) fn verify_partitions(
        &self,
        request: &AddPartitions,
    ) -> Vec<(TopicName, PartitionIndex, Option<PartitionError>)> {
        let known = self.hard.get(request.id.as_str());
        let refusal = match known {
            Some(known) if known.producer.id != request.producer.id => {
                Some(PartitionError::InvalidProducerIdMapping)
            }
            Some(known) if known.producer.epoch != request.producer.epoch => {
                Some(PartitionError::ProducerFenced)
            }
            Some(known) if known.state.prepared().is_some() => Some(PartitionError::ConcurrentTransactions),
            Some(_) => None,
            None => Some(PartitionError::InvalidProducerIdMapping),
        };
        let is_added = |topic: &TopicName, index| {
            known.is_some_and(|known| known.partitions.contains(topic.as_str(), index))
        };
        let verdict = |(topic, index): (&TopicName, PartitionIndex)| {
            let missing = (!is_added(topic, index)).then_some(PartitionError::TransactionAbortable);
            (topic.clone(), index, refusal.or(missing))
        };
        request.partitions.iter().map(verdict).collect()
    }
}
