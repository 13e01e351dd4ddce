//! Requests that wait for a view with other leaders (`docs/internals/design/requests.md`).
//!
//! - Metadata waits for new leaders of partitions whose leader has failed.
//! - Requests wait for the topics that the controller has created for them.
//! - Produce, ListOffsets and the requests to coordinators wait while this node is about to lead their partitions. Later
//!   requests of the connection wait behind them.

use super::Reactor;
use crate::node::request::{ConnId, RawRequest, Token, WAIT_MAX};
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::protocol::{Access, Api};
use base::{Instant, Now, PartitionIndex, Span, Uuid};
use cluster::controller::Reply;
use cluster::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, Topic};
use std::collections::{BTreeMap, BTreeSet};
use wire::{ApiKey, ErrorCode};

/// How long a request waits in case its client has newer metadata than this node. The client may be wrong instead, so
/// this is half of the usual back-off.
const METADATA_LAG_MAX: Span = Span::from_millis(50);
/// For this long after the node has lost a leadership, clients that take it for a leader probably have older metadata.
const CLIENTS_LAG_MAX: Span = Span::from_secs(5);

/// The waiting requests. The connections keep them; bounded by the requests in flight.
#[derive(Debug, Default)]
pub(super) struct AwaitingLeaders {
    /// Deadline, token, and whether the controller has replied for the request.
    requests: BTreeSet<(Instant, Token, bool)>,
    /// Connections whose later requests wait too, with the deadline of the first one.
    blocked: BTreeMap<ConnId, Instant>,
    /// Until when partitions that this node has to lead may still be opening.
    opens_until: Option<Instant>,
    /// Until when clients are sent to the leader at once.
    redirects_until: Option<Instant>,
}

/// Why a partition that takes no requests here may do so soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Prospect {
    /// Another node may have applied a change of the metadata that makes this node the leader.
    NewerMetadata,
    /// This node is the leader, and has not opened its replica yet.
    Opening,
}

impl AwaitingLeaders {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.requests.first().map(|(until, ..)| *until)
    }

    /// Notes whether this node has gained or lost leaderships.
    pub(super) fn note_changes(&mut self, before: &View, after: &View, now: Instant) {
        for (topic, index) in &after.changes.partitions {
            let leads = |view: &View| {
                let state = view.image.topic_by_id(*topic).and_then(|topic| topic.partition(*index));
                state.map(|state| state.leader == Some(view.node.config.node_id))
            };
            match (leads(before), leads(after)) {
                (None | Some(false), Some(true)) => self.opens_until = Some(now + WAIT_MAX),
                (Some(true), Some(false)) => self.redirects_until = Some(now + CLIENTS_LAG_MAX),
                _ => {}
            }
        }
    }

    fn prospect(&self, view: &View, topic: Option<&Topic>, index: i32, now: Instant) -> Option<Prospect> {
        let (own, index) = (view.node.config.node_id, PartitionIndex(index));
        let Some((topic, state)) = topic.and_then(|topic| Some((topic, topic.partition(index)?))) else {
            return view.image.brokers().nth(1).map(|_| Prospect::NewerMetadata);
        };
        if state.leader == Some(own) {
            let is_opening = self.opens_until > Some(now) && view.replica(topic.id, index).is_none();
            return is_opening.then_some(Prospect::Opening);
        }
        (state.isr.contains(&own) && self.redirects_until <= Some(now)).then_some(Prospect::NewerMetadata)
    }
}

/// The topics that exist according to the controller's reply to their creation.
pub(super) fn existing(topics: Vec<String>, reply: &Reply) -> Box<[String]> {
    let Reply::Created(outcomes) = reply else { return Box::default() };
    let codes = outcomes.iter().map(|outcome| outcome.as_ref().err().map(|refusal| refusal.code));
    let existing = topics
        .into_iter()
        .zip(codes)
        .filter(|(_, code)| matches!(code, None | Some(ErrorCode::TopicAlreadyExists)));
    existing.map(|(name, _)| name).collect()
}

impl Reactor {
    /// Keeps a request until `until`, or a view with other leaders.
    pub(super) fn await_leaders(&mut self, raw: RawRequest, until: Instant, controller_replied: bool) {
        let token = raw.token;
        let Some(connection) = self.connections.get_mut(&token.conn) else { return };
        connection.keep(raw);
        self.awaiting_leaders.requests.insert((until, token, controller_replied));
    }

