//! A cluster for tests: nodes over disks in memory, linked, with a clock that goes on.
//!
//! Everything takes its fixed time, in order. Faults are few and said by the test: nodes are killed and started.

mod store;

use crate::{
    Boot, Booted, ConnId, Dial, Effects, EncodedFrame, Founding, Fragment, Input, Job, LinkFailure, LinkId,
    OpenedDirectory, Owner, open,
};
use base::{Instant, Now, Span, Timestamp};
use bytes::{Bytes, BytesMut};
use cluster::Endpoint;
use cluster::config::{Layers, NodeConfig, Overrides};
use cluster::controller::{FeatureUpdate, OTTLA_VERSION};
use seglog::disk::MemDisk;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::{Message as _, Reader, Request};

/// How long bytes take from node to node, and jobs.
const HOP: Span = Span::from_micros(100);
const PEER: &str = "CONTROLLER";
const CLIENTS: &str = "PLAINTEXT";

enum NodeState {
    Down,
    Founding(Box<Founding>),
    Up(Box<Booted>),
}

/// An owner that a test puts in the place of another one.
pub(crate) type Substitute = Box<dyn FnMut(Now, Input, &mut Effects)>;

struct Member {
    state: NodeState,
    /// Takes what is sent to the groups owner, until the node is killed.
    groups: Option<Substitute>,
    disk: MemDisk,
    /// Those of its other log directories, by path.
    more_disks: BTreeMap<String, MemDisk>,
    settings: Overrides,
    /// Its links are there, and nothing happens any more.
    is_stopped: bool,
    /// The inputs that wait for its storage owner, while that is stalled.
    stalled: Option<Vec<Input>>,
    /// Counts starts: what belongs to an earlier one is void.
    start: u64,
    next_conn: u64,
}

enum Event {
    Input(Owner, Input),
    Run(Owner, Job),
    Store(crate::ObjectRequest),
}

/// Both ends of a link: who opened it, and the connection at the other node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Opener(usize, Owner, LinkId);

pub(crate) struct TestCluster {
    members: Vec<Member>,
    events: BTreeMap<(Instant, u64), (usize, u64, Event)>,
    next_event: u64,
    now: Instant,
    links: BTreeMap<Opener, (usize, ConnId)>,
    replies: BTreeMap<(usize, ConnId), Vec<Bytes>>,
    /// When each owner is to be woken, at the earliest.
    wakes: BTreeSet<(usize, Owner, Instant)>,
    pub(crate) log: Vec<String>,
    /// The size of each response that a follower has received from its leader.
    pub(crate) replicated: Vec<usize>,
    /// Which owner of a node has connected to which listener of another.
    pub(crate) dialled: BTreeSet<(usize, Owner, usize, &'static str)>,
    /// How long a job that opens partitions takes.
    pub(crate) opening_time: Span,
    /// A node that has to end stops, instead of failing the test.
    pub(crate) tolerates_fatal: bool,
    /// How many milliseconds the wall clock of a node is ahead.
    pub(crate) clock_offsets: BTreeMap<usize, i64>,
    /// How many milliseconds the jobs of a node's lane take, if they are slow.
    pub(crate) slow_lanes: Vec<(usize, crate::Lane, u64)>,
    /// Owners whose inputs are dropped, by node.
    pub(crate) deaf: BTreeSet<(usize, Owner)>,
    pub(crate) store: store::TestStore,
}

impl TestCluster {
    /// Nodes 1 to `count` that are to form a cluster; `more` are settings of all.
    pub(crate) fn new(count: usize, more: &[(&str, &str)]) -> Self {
        let voters: Vec<_> = (1..=count).map(|id| format!("{id}@node-{id}:9093")).collect();
        let members =
            (1..=count).map(|id| Member::new(id, ("controller.quorum.voters", &voters.join(",")), more));
        Self::of_members(members.collect())
    }

