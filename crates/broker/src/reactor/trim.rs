//! DeleteRecords requests that wait until the in-sync replicas have deleted the records.

use super::Reactor;
use crate::job::Trimmed;
use crate::node::request::RawRequest;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::StorageMail;
use crate::protocol::delete_records::{
    response as delete_records_response, timeout as delete_records_timeout,
};
use base::{EndOffset, Instant, Now, hit};
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;

/// A DeleteRecords request that waits, and the new log start offsets of its partitions.
#[derive(Debug)]
struct DelayedDeleteRecords {
    raw: RawRequest,
    outcomes: Vec<Result<EndOffset, ErrorCode>>,
    /// The partitions that the response waits for, by their position.
    waits: BTreeSet<usize>,
    deadline: Instant,
}

/// The delayed DeleteRecords requests, by ticket. Bounded by the requests in flight.
#[derive(Debug, Default)]
pub(super) struct DeleteRecordsPurgatory {
    waiting: BTreeMap<u64, DelayedDeleteRecords>,
}

impl DeleteRecordsPurgatory {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.waiting.values().map(|waiting| waiting.deadline).min()
    }
}

impl Reactor {
    /// The leader's log start offsets have been advanced.
    pub(super) fn trimmed(&mut self, now: Now, raw: RawRequest, trimmed: Vec<Trimmed>, fx: &mut Effects) {
        if self.shared.directories.has_deleted_files() {
            fx.send(StorageMail::MaintenanceDue);
        }
        let ticket = self.produces.next_ticket();
        let (mut outcomes, mut waits) = (Vec::new(), BTreeSet::new());
        for (place, trimmed) in trimmed.into_iter().enumerate() {
            outcomes.push(trimmed.and_then(|(replica, start)| {
                // Notifies readers and followers, which then do the same.
                fx.with_replica(|fx| replica.notify_readers(fx));
                if replica.is_tiered() {
                    fx.send(StorageMail::Tier(replica.clone()));
                }
                let part = u32::try_from(place).unwrap_or(u32::MAX);
                let waiter = self.owner().waiter(ticket, part);
                if !replica.is_deleted_everywhere_or_wait(start, waiter)? {
                    waits.insert(place);
                }
                Ok(start)
            }));
        }
        let deadline = now.mono + delete_records_timeout(&raw);
        let waiting = DelayedDeleteRecords { raw, outcomes, waits, deadline };
        if waiting.waits.is_empty() {
            return self.answer_delete_records(waiting, fx);
        }
        self.delete_records.waiting.insert(ticket, waiting);
    }

    /// The in-sync replicas of a partition have deleted the records, or this node is not its leader any more.
    pub(super) fn trim_committed(&mut self, ticket: u64, part: u32, is_committed: bool, fx: &mut Effects) {
        let Some(waiting) = self.delete_records.waiting.get_mut(&ticket) else { return };
        let place = part as usize;
        if waiting.waits.remove(&place) && !is_committed {
            waiting.outcomes[place] = Err(ErrorCode::NotLeaderOrFollower);
        }
        if waiting.waits.is_empty()
            && let Some(waiting) = self.delete_records.waiting.remove(&ticket)
        {
            self.answer_delete_records(waiting, fx);
        }
    }

    /// Answers the requests whose time is over: the records are deleted here, but perhaps not on all replicas.
    pub(super) fn expire_delete_records(&mut self, now: Now, fx: &mut Effects) {
        let is_over = |waiting: &DelayedDeleteRecords| waiting.deadline <= now.mono;
        let over = self.delete_records.waiting.iter().filter(|(_, waiting)| is_over(waiting));
        for ticket in over.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
            hit!(deletion_timed_out);
            let Some(mut waiting) = self.delete_records.waiting.remove(&ticket) else { continue };
            for place in &waiting.waits {
                waiting.outcomes[*place] = Err(ErrorCode::RequestTimedOut);
            }
            self.answer_delete_records(waiting, fx);
        }
    }

    fn answer_delete_records(&mut self, waiting: DelayedDeleteRecords, fx: &mut Effects) {
        match delete_records_response(&self.view, &waiting.raw, waiting.outcomes) {
            Ok(response) => self.complete(waiting.raw.token, response, fx),
            Err(error) => {
                fx.log(Level::Error, format!("a DeleteRecords response cannot be encoded: {error:?}"))
            }
        }
    }
}

#[cfg(test)]
mod tests;
