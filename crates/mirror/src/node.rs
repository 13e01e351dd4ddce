//! The node as this crate needs it. The server implements it by the node's gateway.

use base::{Instant, Span};
use broker::{MirrorLinks, View};
use client::core::Target;
use client::{ClusterSettings, Transport};
use cluster::config::Overrides;
use std::sync::Arc;

/// How long the own cluster may take to answer.
pub(crate) const TIMEOUT: Span = Span::from_secs(30);

/// A node of the cluster that records are copied to.
pub trait Node: Clone + Send + Sync + 'static {
    /// Carries requests to the node's own cluster.
    type Gateway: Transport + Clone;

    /// Sends Kafka requests with the permissions of the node.
    fn gateway(&self) -> &Self::Gateway;

    /// The settings in a file of this machine, in the syntax of Java's properties.
    ///
    /// # Errors
    /// Why it cannot be read.
    fn read_settings(&self, file: &str) -> Result<Overrides, String>;

    /// The settings that a link has stored in the cluster.
    ///
    /// # Errors
    /// Why they cannot be decrypted.
    fn stored_settings(&self, link: &str, stored: &str) -> Result<Overrides, String>;

    /// How this machine reaches another cluster: the simulator has a network of its own.
    fn reach(&self, settings: ClusterSettings) -> ClusterSettings {
        settings
    }

    /// The latest metadata and the partitions on this node.
    fn view(&self) -> Arc<View>;

    /// The time.
    fn now(&self) -> Instant;

    /// Where the state of the links is kept for others.
    fn links(&self) -> &MirrorLinks;
}

/// The coordinator of a group in the node's own cluster.
pub(crate) fn coordinator(node: &impl Node, group: &str) -> Target {
    node.gateway().group_coordinator(group).map_or(Target::Any, Target::Broker)
}

/// Whether this node does what is done once for the cluster. Two nodes may for a moment; all of it can be done twice.
/// A node that has restarted is not in charge by the metadata that it replays.
pub(crate) fn is_in_charge(view: &View) -> bool {
    let serving = view.image.brokers().filter(|broker| !broker.fenced).map(|broker| broker.id);
    view.is_registered && serving.min() == Some(view.node.config.node_id)
}
