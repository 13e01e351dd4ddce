//! The controller's part of the monitor: it records diagnoses in the metadata, from where they move leaders and
//! shrink ISRs, and it resigns if it is degraded itself.

use super::{Measured, Metadata};
use crate::metadata::forwarding::Requester;
use crate::owner::effects::{Effects, Level};
use base::{BrokerId, Now, Span};
use cluster::Resource;
use cluster::config::{Cause, DEGRADED_KEY, ResourceKind, allows_auto_demotion};
use cluster::controller::{Command, ConfigChange, ConfigOp, Subject};
use cluster::health::{Demotions, Nodes};
use quorum::RaftId;

/// A controller that is elected again after it has resigned stays for this long.
const RESIGN_EVERY: Span = Span::from_secs(30);

impl Metadata {
    pub(super) fn demote_degraded(&mut self, now: Now, measured: &Measured, fx: &mut Effects) {
        if !self.node.config.roles.controller {
            return;
        }
        let (own, reports) = (self.node.config.node_id, &measured.reports);
        let others = reports.iter().map(|(node, (_, report))| (*node, &report.vitals));
        let demotions = Demotions::of(self.controller.speculative.as_ref().unwrap_or(&self.committed));
        let brokers = Nodes {
            vitals: others.chain([(own, &measured.vitals)]).collect(),
            live: self.live_brokers().collect(),
            degraded: demotions.0.iter().filter_map(|(id, it)| Some((*id, it.cause?))).collect(),
        };
        let mut verdicts = self.monitor.of_brokers.update(now.mono, &brokers);
        let live = self.voters().map(|(node, _)| node).collect();
        let voters = Nodes { vitals: brokers.vitals.clone(), live, ..Nodes::default() };
        let as_voter = self.monitor.of_voters.update(now.mono, &voters).get(&own).copied();
        let volatile = &mut self.controller.volatile;
        let links = brokers.vitals.iter().flat_map(|(from, it)| it.unreachable.iter().map(|to| (*from, *to)));
        volatile.broken_links = links.collect();
        volatile.superseded =
            reports.iter().filter(|(_, (_, it))| it.is_superseded).map(|(id, _)| *id).collect();
        if !self.controller.is_active() || as_voter.is_some_and(|cause| self.resign(now, cause, fx)) {
            return;
        }
        verdicts.retain(|id, _| self.may_demote(*id));
        for id in self.committed.brokers().map(|broker| broker.id).collect::<Vec<_>>() {
            let verdict = verdicts.get(&id).copied();
            if verdict != demotions.cause(id) {
                self.record_verdict(now, id, verdict, fx);
            }
        }
    }

    fn may_demote(&self, id: BrokerId) -> bool {
        self.committed.with_layers(id, &self.node.fixed, allows_auto_demotion)
    }

    /// A decision of a controller with a stalled disk would never commit, so this comes first.
    fn resign(&mut self, now: Now, cause: Cause, fx: &mut Effects) -> bool {
        let is_due = self.monitor.next_resignation <= now.mono && self.may_demote(self.node.config.node_id);
        let successors: Vec<_> = self.voters().map(|(_, directory)| RaftId::of(directory)).collect();
        let resigns = is_due && self.quorum.resign(&successors);
        if resigns {
            self.monitor.next_resignation = now.mono + RESIGN_EVERY;
            fx.log(Level::Warn, format!("This node resigns as the controller: {}", cause.name()));
        }
        resigns
    }

    fn record_verdict(&mut self, now: Now, id: BrokerId, verdict: Option<Cause>, fx: &mut Effects) {
        match verdict {
            Some(cause) => fx.log(Level::Warn, format!("Broker {id} is demoted: {}", cause.name())),
            None => {
                fx.log(Level::Info, format!("Broker {id} is no longer degraded"));
                self.controller.elect_preferred_soon(now.mono);
            }
        }
        let op = verdict.map_or(ConfigOp::Delete, |cause| ConfigOp::Set(cause.name().to_owned()));
        let subject = Subject {
            resource: Resource { kind: ResourceKind::Broker, name: id.to_string().into() },
            changes: vec![ConfigChange { key: DEGRADED_KEY.to_owned(), op }],
            replace: false,
            is_from_link: false,
        };
        let command = Command::AlterConfigs { subjects: vec![subject], validate_only: false };
        self.decide(now, Requester::Controller, command, fx);
    }
}
