//! A node that belongs to no cluster yet. It forms one with the voters in its settings, or joins an existing one.
//!
//! Clients are not served meanwhile. Files are written synchronously, because nothing else waits for this node. When
//! the directory has become that of a member, this machine is done and the node is opened like every other.

mod charter;

use crate::api;
use crate::boot::{Boot, BootError, check_forming};
use crate::effects::{ConnId, Effects, EncodedFrame, Input, Level};
use crate::metadata::{StoreError, become_founder, become_member};
use crate::peer::{Address, Identity, LinkEvent, Links, PeerIdentity, forming_from_wire, forming_to_wire};
use base::{BrokerId, Instant, Now, Rng, Span, Uuid, hit};
use bytes::Bytes;
use charter::CharterFile;
use cluster::config::{NodeIdentities, QuorumConfig};
use quorum::RaftId;
use quorum::forming::{Charter, DirectoryState, Forming, Founder, Message, Outcome, Output};
use seglog::dir::LogDir;
use seglog::text::DirIdentity;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::peer_form::PeerFormRequest;
use wire::peer_hello::{PeerHelloRequest, PeerHelloResponse};
use wire::peer_join::{PeerJoinRequest, PeerJoinResponse};
use wire::{ApiKey, Message as _, Reader, RequestHead};

/// How often requests are sent again to nodes that have not responded.
const ROUND: Span = Span::from_millis(200);

/// The other end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    /// A voter in the settings.
    Voter(BrokerId),
    /// A bootstrap server, by its position in the settings.
    Server(usize),
    /// The controller, whose address came in a response.
    Leader,
}

/// How the node becomes a member.
#[derive(Debug)]
enum Mode {
    /// It forms a cluster with the other voters.
    Form(Forming),
    /// It joins an existing cluster.
    Join,
}

/// A node that is becoming a member of a cluster.
#[derive(Debug)]
pub struct Founding {
    config: QuorumConfig,
    identities: NodeIdentities,
    dir: Arc<LogDir>,
    own: Founder,
    links: Links<Target>,
    /// The nodes at the other end of open links.
    connected: BTreeMap<Target, PeerIdentity>,
    /// Join requests in flight, by correlation id.
    join_requests: BTreeMap<i32, Target>,
    mode: Mode,
    /// Connections that other nodes opened, and their ids once they have identified themselves.
    peers: BTreeMap<ConnId, Option<BrokerId>>,
    next_round: Instant,
    /// The last log line, which is not repeated.
    last_log: String,
    is_done: bool,
}

impl Founding {
    /// `None` if the directory belongs to a cluster, or is to start one of its own.
    pub(crate) fn open(boot: &Boot, dir: &Arc<LogDir>, now: Now) -> Result<Option<Self>, BootError> {
        let (node_id, config) = (boot.config.node_id, &boot.config.quorum);
        if crate::metadata::is_member(dir).map_err(BootError::Metadata)? {
            return Ok(None);
        }
        let promise = charter::read(dir).map_err(BootError::Metadata)?;
        let is_named = config.voters.iter().any(|voter| voter.id == node_id);
        let is_alone = config.bootstrap_servers.is_empty() && config.voters.iter().all(|v| v.id == node_id);
        if is_alone {
            return match promise.and_then(|promise| promise.charter) {
                Some(charter) => Err(BootError::Promised { cluster_id: charter.cluster_id }),
                None => Ok(None),
            };
        }
        if let (None, Some(identity)) = (&promise, dir.identity()) {
            return Err(BootError::Foreign { cluster_id: identity.cluster_id.clone() });
        }
        let mut rng = Rng::new(boot.seed);
        let promise = match promise {
            Some(promise) => promise,
            None => CharterFile::new(dir, &mut rng).map_err(BootError::Metadata)?,
        };
        let own = Founder { node: node_id, directory: promise.directory };
        let state = promise.charter.map_or(DirectoryState::Empty, DirectoryState::Prepared);
        let voters = config.voters.iter().map(|voter| voter.id).collect();
        let mode = if is_named && config.bootstrap_servers.is_empty() {
            check_forming(&boot.config)?;
            Mode::Form(Forming::new(own, voters, state, rng.uuid()))
        } else {
            Mode::Join
        };
        let identity = Identity {
            cluster_id: Uuid::ZERO,
            node: own.node,
            directory: own.directory,
            address: boot.peer_address()?,
            is_controller: boot.config.roles.controller,
        };
        Ok(Some(Self {
            config: config.clone(),
            identities: boot.config.node_identities(),
            dir: dir.clone(),
            own,
            links: Links::new(identity, rng.fork(1)),
            connected: BTreeMap::new(),
            join_requests: BTreeMap::new(),
            mode,
            peers: BTreeMap::new(),
            next_round: now.mono,
            last_log: String::new(),
            is_done: false,
        }))
    }

