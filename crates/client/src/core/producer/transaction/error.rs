//! Why a transaction has not committed.

use crate::core::producer::{ProduceError, SendError};

/// An error of a transactional producer. After a [fatal](Self::is_fatal) one, every call returns it again.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// The record was not accepted. The transaction can still commit without it.
    #[error(transparent)]
    Send(SendError),
    /// A record or an offset has failed, and the transaction is aborted. The producer can begin the next one.
    #[error("the transaction is aborted: {0}")]
    Aborted(ProduceError),
    /// An abort came too late: a commit whose future was dropped has succeeded. The producer can begin the next transaction.
    #[error("the transaction is committed already")]
    AlreadyCommitted,
    /// A newer producer has the same transactional id, or the transaction has timed out. It is not committed.
    #[error(
        "the producer is fenced: a newer one has the same transactional id, or the transaction has timed out"
    )]
    Fenced,
    /// The transaction may or may not be committed. That is decided once a new producer with the same id has initialized.
    #[error("it is unknown whether the transaction is committed: {0}")]
    OutcomeUnknown(ProduceError),
    /// The coordinator has rejected the producer, or has not responded. The transaction is not committed.
    #[error("the transactional producer has failed: {0}")]
    Failed(ProduceError),
}

impl TransactionError {
    /// Whether the producer has to be replaced.
    #[must_use]
    pub const fn is_fatal(&self) -> bool {
        !matches!(self, Self::Send(_) | Self::Aborted(_) | Self::AlreadyCommitted)
    }
}
