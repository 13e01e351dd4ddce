//! Runs in which one node is half broken and stays so, at the default timeouts. The other nodes have to serve
//! within a deadline, the health model has to name the node, and the cure must do no harm.

use super::{Disaster, Span};
use crate::node::{CLIENTS, VOTERS};
use crate::scenario::layout::Layout;
use crate::scenario::options::Options;
use crate::world::network::Endpoint;
use crate::world::queue::Event;
use crate::world::{Outcome, World};
use base::{BrokerId, Instant, Rng};
use broker::health::Standing;
use cluster::PartitionState;
use cluster::config::Cause;
use cluster::health::Demotions;

/// What is wrong with the victim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastingFault {
    /// No disk task ends, including the writes of the metadata log.
    HungDisk,
    /// Each disk task takes half a second.
    SlowDisk,
    /// The same, with breaks of a few seconds.
    FlappingDisk,
    /// All nodes have slow disks.
    AllSlow,
    /// Its replication listener drops the packets of other nodes.
    CutPort,
    /// Packets of more than 1,400 bytes between it and the other nodes are dropped.
    SmallMtu,
    /// It reaches clients, and no other node.
    Isolated,
    /// It is cut off from one other broker, which is not the controller.
    CutPair,
    /// It runs for one second in seven.
    Pauses,
    /// It restarts with a clock that is thirty days ahead.
    ClockAhead,
    /// The same, two hours behind.
    ClockBehind,
}

impl LastingFault {
    /// All of them.
    pub const ALL: [Self; 11] = [
        Self::HungDisk,
        Self::SlowDisk,
        Self::FlappingDisk,
        Self::AllSlow,
        Self::CutPort,
        Self::SmallMtu,
        Self::Isolated,
        Self::CutPair,
        Self::Pauses,
        Self::ClockAhead,
        Self::ClockBehind,
    ];

    /// The seconds after which all partitions take writes, the diagnosis, and the check that names the cause.
    const fn expected(self) -> (u64, Option<Cause>, &'static str) {
        match self {
            Self::HungDisk => (17, Some(Cause::StalledDisk), "flush"),
            Self::SlowDisk | Self::FlappingDisk => (20, Some(Cause::SlowDisk), "flush"),
            Self::AllSlow => (20, None, "flush"),
            Self::CutPort => (25, Some(Cause::Unreachable), "demotion"),
            Self::SmallMtu | Self::CutPair => (25, Some(Cause::Partitioned), "demotion"),
            Self::Isolated => (14, None, "isolation"),
            Self::Pauses => (25, Some(Cause::Pauses), "pauses"),
            Self::ClockAhead | Self::ClockBehind => (15, Some(Cause::Clock), "clock"),
        }
    }
}

const SLOW: Span = Span::from_millis(500);
/// How long the fault is watched after its deadline.
const WATCHED_FOR: Span = Span::from_secs(35);

struct Trial<'a> {
    run: &'a mut Disaster,
    fault: LastingFault,
    victim: usize,
    /// The active controller when the fault began.
    controller: usize,
    began: Instant,
}

/// Runs one seed, which decides whether the victim is the controller, and `min.insync.replicas`. With
/// `demotes` off, only the leaders' own rules are left; that is for [`LastingFault::CutPort`].
#[must_use]
pub fn run_lasting(options: Options, fault: LastingFault, demotes: bool) -> Outcome {
    let layout = Layout::with_three_brokers(&mut Rng::new(options.seed).fork(7), options.nodes);
    let mut world = World::with_layout(options, layout);
    for node in &mut world.nodes {
        node.use_default_timeouts();
        node.set("ottla.auto.demotion.enable", &demotes.to_string());
        node.set("inter.broker.listener.name", CLIENTS.name);
        node.set("listener.security.protocol.map", "PEERS:PLAINTEXT,PLAINTEXT:PLAINTEXT");
        node.set("offsets.topic.num.partitions", "5");
        node.set("transaction.state.log.num.partitions", "5");
    }
    Disaster::run(world, |run| {
        let mut trial = Trial::prepare(run, fault)?;
        if demotes { trial.play() } else { trial.play_without_demotion() }
    })
}

