//! The state that all owners share: the node, the metadata, the local partitions. A view is immutable and replaced as a
//! whole.

use crate::node::departures::Departures;
use crate::node::identity::Address;
use crate::node::routes::address_at_level;
use crate::security::audit::{self, AuditLog};
use crate::security::authorizer::Authorizer;
use crate::security::caller::{Caller, is_of_workers};
use crate::security::logins::NodeLogins;
use auth::sasl::{Kerberos, Tokens};
use auth::{Encryption, NodeSecret};
use base::{BrokerId, LeaderEpoch, PartitionIndex, Span, TopicId, Uuid};
use cluster::config::{
    ConfigError, ConnectionLimits, DEAD_LETTERS_ENABLE_KEY, DeliveryConfig, Layers, NodeConfig, Overrides,
    ResourceKind, SEGMENT_BYTES_MIN, TlsConfig,
};
use cluster::controller::{NewTopic, OTTLA_VERSION, TRANSACTION_VERSION};
use cluster::{
    AUDIT_TOPIC, Endpoint, Image, OFFSETS_TOPIC, PartitionState, Registration, SCHEMAS_TOPIC,
    SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic,
};
use coordinator::transaction::TransactionVersion;
use replica::Replica;
use rpds::RedBlackTreeMapSync;
use std::sync::Arc;
use wire::{ApiKey, ErrorCode};

/// By how much a dead letter may exceed the largest batch of its source: it has more headers, and is not compressed.
const DEAD_LETTER_ROOM: u32 = 16 << 20;

/// Reads the stores of a listener, and returns why they cannot be used.
pub type CheckStores = fn(&TlsConfig) -> Result<(), String>;

/// The check of a node without TLS, such as a simulated one.
pub const NO_STORES: CheckStores = |_| Err("this node cannot read key stores".to_owned());

/// The part that does not change while the process runs.
#[derive(Clone, Debug)]
pub struct Node {
    /// The node's settings.
    pub config: NodeConfig,
    /// The settings of its file, environment and command line, by key.
    pub fixed: Overrides,
    /// The cluster's id for clients. Nodes go by the id in the metadata, which is never chosen by a setting.
    pub cluster_id: String,
    /// The data directory's id.
    pub directory_id: Uuid,
    /// It has started on a directory from before the previous release, or one that was not finalized there. Such a node
    /// writes formats that its old peers may not read, so it links only to nodes of its own release.
    pub is_migrating: bool,
    /// The data directory's path.
    pub directory: String,
    /// Decides what clients may do.
    pub authorizer: Arc<dyn Authorizer>,
    /// What the nonces of logins are derived from.
    pub secret: NodeSecret,
    /// The accounts by which nodes log in to each other.
    pub logins: Arc<NodeLogins>,
    /// Receives what was refused to clients and what they have changed.
    pub audit: Arc<dyn AuditLog>,
    /// Checks the tokens by which clients log in.
    pub tokens: Arc<dyn Tokens>,
    /// Checks the Kerberos tickets by which clients log in.
    pub kerberos: Arc<dyn Kerberos>,
    /// Tries the key stores that are set at run time.
    pub check_stores: CheckStores,
    /// Encrypts the secrets in the metadata.
    pub encryption: Arc<dyn Encryption>,
}

/// The replicas on this node.
pub type Replicas = RedBlackTreeMapSync<(TopicId, PartitionIndex), Arc<Replica>>;

/// A consistent snapshot of the metadata and the local replicas.
#[derive(Clone, Debug)]
pub struct View {
    /// This node.
    pub node: Arc<Node>,
    /// The metadata.
    pub image: Arc<Image>,
    /// The replicas on this node.
    pub replicas: Replicas,
    /// The metadata have the registration of this process. Until then, they may be from long before its start.
    pub is_registered: bool,
    /// Nodes that have failed lately.
    pub(crate) departures: Departures,
    /// The changes since the view before this one, so that owners do not have to compare the two.
    pub(crate) changes: Arc<ViewChanges>,
}

/// The changes between two views.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewChanges {
    /// Partitions that have changed, or whose replica was opened or closed here. Those of a topic are adjacent.
    pub(crate) partitions: Vec<(TopicId, PartitionIndex)>,
    /// Deleted topics, with their names.
    pub(crate) removed: Vec<(TopicId, Arc<str>)>,
    /// The registration of a broker changed.
    pub(crate) brokers_changed: bool,
}

/// A broker as clients see it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BrokerEndpoint<'a> {
    pub(crate) id: BrokerId,
    pub(crate) host: &'a str,
    pub(crate) port: u16,
    pub(crate) rack: Option<&'a str>,
    pub(crate) fenced: bool,
}

/// For workers an address only names a broker, and those for other nodes differ.
fn endpoint_for_workers(broker: &Registration) -> Option<&Endpoint> {
    broker.peer_endpoint().or(broker.endpoints.first())
}

impl View {
    /// Writes the changes of a request to the audit log, each with its outcome. Requests of nodes are left out.
    pub(crate) fn audit(
        &self,
        caller: &Caller,
        api: ApiKey,
        changes: impl IntoIterator<Item = (String, ErrorCode)>,
    ) {
        if caller.node.is_none() {
            audit::grouped(api, changes).iter().for_each(|change| self.node.audit.changed(caller, change));
        }
    }

