//! The node's health monitor (`docs/internals/design/cluster.md`). Once a second it
//! measures the node, exchanges reports with the other nodes, and publishes the status and the findings. On the
//! controller it also demotes degraded brokers.
//!
//! It is part of the metadata owner, which takes no partition lock and waits for no flush.

mod clocks;
mod demoting;
mod findings;
mod pauses;
mod prober;
mod standing;
mod traffic;

use super::Metadata;
use crate::monitoring::health::Check;
use crate::monitoring::health::status::{Reports, Standing, Status};
use crate::node::identity::{Address, Identity};
use crate::node::wall_clock::continued;
use crate::owner::effects::{Effects, Input};
use base::{BrokerId, Instant, Now, Rng, Span};
use clocks::Clocks;
use cluster::health::{Demotions, Diagnosis, Report, SLOW_FLUSH, Vitals};
use pauses::Pauses;
use prober::{Port, Prober, Target, Unreachable};
use replica::FlushTimes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

const MEASURE_EVERY: Span = Span::from_secs(1);
/// A log directory without a flush for this long gets one, so that idle and demoted nodes are measured too.
const IDLE_MAX: Span = Span::from_millis(1_500);
/// The findings in a report, and the findings about other nodes that are kept.
const REPORTED_MAX: usize = 8;
const OF_OTHERS_MAX: usize = 200;

/// The state of the monitor.
#[derive(Debug)]
pub(super) struct Monitor {
    prober: Prober,
    pauses: Pauses,
    traffic: traffic::TrafficCheck,
    due: Instant,
    reactors: u16,
    /// Since when the flushes of a log directory have been slow.
    slow_since: BTreeMap<String, Instant>,
    /// The applied metadata entry at which this broker has been found superseded, and when.
    stuck_at: Option<(u64, Instant)>,
    /// When clients are disconnected again at the earliest.
    next_disconnect: Instant,
    /// Whether another node reports a controller.
    pub(super) is_controller_elsewhere: bool,
    /// The other nodes that have just sent a report.
    pub(super) reporting: BTreeSet<BrokerId>,
    of_brokers: Diagnosis,
    of_voters: Diagnosis,
    /// When this node may resign as the controller again.
    next_resignation: Instant,
    /// The severities of each check's findings when they were last logged.
    logged: BTreeMap<Check, Vec<bool>>,
}

/// What one round has measured.
struct Measured {
    vitals: Vitals,
    flushes: Vec<(String, FlushTimes)>,
    unreachable: Vec<Unreachable>,
    clocks: Clocks,
    reports: Reports,
    demotions: Demotions,
}

impl Monitor {
    pub(super) fn new(identity: Identity, reactors: u16, rng: Rng) -> Self {
        Self {
            prober: Prober::new(identity, rng),
            pauses: Pauses::default(),
            traffic: traffic::TrafficCheck::default(),
            due: Instant::ZERO,
            reactors,
            slow_since: BTreeMap::new(),
            stuck_at: None,
            next_disconnect: Instant::ZERO,
            is_controller_elsewhere: false,
            reporting: BTreeSet::new(),
            of_brokers: Diagnosis::default(),
            of_voters: Diagnosis::default(),
            next_resignation: Instant::ZERO,
            logged: BTreeMap::new(),
        }
    }
}

impl Metadata {
    pub(super) fn probe_input(&mut self, now: Now, input: &Input, fx: &mut Effects) {
        self.note_pause(now);
        self.monitor.prober.handle(now, input, &self.shared.health.board, fx);
    }

    pub(super) fn monitor_when_due(&mut self, now: Now, fx: &mut Effects) {
        self.note_pause(now);
        if self.monitor.due <= now.mono {
            self.monitor.due = now.mono + MEASURE_EVERY;
            self.monitor.prober.aim(now.mono, &self.probe_targets(), fx);
            let measured = self.measure(now, fx);
            self.quorum.set_disk_slow(measured.vitals.is_only_slow());
            let standing = self.update_standing(now.mono, &measured, fx);
            self.publish_findings(now, &measured, standing, fx);
            self.demote_degraded(now, &measured, fx);
            self.check_traffic(now, fx);
            self.publish_status(measured, standing);
            self.monitor.prober.probe(now, &self.shared.health.board, fx);
        }
        self.monitor.prober.tick(now, &self.shared.health.board, fx);
        fx.wake(self.monitor.due);
    }

    fn note_pause(&mut self, now: Now) {
        if let Some(pause) = self.monitor.pauses.note_run(now.mono, !self.quorum.is_alone()) {
            self.monitor.prober.excuse(pause);
        }
    }

    /// Every node probes the voters, and brokers probe each other. Controllers may be unable to connect to
    /// brokers, and get their reports with their probes.
    fn probe_targets(&self) -> BTreeMap<Target, Address> {
        let config = &self.node.config;
        let brokers = self.live_brokers().filter(|_| config.roles.broker);
        let mut targets: BTreeMap<Target, Address> =
            brokers.filter_map(|id| Some(((id, Port::Replication), self.view.peer_address(id)?))).collect();
        for (voter, _) in self.voters() {
            let Some(address) = self.peers.nodes.address(voter) else { continue };
            let known = targets.get(&(voter, Port::Replication));
            if known.is_none_or(|known| (&known.host, known.port) != (&address.host, address.port)) {
                targets.insert((voter, Port::Quorum), address.clone());
            }
        }
        targets.retain(|(node, _), _| *node != config.node_id);
        targets
    }

