//! ListOffsets requests that wait for a flush, so that they include the records that `acks=1` has acknowledged.

use super::Reactor;
use crate::node::effects::Effects;
use crate::node::job::{Job, Search};
use crate::node::request::RawRequest;
use crate::protocol::Malformed;
use crate::protocol::list_offsets::{MAX_TIMESTAMP, respond};
use base::{Instant, Now, Span};
use std::collections::BTreeMap;
use wire::list_offsets::ListOffsetsRequest;

/// After this time a request is answered with the offsets that are readable.
const WAIT_MAX: Span = Span::from_secs(5);

#[derive(Debug)]
struct DelayedListing {
    raw: RawRequest,
    request: ListOffsetsRequest,
    /// The number of partitions that are not flushed yet.
    pending: u32,
    deadline: Instant,
}

/// The waiting requests by ticket, which is also the order of their deadlines. Bounded by the requests in flight.
#[derive(Debug, Default)]
pub(super) struct DelayedListings(BTreeMap<u64, DelayedListing>);

impl DelayedListings {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.first_key_value().map(|(_, waiting)| waiting.deadline)
    }
}

impl Reactor {
    /// Responds with the offsets that are readable now.
    pub(crate) fn list_offsets(
        &mut self,
        raw: RawRequest,
        request: ListOffsetsRequest,
        fx: &mut Effects,
    ) -> Result<(), Malformed> {
        let parts = || request.topics.iter().flat_map(|topic| &topic.partitions);
        if parts().any(|part| part.timestamp >= 0 || part.timestamp == MAX_TIMESTAMP) {
            let view = self.view.clone();
            fx.jobs.push(Job::Search(Box::new(Search { raw: raw.without_body(), view, request, respond })));
            return Ok(());
        }
        let response = respond(&self.view, &raw, request)?;
        self.complete(raw.token, response, fx);
        Ok(())
    }

    /// Keeps a request until `pending` partitions have reported a commit for its ticket.
    pub(crate) fn delay_listing(
        &mut self,
        ticket: u64,
        raw: RawRequest,
        request: ListOffsetsRequest,
        pending: u32,
    ) {
        self.listings
            .0
            .insert(ticket, DelayedListing { raw, request, pending, deadline: self.now + WAIT_MAX });
    }

    /// A partition is flushed, or has another leader.
    pub(super) fn listing_committed(&mut self, ticket: u64, fx: &mut Effects) {
        let Some(waiting) = self.listings.0.get_mut(&ticket) else { return };
        waiting.pending -= 1;
        if waiting.pending == 0
            && let Some(waiting) = self.listings.0.remove(&ticket)
        {
            self.answer_listing(waiting, fx);
        }
    }

    pub(super) fn expire_listings(&mut self, now: Now, fx: &mut Effects) {
        while self.listings.next_deadline().is_some_and(|deadline| deadline <= now.mono)
            && let Some((_, waiting)) = self.listings.0.pop_first()
        {
            self.answer_listing(waiting, fx);
        }
    }

    fn answer_listing(&mut self, waiting: DelayedListing, fx: &mut Effects) {
        let conn = waiting.raw.token.conn;
        if let Err(error) = self.list_offsets(waiting.raw, waiting.request, fx) {
            self.refuse(conn, &format!("ListOffsets cannot be answered: {error:?}"), fx);
        }
    }
}
