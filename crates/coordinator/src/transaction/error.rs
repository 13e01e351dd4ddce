//! Why a request about transactions was refused: one enum per operation, its variants named as Kafka's codes.

/// Why a producer may not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitError {
    /// The timeout is zero or longer than `transaction.max.timeout.ms`.
    InvalidTransactionTimeout,
    /// The last transaction is not complete yet.
    ConcurrentTransactions,
    /// Another producer has the transactional id.
    ProducerFenced,
    /// The node has no producer id left and is getting more.
    CoordinatorLoadInProgress,
}

/// Why partitions are not part of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddPartitionsError {
    /// The transactional id does not exist, or has another producer id.
    InvalidProducerIdMapping,
    /// Another producer has the transactional id.
    ProducerFenced,
    /// The last transaction is not complete yet.
    ConcurrentTransactions,
    /// The record of so many partitions would be too large.
    UnknownServerError,
}

/// Why a partition does not belong to the open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionError {
    /// The transactional id does not exist, or has another producer id.
    InvalidProducerIdMapping,
    /// Another producer has the transactional id.
    ProducerFenced,
    /// The last transaction is not complete yet.
    ConcurrentTransactions,
    /// The partition was not added to the transaction.
    TransactionAbortable,
}

/// Why a transaction does not end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndError {
    /// The transactional id does not exist, or has another producer id.
    InvalidProducerIdMapping,
    /// Another producer has the transactional id.
    ProducerFenced,
    /// The transaction is ending already.
    ConcurrentTransactions,
    /// There is no such transaction, or it has ended in the other way.
    InvalidTxnState,
    /// The node has no producer id left and is getting more.
    CoordinatorLoadInProgress,
}

/// Why a transactional id cannot be described.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DescribeError {
    /// The transactional id is empty.
    InvalidRequest,
    /// It does not exist.
    TransactionalIdNotFound,
}
