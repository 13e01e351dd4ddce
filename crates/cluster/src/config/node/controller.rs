//! The controller: defaults of new topics, the sessions of brokers, and preferred leaders.

use crate::config::getter::Getter;
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use base::Span;

/// The settings of the controller, and of the heartbeats that it receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerConfig {
    /// The number of partitions of a topic that is created without one.
    pub num_partitions: i32,
    /// The target replication factor of a topic that is created without one.
    pub default_replication_factor: i16,
    /// Whether a client that asks for an unknown topic may have it created.
    pub auto_create_topics: bool,
    /// Whether topics may be deleted.
    pub delete_topics: bool,
    /// How long the controller waits for a heartbeat of a broker before it fences the broker.
    pub broker_session_timeout: Span,
    /// How often a broker sends a heartbeat.
    pub broker_heartbeat_interval: Span,
    /// Whether the controller elects preferred leaders by itself.
    pub auto_leader_rebalance: bool,
    /// How often it does.
    pub leader_imbalance_check_interval: Span,
}

impl ControllerConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            num_partitions: get.int("num.partitions")?,
            default_replication_factor: get.int("default.replication.factor")?,
            auto_create_topics: get.flag("auto.create.topics.enable"),
            delete_topics: get.flag("delete.topic.enable"),
            broker_session_timeout: get.span("broker.session.timeout.ms")?,
            broker_heartbeat_interval: get.span("broker.heartbeat.interval.ms")?,
            auto_leader_rebalance: get.flag("auto.leader.rebalance.enable"),
            leader_imbalance_check_interval: Span::from_secs(
                get.int("leader.imbalance.check.interval.seconds")?,
            ),
        })
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("alter.config.policy.class.name", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("auto.create.topics.enable", Kind::Boolean, Some("true"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether a metadata request for an unknown topic creates it.")),
    row("auto.leader.rebalance.enable", Kind::Boolean, Some("true"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether leadership returns to the preferred replica automatically when it is in sync.")),
    row("broker.heartbeat.interval.ms", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The interval between a broker's heartbeats to the controller.")),
    row("broker.session.timeout.ms", Kind::Int, Some("9000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The time without a heartbeat after which a broker is fenced and its partitions fail over. If its process is known to have exited, failover is immediate.")),
    row("controlled.shutdown.enable", Kind::Boolean, Some("true"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.socket.timeout.ms", Kind::Int, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("cordoned.log.dirs", Kind::List, Some(""), Valid::Any, Update::PerBroker, None, Effect::Used("The log directories that get no new replicas, or * for all. If these are all, or the broker has only one, the broker gets none. Existing replicas stay.")),
    row("create.topic.policy.class.name", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("default.replication.factor", Kind::Int, Some("3"), Valid::Any, Update::Dynamic, None, Effect::Used("The target replication factor of the topics that were created without one. They have fewer replicas while the cluster has fewer brokers, and never lose any to a lower value. Unless the key is set, topics from before `ottla.version` 17 have the target 1.")),
    row("delete.topic.enable", Kind::Boolean, Some("true"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether topics may be deleted.")),
    row("initial.broker.registration.timeout.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("leader.imbalance.check.interval.seconds", Kind::Long, Some("300"), Valid::Any, Update::ReadOnly, None, Effect::Used("The interval between automatic preferred leader elections.")),
    row("num.partitions", Kind::Int, Some("1"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The default number of partitions of a new topic.")),
    row("unclean.leader.election.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether an out-of-sync replica becomes the leader when no other can. Acknowledged records that it lacks are lost.")),
];
