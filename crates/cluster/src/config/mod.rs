//! The config table: Kafka's keys, types, defaults and scopes; the only place that knows key strings.
//!
//! Everything else receives a typed struct that was built here once: [`TopicConfig`], or the part of [`NodeConfig`] for its
//! component.

mod client_metrics;
mod connections;
mod cordon;
mod cut;
mod demotion;
mod getter;
mod group;
mod key;
mod keys;
mod layers;
mod mirror;
mod node;
mod protection;
mod registered;
mod restore;
mod review;
mod schema_ids;
mod sql_job;
mod stores;
mod throttle;
mod topic;

pub use client_metrics::{ClientAttribute, ClientMetrics};
pub use connections::ConnectionLimits;
pub(crate) use cordon::check_cordon;
pub use cordon::{CORDON_KEY, cordon_covers_all, is_same_dir};
pub use cut::Cut;
pub use demotion::{Cause, DEGRADED_KEY, DEMOTED_KEY, Demotion, allows_auto_demotion};
pub(crate) use group::check_group_setting;
pub use group::delivery::{
    DEAD_LETTER_TOPIC_KEY, DEAD_LETTERS_ENABLE_KEY, DEAD_LETTERS_SWITCH_KEY, DeadLetterConfig,
    DeliveryConfig, NamedDeadLetterTopic, SHARE_RESET_KEY, StartAt, group_default,
};
pub use group::membership::{MembershipConfig, RosterConfig};
pub use group::{ConsumerGroupConfig, ConsumerGroupOverrides, Limited, Migration};
pub use key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, items};
pub use keys::own_keys::{CLUSTER_ID_KEY, KAFKA_ENVIRONMENT_KEY, PRODUCER_ID_FLOOR_KEY};
pub use layers::{Described, Layers, Overrides, Source, Synonym};
pub use mirror::{
    Cuts, MIRROR_ADOPTING_KEY, MIRROR_CLIENT_KEY, MIRROR_COMPARING, MIRROR_CUTS_KEY, MIRROR_FENCE_KEY,
    MIRROR_FOLLOWS_START_KEY, MIRROR_LINK_KEY, MIRROR_NOT_A_COPY, MIRROR_ORIGINS_KEY, MIRROR_PAUSED,
    MIRROR_PROMOTED_KEY, MIRROR_PROMOTING, MIRROR_PROMOTING_PLANNED, MIRROR_RESUMING_SOURCE,
    MIRROR_RETENTION_KEY, MIRROR_RETENTION_SOURCE, MIRROR_SKIPPED_KEY, MIRROR_SOURCE_ID_KEY,
    MIRROR_SOURCE_KEY, MIRROR_SOURCE_STOPPED, MIRROR_STATE_KEY, MIRROR_STOPPED, MIRROR_STOPPING_SOURCE,
    MIRROR_TRIMMED_KEY, Mirroring, StopFence, is_described_by_name_only, link_secret_place,
};
pub use node::remote_log::{
    INSTANCE_CREDENTIALS_KEY, PURGE_SUSPENDED_KEY, READ_BACK_KEY, REMOTE_SCRUB_INTERVAL_KEY,
    REMOTE_SCRUB_RATE_KEY, REMOTE_URL_KEY, RemoteConfig, STORE_CA_KEY, STORE_VARIABLES, SUSPEND_ON_START_KEY,
};
pub use node::{
    ClientCertificates, ClientTlsConfig, Connector, ConsoleMode, ControllerConfig, DelegationConfig,
    FetchConfig, GroupCoordinatorConfig, HTTP_LISTENER, HttpConfig, HttpListener, INITIAL_USERS_KEY,
    INTER_BROKER_LEVEL, InitialUser, IssuerConfig, KerberosConfig, Listener, ListenerConfig, LogConfig,
    LogUpkeep, NetworkConfig, NodeConfig, NodeIdentities, NodeLogin, PeerConfig, QuorumConfig, QuotaConfig,
    ReplicationConfig, Roles, Route, SaslConfig, SaslListener, SecurityProtocol, ShareConfig, SqlConfig,
    StoreConfig, TRUSTED_NETWORK_KEY, TlsConfig, TransactionCoordinatorConfig, Voter, is_loopback,
    is_wildcard, jaas_settings,
};
pub(crate) use protection::{PROTECTION_KEY, is_protection_off, stops_compaction};
pub use registered::RegisteredSettings;
pub(crate) use registered::{affects_elections, is_unclean_election_vetoed, sets_durability};
pub use restore::{
    EPOCH_MARGIN, PRODUCER_ID_MARGIN, PRODUCER_ID_MAX, RESTORE_CLIENT_ID, RESTORE_LINK, first_producer_id_at,
};
pub use review::ineffective::why_ineffective;
pub use review::{Review, data_dirs, review};
pub use schema_ids::{SCHEMA_IDS_KEY, SchemaIds};
pub use sql_job::{JobOwner, SqlJob};
pub use stores::store_key;
pub use throttle::{
    FOLLOWER_RATE_KEY, FOLLOWER_THROTTLED_KEY, LEADER_RATE_KEY, LEADER_THROTTLED_KEY, ThrottleRates,
    Throttled,
};
pub use topic::schemas::{SchemaCheck, SchemaChecks, SubjectName};
pub use topic::tiering::{
    CONTENT_KEYS, Limit, TIERING_KEY, TierUpkeep, Tiering, is_tiering_key, is_tiering_requested,
    is_transient_key, manifest_settings,
};
pub(crate) use topic::tiering::{
    check_disabling, check_tier_compaction, check_tiering, is_purge_suspended, suspends_purges_on_start,
};
pub use topic::{Cleanup, Compression, Durability, TimestampType, TopicConfig};

