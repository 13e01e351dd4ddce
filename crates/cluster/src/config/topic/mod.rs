//! A topic's settings as the broker uses them: built once per change, passed by reference, no strings inside.

pub(crate) mod schemas;
pub(crate) mod tiering;

use super::key::items;
use super::keys::own_keys::{RATIO_CHECK_KEY, RETENTION_ARRIVAL_KEY, VALIDATION_KEY};
use super::layers::{Layers, Overrides};
use super::mirror::{Cuts, MIRROR_PROMOTED_KEY, Mirroring, follows_log_start};
use super::throttle::{FOLLOWER_THROTTLED_KEY, LEADER_THROTTLED_KEY, Throttled};
use crate::partition::MinIsr;
use alloc::borrow::Cow;
use base::Span;
use schemas::SchemaChecks;
use tiering::Tiering;

/// When a record counts as safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Durability {
    /// On the disks of the in-sync replicas: survives the power failing everywhere at once.
    Flushed,
    /// In the memory of the in-sync replicas, as Kafka does.
    Replicated,
}

/// What happens to old segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cleanup {
    /// Deleted by age and size.
    pub delete: bool,
    /// Reduced to the latest record of each key.
    pub compact: bool,
}

/// What batches are stored with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Whatever the client chose.
    Producer,
    /// A codec of the broker's own: the number is Kafka's attribute (0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd).
    Fixed {
        /// Kafka's number of the codec.
        codec: u8,
        /// The level, where the codec has one.
        level: Option<i32>,
    },
}

/// Whose clock stamps records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer's.
    CreateTime,
    /// The broker's, at append.
    LogAppendTime,
}

/// All settings of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    /// When a record counts as safe.
    pub durability: Durability,
    /// Every gap in the log has an index entry. A directory from before `ottla.version` 13 can lack some.
    pub has_indexed_gaps: bool,
    /// What happens to old segments.
    pub cleanup: Cleanup,
    /// What batches are stored with.
    pub compression: Compression,
    /// Whose clock stamps records.
    pub timestamp_type: TimestampType,
    /// How far a record's timestamp may lie before the broker's clock; `None` for no limit.
    pub timestamp_before_max: Option<Span>,
    /// How far a record's timestamp may lie after the broker's clock; `None` for no limit.
    pub timestamp_after_max: Option<Span>,
    /// The largest batch in bytes, its header included.
    pub max_message_bytes: u32,
    /// Whether share groups may write dead letters to the topic.
    pub takes_dead_letters: bool,
    /// The most that a batch may expand to, in bytes.
    pub max_decompressed_bytes: u32,
    /// The decompressed size above which the compression ratio is limited, for batches that are needed in memory.
    pub ratio_check_bytes: u32,
    /// Whether compressed batches are validated even if no other setting needs their records.
    pub validates_compressed: bool,
    /// How many in-sync replicas acks=all needs.
    pub min_isr: MinIsr,
    /// How long records are kept; `None` for ever.
    pub retention: Option<Span>,
    /// Whether that time also counts from their arrival, and not only from their timestamps.
    pub retention_counts_arrival: bool,
    /// How many bytes of a partition are kept; `None` for all.
    pub retention_bytes: Option<u64>,
    /// The size at which a segment is closed.
    pub segment_bytes: u32,
    /// The age at which a segment is closed.
    pub segment_age: Span,
    /// The most that is taken off that age at random.
    pub segment_jitter: Span,
    /// Bytes between two index entries.
    pub index_interval_bytes: u32,
    /// The largest index of a segment, in bytes.
    pub segment_index_bytes: u32,
    /// How long the files of deleted segments stay, and those of the topic once it is deleted.
    pub file_delete_delay: Span,
    /// How long a tombstone stays readable after compaction.
    pub delete_retention: Span,
    /// How young a record is not compacted yet.
    pub compaction_lag_min: Span,
    /// The age at which a closed segment is compacted regardless of the dirty ratio.
    pub compaction_lag_max: Span,
    /// The share of uncompacted bytes above which a partition is compacted; from 0 to 1.
    pub dirty_ratio_min: f64,
    /// Whether a replica outside the in-sync set may lead when no other can.
    pub unclean_leader_election: bool,
    /// What its leaders hand to replicas out of sync no faster than they may.
    pub leader_throttled: Throttled,
    /// Who fetches no faster than it may while it is out of sync.
    pub follower_throttled: Throttled,
    /// Which records have to fit a schema.
    pub schemas: SchemaChecks,
    /// Whether it is a copy of another cluster's topic.
    pub mirroring: Mirroring,
    /// Whether it is or was a mirror topic, so that its log can hold the marker of a promotion.
    pub was_mirrored: bool,
    /// The records that the other cluster never had.
    pub cuts: Cuts,
    /// What applies while it is tiered.
    pub tiering: Tiering,
}

