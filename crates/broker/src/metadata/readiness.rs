//! Why a node is not ready, and warnings about feature levels, the inter-broker listener and bootstrap servers.

use super::Metadata;
use crate::node::effects::{Effects, Level};
use crate::node::routes::address_at_level;
use cluster::config::INTER_BROKER_LEVEL;
use cluster::controller::{FEATURES, OTTLA_VERSION};
use std::sync::PoisonError;

/// The warnings that are in the log already.
#[derive(Debug, Default)]
pub(super) struct Warned {
    of_growth: bool,
    of_replication: Option<String>,
}

impl Metadata {
    /// Publishes why the node is not ready. The server logs it during a slow start-up.
    pub(super) fn note_readiness(&self) {
        if !self.is_serving() {
            *self.shared.waits_for.lock().unwrap_or_else(PoisonError::into_inner) = self.waits_for();
        }
    }

    /// What keeps this node from serving.
    pub(crate) fn waits_for(&self) -> String {
        let links = &self.peers.links;
        if self.full.is_some() {
            "disk space for the metadata log".to_owned()
        } else if !self.controller.is_active() && self.controller_node().is_none_or(|node| !links.is_up(node))
        {
            let down: Vec<String> =
                links.targets().filter(|node| !links.is_up(*node)).map(|node| links.describe(node)).collect();
            if down.is_empty() {
                "a controller to be elected and to reach this node".to_owned()
            } else {
                format!(
                    "a controller, which needs a majority of the voters; there is no connection to {}",
                    down.join(", ")
                )
            }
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
