//! The errors that clients get for batches that are not appended.

use super::accept::too_large;
use crate::ProduceError;
use base::{EndOffset, planted};
use seglog::AppendError;
use seglog::producer::ProducerError;
use wire::ErrorCode;
use wire::record::BatchError;

/// The error for an invalid batch. It does not contain the start of the log if the request has no complete batch.
pub(crate) fn refused_batch(error: BatchError, log_start: crate::LogStart) -> ProduceError {
    let early = matches!(
        error,
        BatchError::NotOneBatch { .. } | BatchError::Truncated { .. } | BatchError::UnsupportedMagic { .. }
    );
    let refused = ProduceError::from(error);
    if early { refused } else { refused.with_log_start(log_start) }
}

/// The error for a batch that the log does not take.
pub(crate) fn refusal(error: AppendError, committed: EndOffset) -> ProduceError {
    let text = error.to_string();
    match error {
        AppendError::BatchTooLarge { bytes, max } => too_large(bytes, max),
        AppendError::BatchesTooLarge { .. } => ProduceError::new(ErrorCode::RecordListTooLarge, text),
        AppendError::Producer(error) => ProduceError::new(producer_code(error, committed), text),
        AppendError::UnexpectedOffset { .. } => ProduceError::new(ErrorCode::InvalidRecord, text),
        AppendError::ShuttingDown => ProduceError::new(ErrorCode::NotLeaderOrFollower, text),
        AppendError::Unavailable(_) | AppendError::Fenced(_) => {
            ProduceError::new(ErrorCode::KafkaStorageError, text)
        }
    }
}

fn producer_code(error: ProducerError, committed: EndOffset) -> ErrorCode {
    match error {
        // Clients treat this as success. Before the batch is committed, they have to try again.
        ProducerError::AlreadyStored { before, .. } if committed.0 >= before || planted!(C17) => {
            ErrorCode::DuplicateSequenceNumber
        }
        ProducerError::InvalidEpoch { .. } => ErrorCode::InvalidProducerEpoch,
        ProducerError::AlreadyStored { .. }
        | ProducerError::OutOfOrder { .. }
        | ProducerError::UnknownProducer { .. } => ErrorCode::OutOfOrderSequenceNumber,
        ProducerError::TransactionOpen => ErrorCode::InvalidTxnState,
        ProducerError::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::plant::{Bug, arm};

    /// The code for a repeated batch before offset 10, if what is below `committed` is committed.
    fn code(committed: i64) -> ErrorCode {
        producer_code(ProducerError::AlreadyStored { sent: 3, before: 10 }, EndOffset(committed))
    }

    #[test]
    fn a_repeated_batch_is_a_duplicate_once_it_is_committed() {
        assert_eq!(code(9), ErrorCode::OutOfOrderSequenceNumber);
        assert_eq!(code(10), ErrorCode::DuplicateSequenceNumber);
    }

    #[test]
    fn without_the_rule_a_duplicate_would_count_before_its_commit() {
        arm(Some(Bug::C17));
        let early = code(9);
        arm(None);
        assert_eq!(early, ErrorCode::DuplicateSequenceNumber, "planted bug C17 does its harm");
    }
}
