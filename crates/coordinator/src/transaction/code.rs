//! The Kafka error code of each error. No other place assigns them.

use super::error::{AddPartitionsError, DescribeError, EndError, InitError, PartitionError};
use wire::ErrorCode;

macro_rules! codes {
    ($($error:ident { $($name:ident)* })*) => {$(
        impl From<$error> for ErrorCode {
            fn from(error: $error) -> Self {
                match error {
                    $($error::$name => Self::$name,)*
                }
            }
        }
    )*};
}

codes! {
    InitError { InvalidTransactionTimeout ConcurrentTransactions ProducerFenced CoordinatorLoadInProgress }
    AddPartitionsError { InvalidProducerIdMapping ProducerFenced ConcurrentTransactions UnknownServerError }
    PartitionError { InvalidProducerIdMapping ProducerFenced ConcurrentTransactions TransactionAbortable }
    EndError {
        InvalidProducerIdMapping ProducerFenced ConcurrentTransactions InvalidTxnState CoordinatorLoadInProgress
    }
    DescribeError { InvalidRequest TransactionalIdNotFound }
}
