//! Answers ListOffsets: at once, or by a job if it searches by timestamp. The job is repeated while it waits for the store.

use super::Reactor;
use crate::job::{Job, Search};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::effects::Effects;
use crate::owner::mail::StorageMail;
use crate::protocol::list_offsets::{ListOffsets, MAX_TIMESTAMP, awaits_store, look_up_all};
use crate::protocol::{Malformed, encode};
use base::{Instant, Now, Span};
use cluster::config::TierUpkeep;
use std::collections::BTreeMap;
use wire::list_offsets::ListOffsetsRequest;

const PAUSE_MIN: Span = Span::from_millis(5);
const PAUSE_MAX: Span = Span::from_millis(250);

/// The searches that wait for downloads, by the time of their next attempt. Bounded by the requests in flight.
#[derive(Debug, Default)]
pub(super) struct Searches(BTreeMap<(Instant, u64), Box<Search>>);

impl Searches {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.first_key_value().map(|((at, _), _)| *at)
    }

    pub(super) fn repeat_due(&mut self, now: Now, fx: &mut Effects) {
        while let Some(first) = self.0.first_entry().filter(|first| first.key().0 <= now.mono) {
            fx.jobs.push(Job::Search(first.remove()));
        }
    }
}

impl Reactor {
    /// Responds with the offsets that are readable now.
    pub(super) fn list_offsets(
        &mut self,
        raw: RawRequest,
        request: ListOffsetsRequest,
        fx: &mut Effects,
    ) -> Result<(), Malformed> {
        let parts = || request.topics.iter().flat_map(|topic| &topic.partitions);
        if parts().any(|part| part.timestamp >= 0 || part.timestamp == MAX_TIMESTAMP) {
            let (raw, view) = (raw.without_body(), self.view.clone());
            fx.jobs.push(Job::Search(Box::new(Search {
                raw,
                view,
                request,
                look_up: look_up_all,
                found: None,
                began: self.now,
            })));
            return Ok(());
        }
        let response = encode::<ListOffsets>(&raw, look_up_all(&self.view, &raw, &request, None))?;
        self.complete(raw.token, EncodedFrame::bytes(response), fx);
        Ok(())
    }

    /// After the timeout, the partitions that still wait get REQUEST_TIMED_OUT.
    pub(super) fn searched(&mut self, search: Box<Search>, fx: &mut Effects) {
        let waited = self.now.since(search.began);
        let timeout = || match search.request.timeout_ms {
            own @ 1.. => Span::from_wire_millis(own.into()),
            _ => self.view.with_layers(TierUpkeep::resolve).list_offsets_timeout,
        };
        if search.found.as_ref().is_some_and(awaits_store)
            && waited < timeout()
            && self.connections.contains_key(&search.raw.token.conn)
        {
            let pause = Span::from_nanos(waited.as_nanos() / 8).clamp(PAUSE_MIN, PAUSE_MAX);
            self.searches.0.insert((self.now + pause, self.produces.next_ticket()), search);
            return fx.send(StorageMail::MaintenanceDue);
        }
        let Search { raw, found, .. } = *search;
        fx.respond(
            raw.token,
            encode::<ListOffsets>(&raw, found.unwrap_or_default()).map(EncodedFrame::bytes),
        );
    }
}
