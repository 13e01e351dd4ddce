//! Tiered storage: the store of a broker, and the keys of brokers.

use crate::config::getter::Getter;
use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::string::String;
use base::Span;

/// The key with the store of tiered topics.
pub const REMOTE_URL_KEY: &str = "ottla.remote.storage.url";
/// The key by which a recovery, a cold start or a jump in time suspends the purges of deleted tiers.
pub const PURGE_SUSPENDED_KEY: &str = "ottla.remote.purge.suspended";
/// The key that lets a cold start do so.
pub const SUSPEND_ON_START_KEY: &str = "ottla.remote.purge.suspend.on.cold.start";
/// The key that allows requests to the instance metadata service.
pub const INSTANCE_CREDENTIALS_KEY: &str = "ottla.store.instance.credentials";
/// The keys for an S3 store, each with the environment variable that it overrides.
pub const STORE_VARIABLES: [(&str, &str); 4] = [
    (ENDPOINT, "AWS_ENDPOINT_URL"),
    (REGION, "AWS_REGION"),
    (KEY_ID, "AWS_ACCESS_KEY_ID"),
    (SECRET, "AWS_SECRET_ACCESS_KEY"),
];

/// The key of the file with the private CA of a store.
pub const STORE_CA_KEY: &str = "ottla.store.ca.file";

const CACHE: &str = "ottla.remote.cache.bytes";
const ENDPOINT: &str = "ottla.store.endpoint";
const KEY_ID: &str = "ottla.store.access.key.id";
const REGION: &str = "ottla.store.region";
const SECRET: &str = "ottla.store.secret.access.key";
pub(in crate::config) const COPY_RATE: &str = "remote.log.manager.copy.max.bytes.per.second";
pub(in crate::config) const FETCH_RATE: &str = "remote.log.manager.fetch.max.bytes.per.second";
pub(in crate::config) const FREE_PERCENT: &str = "ottla.remote.disk.free.percent";
pub(in crate::config) const LIST_OFFSETS_TIMEOUT: &str = "remote.list.offsets.request.timeout.ms";
/// Whether objects are read back before their local copy is deleted.
pub const READ_BACK_KEY: &str = "ottla.remote.read.back.enable";
/// How often objects are scrubbed.
pub const REMOTE_SCRUB_INTERVAL_KEY: &str = "ottla.remote.scrub.interval.ms";
/// How fast.
pub const REMOTE_SCRUB_RATE_KEY: &str = "ottla.remote.scrub.bytes.per.second";
pub(in crate::config) const SWEEP_INTERVAL: &str = "ottla.remote.sweep.interval.ms";
pub(in crate::config) const UPLOAD_INTERVAL: &str = "ottla.remote.upload.interval.ms";

/// The static settings of tiered storage, without credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteConfig {
    /// The store.
    pub url: Option<String>,
    /// Whether the identity of the machine may be used.
    pub allows_instance_credentials: bool,
    /// The memory for downloaded records.
    pub cache_bytes: u64,
    /// The interval between two commits of a partition.
    pub commit_interval: Span,
}

impl RemoteConfig {
    pub(super) fn resolve(get: &Getter<'_>) -> Self {
        Self {
            url: Some(get.text(REMOTE_URL_KEY).trim().into()).filter(|url: &String| !url.is_empty()),
            allows_instance_credentials: get.flag(INSTANCE_CREDENTIALS_KEY),
            cache_bytes: get.checked_count(CACHE),
            commit_interval: get.checked_span("remote.log.manager.task.interval.ms"),
        }
    }

    /// Whether the store is a service, for which the process has credentials.
    pub(super) fn has_credentials(&self) -> bool {
        self.url.as_ref().is_some_and(|url| !url.starts_with("file:"))
    }
}

