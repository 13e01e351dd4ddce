//! A simulated cluster without clients of its own, for simulations of several clusters: whoever drives it connects to its nodes,
//! lets time pass, and reads what arrives.

use super::network::{Direction, Piece};
use super::queue::Event;
use super::{Span, World};
use crate::node::index_of;
use crate::scenario::options::Options;
use base::Instant;
use broker::{ConnId, GatewayCall, GatewayMail, Input, Mail, Owner, Shared, View};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// A cluster with the faults that its seed draws, but for lost disks.
pub struct Cluster(World);

/// The process of a node that is a member of its cluster.
#[derive(Clone)]
pub struct Process {
    /// Another process has another number.
    pub incarnation: u64,
    /// What the threads of the node share.
    pub shared: Arc<Shared>,
    /// Always the latest view.
    pub view: Arc<Mutex<Arc<View>>>,
}

/// Why a node cannot be connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectError {
    /// Its machine says that there is no process.
    Refused,
    /// Nothing answers.
    Silence,
}

/// The connections from outside, and what has arrived at their ends there.
#[derive(Debug, Default)]
pub(super) struct Visitors {
    pub(super) open: BTreeSet<ConnId>,
    pub(super) arrived: Vec<(ConnId, Option<Bytes>)>,
}

impl Visitors {
    pub(super) fn has(&self, conn: ConnId) -> bool {
        self.open.contains(&conn)
    }

    pub(super) fn receive(&mut self, conn: ConnId, piece: Piece) {
        match piece {
            Piece::Open => {}
            Piece::Frame(frame) => self.arrived.push((conn, Some(frame))),
            Piece::End | Piece::Refusal => {
                self.open.remove(&conn);
                self.arrived.push((conn, None));
            }
        }
    }
}

impl Cluster {
    /// A cluster whose nodes start at once, and that keeps so many events for a failure's trace.
    #[must_use]
    pub fn new(seed: u64, nodes: usize, keep_trace: usize) -> Self {
        let mut world = World::new(Options { keep_trace, ..Options::new(seed, nodes) });
        world.swarm.spare_disks();
        // How long a run may take is for its driver to say.
        world.steps_max = u64::MAX;
        for node in 0..nodes {
            world.at(Span::ZERO, Event::Start(node));
        }
        world.at(Span::from_secs(2), Event::Fault);
        Self(world)
    }

    /// How many of the nodes are brokers.
    #[must_use]
    pub const fn brokers(&self) -> usize {
        self.0.layout.brokers()
    }

    /// Lets everything happen that happens until then.
    ///
    /// # Errors
    /// What is wrong, with the latest events.
    pub fn run_until(&mut self, at: Instant) -> Result<(), String> {
        while self.0.queue.next_at().is_some_and(|next| next <= at) {
            self.0.step()?;
        }
        self.0.now = self.0.now.max(at);
        Ok(())
    }

    /// Nothing fails any more.
    pub fn end_faults(&mut self) {
        self.0.end_faults();
    }

    /// All nodes lose their power, and start again a little later.
    pub fn crash(&mut self) {
        (0..self.0.nodes.len()).for_each(|node| self.0.crash(node));
    }

    /// How often a process has crashed so far.
    #[must_use]
    pub const fn crashes(&self) -> u64 {
        self.0.report.crashes
    }

    /// The latest events.
    #[must_use]
    pub fn recent(&self) -> String {
        self.0.trace.recent()
    }

    /// A hash over everything that has happened.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.0.trace.hash()
    }

    /// Why the cluster is not at rest.
    #[must_use]
    pub fn unsettled(&self) -> Option<String> {
        self.0.unsettled()
    }

    /// The processes of the nodes, by number.
    pub fn processes(&self) -> impl Iterator<Item = (usize, Process)> {
        self.0.nodes.iter().filter_map(|node| {
            let booted = node.booted()?;
            let (shared, view) = (booted.shared.clone(), booted.latest_view.clone());
            Some((node.index, Process { incarnation: node.incarnation, shared, view }))
        })
    }

    /// Passes a request to the gateway of a process. It is lost if the process has ended.
    ///
    /// # Errors
    /// What is wrong.
    pub fn call(&mut self, (node, incarnation): (usize, u64), call: GatewayCall) -> Result<(), String> {
        let gateway = self.0.owner_id(node, Owner::Gateway);
        if gateway.incarnation != incarnation {
            return Ok(());
        }
        self.0.give(gateway, Input::Mail(Mail::Gateway(GatewayMail::Call(call))))
    }

    /// Connects to the node with this host name.
    ///
    /// # Errors
    /// If it does not listen.
    pub fn connect(&mut self, host: &str) -> Result<ConnId, ConnectError> {
        let node = index_of(host).filter(|node| *node < self.0.nodes.len()).ok_or(ConnectError::Silence)?;
        if self.0.is_unreachable(node) {
            return Err(ConnectError::Silence);
        }
        if self.0.nodes[node].booted().is_none() {
            return Err(ConnectError::Refused);
        }
        let conn = self.0.open_for_visitor(node);
        self.0.visitors.open.insert(conn);
        Ok(conn)
    }

    /// Sends a frame, without its size.
    pub fn send(&mut self, conn: ConnId, frame: Bytes) {
        if self.0.visitors.has(conn) {
            self.0.send(conn, Direction::In, Piece::Frame(frame));
        }
    }

    /// Closes a connection.
    pub fn hang_up(&mut self, conn: ConnId) {
        if self.0.visitors.open.remove(&conn) {
            self.0.hang_up_client(conn);
        }
    }

    /// The frames that have arrived, without their sizes, in order; `None` where a connection has ended.
    pub fn received(&mut self) -> Vec<(ConnId, Option<Bytes>)> {
        std::mem::take(&mut self.0.visitors.arrived)
    }
}
