//! The data directory and the upkeep of the logs in it, and the defaults of topic keys.

use crate::config::cordon::{check_cordon, cordon_covers, cordon_covers_all, is_same_dir};
use crate::config::getter::{Getter, wrong};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, items, row};
use crate::config::{CORDON_KEY, Layers};
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base::Span;

/// The settings of the logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// The first log directory, which also has the metadata.
    pub dir: String,
    /// The others.
    pub more_dirs: Vec<String>,
    /// How often segments are deleted by age and size.
    pub retention_check_interval: Span,
}

/// The settings for the upkeep of logs that change at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogUpkeep {
    /// How often logs are searched for one to compact.
    pub cleaner_backoff: Span,
    /// How long the state of an idle producer is kept.
    pub producer_id_expiration: Span,
    /// The bytes that the scrubber reads in a second; 0 switches it off.
    pub scrub_rate: u64,
    /// The least time from the start of one of its passes to the next.
    pub scrub_interval: Span,
    /// The bytes that are copied between log directories in a second.
    pub move_rate: u64,
}

impl LogUpkeep {
    /// The settings with these layers.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let get = Getter { layers };
        Self {
            cleaner_backoff: get.checked_span("log.cleaner.backoff.ms"),
            producer_id_expiration: get.checked_span("producer.id.expiration.ms"),
            scrub_rate: get.checked_count("ottla.scrub.bytes.per.second"),
            scrub_interval: get.checked_span("ottla.scrub.interval.ms"),
            move_rate: get.checked_count("replica.alter.log.dirs.io.max.bytes.per.second"),
        }
    }
}

impl LogConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Result<Self, ConfigError> {
        let text = dirs(get);
        let mut all: Vec<String> = Vec::new();
        for dir in items(&text) {
            if all.iter().any(|known| is_same_dir(known, dir)) {
                return Err(wrong("log.dirs", &text, &format!("{dir} is listed twice")));
            }
            all.push(dir.to_string());
        }
        if all.is_empty() {
            return Err(wrong("log.dirs", &text, "expected at least one directory"));
        }
        check_cordon(&get.text(CORDON_KEY), &text)?;
        let first = Self::with_dir(get, all.remove(0))?;
        Ok(Self { more_dirs: all, ..first })
    }

    pub(super) fn with_dir(get: &Getter<'_>, dir: String) -> Result<Self, ConfigError> {
        let retention_check_interval = get.span("log.retention.check.interval.ms")?;
        Ok(Self { dir, more_dirs: Vec::new(), retention_check_interval })
    }

    /// All log directories, as the settings spell them.
    pub fn dirs(&self) -> impl Iterator<Item = &String> {
        core::iter::once(&self.dir).chain(&self.more_dirs)
    }
}

impl Layers<'_> {
    /// Whether one of the broker's log directories gets no new replicas.
    #[must_use]
    pub fn is_dir_cordoned(&self, dir: &str) -> bool {
        let get = Getter { layers: self };
        cordon_covers(&get.text(CORDON_KEY), &dirs(&get), dir)
    }

    /// Whether the broker gets none.
    pub(crate) fn is_cordoned(&self) -> bool {
        let get = Getter { layers: self };
        cordon_covers_all(&get.text(CORDON_KEY), &dirs(&get))
    }
}

