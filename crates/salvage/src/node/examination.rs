//! Reads a whole data directory.

use super::StoppedNode;
use base::{BrokerId, PartitionIndex};
use broker::{StoppedCatalog, StoppedMetadata};
use seglog::LogDamage;
use seglog::dir::{JournalFault, PartitionKey};
use seglog::stopped::{Piece, Verified, is_backup_segment};
use server::ServerError;
use std::collections::BTreeSet;

const FROM_A_BACKUP: &str = "it has files of `ottla backup`, which a node cannot read: remove them, and use `ottla backup restore --topic`";
const OVERLAP: &str = "overlap, as when a directory is copied over an earlier copy. Copy it again into an empty folder, or move the files of the earlier copy away";

/// A replica whose log directory was not given.
#[derive(Debug)]
pub(super) struct Elsewhere {
    pub(super) name: String,
    pub(super) key: PartitionKey,
    /// Where the given directories have a copy of it, and with which offsets.
    pub(super) copy: Option<String>,
}

impl Elsewhere {
    pub(super) fn remedy(&self) -> String {
        let name = &self.name;
        match &self.copy {
            Some(copy) => format!(
                "its log directory is gone, but there is a copy in {copy}. If that is the latest one, repair with --last-replica {name}"
            ),
            None => format!(
                "none of these log directories has it. Add the one that does, after a comma. If that disk and all other replicas are lost for good, repair with --last-replica {name}"
            ),
        }
    }
}

/// What the log directories have.
#[derive(Debug)]
pub struct Examination {
    pub(super) node: BrokerId,
    pub(super) metadata: Result<StoppedMetadata, String>,
    /// The partitions, without the metadata log.
    pub(super) logs: Vec<Verified>,
    /// The number of the log directory of each.
    pub(super) places: Vec<usize>,
    /// The replicas in log directories that were not given.
    pub(super) elsewhere: Vec<Elsewhere>,
    /// Partitions that cannot be examined, with the cause and the remedy.
    pub(super) unusable: Vec<(String, String)>,
    /// The paths of damaged journals.
    pub(super) journals: Vec<String>,
}

/// How far an examination is.
#[derive(Clone, Copy, Debug)]
pub enum Progress {
    /// It begins the partition with the first number, of so many.
    Partition(usize, usize),
    /// It has read so many more bytes.
    Read(u64),
}

impl StoppedNode {
    /// Checks every batch, the ends of the logs, and the metadata.
    ///
    /// # Errors
    /// If the directory cannot be listed.
    pub fn examine(&self, mut progress: impl FnMut(Progress)) -> Result<Examination, ServerError> {
        let (dir, names) = (&self.dir, self.listing()?);
        let (node, metadata) =
            (BrokerId(dir.identity().node_id), StoppedMetadata::read(dir).map_err(|error| error.to_string()));
        metadata.iter().for_each(|metadata| self.note_cleanup_policies(metadata));
        let journals = self.dirs().filter(|(_, dir)| dir.is_journal_damaged());
        let mut found = Examination {
            journals: journals.map(|(path, _)| path.join("journal").display().to_string()).collect(),
            node,
            metadata,
            logs: Vec::new(),
            places: Vec::new(),
            elsewhere: Vec::new(),
            unusable: Vec::new(),
        };
        for (number, (at, name)) in (1..).zip(&names).filter(|(_, (_, name))| !StoppedMetadata::is_log(name))
        {
            progress(Progress::Partition(number, names.len()));
            let count = |piece: Piece<'_>| match piece {
                Piece::Batch(batch) => progress(Progress::Read(batch.header.total_bytes())),
                Piece::Loss(_) => {}
            };
            let (_, dir) = self.nth(*at);
            if dir
                .disk()
                .list(&name.to_string())
                .is_ok_and(|files| files.iter().any(|file| is_backup_segment(&file.name)))
            {
                found.unusable.push((name.to_string(), FROM_A_BACKUP.to_owned()));
                continue;
            }
            match dir.verify(name, count).and_then(|log| Ok((dir.overlapping(&log)?, log))) {
                Ok((Some([first, second]), _)) => {
                    found.unusable.push((name.to_string(), format!("{first} and {second} {OVERLAP}")));
                }
                Ok((None, mut log)) => {
                    log.losses.splice(..0, std::mem::take(&mut log.deleted_damage));
                    found.logs.push(log);
                    found.places.push(*at);
                }
                Err(error) => found.unusable.push((name.to_string(), error.to_string())),
            }
        }
        let catalog = StoppedCatalog::read(dir.disk())
            .map_err(|error| self.failure(format!("{error}: mount all disks, and delete it")))?;
        found.compare_with_metadata(
            self,
            &catalog,
            &names.iter().map(|(_, name)| name.to_string()).collect(),
        );
        Ok(found)
    }

    /// See [`seglog::stopped::StoppedDir::note_uncompacted`]. The policies are unknown if the metadata have lost entries, or
    /// lack the node's settings.
    pub(super) fn note_cleanup_policies(&self, metadata: &StoppedMetadata) {
        let (image, node) = (&metadata.image, BrokerId(self.dir.identity().node_id));
        let settings = image.broker(node).and_then(|broker| broker.settings.as_ref());
        let Some(settings) = settings.filter(|_| !metadata.has_lost_entries) else { return };
        let compacts = |name: &str| image.topic_config(name, node, settings.by_key()).cleanup.compact;
        let topics = image.topics().filter(|topic| !compacts(&topic.name)).map(|topic| topic.id).collect();
        self.dirs().for_each(|(_, dir)| dir.note_uncompacted(&topics));
    }
}

