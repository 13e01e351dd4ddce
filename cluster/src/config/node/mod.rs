//! The settings of a node by component. Each component reads only its own struct, and its keys are in the same file.

mod controller;
mod delegation;
mod fetch;
mod group_coordinator;
mod http;
mod identities;
mod issuer;
mod kerberos;
mod listeners;
mod log;
mod metrics;
mod network;
mod quorum;
pub(super) mod quotas;
mod remote_log;
mod replication;
mod safeguards;
pub(super) mod sasl;
pub(super) mod security;
mod share_groups;
mod tls;
mod transactions;

pub use controller::ControllerConfig;
pub use delegation::DelegationConfig;
pub use fetch::FetchConfig;
pub use group_coordinator::GroupCoordinatorConfig;
pub(super) use http::KEYS as HTTP_KEYS;
pub use http::{ConsoleMode, HTTP_LISTENER, HttpConfig, HttpListener};
pub use identities::NodeIdentities;
pub(super) use issuer::GROUPS_CLAIM_KEY;
pub use issuer::IssuerConfig;
pub use kerberos::KerberosConfig;
pub use listeners::{Listener, ListenerConfig, SecurityProtocol};
pub use log::{LogConfig, LogUpkeep};
pub use network::NetworkConfig;
pub use quorum::{QuorumConfig, Voter};
pub use quotas::QuotaConfig;
pub use replication::ReplicationConfig;
pub use sasl::{SaslConfig, SaslListener};
pub use tls::{ClientCertificates, StoreConfig, TlsConfig};
pub use transactions::TransactionCoordinatorConfig;

use super::getter::{Getter, wrong};
use super::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, items, row};
use super::layers::{Layers, Overrides};
use super::own_keys::SECRETS_KEY_FILE;
use crate::acl::Policy;
use alloc::string::String;
use base::BrokerId;

/// What a node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    /// Holds partitions and serves clients.
    pub broker: bool,
    /// May lead the cluster.
    pub controller: bool,
}

/// The settings of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// The node's id.
    pub node_id: BrokerId,
    /// What the node does.
    pub roles: Roles,
    /// The rack that the node is in.
    pub rack: Option<String>,
    /// Where the node listens, and what it advertises.
    pub listeners: ListenerConfig,
    /// How clients log in.
    pub sasl: SaslConfig,
    /// The quorum of controllers and the metadata log.
    pub quorum: QuorumConfig,
    /// New topics, the sessions of brokers, and preferred leaders.
    pub controller: ControllerConfig,
    /// Followers and their leaders.
    pub replication: ReplicationConfig,
    /// The data directory and the upkeep of logs.
    pub log: LogConfig,
    /// Groups and committed offsets.
    pub group_coordinator: GroupCoordinatorConfig,
    /// The transaction coordinator.
    pub transaction_coordinator: TransactionCoordinatorConfig,
    /// Requests and connections.
    pub network: NetworkConfig,
    /// The fetches of consumers.
    pub fetch: FetchConfig,
    /// How the use of client quotas is measured.
    pub quotas: QuotaConfig,
    /// Where the node serves HTTP.
    pub http: HttpConfig,
    /// What the rules of access control leave open. `None` if everybody may do everything.
    pub authorizer: Option<Policy>,
    /// Delegation tokens.
    pub delegation: DelegationConfig,
    /// Whether the audit log also goes to a topic.
    pub has_audit_topic: bool,
    /// The most bytes of metrics that a client may push at once.
    pub telemetry_bytes_max: i32,
    /// The file with the keys for secrets in the metadata.
    pub secrets_key_file: Option<String>,
}

