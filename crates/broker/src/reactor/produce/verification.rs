//! Produce requests that wait before their records are appended: those with the first records of a transaction in a
//! partition, until the transaction coordinator has verified the transaction (KIP-890), those with schemas that this node
//! does not know, and those whose batches a job validates.
//!
//! Later Produce requests of the same connection wait behind them, so that a producer's batches stay in order.

use super::append::{resume as resume_produce, resume_after_dead_letters as continue_produce};
use super::schema_checks::SchemaVerdicts;
use crate::node::request::{ConnId, RawRequest};
use crate::owner::effects::Effects;
use crate::owner::mail::{AddOrVerify, PartitionsToAdd, TransactionsMail};
use crate::reactor::Reactor;
use base::{Now, PartitionIndex, TopicId};
use coordinator::Producer;
use coordinator::transaction::TransactionalId;
use replica::VerificationGuard;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wire::ErrorCode;

/// A partition that has no records of the transaction yet.
#[derive(Debug)]
pub(crate) struct UnverifiedPartition {
    pub(crate) topic: TopicId,
    pub(crate) name: Arc<str>,
    pub(crate) index: i32,
    pub(crate) guard: VerificationGuard,
}

/// What is to be verified before a request can be carried out.
#[derive(Debug)]
pub(crate) struct Unverified {
    pub(crate) id: TransactionalId,
    pub(crate) producer: Producer,
    pub(crate) what: AddOrVerify,
    pub(crate) partitions: Vec<UnverifiedPartition>,
    /// The result of the checks against schemas.
    pub(crate) verdicts: SchemaVerdicts,
}

/// The result of the verification for each partition.
pub(crate) type VerificationResults = BTreeMap<(TopicId, i32), (VerificationGuard, ErrorCode)>;

#[derive(Debug)]
struct Waiting {
    ticket: u64,
    raw: RawRequest,
    /// The partitions to verify. Empty for a request that waits for schemas.
    partitions: Vec<UnverifiedPartition>,
    verdicts: SchemaVerdicts,
    /// Requests that came later, in order.
    later: VecDeque<RawRequest>,
}

/// Requests that wait: one for each connection, and those behind it.
#[derive(Debug, Default)]
pub(crate) struct AwaitingVerification {
    waiting: BTreeMap<ConnId, Waiting>,
    /// By ticket.
    connections: BTreeMap<u64, ConnId>,
    last: u64,
}

impl AwaitingVerification {
    /// Keeps a request until its batches are validated, its schemas are looked up or its dead letters are stored. Returns its number.
    pub(in crate::reactor) fn keep(&mut self, raw: RawRequest, verdicts: SchemaVerdicts) -> u64 {
        self.last += 1;
        let (ticket, conn) = (self.last, raw.token.conn);
        self.connections.insert(ticket, conn);
        self.waiting
            .insert(conn, Waiting { ticket, raw, partitions: Vec::new(), verdicts, later: VecDeque::new() });
        ticket
    }

    pub(in crate::reactor) fn request(&mut self, ticket: u64) -> Option<&mut RawRequest> {
        self.waiting.get_mut(self.connections.get(&ticket)?).map(|waiting| &mut waiting.raw)
    }

    pub(in crate::reactor) fn closed(&mut self, conn: ConnId) {
        if let Some(waiting) = self.waiting.remove(&conn) {
            self.connections.remove(&waiting.ticket);
        }
    }
}

impl Reactor {
    /// Returns the request if its connection has none that waits; otherwise it is carried out after that one.
    pub(crate) fn unless_verifying(&mut self, raw: RawRequest) -> Option<RawRequest> {
        match self.verifying.waiting.get_mut(&raw.token.conn) {
            Some(waiting) => {
                waiting.later.push_back(raw);
                None
            }
            None => Some(raw),
        }
    }

    /// Has a transaction verified, and carries the request out after that.
    pub(crate) fn verify_transaction(&mut self, raw: RawRequest, first: Unverified, fx: &mut Effects) {
        let Unverified { id, producer, what, partitions, verdicts } = first;
        self.verifying.last += 1;
        let (ticket, conn) = (self.verifying.last, raw.token.conn);
        let names = partitions.iter().map(|it| ((&*it.name).into(), PartitionIndex(it.index))).collect();
        self.verifying.connections.insert(ticket, conn);
        self.verifying
            .waiting
            .insert(conn, Waiting { ticket, raw, partitions, verdicts, later: VecDeque::new() });
        let to_add = PartitionsToAdd { from: self.owner(), ticket, id, producer, partitions: names, what };
        fx.send(TransactionsMail::AddPartitions(to_add));
    }

    /// Handles a request again whose batches were validated, or whose schemas were looked up.
    pub(in crate::reactor) fn handle_again(&mut self, ticket: u64, now: Now, fx: &mut Effects) {
        let Some(conn) = self.verifying.connections.remove(&ticket) else { return };
        let Some(Waiting { raw, later, .. }) = self.verifying.waiting.remove(&conn) else { return };
        for raw in core::iter::once(raw).chain(later) {
            self.run_again(now, raw, false, fx);
        }
    }

    /// The dead letters of a request are stored, or could not be.
    pub(in crate::reactor) fn dead_letters_written(
        &mut self,
        ticket: u64,
        is_written: bool,
        now: Now,
        fx: &mut Effects,
    ) {
        let Some(conn) = self.verifying.connections.remove(&ticket) else { return };
        let Some(Waiting { raw, verdicts, later, .. }) = self.verifying.waiting.remove(&conn) else { return };
        if let Err(malformed) = continue_produce(self, raw, (verdicts, is_written), now, fx) {
            return self.reject(conn, "Produce", &malformed, fx);
        }
        for raw in later {
            self.run_again(now, raw, false, fx);
        }
    }

    /// The transaction was verified, or refused.
    pub(in crate::reactor) fn partitions_added(
        &mut self,
        ticket: u64,
        codes: &[ErrorCode],
        now: Now,
        fx: &mut Effects,
    ) {
        let Some(conn) = self.verifying.connections.remove(&ticket) else { return };
        let Some(Waiting { raw, partitions, verdicts, later, .. }) = self.verifying.waiting.remove(&conn)
        else {
            return;
        };
        let response =
            |(it, code): (UnverifiedPartition, &ErrorCode)| ((it.topic, it.index), (it.guard, *code));
        let responses: VerificationResults = partitions.into_iter().zip(codes).map(response).collect();
        if let Err(malformed) = resume_produce(self, raw, (&responses, verdicts), now, fx) {
            return self.reject(conn, "Produce", &malformed, fx);
        }
        for raw in later {
            self.run_again(now, raw, false, fx);
        }
    }
}
