//! The settings of tiered storage: those of a topic, the rules between them, and those that a broker reads at run time.

use crate::config::getter::Getter;
use crate::config::key::{ConfigError, items};
use crate::config::layers::{Layers, Overrides, Source};
use crate::config::node::remote_log::{
    COPY_RATE, FETCH_RATE, FREE_PERCENT, LIST_OFFSETS_TIMEOUT, PURGE_SUSPENDED_KEY, READ_BACK_KEY,
    REMOTE_SCRUB_INTERVAL_KEY, REMOTE_SCRUB_RATE_KEY, SUSPEND_ON_START_KEY, SWEEP_INTERVAL, UPLOAD_INTERVAL,
};
use crate::config::throttle::{FOLLOWER_THROTTLED_KEY, LEADER_THROTTLED_KEY};
use alloc::format;
use base::Span;

/// The topic key that enables tiering.
pub const TIERING_KEY: &str = "remote.storage.enable";
const COPY_DISABLE_KEY: &str = "remote.log.copy.disable";
const DELETE_ON_DISABLE_KEY: &str = "remote.log.delete.on.disable";
/// The keys that decide which records a topic accepts and keeps.
pub const CONTENT_KEYS: [&str; 8] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// Limits by age and by size. Reaching one is enough, and `None` is never reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limit {
    /// The age of a segment.
    pub time: Option<Span>,
    /// The bytes after a segment.
    pub bytes: Option<u64>,
}

/// The settings of a topic that apply while it is tiered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tiering {
    /// `local.retention.*`.
    pub local_retention: Limit,
    /// `remote.copy.lag.*`.
    pub copy_lag: Limit,
    /// `remote.log.copy.disable`.
    pub is_copy_disabled: bool,
}

/// The settings of a broker that can change at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierUpkeep {
    /// How long records of an active segment wait for their upload.
    pub upload_interval: Span,
    /// The bytes per second that are uploaded.
    pub copy_rate: u64,
    /// The bytes per second that are downloaded for consumers.
    pub fetch_rate: u64,
    /// How long a search by time waits for the store.
    pub list_offsets_timeout: Span,
    /// The share of a disk that is kept free by deleting uploaded segments early.
    pub free_percent: u64,
    /// Whether objects are downloaded and checked before their local copy is deleted.
    pub reads_back: bool,
    /// The shortest interval between two listings of a partition.
    pub sweep_interval: Span,
    /// The bytes per second that the scrubber downloads. 0 switches it off.
    pub scrub_rate: u64,
    /// The shortest interval between the starts of its passes over a partition.
    pub scrub_interval: Span,
    /// Whether purges wait for the operator.
    pub is_purge_suspended: bool,
    /// Whether the nodes may return to a snapshot without their store.
    pub expects_snapshots: bool,
}

fn number(layers: &Layers<'_>, topic: &Overrides, key: &str) -> i64 {
    layers.topic_value(topic, key).0.and_then(|value| value.trim().parse().ok()).unwrap_or(-1)
}

fn is_set(topic: &Overrides, key: &str) -> bool {
    topic.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

impl Limit {
    /// Reads `PREFIX.ms` and `PREFIX.bytes`. The value `inherits` stands for that of `outer`.
    fn resolve(read: impl Fn(&str) -> i64, [time, bytes]: [&str; 2], inherits: i64, outer: Self) -> Self {
        let own = |key| Some(read(key)).filter(|value| *value != inherits);
        let finite = |value: i64| u64::try_from(value).ok().filter(|_| value < i64::MAX);
        Self {
            time: own(time).map_or(outer.time, |value| finite(value).map(|_| Span::from_wire_millis(value))),
            bytes: own(bytes).map_or(outer.bytes, finite),
        }
    }
}

impl Tiering {
    pub(in crate::config) fn resolve(layers: &Layers<'_>, topic: &Overrides) -> Self {
        if !is_tiering_requested(topic) {
            return Self::default();
        }
        let read = |key: &str| number(layers, topic, key);
        let retention = Limit::resolve(read, ["retention.ms", "retention.bytes"], -1, Limit::default());
        let local_retention =
            Limit::resolve(read, ["local.retention.ms", "local.retention.bytes"], -2, retention);
        Self {
            local_retention,
            copy_lag: Limit::resolve(
                read,
                ["remote.copy.lag.ms", "remote.copy.lag.bytes"],
                -1,
                local_retention,
            ),
            is_copy_disabled: is_set(topic, COPY_DISABLE_KEY),
        }
    }
}

impl TierUpkeep {
    /// The values in force.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let get = Getter { layers };
        Self {
            upload_interval: get.checked_span(UPLOAD_INTERVAL),
            copy_rate: get.checked_count(COPY_RATE).max(1),
            fetch_rate: get.checked_count(FETCH_RATE).max(1),
            list_offsets_timeout: get.checked_span(LIST_OFFSETS_TIMEOUT),
            free_percent: get.checked_count(FREE_PERCENT),
            reads_back: get.flag(READ_BACK_KEY),
            sweep_interval: get.checked_span(SWEEP_INTERVAL),
            scrub_rate: get.checked_count(REMOTE_SCRUB_RATE_KEY),
            scrub_interval: get.checked_span(REMOTE_SCRUB_INTERVAL_KEY),
            is_purge_suspended: is_purge_suspended(layers),
            expects_snapshots: suspends_purges_on_start(layers),
        }
    }
}