    /// Whether each log directory is cordoned, in the order of `log.dirs`.
    pub(crate) fn cordons(&self) -> Vec<bool> {
        let Node { config, fixed, .. } = &*self.node;
        self.image.with_layers(config.node_id, fixed, |layers| {
            config.log.dirs().map(|dir| layers.is_dir_cordoned(dir)).collect()
        })
    }

    /// All registered brokers that clients of a listener can reach.
    pub(crate) fn brokers<'a>(&'a self, listener: &'a str) -> impl Iterator<Item = BrokerEndpoint<'a>> {
        self.image.brokers().filter_map(move |broker| {
            let endpoint = if is_of_workers(listener) {
                endpoint_for_workers(broker)
            } else {
                broker.endpoint(listener)
            }?;
            Some(BrokerEndpoint {
                id: broker.id,
                host: &endpoint.host,
                port: endpoint.port,
                rack: broker.rack.as_deref(),
                fenced: broker.fenced,
            })
        })
    }

    /// The broker that SQL workers know by this address.
    #[must_use]
    pub fn broker_of_workers(&self, host: &str, port: u16) -> Option<BrokerId> {
        let is_meant = |broker: &&Registration| {
            endpoint_for_workers(broker).is_some_and(|at| (&*at.host, at.port) == (host, port))
        };
        self.image
            .brokers()
            .map(|broker| &**broker)
            .filter(is_meant)
            .min_by_key(|broker| broker.fenced)
            .map(|broker| broker.id)
    }

    /// A broker that serves, as clients of a listener see it.
    pub(crate) fn endpoint_of<'a>(&'a self, id: BrokerId, listener: &'a str) -> Option<BrokerEndpoint<'a>> {
        self.live_brokers(listener).find(|broker| broker.id == id)
    }

    /// The brokers of them that serve.
    pub(crate) fn live_brokers<'a>(&'a self, listener: &'a str) -> impl Iterator<Item = BrokerEndpoint<'a>> {
        self.brokers(listener).filter(|broker| !broker.fenced)
    }

    /// The broker that clients get as the controller. It can be any, because brokers forward requests to the
    /// controller. This one saves a hop.
    pub(crate) fn any_live_broker(&self, listener: &str) -> Option<BrokerId> {
        let own = self.node.config.node_id;
        let mut all = self.live_brokers(listener).map(|broker| broker.id);
        let first = all.next();
        if first == Some(own) { first } else { all.find(|id| *id == own).or(first) }
    }

    /// The address of a broker for other nodes.
    pub(crate) fn peer_address(&self, id: BrokerId) -> Option<Address> {
        address_at_level(&self.node.config, self.image.broker(id)?, self.image.feature_level(OTTLA_VERSION))
    }

