//! Why a node is not ready, and warnings about feature levels, initial users, the inter-broker listener and bootstrap servers.

use super::Metadata;
use crate::monitoring::health::{Check, Finding};
use crate::node::routes::address_at_level;
use crate::owner::effects::{Effects, Level};
use base::{Instant, Now, Span};
use cluster::config::{INITIAL_USERS_KEY, INTER_BROKER_LEVEL, InitialUser};
use cluster::controller::{FEATURES, OTTLA_VERSION};
use std::sync::PoisonError;

/// An election takes less than this.
const ELECTION_MAX: Span = Span::from_secs(5);

/// The warnings that are in the log already.
#[derive(Debug, Default)]
pub(super) struct Warned {
    of_growth: bool,
    of_replication: Option<String>,
    /// Since when this node has served without a controller.
    alone_since: Option<Instant>,
    of_quorum: Option<(Check, Finding)>,
}

impl Metadata {
    /// Publishes why the node is not ready. The server logs it during a slow start-up.
    pub(super) fn note_readiness(&self) {
        if !self.is_serving() {
            *self.shared.waits_for.lock().unwrap_or_else(PoisonError::into_inner) = self.waits_for();
        }
    }

    /// Reports a serving node whose metadata can no longer change.
    pub(super) fn watch_quorum(&mut self, now: Now, fx: &mut Effects) {
        let is_alone = self.is_serving() && !self.has_controller();
        self.warned.alone_since = is_alone.then(|| self.warned.alone_since.unwrap_or(now.mono));
        let is_lost = self.warned.alone_since.is_some_and(|since| now.mono.since(since) >= ELECTION_MAX);
        // Recovering a quorum that works would split the cluster, so that remedy is only for a lost one.
        let is_elsewhere = self.monitor.is_controller_elsewhere;
        let finding = is_lost.then(|| match is_elsewhere {
            true => (
                Check::Isolation,
                Finding::fault(
                    "The node has no contact with the controller, although other nodes have",
                    "Check its disk, and the network between it and the controller",
                ),
            ),
            false => (Check::Quorum, self.lost_quorum()),
        });
        if finding != self.warned.of_quorum {
            match &finding {
                Some((_, finding)) => fx.log(Level::Error, finding.to_string()),
                None => fx.log(Level::Info, "The quorum has a controller again"),
            }
            for check in [Check::Quorum, Check::Isolation] {
                let own = finding.clone().filter(|(own, _)| *own == check);
                self.shared.health.set_part(check, "controller", own.map(|(_, finding)| finding));
            }
            self.warned.of_quorum = finding;
        }
    }

    fn lost_quorum(&self) -> Finding {
        let what = format!(
            "The quorum is lost, so metadata is stale and no leader can be elected: this node waits for {}",
            self.awaited_controller()
        );
        let own = self.node.config.node_id;
        let running = self.voters().filter(|(node, _)| *node == own || self.monitor.reporting.contains(node));
        if 2 * running.count() > self.vote_count() {
            return Finding::fault(
                what,
                "A majority of the voters runs, so the quorum needs no recovery. Check their disks, and the network between them",
            );
        }
        let first = "Start the missing voters, or restore the network to them. If they run, only this node is cut off";
        Finding::fault(what, format!("{first}. {}", self.last_resort()))
    }

    fn last_resort(&self) -> String {
        format!(
            "If a majority of the voters is lost for good, stop all nodes, and run `ottla cluster recover {} --dry-run`",
            crate::monitoring::health::shell_word(&self.node.directory)
        )
    }

    /// Why a starting node has no controller. Operators expect the list of voters in the file to decide that.
    fn awaited_first_controller(&self) -> String {
        let (voters, listed) = (self.vote_count(), self.node.config.quorum.voters.len());
        if voters == 0 || self.quorum.is_lone_voter() {
            return self.awaited_controller();
        }
        let stored = match (1..voters).contains(&listed) || !self.node.config.quorum.has_peers() {
            true => format!(
                " The data directory records {voters} voters, and controller.quorum.voters does not change them."
            ),
            false => String::new(),
        };
        format!("{}.{stored} {}", self.awaited_controller(), self.last_resort())
    }

    pub(super) fn has_controller(&self) -> bool {
        let other = self.controller_node().filter(|_| !self.quorum.is_leader_silent());
        self.controller.is_active() || other.is_some_and(|node| self.peers.links.is_up(node))
    }

