//! The group coordinator: members and rebalances of groups, and their committed offsets.

use crate::config::getter::Getter;
use crate::config::group::ConsumerGroupConfig;
use crate::config::group::membership::RosterConfig;
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use base::Span;

/// The settings of the group coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupCoordinatorConfig {
    /// The shortest session timeout that a member may ask for.
    pub session_timeout_min: Span,
    /// The longest session timeout that a member may ask for.
    pub session_timeout_max: Span,
    /// How long a new group waits for more members before its first rebalance.
    pub initial_rebalance_delay: Span,
    /// The most members of a group.
    pub size_max: u32,
    /// The longest metadata of a committed offset, in bytes.
    pub offset_metadata_bytes_max: u32,
    /// The settings of groups that use the consumer protocol.
    pub consumer: ConsumerGroupConfig,
    /// The settings of the members of share groups and streams groups.
    pub rosters: RosterConfig,
    /// How long the committed offsets of an empty group are kept.
    pub offsets_retention: Span,
    /// How often expired offsets are removed.
    pub offsets_retention_check_interval: Span,
    /// The number of partitions of `__consumer_offsets`.
    pub offsets_topic_partitions: i32,
    /// The target replication factor of `__consumer_offsets`.
    pub offsets_topic_replication_factor: i16,
    /// The segment size of `__consumer_offsets`, in bytes.
    pub offsets_topic_segment_bytes: i32,
    /// The most groups and committed offsets that the metrics list one by one.
    pub metrics_offsets_max: usize,
}

impl GroupCoordinatorConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            session_timeout_min: get.span("group.min.session.timeout.ms")?,
            session_timeout_max: get.span("group.max.session.timeout.ms")?,
            initial_rebalance_delay: get.span("group.initial.rebalance.delay.ms")?,
            size_max: get.int("group.max.size")?,
            offset_metadata_bytes_max: get.int("offset.metadata.max.bytes")?,
            consumer: ConsumerGroupConfig::resolve(get)?,
            rosters: RosterConfig::resolve(get),
            offsets_retention: Span::from_secs(60) * get.int::<u64>("offsets.retention.minutes")?,
            offsets_retention_check_interval: get.span("offsets.retention.check.interval.ms")?,
            offsets_topic_partitions: get.int("offsets.topic.num.partitions")?,
            offsets_topic_replication_factor: get.int("offsets.topic.replication.factor")?,
            offsets_topic_segment_bytes: get.int("offsets.topic.segment.bytes")?,
            metrics_offsets_max: get.int("ottla.metrics.group.offsets.max")?,
        })
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("group.consumer.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, None, Effect::Used("The shortest interval between two assignments of a consumer group.")),
    row("group.consumer.assignors", Kind::List, Some("uniform,range"), Valid::Any, Update::ReadOnly, None, Effect::Used("The assignors that members of consumer groups may choose: uniform, range. The first one is the default.")),
    row("group.consumer.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The longest interval between the heartbeats of a member of a consumer group. With few members it is shorter.")),
    row("group.consumer.max.assignment.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's consumer.assignment.interval.ms.")),
    row("group.consumer.max.heartbeat.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's consumer.heartbeat.interval.ms.")),
    row("group.consumer.max.session.timeout.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's consumer.session.timeout.ms.")),
    row("group.consumer.max.size", Kind::Int, Some("2147483647"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum number of members of a consumer group (KIP-848).")),
    row("group.consumer.migration.policy", Kind::String, Some("bidirectional"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether classic groups become consumer groups (upgrade), and the other way round (downgrade), while they have members.")),
    row("group.consumer.min.assignment.interval.ms", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's consumer.assignment.interval.ms.")),
    row("group.consumer.min.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's consumer.heartbeat.interval.ms.")),
    row("group.consumer.min.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's consumer.session.timeout.ms.")),
    row("group.consumer.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::Used("A member of a consumer group that sends no heartbeat for this time is removed.")),
    row("group.coordinator.append.linger.ms", Kind::Int, Some("-1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.coordinator.background.threads", Kind::Int, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.coordinator.cached.buffer.max.bytes", Kind::Int, Some("1048588"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("group.coordinator.rebalance.protocols", Kind::List, Some("classic,consumer,streams"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.coordinator.threads", Kind::Int, Some("4"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.initial.rebalance.delay.ms", Kind::Int, Some("3000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How long a new group waits for more members before its first rebalance.")),
    row("group.max.session.timeout.ms", Kind::Int, Some("1800000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum session timeout that a member may request.")),
    row("group.max.size", Kind::Int, Some("2147483647"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The maximum number of members of a classic group.")),
    row("group.min.session.timeout.ms", Kind::Int, Some("6000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum session timeout that a member may request.")),
    row("group.streams.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, None, Effect::Used("The shortest interval between two assignments of a streams group.")),
    row("group.streams.assignors", Kind::List, Some("sticky"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.streams.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The longest interval between the heartbeats of a member of a streams group.")),
    row("group.streams.initial.rebalance.delay.ms", Kind::Int, Some("3000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How long an empty streams group waits for more members before it assigns tasks.")),
    row("group.streams.max.assignment.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's streams.assignment.interval.ms.")),
    row("group.streams.max.heartbeat.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's streams.heartbeat.interval.ms.")),
    row("group.streams.max.session.timeout.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's streams.session.timeout.ms.")),
    row("group.streams.max.size", Kind::Int, Some("2147483647"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum number of members of a streams group.")),
    row("group.streams.max.standby.replicas", Kind::Int, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's streams.num.standby.replicas.")),
    row("group.streams.min.assignment.interval.ms", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's streams.assignment.interval.ms.")),
    row("group.streams.min.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's streams.heartbeat.interval.ms.")),
    row("group.streams.min.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's streams.session.timeout.ms.")),
    row("group.streams.num.standby.replicas", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::Used("The number of standby tasks for each stateful task of a streams group.")),
    row("group.streams.rack.aware.assignment.tags", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.streams.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::Used("A member of a streams group that sends no heartbeat for this time is removed.")),
    row("group.streams.topology.description.plugin.class", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("offset.metadata.max.bytes", Kind::Int, Some("4096"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum size of the metadata of a committed offset.")),
    row("offsets.commit.timeout.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("offsets.load.buffer.size", Kind::Int, Some("5242880"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("offsets.retention.check.interval.ms", Kind::Long, Some("600000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How often expired offsets are removed.")),
    row("offsets.retention.minutes", Kind::Int, Some("10080"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The retention time of an empty group's committed offsets.")),
    row("offsets.topic.compression.codec", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("offsets.topic.num.partitions", Kind::Int, Some("50"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The number of partitions of `__consumer_offsets`.")),
    row("offsets.topic.replication.factor", Kind::Short, Some("3"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The target replication factor of `__consumer_offsets`, `_schemas` and `__ottla_audit`.")),
    row("offsets.topic.segment.bytes", Kind::Int, Some("104857600"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The segment size of `__consumer_offsets`, at least 1 MiB.")),
];