/// Our own keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const OWN_KEYS: &[ConfigKey] = &[
    row(CACHE, Kind::Long, Some("201326592"), Valid::AtLeast(1 << 20), Update::ReadOnly, None, Effect::Used("The memory for records that are downloaded for consumers. It is used only while they read from the store.")),
    row(FREE_PERCENT, Kind::Int, Some("20"), Valid::Range { low: 0, high: 50 }, Update::Dynamic, None, Effect::Used("With less of a disk free, uploaded segments are deleted whatever local.retention.* says. With 0, free space has no effect on tiered topics.")),
    row(SUSPEND_ON_START_KEY, Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether the controller sets ottla.remote.purge.suspended if all brokers were down, or its time has jumped by ten seconds, while a deleted tiered topic could be restored. The nodes may be from a snapshot that precedes its restore. With false, a cluster that has never tiered a topic does not list its store either.")),
    row(PURGE_SUSPENDED_KEY, Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Keeps the objects of deleted tiers. A recovery of the metadata, a cold start or a jump in time sets it for the cluster, because it may have undone the restore of a topic.")),
    row(READ_BACK_KEY, Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether a replica downloads and checks objects before it deletes their local copy. Otherwise it checks only their sizes.")),
    row(REMOTE_SCRUB_RATE_KEY, Kind::Long, Some("4194304"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("How fast a broker downloads the objects of the partitions that it leads to find corruption; 0 switches that off. A request counts as at least 256 KiB.")),
    row(REMOTE_SCRUB_INTERVAL_KEY, Kind::Long, Some("604800000"), Valid::AtLeast(1_000), Update::Dynamic, None, Effect::Used("The minimum time between the starts of two passes over the objects of a tiered partition.")),
    row(REMOTE_URL_KEY, Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The store of tiered topics, the same on all brokers: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIRECTORY.")),
    row(SWEEP_INTERVAL, Kind::Long, Some("60000"), Valid::Range { low: 1_000, high: 86_400_000 }, Update::Dynamic, None, Effect::Used("How often a leader lists the objects of a tiered partition to find lost ones. It is stretched so that a broker sends about 30 list requests per interval.")),
    row(UPLOAD_INTERVAL, Kind::Long, Some("3600000"), Valid::AtLeast(0), Update::Dynamic, None, Effect::Used("How long the records of a tiered topic's active segment wait for their upload.")),
    row(KEY_ID, Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The access key of an S3 store; by default AWS_ACCESS_KEY_ID.")),
    row(STORE_CA_KEY, Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("A PEM file with the CA of the store, which is trusted besides those of the system.")),
    row(ENDPOINT, Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The URL of an S3 server other than Amazon's; by default AWS_ENDPOINT_URL.")),
    row(INSTANCE_CREDENTIALS_KEY, Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether a broker without credentials for the store asks the instance metadata service for them.")),
    row(REGION, Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The region of an S3 bucket; by default AWS_REGION.")),
    row(SECRET, Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The secret key of an S3 store; by default AWS_SECRET_ACCESS_KEY.")),
];

/// Kafka's keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row("follower.fetch.last.tiered.offset.enable", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("log.local.retention.bytes", Kind::Long, Some("-2"), Valid::Any, Update::Dynamic, None, Effect::Used("The default of local.retention.bytes.")),
    row("log.local.retention.ms", Kind::Long, Some("-2"), Valid::Any, Update::Dynamic, None, Effect::Used("The default of local.retention.ms.")),
    row("log.remote.copy.lag.bytes", Kind::Long, Some("-1"), Valid::Any, Update::Dynamic, None, Effect::Used("The default of remote.copy.lag.bytes.")),
    row("log.remote.copy.lag.ms", Kind::Long, Some("0"), Valid::Any, Update::Dynamic, None, Effect::Used("The default of remote.copy.lag.ms.")),
    row("remote.fetch.max.wait.ms", Kind::Int, Some("500"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.list.offsets.request.timeout.ms", Kind::Long, Some("30000"), Valid::Any, Update::Dynamic, None, Effect::Used("How long a search by timestamp waits for the store, unless the request has its own timeout.")),
    row("remote.log.index.file.cache.total.size.bytes", Kind::Long, Some("1073741824"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.copier.thread.pool.size", Kind::Int, Some("10"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.copy.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Valid::Any, Update::Dynamic, None, Effect::Used("The quota of this broker's uploads.")),
    row("remote.log.manager.copy.quota.window.num", Kind::Int, Some("11"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.copy.quota.window.size.seconds", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.expiration.thread.pool.size", Kind::Int, Some("10"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.fetch.max.bytes.per.second", Kind::Long, Some("9223372036854775807"), Valid::Any, Update::Dynamic, None, Effect::Used("The quota of this broker's downloads for consumers.")),
    row("remote.log.manager.fetch.quota.window.num", Kind::Int, Some("11"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.fetch.quota.window.size.seconds", Kind::Int, Some("1"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("remote.log.manager.follower.thread.pool.size", Kind::Int, Some("2"), Valid::Any, Update::Dynamic, None, Effect::None),
    row("remote.log.manager.task.interval.ms", Kind::Long, Some("30000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The interval between two commits of a tiered partition's uploads, unless its disk is filling.")),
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
