//! Raft messages for brokers without a controller listener (`docs/internals/design/cluster.md`).
//!
//! Kafka's controllers never connect to brokers, so their files may have neither the address nor the credentials for it. Such a broker
//! keeps a request waiting at each voter, on a link of its own. The leader uses that whenever it has no link to the broker.

use super::Metadata;
use super::peers::Side;
use crate::node::request::RawRequest;
use crate::owner::effects::Effects;
use crate::peer::LinkEvent;
use crate::protocol::peer_poll::response as poll_response;
use base::{BrokerId, Instant, Now, Span};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use wire::Message as _;
use wire::peer_poll::{PeerPollRequest, PeerPollResponse};

/// How long a request waits for messages.
const HOLD_MAX: Span = Span::from_millis(500);
/// A broker that has sent no request for this long after a response does not poll any more.
const SILENCE_MAX: Span = Span::from_secs(1);
/// A link whose request has no response for this long is opened again.
const RESPONSE_TIMEOUT: Span = Span::from_secs(3);
/// The bytes that wait for one broker, besides the last message. Raft repeats what is dropped.
const QUEUED_BYTES_MAX: usize = 8 << 20;

/// Both sides of polling.
#[derive(Debug, Default)]
pub(super) struct Polls {
    /// The brokers that poll this node.
    pollers: BTreeMap<BrokerId, Poller>,
    /// When the requests of this node are overdue, by voter.
    deadlines: BTreeMap<BrokerId, Instant>,
}

#[derive(Debug)]
struct Poller {
    waiting: Option<RawRequest>,
    /// When the request arrived, or the last response was sent.
    since: Instant,
    takes_links: bool,
    queue: Vec<Bytes>,
    queued_bytes: usize,
}

impl Polls {
    /// Keeps a message for a broker, if it polls.
    pub(super) fn push(&mut self, to: BrokerId, message: Bytes) {
        if let Some(poller) =
            self.pollers.get_mut(&to).filter(|poller| poller.queued_bytes < QUEUED_BYTES_MAX)
        {
            poller.queued_bytes += message.len();
            poller.queue.push(message);
        }
    }

    /// True for a broker that has polled lately, and so is running.
    pub(super) fn is_polling(&self, node: BrokerId) -> bool {
        self.pollers.contains_key(&node)
    }

    /// True for a broker that polls, and that this node cannot connect to.
    pub(super) fn only_polls(&self, node: BrokerId) -> bool {
        self.pollers.get(&node).is_some_and(|poller| !poller.takes_links)
    }
}

/// The side of a voter.
impl Metadata {
    pub(crate) fn hold_poll(&mut self, now: Now, raw: RawRequest, takes_links: bool, fx: &mut Effects) {
        let Some(node) = raw.caller.node else {
            return self.respond(&raw, poll_response(&raw, Vec::new()), fx);
        };
        let earlier = self.forget_poller(node, fx);
        let is_new = earlier.is_none();
        let queue = earlier.unwrap_or_default();
        let queued_bytes = queue.iter().map(Bytes::len).sum();
        let poller = Poller { waiting: Some(raw), since: now.mono, takes_links, queue, queued_bytes };
        self.peers.polls.pollers.insert(node, poller);
        if is_new {
            self.update_links(fx);
        }
    }

    /// Returns the messages that the broker has not fetched.
    pub(super) fn forget_poller(&mut self, node: BrokerId, fx: &mut Effects) -> Option<Vec<Bytes>> {
        let Poller { waiting, queue, .. } = self.peers.polls.pollers.remove(&node)?;
        waiting.into_iter().for_each(|raw| self.respond(&raw, poll_response(&raw, Vec::new()), fx));
        Some(queue)
    }

    /// Responds to the requests that have messages or have waited long enough.
    pub(super) fn serve_polls(&mut self, now: Now, fx: &mut Effects) {
        let mut due = Vec::new();
        let count = self.peers.polls.pollers.len();
        self.peers.polls.pollers.retain(|_, poller| {
            let is_due = !poller.queue.is_empty() || poller.since + HOLD_MAX <= now.mono;
            if let Some(raw) = poller.waiting.take_if(|_| is_due) {
                due.push((raw, std::mem::take(&mut poller.queue)));
                (poller.since, poller.queued_bytes) = (now.mono, 0);
            }
            let until = poller.since + if poller.waiting.is_some() { HOLD_MAX } else { SILENCE_MAX };
            if until > now.mono {
                fx.wake(until);
            }
            until > now.mono
        });
        for (raw, messages) in due {
            self.respond(&raw, poll_response(&raw, messages), fx);
        }
        if self.peers.polls.pollers.len() < count {
            // A connection that is refused then shows that the process has ended.
            self.update_links(fx);
        }
    }
}

/// The side of a broker.
impl Metadata {
    /// Polls these nodes, and no others.
    pub(super) fn update_polls(&mut self, voters: &BTreeSet<BrokerId>, fx: &mut Effects) {
        let is_gone = |side: &Side| matches!(side, Side::Poll(node) if !voters.contains(node));
        for gone in self.peers.side_links.targets().filter(is_gone).collect::<Vec<_>>() {
            self.peers.side_links.close(gone, fx);
        }
        self.peers.polls.deadlines.retain(|node, _| voters.contains(node));
        for node in voters {
            if let Some(address) = self.peers.nodes.address(*node) {
                self.peers.side_links.ensure(Side::Poll(*node), address, fx);
            }
        }
    }

    pub(super) fn poll_event(&mut self, now: Now, node: BrokerId, event: LinkEvent<Side>, fx: &mut Effects) {
        self.peers.polls.deadlines.remove(&node);
        match event {
            LinkEvent::Down { .. } => return,
            LinkEvent::Up { .. } => {}
            LinkEvent::Response { version, mut body, .. } => {
                let messages = PeerPollResponse::decode(&mut body, version).map(|response| response.messages);
                for polled in messages.unwrap_or_default() {
                    self.step_quorum(&polled.message, fx);
                }
            }
        }
        let takes_links = self.node.config.peers.takes_quorum_links();
        let request = PeerPollRequest { takes_links, ..PeerPollRequest::default() };
        let _not_up = self.peers.side_links.send_request(Side::Poll(node), &request, fx);
        self.peers.polls.deadlines.insert(node, now.mono + RESPONSE_TIMEOUT);
    }

    /// Reconnects when a poll times out, because the connection may be half-open.
    pub(super) fn expire_polls(&mut self, now: Now, fx: &mut Effects) {
        for (node, _) in self.peers.polls.deadlines.extract_if(.., |_, at| *at <= now.mono) {
            let _down = self.peers.side_links.reconnect(now.mono, Side::Poll(node), fx);
        }
        self.peers.polls.deadlines.values().min().into_iter().for_each(|at| fx.wake(*at));
    }
}