use alloc::format;
use alloc::string::String;

/// The key that sets the durability of topics that do not choose their own: `flushed` or `replicated`.
pub const DURABILITY_KEY: &str = "ottla.durability";

/// The minimum of `segment.bytes`.
pub const SEGMENT_BYTES_MIN: i32 = 1 << 20;

/// The key that marks a broker for removal: the controller unregisters it once its process has ended.
pub const REMOVAL_KEY: &str = "ottla.unregister.when.stopped";

/// Whether the settings of a broker mark it for removal.
pub(crate) fn is_marked_for_removal(set: &Overrides) -> bool {
    set.get(REMOVAL_KEY).is_some_and(|value| value.trim() == "true")
}

/// The switch of the plan that moves replicas and preferred leaders to brokers that have fewer.
pub const BALANCER_KEY: &str = "ottla.balancer.enable";

/// Whether it is on.
#[must_use]
pub fn is_balanced(layers: &Layers<'_>) -> bool {
    layers.broker_value(BALANCER_KEY).0.is_some_and(|value| value.trim() == "true")
}

/// The switch of the plan that moves leaders to brokers with less traffic.
pub const TRAFFIC_BALANCER_KEY: &str = "ottla.balancer.traffic.enable";

/// The key that limits the producers that a node tracks.
const PRODUCER_IDS_KEY: &str = "ottla.producer.ids.max";

/// Its value.
#[must_use]
pub fn producer_ids_max(layers: &Layers<'_>) -> usize {
    layers.broker_value(PRODUCER_IDS_KEY).0.and_then(|value| value.trim().parse().ok()).unwrap_or(usize::MAX)
}

/// Where our default is not Kafka's: the key, Kafka's default, and why.
pub const OWN_DEFAULTS: &[(&str, &str, &str)] = &[
    ("controller.listener.names", "none", "A node starts without a config file."),
    ("default.replication.factor", "1", "A topic survives the loss of a disk."),
    (
        "errors.deadletterqueue.copy.record.enable",
        "false",
        "A share group's dead letters outlast the retention of their source.",
    ),
    ("group.share.max.record.lock.duration.ms", "60000", "A group can allow long work without renewals."),
    (
        "group.share.min.record.lock.duration.ms",
        "15000",
        "A group can retry the records of a stuck worker sooner.",
    ),
    ("listeners", "PLAINTEXT://:9092", "An unconfigured node accepts only local connections."),
    ("max.connections", "2147483647", "Rejects connections before the machine runs out of resources."),
    (
        "max.connections.per.ip",
        "2147483647",
        "One host cannot use up all connections; loopback is not counted.",
    ),
    ("node.id", "none", "A node starts without a config file."),
    ("ottla.share.dead.letters.enable", "false", "A share group drops no record."),
    ("ottla.share.retry.backoff.ms", "0", "The deliveries of a record outlast an outage of a minute."),
    (
        "ottla.state.protection.enable",
        "false",
        "One command cannot destroy schemas, offsets or a job's state.",
    ),
    ("process.roles", "none", "A node starts without a config file."),
    ("queued.max.request.bytes", "-1", "Bounds the memory for requests."),
    ("share.isolation.level", "read_uncommitted", "A share group does not deliver aborted records."),
];