    fn awaited_controller(&self) -> String {
        let links = &self.peers.links;
        let down = links.targets().filter(|node| !links.is_up(*node));
        let down: Vec<String> = down.map(|node| format!("node {node} at {}", links.describe(node))).collect();
        if down.is_empty() {
            return "a controller to be elected and to reach this node".to_owned();
        }
        format!(
            "a controller, which needs a majority of the voters; there is no connection to {}",
            down.join(", ")
        )
    }

    /// What keeps this node from serving.
    pub(crate) fn waits_for(&self) -> String {
        if self.full.is_some() {
            "disk space for the metadata log".to_owned()
        } else if !self.has_controller() {
            self.awaited_first_controller()
        } else if self.handover.is_opening() {
            "its partitions to be opened".to_owned()
        } else if self.lifecycle.epoch().is_none() {
            "the controller to register it".to_owned()
        } else {
            format!("the metadata, which it has replayed up to entry {}", self.committed.index)
        }
    }

    pub(super) fn warn_of_upgrade(&self, fx: &mut Effects) {
        let level = |name: &str| self.committed.feature_level(name);
        let open = FEATURES.iter().filter(|(name, _, high)| level(name) < *high);
        let open: Vec<String> =
            open.map(|(name, _, high)| format!("{name} is {} of {high}", level(name))).collect();
        // A controller of a new cluster can serve before the first levels are committed.
        if !open.is_empty() && self.committed.features().next().is_some() {
            let text = format!(
                "The upgrade is not finalized: {}. Once all nodes run this release, see `ottla cluster upgrade`",
                open.join(", ")
            );
            fx.log(Level::Warn, text);
        }
    }

    /// The setting has no effect on a cluster that exists, nor on a node that does not found it.
    pub(super) fn warn_of_initial_users(&self, fx: &mut Effects) {
        let differs = |user: &&InitialUser| {
            let stored = self.committed.scram_users.credential(&user.name, user.mechanism);
            stored.is_none_or(|stored| !stored.is_of(user.mechanism, &user.password))
        };
        let other = self.node.config.sasl.initial_users.iter().find(differs);
        if let Some(InitialUser { name, .. }) = other.filter(|_| self.committed.features().next().is_some()) {
            let text = format!(
                "The user {name} is missing or has another password. {INITIAL_USERS_KEY} applies only on the controller \
                 that founds a cluster: use `ottla user set`, or remove the entry"
            );
            fx.log(Level::Warn, text);
        }
    }

    /// Names the brokers that are not reached over the listener that the settings ask for.
    pub(super) fn warn_of_replication(&mut self, fx: &mut Effects) {
        let (config, level) = (&self.node.config, self.committed.feature_level(OTTLA_VERSION));
        let Some(wanted) = config.peers.replication_listener().filter(|_| self.is_serving()) else { return };
        let others = self.committed.brokers().filter(|other| other.id != config.node_id).filter(|other| {
            let used = address_at_level(config, other, level).map(|address| (address.host, address.port));
            used != other.endpoint(wanted).map(|endpoint| (endpoint.host.clone(), endpoint.port))
        });
        let others: Vec<String> =
            others.map(|other| format!("{} ({})", other.id, other.peer_listener)).collect();
        let remedy = match level < INTER_BROKER_LEVEL {
            true => "finalize the upgrade with `ottla cluster upgrade`",
            false => "give all brokers the same inter.broker.listener.name",
        };
        let text = (!others.is_empty()).then(|| {
            format!("Replication does not use the listener {wanted}, nor its security, for the brokers {}: {remedy}", others.join(", "))
        });
        if text != self.warned.of_replication {
            text.iter().for_each(|text| fx.log(Level::Warn, text.clone()));
            self.warned.of_replication = text;
        }
    }

    /// Any other member counts, because the operator may give it a vote.
    pub(super) fn warn_if_grown(&mut self, fx: &mut Effects) {
        if self.is_serving()
            && !self.quorum.is_alone()
            && !self.node.config.quorum.has_peers()
            && !self.warned.of_growth
        {
            self.warned.of_growth = true;
            let text = "The cluster has other nodes, and the settings of this one name none. With an empty disk it would form a new cluster, \
                        which they refuse. If there are other controllers, add them to controller.quorum.bootstrap.servers";
            fx.log(Level::Warn, text.to_owned());
        }
    }
}
