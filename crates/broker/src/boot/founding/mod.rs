//! A node that belongs to no cluster yet. It forms one with the voters in its settings, or joins an existing one.
//!
//! Clients are not served meanwhile. Files are written synchronously, because nothing else waits for this node. When
//! the directory has become that of a member, this machine is done and the node is opened like every other.

mod callers;

use crate::boot::{Boot, BootError, check_forming};
use crate::node::identity::{Address, Identity};
use crate::owner::effects::{Effects, Input, Level};
use crate::peer::{LinkEvent, Links, PeerIdentity, forming_to_wire};
use crate::raft_store::charter::{self, CharterFile};
use crate::raft_store::{StoreError, become_founder, become_member, check_never_member, has_log};
use crate::security::logins::NodeLogins;
use base::{BrokerId, Instant, Now, Rng, Span, Uuid, hit};
use bytes::Bytes;
use callers::Callers;
use cluster::config::QuorumConfig;
use quorum::RaftId;
use quorum::forming::{Charter, DirectoryState, Forming, Founder, Message, Outcome, Output};
use seglog::dir::LogDir;
use seglog::text::DirIdentity;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::Message as _;
use wire::peer_hello::PeerHelloRequest;
use wire::peer_join::{PeerJoinRequest, PeerJoinResponse};

/// How often requests are sent again to nodes that have not responded.
const ROUND: Span = Span::from_millis(200);
/// The interval at which a cluster id mismatch is sent to the peer, so that its health finding does not expire.
const REMINDER: Span = Span::from_secs(10);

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

impl Target {
    fn leads_to(self, node: BrokerId, found: &PeerIdentity) -> bool {
        match self {
            Self::Voter(id) => id == node,
            Self::Server(_) | Self::Leader => found.node == node,
        }
    }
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
    /// The id for clients that the settings give the cluster.
    cluster_name: Option<String>,
    /// Whether this node may form a cluster with its bootstrap servers, and the id that it would give it.
    may_form: Option<Uuid>,
    dir: Arc<LogDir>,
    own: Founder,
    links: Links<Target>,
    /// The nodes at the other end of open links.
    connected: BTreeMap<Target, PeerIdentity>,
    /// Connected peers with a different cluster id, and when the mismatch is next sent to each.
    foreign: BTreeMap<Target, Instant>,
    /// Join requests in flight, by correlation id.
    join_requests: BTreeMap<i32, Target>,
    mode: Mode,
    callers: Callers,
    next_round: Instant,
    /// The last log line, which is not repeated.
    last_log: String,
    is_done: bool,
}

