//! Group keys: Kafka 4.4's names and types, and our own.

use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};

/// Every group key, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const GROUP_KEYS: &[ConfigKey] = &[
    row("consumer.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, Some("group.consumer.assignment.interval.ms"), Effect::Used("The shortest interval between two assignments.")),
    row("consumer.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::Dynamic, Some("group.consumer.heartbeat.interval.ms"), Effect::Used("The longest interval between the heartbeats of a member.")),
    row("consumer.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::Dynamic, Some("group.consumer.session.timeout.ms"), Effect::Used("A member that sends no heartbeat for this time is removed.")),
    row("errors.deadletterqueue.copy.record.enable", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether a dead letter has the key, value and headers of its record, besides its position. The default is false for a group that names its dead-letter topic.")),
    row("errors.deadletterqueue.topic.name", Kind::String, Some(""), Valid::Any, Update::Dynamic, None, Effect::Used("The topic for the records that a share group rejects, or that reach its delivery limit. Without one they go to `__dlq.TOPIC`, which the broker creates.")),
    row("ottla.offset.reset.live", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether offsets can be reset while the group has members. Their partitions are revoked, and assigned again with the new offsets.")),
    row("ottla.share.dead.letters.enable", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("With false, a share group drops the records that it rejects or that reach its delivery limit.")),
    row("ottla.share.delivery.delay.ms", Kind::Long, Some("0"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("A share group delivers no record before its timestamp is this old.")),
    row("ottla.share.ordering", Kind::String, Some("none"), Valid::OneOf(&["none", "key"]), Update::Dynamic, None, Effect::Used("With key, a share group delivers a record only when the earlier ones with its key are finished.")),
    row("ottla.share.retry.backoff.max.ms", Kind::Long, Some("900000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The longest back-off of a share group, unless ottla.share.retry.backoff.ms is longer.")),
    row("ottla.share.retry.backoff.ms", Kind::Long, Some("5000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("How long a share group waits before it delivers a record again. The wait doubles with each delivery.")),
    row("share.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, Some("group.share.assignment.interval.ms"), Effect::Used("The shortest interval between two assignments of a share group.")),
    row("share.auto.offset.reset", Kind::String, Some("latest"), Valid::Any, Update::Dynamic, None, Effect::Used("Where a share group starts in a partition for which it has no position: earliest, latest, or by_duration:PT12H.")),
    row("share.delivery.count.limit", Kind::Int, Some("5"), Valid::Any, Update::Dynamic, Some("group.share.delivery.count.limit"), Effect::Used("How often a share group delivers a record before it gives up on it.")),
    row("share.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::Dynamic, Some("group.share.heartbeat.interval.ms"), Effect::Used("The longest interval between the heartbeats of a member of a share group.")),
    row("share.isolation.level", Kind::String, Some("read_committed"), Valid::OneOf(&["read_committed", "read_uncommitted"]), Update::Dynamic, None, Effect::Used("With read_committed, a share group skips aborted transactions and waits for open ones.")),
    row("share.partition.max.record.locks", Kind::Int, Some("2000"), Valid::Any, Update::Dynamic, Some("group.share.partition.max.record.locks"), Effect::Used("The most records of a partition that the members of a share group hold at a time, up to 10000.")),
    row("share.record.lock.duration.ms", Kind::Int, Some("30000"), Valid::Any, Update::Dynamic, Some("group.share.record.lock.duration.ms"), Effect::Used("How long a member of a share group has for a record before it is delivered again.")),
    row("share.renew.acknowledge.enable", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether the members of a share group may renew their locks.")),
    row("share.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::Dynamic, Some("group.share.session.timeout.ms"), Effect::Used("A member of a share group that sends no heartbeat for this time is removed.")),
    row("streams.assignment.interval.ms", Kind::Int, Some("1000"), Valid::Any, Update::Dynamic, Some("group.streams.assignment.interval.ms"), Effect::Used("The shortest interval between two assignments of a streams group.")),
    row("streams.assignor.name", Kind::String, Some("sticky"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("streams.heartbeat.interval.ms", Kind::Int, Some("5000"), Valid::Any, Update::Dynamic, Some("group.streams.heartbeat.interval.ms"), Effect::Used("The longest interval between the heartbeats of a member of a streams group.")),
    row("streams.initial.rebalance.delay.ms", Kind::Int, Some("3000"), Valid::AtLeast(0), Update::Dynamic, Some("group.streams.initial.rebalance.delay.ms"), Effect::Used("How long an empty streams group waits for more members before it assigns tasks.")),
    row("streams.num.standby.replicas", Kind::Int, Some("0"), Valid::AtLeast(0), Update::Dynamic, Some("group.streams.num.standby.replicas"), Effect::Used("The number of standby tasks for each stateful task of a streams group.")),
    row("streams.rack.aware.assignment.tags", Kind::List, Some(""), Valid::Any, Update::Dynamic, None, Effect::None),
    row("streams.session.timeout.ms", Kind::Int, Some("45000"), Valid::Any, Update::Dynamic, Some("group.streams.session.timeout.ms"), Effect::Used("A member of a streams group that sends no heartbeat for this time is removed.")),
];