pub(crate) fn suspends_purges_on_start(layers: &Layers<'_>) -> bool {
    Getter { layers }.flag(SUSPEND_ON_START_KEY)
}

pub(crate) fn is_purge_suspended(layers: &Layers<'_>) -> bool {
    Getter { layers }.flag(PURGE_SUSPENDED_KEY)
}

/// Whether a topic's settings ask for tiering. The topic is tiered only if it has a tier.
#[must_use]
pub fn is_tiering_requested(topic: &Overrides) -> bool {
    is_set(topic, TIERING_KEY)
}

/// Whether a topic key only matters to tiered topics.
#[must_use]
pub fn is_tiering_key(key: &str) -> bool {
    key.starts_with("remote.") || key.starts_with("local.retention.")
}

/// Whether a topic key is only set for a while, to pause uploads or to throttle replicas.
#[must_use]
pub fn is_transient_key(key: &str) -> bool {
    [COPY_DISABLE_KEY, LEADER_THROTTLED_KEY, FOLLOWER_THROTTLED_KEY].contains(&key)
}

/// The settings that a manifest keeps for an import: the topic's own, and the brokers' that affect its content.
#[must_use]
pub fn manifest_settings(layers: &Layers<'_>, topic: &Overrides) -> Overrides {
    let inherited = CONTENT_KEYS.into_iter().filter_map(|key| {
        let (value, source) = layers.topic_value(topic, key);
        value.filter(|_| source != Source::Default).map(|value| (key.into(), value.into_owned()))
    });
    inherited.chain(topic.clone()).collect()
}

/// The rules between the keys of a tiered topic.
pub(crate) fn check_tiering(layers: &Layers<'_>, topic: &Overrides) -> Result<(), ConfigError> {
    let is_copy_disabled = is_set(topic, COPY_DISABLE_KEY);
    for (whole, part, delay) in [
        ("retention.ms", "local.retention.ms", "remote.copy.lag.ms"),
        ("retention.bytes", "local.retention.bytes", "remote.copy.lag.bytes"),
    ] {
        let (all, local) = (number(layers, topic, whole), number(layers, topic, part));
        if all >= 0 && (local == -1 || local > all) {
            return Err(ConfigError(format!(
                "Invalid value {local} for configuration {part}: it must not keep more than {whole}, which is {all}"
            )));
        }
        let (lag, kept) = (number(layers, topic, delay), if local == -2 { all } else { local });
        if lag < -1 || (kept >= 0 && lag > kept) {
            return Err(ConfigError(format!(
                "Invalid value {lag} for configuration {delay}: it must be -1, or from 0 to {part}, which is {kept}"
            )));
        }
        if is_copy_disabled && local != -2 && local != all {
            return Err(ConfigError(format!(
                "With {COPY_DISABLE_KEY}=true nothing is uploaded, so {part} cannot take effect: set it to -2 or to {whole}"
            )));
        }
    }
    check_tier_compaction(layers, topic)
}

/// The one of them that does not involve the retention.
pub(crate) fn check_tier_compaction(layers: &Layers<'_>, topic: &Overrides) -> Result<(), ConfigError> {
    let policy = layers.topic_value(topic, "cleanup.policy").0.unwrap_or_default();
    if is_set(topic, COPY_DISABLE_KEY) && items(&policy).any(|item| item == "compact") {
        return Err(ConfigError(format!(
            "A tiered topic is compacted in the store, so it cannot have {COPY_DISABLE_KEY}=true"
        )));
    }
    Ok(())
}

pub(crate) fn check_disabling(topic: &Overrides) -> Result<(), ConfigError> {
    is_set(topic, DELETE_ON_DISABLE_KEY).then_some(()).ok_or_else(|| {
        ConfigError(format!(
            "Disabling {TIERING_KEY} deletes all records that have been uploaded: confirm that with {DELETE_ON_DISABLE_KEY}=true. \
             To keep them readable and only stop uploads, set {COPY_DISABLE_KEY}=true instead"
        ))
    })
}