impl Founding {
    /// `None` if the directory belongs to a cluster, or is to start one of its own.
    pub(crate) fn open(boot: &Boot, dir: &Arc<LogDir>, now: Now) -> Result<Option<Self>, BootError> {
        let (node_id, config) = (boot.config.node_id, &boot.config.quorum);
        if crate::raft_store::is_member(dir).map_err(BootError::Metadata)? {
            return Ok(None);
        }
        let promise = charter::read(&**dir.disk()).map_err(BootError::Metadata)?;
        let successor = promise.as_ref().and_then(|promise| promise.successor);
        if !needs_other_nodes(boot, dir, promise.as_ref())? {
            return Ok(None);
        }
        let is_named = config.voters.iter().any(|voter| voter.id == node_id);
        let mut rng = Rng::new(boot.seed);
        let promise = match promise {
            Some(promise) => promise,
            None => CharterFile::new(&**dir.disk(), &mut rng).map_err(BootError::Metadata)?,
        };
        let own = Founder { node: node_id, directory: promise.directory };
        let is_listed =
            boot.config.roles.controller && config.voters.is_empty() && config.bootstrap_servers.len() > 1;
        let mode = match promise.charter {
            _ if successor.is_some() => Mode::Join,
            charter if is_named && config.bootstrap_servers.is_empty() => {
                check_forming(&boot.config)?;
                let state = charter.map_or(DirectoryState::Empty, DirectoryState::Prepared);
                Mode::Form(Forming::new(
                    own,
                    config.voters.iter().map(|voter| voter.id).collect(),
                    state,
                    rng.uuid(),
                ))
            }
            Some(charter) if is_listed => {
                let (founders, id) =
                    (charter.founders.iter().map(|founder| founder.node).collect(), charter.cluster_id);
                Mode::Form(Forming::new(own, founders, DirectoryState::Prepared(charter), id))
            }
            Some(_) | None => Mode::Join,
        };
        let may_form =
            (is_listed && successor.is_none() && check_forming(&boot.config).is_ok()).then(|| rng.uuid());
        let logins = Arc::new(NodeLogins::new(&boot.config, boot.secret.clone()));
        let identity = Identity {
            // Nodes of any other quorum then refuse it.
            cluster_id: successor.unwrap_or(Uuid::ZERO),
            node: own.node,
            directory: own.directory,
            address: boot.peer_address()?,
            is_controller: boot.config.roles.controller,
            is_migrating: false,
            logins: Some(logins.clone()),
        };
        Ok(Some(Self {
            config: config.clone(),
            cluster_name: boot.config.cluster_id.clone(),
            may_form,
            dir: dir.clone(),
            own,
            links: Links::new(identity, rng.fork(1)),
            connected: BTreeMap::new(),
            foreign: BTreeMap::new(),
            join_requests: BTreeMap::new(),
            mode,
            callers: Callers::new(boot, own, logins),
            next_round: now.mono,
            last_log: String::new(),
            is_done: false,
        }))
    }

