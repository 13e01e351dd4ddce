//! Expiry of transactional ids that were not used for `transactional.id.expiration.ms`.

use super::TransactionalId;
use super::event::Event;
use super::machine::Shard;
use super::record::Record;
use super::state::{State, Transaction};
use base::hit;

/// Tombstones in one decision.
const EXPIRED_MAX: usize = 1_000;

impl Shard<'_> {
    /// Removes what has expired, up to the limit of one decision. True if there is more.
    pub(super) fn expire(&mut self) -> bool {
        let from = self.soft.expire_from.take().unwrap_or_else(|| TransactionalId::from(""));
        let (now, after) = (self.now.wall, self.soft.config.id_expiration);
        let is_idle = |transaction: &Transaction| {
            matches!(transaction.state, State::Empty | State::CompleteCommit | State::CompleteAbort)
        };
        let hard = self.hard;
        let mut expired = hard
            .iter_from(&from)
            .filter(|(_, known)| is_idle(known) && now.since(known.updated_at) >= after)
            .map(|(id, _)| id);
        for id in expired.by_ref().take(EXPIRED_MAX) {
            hit!(transactional_id_expired);
            self.out.records.push(Record { id: id.clone(), transaction: None });
        }
        self.soft.expire_from = expired.next().cloned();
        let count = self.out.records.len();
        self.soft.events.extend((count > 0).then_some(Event::Expired(count)));
        self.soft.expire_from.is_some()
    }
}
