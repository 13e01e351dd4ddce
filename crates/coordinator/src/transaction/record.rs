//! The record of the log. [`codec`](super::codec) has its format.

use super::TransactionalId;
use super::state::Transaction;

/// The new state of a transactional id; none if it was removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The transactional id.
    pub id: TransactionalId,
    /// Its state.
    pub transaction: Option<Transaction>,
}
