//! Topic keys: Kafka 4.4's names, types and defaults, and which of them have an effect here.

use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};
use crate::config::throttle::{FOLLOWER_THROTTLED_KEY, LEADER_THROTTLED_KEY};

/// Every topic key, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const TOPIC_KEYS: &[ConfigKey] = &[
    row("cleanup.policy", Kind::List, Some("delete"), Valid::OneOf(&["compact", "delete"]), Update::Dynamic, Some("log.cleanup.policy"), Effect::Used("The retention policy for old segments: delete, compact or both. An empty list retains everything.")),
    row("compression.gzip.level", Kind::Int, Some("-1"), Valid::Levels { low: 1, high: 9, also: -1 }, Update::Dynamic, Some("compression.gzip.level"), Effect::Used("The gzip level when the broker recompresses.")),
    row("compression.lz4.level", Kind::Int, Some("9"), Valid::Range { low: 1, high: 17 }, Update::Dynamic, Some("compression.lz4.level"), Effect::None),
    row("compression.type", Kind::String, Some("producer"), Valid::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), Update::Dynamic, Some("compression.type"), Effect::Used("The compression codec of stored batches; producer retains the producer's codec.")),
    row("compression.zstd.level", Kind::Int, Some("3"), Valid::Range { low: -131072, high: 22 }, Update::Dynamic, Some("compression.zstd.level"), Effect::Used("The zstd level when the broker recompresses.")),
    row("delete.retention.ms", Kind::Long, Some("86400000"), Valid::AtLeast(0), Update::Dynamic, Some("log.cleaner.delete.retention.ms"), Effect::Used("The minimum retention time of tombstones in a compacted topic.")),
    row("errors.deadletterqueue.group.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether share groups may use the topic for dead letters.")),
    row("file.delete.delay.ms", Kind::Long, Some("60000"), Valid::AtLeast(0), Update::Dynamic, Some("log.segment.delete.delay.ms"), Effect::Used("How long the files of deleted segments and of the deleted topic stay, unless the disk is short of space. Until then `ottla topic restore` brings the topic back.")),
    row("flush.messages", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(1), Update::Dynamic, Some("log.flush.interval.messages"), Effect::Used("Durability: 1 acknowledges records after they are flushed to disk (fsync), the maximum value once the in-sync replicas have them in the page cache.")),
    row("flush.ms", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(0), Update::Dynamic, Some("log.flush.interval.ms"), Effect::None),
    row(FOLLOWER_THROTTLED_KEY, Kind::List, Some(""), Valid::Replicas, Update::Dynamic, None, Effect::Used("The replicas that are throttled as followers to `follower.replication.throttled.rate` while out of sync, as PARTITION:BROKER,…, or `*`.")),
    row("index.interval.bytes", Kind::Int, Some("4096"), Valid::AtLeast(0), Update::Dynamic, Some("log.index.interval.bytes"), Effect::Used("Bytes of records between two entries of the offset index.")),
    row(LEADER_THROTTLED_KEY, Kind::List, Some(""), Valid::Replicas, Update::Dynamic, None, Effect::Used("The replicas that, as leaders, throttle out-of-sync followers to `leader.replication.throttled.rate`, as PARTITION:BROKER,…, or `*`.")),
    row("local.retention.bytes", Kind::Long, Some("-2"), Valid::AtLeast(-2), Update::Dynamic, Some("log.local.retention.bytes"), Effect::Used("The bytes of a tiered partition that stay on local disks once they are uploaded; -2 for retention.bytes, -1 for no limit.")),
    row("local.retention.ms", Kind::Long, Some("-2"), Valid::AtLeast(-2), Update::Dynamic, Some("log.local.retention.ms"), Effect::Used("How long the records of a tiered topic stay on local disks once they are uploaded; -2 for retention.ms, -1 for no limit.")),
    row("max.compaction.lag.ms", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(1), Update::Dynamic, Some("log.cleaner.max.compaction.lag.ms"), Effect::Used("The age at which a record is compacted regardless of min.cleanable.dirty.ratio. As in Kafka, the active segment is rolled only by the next write.")),
    row("max.decompressed.message.bytes", Kind::Int, Some("2147483639"), Valid::AtLeast(1), Update::Dynamic, Some("max.decompressed.message.bytes"), Effect::Used("The maximum decompressed size of a batch.")),
    row("max.message.bytes", Kind::Int, Some("1048588"), Valid::AtLeast(0), Update::Dynamic, Some("message.max.bytes"), Effect::Used("The maximum size of a record batch.")),
    row("message.timestamp.after.max.ms", Kind::Long, Some("3600000"), Valid::AtLeast(0), Update::Dynamic, Some("log.message.timestamp.after.max.ms"), Effect::Used("How far a record's timestamp may be ahead of the broker's clock.")),
    row("message.timestamp.before.max.ms", Kind::Long, Some("9223372036854775807"), Valid::AtLeast(0), Update::Dynamic, Some("log.message.timestamp.before.max.ms"), Effect::Used("How far a record's timestamp may be behind the broker's clock.")),
    row("message.timestamp.type", Kind::String, Some("CreateTime"), Valid::OneOf(&["CreateTime", "LogAppendTime"]), Update::Dynamic, Some("log.message.timestamp.type"), Effect::Used("Whether record timestamps are set by the producer (CreateTime) or the broker (LogAppendTime).")),
    row("min.cleanable.dirty.ratio", Kind::Double, Some("0.5"), Valid::Any, Update::Dynamic, Some("log.cleaner.min.cleanable.ratio"), Effect::Used("The fraction of uncompacted bytes, from 0 to 1, at which a partition is compacted again.")),
    row("min.compaction.lag.ms", Kind::Long, Some("0"), Valid::AtLeast(0), Update::Dynamic, Some("log.cleaner.min.compaction.lag.ms"), Effect::Used("The minimum age of a record before it can be compacted.")),
    row("min.insync.replicas", Kind::Int, Some("1"), Valid::AtLeast(1), Update::Dynamic, Some("min.insync.replicas"), Effect::Used("The minimum number of in-sync replicas (ISR) for a write with acks=all. Unless it is set, it is 2 for partitions with three or more replicas.")),
    row("preallocate", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, Some("log.preallocate"), Effect::None),
    row("remote.copy.lag.bytes", Kind::Long, Some("-1"), Valid::Any, Update::Dynamic, Some("log.remote.copy.lag.bytes"), Effect::Used("A closed segment is uploaded once this many bytes follow it, or by remote.copy.lag.ms; at most local.retention.bytes, which -1 stands for.")),
    row("remote.copy.lag.ms", Kind::Long, Some("0"), Valid::Any, Update::Dynamic, Some("log.remote.copy.lag.ms"), Effect::Used("A closed segment is uploaded at this age, or by remote.copy.lag.bytes; at most local.retention.ms, which -1 stands for.")),
    row("remote.log.copy.disable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Stops the uploads of a tiered topic. Its remote records stay readable until retention deletes them.")),
    row("remote.log.delete.on.disable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Confirms that setting remote.storage.enable to false deletes all records that have been uploaded.")),
    row("remote.storage.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether the topic is tiered to the store of ottla.remote.storage.url.")),
    row("retention.bytes", Kind::Long, Some("-1"), Valid::Any, Update::Dynamic, Some("log.retention.bytes"), Effect::Used("The retention size of a partition; -1 for no limit.")),
    row("retention.ms", Kind::Long, Some("604800000"), Valid::AtLeast(-1), Update::Dynamic, Some("log.retention.ms"), Effect::Used("The retention time of records; -1 for no limit.")),
    row("segment.bytes", Kind::Int, Some("1073741824"), Valid::AtLeast(1048576), Update::Dynamic, Some("log.segment.bytes"), Effect::Used("The size at which a new segment is rolled.")),
    row("segment.index.bytes", Kind::Int, Some("10485760"), Valid::AtLeast(4), Update::Dynamic, Some("log.index.size.max.bytes"), Effect::Used("The maximum size of a segment's index.")),
    row("segment.jitter.ms", Kind::Long, Some("0"), Valid::AtLeast(0), Update::Dynamic, Some("log.roll.jitter.ms"), Effect::Used("The maximum random jitter that is subtracted from segment.ms.")),
    row("segment.ms", Kind::Long, Some("604800000"), Valid::AtLeast(1), Update::Dynamic, Some("log.roll.ms"), Effect::Used("The age at which a new segment is rolled.")),
    row("unclean.leader.election.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, Some("unclean.leader.election.enable"), Effect::Used("Whether an out-of-sync replica becomes the leader when no other can. Acknowledged records that it lacks are lost.")),
];
