//! Turns the monitor's measurements into findings, and logs when they appear and end.

use super::prober::{Port, Unreachable};
use super::{Measured, Metadata};
use crate::monitoring::health::status::Standing;
use crate::monitoring::health::{Check, Finding};
use crate::owner::effects::{Effects, Level};
use base::{BrokerId, Instant, Now, Span, hit};
use cluster::config::{Cause, Demotion, producer_ids_max};
use cluster::health::{NodeFinding, PAUSES_MIN, STALLED_FLUSH};
use replica::FlushTimes;
use std::sync::atomic::Ordering;

/// Slow flushes are a finding after this long.
const SLOW_FOR: Span = Span::from_secs(10);
const CHECK_DISK: &str = "Check the device, its other users and the kernel log";
const CHECK_NETWORK: &str =
    "Check the network, the firewall, advertised.listeners and listener.security.protocol.map of these nodes";
const CHECK_CLOCK: &str = "Synchronize the clocks with NTP. Until then, data expires by the earlier time";
const CHECK_HOST: &str = "Check the host for CPU throttling, swapping and VM pauses";

impl Metadata {
    pub(super) fn publish_findings(
        &mut self,
        now: Now,
        measured: &Measured,
        standing: Standing,
        fx: &mut Effects,
    ) {
        let own = self.node.config.node_id;
        let flushes =
            measured.flushes.iter().filter_map(|(path, times)| self.of_flush(now.mono, path, *times));
        let is_rejected =
            self.shared.health.findings().iter().any(|(check, it)| *check == Check::Trust && it.is_fault);
        let joiners = self.shared.refusals.joiners(now.mono).into_iter().map(|(node, why)| {
            Finding::warning(
                format!("{node} cannot join the cluster: {why}"),
                "Correct that, or stop the node if it is not yours",
            )
        });
        self.shared.health.set_part(Check::Trust, "joiners", joiners);
        self.shared.health.set_part(Check::Settings, "listeners", self.view.exposure(&self.shared));
        self.shared.health.set_part(Check::Settings, "quorum", self.of_ignored_quorum());
        let remedy = if is_rejected { "Resolve this broker's `trust` fault first" } else { CHECK_NETWORK };
        let peers = measured.unreachable.iter().filter_map(|link| of_link(link, remedy));
        let all: [(Check, Vec<Finding>); 7] = [
            (Check::Isolation, Vec::from_iter(of_standing(standing))),
            (Check::Flush, flushes.collect()),
            (Check::Peers, peers.collect()),
            (Check::Clock, Vec::from_iter(self.of_clock(now, measured))),
            (Check::Pauses, Vec::from_iter(self.of_pauses(measured.vitals.pauses))),
            (Check::Limits, self.check_limits(now.mono)),
            (Check::Demotion, Vec::from_iter(measured.demotions.0.get(&own).map(|it| of_demotion(own, *it)))),
        ];
        for (check, findings) in all {
            let severities: Vec<bool> = findings.iter().map(|finding| finding.is_fault).collect();
            if self.monitor.logged.insert(check, severities.clone()).unwrap_or_default() != severities {
                log(check, &findings, fx);
            }
            self.shared.health.set(check, findings);
        }
    }

    /// The data directory decides which cluster a node is in, whatever its settings say.
    pub(in crate::metadata) fn of_ignored_quorum(&self) -> Option<Finding> {
        let (quorum, roles) = (&self.node.config.quorum, &self.node.config.roles);
        let wants_others = quorum.has_peers()
            && quorum.own_voter().is_none()
            && (!quorum.voters.is_empty() || !roles.controller);
        (wants_others && self.vote_count() == 1 && self.controller.speculative.is_some()).then(|| {
            Finding::fault(
                "Its settings name other controllers, but its data directory makes it the only controller of its own cluster",
                "To join them, back its topics up and start it with an empty directory. Otherwise correct process.roles and controller.quorum.*",
            )
        })
    }

    /// Fenced brokers and dedicated controllers take no requests from clients, so the other nodes speak for them.
    pub(super) fn findings_about_others(&self, measured: &Measured) -> Vec<NodeFinding> {
        let own = self.node.config.node_id;
        let reported = measured.reports.values().flat_map(|(_, report)| report.findings.iter().cloned());
        let demoted = measured.demotions.0.iter().filter(|(id, _)| **id != own);
        let demoted = demoted.map(|(id, demotion)| of_demotion(*id, *demotion).about(*id, Check::Demotion));
        let voters: Vec<_> = measured.unreachable.iter().filter(|it| it.target.1 == Port::Quorum).collect();
        let consequence = match (self.vote_count().saturating_sub(1) / 2).checked_sub(voters.len()) {
            Some(0) => ", so the next failure of a voter costs the quorum",
            Some(_) | None => "",
        };
        let voters = voters.iter().map(|Unreachable { target, detail }| {
            let what = format!("This voter is unreachable ({detail}){consequence}");
            Finding::warning(what, "Start it, or restore the network to it").about(target.0, Check::Quorum)
        });
        reported.chain(demoted).chain(voters).collect()
    }