    /// A node for each file, in which `{id}` stands for its number.
    pub(crate) fn of_files(files: &[Vec<(&str, &str)>]) -> Self {
        let members = (1..).zip(files).map(|(id, file)| Member::new(id, ("broker.rack", ""), file));
        Self::of_members(members.collect())
    }

    fn of_members(members: Vec<Member>) -> Self {
        let count = members.len();
        let mut cluster = Self {
            members,
            events: BTreeMap::new(),
            next_event: 0,
            now: Instant::from_nanos(1),
            links: BTreeMap::new(),
            replies: BTreeMap::new(),
            wakes: BTreeSet::new(),
            log: Vec::new(),
            replicated: Vec::new(),
            dialled: BTreeSet::new(),
            opening_time: HOP,
            tolerates_fatal: false,
            clock_offsets: BTreeMap::new(),
            slow_lanes: Vec::new(),
            deaf: BTreeSet::new(),
            store: store::TestStore::default(),
        };
        (0..count).for_each(|at| cluster.start(at + 1));
        cluster
    }

    /// Adds a node that is to join the cluster through node 1.
    pub(crate) fn add(&mut self, more: &[(&str, &str)]) -> usize {
        self.add_by(1, more)
    }

    /// Adds a node that is to join the cluster through that one.
    pub(crate) fn add_by(&mut self, through: usize, more: &[(&str, &str)]) -> usize {
        let id = self.members.len() + 1;
        let server = format!("node-{through}:9093");
        self.members.push(Member::new(id, ("controller.quorum.bootstrap.servers", &server), more));
        self.start(id);
        id
    }

    /// The time that has passed.
    pub(crate) const fn time(&self) -> Instant {
        self.now
    }

    pub(crate) fn clock(&self) -> Now {
        Now { mono: self.now, wall: Timestamp(1_000_000_000).plus(self.now.since(Instant::ZERO)) }
    }

    pub(crate) fn start(&mut self, id: usize) {
        let now = self.clock();
        let member = &mut self.members[id - 1];
        member.start += 1;
        let mut fx = Effects::default();
        match open(member.boot(id), now).unwrap_or_else(|error| panic!("node {id}: {error}")) {
            OpenedDirectory::Founding(mut founding) => {
                founding.start(now, &mut fx);
                member.state = NodeState::Founding(founding);
            }
            OpenedDirectory::Node(mut booted) => {
                booted.metadata.start(now, &mut fx);
                member.state = NodeState::Up(booted);
            }
        }
        self.carry_out(id - 1, Owner::Metadata, fx);
    }

    /// The process ends with all that it had in memory; `survive` percent of what was not flushed is kept.
    pub(crate) fn kill(&mut self, id: usize, survive: u8) {
        let at = id - 1;
        let member = &mut self.members[at];
        member.state = NodeState::Down;
        member.groups = None;
        member.is_stopped = false;
        member.start += 1;
        for disk in member.more_disks.values_mut().chain([&mut member.disk]) {
            *disk = disk.crash_clone(&mut base::Rng::new(self.next_event), survive);
        }
        let broken: Vec<_> = self
            .links
            .iter()
            .filter(|(opener, (to, _))| opener.0 == at || *to == at)
            .map(|(opener, end)| (*opener, *end))
            .collect();
        for (opener, (to, conn)) in broken {
            self.links.remove(&opener);
            let Opener(from, owner, link) = opener;
            if from == at {
                self.after(HOP, to, receiver(conn), Input::Closed { conn });
            } else {
                self.after(HOP, from, owner, Input::LinkDown { link, reason: LinkFailure::Lost });
            }
        }
    }

    /// A node that is down gets an empty disk.
    pub(crate) fn lose_disk(&mut self, id: usize) {
        self.members[id - 1].disk = MemDisk::new();
    }

    /// Changes a line in the file of a node, for its next start.
    pub(crate) fn edit_file(&mut self, id: usize, key: &str, value: &str) {
        self.members[id - 1].settings.insert(key.into(), value.into());
    }

    /// The disk of a node.
    pub(crate) fn disk(&self, id: usize) -> &MemDisk {
        &self.members[id - 1].disk
    }

