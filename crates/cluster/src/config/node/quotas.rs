//! Quotas: the windows in which they are measured, and the rates that Kafka's tools set and remove again.

use crate::config::getter::Getter;
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use crate::config::throttle::{FOLLOWER_RATE_KEY, LEADER_RATE_KEY};
use base::Span;

/// The windows in which the use of client quotas is measured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaConfig {
    /// The length of a window.
    pub window: Span,
    /// The number of windows that the measured rate covers.
    pub window_count: u32,
    /// The same for changes of the metadata.
    pub controller_window: Span,
    /// See `window_count`.
    pub controller_window_count: u32,
}

impl QuotaConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            window: Span::from_secs(get.int("quota.window.size.seconds")?),
            window_count: get.int("quota.window.num")?,
            controller_window: Span::from_secs(get.int("controller.quota.window.size.seconds")?),
            controller_window_count: get.int("controller.quota.window.num")?,
        })
    }
}

/// The keys of windows and callbacks, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("client.quota.callback.class", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("controller.quota.window.num", Kind::Int, Some("11"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The number of sample windows for `controller_mutation_rate`, which sets the allowed burst.")),
    row("controller.quota.window.size.seconds", Kind::Int, Some("1"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The length of a sample window for `controller_mutation_rate`.")),
    row("quota.window.num", Kind::Int, Some("11"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The number of sample windows for client quotas.")),
    row("quota.window.size.seconds", Kind::Int, Some("1"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The length of a sample window for client quotas.")),
];

/// The keys of rates. DescribeConfigs lists them only where they are set, as Kafka does.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const RATE_KEYS: &[ConfigKey] = &[
    row(FOLLOWER_RATE_KEY, Kind::Long, Some("9223372036854775807"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The replication throttle, in bytes per second, for out-of-sync followers in `follower.replication.throttled.replicas` (KIP-73).")),
    row(LEADER_RATE_KEY, Kind::Long, Some("9223372036854775807"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The replication throttle, in bytes per second, for leaders in `leader.replication.throttled.replicas` that serve out-of-sync followers (KIP-73).")),
    row("replica.alter.log.dirs.io.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The rate at which replicas are copied between the log directories of a broker.")),
];
