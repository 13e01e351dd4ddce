//! The simulation of one seed: nodes, their clients, the network between them, virtual time, faults, and the final
//! checks.

mod clients;
mod disaster;
mod drive;
mod faults;
mod final_checks;
mod inherit;
mod lifecycle;
mod losses;
mod network;
mod oracle;
mod outages;
mod outsider;
mod queue;
mod safety;
mod schemas;
mod share_group;
mod store;
mod store_requests;
mod tier_checks;
mod transactions;
mod visitors;

use crate::clients::client::Client;
use crate::clients::group::Participant;
use crate::history::History;
use crate::node::{SimNode, arm};
use crate::report::{Ends, Report};
use crate::scenario::layout::Layout;
use crate::scenario::options::Options;
use crate::scenario::swarm::Swarm;
use crate::trace::Trace;
use base::{Instant, Now, Rng, Span, Timestamp};
use broker::ConnId;
pub use disaster::{LastingFault, run_disaster, run_lasting};
use network::Network;
use oracle::Oracle;
use outsider::Outsider;
use queue::{Event, Queue};
use schemas::Schemas;
use std::collections::{BTreeMap, BTreeSet};
use visitors::Visitors;
pub use visitors::{Cluster, ConnectError, Process};

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// What happened.
    pub report: Report,
    /// A hash over every event.
    pub hash: u64,
    /// The files as they are in the end, if they are kept: an archive for `tests/sim/earlier`.
    pub files: Option<Vec<u8>>,
    /// What went wrong, with the latest events.
    pub failure: Option<String>,
}

/// Wall time at the start of every run.
const EPOCH_MS: i64 = 1_760_000_000_000;
/// A run that takes longer than this (in its own time) is stuck.
const STUCK_AFTER: Span = Span::from_secs(3_600);
/// So is one of more events than this.
const STEPS_MAX: u64 = 500_000;

/// The name of the client that looks after the cluster.
const OPERATOR: u64 = 1_000;
/// By how much clients are slower in a slow run.
const SLOW: u32 = 1_500;

struct World {
    options: Options,
    layout: Layout,
    swarm: Swarm,
    now: Instant,
    queue: Queue,
    rng: Rng,
    schedule: Rng,
    nodes: Vec<SimNode>,
    net: Network,
    clients: BTreeMap<u64, Client>,
    /// How many partitions of a topic have producers and consumers.
    populated: BTreeMap<String, i32>,
    /// Each client's connection. Frames from earlier connections are dropped.
    connections: BTreeMap<u64, ConnId>,
    history: History,
    schemas: Schemas,
    outsider: Outsider,
    store: store::Store,
    visitors: Visitors,
    oracle: Oracle,
    trace: Trace,
    report: Report,
    sent: u32,
    steps: u64,
    steps_max: u64,
    calm: bool,
    /// Counts faults.
    faults: u32,
    /// Directories of unknown topics that nodes have reported and keep.
    strays: BTreeSet<(usize, String)>,
    /// The node whose files are corrupted.
    rotten: Option<usize>,
    /// The bits that were flipped in its logs.
    flips: Vec<faults::Flip>,
    /// A node whose disk was lost, until its replicas are complete again.
    lost: Option<usize>,
    /// By how much clients are slower than usual. In a slow run committed offsets expire.
    slowness: u32,
    /// How much later than in other runs the simulated time starts.
    later: Span,
}

/// The default number of nodes for a seed: one, often three, sometimes five.
#[must_use]
pub fn nodes_of(seed: u64) -> usize {
    match Rng::new(seed).fork(6).below(10) {
        0 => 5,
        1..=4 => 3,
        _ => 1,
    }
}

/// Runs one seed.
#[must_use]
pub fn run(options: Options) -> Outcome {
    arm(options.bug);
    let _earlier = base::marks::take();
    let mut world = World::new(options);
    let mut files = None;
    let mut failure = world.play().err();
    if failure.is_none() && world.options.keeps_files {
        files = world.pack_files().map_err(|reason| failure = Some(reason)).ok();
    }
    if failure.is_some() {
        (0..world.nodes.len()).for_each(|node| world.trace_logs(node));
    }
    let failure = failure.map(|reason| format!("{reason}\n{}", world.trace.recent()));
    arm(None);
    let mut report = world.report;
    report.marks = base::marks::take();
    report.acked = world.history.acked();
    report.millis = world.now.since(Instant::ZERO).as_millis();
    report.committed = world.history.promises.acked;
    report.assigned = world.history.promises.assigned;
    report.transactions = Ends::of(&world.history.transactions);
    report.faults_drawn = world.faults;
    Outcome { report, hash: world.trace.hash(), files, failure }
}