    /// Until when a request has to wait before it is handled: behind an earlier one, or for the topics that it has created.
    pub(super) fn waits_until(&self, raw: &RawRequest) -> Option<Instant> {
        if let Some(until) = self.awaiting_leaders.blocked.get(&raw.token.conn) {
            return Some(*until);
        }
        let lacks_topics = raw.checks.created.iter().any(|name| self.view.image.topic(name).is_none());
        lacks_topics.then(|| self.received_at(raw.token) + WAIT_MAX).filter(|until| *until > self.now)
    }

    /// Returns a request for partitions (topic name, topic id, index), unless it waits for this node to lead one of them.
    pub(crate) fn unless_about_to_lead<'a, A: Api>(
        &mut self,
        raw: RawRequest,
        partitions: impl Iterator<Item = (&'a str, Uuid, i32)>,
    ) -> Option<RawRequest> {
        let access = Access::of::<A>(&self.view, &raw.caller).silent();
        let prospects = partitions.filter_map(|(name, id, index)| {
            let topic = self.view.topic_of(name, id).map(|topic| &**topic);
            let prospect = self.awaiting_leaders.prospect(&self.view, topic, index, self.now)?;
            // The delay must not reveal anything about a topic to a client without permissions.
            (access.find_topic(name, id).err() != Some(ErrorCode::TopicAuthorizationFailed))
                .then_some(prospect)
        });
        let prospect = prospects.max();
        self.unless_waiting(raw, prospect)
    }

    /// Returns a request for an owner, unless it waits for this node to lead partitions of that coordinator's topic.
    pub(super) fn unless_about_to_coordinate(&mut self, owner: Owner, raw: RawRequest) -> Option<RawRequest> {
        let topics = [(Owner::Groups, OFFSETS_TOPIC), (Owner::Transactions, TRANSACTIONS_TOPIC)];
        let Some((_, name)) = topics.into_iter().find(|(of, _)| *of == owner) else { return Some(raw) };
        let (waits, view, now) = (&self.awaiting_leaders, &*self.view, self.now);
        let prospect = match view.image.topic(name) {
            // Clients send these to all brokers, without looking for a coordinator first.
            None if [ApiKey::ListGroups.code(), ApiKey::ListTransactions.code()]
                .contains(&raw.head.api_key) =>
            {
                None
            }
            None => waits.prospect(view, None, 0, now),
            Some(topic) if waits.opens_until > Some(now) => (0..)
                .take(topic.partitions.len())
                .filter_map(|index| waits.prospect(view, Some(topic), index, now))
                .find(|prospect| *prospect == Prospect::Opening),
            Some(_) => None,
        };
        self.unless_waiting(raw, prospect)
    }

    fn unless_waiting(&mut self, raw: RawRequest, prospect: Option<Prospect>) -> Option<RawRequest> {
        let Some(prospect) = prospect.filter(|_| raw.may_wait()) else { return Some(raw) };
        let received_at = self.received_at(raw.token);
        let until = match prospect {
            Prospect::NewerMetadata => received_at + METADATA_LAG_MAX,
            Prospect::Opening => {
                (received_at + WAIT_MAX).min(self.awaiting_leaders.opens_until.unwrap_or(self.now))
            }
        };
        if until <= self.now {
            return Some(raw);
        }
        self.awaiting_leaders.blocked.insert(raw.token.conn, until);
        self.await_leaders(raw, until, false);
        None
    }

    /// There is a new view: handles the requests again. They wait again if a leader is still missing.
    pub(super) fn recheck_awaiting_leaders(&mut self, now: Now, fx: &mut Effects) {
        self.awaiting_leaders.blocked.clear();
        for (_, token, controller_replied) in core::mem::take(&mut self.awaiting_leaders.requests) {
            self.run_kept(now, token, controller_replied, fx);
        }
    }

    /// Answers the requests that have waited long enough with the known leaders.
    pub(super) fn expire_awaiting_leaders(&mut self, now: Now, fx: &mut Effects) {
        while self.awaiting_leaders.next_deadline().is_some_and(|until| until <= now.mono)
            && let Some((until, token, controller_replied)) = self.awaiting_leaders.requests.pop_first()
        {
            if self.awaiting_leaders.blocked.get(&token.conn) == Some(&until) {
                self.awaiting_leaders.blocked.remove(&token.conn);
            }
            self.run_kept(now, token, controller_replied, fx);
        }
    }
}
