//! Share groups, and the coordinator of their state.

use crate::config::getter::Getter;
use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};

/// The settings of share sessions and of `__share_group_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    /// The most share sessions on the node.
    pub sessions_max: u64,
    /// The number of partitions of the topic.
    pub topic_partitions: i32,
    /// Its `min.insync.replicas`.
    pub topic_min_isr: u64,
    /// Its segment size, in bytes.
    pub topic_segment_bytes: i32,
}

impl ShareConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Self {
        let int = |key| i32::try_from(get.checked_count(key)).unwrap_or(i32::MAX);
        Self {
            sessions_max: get.checked_count("group.share.max.share.sessions"),
            topic_partitions: int("share.coordinator.state.topic.num.partitions").max(1),
            topic_min_isr: get.checked_count("share.coordinator.state.topic.min.isr").max(1),
            topic_segment_bytes: int("share.coordinator.state.topic.segment.bytes"),
        }
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("errors.deadletterqueue.auto.create.topics.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether a share group's dead-letter topic is created when it is first needed.")),
    row("errors.deadletterqueue.topic.name.prefix", Kind::String, Some("dlq."), Valid::Any, Update::Dynamic, None, Effect::Used("What the name of a share group's dead-letter topic has to begin with.")),
    row("group.share.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, None, Effect::Used("The shortest interval between two assignments of a share group.")),
    row("group.share.assignors", Kind::List, Some("simple"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.delivery.count.limit", Kind::Int, Some("5"), Valid::Any, Update::ReadOnly, None, Effect::Used("How often a share group delivers a record before it gives up on it.")),
    row("group.share.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The longest interval between the heartbeats of a member of a share group.")),
    row("group.share.max.assignment.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's share.assignment.interval.ms.")),
    row("group.share.max.delivery.count.limit", Kind::Int, Some("10"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's share.delivery.count.limit.")),
    row("group.share.max.heartbeat.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's share.heartbeat.interval.ms.")),
    row("group.share.max.partition.max.record.locks", Kind::Int, Some("4000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's share.partition.max.record.locks.")),
    row("group.share.max.record.lock.duration.ms", Kind::Int, Some("43200000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's share.record.lock.duration.ms.")),
    row("group.share.max.session.timeout.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum for a group's share.session.timeout.ms.")),
    row("group.share.max.share.sessions", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The most share sessions on a broker. A member has one on each broker that it fetches from.")),
    row("group.share.max.size", Kind::Int, Some("200"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum number of members of a share group.")),
    row("group.share.min.assignment.interval.ms", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's share.assignment.interval.ms.")),
    row("group.share.min.delivery.count.limit", Kind::Int, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's share.delivery.count.limit.")),
    row("group.share.min.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's share.heartbeat.interval.ms.")),
    row("group.share.min.partition.max.record.locks", Kind::Int, Some("100"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's share.partition.max.record.locks.")),
    row("group.share.min.record.lock.duration.ms", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's share.record.lock.duration.ms.")),
    row("group.share.min.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum for a group's share.session.timeout.ms.")),
    row("group.share.partition.max.record.locks", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The most records of a partition that the members of a share group hold at a time, up to 10000.")),
    row("group.share.record.lock.duration.ms", Kind::Int, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How long a member of a share group has for a record before it is delivered again.")),
    row("group.share.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::Used("A member of a share group that sends no heartbeat for this time is removed.")),
    row("share.coordinator.append.linger.ms", Kind::Int, Some("-1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.cached.buffer.max.bytes", Kind::Int, Some("1048588"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("share.coordinator.load.buffer.size", Kind::Int, Some("5242880"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.snapshot.update.records.per.snapshot", Kind::Int, Some("500"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.compression.codec", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.min.isr", Kind::Short, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::Used("`min.insync.replicas` of `__share_group_state` when the topic is created. If neither key is set, it is 1 until the topic has three replicas.")),
    row("share.coordinator.state.topic.num.partitions", Kind::Int, Some("50"), Valid::Any, Update::ReadOnly, None, Effect::Used("The number of partitions of `__share_group_state`.")),
    row("share.coordinator.state.topic.replication.factor", Kind::Short, Some("3"), Valid::Any, Update::ReadOnly, None, Effect::Used("The target replication factor of `__share_group_state`. If it is not set, offsets.topic.replication.factor applies.")),
    row("share.coordinator.state.topic.segment.bytes", Kind::Int, Some("104857600"), Valid::Any, Update::ReadOnly, None, Effect::Used("The segment size of `__share_group_state`, at least 1 MiB.")),
    row("share.coordinator.threads", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.write.timeout.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.fetch.purgatory.purge.interval.requests", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::None),
];
