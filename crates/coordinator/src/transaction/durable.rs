//! The state that the log describes: the newest record of each transactional id.

use super::TransactionalId;
use super::record::Record;
use super::state::Transaction;
use alloc::collections::BTreeMap;

/// The transactional ids of one partition of `__transaction_state`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durable {
    transactions: BTreeMap<TransactionalId, Transaction>,
}

impl Durable {
    /// One transactional id.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Transaction> {
        self.transactions.get(id)
    }

    /// All transactional ids, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&TransactionalId, &Transaction)> {
        self.transactions.iter()
    }

    /// All transactional ids from `first` on, in order.
    pub(super) fn iter_from(
        &self,
        first: &TransactionalId,
    ) -> impl Iterator<Item = (&TransactionalId, &Transaction)> {
        self.transactions.range(first.clone()..)
    }

    /// Applies a record.
    pub(super) fn replay(&mut self, record: &Record) {
        match &record.transaction {
            Some(transaction) => drop(self.transactions.insert(record.id.clone(), transaction.clone())),
            None => drop(self.transactions.remove(&record.id)),
        }
    }
}
