//! Tiered storage: segments that are copied to a remote log. No key has an effect yet.

use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("follower.fetch.last.tiered.offset.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.local.retention.bytes", Kind::Long, Some("-2"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.local.retention.ms", Kind::Long, Some("-2"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.remote.copy.lag.bytes", Kind::Long, Some("-1"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.remote.copy.lag.ms", Kind::Long, Some("0"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.fetch.max.wait.ms", Kind::Int, Some("500"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.list.offsets.request.timeout.ms", Kind::Long, Some("30000"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.index.file.cache.total.size.bytes", Kind::Long, Some("1073741824"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.copier.thread.pool.size", Kind::Int, Some("10"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.copy.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.copy.quota.window.num", Kind::Int, Some("11"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.copy.quota.window.size.seconds", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.expiration.thread.pool.size", Kind::Int, Some("10"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.fetch.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.fetch.quota.window.num", Kind::Int, Some("11"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.fetch.quota.window.size.seconds", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.follower.thread.pool.size", Kind::Int, Some("2"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.task.interval.ms", Kind::Long, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.thread.pool.size", Kind::Int, Some("2"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.metadata.custom.metadata.max.bytes", Kind::Int, Some("128"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.metadata.manager.class.name", Kind::String, Some("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.metadata.manager.class.path", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.metadata.manager.impl.prefix", Kind::String, Some("rlmm.config."), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.metadata.manager.listener.name", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.reader.max.pending.tasks", Kind::Int, Some("100"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.reader.threads", Kind::Int, Some("10"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.storage.manager.class.name", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.storage.manager.class.path", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.storage.manager.impl.prefix", Kind::String, Some("rsm.config."), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.storage.system.enable", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::None),
];