/// What kind of thing a config belongs to; the numbers are those of the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceKind {
    /// A topic, by name.
    Topic = 2,
    /// A broker by id, or all brokers when the name is empty.
    Broker = 4,
    /// The log levels of a broker.
    BrokerLogger = 8,
    /// Metrics that clients push.
    ClientMetrics = 16,
    /// A group, by id.
    Group = 32,
    /// A link to another cluster, by name. Apache Kafka has none (KIP-1279 is not decided yet).
    MirrorLink = 64,
    /// A role, by name. Its keys are its members, and [`ROLE_DESCRIPTION`].
    Role = 65,
    /// A SQL job, by name. Only the APIs of jobs read and change it.
    SqlJob = 66,
    /// The console logins of a user, by its name. Only nodes change it, and no API shows it.
    ConsoleUser = 67,
    /// The ACLs that a link has mirrored for one topic or group. Only nodes change it, and no API shows it.
    MirroredAcls = 68,
}

/// The key of a role with a text for people. The others are its members, such as `User:alice`.
pub const ROLE_DESCRIPTION: &str = "description";
/// The value of the members of a role.
pub const ROLE_MEMBER: &str = "member";

impl ResourceKind {
    /// The kind of a wire number.
    #[must_use]
    pub const fn from_wire(kind: i8) -> Option<Self> {
        match kind {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            8 => Some(Self::BrokerLogger),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            64 => Some(Self::MirrorLink),
            65 => Some(Self::Role),
            66 => Some(Self::SqlJob),
            67 => Some(Self::ConsoleUser),
            68 => Some(Self::MirroredAcls),
            _ => None,
        }
    }
}

/// Every topic key, our own last.
pub fn topic_keys() -> impl Iterator<Item = &'static ConfigKey> {
    keys::topic_keys::TOPIC_KEYS.iter().chain(own_topic_keys())
}

fn own_topic_keys() -> impl Iterator<Item = &'static ConfigKey> {
    topic::schemas::KEYS.iter().chain(mirror::TOPIC_KEYS).chain(protection::KEYS)
}

/// Every broker key, our own last.
pub fn broker_keys() -> impl Iterator<Item = &'static ConfigKey> {
    keys::broker_keys::BROKER_KEYS
        .iter()
        .chain(hidden_keys())
        .chain(keys::own_keys::OWN_KEYS)
        .chain(node::HTTP_KEYS)
        .chain(node::SQL_KEYS)
        .chain(node::remote_log::OWN_KEYS)
}

/// True for a key that is not described where nobody has set it.
#[must_use]
pub fn is_hidden_unset(key: &ConfigKey) -> bool {
    hidden_keys().chain(own_topic_keys()).any(|hidden| hidden.name == key.name)
}

fn hidden_keys() -> impl Iterator<Item = &'static ConfigKey> {
    node::quotas::RATE_KEYS.iter().chain(node::security::AUTHORIZER_KEYS)
}

/// True for the broker keys of TLS. The metadata has them only with the prefix of a listener.
#[must_use]
pub fn is_of_listeners(name: &str) -> bool {
    name.starts_with("ssl.")
}

/// True for the broker keys of logins. A node reads them at its start only, and some are passwords: the metadata never has them.
pub(crate) fn is_of_logins(name: &str) -> bool {
    name.starts_with("sasl.") || name.starts_with("principal.")
}

/// For a setting that the metadata has encrypted: where it is stored. It cannot be decrypted in another place.
#[must_use]
pub fn secret_place(kind: ResourceKind, resource: &str, key: &str) -> Option<String> {
    match kind {
        ResourceKind::MirrorLink => mirror::is_stored_secret(key).then(|| link_secret_place(resource, key)),
        ResourceKind::SqlJob => SqlJob::is_secret(key).then(|| SqlJob::secrets_place(resource)),
        ResourceKind::Broker => store_key(key)?.1.is_sensitive().then(|| format!("broker {resource}: {key}")),
        ResourceKind::Topic
        | ResourceKind::BrokerLogger
        | ResourceKind::ClientMetrics
        | ResourceKind::Group
        | ResourceKind::Role
        | ResourceKind::ConsoleUser
        | ResourceKind::MirroredAcls => None,
    }
}

/// Every group key.
pub fn group_keys() -> impl Iterator<Item = &'static ConfigKey> {
    keys::group_keys::GROUP_KEYS.iter()
}

/// Every key of client metrics.
pub fn client_metrics_keys() -> impl Iterator<Item = &'static ConfigKey> {
    client_metrics::KEYS.iter()
}

