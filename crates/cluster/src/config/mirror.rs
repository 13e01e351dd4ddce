//! The settings of links to other clusters, and those of the topics that are copied over them.

use super::cut::Cut;
use super::key::{ConfigKey, Effect, Kind, Update, Valid, items, row};
use super::layers::Overrides;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use base::PartitionIndex;
use core::fmt;

/// The topic key with the name of the link that a topic is copied over.
pub const MIRROR_LINK_KEY: &str = "ottla.mirror.link";
/// The topic key with the name of the topic in the other cluster.
pub const MIRROR_SOURCE_KEY: &str = "ottla.mirror.source.topic";
/// The topic key with the id of the topic in the other cluster, which a topic that is created again does not have.
pub const MIRROR_SOURCE_ID_KEY: &str = "ottla.mirror.source.id";
/// The topic key that says whether the topic is being copied or becomes an ordinary one.
pub const MIRROR_STATE_KEY: &str = "ottla.mirror.state";
/// The topic key with the [`Cut`]s of its partitions.
pub const MIRROR_CUTS_KEY: &str = "ottla.mirror.cuts";
/// The topic key that is set while a link checks whether an existing topic is still empty.
pub const MIRROR_ADOPTING_KEY: &str = "ottla.mirror.adopting";
/// The key of a source topic with the latest [`StopFence`].
pub const MIRROR_FENCE_KEY: &str = "ottla.mirror.fence";
/// The topic key that suspends local retention, because the link moves the log start offset.
pub const MIRROR_FOLLOWS_START_KEY: &str = "ottla.mirror.follows.log.start";
/// The topic key with the ids of the clusters that the records have passed through.
pub const MIRROR_ORIGINS_KEY: &str = "ottla.mirror.origins";
/// The key of a promoted topic with its source and the offsets up to which it was mirrored.
pub const MIRROR_PROMOTED_KEY: &str = "ottla.mirror.promoted";
/// The topic key with the ranges that `gap.policy=skip` has skipped.
pub const MIRROR_SKIPPED_KEY: &str = "ottla.mirror.skipped";
/// The topic key with the partitions whose source did not begin at offset 0 when mirroring began.
pub const MIRROR_TRIMMED_KEY: &str = "ottla.mirror.trimmed.partitions";

/// The key of a link that says what may delete records of its mirror topics.
pub const MIRROR_RETENTION_KEY: &str = "retention.policy";
/// The value of [`MIRROR_RETENTION_KEY`] that new links get.
pub const MIRROR_RETENTION_SOURCE: &str = "source";

/// The key of a link with the settings of a client for the other cluster, which are encrypted.
pub const MIRROR_CLIENT_KEY: &str = "client.config";

/// The value of [`MIRROR_STATE_KEY`] that ends the copying.
pub const MIRROR_PROMOTING: &str = "promoting";
/// The value that compares an ordinary topic with the one in the other cluster.
pub const MIRROR_COMPARING: &str = "comparing";
/// The value that keeps clients from writing while nothing is copied either.
pub const MIRROR_STOPPED: &str = "stopped";
/// The value that asks the other cluster to stop the topic there, so that only the last records are missing.
pub const MIRROR_STOPPING_SOURCE: &str = "stopping.source";
/// The value if the operator has stopped the producers of the other cluster.
pub const MIRROR_SOURCE_STOPPED: &str = "source.stopped";
/// The value that makes the source topic writable again after a failed promotion. The link removes it afterwards.
pub const MIRROR_RESUMING_SOURCE: &str = "resuming.source";
/// Requests [`MIRROR_PROMOTING`] on condition that the source is still stopped. It is never stored.
pub const MIRROR_PROMOTING_PLANNED: &str = "promoting.planned";
/// What brokers report if a topic that the link would copy exists here.
pub const MIRROR_NOT_A_COPY: &str = "a topic of this name exists here, and is not a copy";
/// What brokers report as the reason why a paused link copies nothing.
pub const MIRROR_PAUSED: &str = "the link is paused";

