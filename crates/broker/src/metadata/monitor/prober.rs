//! Probes the other nodes, on links of their own, so that a probe waits for no fetch and no commit.
//!
//! A probe is a repeated PeerHello, which every release answers, with a health report in both directions. The
//! first one of a link is small. The others are padded beyond an Ethernet frame, and only they count as
//! success: a path that drops full-size packets carries heartbeats, but no records.

use crate::monitoring::health::status::StatusBoard;
use crate::node::identity::{Address, Identity};
use crate::owner::effects::{Effects, Input, LinkFailure};
use crate::peer::{LinkEvent, Links};
use base::{BrokerId, Instant, Now, Rng, Span};
use bytes::Bytes;
use cluster::health::{ProbeSize, Report};
use std::collections::BTreeMap;
use wire::Message as _;
use wire::peer_hello::{PeerHelloRequest, PeerHelloResponse};

const PROBE_EVERY: Span = Span::from_secs(2);
/// A link whose probe has no response for this long is opened again.
const TIMEOUT: Span = Span::from_secs(3);
/// A node is unreachable once its probes have failed for this long.
const UNREACHABLE_AFTER: Span = Span::from_secs(5);

/// The listener of a node that is probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Port {
    /// The quorum listener of a voter, unless it is probed for replication already.
    Quorum,
    /// The listener from which followers fetch.
    Replication,
}

pub(super) type Target = (BrokerId, Port);

#[derive(Debug)]
pub(super) struct Prober {
    links: Links<Target>,
    paths: BTreeMap<Target, Path>,
}

/// The state of the probes of one listener.
#[derive(Debug, Default)]
struct Path {
    sent_at: Instant,
    awaited: Option<ProbeSize>,
    /// Since when a full-size probe is due or unanswered.
    failing_since: Option<Instant>,
    /// The last response of any kind, including a refused connection.
    heard_at: Instant,
    /// The last connection attempt was refused: the process is down, or a firewall rejects it.
    is_refused: bool,
}

/// A listener whose probes fail.
#[derive(Debug)]
pub(super) struct Unreachable {
    pub(super) target: Target,
    /// Its address, and how the probes fail.
    pub(super) detail: String,
}

impl Prober {
    pub(super) fn new(identity: Identity, rng: Rng) -> Self {
        Self { links: Links::third(identity, rng), paths: BTreeMap::new() }
    }

    /// Probes these listeners from now on, and no others.
    pub(super) fn aim(&mut self, now: Instant, wanted: &BTreeMap<Target, Address>, fx: &mut Effects) {
        let gone: BTreeMap<_, _> = self.paths.extract_if(.., |to, _| !wanted.contains_key(to)).collect();
        gone.keys().for_each(|to| self.links.close(*to, fx));
        for (to, address) in wanted {
            // A voter that is fenced because it is unreachable stays so.
            let before = gone.get(&(to.0, Port::Replication));
            let failing_since = before.and_then(|path| path.failing_since).or(Some(now));
            let heard_at = before.map_or(now, |path| path.heard_at);
            self.paths.entry(*to).or_insert(Path { failing_since, heard_at, ..Path::default() });
            self.links.probe(*to, address, fx);
        }
    }

    /// Sends the probes that are due, and gives up on overdue ones.
    pub(super) fn probe(&mut self, now: Now, board: &StatusBoard, fx: &mut Effects) {
        let mut due = Vec::new();
        for (to, path) in &mut self.paths {
            let waited = now.mono.since(path.sent_at);
            if !self.links.is_up(*to) {
                path.failing_since.get_or_insert(now.mono);
            } else if path.awaited.is_some() && waited >= TIMEOUT {
                let _down = self.links.reconnect(now.mono, *to, fx);
            } else if path.awaited.is_none() && waited >= PROBE_EVERY {
                due.push(*to);
            }
        }
        due.into_iter().for_each(|to| self.send(now, (to, ProbeSize::Full), board, fx));
    }

    /// This process has not run for a while, so responses may be waiting unread.
    pub(super) fn excuse(&mut self, pause: Span) {
        for path in self.paths.values_mut() {
            path.heard_at += pause;
            path.failing_since = path.failing_since.map(|since| since + pause);
            if path.awaited.is_some() {
                path.sent_at += pause;
            }
        }
    }

