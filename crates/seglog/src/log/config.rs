//! What a topic's configuration means for its logs.

use crate::dir::PartitionKey;
use base::{Rng, Span};
use wire::record::TimestampType;

/// Kafka's default of `index.interval.bytes`.
pub(crate) const INDEX_INTERVAL_DEFAULT: u32 = 4096;

/// The settings of one log. Names and defaults are those of Kafka's topic configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`, at most 2³¹−1.
    pub segment_bytes: u32,
    /// `segment.ms`.
    pub segment_time: Span,
    /// `segment.jitter.ms`.
    pub segment_jitter: Span,
    /// `segment.index.bytes`.
    pub index_bytes_max: u32,
    /// `index.interval.bytes`.
    pub index_interval_bytes: u32,
    /// `max.message.bytes`: of one batch, from a client.
    pub message_bytes_max: u32,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `retention.ms`; `None` for no limit.
    pub retention_time: Option<Span>,
    /// `ottla.retention.arrival.time.enable`.
    pub retention_counts_arrival: bool,
    /// `retention.bytes`; `None` for no limit.
    pub retention_bytes: Option<u64>,
    /// `cleanup.policy` contains `delete`.
    pub deletes: bool,
    /// `cleanup.policy` contains `compact`.
    pub compacts: bool,
    /// Whether records are flushed before they are committed.
    pub is_flushed: bool,
    /// Whether every release that may have written the unflushed tail indexes its gaps.
    pub has_indexed_gaps: bool,
    /// `delete.retention.ms`: how long a tombstone can be read after compaction first met it.
    pub delete_retention: Span,
    /// `min.compaction.lag.ms`.
    pub compaction_lag_min: Span,
    /// `max.compaction.lag.ms`.
    pub compaction_lag_max: Span,
    /// `min.cleanable.dirty.ratio`.
    pub dirty_ratio_min: f64,
    /// `producer.id.expiration.ms`.
    pub producer_expiration: Span,
    /// Bytes after which a checkpoint is due.
    pub checkpoint_bytes: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_time: Span::from_secs(7 * 24 * 3600),
            segment_jitter: Span::ZERO,
            index_bytes_max: 10 << 20,
            index_interval_bytes: INDEX_INTERVAL_DEFAULT,
            message_bytes_max: (1 << 20) + 12,
            timestamp_type: TimestampType::CreateTime,
            retention_time: Some(Span::from_secs(7 * 24 * 3600)),
            retention_counts_arrival: true,
            retention_bytes: None,
            deletes: true,
            compacts: false,
            is_flushed: true,
            has_indexed_gaps: false,
            delete_retention: Span::from_secs(24 * 3600),
            compaction_lag_min: Span::ZERO,
            compaction_lag_max: Span::MAX,
            dirty_ratio_min: 0.5,
            producer_expiration: Span::from_secs(24 * 3600),
            checkpoint_bytes: Self::CHECKPOINT_BYTES,
        }
    }
}

impl LogConfig {
    /// The usual `checkpoint_bytes`, which no topic setting changes.
    pub const CHECKPOINT_BYTES: u64 = 64 << 20;

    /// How much time the segment at `base` spans at most. The active segment is not compacted, so
    /// `max.compaction.lag.ms` limits it, too.
    pub(super) fn active_time_max(&self, key: PartitionKey, base: i64) -> Span {
        let limit =
            if self.compacts { self.segment_time.min(self.compaction_lag_max) } else { self.segment_time };
        let jitter_max = self.segment_jitter.min(limit);
        if jitter_max == Span::ZERO {
            return limit;
        }
        // The jitter follows from the segment's identity, so it is the same for each append and after a restart.
        let topic = Rng::new(u64::from(wire::record::crc32c(&key.topic.0.0)));
        let mut rng = topic.fork(u64::from(key.partition.0.unsigned_abs())).fork(base.unsigned_abs());
        Span::from_nanos(limit.as_nanos() - rng.below(jitter_max.as_nanos()))
    }
}