impl World {
    fn new(options: Options) -> Self {
        let layout = Layout::draw(&mut Rng::new(options.seed).fork(7), options.nodes);
        Self::with_layout(options, layout)
    }

    fn with_layout(options: Options, layout: Layout) -> Self {
        let rng = Rng::new(options.seed);
        let replicas = layout.replicas(options.replicas);
        let mut swarm = Swarm::draw(&mut rng.fork(5), options.nodes, replicas);
        if options.has_queue {
            swarm.spare_disks();
        }
        let node = |index| SimNode::new(index, (&options, &layout), &swarm, &rng);
        let mut pace = rng.fork(4);
        let slowness = match options.nodes {
            1 if pace.chance(1, 10) && !options.has_queue => SLOW,
            1 => 1,
            // What happens among nodes takes seconds.
            _ => u32::try_from(pace.between(10, 40)).unwrap_or(10),
        };
        let mut history = History::new(options.nodes, replicas, swarm.loses_disks(), options.has_tier);
        history.has_safe_defaults = !options.may_inherit();
        Self {
            schedule: options.omissions.salted(rng.fork(2)),
            nodes: (0..options.nodes).map(node).collect(),
            rng: options.omissions.salted(rng.fork(3)),
            trace: Trace::new(options.keep_trace, options.is_story),
            history,
            schemas: Schemas::new(rng.fork(8)),
            outsider: Outsider::new(rng.fork(9)),
            store: store::Store::new(rng.fork(11)),
            visitors: Visitors::default(),
            oracle: Oracle::default(),
            options,
            layout,
            swarm,
            now: Instant::from_nanos(1),
            queue: Queue::default(),
            net: Network::default(),
            clients: BTreeMap::new(),
            populated: BTreeMap::new(),
            connections: BTreeMap::new(),
            report: Report::default(),
            sent: 0,
            steps: 0,
            steps_max: STEPS_MAX,
            calm: false,
            faults: 0,
            strays: BTreeSet::new(),
            rotten: None,
            flips: Vec::new(),
            lost: None,
            slowness,
            later: Span::ZERO,
        }
    }

    fn wall(&self) -> Now {
        let millis = i64::try_from(self.now.as_nanos() / 1_000_000).unwrap_or(0);
        Now { mono: self.now, wall: Timestamp(EPOCH_MS + millis).plus(self.later) }
    }

    /// The node's current time.
    fn node_now(&self, node: usize) -> Now {
        let now = self.wall();
        let SimNode { wall_ahead, wall_behind, .. } = self.nodes[node];
        Now {
            wall: Timestamp(now.wall.plus(wall_ahead).0.saturating_sub_unsigned(wall_behind.as_millis())),
            ..now
        }
    }

    fn at(&mut self, delay: Span, event: Event) {
        self.queue.push(self.now + delay, event);
    }

    fn some_micros(&mut self, low: u64, high: u64) -> Span {
        Span::from_micros(self.schedule.between(low, high))
    }

    /// True while crashes strike what is under way.
    const fn may_strike(&self) -> bool {
        !self.calm && !self.options.omissions.strikes
    }

    /// True for a run with more than one node.
    const fn is_cluster(&self) -> bool {
        self.options.nodes > 1
    }

    fn play(&mut self) -> Result<(), String> {
        for name in 1..=2 {
            self.add_client(Client::admin(name, self.swarm.trims, self.options.omissions.topics));
        }
        if !self.options.omissions.groups {
            self.add_participants();
        }
        if self.swarm.loses_disks() {
            self.add_client(Client::operator(OPERATOR));
        }
        for node in 0..self.nodes.len() {
            self.at(Span::ZERO, Event::Start(node));
        }
        self.refuse_first_partition();
        self.at(Span::from_millis(200), Event::Fault);
        self.at(Span::from_millis(300), Event::RegisterSchema);
        self.begin_with_outsider();
        self.begin_with_earlier_files()?;
        if !self.options.omissions.transactions {
            self.add_transactors();
        }
        if self.options.has_queue {
            self.add_share_group();
        }
        while self.sent < self.options.operations || self.now < Instant::ZERO + self.options.lasts {
            self.step()?;
        }
        self.settle()?;
        self.drain_queue()?;
        self.check_schemas()?;
        self.check_rights()?;
        self.run_final_checks()
    }

