//! The other members of the metadata quorum, and the links to them.

use super::Metadata;
use super::forwarding::{Payload, Requester};
use super::polls::Polls;
use crate::node::identity::{Address, Identity};
use crate::owner::effects::{Effects, Input, LinkFailure};
use crate::owner::mail::Change;
use crate::peer::{KnownNodes, LinkEvent, Links, PeerIdentity};
use base::{BrokerId, Instant, Now, Rng, Span, hit};
use bytes::Bytes;
use cluster::Image;
use cluster::config::QuorumConfig;
use cluster::controller::Command;
use quorum::{RaftId, Role};
use std::collections::{BTreeMap, BTreeSet};
use wire::peer_quorum::PeerQuorumRequest;

/// A tick of the quorum: an election timeout is ten to twenty of them.
const TICK: Span = Span::from_millis(50);
/// How long there is no leader before hellos are sent again, and the interval after that.
const LEADERLESS_MAX: Span = Span::from_secs(2);

/// A link besides those that carry the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    /// This broker fetches Raft messages from a voter.
    Poll(BrokerId),
    /// This broker tries the listener of another one.
    Probe(BrokerId),
    /// This member fetches a snapshot from another one.
    Snapshot(BrokerId),
}

/// The other members and their links.
#[derive(Debug)]
pub(super) struct Peers {
    pub(super) links: Links<BrokerId>,
    pub(super) side_links: Links<Side>,
    pub(super) polls: Polls,
    pub(super) nodes: KnownNodes,
    own: BrokerId,
    /// The latest identity of each node whose id another member has, as far as is known here: a foreign node, or the
    /// same node with a new disk.
    duplicates: BTreeMap<BrokerId, Identity>,
    next_tick: Instant,
    /// When hellos are sent again if there is no leader until then.
    next_hello: Option<Instant>,
}

impl Peers {
    pub(super) fn new(identity: Identity, config: &QuorumConfig, image: &Image, rng: Rng) -> Self {
        let mut nodes = KnownNodes::new(config);
        let own = identity.node;
        nodes.add(&identity);
        let all: Vec<_> = image.brokers().map(|broker| broker.id).collect();
        nodes.add_registered(image, &all);
        Self {
            side_links: Links::second(identity.clone(), rng.clone().fork(2)),
            polls: Polls::default(),
            links: Links::new(identity, rng),
            nodes,
            own,
            duplicates: BTreeMap::new(),
            next_tick: Instant::ZERO,
            next_hello: None,
        }
    }

    /// Sends Raft messages. Lost messages are repeated by Raft.
    pub(super) fn send(&mut self, messages: Vec<(RaftId, Bytes)>, fx: &mut Effects) {
        for (to, message) in messages {
            let Some(node) = self.nodes.node(to) else { continue };
            let request = PeerQuorumRequest { message, ..PeerQuorumRequest::default() };
            if self.links.send_one_way(node, &request, fx).is_none() {
                self.polls.push(node, request.message);
            }
        }
    }

    fn want(&mut self, node: BrokerId, fx: &mut Effects) {
        if node != self.own
            && let Some(address) = self.nodes.address(node).cloned()
        {
            self.links.ensure(node, &address, fx);
        }
    }
}

impl Metadata {
    /// Passes ticks to the Raft member. After a pause of the process there is only one tick: messages of the others may
    /// wait unread.
    pub(super) fn tick_quorum(&mut self, now: Now, fx: &mut Effects) {
        if self.quorum.is_alone() {
            return;
        }
        if self.peers.next_tick <= now.mono {
            self.peers.next_tick = now.mono + TICK;
            self.quorum.tick();
        }
        fx.wake(self.peers.next_tick);
    }