impl Examination {
    /// Finds the partitions with durable records whose directory is missing, or does not name their topic.
    fn compare_with_metadata(
        &mut self,
        node: &StoppedNode,
        catalog: &StoppedCatalog,
        present: &BTreeSet<String>,
    ) {
        let nameless: BTreeSet<_> =
            self.logs.iter().filter(|log| log.topic.is_none()).map(|log| log.name.to_string()).collect();
        for topic in self.metadata.iter().flat_map(|metadata| metadata.image.topics()) {
            for (index, _) in (0..).zip(&topic.partitions).filter(|(_, state)| state.is_on(self.node)) {
                let (key, name) = (
                    PartitionKey { topic: topic.id, partition: PartitionIndex(index) },
                    format!("{}-{index}", topic.name),
                );
                let home = catalog.home((key.topic, key.partition));
                let Some((_, dir)) =
                    node.dirs().find(|(_, dir)| home.is_none_or(|id| id == dir.identity().directory_id))
                else {
                    let mut logs = self.logs.iter().zip(&self.places);
                    let copy = logs.find(|(log, _)| {
                        log.topic == Some(topic.id) && log.name.partition() == key.partition
                    });
                    let copy = copy.map(|(log, at)| {
                        format!("{}, with the log end offset {}", node.nth(*at).0.display(), log.offsets.end)
                    });
                    self.elsewhere.push(Elsewhere { name, key, copy });
                    continue;
                };
                let durable = dir.durable(key);
                let cause = match (present.contains(&name), nameless.contains(&name)) {
                    (false, _) => format!(
                        "its directory is missing, with the offsets {} to {}: put a copy back, but only from an in-sync replica. If there is none, and no other replica, repair with --last-replica {name}",
                        durable.start,
                        durable.end - 1
                    ),
                    (true, true) => format!(
                        "partition.metadata is missing or damaged: write the lines `version: 0` and `topic_id: {}` into it",
                        topic.id
                    ),
                    (true, false) => continue,
                };
                self.unusable.extend((!durable.is_empty()).then_some((name, cause)));
            }
        }
    }

    fn all_logs(&self) -> impl Iterator<Item = &Verified> {
        self.metadata.iter().map(|metadata| &metadata.log).chain(&self.logs)
    }

    /// The number of partitions that were read.
    #[must_use]
    pub const fn partitions(&self) -> usize {
        self.logs.len()
    }

    /// The bytes of all whole batches.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.all_logs().map(|log| log.bytes).sum()
    }

    /// Where something is wrong, and what.
    #[must_use]
    pub fn damage(&self) -> Vec<(String, String)> {
        let unreadable = self.metadata.as_ref().err().map(|cause| ("the metadata".to_owned(), cause.clone()));
        let losses = self.metadata.iter().flat_map(|metadata| losses(&metadata.log));
        let files = self.metadata.iter().flat_map(|metadata| &metadata.damaged_files);
        let files = files.map(|file| ((*file).to_owned(), "it is damaged or missing".to_owned()));
        let elsewhere = self.elsewhere.iter().map(|replica| (replica.name.clone(), replica.remedy()));
        let journals = self.journals.iter().map(|path| (path.clone(), JournalFault::Damaged.to_string()));
        unreadable
            .into_iter()
            .chain(files)
            .chain(journals)
            .chain(losses)
            .chain(self.damaged_partitions())
            .chain(elsewhere)
            .collect()
    }

    /// How many partitions are only in directories that were not given.
    #[must_use]
    pub fn partitions_elsewhere(&self) -> usize {
        self.elsewhere.iter().filter(|replica| replica.copy.is_none()).count()
    }

    /// The partitions whose only replica was in a log directory that is not given.
    #[must_use]
    pub fn lost_with_their_disk(&self) -> Vec<String> {
        let is_alone = |PartitionKey { topic, partition }| {
            let state = self.metadata.as_ref().ok()?.image.topic_by_id(topic)?.partition(partition)?;
            Some(state.replicas.len() == 1)
        };
        self.elsewhere
            .iter()
            .filter(|lost| is_alone(lost.key) == Some(true))
            .map(|lost| lost.name.clone())
            .collect()
    }

    pub(super) fn damaged_partitions(&self) -> Vec<(String, String)> {
        self.logs.iter().flat_map(losses).chain(self.unusable.iter().cloned()).collect()
    }

    /// Whether the node has a replica of this name, with or without a directory.
    #[must_use]
    pub fn has(&self, partition: &str) -> bool {
        let others = self
            .unusable
            .iter()
            .map(|(name, _)| name)
            .chain(self.elsewhere.iter().map(|replica| &replica.name));
        self.all_logs().map(|log| log.name.to_string()).chain(others.cloned()).any(|name| name == partition)
    }
}

fn losses(log: &Verified) -> impl Iterator<Item = (String, String)> {
    let diverged = log.diverged.map(|offset| LogDamage::Diverged { offset }.to_string());
    log.losses.iter().map(ToString::to_string).chain(diverged).map(|what| (log.name.to_string(), what))
}
