//! The transaction coordinator: transactional ids, their producers, and how their transactions end (KIP-98, KIP-890).
//!
//! One machine is one partition of `__transaction_state` and coordinates every transactional id that
//! [`shard_of`](crate::shard_of) maps to it. A transaction is a set of partitions that a producer has written to. When it
//! ends, the decision is written first; then every partition gets a marker; then the end is written.
//!
//! # State
//!
//! [`Durable`] is what the log says: one [`Transaction`] for each transactional id. [`Volatile`] holds deadlines and what
//! the runtime provides. Every command with a token is answered exactly once.
//!
//! # What the caller must do
//!
//! - Replay the records of a decision before the next command, send the replies once the records are committed, and drop
//!   the machine if an append fails.
//! - Write the markers that [`Reply::WriteMarkers`] asks for, which goes to [`Token::OWNER`](crate::Token::OWNER), for as
//!   long as this node is the coordinator, and then send [`Command::MarkersWritten`]. After a load, the first command asks
//!   again for all markers that may be missing. Markers may be written twice.
//! - Keep [`Volatile::provide_producer_id`] supplied. Without an id, requests that need one are refused and retried.
//! - Send [`Command::Tick`] at `wake_at`, and [`Command::Expire`] once in a while, and again at once while the reply says
//!   that there is more.
//!
//! # What it does not do
//!
//! It does not know protocol versions and does not check permissions. It does not know which topics exist.

mod add_partitions;
mod admin;
mod code;
pub mod codec;
mod command;
mod config;
mod durable;
mod end;
mod error;
mod event;
mod expire;
mod init;
mod machine;
mod partitions;
mod record;
mod reply;
mod state;
#[cfg(test)]
mod tests;
mod volatile;

pub use command::{AddPartitions, Command, EndTransaction, InitProducer, ListTransactions};
pub use config::TransactionConfig;
pub use durable::Durable;
pub use error::{AddPartitionsError, DescribeError, EndError, InitError, PartitionError};
pub use event::Event;
pub use machine::TransactionMachine;
pub use partitions::Partitions;
pub use record::Record;
pub use reply::{DescribedTransaction, ListedTransaction, Markers, Reply};
pub use state::{State, Transaction, TransactionVersion};
pub use volatile::Volatile;

use alloc::sync::Arc;
use core::borrow::Borrow;
use core::fmt;

/// A transactional id: the name under which a producer continues after a restart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionalId(Arc<str>);

impl TransactionalId {
    /// The id as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for TransactionalId {
    fn from(text: &str) -> Self {
        Self(Arc::from(text))
    }
}

impl Borrow<str> for TransactionalId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TransactionalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for TransactionalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}