    /// Opens a link to the leader if there is none. The leader may have become a member, with a new disk, after the
    /// latest metadata here.
    pub(super) fn link_to_leader(&mut self, fx: &mut Effects) {
        if let Some(leader) = self.quorum.leader().filter(|leader| self.peers.nodes.node(*leader).is_none()) {
            let duplicate =
                self.peers.duplicates.values().find(|peer| RaftId::of(peer.directory) == leader).cloned();
            duplicate.into_iter().for_each(|peer| self.peers.nodes.add(&peer));
        }
        if self.controller_node().is_some_and(|node| !self.peers.links.contains(node)) {
            hit!(leader_is_no_member_yet);
            self.update_links(fx);
        }
    }

    /// Sends hellos again while there is no leader. A node that has just joined is known to others only by its hello,
    /// which they forget when they lose power; the open link does not show that.
    pub(super) fn send_hello_without_leader(&mut self, now: Now, fx: &mut Effects) {
        if self.quorum.leader().is_some() || self.quorum.is_alone() {
            self.peers.next_hello = None;
            return;
        }
        let due = *self.peers.next_hello.get_or_insert(now.mono + LEADERLESS_MAX);
        if due <= now.mono {
            self.peers.next_hello = Some(now.mono + LEADERLESS_MAX);
            self.peers.links.send_hellos(now.mono, fx);
        }
    }

    /// The leader of the quorum, if it is another node and known.
    pub(super) fn controller_node(&self) -> Option<BrokerId> {
        self.peers.nodes.node(self.quorum.leader()?).filter(|node| *node != self.peers.own)
    }

    /// The controller's address, for nodes that ask another one.
    pub(super) fn controller_address(&self) -> Option<(BrokerId, Address)> {
        let node = self.controller_node()?;
        Some((node, self.peers.nodes.address(node)?.clone()))
    }

    /// Updates the links: the leader has links to all members; other members to the voters and to the leader.
    pub(super) fn update_links(&mut self, fx: &mut Effects) {
        let membership = self.quorum.membership();
        let leads = self.quorum.role() == Role::Leader;
        let voters = membership.voters.iter().chain(&membership.outgoing);
        let members: BTreeSet<RaftId> =
            if leads { membership.members().collect() } else { voters.copied().collect() };
        let nodes = &self.peers.nodes;
        let mut wanted: BTreeSet<BrokerId> =
            members.iter().filter_map(|member| nodes.node(*member)).collect();
        if wanted.len() < members.len() || members.is_empty() {
            // Some members are unknown: every known address is tried, and the nodes there identify themselves.
            wanted.extend(nodes.known());
        }
        wanted.extend(self.controller_node());
        wanted.retain(|node| self.can_link_to(*node));
        if self.node.config.peers.polls {
            let is_voter = |node: &&BrokerId| !KnownNodes::is_placeholder(**node) && **node != self.peers.own;
            self.update_polls(&wanted.iter().filter(is_voter).copied().collect(), fx);
        }
        for gone in self.peers.links.targets().filter(|node| !wanted.contains(node)).collect::<Vec<_>>() {
            self.peers.links.close(gone, fx);
            self.fetch_failed_from(gone, fx);
        }
        for node in wanted {
            self.peers.want(node, fx);
        }
    }

    /// False for a broker whose listener has other security than that of the controllers.
    fn can_link_to(&self, node: BrokerId) -> bool {
        let peers = &self.node.config.peers;
        let is_like_this =
            self.committed.broker(node).is_some_and(|broker| broker.peer_listener == peers.own.listener);
        !self.peers.polls.only_polls(node) && (peers.takes_quorum_links() || !is_like_this)
    }

    /// Passes an input to the links that it belongs to.
    pub(super) fn link_input(&mut self, now: Now, input: &Input, fx: &mut Effects) {
        if let Some(event) = self.peers.links.handle(now.mono, input, fx) {
            self.link_event(now, event, fx);
        }
        self.probe_input(now, input, fx);
        let event = self.peers.side_links.handle(now.mono, input, fx);
        event.into_iter().for_each(|event| self.side_event(now, event, fx));
    }

    /// Opens links again, and closes those that do not respond.
    pub(super) fn tick_links(&mut self, now: Now, fx: &mut Effects) {
        for event in self.peers.links.tick(now.mono, fx) {
            self.link_event(now, event, fx);
        }
        for event in self.peers.side_links.tick(now.mono, fx) {
            self.side_event(now, event, fx);
        }
        self.expire_polls(now, fx);
    }