    /// The disk of another log directory than the first.
    pub(crate) fn other_disk(&mut self, id: usize, path: &str) -> &mut MemDisk {
        self.members[id - 1].more_disks.get_mut(path).unwrap()
    }

    /// As SIGSTOP does: nobody is told.
    pub(crate) fn stop(&mut self, id: usize) {
        self.members[id - 1].is_stopped = true;
    }

    /// The storage owner of a node handles no input, or catches up.
    pub(crate) fn stall_storage(&mut self, id: usize, is_stalled: bool) {
        let waiting = std::mem::replace(&mut self.members[id - 1].stalled, is_stalled.then(Vec::new));
        waiting.into_iter().flatten().for_each(|input| self.handle(id - 1, Owner::Storage, input));
    }

    /// As when a machine that all nodes are on is suspended: nobody does anything, and what was under way comes afterwards.
    pub(crate) fn suspend(&mut self, millis: u64) {
        self.now += Span::from_millis(millis);
    }

    fn after(&mut self, delay: Span, at: usize, owner: Owner, input: Input) {
        self.push(delay, at, Event::Input(owner, input));
    }

    fn push(&mut self, delay: Span, at: usize, event: Event) {
        self.next_event += 1;
        let start = self.members[at].start;
        self.events.insert((self.now + delay, self.next_event), (at, start, event));
    }

    /// Lets so many milliseconds pass.
    pub(crate) fn run(&mut self, millis: u64) {
        let until = self.now + Span::from_millis(millis);
        self.run_until(until, |_| false);
    }

    /// Lets time pass until something is true, a minute at most.
    pub(crate) fn wait(&mut self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let until = self.now + Span::from_secs(60);
        assert!(self.run_until(until, is_so), "{what}: {:#?}", self.log);
    }

    fn run_until(&mut self, until: Instant, is_so: impl Fn(&Self) -> bool) -> bool {
        loop {
            if is_so(self) {
                return true;
            }
            let wake = self.wakes.iter().map(|(_, _, at)| *at).min();
            let event = self.events.keys().next().map(|(at, _)| *at);
            let Some(next) = wake.into_iter().chain(event).min().filter(|next| *next <= until) else {
                self.now = until;
                return false;
            };
            self.now = self.now.max(next);
            if event == Some(next) {
                self.step();
            } else if let Some((at, owner, due)) = self.wakes.iter().find(|(_, _, due)| *due == next).copied()
            {
                self.wakes.remove(&(at, owner, due));
                self.handle(at, owner, Input::Tick);
            }
        }
    }

    fn step(&mut self) {
        let Some((_, (at, start, event))) = self.events.pop_first() else { return };
        if self.members[at].start != start {
            return;
        }
        match (event, &self.members[at].state) {
            (Event::Input(owner, input), _) => self.handle(at, owner, input),
            (Event::Store(request), _) => self.arrive_at_store(at, request),
            (Event::Run(owner, job), NodeState::Up(booted)) => {
                let done = job.run(&booted.shared);
                self.after(HOP, at, owner, Input::JobDone(done));
            }
            (Event::Run(..), NodeState::Founding(_) | NodeState::Down) => {}
        }
    }

    fn handle(&mut self, at: usize, owner: Owner, input: Input) {
        if self.members[at].is_stopped || self.deaf.contains(&(at + 1, owner)) {
            return;
        }
        if let (Owner::Storage, Some(waiting)) = (owner, &mut self.members[at].stalled) {
            return waiting.push(input);
        }
        let mut now = self.clock();
        now.wall.0 += self.clock_offsets.get(&(at + 1)).unwrap_or(&0);
        let mut fx = Effects::default();
        // Before there is a node, everything is for the one machine that there is.
        let is_founding = matches!(self.members[at].state, NodeState::Founding(_));
        let owner = if is_founding { Owner::Metadata } else { owner };
        let mut is_founded = false;
        let Member { state, groups, .. } = &mut self.members[at];
        match state {
            NodeState::Down => return,
            NodeState::Founding(founding) => {
                founding.handle(now, input, &mut fx);
                is_founded = founding.is_done();
            }
            NodeState::Up(booted) => match groups.as_mut().filter(|_| owner == Owner::Groups) {
                Some(substitute) => substitute(now, input, &mut fx),
                None => booted.handle(owner, now, input, &mut fx),
            },
        }
        self.carry_out(at, owner, fx);
        if is_founded {
            self.kill(at + 1, 100);
            self.start(at + 1);
        }
    }