    fn live_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.committed.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id)
    }

    fn measure(&mut self, now: Now, fx: &mut Effects) -> Measured {
        let reports = self.shared.health.board.fresh_reports(now.mono);
        // A report from before the loss of the controller proves nothing.
        let recent = || reports.iter().filter(|(_, (at, _))| now.mono.since(*at) <= MEASURE_EVERY * 3);
        self.monitor.is_controller_elsewhere = recent().any(|(_, (_, report))| report.has_controller);
        self.monitor.reporting = recent().map(|(node, _)| *node).collect();
        let (flushes, clocks) = (self.measure_flushes(now.mono, fx), self.compare_clocks(now, &reports));
        self.shared.clock.set_majority(clocks.majority);
        let unreachable = self.monitor.prober.unreachable(now.mono);
        let brokers = unreachable.iter().filter(|it| it.target.1 == Port::Replication);
        let vitals = Vitals {
            flush_latency: flushes.iter().filter_map(|(_, times)| times.latency).max(),
            flush_age: flushes.iter().map(|(_, times)| times.age).max().unwrap_or_default(),
            pauses: self.monitor.pauses.count(now.mono),
            unreachable: brokers.map(|it| it.target.0).collect(),
            clock_offset: clocks.offset,
            is_disk_full: self.shared.is_disk_full.load(Ordering::Relaxed),
        };
        Measured { vitals, flushes, unreachable, clocks, reports, demotions: Demotions::of(&self.committed) }
    }

    fn measure_flushes(&mut self, now: Instant, fx: &mut Effects) -> Vec<(String, FlushTimes)> {
        let (shared, was_slow) = (&self.shared, core::mem::take(&mut self.monitor.slow_since));
        let mut flushes = Vec::new();
        for (dir, times) in shared.data_dir.flush_times(now) {
            let path = shared.directories.describe(dir).1.to_owned();
            let age = times.age.min(self.monitor.pauses.running_for(now));
            if times.latency.max(Some(age)) >= Some(SLOW_FLUSH) {
                self.monitor.slow_since.insert(path.clone(), was_slow.get(&path).copied().unwrap_or(now));
            }
            flushes.push((path, FlushTimes { age, ..times }));
        }
        // A single node is compared with no other, so its idle disk is left alone unless it was slow.
        if self.is_serving() && (!self.quorum.is_alone() || !self.monitor.slow_since.is_empty()) {
            fx.with_replica(|fx| shared.data_dir.probe_idle(now, IDLE_MAX, fx));
        }
        flushes
    }

    fn compare_clocks(&self, now: Now, reports: &Reports) -> Clocks {
        // Until a member has replayed the metadata, it may not know all nodes whose clocks count.
        if !self.quorum.is_alone() && !self.is_serving() {
            return Clocks::default();
        }
        let voters = self.voters().map(|(node, _)| node);
        let mut nodes: BTreeSet<BrokerId> =
            self.live_brokers().chain(voters).chain(reports.keys().copied()).collect();
        nodes.remove(&self.node.config.node_id);
        let time_of = |node| {
            let (at, report) = reports.get(&node)?;
            Some(continued(Now { mono: *at, wall: report.wall }, now))
        };
        clocks::compare(now, &nodes.into_iter().map(|node| (node, time_of(node))).collect::<Vec<_>>())
    }

    /// The brokers whose partitions have moved to others, where that was possible.
    fn sidelined(&self, demotions: &Demotions) -> Vec<BrokerId> {
        let all = self.committed.brokers();
        all.filter(|it| it.fenced || demotions.cause(it.id).is_some()).map(|it| it.id).collect()
    }

    fn publish_status(&self, measured: Measured, standing: Standing) {
        let mut of_others = self.findings_about_others(&measured);
        let mut findings = self.shared.health.findings_of(self.node.config.node_id);
        // Every node reads the demotions from its own metadata.
        findings.retain(|finding| finding.check != Check::Demotion.name());
        for (list, max) in [(&mut of_others, OF_OTHERS_MAX), (&mut findings, REPORTED_MAX)] {
            list.sort_by_key(|finding| !finding.is_fault);
            list.truncate(max);
        }
        let Measured { vitals, flushes, unreachable, demotions, reports, .. } = measured;
        let slow =
            reports.iter().filter(|(_, (_, it))| it.vitals.is_only_slow()).map(|(id, _)| *id).collect();
        let report = Report {
            vitals,
            has_controller: self.has_controller(),
            is_superseded: standing == Standing::Superseded { is_lasting: true },
            index: self.committed.index,
            sidelined: self.sidelined(&demotions),
            findings,
            ..Report::default()
        };
        let mut peers: BTreeMap<_, _> = self.monitor.prober.nodes().map(|node| (node, true)).collect();
        peers.extend(unreachable.iter().map(|it| (it.target.0, false)));
        self.shared.health.board.publish(Status {
            standing,
            flushes,
            peers,
            demotions,
            of_others,
            slow,
            report,
        });
    }
}
