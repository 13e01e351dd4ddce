//! Requests that wait for a flush, so that they include the records that `acks=1` has acknowledged.

use super::Reactor;
use crate::job::{Job, Trim};
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use base::{Instant, Now, Span};
use std::collections::BTreeMap;
use wire::list_offsets::ListOffsetsRequest;

/// After this time a request continues with the records that are readable.
const WAIT_MAX: Span = Span::from_secs(5);

/// What follows the flush.
#[derive(Debug)]
pub(crate) enum AfterFlush {
    ListOffsets(RawRequest, ListOffsetsRequest),
    DeleteRecords(Trim),
}

#[derive(Debug)]
struct Waiting {
    then: AfterFlush,
    /// The number of partitions that are not flushed yet.
    pending: u32,
    deadline: Instant,
}

/// The waiting requests by ticket, which is also the order of their deadlines. Bounded by the requests in flight.
#[derive(Debug, Default)]
pub(super) struct AwaitingFlushes(BTreeMap<u64, Waiting>);

impl AwaitingFlushes {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.first_key_value().map(|(_, waiting)| waiting.deadline)
    }
}

impl Reactor {
    /// Continues a request once `pending` partitions have reported a commit for its ticket.
    pub(crate) fn after_flushes(&mut self, ticket: u64, pending: u32, then: AfterFlush, fx: &mut Effects) {
        if pending == 0 {
            return self.continue_after_flush(then, fx);
        }
        self.awaiting_flushes.0.insert(ticket, Waiting { then, pending, deadline: self.now + WAIT_MAX });
    }

    /// A partition is flushed, or has another leader.
    pub(super) fn awaited_flush_done(&mut self, ticket: u64, fx: &mut Effects) {
        let Some(waiting) = self.awaiting_flushes.0.get_mut(&ticket) else { return };
        waiting.pending -= 1;
        if waiting.pending == 0
            && let Some(waiting) = self.awaiting_flushes.0.remove(&ticket)
        {
            self.continue_after_flush(waiting.then, fx);
        }
    }

    pub(super) fn expire_awaiting_flushes(&mut self, now: Now, fx: &mut Effects) {
        while self.awaiting_flushes.next_deadline().is_some_and(|deadline| deadline <= now.mono)
            && let Some((_, waiting)) = self.awaiting_flushes.0.pop_first()
        {
            self.continue_after_flush(waiting.then, fx);
        }
    }

    fn continue_after_flush(&mut self, then: AfterFlush, fx: &mut Effects) {
        match then {
            AfterFlush::ListOffsets(raw, request) => {
                let conn = raw.token.conn;
                if let Err(error) = self.list_offsets(raw, request, fx) {
                    self.refuse(conn, &format!("ListOffsets cannot be answered: {error:?}"), fx);
                }
            }
            AfterFlush::DeleteRecords(trim) => fx.jobs.push(Job::Trim(trim)),
        }
    }
}