    /// Adds groups whose members share partitions, and clients that commit without a group.
    fn add_participants(&mut self) {
        let mut name = 2;
        // Later runs check these files without their clients, so the groups need names of their own.
        let prefix = if self.options.keeps_files { "earlier-" } else { "" };
        for group in 0..self.rng.between(1, 2) {
            for at in 0..self.rng.between(1, 4) {
                name += 1;
                let instance = self.rng.chance(1, 3).then(|| format!("instance-{at}"));
                let slowness = if self.is_cluster() { 4 } else { self.slowness };
                let member = Participant::member(&format!("{prefix}group-{group}"), instance, slowness);
                self.add_client(Client::participant(name, member));
            }
        }
        // The offsets of a slow committer are forgotten for their age, and rightly so.
        let committers = if self.slowness < SLOW { 2 } else { 0 };
        for at in 0..committers {
            name += 1;
            let committer = Participant::committer(&format!("{prefix}committer-{at}"));
            self.add_client(Client::participant(name, committer));
        }
    }

    fn add_client(&mut self, client: Client) {
        let name = client.name;
        self.clients.insert(name, client.among(&self.layout, self.history.replicas()));
        self.connect(name);
        self.schedule_client(name, Span::from_millis(1));
    }

    fn step(&mut self) -> Result<(), String> {
        let Some(((at, number), event)) = self.queue.pop() else {
            return Err("nothing is left to happen".into());
        };
        self.now = at;
        let wall = self.wall().wall;
        self.nodes.iter().for_each(|node| node.disk.set_clock(wall));
        self.steps += 1;
        if at > Instant::ZERO + STUCK_AFTER || self.steps > self.steps_max {
            return Err(format!("stuck: {} of {} requests sent", self.sent, self.options.operations));
        }
        match event.owner_id() {
            Some(owner_id) if self.is_paused(owner_id) => {
                self.queue.put_off(number, self.nodes[owner_id.node].paused_until, event);
            }
            Some(_) | None => self.happen(event)?,
        }
        self.check_safety_again()?;
        self.oracle.wrong.take().map_or(Ok(()), Err)
    }

    fn happen(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Input(owner_id, input) => self.input(owner_id, input),
            Event::Done(owner_id, done) => self.input(owner_id, broker::Input::JobDone(done)),
            Event::Wake(owner_id) => self.wake(owner_id),
            Event::Run(owner_id, job) => self.run_job(owner_id, job),
            Event::Arrive(conn, direction, piece) => self.arrive(conn, direction, piece),
            Event::Dial(conn, times) => self.dialled(conn, times),
            Event::GiveUp(conn, direction) => self.give_up(conn, direction),
            Event::Client(name) => self.client_acts(name),
            Event::Impatient(name, correlation) => {
                self.time_out_client(name, correlation);
                Ok(())
            }
            Event::Leave(owner_id, until) => {
                self.leave(owner_id, until);
                Ok(())
            }
            Event::Start(node) => self.start_node(node),
            Event::Store(arrival) => self.arrive_at_store(arrival),
            Event::RegisterSchema => self.register_schema(),
            Event::Intrude => self.intrude(),
            Event::Fault => self.fault(),
            Event::Mend(outage) => {
                self.mend(&outage);
                Ok(())
            }
            Event::Crash(node, incarnation) => {
                if incarnation == self.nodes[node].incarnation && self.may_strike() {
                    self.report.count("crash soon after a start");
                    self.crash(node);
                }
                Ok(())
            }
        }
    }

    /// Adds producers and consumers for every new topic.
    fn populate(&mut self) {
        let mut partitions = Vec::new();
        for (name, count) in self.history.topics() {
            // This runs after every event, and clients stay.
            let populated = self.populated.get(name).copied().unwrap_or(0);
            if populated < count {
                partitions.extend((populated..count).map(|index| (name.clone(), index)));
            }
        }
        for partition in partitions {
            self.populated.insert(partition.0.clone(), partition.1 + 1);
            let known = self
                .clients
                .values()
                .any(|client| client.found().is_some_and(|(watched, _, _)| *watched == partition));
            if !known {
                let name = self.clients.keys().next_back().copied().unwrap_or(0) + 1;
                let padding = self.swarm.padding;
                let rack = usize::try_from(name).unwrap_or(0);
                self.add_client(Client::producer(name, partition.clone(), padding));
                self.add_client(Client::producer(name + 1, partition.clone(), padding));
                let consumer = match name % 2 {
                    0 => Client::consumer(name + 2, partition),
                    _ => Client::committed_consumer(name + 2, partition),
                };
                self.add_client(consumer.in_rack(self.layout.rack_of(rack)));
            }
        }
    }
}
