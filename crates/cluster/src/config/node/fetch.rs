//! Limits of fetches, and the choice of the replica that a consumer reads from.

use crate::config::getter::Getter;
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};

/// The value of `replica.selector.class` with which consumers read from the leader.
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
/// The value with which they read from a replica in their own rack.
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The settings of fetches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchConfig {
    /// The most bytes that one fetch returns.
    pub bytes_max: u32,
    /// The most incremental fetch sessions.
    pub sessions_max: u32,
    /// Whether consumers are referred to a replica in their own rack (KIP-392).
    pub is_rack_aware: bool,
}

impl FetchConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        Ok(Self {
            bytes_max: get.int("fetch.max.bytes")?,
            sessions_max: get.int("max.incremental.fetch.session.cache.slots")?,
            is_rack_aware: get.text("replica.selector.class") == RACK_AWARE_SELECTOR,
        })
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("fetch.max.bytes", Kind::Int, Some("57671680"), Valid::AtLeast(1024), Update::ReadOnly, None, Effect::Used("The maximum size of a fetch response.")),
    row("fetch.purgatory.purge.interval.requests", Kind::Int, Some("1000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("max.incremental.fetch.session.cache.slots", Kind::Int, Some("1000"), Valid::AtLeast(0), Update::ReadOnly, None, Effect::Used("How many incremental fetch sessions each network thread keeps. A node has one such thread per core.")),
    row("replica.selector.class", Kind::String, None, Valid::OneOf(&[LEADER_SELECTOR, RACK_AWARE_SELECTOR]), Update::ReadOnly, None, Effect::Used("Follower fetching (KIP-392): with `org.apache.kafka.common.replica.RackAwareReplicaSelector`, consumers read from an in-sync replica in their `client.rack`. By default they read from the leader.")),
];
