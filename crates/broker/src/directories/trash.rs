//! Deleted topics. Their directories stay for `file.delete.delay.ms`, with what is needed to restore them.
//!
//! The node also remembers which deletions it has carried out. A directory of such a topic was put back by an operator, and is not
//! deleted when the deletion is replayed (rule B11).

use super::Directories;
use super::saved::Stored;
use base::{BrokerId, EndOffset, PartitionIndex, Timestamp, TopicId, Uuid, hit};
use cluster::DeletedTopic;
use seglog::PartitionName;
use seglog::dir::{FlushPoint, Indexed, LogDir, PartitionKey, RemoveDirJob};
use seglog::disk::DiskError;
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::describe_deleted_topics::{RetainedConfig, RetainedPartition, RetainedTopic};
use wire::{DecodeError, Message as _, Reader, Writer};

/// The latest deletions that are remembered. Older ones have left the metadata log.
const DONE_MAX: u64 = 10_000;

/// The deletion of a topic whose files stay for a while.
#[derive(Debug)]
pub(crate) struct Deletion {
    pub(crate) topic: DeletedTopic,
    pub(crate) at: Timestamp,
    pub(crate) expires: Timestamp,
}

#[derive(Debug, Default)]
pub(super) struct Trash {
    topics: BTreeMap<TopicId, Entry>,
    /// Deletions that are carried out, each with its number.
    done: BTreeMap<TopicId, u64>,
}

#[derive(Debug)]
struct Entry {
    topic: RetainedTopic,
    kept: BTreeMap<PartitionIndex, Kept>,
    /// How many of its partitions are being restored.
    claims: usize,
}

/// The directory of a deleted partition.
#[derive(Clone, Debug)]
pub(crate) struct Kept {
    dir: Uuid,
    path: String,
    point: FlushPoint,
}

impl Directories {
    /// Frees the name of a partition. Returns the job that removes its files, unless they stay for a `deletion`. `end` is the end
    /// of its log if that was open.
    pub(crate) fn take_away(
        &self,
        (dir, name, topic): (&Arc<LogDir>, &PartitionName, TopicId),
        deletion: Option<&Deletion>,
        end: Option<EndOffset>,
    ) -> Result<Option<RemoveDirJob>, DiskError> {
        let point =
            dir.flush_point(PartitionKey { topic, partition: name.partition() }, name).unwrap_or_default();
        let removal = dir.delete_partition(name, topic)?;
        let Some(deletion) = deletion else { return Ok(Some(removal)) };
        let mut trash = self.trash.change();
        let entry = trash.topics.entry(topic).or_insert_with(|| Entry::of(deletion));
        let partition =
            usize::try_from(name.partition().0).ok().and_then(|at| entry.topic.partitions.get_mut(at));
        let Some(partition) = partition.filter(|partition| partition.end_offset < 0) else {
            return Ok(Some(removal));
        };
        hit!(deleted_partition_kept);
        partition.end_offset = end.unwrap_or(point.end).0;
        entry.kept.insert(
            name.partition(),
            Kept { dir: self.describe(dir).0, path: removal.path().to_owned(), point },
        );
        Ok(None)
    }

    /// Gives the files of a deleted partition to a partition of another topic, if the node has them. `make_way` frees the name in
    /// their directory. Waits for the device.
    pub(crate) fn restore<E: From<DiskError>>(
        &self,
        deleted: TopicId,
        (name, topic): (&PartitionName, TopicId),
        make_way: impl FnOnce(&Arc<LogDir>) -> Result<(), E>,
    ) -> Result<(), E> {
        let index = name.partition();
        let claim = |entry: &mut Entry| entry.kept.get(&index).cloned().inspect(|_| entry.claims += 1);
        let Some(kept) = self.trash.lock().topics.get_mut(&deleted).and_then(claim) else { return Ok(()) };
        let dir = self.by_id(kept.dir).filter(|dir| dir.has_dir(&kept.path) != Ok(false));
        let restored = dir.map_or(Ok(()), |dir| {
            make_way(dir)?;
            Ok(dir.restore_partition(&kept.path, (name, topic), Some(kept.point))?)
        });
        if let Some(entry) = self.trash.change().topics.get_mut(&deleted) {
            entry.claims -= 1;
            if restored.is_ok() {
                entry.remove(index);
            }
        }
        restored
    }