impl NodeConfig {
    /// The settings of a node with these layers.
    ///
    /// # Errors
    /// Names the key whose value does not fit.
    pub fn resolve(layers: &Layers<'_>) -> Result<Self, ConfigError> {
        let get = &Getter { layers };
        let node_id = BrokerId(get.int("node.id")?);
        let roles = roles(get)?;
        let listeners = ListenerConfig::resolve(get, roles.broker)?;
        let quorum = QuorumConfig::resolve(get, node_id, roles)?;
        let sasl = SaslConfig::resolve(get, &listeners)?;
        sasl.check_peers(&listeners, &quorum)?;
        safeguards::check(get, &listeners, &quorum)?;
        Ok(Self {
            node_id,
            roles,
            rack: Some(get.text("broker.rack").into_owned()).filter(|rack| !rack.is_empty()),
            listeners,
            sasl,
            quorum,
            controller: ControllerConfig::resolve(get)?,
            replication: ReplicationConfig::resolve(get)?,
            log: LogConfig::resolve(get)?,
            group_coordinator: GroupCoordinatorConfig::resolve(get)?,
            transaction_coordinator: TransactionCoordinatorConfig::resolve(get)?,
            network: NetworkConfig::resolve(get)?,
            fetch: FetchConfig::resolve(get)?,
            quotas: QuotaConfig::resolve(get)?,
            http: HttpConfig::resolve(get)?,
            authorizer: security::policy(get)?,
            delegation: DelegationConfig::resolve(get)?,
            has_audit_topic: get.flag("ottla.audit.topic.enable"),
            telemetry_bytes_max: get.int("telemetry.max.bytes")?,
            secrets_key_file: Some(get.text(SECRETS_KEY_FILE).into_owned()).filter(|file| !file.is_empty()),
        })
    }

    /// Which connections can be those of other nodes.
    #[must_use]
    pub fn node_identities(&self) -> NodeIdentities {
        NodeIdentities::resolve(&self.listeners, self.authorizer.as_ref())
    }

    /// Whether the node has private keys or passwords in its memory.
    #[must_use]
    pub fn has_secrets(&self) -> bool {
        let has_tls = !self.listeners.tls.is_empty() || self.http.tls.is_some();
        has_tls
            || !self.sasl.listeners.is_empty()
            || self.secrets_key_file.is_some()
            || self.delegation.key.is_some()
    }

    /// Checks that every key is known and every value fits its key.
    ///
    /// # Errors
    /// The first key that does not.
    pub fn check(settings: &Overrides) -> Result<(), ConfigError> {
        settings.iter().try_for_each(|(name, value)| super::check_broker(name, value))
    }
}

fn roles(get: &Getter<'_>) -> Result<Roles, ConfigError> {
    let text = get.text("process.roles");
    let mut roles = Roles { broker: false, controller: false };
    for item in items(&text) {
        match item {
            "broker" => roles.broker = true,
            "controller" => roles.controller = true,
            _ => return Err(wrong("process.roles", &text, "expected broker, controller or both")),
        }
    }
    if roles.broker || roles.controller {
        return Ok(roles);
    }
    Err(wrong("process.roles", &text, "expected broker, controller or both"))
}

/// Kafka's broker keys, one table for each component.
pub(super) const TABLES: [&[ConfigKey]; 15] = [
    KEYS,
    controller::KEYS,
    fetch::KEYS,
    group_coordinator::KEYS,
    listeners::KEYS,
    log::KEYS,
    metrics::KEYS,
    network::KEYS,
    quorum::KEYS,
    quotas::KEYS,
    remote_log::KEYS,
    replication::KEYS,
    security::KEYS,
    share_groups::KEYS,
    transactions::KEYS,
];

/// The keys of the node as a whole, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
const KEYS: &[ConfigKey] = &[
    row("background.threads", Kind::Int, Some("10"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("broker.id", Kind::Int, Some("-1"), Valid::Any, Update::ReadOnly, None, Effect::Used("The older name of node.id.")),
    row("broker.rack", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("Where this node stands; told to clients and used for placement.")),
    row("config.providers", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("Names for ${NAME:PATH:KEY} in the node's file, each with config.providers.NAME.class: Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider.")),
    row("node.id", Kind::Int, Some("1"), Valid::AtLeast(0), Update::ReadOnly, None, Effect::Used("This node's number in the cluster; zero is legal.")),
    row("process.roles", Kind::List, Some("broker,controller"), Valid::Any, Update::ReadOnly, None, Effect::Used("What this node does: broker, controller or both.")),
];