    /// Opens links to the other nodes.
    pub fn start(&mut self, now: Now, fx: &mut Effects) {
        let address = |host: &String, port| Address { host: host.clone(), port };
        for voter in self.config.voters.iter().filter(|voter| voter.id != self.own.node) {
            self.links.ensure(Target::Voter(voter.id), &address(&voter.host, voter.port), fx);
        }
        for (at, (host, port)) in self.config.bootstrap_servers.iter().enumerate() {
            self.links.ensure(Target::Server(at), &address(host, *port), fx);
        }
        self.run_round(now, fx);
    }

    /// True once the directory belongs to a cluster: the node is to be opened again.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.is_done
    }

    /// The nodes that cannot be reached, as text.
    #[must_use]
    pub fn waits_for(&self) -> Vec<String> {
        let unanswered = |target: &Target| !self.connected.contains_key(target);
        let name = |target: Target| match target {
            Target::Voter(id) => format!("node {id}"),
            Target::Server(at) => self
                .config
                .bootstrap_servers
                .get(at)
                .map_or_else(String::new, |(host, port)| format!("{host}:{port}")),
            Target::Leader => "the controller".to_owned(),
        };
        self.links.targets().filter(unanswered).map(name).collect()
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        let event = match input {
            Input::Connected { conn, subject, .. } => {
                self.peers.insert(conn, None);
                if let Err(reason) = self.identities.check_subject(subject.as_deref()) {
                    self.log_once(Level::Warn, reason, fx);
                    self.close(conn, fx);
                }
                None
            }
            Input::Closed { conn } => {
                self.peers.remove(&conn);
                None
            }
            Input::Frame { conn, frame } => {
                self.peer_frame(conn, frame, fx);
                None
            }
            Input::LinkUp { link } => {
                self.links.connected(now.mono, link, fx);
                None
            }
            Input::LinkFrame { link, frame } => self.links.frame(now.mono, link, &frame, fx),
            Input::LinkDown { link, reason } => self.links.down(now.mono, link, reason, fx),
            Input::Tick | Input::Mail(_) | Input::JobDone(_) => None,
        };
        event.into_iter().for_each(|event| self.link_event(event, fx));
        for event in self.links.tick(now.mono, fx) {
            self.link_event(event, fx);
        }
        self.run_round(now, fx);
    }

    /// Sends requests again when it is time.
    fn run_round(&mut self, now: Now, fx: &mut Effects) {
        if self.is_done || now.mono < self.next_round {
            return fx.wake(self.next_round);
        }
        self.next_round = now.mono + ROUND;
        fx.wake(self.next_round);
        match &mut self.mode {
            Mode::Form(forming) => {
                let output = forming.tick();
                self.apply_output(output, fx);
            }
            Mode::Join => self.ask_for_admission(fx),
        }
    }

    // --- forming ---

    /// Carries out the output of a step of forming.
    fn apply_output(&mut self, output: Output, fx: &mut Effects) {
        let mut next = Some(output);
        while let Some(output) = next.take() {
            for (to, message) in &output.send {
                let request = forming_to_wire(message);
                let _not_up = self.links.send_one_way(Target::Voter(*to), &request, fx);
            }
            if let Some(conflict) = output.conflict {
                self.log_once(Level::Error, format!("No cluster can be formed: {conflict}"), fx);
            }
            if let Some(state) = output.save {
                next = self.save(state, fx);
            }
            match output.outcome {
                Some(Outcome::Join { cluster_id, through }) => {
                    hit!(founder_finds_a_cluster);
                    self.log_once(
                        Level::Info,
                        format!(
                            "Node {through} belongs to cluster {cluster_id}: asking to be admitted to it"
                        ),
                        fx,
                    );
                    self.mode = Mode::Join;
                    return self.ask_for_admission(fx);
                }
                Some(Outcome::Founded(charter)) => {
                    self.log_once(Level::Info, format!("Founded cluster {}", charter.cluster_id), fx);
                    self.is_done = true;
                }
                None => {}
            }
        }
    }

    fn save(&mut self, state: DirectoryState, fx: &mut Effects) -> Option<Output> {
        let Mode::Form(forming) = &mut self.mode else { return None };
        let saved = match (&state, forming.state()) {
            (DirectoryState::Prepared(charter), _) => {
                charter::promise(&self.dir, self.own.directory, charter)
            }
            (DirectoryState::Member(_), DirectoryState::Prepared(charter)) => {
                become_one_of(&self.dir, self.own, charter)
            }
            (DirectoryState::Member(_) | DirectoryState::Empty, _) => Ok(()),
        };
        match saved {
            Ok(()) => Some(forming.saved()),
            Err(error) => {
                fx.fatal = Some(format!("the data directory cannot be prepared: {error}"));
                None
            }
        }
    }

    // --- joining ---

    /// A node has identified itself, and named its cluster if it has one.
    fn peer_connected(&mut self, peer: PeerIdentity, fx: &mut Effects) {
        match &mut self.mode {
            Mode::Join => self.ask_for_admission(fx),
            Mode::Form(forming) if !peer.cluster_id.is_zero() => {
                let state = DirectoryState::Member(peer.cluster_id);
                let report = Message::Report { voters: Vec::new(), directory: peer.directory, state };
                let output = forming.handle(peer.node, report);
                self.apply_output(output, fx);
            }
            Mode::Form(_) => {}
        }
    }

    fn ask_for_admission(&mut self, fx: &mut Effects) {
        self.join_requests.clear();
        let request = PeerJoinRequest {
            node_id: self.own.node.0,
            directory_id: self.own.directory,
            ..PeerJoinRequest::default()
        };
        let belongs = self.connected.iter().filter(|(_, peer)| !peer.cluster_id.is_zero());
        for to in belongs.map(|(to, _)| *to).collect::<Vec<_>>() {
            if let Some(number) = self.links.send_request(to, &request, fx) {
                self.join_requests.insert(number, to);
            }
        }
    }

    fn join_response(&mut self, response: &PeerJoinResponse, fx: &mut Effects) {
        if response.error_code == 0 {
            hit!(node_admitted);
            let joined = identify(&self.dir, self.own, response.cluster_id)
                .and_then(|()| become_member(&self.dir, response.cluster_id, RaftId::of(self.own.directory)));
            match joined {
                Ok(()) => {
                    self.log_once(Level::Info, format!("Joined cluster {}", response.cluster_id), fx);
                    self.is_done = true;
                }
                Err(error) => fx.fatal = Some(format!("the data directory cannot be prepared: {error}")),
            }
            return;
        }
        if response.leader_id >= 0 {
            let address =
                Address { host: response.leader_host.as_str().to_owned(), port: response.leader_port };
            self.links.ensure(Target::Leader, &address, fx);
        } else if let Some(text) = &response.error_message {
            self.log_once(Level::Warn, format!("Not admitted to the cluster yet: {text}"), fx);
        }
    }

    // --- links and callers ---

    fn link_event(&mut self, event: LinkEvent<Target>, fx: &mut Effects) {
        match event {
            LinkEvent::Up { to, peer } => {
                self.connected.insert(to, peer);
                self.peer_connected(peer, fx);
            }
            LinkEvent::Down { to, .. } => {
                self.connected.remove(&to);
            }
            LinkEvent::Response { number, mut body, .. } => {
                let response =
                    self.join_requests.remove(&number).map(|_| PeerJoinResponse::decode(&mut body, 0));
                if let Some(Ok(response)) = response
                    && !self.is_done
                {
                    self.join_response(&response, fx);
                }
            }
        }
    }

    /// Handles a request of another node. Requests that only members handle close the connection.
    fn peer_frame(&mut self, conn: ConnId, frame: Bytes, fx: &mut Effects) {
        let Some(from) = self.peers.get(&conn).copied() else { return };
        let mut reader = Reader::new(frame);
        let key = RequestHead::decode(&mut reader)
            .ok()
            .and_then(|head| Some((ApiKey::try_from(head.api_key).ok()?, head)));
        match (key, from) {
            (Some((ApiKey::PeerHello, head)), _) => match PeerHelloRequest::decode(&mut reader, 0) {
                Ok(hello) => self.respond_to_hello(conn, &head, &hello, fx),
                Err(_) => self.close(conn, fx),
            },
            (Some((ApiKey::PeerForm, head)), Some(from)) => {
                let message =
                    PeerFormRequest::decode(&mut reader, head.version).ok().and_then(forming_from_wire);
                match message {
                    Some(message) => self.form_message(from, message, fx),
                    None => self.close(conn, fx),
                }
            }
            _ => self.close(conn, fx),
        }
    }

    fn respond_to_hello(
        &mut self,
        conn: ConnId,
        head: &RequestHead,
        hello: &PeerHelloRequest,
        fx: &mut Effects,
    ) {
        self.peers.insert(conn, Some(BrokerId(hello.node_id)));
        let response = PeerHelloResponse {
            node_id: self.own.node.0,
            directory_id: self.own.directory,
            apis: api::api_versions_for_nodes(),
            ..PeerHelloResponse::default()
        };
        match wire::encode_response(ApiKey::PeerHello, 0, head.correlation_id, &response) {
            Ok(encoded) => fx.responses.push((conn, EncodedFrame::bytes(encoded.bytes))),
            Err(_) => self.close(conn, fx),
        }
    }

    fn form_message(&mut self, from: BrokerId, message: Message, fx: &mut Effects) {
        if let (Mode::Form(forming), false) = (&mut self.mode, self.is_done) {
            let output = forming.handle(from, message);
            self.apply_output(output, fx);
        }
    }

    fn close(&mut self, conn: ConnId, fx: &mut Effects) {
        self.peers.remove(&conn);
        fx.close.push(conn);
    }

    /// Logs a line unless it is the same as the last one.
    fn log_once(&mut self, level: Level, text: String, fx: &mut Effects) {
        if self.last_log != text {
            fx.log(level, text.clone());
            self.last_log = text;
        }
    }
}

fn become_one_of(dir: &LogDir, own: Founder, charter: &Charter) -> Result<(), StoreError> {
    identify(dir, own, charter.cluster_id)?;
    become_founder(dir, charter.cluster_id, RaftId::of(own.directory), charter.membership())
}

fn identify(dir: &LogDir, own: Founder, cluster_id: Uuid) -> Result<(), StoreError> {
    let identity =
        DirIdentity { cluster_id: cluster_id.to_string(), node_id: own.node.0, directory_id: own.directory };
    Ok(dir.write_identity(&identity)?)
}
