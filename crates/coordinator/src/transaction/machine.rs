//! The transaction machine: it passes each command to the module that handles it.

use super::TransactionalId;
use super::command::Command;
use super::durable::Durable;
use super::record::Record;
use super::reply::{Markers, Reply};
use super::state::{State, Transaction};
use super::volatile::Volatile;
use crate::Token;
use base::{Decision, Machine, Now, hit};
use wire::record::EndTxn;

/// The transactional ids of one partition of `__transaction_state`.
#[derive(Debug)]
pub struct TransactionMachine;

impl Machine for TransactionMachine {
    type Hard = Durable;
    type Soft = Volatile;
    type Command = Command;
    type Record = Record;
    type Reply = Reply;
    type Token = Token;

    fn decide(
        hard: &Durable,
        soft: &mut Volatile,
        now: Now,
        command: Command,
    ) -> Decision<Record, Token, Reply> {
        soft.events.clear();
        let mut shard = Shard { hard, soft, now, out: Decision::default() };
        if shard.soft.must_load() {
            shard.load();
        }
        shard.handle(command);
        for record in &shard.out.records {
            shard.soft.note(hard, record, now);
        }
        shard.out.wake_at = shard.soft.wake_at();
        shard.out
    }

    fn replay(hard: &mut Durable, record: &Record) {
        hard.replay(record);
    }
}

/// The context of one command.
pub(super) struct Shard<'a> {
    pub(super) hard: &'a Durable,
    pub(super) soft: &'a mut Volatile,
    pub(super) now: Now,
    pub(super) out: Decision<Record, Token, Reply>,
}

impl Shard<'_> {
    fn handle(&mut self, command: Command) {
        match command {
            Command::Init(token, request) => {
                let result = self.init(&request);
                self.out.add_reply(token, Reply::Init(result));
            }
            Command::AddPartitions(token, request) => {
                let result = self.add_partitions(&request);
                self.out.add_reply(token, Reply::AddPartitions(result));
            }
            Command::VerifyPartitions(token, request) => {
                let results = self.verify_partitions(&request);
                self.out.add_reply(token, Reply::VerifyPartitions(results));
            }
            Command::End(token, request) => {
                let result = self.end(&request);
                self.out.add_reply(token, Reply::End(result));
            }
            Command::MarkersWritten { id, producer } => self.complete(&id, producer),
            Command::Describe(token, ids) => {
                let described = ids.into_iter().map(|id| self.describe(id)).collect();
                self.out.add_reply(token, Reply::Describe(described));
            }
            Command::List(token, filter) => {
                let listed = self.list(&filter);
                self.out.add_reply(token, Reply::List(listed));
            }
            Command::Tick => self.abort_overdue(),
            Command::Expire(token) => {
                let is_more = self.expire();
                self.out.add_reply(token, Reply::Expired { is_more });
            }
            Command::Resign => {}
        }
    }

    /// Continues with what the log says: open transactions get their deadlines, and the markers of those that were ending are
    /// written again.
    fn load(&mut self) {
        for (id, transaction) in self.hard.iter() {
            match transaction.state {
                State::Ongoing => self.soft.resume(id, transaction, self.now),
                State::PrepareCommit | State::PrepareAbort => {
                    hit!(markers_written_again);
                    self.out.replies.extend(markers(id, transaction));
                }
                State::Empty | State::CompleteCommit | State::CompleteAbort => {}
            }
        }
    }

    /// Writes the new state of a transactional id.
    pub(super) fn write(&mut self, id: &TransactionalId, transaction: Transaction) {
        self.out.record(Record { id: id.clone(), transaction: Some(transaction) });
    }

    /// Writes that a transaction ends, and asks for its markers. Without partitions it is complete at once.
    pub(super) fn prepare(&mut self, id: &TransactionalId, transaction: Transaction, end: EndTxn) {
        if transaction.partitions.is_empty() {
            return self.write(id, transaction.complete(end, self.now.wall));
        }
        self.out.replies.extend(markers(id, &transaction));
        self.write(id, transaction);
    }
}

/// The request for the markers of a transaction that is ending.
fn markers(id: &TransactionalId, transaction: &Transaction) -> Option<(Token, Reply)> {
    let Transaction { producer, partitions, version, state, .. } = transaction;
    let markers = Markers {
        id: id.clone(),
        producer: *producer,
        end: state.prepared()?,
        partitions: partitions.clone(),
        version: *version,
    };
    Some((Token::OWNER, Reply::WriteMarkers(markers)))
}
