//! Produce requests that wait before their records are appended.
//!
//! A connection has at most one. Its later Produce requests are queued behind it, so that a producer's batches stay in order.

use super::PendingProduce;
use super::append::append_records;
use super::schema_checks::SchemaVerdicts;
use super::verification::{UnverifiedPartition, verification_results};
use crate::node::request::{ConnId, RawRequest};
use crate::owner::effects::Effects;
use crate::reactor::Reactor;
use base::Now;
use std::collections::{BTreeMap, VecDeque};
use wire::ErrorCode;

/// What a parked request waits for, and so where it continues.
#[derive(Debug)]
pub(super) enum Stage {
    /// Its turn at the limit of producer ids, the validation of its batches, or schemas. The checks then run again,
    /// because the metadata may have changed.
    Checks,
    /// The storage of its dead letters. The checks must not run again, or these would be stored twice.
    DeadLetters { verdicts: SchemaVerdicts },
    /// The transaction coordinator's response for these partitions.
    Transaction { verdicts: SchemaVerdicts, partitions: Vec<UnverifiedPartition> },
}

/// The event that ends the wait of the [`Stage`] with the same name.
#[derive(Clone, Copy, Debug)]
pub(in crate::reactor) enum Resumption<'a> {
    Checks,
    DeadLetters {
        is_written: bool,
    },
    /// With the error code of each partition.
    Transaction {
        codes: &'a [ErrorCode],
    },
}

#[derive(Debug)]
struct ParkedProduce {
    /// Identifies this wait. A request that is parked again gets a new one.
    ticket: u64,
    produce: PendingProduce,
    stage: Stage,
    /// The later Produce requests of its connection, in order.
    queue: VecDeque<RawRequest>,
}

/// The parked requests of a reactor.
#[derive(Debug, Default)]
pub(in crate::reactor) struct ParkedProduces {
    by_connection: BTreeMap<ConnId, ParkedProduce>,
    /// By ticket.
    connections: BTreeMap<u64, ConnId>,
    last_ticket: u64,
}

impl ParkedProduces {
    /// Returns the ticket for [`Reactor::resume_produce`].
    pub(super) fn park(&mut self, produce: PendingProduce, stage: Stage) -> u64 {
        self.last_ticket += 1;
        let (ticket, conn) = (self.last_ticket, produce.raw.token.conn);
        self.connections.insert(ticket, conn);
        self.by_connection.insert(conn, ParkedProduce { ticket, produce, stage, queue: VecDeque::new() });
        ticket
    }

    /// The queue behind the parked request of a connection, if it has one.
    pub(super) fn queue_of(&mut self, conn: ConnId) -> Option<&mut VecDeque<RawRequest>> {
        self.by_connection.get_mut(&conn).map(|parked| &mut parked.queue)
    }

    pub(super) fn request(&mut self, ticket: u64) -> Option<&mut RawRequest> {
        self.by_connection.get_mut(self.connections.get(&ticket)?).map(|parked| &mut parked.produce.raw)
    }

    pub(in crate::reactor) fn closed(&mut self, conn: ConnId) {
        if let Some(parked) = self.by_connection.remove(&conn) {
            self.connections.remove(&parked.ticket);
        }
    }

    fn remove(&mut self, ticket: u64) -> Option<ParkedProduce> {
        self.by_connection.remove(&self.connections.remove(&ticket)?)
    }
}

impl Reactor {
    /// Continues a parked request and then those behind it, unless their connection was closed.
    pub(in crate::reactor) fn resume_produce(
        &mut self,
        ticket: u64,
        resumption: Resumption<'_>,
        now: Now,
        fx: &mut Effects,
    ) {
        let Some(ParkedProduce { produce, stage, queue, .. }) = self.parked_produces.remove(ticket) else {
            return;
        };
        match (stage, resumption) {
            // A request of another API may have begun beside it, and wait for a leader.
            (Stage::Checks, Resumption::Checks) => match self.waits_until(&produce.raw) {
                Some(until) => self.await_leaders(produce.raw, until, false),
                None => self.check_produce(produce.raw, produce.request, now, fx),
            },
            (Stage::DeadLetters { verdicts }, Resumption::DeadLetters { is_written: true }) => {
                self.verify_and_append(produce, verdicts, now, fx);
            }
            (Stage::DeadLetters { verdicts }, Resumption::DeadLetters { is_written: false }) => {
                // The client sends the request again.
                append_records(self, produce, verdicts, Err(ErrorCode::RequestTimedOut), now, fx);
            }
            (Stage::Transaction { verdicts, partitions }, Resumption::Transaction { codes }) => {
                let results = verification_results(partitions, codes);
                append_records(self, produce, verdicts, Ok(&results), now, fx);
            }
            (stage, resumption) => unreachable!("a ticket is for one wait, but {stage:?} got {resumption:?}"),
        }
        for raw in queue {
            self.run_again(now, raw, false, fx);
        }
    }
}