    fn check_limits(&self, now: Instant) -> Vec<Finding> {
        let (shared, view) = (&self.shared, &self.view);
        shared.producer_limit.max.store(view.with_layers(producer_ids_max), Ordering::Relaxed);
        shared.producer_limit.forget_quiet_clients(now);
        let mut findings =
            shared.limits.findings(|| view.connection_limits().map_or(u32::MAX, |it| it.max), now);
        findings.extend(shared.producer_finding(now));
        findings
    }

    fn of_flush(&self, now: Instant, path: &str, times: FlushTimes) -> Option<Finding> {
        if times.age >= STALLED_FLUSH {
            let what =
                format!("The disk is stalled: a flush of {path} has been running for {}", spelled(times.age));
            return Some(Finding::fault(what, CHECK_DISK));
        }
        self.monitor.slow_since.get(path).filter(|since| now.since(**since) >= SLOW_FOR)?;
        let latency = spelled(times.latency.unwrap_or_default().max(times.age));
        Some(Finding::warning(format!("The disk is slow: flushes of {path} take {latency}"), CHECK_DISK))
    }

    fn of_clock(&self, now: Now, measured: &Measured) -> Option<Finding> {
        let step = self.shared.clock.untrusted_step(now);
        if step > Span::ZERO {
            hit!(wall_clock_distrusted);
        }
        let wrong = measured.clocks.offset.filter(|_| measured.vitals.has_wrong_clock() == Some(true));
        let wrong = wrong.map(|millis| (millis, "the majority of the nodes".to_owned()));
        let disputed = measured.clocks.dispute.map(|(node, millis)| (millis, format!("node {node}")));
        if let Some((millis, others)) = wrong.or(disputed) {
            let direction = if millis > 0 { "ahead of" } else { "behind" };
            let offset = spelled(Span::from_millis(millis.unsigned_abs()));
            return Some(Finding::fault(format!("The clock is {offset} {direction} {others}"), CHECK_CLOCK));
        }
        (step > Span::ZERO).then(|| {
            let what = format!(
                "The wall clock has jumped {} ahead, and retention ignores that for a day",
                spelled(step)
            );
            Finding::warning(
                what,
                "If the new time is wrong, correct it within that day, and before any restart",
            )
        })
    }

    fn of_pauses(&self, count: u8) -> Option<Finding> {
        (count >= PAUSES_MIN).then(|| {
            let longest = spelled(self.monitor.pauses.longest());
            Finding::fault(
                format!("The process has paused {count} times in a minute, for up to {longest}"),
                CHECK_HOST,
            )
        })
    }
}

fn of_standing(standing: Standing) -> Option<Finding> {
    match standing {
        Standing::Connected => None,
        Standing::Isolated => Some(Finding::fault(
            "The node is isolated from the majority of the cluster, and sends its clients away",
            CHECK_NETWORK,
        )),
        Standing::Refused => Some(Finding::fault(
            "The node is isolated, or the majority of the cluster is down. It disconnects its clients periodically, so that they look for other brokers",
            "Start the other nodes. If they run, check the firewall between them and this node",
        )),
        Standing::Superseded { .. } => Some(Finding::fault(
            "The node cannot apply metadata changes, and sends its clients to the brokers that have taken over",
            "Check its disk, and its connection to the controller",
        )),
    }
}

fn of_link(Unreachable { target: (node, port), detail }: &Unreachable, remedy: &str) -> Option<Finding> {
    (*port == Port::Replication)
        .then(|| Finding::fault(format!("It cannot reach broker {node} for replication ({detail})"), remedy))
}

fn of_demotion(id: BrokerId, demotion: Demotion) -> Finding {
    let (why, remedy) = match demotion.cause {
        None => {
            let remedy = format!("Give its leaderships back with `ottla cluster reinstate {id}`");
            return Finding::warning("An operator has demoted it", remedy);
        }
        Some(Cause::Clock) => ("a wrong clock", "Synchronize its clock with NTP"),
        Some(Cause::Unreachable) => ("an unreachable replication listener", CHECK_NETWORK),
        Some(Cause::SlowDisk) => ("a slow disk", CHECK_DISK),
        Some(Cause::Pauses) => ("repeated pauses", CHECK_HOST),
        Some(Cause::Partitioned) => ("broken links to other brokers", CHECK_NETWORK),
        Some(Cause::FullDisk) => ("a full disk", "Delete topics, or enlarge the disk"),
        Some(Cause::StalledDisk) => ("a stalled disk", CHECK_DISK),
    };
    let remedy = format!("{remedy}. It is reinstated automatically once it has stayed healthy");
    Finding::warning(format!("The controller has demoted it because of {why}"), remedy)
}

fn log(check: Check, findings: &[Finding], fx: &mut Effects) {
    if findings.is_empty() {
        fx.log(Level::Info, format!("Health of this node ({}): recovered", check.name()));
    }
    for finding in findings {
        let level = if finding.is_fault { Level::Error } else { Level::Warn };
        fx.log(level, format!("Health of this node ({}): {finding}", check.name()));
    }
}

/// A duration, rounded to the largest unit of which it has about two.
fn spelled(span: Span) -> String {
    let millis = span.as_millis();
    let units = [(86_400_000, "days"), (3_600_000, "hours"), (60_000, "minutes"), (1_000, "s")];
    let (size, unit) = units.into_iter().find(|(size, _)| millis >= size / 10 * 19).unwrap_or((1, "ms"));
    format!("{} {unit}", (millis + size / 2) / size)
}