    /// Opens links to the other nodes.
    pub fn start(&mut self, now: Now, fx: &mut Effects) {
        let address = Address::of_quorum;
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

    /// What it waits for, as text.
    #[must_use]
    pub fn waits_for(&self) -> Vec<String> {
        let name = |target: Target| match target {
            _ if self.foreign.contains_key(&target) => {
                format!("{} (it has another cluster id)", self.links.describe(target))
            }
            Target::Voter(id) => format!("node {id} at {}", self.links.describe(target)),
            Target::Server(_) => self.links.describe(target),
            Target::Leader => format!("the controller at {}", self.links.describe(target)),
        };
        let missing: Vec<String> =
            self.links.targets().filter(|target| !self.connected.contains_key(target)).map(name).collect();
        match &self.mode {
            _ if !missing.is_empty() => missing,
            Mode::Form(_) => vec!["all voters to agree; each needs the role controller, the same list of them, and its node.id in that list".to_owned()],
            Mode::Join if self.connected.values().any(|peer| !peer.cluster_id.is_zero()) => vec!["the controller to admit it".to_owned()],
            Mode::Join => vec!["the nodes in its settings to be in a cluster; controller.quorum.voters names those that form a new one".to_owned()],
        }
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        if let Some(event) = self.links.handle(now.mono, &input, fx) {
            self.link_event(event, fx);
        }
        match self.callers.handle(now.mono, input, fx) {
            Ok(Some((from, message))) => self.form_message(from, message, fx),
            Ok(None) => {}
            Err(refusal) => self.log_once(Level::Warn, refusal, fx),
        }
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
        for (to, due) in self.foreign.iter_mut().filter(|(_, due)| **due <= now.mono) {
            *due = now.mono + REMINDER;
            let expected_cluster = self.cluster_name.clone().map(Into::into);
            let hello =
                PeerHelloRequest { probe: Some(Bytes::new()), expected_cluster, ..Default::default() };
            self.links.send_hello_with(*to, hello, fx);
        }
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
                if let Some((target, _)) =
                    self.connected.iter().find(|(target, peer)| target.leads_to(*to, peer))
                {
                    let _not_up = self.links.send_one_way(*target, &request, fx);
                }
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
                    self.log_once(
                        Level::Info,
                        format!("Founded cluster {}", self.name_of(charter.cluster_id)),
                        fx,
                    );
                    self.is_done = true;
                }
                None => {}
            }
        }
    }

    fn save(&mut self, state: DirectoryState, fx: &mut Effects) -> Option<Output> {
        let name = self.cluster_name.as_deref();
        let Mode::Form(forming) = &mut self.mode else { return None };
        let saved = match (&state, forming.state()) {
            (DirectoryState::Prepared(charter), _) => {
                charter::promise(&**self.dir.disk(), self.own.directory, charter)
            }
            (DirectoryState::Member(_), DirectoryState::Prepared(charter)) => {
                become_one_of(&self.dir, self.own, charter, name)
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

    /// Controllers without a list of voters form a cluster if all their bootstrap servers are distinct nodes with empty disks, and
    /// they are among them.
    fn form_with_servers(&mut self) {
        let servers =
            (0..self.config.bootstrap_servers.len()).map(|at| self.connected.get(&Target::Server(at)));
        let (Some(cluster_id), Some(servers)) = (self.may_form, servers.collect::<Option<Vec<_>>>()) else {
            return;
        };
        let voters: BTreeSet<BrokerId> = servers.iter().map(|server| server.node).collect();
        let is_among = servers.iter().any(|server| server.directory == self.own.directory);
        if is_among
            && voters.len() == servers.len()
            && servers.iter().all(|server| server.cluster_id.is_zero())
        {
            self.mode = Mode::Form(Forming::new(
                self.own,
                voters.into_iter().collect(),
                DirectoryState::Empty,
                cluster_id,
            ));
        }
    }

    fn name_of(&self, cluster_id: Uuid) -> String {
        self.cluster_name.clone().unwrap_or_else(|| cluster_id.to_string())
    }

    // --- joining ---

    /// A node has identified itself, and named its cluster if it has one.
    fn peer_connected(&mut self, peer: PeerIdentity, fx: &mut Effects) {
        if !peer.cluster_id.is_zero() {
            // A node that has seen a cluster never forms another.
            self.may_form = None;
        }
        match &mut self.mode {
            Mode::Join => {
                self.form_with_servers();
                self.ask_for_admission(fx);
            }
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

    fn join_response(&mut self, from: Target, response: &PeerJoinResponse, fx: &mut Effects) {
        if response.error_code == 0 {
            hit!(node_admitted);
            let name =
                self.links.cluster_name(from).map_or_else(|| response.cluster_id.to_string(), str::to_owned);
            let joined = identify(&self.dir, self.own, name.clone())
                .and_then(|()| become_member(&self.dir, response.cluster_id, RaftId::of(self.own.directory)));
            match joined {
                Ok(()) => {
                    self.log_once(Level::Info, format!("Joined cluster {name}"), fx);
                    self.is_done = true;
                }
                Err(error) => fx.fatal = Some(format!("the data directory cannot be prepared: {error}")),
            }
            return;
        }
        if response.leader_id >= 0 {
            let address = Address::of_quorum(&response.leader_host, response.leader_port);
            self.links.ensure(Target::Leader, &address, fx);
        } else if let Some(text) = &response.error_message {
            self.log_once(Level::Warn, format!("Not admitted to the cluster yet: {text}"), fx);
        }
    }

    // --- links and callers ---

    fn link_event(&mut self, event: LinkEvent<Target>, fx: &mut Effects) {
        match event {
            LinkEvent::Up { to, peer } => {
                if let Err(refusal) = self.check_name(to, peer) {
                    self.foreign.extend((!peer.cluster_id.is_zero()).then_some((to, Instant::ZERO)));
                    return self.log_once(Level::Error, refusal, fx);
                }
                self.connected.insert(to, peer);
                self.peer_connected(peer, fx);
            }
            LinkEvent::Down { to, .. } => {
                self.connected.remove(&to);
                self.foreign.remove(&to);
            }
            LinkEvent::Response { to, number, mut body, .. } => {
                let response =
                    self.join_requests.remove(&number).map(|_| PeerJoinResponse::decode(&mut body, 0));
                if let Some(Ok(response)) = response
                    && !self.is_done
                {
                    self.join_response(to, &response, fx);
                }
            }
        }
    }

    /// Founders have the same id in their settings, or none. A node without one joins any cluster.
    fn check_name(&self, to: Target, peer: PeerIdentity) -> Result<(), String> {
        let is_member = !peer.cluster_id.is_zero();
        let theirs = self
            .links
            .cluster_name(to)
            .map(str::to_owned)
            .or_else(|| is_member.then(|| peer.cluster_id.to_string()));
        let is_founder = matches!(self.mode, Mode::Form(_)) || self.may_form.is_some();
        if theirs == self.cluster_name || (self.cluster_name.is_none() && (is_member || !is_founder)) {
            return Ok(());
        }
        let [theirs, own] = [&theirs, &self.cluster_name].map(|name| name.as_deref().unwrap_or("none"));
        Err(format!(
            "Node {} has the cluster id {theirs}, and this node {own}: give both the same CLUSTER_ID (ottla.cluster.id)",
            peer.node
        ))
    }

    fn form_message(&mut self, from: BrokerId, message: Message, fx: &mut Effects) {
        if let (Mode::Form(forming), false) = (&mut self.mode, self.is_done) {
            let output = forming.handle(from, message);
            self.apply_output(output, fx);
        }
    }

    /// Logs a line unless it is the same as the last one.
    fn log_once(&mut self, level: Level, text: String, fx: &mut Effects) {
        if self.last_log != text {
            fx.log(level, text.clone());
            self.last_log = text;
        }
    }
}

/// False if a directory that is not a member's starts a cluster of its own. Refuses one that can do neither.
fn needs_other_nodes(boot: &Boot, dir: &LogDir, promise: Option<&CharterFile>) -> Result<bool, BootError> {
    let is_alone = !boot.config.quorum.has_peers();
    if promise.is_some_and(|promise| promise.successor.is_some()) {
        return check_rejoining(dir, is_alone).map(|()| true);
    }
    check_never_member(dir).map_err(BootError::Metadata)?;
    match (promise, dir.identity()) {
        (Some(CharterFile { charter: Some(charter), .. }), _) if is_alone => {
            Err(BootError::Promised { cluster_id: charter.cluster_id })
        }
        (None, Some(identity)) if !is_alone => {
            Err(BootError::Foreign { cluster_id: identity.cluster_id.clone() })
        }
        _ => Ok(!is_alone),
    }
}

/// Checks a directory that `ottla cluster recover --join` has bound to a recovered quorum.
fn check_rejoining(dir: &LogDir, is_alone: bool) -> Result<(), BootError> {
    // It is opened again as that of a member, whose replicas count as complete only after a clean shutdown.
    seglog::stopped::leave_clean(dir).map_err(BootError::Disk)?;
    if has_log(&**dir.disk()).map_err(BootError::Metadata)? {
        return Err(BootError::Settings(
            "`ottla cluster recover DIR --join ID` was interrupted: run it again",
        ));
    }
    if is_alone {
        return Err(BootError::Settings(
            "the data directory is to join a recovered cluster: name the recovered node in controller.quorum.bootstrap.servers",
        ));
    }
    Ok(())
}

fn become_one_of(
    dir: &LogDir,
    own: Founder,
    charter: &Charter,
    name: Option<&str>,
) -> Result<(), StoreError> {
    identify(dir, own, name.map_or_else(|| charter.cluster_id.to_string(), str::to_owned))?;
    become_founder(dir, charter.cluster_id, RaftId::of(own.directory), charter.membership())
}

fn identify(dir: &LogDir, own: Founder, cluster_id: String) -> Result<(), StoreError> {
    let identity = DirIdentity { cluster_id, node_id: own.node.0, directory_id: own.directory };
    Ok(dir.write_identity(&identity)?)
}
