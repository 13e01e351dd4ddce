//! The replies of the transaction machine.

use super::TransactionalId;
use super::error::{AddPartitionsError, DescribeError, EndError, InitError, PartitionError};
use super::partitions::Partitions;
use super::state::{State, Transaction, TransactionVersion};
use crate::Producer;
use crate::group::TopicName;
use alloc::vec::Vec;
use base::{PartitionIndex, ProducerId};
use wire::record::EndTxn;

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// To [`Command::Init`](super::Command::Init): the producer that may write from now on.
    Init(Result<Producer, InitError>),
    /// To [`Command::AddPartitions`](super::Command::AddPartitions).
    AddPartitions(Result<(), AddPartitionsError>),
    /// To [`Command::VerifyPartitions`](super::Command::VerifyPartitions): every partition asked for.
    VerifyPartitions(Vec<(TopicName, PartitionIndex, Option<PartitionError>)>),
    /// To [`Command::End`](super::Command::End): the producer that may write from now on.
    End(Result<Producer, EndError>),
    /// To the owner of the machine: markers to write.
    WriteMarkers(Markers),
    /// To [`Command::Describe`](super::Command::Describe), in the order asked.
    Describe(Vec<Result<DescribedTransaction, (TransactionalId, DescribeError)>>),
    /// To [`Command::List`](super::Command::List), in order.
    List(Vec<ListedTransaction>),
    /// To [`Command::Expire`](super::Command::Expire).
    Expired {
        /// The limit of one decision was reached: send the command again at once.
        is_more: bool,
    },
}

/// The end markers of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer in the markers.
    pub producer: Producer,
    /// Commit or abort.
    pub end: EndTxn,
    /// Where they are to be written.
    pub partitions: Partitions,
    /// The version by which the transaction was run.
    pub version: TransactionVersion,
}

/// Details of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedTransaction {
    /// The transactional id.
    pub id: TransactionalId,
    /// What the log says of it.
    pub transaction: Transaction,
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTransaction {
    /// The transactional id.
    pub id: TransactionalId,
    /// Its producer.
    pub producer: ProducerId,
    /// Where it stands.
    pub state: State,
}