    /// Opens links again when it is time.
    pub(super) fn tick(&mut self, now: Now, board: &StatusBoard, fx: &mut Effects) {
        self.links.tick(now.mono, fx).into_iter().for_each(|event| self.link_event(now, event, board, fx));
    }

    /// Handles an input, if it is about one of these links.
    pub(super) fn handle(&mut self, now: Now, input: &Input, board: &StatusBoard, fx: &mut Effects) {
        if let Some(event) = self.links.handle(now.mono, input, fx) {
            self.link_event(now, event, board, fx);
        }
    }

    fn link_event(&mut self, now: Now, event: LinkEvent<Target>, board: &StatusBoard, fx: &mut Effects) {
        let (LinkEvent::Up { to, .. } | LinkEvent::Down { to, .. } | LinkEvent::Response { to, .. }) = event;
        let Some(path) = self.paths.get_mut(&to) else { return };
        path.is_refused = matches!(event, LinkEvent::Down { reason: LinkFailure::Refused, .. });
        if path.is_refused || !matches!(event, LinkEvent::Down { .. }) {
            path.heard_at = now.mono;
        }
        match event {
            LinkEvent::Down { .. } => {}
            // Another node has this address now, or this one has lost its disk and is joining again.
            LinkEvent::Up { peer, .. } if peer.node != to.0 || peer.cluster_id.is_zero() => {
                let _down = self.links.reconnect(now.mono, to, fx);
            }
            LinkEvent::Up { .. } => self.send(now, (to, ProbeSize::Small), board, fx),
            LinkEvent::Response { version, mut body, .. } => {
                let response = PeerHelloResponse::decode(&mut body, version).ok();
                let report = response.and_then(|response| Report::decode(&response.health_report?));
                report.into_iter().for_each(|report| board.received(to.0, now.mono, report));
                match path.awaited.take() {
                    Some(ProbeSize::Full) => path.failing_since = None,
                    Some(ProbeSize::Small) | None => self.send(now, (to, ProbeSize::Full), board, fx),
                }
            }
        }
    }

    fn send(&mut self, now: Now, (to, size): (Target, ProbeSize), board: &StatusBoard, fx: &mut Effects) {
        let Some(path) = self.paths.get_mut(&to) else { return };
        (path.sent_at, path.awaited) = (now.mono, Some(size));
        path.failing_since.get_or_insert(now.mono);
        let (health_report, padding) = board.report(now.wall).into_fields(size);
        let hello =
            PeerHelloRequest { probe: Some(Bytes::new()), health_report, padding, ..Default::default() };
        self.links.send_hello_with(to, hello, fx);
    }

    /// The nodes that are probed; some occur twice.
    pub(super) fn nodes(&self) -> impl Iterator<Item = BrokerId> {
        self.paths.keys().map(|(node, _)| *node)
    }

    pub(super) fn unreachable(&self, now: Instant) -> Vec<Unreachable> {
        let failing = self.paths.iter().filter_map(|(target, path)| {
            path.failing_since.filter(|since| now.since(*since) >= UNREACHABLE_AFTER)?;
            let how = match path.awaited {
                _ if path.is_refused => "connection refused",
                Some(ProbeSize::Full) if now.since(path.heard_at) < UNREACHABLE_AFTER => {
                    "only small packets arrive, so check the MTU"
                }
                Some(_) | None => "no response",
            };
            Some(Unreachable { target: *target, detail: format!("{}: {how}", self.links.describe(*target)) })
        });
        failing.collect()
    }

    /// Whether a node is probed, and not even its machine has responded for this long.
    pub(super) fn is_silent(&self, node: BrokerId, now: Instant, span: Span) -> bool {
        self.paths_to(node).map(|path| path.heard_at).max().is_some_and(|at| now.since(at) >= span)
    }

    /// Whether a node is probed, and one of its listeners has answered no probe for this long.
    pub(super) fn is_failing(&self, node: BrokerId, now: Instant, span: Span) -> bool {
        self.paths_to(node).filter_map(|path| path.failing_since).any(|since| now.since(since) >= span)
    }

    fn paths_to(&self, node: BrokerId) -> impl Iterator<Item = &Path> {
        self.paths.range((node, Port::Quorum)..=(node, Port::Replication)).map(|(_, path)| path)
    }
}