impl TopicConfig {
    /// The settings of a topic with these overrides on a node with these layers. Values were checked when
    /// they were set; one that slipped through falls back to the key's default.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>, topic: &Overrides) -> Self {
        let get = Getter { layers, topic };
        Self {
            durability: layers.durability(topic),
            has_indexed_gaps: true,
            cleanup: get.cleanup(),
            compression: get.compression(),
            timestamp_type: get.timestamp_type(),
            timestamp_before_max: get.limit("message.timestamp.before.max.ms"),
            timestamp_after_max: get.limit("message.timestamp.after.max.ms"),
            max_message_bytes: get.unsigned("max.message.bytes"),
            takes_dead_letters: topic.get(super::DEAD_LETTERS_ENABLE_KEY).is_some_and(|set| set == "true"),
            max_decompressed_bytes: get.unsigned("max.decompressed.message.bytes"),
            ratio_check_bytes: get.broker_text(RATIO_CHECK_KEY).trim().parse().unwrap_or(0),
            validates_compressed: !get.broker_text(VALIDATION_KEY).trim().eq_ignore_ascii_case("false"),
            min_isr: layers.min_isr(topic).unwrap_or(MinIsr::Fixed(1)),
            retention: get.limit("retention.ms").filter(|_| !follows_log_start(topic)),
            retention_counts_arrival: !get
                .broker_text(RETENTION_ARRIVAL_KEY)
                .trim()
                .eq_ignore_ascii_case("false"),
            retention_bytes: u64::try_from(get.number("retention.bytes"))
                .ok()
                .filter(|_| !follows_log_start(topic)),
            segment_bytes: get.unsigned("segment.bytes"),
            segment_age: get.span("segment.ms"),
            segment_jitter: get.span("segment.jitter.ms"),
            index_interval_bytes: get.unsigned("index.interval.bytes"),
            segment_index_bytes: get.unsigned("segment.index.bytes"),
            file_delete_delay: get.span("file.delete.delay.ms"),
            delete_retention: get.span("delete.retention.ms"),
            compaction_lag_min: get.span("min.compaction.lag.ms"),
            compaction_lag_max: get.span("max.compaction.lag.ms"),
            dirty_ratio_min: get.ratio("min.cleanable.dirty.ratio"),
            unclean_leader_election: get.text("unclean.leader.election.enable") == "true",
            leader_throttled: Throttled::parse(&get.text(LEADER_THROTTLED_KEY)),
            follower_throttled: Throttled::parse(&get.text(FOLLOWER_THROTTLED_KEY)),
            schemas: SchemaChecks::resolve(|name| get.text(name)),
            mirroring: Mirroring::of(topic),
            was_mirrored: Mirroring::of(topic) != Mirroring::Off || topic.contains_key(MIRROR_PROMOTED_KEY),
            cuts: Cuts::of(topic),
            tiering: Tiering::resolve(layers, topic),
        }
    }
}

struct Getter<'a> {
    layers: &'a Layers<'a>,
    topic: &'a Overrides,
}

impl<'a> Getter<'a> {
    fn text(&self, name: &str) -> Cow<'a, str> {
        self.layers.topic_value(self.topic, name).0.unwrap_or_default()
    }

    fn broker_text(&self, name: &str) -> Cow<'a, str> {
        self.layers.broker_value(name).0.unwrap_or_default()
    }

    fn number(&self, name: &str) -> i64 {
        let fallback = || super::topic_key(name).and_then(|key| key.default?.parse().ok()).unwrap_or(0);
        self.text(name).trim().parse().unwrap_or_else(|_| fallback())
    }

    /// A ratio from zero to one.
    fn ratio(&self, name: &str) -> f64 {
        let parse = |text: &str| text.trim().parse::<f64>().ok().filter(|ratio| !ratio.is_nan());
        let fallback = || parse(super::topic_key(name)?.default?);
        parse(&self.text(name)).or_else(fallback).map_or(0.0, |ratio| ratio.clamp(0.0, 1.0))
    }

    fn unsigned(&self, name: &str) -> u32 {
        u32::try_from(self.number(name)).unwrap_or(0)
    }

    fn span(&self, name: &str) -> Span {
        Span::from_wire_millis(self.number(name))
    }

    /// Negative and Kafka's maximum both mean "no limit".
    fn limit(&self, name: &str) -> Option<Span> {
        let millis = self.number(name);
        (0..i64::MAX).contains(&millis).then(|| Span::from_wire_millis(millis))
    }

    fn cleanup(&self) -> Cleanup {
        let text = self.text("cleanup.policy");
        let has = |word| items(&text).any(|item| item == word);
        Cleanup { delete: has("delete"), compact: has("compact") }
    }

    fn timestamp_type(&self) -> TimestampType {
        if self.text("message.timestamp.type") == "LogAppendTime" {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        }
    }

    fn compression(&self) -> Compression {
        let level = |name| i32::try_from(self.number(name)).ok();
        let (codec, level) = match self.text("compression.type").trim() {
            "uncompressed" => (0, None),
            "gzip" => (1, level("compression.gzip.level")),
            "snappy" => (2, None),
            "lz4" => (3, level("compression.lz4.level")),
            "zstd" => (4, level("compression.zstd.level")),
            _ => return Compression::Producer,
        };
        Compression::Fixed { codec, level }
    }
}
