//! Nodes that have failed lately. Metadata responses take them into account to spare clients a second without a leader.
//!
//! A client that learns of a dead leader again asks next after a second (librdkafka's interval). The response therefore
//! waits for the new leader. It also waits a few milliseconds in case the failure is not known here yet.
//!
//! librdkafka can lose the new leader if the same response no longer lists the old broker: a partition that moves away
//! from a broker while the broker is removed has no leader until the next response, a second later. A fenced broker
//! therefore stays in responses for a while.

use base::{BrokerId, Instant, Span, hit};
use std::collections::BTreeMap;

/// How long it takes until a node's failure is known here. Clients notice it as fast, and ask at once.
const DETECTION_DELAY: Span = Span::from_millis(5);
/// How long a response waits for a new leader. Most are elected in a fraction of it.
const SUCCESSOR_TIMEOUT: Span = Span::from_secs(1);
/// How long a fenced broker stays in responses. Clients that lost it have new metadata by then.
const LISTED_FOR: Span = Span::from_secs(5);

/// The nodes that have failed lately.
#[derive(Clone, Debug, Default)]
pub(crate) struct Departures {
    /// Nodes whose link was lost, and until when responses wait for new leaders of their partitions.
    disconnected: BTreeMap<BrokerId, Instant>,
    /// Fenced brokers, and until when they stay in responses.
    fenced: BTreeMap<BrokerId, Instant>,
}

impl Departures {
    /// Notes that the link to a node was lost.
    pub(crate) fn disconnected(&mut self, node: BrokerId, now: Instant) {
        self.disconnected.retain(|_, until| *until > now);
        self.disconnected.insert(node, now + SUCCESSOR_TIMEOUT);
    }

    /// Notes that there is a link to a node again. True if it was lost before.
    pub(crate) fn reconnected(&mut self, node: BrokerId) -> bool {
        self.disconnected.remove(&node).is_some()
    }

    /// Notes that a broker was unfenced or fenced.
    pub(crate) fn serves(&mut self, node: BrokerId, serves: bool, now: Instant) {
        self.fenced.retain(|_, until| *until > now);
        if serves {
            self.fenced.remove(&node);
        } else {
            hit!(fenced_broker_listed);
            self.fenced.insert(node, now + LISTED_FOR);
        }
    }

    /// Until when to wait for a new leader in place of `leader`, for a request that came at `requested_at`. `None` if
    /// there is no reason to wait.
    pub(crate) fn successor_deadline(
        &self,
        leader: BrokerId,
        requested_at: Instant,
        now: Instant,
    ) -> Option<Instant> {
        let disconnected = self.disconnected.get(&leader).copied().filter(|until| *until > now);
        if disconnected.is_some() {
            hit!(new_leader_awaited);
        }
        disconnected.or(Some(requested_at + DETECTION_DELAY).filter(|until| *until > now))
    }

    /// True if a fenced broker is still listed in responses.
    pub(crate) fn is_listed(&self, broker: BrokerId, now: Instant) -> bool {
        self.fenced.get(&broker).is_some_and(|until| *until > now)
    }
}