fn ensure(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

fn id_of(node: usize) -> BrokerId {
    BrokerId(i32::try_from(node + 1).unwrap_or(0))
}

impl<'a> Trial<'a> {
    fn prepare(run: &'a mut Disaster, fault: LastingFault) -> Result<Self, String> {
        let world = &mut run.world;
        (world.steps_max, world.calm, world.swarm.down_micros_max) = (5_000_000, true, 500_000);
        (0..world.nodes.len()).for_each(|node| world.at(Span::ZERO, Event::Start(node)));
        run.until(World::unsettled)?;
        let min_isr = if run.rng.chance(1, 2) { "1" } else { "2" };
        run.insist("a topic", |run| run.create((6, 3), &[("min.insync.replicas", min_isr)]))?;
        if fault == LastingFault::SlowDisk {
            // No client writes to it: it only shows whether an ISR shrinks too far.
            let written = run.ledger.partitions();
            run.insist("a topic", |run| run.create((6, 2), &[("min.insync.replicas", "1")]))?;
            run.ledger.records.retain(|partition, _| written.contains(partition));
        }
        run.use_coordinators()?;
        run.audit()?;
        let pause = run.rng.between(5_000, 8_000);
        run.pass(Span::from_millis(pause))?;
        run.until(World::unsettled)?;
        let world = &run.world;
        let mut brokers = world.layout.first_broker()..world.nodes.len();
        let is_controller = |node: &usize| world.nodes[*node].is_controller();
        let others: Vec<usize> = brokers.clone().filter(|node| !is_controller(node)).collect();
        let victim = match brokers.find(is_controller) {
            // Of two equal ends of a link, the one with the higher id is demoted.
            _ if fault == LastingFault::CutPair => others[others.len() - 1],
            Some(controller) if world.options.seed % 2 == 1 => controller,
            Some(_) | None => others[run.rng.index(others.len())],
        };
        let controller = (0..VOTERS).find(is_controller).ok_or("there is no controller")?;
        let mut trial = Self { began: world.now, run, fault, victim, controller };
        trial.inject(others[0]);
        Ok(trial)
    }

    fn inject(&mut self, other: usize) {
        let (world, victim) = (&mut self.run.world, self.victim);
        let mut cut = |other: usize| {
            let (one, other) = (Endpoint::Node(victim), Endpoint::Node(other));
            world.net.cuts.extend([((one, other), 1), ((other, one), 1)]);
        };
        match self.fault {
            LastingFault::HungDisk => world.nodes[victim].is_disk_hung = true,
            LastingFault::SlowDisk | LastingFault::FlappingDisk => world.nodes[victim].disk_delay = SLOW,
            LastingFault::AllSlow => world.nodes.iter_mut().for_each(|node| node.disk_delay = SLOW),
            LastingFault::CutPort => world.net.cut_port = Some(victim),
            LastingFault::SmallMtu => world.net.small_mtu = Some(victim),
            LastingFault::Isolated => (0..world.options.nodes).filter(|node| *node != victim).for_each(cut),
            LastingFault::CutPair => cut(other),
            LastingFault::Pauses => {}
            LastingFault::ClockAhead => {
                world.crash(victim);
                world.nodes[victim].wall_ahead = Span::from_secs(30 * 24 * 3_600);
            }
            LastingFault::ClockBehind => {
                world.crash(victim);
                world.nodes[victim].wall_behind = Span::from_secs(2 * 3_600);
            }
        }
    }

    fn play(&mut self) -> Result<(), String> {
        let deadline = Span::from_secs(self.fault.expected().0);
        self.work_until(deadline, |_| Ok(()))?;
        self.check_service()?;
        self.check_clients_leave()?;
        let before = self.states();
        self.work_until(deadline + WATCHED_FOR, Self::check_diagnosis)?;
        // The balancer may give a new partition another preferred leader, which is elected half a minute later.
        let is_balanced = |old: &PartitionState, new: &PartitionState| {
            let is_first_move = (old.leader_epoch.0, new.leader_epoch.0) == (0, 1);
            is_first_move && new.leader == Some(new.replicas[0]) && new.leader != Some(id_of(self.victim))
        };
        let moved = before
            .into_iter()
            .zip(self.states())
            .find(|(old, new)| old.leader_epoch != new.leader_epoch && !is_balanced(old, new));
        ensure(moved.is_none(), || format!("leaders flap: {moved:?}"))?;
        self.check_service()?;
        self.check_findings()?;
        self.heal()
    }

    /// Leaders hand over when their followers exceed the lag time, and no ISR has only its leader.
    fn play_without_demotion(&mut self) -> Result<(), String> {
        self.run.ledger.partitions().iter().try_for_each(|partition| self.run.write(partition).map(drop))?;
        self.work_until(Span::from_secs(55), |_| Ok(()))?;
        for partition in self.run.ledger.partitions() {
            ensure(self.run.write(&partition)?.is_some(), || format!("{partition:?} takes no writes"))?;
        }
        self.run.audit().map(drop)
    }

    fn work_until(&mut self, time: Span, check: impl Fn(&Self) -> Result<(), String>) -> Result<(), String> {
        while self.run.world.now < self.began + time {
            let (now, node) = (self.run.world.now, &mut self.run.world.nodes[self.victim]);
            if self.fault == LastingFault::Pauses && now >= node.paused_until + Span::from_secs(1) {
                node.paused_until = now + Span::from_secs(6);
            } else if self.fault == LastingFault::FlappingDisk {
                let is_break = (26_000..33_000).contains(&now.since(self.began).as_millis());
                node.disk_delay = if is_break { Span::ZERO } else { SLOW };
            }
            let partitions = self.run.ledger.partitions();
            let partition = &partitions[self.run.rng.index(partitions.len())];
            self.run.write(partition)?;
            self.run.pass(Span::from_millis(300))?;
            let small = self.states().into_iter().find(|state| state.isr.len() < 2);
            ensure(small.is_none(), || format!("an ISR has shrunk below two: {small:?}"))?;
            self.check_readiness()?;
            check(self)?;
        }
        Ok(())
    }

    fn states(&self) -> Vec<PartitionState> {
        let view = self.run.latest_view();
        let topics = view.iter().flat_map(|view| view.image.topics());
        topics.flat_map(|topic| topic.partitions.iter().map(|state| PartitionState::clone(state))).collect()
    }

    fn standing(&self, node: usize) -> Standing {
        let booted = self.run.world.nodes[node].booted();
        booted.map(|booted| booted.shared.health.board.status().standing).unwrap_or_default()
    }

    /// Each request succeeds at its first attempt.
    fn check_service(&mut self) -> Result<(), String> {
        self.check_diagnosis()?;
        if self.fault == LastingFault::AllSlow {
            let is_same = self.run.world.nodes[self.controller].is_controller();
            return ensure(is_same, || "the controller has changed".to_owned());
        }
        let victim = id_of(self.victim);
        self.run.avoided = Some(victim);
        let kept = self.states().into_iter().find(|state| state.leader == Some(victim));
        ensure(kept.is_none(), || format!("node {victim} still leads {kept:?}"))?;
        for partition in self.run.ledger.partitions() {
            ensure(self.run.write(&partition)?.is_some(), || format!("{partition:?} takes no writes"))?;
            ensure(self.run.transact(&partition)?.is_some(), || format!("no transaction in {partition:?}"))?;
            ensure(self.run.commit_offset(&partition)?.is_some(), || "an offset commit fails".to_owned())?;
        }
        Ok(())
    }

    fn check_diagnosis(&self) -> Result<(), String> {
        let demotions = Demotions::of(&self.run.latest_view().ok_or("no node runs")?.image);
        let found: Vec<_> = demotions.0.iter().filter_map(|(id, it)| Some((*id, it.cause?))).collect();
        let expected = Vec::from_iter(self.fault.expected().1.map(|cause| (id_of(self.victim), cause)));
        // Large entries of the metadata log block its heartbeats, so it may be fenced first.
        let is_fenced = self.fault == LastingFault::SmallMtu
            && self.run.latest_view().is_some_and(|view| !view.image.serves(id_of(self.victim)));
        ensure(found == expected || (is_fenced && found.is_empty()), || {
            format!("demoted are {found:?}, not {expected:?}")
        })
    }

    fn is_victim_cut_off(&self) -> bool {
        [LastingFault::HungDisk, LastingFault::Isolated].contains(&self.fault)
    }

    fn check_clients_leave(&mut self) -> Result<(), String> {
        if !self.is_victim_cut_off() {
            return Ok(());
        }
        ensure(self.standing(self.victim) != Standing::Connected, || {
            "the victim keeps its clients".to_owned()
        })?;
        let conn = self.run.world.open_for_visitor(self.victim);
        self.run.world.visitors.open.insert(conn);
        self.run.pass(Span::from_secs(6))?;
        self.run.world.visitors.arrived.clear();
        ensure(!self.run.world.visitors.has(conn), || "a client of the victim stays connected".to_owned())
    }

    fn check_readiness(&self) -> Result<(), String> {
        let may_be_unready =
            (self.is_victim_cut_off() || self.fault == LastingFault::SmallMtu).then_some(self.victim);
        let mut others = (0..self.run.world.nodes.len()).filter(|node| Some(*node) != may_be_unready);
        let unready = others.find(|node| self.standing(*node).unreadiness().is_some());
        ensure(unready.is_none(), || format!("node {:?} is unready", unready.map(id_of)))
    }

    /// An isolated node is named by itself, any other by a healthy node.
    fn check_findings(&self) -> Result<(), String> {
        let (victim, check) = (id_of(self.victim), self.fault.expected().2);
        let witness =
            if self.fault == LastingFault::Isolated { self.victim } else { (self.victim + 1) % VOTERS };
        let health = &self.run.world.nodes[witness].booted().ok_or("a node is down")?.shared.health;
        let findings = health.findings_of_cluster(id_of(witness));
        let is_named = findings.iter().any(|finding| finding.node == victim && finding.check == check);
        ensure(is_named, || format!("no finding on {check} names node {victim}: {findings:#?}"))?;
        let is_ready = self.standing(self.victim).unreadiness().is_none();
        ensure(!(is_ready && self.is_victim_cut_off()), || "the victim is ready".to_owned())
    }

    /// The victim gets its place back, no finding is left, and all acknowledged records are there.
    fn heal(&mut self) -> Result<(), String> {
        let world = &mut self.run.world;
        (world.net.cut_port, world.net.small_mtu) = (None, None);
        world.end_faults();
        self.run.pass(Span::from_secs(if self.fault == LastingFault::Pauses { 50 } else { 35 }))?;
        self.run.until(World::unsettled)?;
        let victim = id_of(self.victim);
        let is_away = |state: &PartitionState| state.replicas[0] == victim && state.leader != Some(victim);
        // After a fence, leaders return with the periodic election.
        let away = self.states().into_iter().find(is_away).filter(|_| self.fault != LastingFault::Isolated);
        ensure(away.is_none(), || format!("node {victim} has not got back {away:?}"))?;
        for booted in self.run.world.nodes.iter().filter_map(|node| node.booted()) {
            let mut left = booted.shared.health.findings();
            left.retain(|(_, it)| self.fault != LastingFault::ClockBehind || !it.what.contains("has jumped"));
            ensure(left.is_empty(), || format!("findings are left: {left:#?}"))?;
        }
        self.run.audit().map(drop)
    }
}
