//! The transactional producer (KIP-98): a producer whose records and offsets are committed together.

use super::identity::Identity;
use super::transaction::{End, Transaction, TransactionError};
use super::{
    Acks, Delivery, DeliveryId, Producer, ProducerRecord, ProducerSettings, SendError, TransactionSettings,
};
use crate::core::consumer::ConsumedOffsets;
use crate::core::{Core, Effect, Input};
use base::{Instant, Now};

/// The transactional producer as a machine; see [`Core`] for how it is driven.
///
/// A transaction begins with its first record or offset. The initialization, each commit and each abort have one
/// [outcome](Self::poll_outcome), and the producer is [busy](Self::is_busy) until that is taken.
pub struct TransactionalProducer(Producer);

impl TransactionalProducer {
    /// A producer that initializes at its first input. It always uses `acks=all` and idempotence.
    #[must_use]
    pub fn new(settings: ProducerSettings, transaction: TransactionSettings, seed: u64) -> Self {
        let transaction = Transaction::new(&transaction, settings.metadata_timeout);
        let producer =
            Producer::new(ProducerSettings { acks: Acks::All, idempotence: true, ..settings }, seed);
        let wake_at = Some(Instant::ZERO);
        Self(Producer { identity: Identity::Off, transaction: Some(transaction), wake_at, ..producer })
    }

    /// Whether an initialization, a commit or an abort is in progress, or has an outcome that was not taken.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.0.transaction.as_ref().is_some_and(Transaction::is_busy)
    }

    /// The outcome of the initialization, or of the last commit or abort.
    pub fn poll_outcome(&mut self) -> Option<Result<(), TransactionError>> {
        self.transaction().take_outcome()
    }

    /// Adds a record to the transaction. If its delivery fails, the transaction cannot commit.
    ///
    /// # Errors
    /// [`TransactionError::Send`] if the record is too large, the buffer is full or the producer is busy. A fatal error.
    pub fn send(&mut self, now: Now, record: ProducerRecord) -> Result<DeliveryId, TransactionError> {
        if self.is_busy() {
            return Err(TransactionError::Send(SendError::BufferFull(Box::new(record))));
        }
        self.transaction().check()?;
        self.0.send(now, record).map_err(TransactionError::Send)
    }

    /// Adds a group's offsets to the transaction. If they are rejected, the transaction cannot commit.
    ///
    /// # Panics
    /// If the producer is busy.
    pub fn send_offsets(&mut self, now: Now, offsets: ConsumedOffsets) {
        assert!(!self.is_busy(), "offsets belong to a transaction that has not ended");
        self.transaction().add_offsets(offsets);
        self.0.advance(now);
    }

    /// Flushes the transaction and commits it. It is aborted instead if any part of it has failed.
    ///
    /// # Panics
    /// If the producer is busy.
    pub fn commit(&mut self, now: Now) {
        self.end(now, End::Commit);
    }

    /// Discards the records that were not sent yet, and aborts the transaction.
    ///
    /// # Panics
    /// If the producer is busy.
    pub fn abort(&mut self, now: Now) {
        self.end(now, End::Abort);
    }

    /// The outcome of the next record. A delivered record is still invisible to `read_committed` consumers until the commit.
    pub fn poll_delivery(&mut self) -> Option<Delivery> {
        self.0.poll_delivery()
    }

    fn end(&mut self, now: Now, end: End) {
        assert!(!self.is_busy(), "a transaction ends once");
        self.transaction().end(end);
        self.0.flush(now);
    }

    fn transaction(&mut self) -> &mut Transaction {
        self.0.transaction.as_mut().expect("the constructor sets it")
    }
}

impl Core for TransactionalProducer {
    fn handle(&mut self, now: Now, input: Input) {
        self.0.handle(now, input);
    }

    fn poll_effect(&mut self) -> Option<Effect> {
        self.0.poll_effect()
    }

    fn wake_at(&self) -> Option<Instant> {
        self.0.wake_at()
    }
}