pub(in crate::config) fn dirs<'a>(get: &Getter<'a>) -> Cow<'a, str> {
    match get.text("log.dirs") {
        dirs if dirs.is_empty() => get.text("log.dir"),
        dirs => dirs,
    }
}

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("compression.gzip.level", Kind::Int, Some("-1"), Valid::Levels { low: 1, high: 9, also: -1 }, Update::Dynamic, None, Effect::Used("The gzip level when the broker recompresses.")),
    row("compression.lz4.level", Kind::Int, Some("9"), Valid::Range { low: 1, high: 17 }, Update::Dynamic, None, Effect::None),
    row("compression.type", Kind::String, Some("producer"), Valid::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), Update::Dynamic, None, Effect::Used("The compression codec of stored batches; producer retains the producer's codec.")),
    row("compression.zstd.level", Kind::Int, Some("3"), Valid::Range { low: -131072, high: 22 }, Update::Dynamic, None, Effect::Used("The zstd level when the broker recompresses.")),
    row("log.cleaner.backoff.ms", Kind::Long, Some("15000"), Valid::Any, Update::Dynamic, None, Effect::Used("The interval between checks for partitions to compact. A new segment or setting is noticed after up to five seconds.")),
    row("log.cleaner.dedupe.buffer.size", Kind::Long, Some("134217728"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.cleaner.delete.retention.ms", Kind::Long, Some("86400000"), Valid::Any, Update::Dynamic, None, Effect::Used("The minimum retention time of tombstones in a compacted topic.")),
    row("log.cleaner.enable", Kind::Boolean, Some("true"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("log.cleaner.io.buffer.load.factor", Kind::Double, Some("0.9"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.cleaner.io.buffer.size", Kind::Int, Some("524288"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.cleaner.io.max.bytes.per.second", Kind::Double, Some("1.7976931348623157E308"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.cleaner.max.compaction.lag.ms", Kind::Long, Some("9223372036854775807"), Valid::Any, Update::Dynamic, None, Effect::Used("The default for max.compaction.lag.ms.")),
    row("log.cleaner.min.cleanable.ratio", Kind::Double, Some("0.5"), Valid::Any, Update::Dynamic, None, Effect::Used("The default for min.cleanable.dirty.ratio.")),
    row("log.cleaner.min.compaction.lag.ms", Kind::Long, Some("0"), Valid::Any, Update::Dynamic, None, Effect::Used("The default for min.compaction.lag.ms.")),
    row("log.cleaner.threads", Kind::Int, Some("1"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.cleanup.policy", Kind::List, Some("delete"), Valid::OneOf(&["compact", "delete"]), Update::Dynamic, None, Effect::Used("The default retention policy for old segments: delete, compact or both.")),
    row("log.dir", Kind::List, Some("/tmp/kafka-logs"), Valid::Any, Update::ReadOnly, None, Effect::Used("Used when log.dirs is not set. A new node needs one of the two; the default is only for a node that is already stored there.")),
    row("log.dir.failure.timeout.ms", Kind::Long, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("log.dirs", Kind::List, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The data directories, one for each disk. The first also has the metadata.")),
    row("log.flush.interval.messages", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(1), Update::Dynamic, None, Effect::Used("The default for flush.messages: 1 means flushed, the maximum value means replicated.")),
    row("log.flush.interval.ms", Kind::Long, None, Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.flush.offset.checkpoint.interval.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("log.flush.scheduler.interval.ms", Kind::Long, Some("9223372036854775807"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("log.flush.start.offset.checkpoint.interval.ms", Kind::Int, Some("60000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("log.index.interval.bytes", Kind::Int, Some("4096"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("Bytes of records between two entries of the offset index.")),
    row("log.index.size.max.bytes", Kind::Int, Some("10485760"), Valid::AtLeast(4), Update::Dynamic, None, Effect::Used("The maximum size of a segment's index.")),
    row("log.message.timestamp.after.max.ms", Kind::Long, Some("3600000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("How far a record's timestamp may be ahead of the broker's clock.")),
    row("log.message.timestamp.before.max.ms", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("How far a record's timestamp may be behind the broker's clock.")),
    row("log.message.timestamp.type", Kind::String, Some("CreateTime"), Valid::OneOf(&["CreateTime", "LogAppendTime"]), Update::Dynamic, None, Effect::Used("Whether record timestamps are set by the producer (CreateTime) or the broker (LogAppendTime).")),
    row("log.preallocate", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.retention.bytes", Kind::Long, Some("-1"), Valid::Any, Update::Dynamic, None, Effect::Used("The retention size of a partition; -1 for no limit.")),
    row("log.retention.check.interval.ms", Kind::Long, Some("300000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How often retention is applied.")),
    row("log.retention.hours", Kind::Int, Some("168"), Valid::Any, Update::ReadOnly, None, Effect::Used("The default retention time, in hours.")),
    row("log.retention.minutes", Kind::Int, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The default retention time, in minutes; overrides log.retention.hours.")),
    row("log.retention.ms", Kind::Long, None, Valid::Any, Update::Dynamic, None, Effect::Used("The default retention time, in milliseconds; overrides log.retention.minutes.")),
    row("log.roll.hours", Kind::Int, Some("168"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("The age at which a new segment is rolled.")),
    row("log.roll.jitter.hours", Kind::Int, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum random jitter that is subtracted from the segment roll time.")),
    row("log.roll.jitter.ms", Kind::Long, None, Valid::Any, Update::Dynamic, None, Effect::Used("The maximum random jitter that is subtracted from the segment roll time.")),
    row("log.roll.ms", Kind::Long, None, Valid::AtLeast(1), Update::Dynamic, None, Effect::Used("The age at which a new segment is rolled; overrides log.roll.hours.")),
    row("log.segment.bytes", Kind::Int, Some("1073741824"), Valid::AtLeast(1048576), Update::Dynamic, None, Effect::Used("The size at which a new segment is rolled.")),
    row("log.segment.delete.delay.ms", Kind::Long, Some("60000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The default for file.delete.delay.ms.")),
    row("max.decompressed.message.bytes", Kind::Int, Some("2147483639"), Valid::AtLeast(1), Update::Dynamic, None, Effect::Used("The maximum decompressed size of a batch.")),
    row("message.max.bytes", Kind::Int, Some("1048588"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("The maximum size of a record batch.")),
    row("num.recovery.threads.per.data.dir", Kind::Int, Some("2"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("producer.id.expiration.ms", Kind::Int, Some("86400000"), Valid::AtLeast(1), Update::Dynamic, None, Effect::Used("How long an idle producer's sequence numbers are kept; checked every log.retention.check.interval.ms.")),
];
