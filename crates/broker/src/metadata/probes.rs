//! Before an upgraded cluster replicates over the inter-broker listener, each broker verifies that it can authenticate there.

use super::Metadata;
use super::peers::Side;
use crate::node::identity::Address;
use crate::node::routes::address_at_level;
use crate::owner::effects::Effects;
use base::BrokerId;
use cluster::config::INTER_BROKER_LEVEL;
use cluster::controller::OTTLA_VERSION;
use std::collections::BTreeMap;

impl Metadata {
    /// Opens a link to each broker that the next level reaches differently, and closes the other probes.
    pub(super) fn update_probes(&mut self, fx: &mut Effects) {
        let wanted = self.future_addresses().unwrap_or_default();
        let is_gone = |side: &Side| matches!(side, Side::Probe(node) if !wanted.contains_key(node));
        for gone in self.peers.side_links.targets().filter(is_gone).collect::<Vec<_>>() {
            self.peers.side_links.close(gone, fx);
        }
        for (node, address) in wanted {
            self.peers.side_links.probe(Side::Probe(node), &address, fx);
        }
    }

    /// The brokers that have not accepted this one; `None` once that level is finalized.
    pub(super) fn unverified(&self) -> Option<Vec<BrokerId>> {
        let others = self.future_addresses()?.into_keys();
        Some(others.filter(|node| !self.peers.side_links.is_up(Side::Probe(*node))).collect())
    }

    fn future_addresses(&self) -> Option<BTreeMap<BrokerId, Address>> {
        let (config, level) = (&self.node.config, self.committed.feature_level(OTTLA_VERSION));
        let others =
            self.committed.brokers().filter(|other| config.roles.broker && other.id != config.node_id);
        let changed = others.filter_map(|other| {
            let future = address_at_level(config, other, INTER_BROKER_LEVEL)?;
            (address_at_level(config, other, level).as_ref() != Some(&future)).then_some((other.id, future))
        });
        (level < INTER_BROKER_LEVEL).then(|| changed.collect())
    }
}
