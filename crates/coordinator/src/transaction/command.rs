//! The commands of the transaction machine.

use super::TransactionalId;
use super::partitions::Partitions;
use super::state::TransactionVersion;
use crate::{Producer, Token};
use alloc::vec::Vec;
use base::{ProducerId, Span};
use wire::record::EndTxn;

/// An input of the transaction machine. A command with a token gets exactly one reply.
#[derive(Clone, Debug)]
pub enum Command {
    /// A producer begins, or continues after an error (API 22). An open transaction is aborted first.
    Init(Token, InitProducer),
    /// The producer is about to write to partitions (API 24, 25).
    AddPartitions(Token, AddPartitions),
    /// Checks that partitions belong to the open transaction, and changes nothing (API 24).
    VerifyPartitions(Token, AddPartitions),
    /// The producer commits or aborts (API 26).
    End(Token, EndTransaction),
    /// All markers are written that a [`Reply::WriteMarkers`](super::Reply::WriteMarkers) asked for.
    MarkersWritten {
        /// Whose transaction.
        id: TransactionalId,
        /// The producer in the markers.
        producer: Producer,
    },
    /// Details of transactional ids (API 65).
    Describe(Token, Vec<TransactionalId>),
    /// The transactional ids that pass a filter (API 66).
    List(Token, ListTransactions),
    /// The time in `wake_at` may have come.
    Tick,
    /// Removes transactional ids that were not used for long. Not sent while the wall clock is in doubt.
    Expire(Token),
    /// Another node is the coordinator now. Nothing is written.
    Resign,
}

/// A producer that begins.
#[derive(Clone, Debug)]
pub struct InitProducer {
    /// Its transactional id, which is not empty.
    pub id: TransactionalId,
    /// How long its transactions may be open.
    pub timeout: Span,
    /// The id and epoch that the producer has, if it continues after an error (KIP-360).
    pub current: Option<Producer>,
}

/// Partitions of a transaction.
#[derive(Clone, Debug)]
pub struct AddPartitions {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer.
    pub producer: Producer,
    /// The partitions.
    pub partitions: Partitions,
    /// The version by which the client runs the transaction.
    pub version: TransactionVersion,
}

/// The end of a transaction.
#[derive(Clone, Debug)]
pub struct EndTransaction {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer.
    pub producer: Producer,
    /// Commit or abort.
    pub end: EndTxn,
    /// The version by which the client runs the transaction.
    pub version: TransactionVersion,
}

/// Which transactional ids to list. An empty filter passes all.
#[derive(Clone, Debug, Default)]
pub struct ListTransactions {
    /// States.
    pub states: Option<Vec<super::State>>,
    /// Producer ids.
    pub producers: Vec<ProducerId>,
    /// Only transactions that began longer ago.
    pub older_than: Option<Span>,
}