    /// The deleted topics of which the node has files.
    pub(crate) fn deleted_topics(&self, name: Option<&str>) -> Vec<RetainedTopic> {
        let describe = |entry: &Entry| {
            let mut topic = entry.topic.clone();
            for (index, partition) in (0..).map(PartitionIndex).zip(&mut topic.partitions) {
                if entry.kept.get(&index).is_some_and(|kept| self.by_id(kept.dir).is_none()) {
                    partition.end_offset = -1;
                }
            }
            topic
        };
        let is_wanted = |entry: &&Entry| {
            !entry.kept.is_empty() && name.is_none_or(|name| name == entry.topic.name.as_str())
        };
        self.trash.lock().topics.values().filter(is_wanted).map(describe).collect()
    }

    /// Drops the removals of directories that stay.
    pub(crate) fn spare_kept(&self, removals: &mut Vec<RemoveDirJob>) {
        let trash = self.trash.lock();
        let kept = trash.topics.values().flat_map(|entry| entry.kept.values());
        let kept: std::collections::BTreeSet<_> = kept.map(|kept| (kept.dir, &*kept.path)).collect();
        removals.retain(|removal| !kept.contains(&(self.describe(removal.dir()).0, removal.path())));
    }

    /// Gives up the topic whose delay is over, or else the oldest one on a disk that is short of space. Returns it with the jobs that
    /// remove its files.
    pub(crate) fn expire_one(&self, now: Timestamp) -> Option<(RetainedTopic, Vec<RemoveDirJob>)> {
        let short = self.online().filter(|dir| dir.is_short_of_space());
        let short: Vec<_> = short.map(|dir| self.describe(dir).0).collect();
        let is_over = |entry: &Entry| entry.topic.expires_at_ms <= now.0 || entry.kept.is_empty();
        let is_due = |(_, entry): &(&TopicId, &Entry)| {
            entry.claims == 0 && (is_over(entry) || entry.kept.values().any(|kept| short.contains(&kept.dir)))
        };
        let mut trash = self.trash.lock();
        let due = trash.topics.iter().filter(is_due);
        let id = *due.min_by_key(|(_, entry)| (!is_over(entry), entry.topic.deleted_at_ms))?.0;
        let Entry { topic, kept, .. } = trash.topics.remove(&id)?;
        drop(trash);
        drop(self.trash.change());
        let removals = kept.into_values().filter_map(|kept| Some(self.by_id(kept.dir)?.removal(kept.path)));
        Some((topic, removals.collect()))
    }

    /// True while there are deleted topics or segments whose files have to be removed at some time.
    pub(crate) fn has_deleted_files(&self) -> bool {
        !self.trash.lock().topics.is_empty()
            || self.has_replaced()
            || self.online().any(|dir| dir.has_retired_segments())
    }

    /// Remembers that the node has no directory of these topics under the name of a partition any more.
    pub(crate) fn note_deleted(&self, topics: impl Iterator<Item = TopicId>) {
        let done = &mut self.trash.change().done;
        let next = done.values().max().map_or(0, |last| last + 1);
        done.extend(topics.zip(next..));
        let last = done.values().max().copied().unwrap_or(0);
        done.retain(|_, number| last - *number < DONE_MAX);
    }

    pub(crate) fn has_deleted(&self, topic: TopicId) -> bool {
        self.trash.lock().done.contains_key(&topic)
    }

    pub(crate) fn is_trash_unsaved(&self) -> bool {
        self.trash.is_dirty()
    }

