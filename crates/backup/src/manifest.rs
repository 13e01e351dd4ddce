//! The contents of one generation of a backup, as its manifest stores them in JSON.
//!
//! Every later release has to read this format. Never rename or remove a field, and give a new one a default. A change that an
//! earlier release must not ignore needs a new [`FORMAT`](crate::sealed::FORMAT).

use crate::run::{Part, Report, Selection, TopicReport};
use cluster::config::{Overrides, ResourceKind, secret_place};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// A cluster as one run of a backup has seen it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    /// The number of the run, from 1.
    pub generation: u32,
    /// When the run began, in milliseconds since 1970.
    pub started_ms: i64,
    /// The id of the cluster.
    pub cluster_id: String,
    /// The cluster had allocated no id from this one on.
    pub next_producer_id: i64,
    /// The highest schema id of each context, if the cluster had recorded them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) schema_ids: BTreeMap<String, i32>,
    /// Its topics.
    pub topics: Vec<Topic>,
    pub(crate) groups: BTreeMap<String, Vec<CommittedOffset>>,
    /// The start offsets of share groups.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) share_groups: BTreeMap<String, Vec<CommittedOffset>>,
    pub(crate) resources: Vec<Resource>,
    pub(crate) credentials: Vec<Credential>,
    pub(crate) acls: Vec<Acl>,
    pub(crate) quotas: Vec<Quota>,
    /// What the run has left out, in words.
    pub(crate) omissions: Vec<String>,
    /// What the run was to cover.
    #[serde(default)]
    pub(crate) selection: Selection,
}

/// A topic, with its settings and records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Its id in the source.
    pub id: String,
    /// `None` if it is unknown.
    pub replication_factor: Option<i16>,
    /// The settings that were set on the topic itself.
    pub explicit: Overrides,
    /// The values in effect, wherever they were set.
    pub effective: Overrides,
    /// By index.
    pub partitions: Vec<Partition>,
}

/// The records of a partition.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Partition {
    /// The log start offset. The first segment may have earlier records.
    pub start: i64,
    /// The offset after the last record.
    pub end: i64,
    /// The latest leader epoch of the source.
    pub leader_epoch: i32,
    /// Whether its topic was compacted.
    pub is_compacted: bool,
    /// Its bytes when it was last copied from its start.
    pub full_copy_bytes: u64,
    /// In the order of their offsets.
    pub segments: Vec<Segment>,
}

/// A file of record batches, which is never changed. It has at least one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Segment {
    /// That of its file, or its name in `store`.
    #[serde(skip)]
    pub path: PathBuf,
    /// The bucket that has it, unless it is a file.
    #[serde(skip)]
    pub store: Option<store::Store>,
    /// How to read it, if it is a data object of tiered storage, or a block of one.
    #[serde(skip)]
    pub tier: Option<tier::Request>,
    /// Where its batches begin, if it is a part of a replica's file.
    #[serde(skip)]
    pub position: u64,
    /// Its batches, if an import has made them.
    #[serde(skip)]
    pub content: Option<bytes::Bytes>,
    /// The offset of its first batch.
    pub base: i64,
    /// Tells files with the same base offset apart.
    pub copy: u32,
    /// The run that has written it to a bucket.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub run: u32,
    /// The offset after its last batch.
    pub end: i64,
    /// Its size.
    pub bytes: u64,
    /// The checksum of its bytes. In an import, that of its batches' checksums.
    pub crc32c: u32,
    /// The checksum and the leader epoch of its last batch.
    pub last_batch: (u32, i32),
    /// The highest one, or -1.
    pub producer_id: i64,
    /// The lowest maximum timestamp of a batch with records.
    pub oldest_ms: Option<i64>,
    /// The first offset of each transaction that is open at its end, by producer id.
    pub open_transactions: BTreeMap<i64, i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CommittedOffset {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) metadata: String,
}

/// The stored configs of anything but a topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Resource {
    /// The number of a [`ResourceKind`].
    pub(crate) kind: i8,
    pub(crate) name: String,
    /// A secret is encrypted with a key of the cluster, or `None` if it was left out.
    pub(crate) configs: BTreeMap<String, Option<String>>,
}

/// The keys of a SCRAM user, in hexadecimal.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Credential {
    pub(crate) user: String,
    pub(crate) mechanism: i8,
    pub(crate) salt: String,
    pub(crate) stored_key: String,
    pub(crate) server_key: String,
    pub(crate) iterations: i32,
}

