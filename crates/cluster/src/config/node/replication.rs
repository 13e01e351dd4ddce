//! How followers fetch from leaders, and when they are in sync.

use crate::config::getter::Getter;
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use base::Span;

/// The settings of replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationConfig {
    /// How long a follower may lag behind its leader and stay in sync.
    pub lag_time_max: Span,
    /// The longest time that a leader holds a follower's fetch while there are too few bytes for it.
    pub fetch_wait_max: Span,
    /// The number of bytes from which on a leader answers at once.
    pub fetch_bytes_min: i32,
    /// The most bytes that a follower fetches of one partition.
    pub fetch_bytes_max: i32,
    /// The most bytes that a follower fetches with one request.
    pub fetch_response_bytes_max: i32,
    /// The longest pause after the fetch of a partition has failed.
    pub fetch_backoff: Span,
    /// The length of a window in which throttled bytes are counted.
    pub quota_window: Span,
    /// The number of windows that the measured rate covers.
    pub quota_window_count: u32,
}

impl ReplicationConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            lag_time_max: get.span("replica.lag.time.max.ms")?,
            fetch_wait_max: get.span("replica.fetch.wait.max.ms")?,
            fetch_bytes_min: get.int("replica.fetch.min.bytes")?,
            fetch_bytes_max: get.int("replica.fetch.max.bytes")?,
            fetch_response_bytes_max: get.int("replica.fetch.response.max.bytes")?,
            fetch_backoff: get.span("replica.fetch.backoff.ms")?,
            quota_window: Span::from_secs(get.int("replication.quota.window.size.seconds")?),
            quota_window_count: get.int("replication.quota.window.num")?,
        })
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("alter.log.dirs.replication.quota.window.num", Kind::Int, Some("11"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("alter.log.dirs.replication.quota.window.size.seconds", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("delete.records.purgatory.purge.interval.requests", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("min.insync.replicas", Kind::Int, Some("1"), Valid::AtLeast(1), Update::Dynamic, None, Effect::Used("The minimum number of in-sync replicas (ISR) for a write with acks=all. Unless it is set, it is 2 for partitions with three or more replicas.")),
    row("num.replica.alter.log.dirs.threads", Kind::Int, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("num.replica.fetchers", Kind::Int, Some("1"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("producer.purgatory.purge.interval.requests", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("replica.fetch.backoff.ms", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum backoff of a follower after a fetch error in a partition.")),
    row("replica.fetch.max.bytes", Kind::Int, Some("1048576"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum bytes per partition in a follower's fetch; a single batch may be larger.")),
    row("replica.fetch.min.bytes", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::Used("The minimum bytes that a follower's fetch waits for.")),
    row("replica.fetch.response.max.bytes", Kind::Int, Some("10485760"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum size of the response to a follower's fetch; a single batch may be larger.")),
    row("replica.fetch.wait.max.ms", Kind::Int, Some("500"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum time that the fetch of a caught-up follower waits at the leader.")),
    row("replica.high.watermark.checkpoint.interval.ms", Kind::Long, Some("5000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("replica.lag.time.max.ms", Kind::Long, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How long a follower may lag behind its leader before it is removed from the ISR.")),
    row("replica.socket.receive.buffer.bytes", Kind::Int, Some("65536"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("replica.socket.timeout.ms", Kind::Int, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("replication.quota.window.num", Kind::Int, Some("11"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The number of sample windows for the throttled replication rate in /metrics.")),
    row("replication.quota.window.size.seconds", Kind::Int, Some("1"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The length of a sample window for replication throttles, and of the burst that is allowed after an idle period.")),
];