    /// Makes the new names of deleted partitions durable, and then the list of them. Waits for the devices.
    pub(crate) fn save_trash(&self) -> Result<(), DiskError> {
        let saved = self.trash.save(&**self.first().disk(), || {
            // A failure fences the directory.
            self.online().for_each(|dir| _ = dir.fence_on_error(dir.disk().sync_dir("")));
        });
        self.first().fence_on_error(saved)
    }
}

impl Entry {
    fn of(Deletion { topic: DeletedTopic { topic, configs }, at, expires }: &Deletion) -> Self {
        let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect();
        let partitions = topic.partitions.iter().map(|state| RetainedPartition {
            replicas: ids(&state
                .replicas
                .iter()
                .copied()
                .filter(|id| !state.adding.contains(id))
                .collect::<Vec<_>>()),
            complete: ids(&[&state.isr[..], &state.elr].concat()),
            leader_epoch: state.leader_epoch.0,
            ..RetainedPartition::default()
        });
        let configs = configs.iter().map(|(name, value)| RetainedConfig {
            name: name.as_str().into(),
            value: value.as_str().into(),
            ..RetainedConfig::default()
        });
        let topic = RetainedTopic {
            name: topic.name.as_ref().into(),
            topic_id: topic.id.0,
            deleted_at_ms: at.0,
            expires_at_ms: expires.0,
            implicit_factor: topic.factor_source.is_implicit(),
            configs: configs.collect(),
            partitions: partitions.collect(),
            ..RetainedTopic::default()
        };
        Self { topic, kept: BTreeMap::new(), claims: 0 }
    }

    fn remove(&mut self, index: PartitionIndex) {
        self.kept.remove(&index);
        let partition = usize::try_from(index.0).ok().and_then(|at| self.topic.partitions.get_mut(at));
        partition.into_iter().for_each(|partition| partition.end_offset = -1);
    }
}

impl Stored for Trash {
    const FILE: &'static str = "deleted-topics";
    const MAGIC: [u8; 4] = *b"OTDT";

    fn encode(&self, w: &mut Writer) {
        w.array(true, &Vec::from_iter(&self.done), |w, (topic, number)| {
            w.uuid(topic.0);
            w.uvarlong(**number);
        });
        w.array(true, &Vec::from_iter(self.topics.values()), |w, entry| {
            entry.topic.encode(w, 0);
            w.array(true, &Vec::from_iter(&entry.kept), |w, (index, Kept { dir, path, point })| {
                w.i32(index.0);
                w.uuid(*dir);
                w.string(true, &path.as_str().into());
                [point.start.0, point.end.0, point.indexed.base].into_iter().for_each(|offset| w.i64(offset));
                [point.indexed.offsets, point.indexed.times].into_iter().for_each(|count| w.uvarint(count));
                w.bool(point.no_producers);
            });
        });
    }

    fn decode(r: &mut Reader) -> Result<Self, DecodeError> {
        let kept = |r: &mut Reader| {
            let (index, dir, path) = (PartitionIndex(r.i32()?), r.uuid()?, r.string(true)?.to_string());
            let (start, end) = (EndOffset(r.i64()?), EndOffset(r.i64()?));
            let indexed = Indexed { base: r.i64()?, offsets: r.uvarint()?, times: r.uvarint()? };
            Ok((
                index,
                Kept {
                    dir,
                    path,
                    point: FlushPoint {
                        end,
                        start,
                        indexed,
                        no_producers: r.bool()?,
                        ..FlushPoint::default()
                    },
                },
            ))
        };
        let entry = |r: &mut Reader| {
            let (topic, kept) = (RetainedTopic::decode(r, 0)?, BTreeMap::from_iter(r.array(true, 1, kept)?));
            Ok((TopicId(topic.topic_id), Entry { topic, kept, claims: 0 }))
        };
        let done = r.array(true, 1, |r| Ok((TopicId(r.uuid()?), r.uvarlong()?)))?;
        Ok(Self { done: BTreeMap::from_iter(done), topics: BTreeMap::from_iter(r.array(true, 1, entry)?) })
    }
}