/// Every key of links to other clusters.
pub fn mirror_link_keys() -> impl Iterator<Item = &'static ConfigKey> {
    mirror::LINK_KEYS.iter()
}

/// The topic key of this name.
#[must_use]
pub fn topic_key(name: &str) -> Option<&'static ConfigKey> {
    topic_keys().find(|key| key.name == name)
}

/// The broker key of this name.
#[must_use]
pub fn broker_key(name: &str) -> Option<&'static ConfigKey> {
    broker_keys().find(|key| key.name == name)
}

/// The key of this name for a kind of resource, with or without the prefix of a listener.
#[must_use]
pub fn key_of(kind: ResourceKind, name: &str) -> Option<&'static ConfigKey> {
    match kind {
        ResourceKind::Topic => topic_key(name),
        ResourceKind::Broker => broker_key(name).or_else(|| listener_key(name)),
        ResourceKind::Group => group_keys().find(|key| key.name == name),
        ResourceKind::MirrorLink => mirror_link_keys().find(|key| key.name == name),
        ResourceKind::BrokerLogger
        | ResourceKind::ClientMetrics
        | ResourceKind::Role
        | ResourceKind::SqlJob
        | ResourceKind::ConsoleUser
        | ResourceKind::MirroredAcls => None,
    }
}

/// Checks a value that is newly set at run time. Files and stored settings with such a value still load, with a warning.
pub(crate) fn check_new_value(name: &str, value: &str) -> Result<(), ConfigError> {
    use node::remote_log::{COPY_RATE, FETCH_RATE, LIST_OFFSETS_TIMEOUT};
    let at_least = |minimum: i64| match value.trim().parse().is_ok_and(|number: i64| number < minimum) {
        true => Err(getter::wrong(name, value, &format!("Value must be at least {minimum}"))),
        false => Ok(()),
    };
    match name {
        "min.cleanable.dirty.ratio" | "log.cleaner.min.cleanable.ratio"
            if !value.parse().is_ok_and(|ratio: f64| (0.0..=1.0).contains(&ratio)) =>
        {
            Err(getter::wrong(name, value, "Value must be between 0 and 1"))
        }
        COPY_RATE | FETCH_RATE if value.trim().parse().is_ok_and(|rate: i64| rate < 1) => {
            Err(getter::wrong(name, value, "Value must be at least 1. Delete the key for no limit"))
        }
        LIST_OFFSETS_TIMEOUT | "remote.fetch.max.wait.ms" | "default.replication.factor" => at_least(1),
        "remote.copy.lag.ms"
        | "remote.copy.lag.bytes"
        | "log.remote.copy.lag.ms"
        | "log.remote.copy.lag.bytes" => at_least(-1),
        "log.local.retention.ms" | "log.local.retention.bytes" => at_least(-2),
        _ => Ok(()),
    }
}

/// Checks one topic override.
///
/// # Errors
/// For an unknown key (naming the nearest known one) or a value that does not fit.
pub fn check_topic(name: &str, value: &str) -> Result<(), ConfigError> {
    match topic_key(name) {
        Some(key) => key.check(value),
        None => Err(unknown("topic", name, topic_keys())),
    }
}

/// Checks one broker setting.
///
/// # Errors
/// For an unknown key (naming the nearest known one) or a value that does not fit.
pub fn check_broker(name: &str, value: &str) -> Result<(), ConfigError> {
    match broker_key(name).or_else(|| listener_key(name)) {
        Some(key) => key.check(value),
        None => Err(unknown("broker", name, broker_keys())),
    }
}

/// The key of a setting for one listener, `listener.name.NAME.KEY`, or for one SASL mechanism of it,
/// `listener.name.NAME.MECHANISM.KEY`.
fn listener_key(name: &str) -> Option<&'static ConfigKey> {
    let (_listener, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    broker_key(key).or_else(|| broker_key(key.split_once('.')?.1).filter(|key| !key.name.starts_with("ssl.")))
}

fn unknown(what: &str, name: &str, keys: impl Iterator<Item = &'static ConfigKey>) -> ConfigError {
    let nearest = keys.min_by_key(|key| distance(name, key.name)).map_or("", |key| key.name);
    ConfigError(format!("Unknown {what} config name: {name}. Did you mean {nearest}?"))
}

/// How many insertions, deletions and replacements turn one name into the other.
fn distance(a: &str, b: &str) -> usize {
    let mut row: alloc::vec::Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.bytes().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.bytes().enumerate() {
            let replace = diagonal + usize::from(x != y);
            diagonal = row[j + 1];
            row[j + 1] = replace.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