/// Whether a topic is a copy of another cluster's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mirroring {
    /// It is an ordinary topic.
    #[default]
    Off,
    /// Records are copied to it, and clients cannot write to it.
    Copies,
    /// Nothing more is copied. Clients can write to it as soon as open transactions are aborted.
    Ends,
    /// Clients cannot write to it, and nothing is copied.
    Stopped,
}

impl Mirroring {
    /// What the settings of a topic say.
    #[must_use]
    pub fn of(topic: &Overrides) -> Self {
        match (topic.get(MIRROR_LINK_KEY), topic.get(MIRROR_STATE_KEY).map(String::as_str)) {
            (_, Some(MIRROR_STOPPED)) => Self::Stopped,
            (None, _) | (Some(_), Some(MIRROR_COMPARING)) => Self::Off,
            (Some(_), Some(MIRROR_PROMOTING)) => Self::Ends,
            (Some(_), Some(_) | None) => Self::Copies,
        }
    }
}

/// Whether the link deletes the old records of a topic, instead of its retention settings. Segments end elsewhere than in the
/// source and settings arrive late, so local retention would delete records that the source keeps.
pub(super) fn follows_log_start(topic: &Overrides) -> bool {
    Mirroring::of(topic) == Mirroring::Copies
        && topic.get(MIRROR_FOLLOWS_START_KEY).is_some_and(|value| value.trim() == "true")
}

/// Whether DescribeConfigs returns a key only to requests that name it. These keys stay on ordinary topics and brokers, whose settings
/// tools copy to clusters that would reject them.
#[must_use]
pub fn is_described_by_name_only(key: &str) -> bool {
    key == MIRROR_FENCE_KEY || key == MIRROR_PROMOTED_KEY || key == super::SCHEMA_IDS_KEY
}

/// Orders the requests by which a target cluster stops and resumes a source topic, so that a delayed one has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopFence<'a> {
    /// The id of the target cluster.
    pub cluster: &'a str,
    /// The index of the target's metadata log on which the request is based.
    pub index: u64,
}

impl<'a> StopFence<'a> {
    /// The fence in the settings of a topic.
    #[must_use]
    pub fn of(topic: &'a Overrides) -> Option<Self> {
        let (cluster, index) = topic.get(MIRROR_FENCE_KEY)?.rsplit_once(':')?;
        Some(Self { cluster, index: index.parse().ok()? })
    }
}

impl fmt::Display for StopFence<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.cluster, self.index)
    }
}

/// The cuts of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cuts(Option<Arc<[Cut]>>);

impl Cuts {
    /// What the settings of a topic say.
    #[must_use]
    pub fn of(topic: &Overrides) -> Self {
        Self(topic.get(MIRROR_CUTS_KEY).map(|list| items(list).filter_map(Cut::parse).collect()))
    }

