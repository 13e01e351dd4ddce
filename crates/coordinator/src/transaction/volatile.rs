//! State that may be lost at any time: deadlines of open transactions, a spare producer id.

use super::TransactionalId;
use super::config::TransactionConfig;
use super::durable::Durable;
use super::event::Event;
use super::record::Record;
use super::state::{State, Transaction};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use base::{Instant, Now, ProducerEpoch, ProducerId, Span};

/// The state of a shard that is not in the log. The first command fills a new one from the log.
#[derive(Debug, Default)]
pub struct Volatile {
    pub(super) config: TransactionConfig,
    is_loaded: bool,
    /// The producer id that the next transactional id gets.
    spare: Option<ProducerId>,
    /// When each open transaction is aborted.
    deadlines: BTreeMap<TransactionalId, Instant>,
    /// The same, in the order of time.
    due: BTreeSet<(Instant, TransactionalId)>,
    /// The epoch before the current one, if the same producer had it: a retry with it gets the answer again (KIP-360). It is
    /// not in the log, as in Kafka, so a retry that spans a change of the coordinator is refused.
    pub(super) last_epochs: BTreeMap<TransactionalId, ProducerEpoch>,
    /// Where expiry continues if one decision could not finish it.
    pub(super) expire_from: Option<TransactionalId>,
    pub(super) events: Vec<Event>,
}

impl Volatile {
    /// Puts other settings in force. Running deadlines stay as they are.
    pub fn set_config(&mut self, config: TransactionConfig) {
        self.config = config;
    }

    /// Takes the events of the last decision.
    pub fn take_events(&mut self) -> Vec<Event> {
        core::mem::take(&mut self.events)
    }

    /// Asks `next` for a producer id unless there is a spare one.
    pub fn provide_producer_id(&mut self, next: impl FnOnce() -> Option<ProducerId>) {
        if self.spare.is_none() {
            self.spare = next();
        }
    }

    /// Takes the spare producer id.
    pub(super) const fn take_producer_id(&mut self) -> Option<ProducerId> {
        self.spare.take()
    }

    /// True once: for the first command after a load.
    pub(super) const fn must_load(&mut self) -> bool {
        !core::mem::replace(&mut self.is_loaded, true)
    }

    /// Sets the deadline of a transaction that was open when the log was loaded. The time that it has left follows from the
    /// wall clock; if that clock was changed, the transaction has at most its whole timeout.
    pub(super) fn resume(&mut self, id: &TransactionalId, transaction: &Transaction, now: Now) {
        let elapsed = now.wall.since(transaction.started_at).min(transaction.timeout);
        let left = Span::from_nanos(transaction.timeout.as_nanos() - elapsed.as_nanos());
        self.set_deadline(id, Some(now.mono + left));
    }

    /// Keeps the deadlines in line with a record that was just decided.
    pub(super) fn note(&mut self, hard: &Durable, record: &Record, now: Now) {
        let is_open = |transaction: &Transaction| transaction.state == State::Ongoing;
        let opens = record.transaction.as_ref().filter(|transaction| is_open(transaction));
        match opens {
            // An open transaction keeps the deadline that it has.
            Some(_) if hard.get(record.id.as_str()).is_some_and(is_open) => {}
            Some(transaction) => self.set_deadline(&record.id, Some(now.mono + transaction.timeout)),
            None => self.set_deadline(&record.id, None),
        }
        if record.transaction.is_none() {
            self.last_epochs.remove(&record.id);
        }
    }

    fn set_deadline(&mut self, id: &TransactionalId, at: Option<Instant>) {
        let before = match at {
            Some(at) => self.deadlines.insert(id.clone(), at),
            None => self.deadlines.remove(id),
        };
        if let Some(before) = before {
            self.due.remove(&(before, id.clone()));
        }
        self.due.extend(at.map(|at| (at, id.clone())));
    }

    /// The transactions whose time is over.
    pub(super) fn overdue(&self, now: Instant) -> Vec<TransactionalId> {
        let due = self.due.iter().take_while(|(at, _)| *at <= now);
        due.map(|(_, id)| id.clone()).collect()
    }

    /// Tries again later to abort a transaction.
    pub(super) fn postpone(&mut self, id: &TransactionalId, until: Instant) {
        self.set_deadline(id, Some(until));
    }

    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }
}