    fn side_event(&mut self, now: Now, event: LinkEvent<Side>, fx: &mut Effects) {
        let (LinkEvent::Up { to, .. } | LinkEvent::Down { to, .. } | LinkEvent::Response { to, .. }) = event;
        match (to, &event) {
            (Side::Poll(node), _) => self.poll_event(now, node, event, fx),
            (Side::Probe(node), LinkEvent::Up { peer, .. }) if peer.node != node => {
                let _down = self.peers.side_links.reconnect(now.mono, to, fx);
            }
            (Side::Probe(_), _) => {}
            (Side::Snapshot(node), _) => self.fetch_event(now, node, event, fx),
        }
    }

    /// A node has identified itself on a connection that it opened. If it is not a member and uses the id of one, it
    /// does not replace that member's address.
    pub(super) fn peer_hello(&mut self, peer: &Identity, fx: &mut Effects) {
        let membership = self.quorum.membership();
        let is_member = membership.contains(RaftId::of(peer.directory));
        if !is_member && membership.members().any(|id| self.peers.nodes.node(id) == Some(peer.node)) {
            hit!(hello_with_a_used_id);
            self.peers.duplicates.insert(peer.node, peer.clone());
            return;
        }
        self.peers.nodes.add(peer);
        if is_member {
            self.update_links(fx);
        }
    }

    /// Handles an event of a link.
    pub(super) fn link_event(&mut self, now: Now, event: LinkEvent<BrokerId>, fx: &mut Effects) {
        match event {
            LinkEvent::Up { to, peer: PeerIdentity { node, directory, .. } }
                if node == to || KnownNodes::is_placeholder(to) =>
            {
                if self.departures.reconnected(node) {
                    self.hand_over(Change::Departures, fx);
                }
                if KnownNodes::is_placeholder(to) {
                    hit!(bootstrap_server_identified);
                    self.peers.nodes.identify(to, node);
                }
                self.peers.nodes.add_directory(node, directory);
                // Requests over the link to its earlier address will have no response.
                self.link_gone(now, to, fx);
                self.update_links(fx);
            }
            LinkEvent::Up { to, .. } => {
                // Another node has this address now.
                hit!(other_node_at_address);
                let _down = self.peers.links.reconnect(now.mono, to, fx);
            }
            LinkEvent::Down { to, reason, was_up } => {
                if was_up {
                    self.forget_poller(to, fx);
                    self.link_lost(now, to, fx);
                }
                // A broker that polls may advertise an address that only its clients can use.
                if reason == LinkFailure::Refused && !self.peers.polls.is_polling(to) {
                    self.process_ended(now, to, fx);
                }
            }
            LinkEvent::Response { number, version, body, .. } => {
                self.controller_response(now, number, version, body, fx);
            }
        }
    }

    fn link_lost(&mut self, now: Now, to: BrokerId, fx: &mut Effects) {
        if self.committed.serves(to) {
            self.departures.disconnected(to, now.mono);
            self.hand_over(Change::Departures, fx);
        }
        self.link_gone(now, to, fx);
    }

    fn link_gone(&mut self, now: Now, to: BrokerId, fx: &mut Effects) {
        self.fetch_failed_from(to, fx);
        self.link_to_controller_lost(now, to, fx);
    }

    /// The connection to a node was refused, so its process has ended: there is no need to wait for a timeout.
    fn process_ended(&mut self, now: Now, node: BrokerId, fx: &mut Effects) {
        if let Some(leader) = self.quorum.leader()
            && self.peers.nodes.node(leader) == Some(node)
        {
            self.quorum.leader_failed(leader);
        }
        if self.controller.speculative.as_ref().is_some_and(|image| image.serves(node)) {
            hit!(ended_process_fenced);
            self.submit(now, Requester::Controller, Payload::Command(Command::FenceBroker { id: node }), fx);
        }
    }
}
