//! The cluster as the console needs it. The server implements it by the node's gateway, tests by a table of responses.

use admin::GatewayFailure;
use base::{BrokerId, Now, Span};
use broker::Caller;
use client::Transport;
use cluster::Image;
use cluster::acl::{Operation, ResourceType};
use cluster::config::TopicConfig;
use cluster::health::NodeFinding;
use std::future::Future;
use std::sync::Arc;

/// The cluster, through one of its nodes.
pub trait Cluster: Clone + Send + Sync + 'static {
    /// Carries Kafka requests to the brokers.
    type Gateway: Transport<Error = GatewayFailure> + 'static;

    /// Sends Kafka requests as `caller`.
    fn gateway(&self, caller: &Arc<Caller>) -> Self::Gateway;

    /// What the schema registry returns at a path, as JSON; or why it returns nothing.
    fn registry(
        &self,
        caller: &Arc<Caller>,
        path: String,
    ) -> impl Future<Output = Result<String, String>> + Send;

    /// Asks another cluster for its id and the number of its topics, as a link to it would: by its brokers, and by a file with
    /// the settings of a client, or none.
    fn look_at_other(
        &self,
        servers: String,
        client_config: String,
    ) -> impl Future<Output = Result<(String, usize), String>> + Send;

    /// What is wrong with this node, and with the others as far as they report it.
    fn findings(&self) -> Vec<NodeFinding> {
        Vec::new()
    }

    /// The latest metadata.
    fn image(&self) -> Arc<Image>;

    /// The cluster's id, as clients get it.
    fn cluster_id(&self) -> String {
        self.image().cluster_id.to_string()
    }

    /// The settings of a topic. The name of no topic gives those of topics without settings of their own.
    fn topic_config(&self, image: &Image, topic: &str) -> TopicConfig;

    /// Whether a client has a right on each resource of these names.
    fn allows(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: ResourceType,
        names: &[&str],
    ) -> Vec<bool>;

    /// Records in the audit log that a client lacks a right.
    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str);

    /// The node's id.
    fn node(&self) -> BrokerId;

    /// The time.
    fn now(&self) -> Now;

    /// Runs work that no response waits for.
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static);

    /// Waits.
    fn sleep(&self, span: Span) -> impl Future<Output = ()> + Send;
}