    /// The cut of a partition.
    #[must_use]
    pub fn get(&self, partition: PartitionIndex) -> Option<Cut> {
        self.iter().find(|cut| cut.partition == partition).copied()
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = &Cut> {
        self.0.iter().flat_map(|cuts| cuts.iter())
    }
}

/// The keys of topics, sorted by name. Topics show them only if they are set, because Apache Kafka does not have them.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const TOPIC_KEYS: &[ConfigKey] = &[
    row(MIRROR_ADOPTING_KEY, Kind::Boolean, None, Valid::Any, Update::Dynamic, None, Effect::Used("Marks an empty topic that is about to become a mirror topic. Set by the link.")),
    row(MIRROR_CUTS_KEY, Kind::List, None, Valid::Cuts, Update::Dynamic, None, Effect::Used("Where a failback truncated records that the source cluster never had, as PARTITION:OFFSET:EPOCH[:tier],…. Set by ottla mirror failback.")),
    row(MIRROR_FENCE_KEY, Kind::String, None, Valid::Any, Update::Dynamic, None, Effect::Used("The latest request of a target cluster to stop or resume this topic, as CLUSTER:INDEX. Older requests are rejected. Set by the link.")),
    row(MIRROR_FOLLOWS_START_KEY, Kind::Boolean, None, Valid::Any, Update::Dynamic, None, Effect::Used("Whether the mirror topic follows the log start offset of its source. retention.ms and retention.bytes then apply only after the promotion. Set by the link.")),
    row(MIRROR_LINK_KEY, Kind::String, None, Valid::Any, Update::Dynamic, None, Effect::Used("The link over which the topic is mirrored. Mirror topics are read-only for clients. Set by the link, and removed by ottla mirror promote.")),
    row(MIRROR_ORIGINS_KEY, Kind::List, None, Valid::Any, Update::Dynamic, None, Effect::Used("The ids of the clusters that the records came from. The topic is not mirrored into any of them. Set by the link.")),
    row(MIRROR_PROMOTED_KEY, Kind::String, None, Valid::Any, Update::Dynamic, None, Effect::Used("The id of the source topic and the offsets up to which each partition was mirrored before the promotion, for failback. Set by the link.")),
    row(MIRROR_SKIPPED_KEY, Kind::List, None, Valid::Any, Update::Dynamic, None, Effect::Used("The offsets that gap.policy=skip has skipped, as PARTITION:FIRST-LAST,…. Set by the link.")),
    row(MIRROR_SOURCE_ID_KEY, Kind::String, None, Valid::Any, Update::Dynamic, None, Effect::Used("The id of the source topic. Mirroring stops if that id changes because the source topic was deleted and recreated.")),
    row(MIRROR_SOURCE_KEY, Kind::String, None, Valid::Any, Update::Dynamic, None, Effect::Used("The name of the source topic.")),
    row(MIRROR_STATE_KEY, Kind::String, Some("copying"), Valid::OneOf(&["copying", MIRROR_COMPARING, MIRROR_PROMOTING, MIRROR_PROMOTING_PLANNED, MIRROR_RESUMING_SOURCE, MIRROR_SOURCE_STOPPED, MIRROR_STOPPED, MIRROR_STOPPING_SOURCE]), Update::Dynamic, None, Effect::Used("copying: the topic is being mirrored. comparing: a regular topic is being compared with the source topic. promoting: mirroring has ended, and the topic becomes writable. stopped: the topic is read-only and is not mirrored. stopping.source: the source cluster is asked to make the source topic read-only. source.stopped: the source topic is read-only. promoting.planned: like promoting, but only from one of the previous two states. resuming.source: the link makes the source topic writable again.")),
    row(MIRROR_TRIMMED_KEY, Kind::List, None, Valid::Any, Update::Dynamic, None, Effect::Used("The partitions whose source did not begin at offset 0 when mirroring began. In the others, a later start is a gap. Set by the link.")),
];

