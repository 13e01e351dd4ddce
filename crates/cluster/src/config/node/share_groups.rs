//! Share groups, and the coordinator of their state. No key has an effect yet.

use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("errors.deadletterqueue.auto.create.topics.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("errors.deadletterqueue.topic.name.prefix", Kind::String, Some("dlq."), Valid::Any, Update::Dynamic, None, Effect::None),
    row("group.share.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("group.share.assignors", Kind::List, Some("simple"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.delivery.count.limit", Kind::Int, Some("5"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.assignment.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.delivery.count.limit", Kind::Int, Some("10"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.heartbeat.interval.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.partition.max.record.locks", Kind::Int, Some("4000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.record.lock.duration.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.session.timeout.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.share.sessions", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.max.size", Kind::Int, Some("200"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.min.assignment.interval.ms", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.min.delivery.count.limit", Kind::Int, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.min.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.min.partition.max.record.locks", Kind::Int, Some("100"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.min.record.lock.duration.ms", Kind::Int, Some("15000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.min.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.partition.max.record.locks", Kind::Int, Some("2000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.record.lock.duration.ms", Kind::Int, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("group.share.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.append.linger.ms", Kind::Int, Some("-1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.cached.buffer.max.bytes", Kind::Int, Some("1048588"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("share.coordinator.load.buffer.size", Kind::Int, Some("5242880"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.snapshot.update.records.per.snapshot", Kind::Int, Some("500"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.compression.codec", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.min.isr", Kind::Short, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.num.partitions", Kind::Int, Some("50"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.replication.factor", Kind::Short, Some("3"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.state.topic.segment.bytes", Kind::Int, Some("104857600"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.threads", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.coordinator.write.timeout.ms", Kind::Int, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("share.fetch.purgatory.purge.interval.requests", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::None),
];