/// With the numbers of Kafka's protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Acl {
    pub(crate) resource_type: i8,
    pub(crate) name: String,
    pub(crate) pattern_type: i8,
    pub(crate) principal: String,
    pub(crate) host: String,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Quota {
    pub(crate) entity: BTreeMap<String, Option<String>>,
    pub(crate) limits: BTreeMap<String, f64>,
}

impl Manifest {
    /// Its contents.
    #[must_use]
    pub fn report(&self) -> Report {
        let users = self
            .credentials
            .iter()
            .map(|credential| &credential.user)
            .collect::<std::collections::BTreeSet<_>>();
        Report {
            generation: self.generation,
            topics: self.topics.iter().map(Topic::report).collect(),
            counts: vec![
                ("groups", self.groups.len() + self.share_groups.len()),
                ("users", users.len()),
                ("acls", self.acls.len()),
                ("roles", self.resources_of(ResourceKind::Role).count()),
                ("quotas", self.quotas.len()),
                ("links", self.resources_of(ResourceKind::MirrorLink).count()),
                ("jobs", self.resources_of(ResourceKind::SqlJob).count()),
            ],
            notes: self.omissions.iter().map(|what| format!("not in the backup: {what}")).collect(),
            failures: Vec::new(),
        }
    }

    pub(crate) fn resources_of(&self, kind: ResourceKind) -> impl Iterator<Item = &Resource> {
        self.resources.iter().filter(move |resource| resource.kind == kind as i8)
    }

    pub(crate) fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.topics.iter().flat_map(Topic::segments)
    }
}

impl Topic {
    pub(crate) fn segments(&self) -> impl Iterator<Item = &Segment> {
        self.partitions.iter().flat_map(|partition| &partition.segments)
    }

    pub(crate) fn report(&self) -> TopicReport {
        TopicReport {
            name: self.name.clone(),
            partitions: self.partitions.len(),
            offsets: self.partitions.iter().map(|partition| partition.end - partition.start).sum(),
            bytes: self.partitions.iter().map(Partition::bytes).sum(),
            copied_bytes: 0,
        }
    }

    /// The partitions that end inside a transaction, each with the first offset of the earliest one.
    pub(crate) fn open_transactions(&self) -> Vec<String> {
        let first =
            |partition: &Partition| partition.segments.last()?.open_transactions.values().min().copied();
        let open = self
            .partitions
            .iter()
            .enumerate()
            .filter_map(|(index, partition)| Some((index, first(partition)?)));
        open.map(|(index, offset)| format!("{}-{index} from offset {offset}", self.name)).collect()
    }
}

impl Partition {
    /// Leaves out the records before a log start offset.
    pub fn trim(&mut self, start: i64) {
        (self.start, self.end) = (self.start.max(start), self.end.max(start));
        self.segments.retain(|segment| segment.end > start);
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }
}

impl std::fmt::Debug for Credential {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credential").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Resource {
    pub(crate) fn part(&self) -> Part {
        part_of(self.kind)
    }

    pub(crate) fn remove_secrets(&mut self) {
        let Some(kind) = ResourceKind::from_wire(self.kind) else { return };
        let secrets =
            self.configs.iter_mut().filter(|(key, _)| secret_place(kind, &self.name, key).is_some());
        secrets.for_each(|(_, value)| *value = None);
    }

    /// As messages name it.
    pub(crate) fn subject(&self) -> String {
        let kind = match ResourceKind::from_wire(self.kind) {
            Some(ResourceKind::Broker) if self.name.is_empty() => return "all brokers".to_owned(),
            Some(ResourceKind::Broker | ResourceKind::BrokerLogger) => "broker",
            Some(ResourceKind::ClientMetrics) => "the client metrics",
            Some(ResourceKind::Group) => "the group",
            Some(ResourceKind::MirrorLink) => "the link",
            Some(ResourceKind::Role) => "the role",
            Some(ResourceKind::SqlJob) => "the job",
            Some(ResourceKind::Topic | ResourceKind::ConsoleUser | ResourceKind::MirroredAcls) | None => {
                "the resource"
            }
        };
        format!("{kind} {}", self.name)
    }
}

pub(crate) const fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The part of a cluster that resources of a kind belong to.
pub(crate) fn part_of(kind: i8) -> Part {
    let own = [
        (ResourceKind::MirrorLink, Part::Links),
        (ResourceKind::SqlJob, Part::Jobs),
        (ResourceKind::Role, Part::Acls),
    ];
    own.into_iter().find(|(known, _)| *known as i8 == kind).map_or(Part::Settings, |(_, part)| part)
}
