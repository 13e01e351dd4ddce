//! The settings of a node by component. Each component reads only its own struct, and its keys are in the same file.

mod controller;
mod delegation;
mod exposure;
mod fetch;
mod group_coordinator;
mod http;
mod identities;
mod initial_users;
mod issuer;
mod jaas_file;
mod kerberos;
mod listeners;
pub(super) mod log;
mod metrics;
mod network;
mod peers;
mod quorum;
pub(super) mod quotas;
pub(super) mod remote_log;
mod replication;
mod replicators;
mod safeguards;
pub(super) mod sasl;
pub(super) mod security;
mod share_groups;
mod sql;
mod tls;
mod transactions;

pub use controller::ControllerConfig;
pub use delegation::DelegationConfig;
pub use fetch::FetchConfig;
pub use group_coordinator::GroupCoordinatorConfig;
pub(super) use http::KEYS as HTTP_KEYS;
pub use http::{ConsoleMode, HTTP_LISTENER, HttpConfig, HttpListener};
pub use identities::NodeIdentities;
pub use initial_users::{INITIAL_USERS_KEY, InitialUser};
pub(super) use issuer::GROUPS_CLAIM_KEY;
pub use issuer::IssuerConfig;
pub use jaas_file::jaas_settings;
pub use kerberos::KerberosConfig;
pub use listeners::{
    Listener, ListenerConfig, SecurityProtocol, TRUSTED_NETWORK_KEY, is_loopback, is_wildcard,
};
pub use log::{LogConfig, LogUpkeep};
pub use network::NetworkConfig;
pub use peers::{Connector, INTER_BROKER_LEVEL, NodeLogin, PeerConfig, Route};
pub use quorum::{QuorumConfig, Voter};
pub use quotas::QuotaConfig;
pub use replication::ReplicationConfig;
pub use sasl::{SaslConfig, SaslListener};
pub use share_groups::ShareConfig;
pub(super) use sql::KEYS as SQL_KEYS;
pub use sql::SqlConfig;
pub use tls::{ClientCertificates, ClientTlsConfig, StoreConfig, TlsConfig};
pub use transactions::TransactionCoordinatorConfig;