    /// Calls `use_layers` with the settings that apply to this node.
    pub(crate) fn with_layers<T>(&self, use_layers: impl FnOnce(&Layers<'_>) -> T) -> T {
        self.image.with_layers(self.node.config.node_id, &self.node.fixed, use_layers)
    }

    /// The current limits for connections.
    ///
    /// # Errors
    /// Never for settings that were checked when they were made.
    pub fn connection_limits(&self) -> Result<ConnectionLimits, ConfigError> {
        self.with_layers(ConnectionLimits::resolve)
    }

    /// The partition of `__consumer_offsets` that keeps `group`, once the topic exists.
    #[must_use]
    pub fn group_partition(&self, group: &str) -> Option<(PartitionIndex, &PartitionState)> {
        self.shard_of(OFFSETS_TOPIC, group)
    }

    /// The partition of `__transaction_state` that keeps a transactional id, once the topic exists.
    #[must_use]
    pub fn transaction_partition(&self, id: &str) -> Option<(PartitionIndex, &PartitionState)> {
        self.shard_of(TRANSACTIONS_TOPIC, id)
    }

    /// The partition of `__share_group_state` that keeps a share partition, once the topic exists.
    pub(crate) fn share_partition(&self, key: &str) -> Option<(PartitionIndex, &PartitionState)> {
        self.shard_of(SHARE_STATE_TOPIC, key)
    }

    /// How the records of a share group are delivered.
    pub(crate) fn delivery_config(&self, group: &str) -> DeliveryConfig {
        let group = self.image.overrides(ResourceKind::Group, group);
        let none = Overrides::new();
        let group = group.map_or(&none, |set| set);
        self.with_layers(|layers| DeliveryConfig::resolve(layers, group, self.image.has_level_17()))
    }

    /// The replica of a partition that this node leads, and its leader epoch.
    #[must_use]
    pub fn led_replica(&self, topic: TopicId, index: PartitionIndex) -> Option<(&Arc<Replica>, LeaderEpoch)> {
        let state = self.image.topic_by_id(topic)?.partition(index)?;
        let replica =
            self.replica(topic, index).filter(|_| state.leader == Some(self.node.config.node_id))?;
        // After a start the metadata may still name this node as the leader in an epoch that is over.
        replica.leads_in(state.leader_epoch).then_some((replica, state.leader_epoch))
    }

    fn shard_of(&self, topic: &str, key: &str) -> Option<(PartitionIndex, &PartitionState)> {
        let topic = self.image.topic(topic)?;
        let count = u32::try_from(topic.partitions.len()).ok()?;
        let index = coordinator::shard_of(key, count);
        Some((index, topic.partition(index)?))
    }

    /// The finalized level of `transaction.version`. Without one there are no transactions, because other nodes may run
    /// an older version, and this one may return to it.
    pub(crate) fn transaction_version(&self) -> TransactionVersion {
        TransactionVersion::from_level(self.image.feature_level(TRANSACTION_VERSION))
    }

    /// The settings of a topic that is created automatically.
    pub(crate) fn auto_created(&self, name: &str) -> NewTopic {
        let set = |key: &str, value: String| (key.to_owned(), Some(value));
        let min_isr = |value: String| {
            let is_fixed =
                !self.image.has_level_17() || self.with_layers(|layers| layers.sets_min_isr_of(name));
            Vec::from_iter(is_fixed.then(|| set("min.insync.replicas", value)))
        };
        let (partitions, configs) = match name {
            OFFSETS_TOPIC => {
                let config = &self.node.config.group_coordinator;
                let configs = vec![
                    set("cleanup.policy", "compact".into()),
                    set("compression.type", "producer".into()),
                    set(
                        "segment.bytes",
                        config.offsets_topic_segment_bytes.max(SEGMENT_BYTES_MIN).to_string(),
                    ),
                ];
                (config.offsets_topic_partitions, configs)
            }
            TRANSACTIONS_TOPIC => {
                let config = &self.node.config.transaction_coordinator;
                let configs = vec![
                    set("cleanup.policy", "compact".into()),
                    set("compression.type", "uncompressed".into()),
                    set("segment.bytes", config.topic_segment_bytes.max(SEGMENT_BYTES_MIN).to_string()),
                    set("unclean.leader.election.enable", "false".into()),
                ];
                (config.topic_partitions, [configs, min_isr(config.topic_min_isr.to_string())].concat())
            }
            SHARE_STATE_TOPIC => {
                let config = &self.node.config.share;
                let configs = vec![
                    set("cleanup.policy", "compact".into()),
                    // The state of a share partition has to fit into one record.
                    set("max.message.bytes", "1048588".into()),
                    set("segment.bytes", config.topic_segment_bytes.max(SEGMENT_BYTES_MIN).to_string()),
                ];
                (config.topic_partitions, [configs, min_isr(config.topic_min_isr.to_string())].concat())
            }
            SCHEMAS_TOPIC => (1, vec![set("cleanup.policy", "compact".into())]),
            AUDIT_TOPIC => {
                let retention = Span::from_secs(30 * 24 * 3_600);
                let configs = vec![
                    set("cleanup.policy", "delete".into()),
                    set("retention.ms", retention.as_millis().to_string()),
                ];
                (1, configs)
            }
            _ if let Some(source) = cluster::dead_letters::source_of(name) => {
                let source = self.image.topic_config(source, self.node.config.node_id, &self.node.fixed);
                let bytes_max =
                    source.max_message_bytes.saturating_add(DEAD_LETTER_ROOM).min(i32::MAX.unsigned_abs());
                let configs = vec![
                    set("cleanup.policy", "delete".into()),
                    set(DEAD_LETTERS_ENABLE_KEY, "true".into()),
                    set("max.message.bytes", bytes_max.to_string()),
                    set("retention.bytes", "-1".into()),
                    set("retention.ms", "-1".into()),
                ];
                (1, configs)
            }
            _ => (self.with_layers(|layers| layers.explicit_partitions()).unwrap_or(-1), Vec::new()),
        };
        NewTopic {
            name: name.to_owned(),
            partitions,
            replication_factor: -1,
            is_factor_minimum: false,
            assignments: Vec::new(),
            configs,
        }
    }

    /// The local replica of a partition.
    pub(crate) fn replica(&self, topic: TopicId, index: PartitionIndex) -> Option<&Arc<Replica>> {
        self.replicas.get(&(topic, index))
    }

    /// The leader of a partition. A local replica may have a newer one than this view.
    pub(crate) fn leader_of(
        &self,
        topic: &Topic,
        index: PartitionIndex,
    ) -> Option<(Option<BrokerId>, LeaderEpoch)> {
        let state = topic.partition(index)?;
        let followed = self.replica(topic.id, index).and_then(|replica| replica.followed());
        let newer = followed.filter(|(_, epoch)| *epoch > state.leader_epoch);
        Some(newer.map_or((state.leader, state.leader_epoch), |(leader, epoch)| (Some(leader), epoch)))
    }

    /// The topic that a request names by id where it can, else by name.
    pub(crate) fn topic_of(&self, name: &str, id: Uuid) -> Option<&Arc<Topic>> {
        if id.is_zero() { self.image.topic(name) } else { self.image.topic_by_id(TopicId(id)) }
    }
}