    fn carry_out(&mut self, at: usize, owner: Owner, fx: Effects) {
        assert!(
            fx.fatal.is_none() || self.tolerates_fatal,
            "node {}: {:?}: {:#?}",
            at + 1,
            fx.fatal,
            self.log
        );
        self.members[at].is_stopped |= fx.fatal.is_some();
        for text in fx.log.into_iter().map(|line| line.text).chain(fx.fatal) {
            self.log.push(format!("{} node {}: {text}", self.now.as_nanos() / 1_000_000, at + 1));
        }
        for job in fx.jobs {
            let delay = if matches!(job, Job::Open(_)) { self.opening_time } else { HOP };
            let slow = self.slow_lanes.iter().find(|(id, lane, _)| (*id, *lane) == (at + 1, job.lane()));
            self.push(slow.map_or(delay, |it| Span::from_millis(it.2)), at, Event::Run(owner, job));
        }
        fx.objects.into_iter().for_each(|request| self.send_to_store(at, request));
        for (to, mail) in fx.mail {
            self.after(Span::from_micros(1), at, to, Input::Mail(mail));
        }
        for (conn, reply) in fx.responses {
            self.reply_arrives(at, conn, &reply);
        }
        for conn in fx.close {
            self.hang_up_on(at, conn);
        }
        for Dial { link, host, port, .. } in fx.dials {
            self.dial(Opener(at, owner, link), &host, if port == 9092 { CLIENTS } else { PEER });
        }
        for (link, frame) in fx.sends {
            if let Some((to, conn)) = self.links.get(&Opener(at, owner, link)).copied() {
                let frame = frame.slice(wire::frame::SIZE_BYTES..);
                self.after(HOP, to, receiver(conn), Input::Frame { conn, frame });
            }
        }
        for link in fx.close_links {
            if let Some((to, conn)) = self.links.remove(&Opener(at, owner, link)) {
                self.after(HOP, to, receiver(conn), Input::Closed { conn });
            }
        }
        if let Some(due) = fx.wake_at {
            self.wakes.insert((at, owner, due.max(self.now + Span::from_micros(1))));
        }
    }

    fn dial(&mut self, opener: Opener, host: &str, listener: &'static str) {
        let Opener(from, owner, link) = opener;
        let to = (0..self.members.len()).find(|at| format!("node-{}", at + 1) == host);
        let up = to.filter(|to| !matches!(self.members[*to].state, NodeState::Down));
        let Some(to) = up else {
            return self.after(HOP * 2, from, owner, Input::LinkDown { link, reason: LinkFailure::Refused });
        };
        let conn = self.connect_by(to, listener);
        self.dialled.insert((from + 1, owner, to + 1, listener));
        self.links.insert(opener, (to, conn));
        self.after(HOP * 2, from, owner, Input::LinkUp { link });
    }

    fn connect_by(&mut self, to: usize, listener: &str) -> ConnId {
        self.members[to].next_conn += 1;
        let conn = ConnId(self.members[to].next_conn);
        let input = Input::Connected {
            conn,
            peer: ([10, 0, 0, 7], 0).into(),
            listener: listener.into(),
            subject: None,
        };
        self.after(HOP, to, receiver(conn), input);
        conn
    }

    fn opener_of(&self, at: usize, conn: ConnId) -> Option<Opener> {
        self.links.iter().find(|(_, end)| **end == (at, conn)).map(|(opener, _)| *opener)
    }

