//! Why a transaction has not committed.

use crate::core::producer::{ProduceError, SendError};
use std::fmt;

/// An error of a transactional producer. After a [fatal](Self::is_fatal) one, every call returns it again.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum TransactionError {
    /// The record was not accepted. The transaction can still commit without it.
    Send(SendError),
    /// A record or an offset has failed, and the transaction is aborted. The producer can begin the next one.
    Aborted(ProduceError),
    /// An abort came too late: a commit whose future was dropped has succeeded. The producer can begin the next transaction.
    AlreadyCommitted,
    /// A newer producer has the same transactional id, or the transaction has timed out. It is not committed.
    Fenced,
    /// The transaction may or may not be committed. That is decided once a new producer with the same id has initialized.
    OutcomeUnknown(ProduceError),
    /// The coordinator has rejected the producer, or has not responded. The transaction is not committed.
    Failed(ProduceError),
}

impl TransactionError {
    /// Whether the producer has to be replaced.
    #[must_use]
    pub const fn is_fatal(&self) -> bool {
        !matches!(self, Self::Send(_) | Self::Aborted(_) | Self::AlreadyCommitted)
    }
}

impl fmt::Display for TransactionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Send(error) => error.fmt(f),
            Self::Aborted(error) => write!(f, "the transaction is aborted: {error}"),
            Self::AlreadyCommitted => f.write_str("the transaction is committed already"),
            Self::Fenced => f.write_str(
                "the producer is fenced: a newer one has the same transactional id, or the transaction has timed out",
            ),
            Self::OutcomeUnknown(error) => write!(f, "it is unknown whether the transaction is committed: {error}"),
            Self::Failed(error) => write!(f, "the transactional producer has failed: {error}"),
        }
    }
}

impl std::error::Error for TransactionError {}
