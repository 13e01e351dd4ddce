//! The known nodes: their addresses, and which members of the quorum they are.

use crate::node::identity::{Address, Identity};
use base::{BrokerId, Uuid};
use cluster::Image;
use cluster::config::QuorumConfig;
use quorum::RaftId;
use std::collections::{BTreeMap, BTreeSet};

/// The known nodes. A member of the quorum is identified by its directory; the address of a node can change.
#[derive(Debug, Default)]
pub(crate) struct KnownNodes {
    addresses: BTreeMap<BrokerId, Address>,
    members: BTreeMap<RaftId, (BrokerId, Uuid)>,
    /// Nodes without the role of a controller.
    only_brokers: BTreeSet<BrokerId>,
}

impl KnownNodes {
    /// The nodes in the settings. Voters have ids there. Bootstrap servers have none, so they get negative numbers
    /// until they identify themselves.
    pub(crate) fn new(config: &QuorumConfig) -> Self {
        let address = Address::of_quorum;
        let voters = config.voters.iter().map(|voter| (voter.id, address(&voter.host, voter.port)));
        let servers = (1..).map(|at: i32| BrokerId(-at)).zip(&config.bootstrap_servers);
        let servers = servers.map(|(id, (host, port))| (id, address(host, *port)));
        Self { addresses: voters.chain(servers).collect(), ..Self::default() }
    }

    /// True for the number of a bootstrap server that has not identified itself.
    pub(crate) const fn is_placeholder(node: BrokerId) -> bool {
        node.0 < 0
    }

    /// A bootstrap server has identified itself.
    pub(crate) fn identify(&mut self, server: BrokerId, node: BrokerId) {
        if let Some(address) = self.addresses.remove(&server) {
            self.addresses.entry(node).or_insert(address);
        }
    }

    /// Adds what a node has sent about itself.
    pub(crate) fn add(&mut self, peer: &Identity) {
        self.addresses.insert(peer.node, peer.address.clone());
        self.add_directory(peer.node, peer.directory);
        if peer.is_controller {
            self.only_brokers.remove(&peer.node);
        } else {
            self.only_brokers.insert(peer.node);
        }
    }

    /// True for a node without the role of a controller, as far as is known.
    pub(crate) fn is_only_broker(&self, node: BrokerId) -> bool {
        self.only_brokers.contains(&node)
    }

    pub(crate) fn add_directory(&mut self, node: BrokerId, directory: Uuid) {
        self.members.insert(RaftId::of(directory), (node, directory));
    }

    /// Adds the addresses and directories of registered brokers.
    pub(crate) fn add_registered(&mut self, image: &Image, brokers: &[BrokerId]) {
        for broker in brokers.iter().filter_map(|id| image.broker(*id)) {
            if let Some(endpoint) = broker.peer_endpoint() {
                self.addresses.insert(broker.id, Address::of_quorum(&endpoint.host, endpoint.port));
            }
            for directory in &broker.directories {
                self.add_directory(broker.id, *directory);
            }
        }
    }

    pub(crate) fn address(&self, node: BrokerId) -> Option<&Address> {
        self.addresses.get(&node)
    }

    /// The node that a member of the quorum is.
    pub(crate) fn node(&self, member: RaftId) -> Option<BrokerId> {
        self.members.get(&member).map(|(node, _)| *node)
    }

    /// A member's node and directory.
    pub(crate) fn member(&self, member: RaftId) -> Option<(BrokerId, Uuid)> {
        self.members.get(&member).copied()
    }

    /// All nodes with a known address, including bootstrap servers.
    pub(crate) fn known(&self) -> impl Iterator<Item = BrokerId> + '_ {
        self.addresses.keys().copied()
    }
}