    fn reply_arrives(&mut self, at: usize, conn: ConnId, reply: &EncodedFrame) {
        let mut bytes = BytesMut::new();
        for fragment in &reply.fragments {
            match fragment {
                Fragment::Bytes(part) => bytes.extend_from_slice(part),
                Fragment::File { file, position, length } => {
                    let mut part = vec![0; *length as usize];
                    assert_eq!(file.read_at(&mut part, *position), Ok(part.len()));
                    bytes.extend_from_slice(&part);
                }
            }
        }
        let frame = bytes.freeze().slice(wire::frame::SIZE_BYTES..);
        match self.opener_of(at, conn) {
            Some(Opener(from, owner, link)) => {
                self.replicated.extend((owner == Owner::Replication).then_some(frame.len()));
                self.after(HOP, from, owner, Input::LinkFrame { link, frame });
            }
            None => self.replies.entry((at, conn)).or_default().push(frame),
        }
    }

    fn hang_up_on(&mut self, at: usize, conn: ConnId) {
        if let Some(opener) = self.opener_of(at, conn) {
            self.links.remove(&opener);
            let Opener(from, owner, link) = opener;
            self.after(HOP, from, owner, Input::LinkDown { link, reason: LinkFailure::Lost });
        }
    }

    // --- looking and asking ---

    /// Replaces the groups owner of a node that runs.
    pub(crate) fn replace_groups(&mut self, id: usize, substitute: Substitute) {
        self.members[id - 1].groups = Some(substitute);
    }

    /// The owners of a node that runs.
    pub(crate) fn node(&self, id: usize) -> Option<&Booted> {
        match &self.members[id - 1].state {
            NodeState::Up(booted) => Some(booted),
            NodeState::Down | NodeState::Founding(_) => None,
        }
    }

    pub(crate) fn is_serving(&self, id: usize) -> bool {
        self.node(id).is_some_and(|node| node.metadata.is_serving())
    }

    /// Tells an owner something.
    pub(crate) fn deliver(&mut self, id: usize, owner: Owner, input: Input) {
        self.after(HOP, id - 1, owner, input);
    }

    /// The node that is the controller.
    pub(crate) fn controller(&self) -> Option<usize> {
        (1..=self.members.len()).find(|id| self.node(*id).is_some_and(|node| node.metadata.is_controller()))
    }

    /// Waits until all nodes that run serve.
    pub(crate) fn all_serve(&mut self) {
        self.wait("all serve", |cluster| {
            (1..=cluster.members.len())
                .all(|id| matches!(cluster.members[id - 1].state, NodeState::Down) || cluster.is_serving(id))
        });
    }

    /// Asks a node as a client does, and waits for the answer.
    pub(crate) fn call<R: Request>(&mut self, id: usize, version: i16, request: &R) -> R::Response {
        let conn = self.send(id, version, request);
        self.await_response::<R>(id, version, conn)
    }

    /// Sends a node something as a client does.
    pub(crate) fn send<R: Request>(&mut self, id: usize, version: i16, request: &R) -> ConnId {
        let conn = self.connect_by(id - 1, CLIENTS);
        self.send_on((id, conn), version, request)
    }

    /// Connects to any listener, as a client does.
    pub(crate) fn connect_to_listener(&mut self, id: usize, listener: &str) -> ConnId {
        self.connect_by(id - 1, listener)
    }

    /// Sends a request over a connection that is open.
    pub(crate) fn send_on<R: Request>(
        &mut self,
        (id, conn): (usize, ConnId),
        version: i16,
        request: &R,
    ) -> ConnId {
        let encoded = wire::encode_request(1, Some(&"client".into()), version, request).unwrap();
        let frame = encoded.bytes.slice(wire::frame::SIZE_BYTES..);
        self.after(HOP * 2, id - 1, receiver(conn), Input::Frame { conn, frame });
        conn
    }

    pub(crate) fn has_response(&self, id: usize, conn: ConnId) -> bool {
        self.replies.contains_key(&(id - 1, conn))
    }