use super::getter::{Getter, keep, wrong};
use super::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, items, row};
use super::keys::own_keys::{CLUSTER_ID_KEY, SECRETS_KEY_FILE};
use super::layers::{Layers, Overrides};
use crate::acl::Policy;
use alloc::string::String;
use alloc::vec::Vec;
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
    /// How the node connects to other nodes.
    pub peers: PeerConfig,
    /// The id that clients get for the cluster, if the settings choose one.
    pub cluster_id: Option<String>,
    /// The principals in `super.users`, also without an authorizer.
    super_users: Vec<String>,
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
    /// Tiered storage.
    pub remote: remote_log::RemoteConfig,
    /// Groups and committed offsets.
    pub group_coordinator: GroupCoordinatorConfig,
    /// Share sessions and the share coordinator.
    pub share: ShareConfig,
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
    /// The limits of SQL workers.
    pub sql: SqlConfig,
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
        let mut errors = Vec::new();
        let config = Self::resolve_all(&Getter { layers }, &mut errors);
        match (errors.into_iter().next(), config) {
            (None, Some(config)) => Ok(config),
            (error, _) => Err(error.unwrap_or_else(|| ConfigError("The settings cannot be read".into()))),
        }
    }

    /// Finds all faults. What it returns in spite of them is good for further checks only.
    pub(super) fn resolve_all(get: &Getter<'_>, errors: &mut Vec<ConfigError>) -> Option<Self> {
        let node_id = BrokerId(keep(get.int("node.id"), errors).unwrap_or_default());
        let roles = keep(roles(get), errors).unwrap_or(Roles { broker: true, controller: true });
        let listeners = ListenerConfig::resolve(get, roles.broker, errors);
        let listeners = keep(listeners, errors);
        let mut quorum = keep(QuorumConfig::resolve(get, node_id, roles), errors);
        let sasl = listeners.as_ref().map(|listeners| SaslConfig::resolve(get, listeners, errors));
        let sasl = sasl.and_then(|sasl| keep(sasl, errors));
        let peers =
            listeners.as_ref().and_then(|listeners| keep(PeerConfig::resolve(get, listeners, roles), errors));
        if let (Some(quorum), Some(listeners), Some(peers)) = (&mut quorum, &listeners, &peers) {
            if roles.controller {
                quorum.forget_own_server(listeners, "");
            }
            errors.extend(peers.missing_logins().into_iter().filter(|_| quorum.has_peers() || !roles.broker));
        }
        safeguards::check(get, listeners.as_ref(), errors);
        let log = keep(LogConfig::resolve(get), errors)
            .or_else(|| keep(LogConfig::with_dir(get, String::new()), errors));
        let controller = keep(ControllerConfig::resolve(get), errors);
        let replication = keep(ReplicationConfig::resolve(get), errors);
        let group_coordinator = keep(GroupCoordinatorConfig::resolve(get), errors);
        let transaction_coordinator = keep(TransactionCoordinatorConfig::resolve(get), errors);
        let (network, fetch) =
            (keep(NetworkConfig::resolve(get), errors), keep(FetchConfig::resolve(get), errors));
        let (quotas, http) =
            (keep(QuotaConfig::resolve(get), errors), keep(HttpConfig::resolve(get), errors));
        let (authorizer, delegation) =
            (keep(security::policy(get), errors), keep(DelegationConfig::resolve(get), errors));
        let sql = keep(SqlConfig::resolve(get), errors);
        let text = |key| Some(get.text(key).into_owned()).filter(|text| !text.is_empty());
        Some(Self {
            node_id,
            roles,
            rack: text("broker.rack"),
            cluster_id: keep(cluster_id(get), errors).flatten(),
            telemetry_bytes_max: keep(get.int("telemetry.max.bytes"), errors)?,
            super_users: security::super_users(get).unwrap_or_default(),
            listeners: listeners?,
            peers: peers?,
            sasl: sasl?,
            quorum: quorum?,
            controller: controller?,
            replication: replication?,
            log: log?,
            remote: remote_log::RemoteConfig::resolve(get),
            group_coordinator: group_coordinator?,
            share: ShareConfig::resolve(get),
            transaction_coordinator: transaction_coordinator?,
            network: network?,
            fetch: fetch?,
            quotas: quotas?,
            http: http?,
            sql: sql?,
            authorizer: authorizer.flatten(),
            delegation: delegation?,
            has_audit_topic: get.flag("ottla.audit.topic.enable"),
            secrets_key_file: text(SECRETS_KEY_FILE),
        })
    }

    /// Which connections to the listener of a route can be those of other nodes.
    #[must_use]
    pub fn node_identities(&self, route: Route) -> NodeIdentities {
        let users = (&*self.super_users, self.authorizer.is_some());
        NodeIdentities::resolve(&self.listeners, self.peers.connector(route), users)
    }

    /// Whether the node has private keys or passwords in its memory.
    #[must_use]
    pub fn has_secrets(&self) -> bool {
        let has_tls = !self.listeners.tls.is_empty() || self.http.tls.is_some();
        has_tls
            || self.peers.controller.protocol != SecurityProtocol::Plaintext
            || !self.sasl.listeners.is_empty()
            || self.secrets_key_file.is_some()
            || self.delegation.key.is_some()
            || self.remote.has_credentials()
    }

    /// Checks that every key is known and every value fits its key.
    ///
    /// # Errors
    /// The first key that does not.
    pub fn check(settings: &Overrides) -> Result<(), ConfigError> {
        settings.iter().try_for_each(|(name, value)| super::check_broker(name, value))
    }
}

/// Kafka takes any text. This one is stored in `meta.properties` without escapes.
fn cluster_id(get: &Getter<'_>) -> Result<Option<String>, ConfigError> {
    let id = get.text(CLUSTER_ID_KEY);
    if id.len() > 255 || !id.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\') {
        return Err(wrong(
            CLUSTER_ID_KEY,
            &id,
            "expected up to 255 ASCII characters without spaces or backslashes",
        ));
    }
    Ok(Some(id.into_owned()).filter(|id| !id.is_empty()))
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
    row("broker.rack", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The rack of this broker; advertised to clients and used for rack-aware replica placement.")),
    row("config.providers", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("Names for ${NAME:PATH:KEY} in the node's file, each with config.providers.NAME.class: Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider.")),
    row("node.id", Kind::Int, Some("1"), Valid::AtLeast(0), Update::ReadOnly, None, Effect::Used("The id of this node; 0 is valid.")),
    row("process.roles", Kind::List, Some("broker,controller"), Valid::Any, Update::ReadOnly, None, Effect::Used("The roles of this node: broker, controller or both.")),
];
