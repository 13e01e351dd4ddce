//! The transactional producer's handle.

use super::clock::seed;
use super::driver::{Driven, Driver};
use super::producer::{Deliver, Waiters, register, resolve};
use crate::core::consumer::ConsumedOffsets;
use crate::core::producer::{
    ProduceError, ProducerRecord, ProducerSettings, SendError, TransactionError, TransactionSettings,
    TransactionalProducer as TransactionalCore,
};

impl Driven for TransactionalCore {
    type Waiters = Waiters;

    fn settle(&mut self, waiters: &mut Waiters) {
        std::iter::from_fn(|| self.poll_delivery()).for_each(|delivery| resolve(waiters, delivery));
    }
}

/// Writes records and commits the offsets of consumer groups atomically. `examples/exactly_once.rs` shows both.
///
/// A transaction begins with its first record or offset, and ends with [`commit`](Self::commit) or [`abort`](Self::abort).
/// If the future of either is dropped, the transaction still ends. The next call waits for that, and fails if the end is not
/// the one that it assumes.
///
/// It always uses `acks=all` and idempotence. Each request to a coordinator is retried for
/// [`metadata_timeout`](ProducerSettings::metadata_timeout). It needs Kafka 2.5.
pub struct TransactionalProducer {
    driver: Driver<TransactionalCore>,
    /// Whether the end whose outcome the caller has not got yet is a commit.
    ending: Option<bool>,
}

impl TransactionalProducer {
    /// Fences the previous producer with the same transactional id, and waits until its last transaction has ended.
    ///
    /// # Errors
    /// If the coordinator rejects the producer or does not respond.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn init(
        settings: ProducerSettings,
        transaction: TransactionSettings,
    ) -> Result<Self, TransactionError> {
        let (security, seed) = (settings.cluster.security.clone(), seed(&settings.cluster));
        let mut producer = Self {
            driver: Driver::spawn(TransactionalCore::new(settings, transaction, seed), security),
            ending: None,
        };
        producer.outcome().await?;
        Ok(producer)
    }

    /// Adds a record to the transaction once the buffer has room. The returned future has its offset; it need not be
    /// awaited, because the commit fails if the record does.
    ///
    /// # Errors
    /// [`TransactionError::Send`] if the record is too large, or a fatal error.
    pub async fn send(&mut self, record: ProducerRecord) -> Result<Deliver, TransactionError> {
        if self.ending.is_some() {
            self.outcome().await?;
        }
        let mut record = Some(record);
        let send =
            |core: &mut TransactionalCore, waiters: &mut Waiters, now| match core.send(now, record.take()?) {
                Err(TransactionError::Send(SendError::BufferFull(back))) => {
                    record = Some(*back);
                    None
                }
                outcome => Some(outcome.map(|id| register(waiters, id))),
            };
        self.driver.wait(send).await
    }

    /// Adds records to the transaction as the buffer has room. This costs less than [`send`](Self::send), and gives no offsets.
    ///
    /// # Errors
    /// As [`send`](Self::send). The records before the one that fails are part of the transaction.
    pub async fn send_all(
        &mut self,
        records: impl IntoIterator<Item = ProducerRecord>,
    ) -> Result<(), TransactionError> {
        if self.ending.is_some() {
            self.outcome().await?;
        }
        let (mut records, mut waiting) = (records.into_iter(), None);
        let send = |core: &mut TransactionalCore, _: &mut Waiters, now| {
            while let Some(record) = waiting.take().or_else(|| records.next()) {
                match core.send(now, record) {
                    Ok(_) => {}
                    Err(TransactionError::Send(SendError::BufferFull(back))) => {
                        waiting = Some(*back);
                        return None;
                    }
                    Err(error) => return Some(Err(error)),
                }
            }
            Some(Ok(()))
        };
        self.driver.wait(send).await
    }

    /// Adds a group's offsets to the transaction, such as those of [`Consumer::poll_with_offsets`](crate::Consumer::poll_with_offsets).
    ///
    /// # Errors
    /// That of a commit or an abort whose future was dropped. Rejected offsets make the commit fail.
    pub async fn send_offsets(&mut self, offsets: ConsumedOffsets) -> Result<(), TransactionError> {
        self.outcome().await?;
        self.driver.act(|core, _, now| core.send_offsets(now, offsets));
        Ok(())
    }

    /// Flushes the transaction and commits it.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`] if a record or an offset has failed, or a fatal error.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        let is_commit = self.end(true);
        self.outcome().await?;
        if is_commit { Ok(()) } else { Err(TransactionError::Aborted(ProduceError::aborted())) }
    }

    /// Aborts the transaction.
    ///
    /// # Errors
    /// [`TransactionError::AlreadyCommitted`], or a fatal error.
    pub async fn abort(&mut self) -> Result<(), TransactionError> {
        let is_commit = self.end(false);
        match self.outcome().await {
            Ok(()) if is_commit => Err(TransactionError::AlreadyCommitted),
            Err(TransactionError::Aborted(_)) => Ok(()),
            outcome => outcome,
        }
    }

    /// Ends the transaction, unless it is ending already. Returns whether it ends with a commit.
    fn end(&mut self, is_commit: bool) -> bool {
        *self.ending.get_or_insert_with(|| {
            self.driver.act(|core, _, now| if is_commit { core.commit(now) } else { core.abort(now) });
            is_commit
        })
    }

    /// Waits for the initialization, the commit or the abort that is in progress, if any.
    async fn outcome(&mut self) -> Result<(), TransactionError> {
        let outcome = self
            .driver
            .wait(|core, _, _| core.poll_outcome().or_else(|| (!core.is_busy()).then_some(Ok(()))))
            .await;
        self.ending = None;
        outcome
    }
}