    /// Waits for the answer to what was sent over a connection.
    pub(crate) fn await_response<R: Request>(
        &mut self,
        id: usize,
        version: i16,
        conn: ConnId,
    ) -> R::Response {
        self.wait(R::KEY.name(), |cluster| cluster.has_response(id, conn));
        let frame = self.replies.remove(&(id - 1, conn)).unwrap().remove(0);
        let mut reader = Reader::new(frame);
        wire::decode_response_head(&mut reader, R::KEY, version).unwrap();
        R::Response::decode(&mut reader, version).unwrap()
    }
}

/// Nodes have one reactor; while founding, the machine takes what is for it.
const fn receiver(_conn: ConnId) -> Owner {
    Owner::Reactor(0)
}

impl Member {
    fn new(id: usize, way: (&str, &str), more: &[(&str, &str)]) -> Self {
        let own = [
            ("log.dirs", "data".to_owned()),
            ("node.id", id.to_string()),
            ("listeners", format!("{CLIENTS}://node-{id}:9092,{PEER}://node-{id}:9093")),
            (way.0, way.1.to_owned()),
        ];
        let own = own
            .into_iter()
            .chain(more.iter().map(|(key, value)| (*key, value.replace("{id}", &id.to_string()))));
        let settings = own.map(|(key, value)| (key.to_owned(), value)).collect();
        Self {
            state: NodeState::Down,
            groups: None,
            disk: MemDisk::new(),
            more_disks: BTreeMap::new(),
            settings,
            start: 0,
            is_stopped: false,
            stalled: None,
            next_conn: 0,
        }
    }

    fn boot(&mut self, id: usize) -> Boot {
        let none = Overrides::new();
        let layers = Layers { broker: &none, cluster: &none, fixed: &self.settings };
        let endpoint =
            |listener: &str, port| Endpoint { listener: listener.into(), host: format!("node-{id}"), port };
        let config = NodeConfig::resolve(&layers).unwrap();
        let mut endpoints = vec![endpoint(CLIENTS, 9092), endpoint(PEER, 9093)];
        endpoints.retain(|endpoint| config.listeners.named(&endpoint.listener).is_some());
        for advertised in &config.listeners.advertised {
            let own = endpoints.iter_mut().filter(|endpoint| endpoint.listener == advertised.name);
            own.for_each(|endpoint| endpoint.host.clone_from(&advertised.host));
        }
        let open = |path: &String| crate::DiskToOpen {
            path: path.clone(),
            disk: Ok(Arc::new(self.more_disks.entry(path.clone()).or_default().clone())),
        };
        Boot {
            more_disks: config.log.more_dirs.iter().map(open).collect(),
            config,
            fixed: self.settings.clone(),
            disk: Arc::new(self.disk.clone()),
            directory: "data".into(),
            journal_sizes: seglog::dir::JournalSizes::tiny(16 << 10),
            tier_sizes: tier::Sizes::TINY,
            boot_id: format!("boot-{}", self.start),
            endpoints,
            reactors: 1,
            seed: 100 * id as u64 + self.start,
            secret: auth::NodeSecret::new([7; 32]),
            audit: Arc::new(crate::security::audit::NoAudit),
            tokens: Arc::new(auth::sasl::NoTokens),
            kerberos: Arc::new(auth::sasl::NoKerberos),
            check_stores: crate::NO_STORES,
            encryption: Arc::new(auth::NoEncryption),
        }
    }
}

/// A setting with which a new cluster is like one that an earlier release has formed, at this `ottla.version`.
pub(crate) const EARLIER_LEVEL: &str = "test.ottla.version";

pub(crate) fn as_earlier_release(
    mut updates: Vec<FeatureUpdate>,
    settings: &Overrides,
) -> Vec<FeatureUpdate> {
    for update in updates.iter_mut().filter(|update| update.name == OTTLA_VERSION) {
        update.level = settings.get(EARLIER_LEVEL).map_or(update.level, |level| level.parse().unwrap());
    }
    updates
}
