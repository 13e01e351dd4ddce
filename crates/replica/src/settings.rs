//! A topic's settings as the leader and the log take them.

use base::Span;
use cluster::config::{Durability, TimestampType, TopicConfig};
use cluster::partition::Rules;
use seglog::LogConfig;
use wire::record::TimestampType as Stamp;

pub(crate) const fn rules(config: &TopicConfig) -> Rules {
    Rules { durability: config.durability, min_isr: config.min_isr }
}

pub(crate) fn log_config(config: &TopicConfig, producer_expiration: Span) -> LogConfig {
    LogConfig {
        segment_bytes: config.segment_bytes,
        segment_time: config.segment_age,
        index_bytes_max: config.segment_index_bytes,
        index_interval_bytes: config.index_interval_bytes,
        message_bytes_max: config.max_message_bytes,
        timestamp_type: match config.timestamp_type {
            TimestampType::CreateTime => Stamp::CreateTime,
            TimestampType::LogAppendTime => Stamp::LogAppendTime,
        },
        retention_time: config.retention,
        retention_counts_arrival: config.retention_counts_arrival,
        retention_bytes: config.retention_bytes,
        deletes: config.cleanup.delete,
        compacts: config.cleanup.compact,
        is_flushed: config.durability == Durability::Flushed,
        has_indexed_gaps: config.has_indexed_gaps,
        delete_retention: config.delete_retention,
        producer_expiration,
        segment_jitter: config.segment_jitter,
        compaction_lag_min: config.compaction_lag_min,
        compaction_lag_max: config.compaction_lag_max,
        dirty_ratio_min: config.dirty_ratio_min,
        checkpoint_bytes: LogConfig::CHECKPOINT_BYTES,
    }
}
