//! InitProducerId: a producer takes over a transactional id, or continues after an error.

use super::TransactionalId;
use super::command::InitProducer;
use super::error::InitError;
use super::event::Event;
use super::machine::Shard;
use super::partitions::Partitions;
use super::state::{State, Transaction, TransactionVersion, is_exhausted};
use crate::Producer;
use base::{ProducerEpoch, Span, Timestamp, hit, planted};

impl Shard<'_> {
    /// Gives the producer an epoch that fences all others with the same transactional id.
    pub(super) fn init(&mut self, request: &InitProducer) -> Result<Producer, InitError> {
        if request.timeout == Span::ZERO || request.timeout > self.soft.config.timeout_max {
            return Err(InitError::InvalidTransactionTimeout);
        }
        let Some(known) = self.hard.get(request.id.as_str()) else {
            return self.init_first(request);
        };
        match known.state {
            State::PrepareCommit | State::PrepareAbort => Err(InitError::ConcurrentTransactions),
            State::Ongoing | State::Empty | State::CompleteCommit | State::CompleteAbort => {
                if !request.current.is_none_or(|current| owns(known, current)) {
                    hit!(init_by_another_producer);
                    return Err(InitError::ProducerFenced);
                }
                if known.state != State::Ongoing || planted!(C13) {
                    return self.next_epoch(request, known);
                }
                // Kafka lets a producer of an earlier epoch abort the transaction of the current one here.
                if request.current.is_some_and(|current| current.epoch != known.producer.epoch) {
                    return Err(InitError::ProducerFenced);
                }
                self.take_over(&request.id, known)
            }
        }
    }

    fn init_first(&mut self, request: &InitProducer) -> Result<Producer, InitError> {
        let id = self.soft.take_producer_id().ok_or(InitError::CoordinatorLoadInProgress)?;
        let producer = Producer { id, epoch: ProducerEpoch(0) };
        let first = Transaction {
            producer,
            previous_id: None,
            next_id: None,
            timeout: request.timeout,
            state: State::Empty,
            partitions: Partitions::default(),
            started_at: Timestamp::NONE,
            updated_at: self.now.wall,
            version: TransactionVersion::V0,
        };
        self.write(&request.id, first);
        Ok(producer)
    }

    /// Aborts the open transaction. The client tries again until that is done, and then gets a later epoch than the one that
    /// the abort has used.
    fn take_over(&mut self, id: &TransactionalId, known: &Transaction) -> Result<Producer, InitError> {
        hit!(transaction_taken_over);
        if !self.abort_in_new_epoch(id, known) {
            return Err(InitError::CoordinatorLoadInProgress);
        }
        self.soft.events.push(Event::TakenOver(id.clone()));
        Err(InitError::ConcurrentTransactions)
    }

    fn next_epoch(&mut self, request: &InitProducer, known: &Transaction) -> Result<Producer, InitError> {
        let epoch = known.producer.epoch;
        let current = request.current.map(|current| current.epoch);
        let last = self.soft.last_epochs.get(&request.id).copied();
        let is_retired = current.is_none() && known.producer.id < self.soft.config.producer_id_floor;
        let producer =
            if is_retired || (is_exhausted(epoch) && current.is_none_or(|current| current == epoch)) {
                hit!(producer_id_rotated);
                let id = self.soft.take_producer_id().ok_or(InitError::CoordinatorLoadInProgress)?;
                Producer { id, epoch: ProducerEpoch(0) }
            } else if current.is_none_or(|current| current == epoch) {
                Producer { epoch: ProducerEpoch(epoch.0 + 1), ..known.producer }
            } else if current == last {
                // A retry whose first answer was lost: no other producer has been initialized since.
                hit!(init_repeated);
                known.producer
            } else {
                return Err(InitError::ProducerFenced);
            };
        match current {
            Some(current) => self.soft.last_epochs.insert(request.id.clone(), current),
            None => self.soft.last_epochs.remove(&request.id),
        };
        let next = Transaction {
            producer,
            timeout: request.timeout,
            started_at: Timestamp::NONE,
            ..known.moved(State::Empty, self.now.wall)
        };
        self.write(&request.id, next);
        Ok(producer)
    }
}

/// True if a producer that continues may be the one that has the transactional id. Its epoch is compared later. The previous id
/// counts if its epochs are used up: the answer that named the new one may have been lost.
fn owns(known: &Transaction, current: Producer) -> bool {
    current.id == known.producer.id || (Some(current.id) == known.previous_id && is_exhausted(current.epoch))
}