/// The keys of links, sorted by name. Names and defaults are those of MirrorMaker 2 where it has them.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const LINK_KEYS: &[ConfigKey] = &[
    row("bootstrap.servers", Kind::List, Some(""), Valid::Any, Update::Dynamic, None, Effect::Used("Bootstrap servers of the source cluster, as HOST:PORT.")),
    row(MIRROR_CLIENT_KEY, Kind::Password, None, Valid::Any, Update::Dynamic, None, Effect::Used("Kafka client settings for the source cluster, as lines of KEY=VALUE. Brokers store them encrypted, with the keys in ottla.secrets.key.file.")),
    row("client.config.file", Kind::String, Some(""), Valid::Any, Update::Dynamic, None, Effect::Used("A file on each broker of this cluster with Kafka client settings for the source cluster, such as security.protocol. Passwords stay in the file.")),
    row("config.properties.exclude", Kind::List, Some("follower\\.replication\\.throttled\\.replicas,leader\\.replication\\.throttled\\.replicas,message\\.timestamp\\.difference\\.max\\.ms,unclean\\.leader\\.election\\.enable"), Valid::Any, Update::Dynamic, None, Effect::Used("Patterns of topic configs that are not mirrored.")),
    row("gap.policy", Kind::String, Some("stop"), Valid::OneOf(&["stop", "skip"]), Update::Dynamic, None, Effect::Used("What happens if the source cluster has deleted records before they were mirrored: stop the partition, or skip them and record the range.")),
    row("groups", Kind::List, Some(".*"), Valid::Any, Update::Dynamic, None, Effect::Used("Patterns of the consumer groups whose committed offsets are mirrored.")),
    row("groups.exclude", Kind::List, Some("console-consumer-.*,__.*"), Valid::Any, Update::Dynamic, None, Effect::Used("Patterns of groups whose committed offsets are not mirrored.")),
    row("paused", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether mirroring is paused.")),
    row("replication.throttled.rate", Kind::Long, Some("-1"), Valid::AtLeast(-1), Update::Dynamic, None, Effect::Used("The maximum bytes per second that each broker mirrors; -1 for no limit.")),
    row(MIRROR_RETENTION_KEY, Kind::String, Some("explicit"), Valid::OneOf(&["explicit", "keep", MIRROR_RETENTION_SOURCE]), Update::Dynamic, None, Effect::Used("What deletes records of mirror topics. source, which is set on new links: they follow the source's effective settings and log start offset. keep: the link never lowers their retention. explicit: it lowers retention only to values that are set on the source topic itself.")),
    row("sync.client.quotas.enabled", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether the quotas of users and client ids are mirrored.")),
    row("sync.group.offsets.enabled", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether committed offsets are mirrored, for groups without members in this cluster.")),
    row("sync.scram.users.enabled", Kind::Boolean, Some("false"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether SCRAM users and their credentials are mirrored. Only between Ottla clusters, over TLS, and with the Alter permission on the source cluster. Users that were created in this cluster are not changed.")),
    row("sync.topic.acls.enabled", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether ACLs that name a mirror topic or a mirrored group are mirrored, with their removal and with the patterns that deny access to it.")),
    row("sync.topic.configs.enabled", Kind::Boolean, Some("true"), Valid::Any, Update::Dynamic, None, Effect::Used("Whether topic configs are mirrored.")),
    row("topics", Kind::List, Some(".*"), Valid::Any, Update::Dynamic, None, Effect::Used("Patterns of the topics to mirror.")),
    row("topics.exclude", Kind::List, Some("mm2.*\\.internal,.*\\.checkpoints\\.internal,.*\\.replica,.*\\.diverged,__.*"), Valid::Any, Update::Dynamic, None, Effect::Used("Patterns of topics that are not mirrored.")),
    row("topics.prefix", Kind::String, Some(""), Valid::Any, Update::Dynamic, None, Effect::Used("A prefix for the names of mirror topics. Committed offsets are mirrored only without a prefix.")),
];

/// Whether a setting of links is stored encrypted.
pub(super) fn is_stored_secret(key: &str) -> bool {
    LINK_KEYS.iter().any(|known| known.name == key && known.is_sensitive())
}

/// Where a secret of a link is stored. It cannot be decrypted in another place.
#[must_use]
pub fn link_secret_place(link: &str, key: &str) -> String {
    format!("link {link}: {key}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_is_a_copy_as_long_as_it_has_a_link() {
        let set = |pairs: &[(&str, &str)]| {
            Mirroring::of(&pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect())
        };
        assert_eq!(set(&[]), Mirroring::Off);
        assert_eq!(set(&[(MIRROR_STATE_KEY, "promoting")]), Mirroring::Off);
        assert_eq!(set(&[(MIRROR_LINK_KEY, "a")]), Mirroring::Copies);
        assert_eq!(set(&[(MIRROR_LINK_KEY, "a"), (MIRROR_STATE_KEY, "promoting")]), Mirroring::Ends);
        assert_eq!(set(&[(MIRROR_LINK_KEY, "a"), (MIRROR_STATE_KEY, "comparing")]), Mirroring::Off);
        assert_eq!(set(&[(MIRROR_LINK_KEY, "a"), (MIRROR_STATE_KEY, "source.stopped")]), Mirroring::Copies);
        assert_eq!(set(&[(MIRROR_STATE_KEY, "stopped")]), Mirroring::Stopped);
    }

    #[test]
    fn a_cut_is_written_as_it_is_read() {
        let cut = Cut::parse("3:120:7").unwrap();
        assert_eq!((cut.partition.0, cut.offset.0, cut.epoch.0), (3, 120, 7));
        assert_eq!(alloc::format!("{cut}"), "3:120:7");
        for wrong in ["", "3:120", "3:120:7:1", "3:-1:7", "a:1:2", "1:2:0"] {
            assert_eq!(Cut::parse(wrong), None, "{wrong}");
        }
    }
}
