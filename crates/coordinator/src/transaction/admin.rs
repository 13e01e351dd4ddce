//! DescribeTransactions and ListTransactions.

use super::TransactionalId;
use super::command::ListTransactions;
use super::error::DescribeError;
use super::machine::Shard;
use super::reply::{DescribedTransaction, ListedTransaction};
use super::state::Transaction;
use alloc::vec::Vec;

impl Shard<'_> {
    pub(super) fn describe(
        &self,
        id: TransactionalId,
    ) -> Result<DescribedTransaction, (TransactionalId, DescribeError)> {
        if id.as_str().is_empty() {
            return Err((id, DescribeError::InvalidRequest));
        }
        match self.hard.get(id.as_str()) {
            Some(known) => Ok(DescribedTransaction { id, transaction: known.clone() }),
            None => Err((id, DescribeError::TransactionalIdNotFound)),
        }
    }

    pub(super) fn list(&self, filter: &ListTransactions) -> Vec<ListedTransaction> {
        let now = self.now.wall;
        let passes = |known: &Transaction| {
            filter.states.as_ref().is_none_or(|states| states.contains(&known.state))
                && (filter.producers.is_empty() || filter.producers.contains(&known.producer.id))
                && filter.older_than.is_none_or(|age| now.since(known.started_at) > age)
        };
        let listed = self.hard.iter().filter(|(_, known)| passes(known)).map(|(id, known)| {
            ListedTransaction { id: id.clone(), producer: known.producer.id, state: known.state }
        });
        listed.collect()
    }
}
