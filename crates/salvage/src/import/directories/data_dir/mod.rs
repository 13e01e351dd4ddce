//! What the directory around partitions adds to them: its lock, their offsets, and on an Ottla node their metadata.

mod metadata;
mod run;

use crate::import::directories::replica::Replica;
use crate::import::directories::text::{normalized, read_text};
use backup::{BackupError, Outcome, at, name_of};
use base::BrokerId;
use broker::stopped::Voters;
use broker::{StoppedCatalog, StoppedMetadata};
use cluster::Image;
pub(crate) use metadata::TierState;
pub(crate) use run::Run;
use rustix::fs::{FlockOperation, fcntl_lock, flock};
use seglog::dir::PartitionKey;
use seglog::disk::RealDisk;
use seglog::stopped::{StoppedDir, StoppedError};
use seglog::text::{Offsets, decode_clean_shutdown, decode_offsets};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What would show that a replica has won an election without writing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Witness {
    #[default]
    None,
    /// Kafka's leaders record their epoch at once. A move between log directories drops that entry.
    LeaderEpochs,
    /// Those of its own Ottla node.
    Metadata,
}

/// A directory with partitions. It need not be a broker's.
#[derive(Debug)]
pub(crate) struct DataDir {
    /// `None` unless it is an Ottla node's.
    own: Option<StoppedDir>,
    image: Option<Image>,
    /// The log directory of each replica of its node.
    homes: Option<Arc<StoppedCatalog>>,
    /// The rank of its quorum, and the term and the index of its last entry. `None` without metadata of its own.
    pub(crate) metadata_position: Option<(i64, u64, u64)>,
    /// `None` without Kafka's checkpoint.
    starts: Option<Offsets>,
    /// Its broker has shut down cleanly.
    is_clean: bool,
    /// The broker epoch of that shutdown.
    closed_in: Option<i64>,
    pub(crate) run: Run,
    /// It was named itself, and not only some of its partitions.
    pub(crate) is_whole: bool,
    voters: Voters,
    flushed: Offsets,
    committed: Offsets,
    cleaned: Offsets,
    _lock: Option<File>,
}

/// What is known about the offsets of a replica.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bounds {
    /// The records before it are deleted.
    pub(crate) start: i64,
    /// Whether a checkpoint has `start`, or would have it after DeleteRecords.
    pub(crate) is_start_known: bool,
    /// Whether that checkpoint has every deletion. Kafka writes it once a minute, and at a clean shutdown.
    pub(crate) is_start_current: bool,
    /// Whether a segment has to hold `start`. Kafka does not record the deletion of whole segments.
    pub(crate) is_start_exact: bool,
    /// Kafka's checkpoint has `start`, as it does only within the first segment or for a tiered topic.
    pub(crate) has_start_entry: bool,
    /// The records before it were deleted when tiering was disabled.
    pub(crate) disabled_to: i64,
    /// The records before it were on the disk.
    pub(crate) flushed: i64,
    /// The log ended there at a clean shutdown.
    pub(crate) is_closed: bool,
    /// The records before it were committed.
    pub(crate) committed: Option<i64>,
    /// Kafka's cleaner may have left gaps between the segments before it.
    pub(crate) cleaned: i64,
    /// The partition's leader epoch according to the replica's node, if the replica could lead in it.
    pub(crate) in_sync_epoch: Option<i32>,
}

impl DataDir {
    pub(crate) fn open(path: &Path) -> Outcome<Self> {
        let lock = lock(path)?;
        let failed =
            |error: &dyn std::fmt::Display| BackupError::Refused(format!("{}: {error}", path.display()));
        let own = match StoppedDir::open_unlocked(Arc::new(
            RealDisk::open_root(path).map_err(|error| failed(&error))?,
        )) {
            Err(StoppedError::Foreign) => None,
            opened => Some(opened.map_err(|error| failed(&error))?),
        };
        // An import is also the way out of a directory whose metadata is damaged.
        let metadata = own.as_ref().and_then(|own| StoppedMetadata::read(own).ok());
        let metadata = metadata.filter(|metadata| metadata.log.losses.is_empty());
        let starts = path.join("log-start-offset-checkpoint");
        let marker = std::fs::read(path.join(seglog::CLEAN_SHUTDOWN_FILE)).ok();
        Ok(Self {
            voters: metadata.as_ref().map(StoppedMetadata::voters).unwrap_or_default(),
            metadata_position: metadata.as_ref().map(|it| (0, it.position.term, it.position.index)),
            homes: metadata
                .as_ref()
                .and_then(|_| StoppedCatalog::read(own.as_ref()?.disk()).ok())
                .map(Arc::new),
            image: metadata.map(|metadata| metadata.image),
            own,
            starts: starts.exists().then(|| checkpoint(&starts)).transpose()?,
            is_clean: marker.is_some(),
            closed_in: marker.and_then(|text| decode_clean_shutdown(&normalized(&text)?)),
            run: Run::default(),
            is_whole: false,
            flushed: checkpoint(&path.join("recovery-point-offset-checkpoint"))?,
            committed: checkpoint(&path.join("replication-offset-checkpoint"))?,
            cleaned: checkpoint(&path.join("cleaner-offset-checkpoint"))?,
            _lock: lock,
        })
    }

    /// Terms order the metadata of one quorum only. A recovery begins another quorum, whose producer ids skip ahead.
    pub(crate) fn rank_quorums(all: &mut BTreeMap<PathBuf, Self>) {
        let mut ranks = BTreeMap::new();
        for image in all.values().filter_map(|dir| dir.image.as_ref()) {
            let rank = ranks.entry(image.cluster_id).or_default();
            *rank = image.next_producer_id.0.max(*rank);
        }
        for dir in all.values_mut() {
            if let Some((image, (rank, ..))) = dir.image.as_ref().zip(dir.metadata_position.as_mut()) {
                *rank = ranks[&image.cluster_id];
            }
        }
    }

    /// Only one log directory of a node has the metadata. The others get its copy, or else the latest of their cluster.
    pub(crate) fn share_metadata(all: &mut BTreeMap<PathBuf, Self>) {
        let source = |dir: &Self| {
            let of_cluster =
                all.values().filter(|it| it.metadata_position.is_some() && it.is_of_cluster_of(dir));
            let latest = of_cluster.max_by_key(|it| (it.node() == dir.node(), it.metadata_position))?;
            Some((latest.image.clone(), latest.homes.clone().filter(|_| latest.node() == dir.node())))
        };
        let sources = Vec::from_iter(all.values().map(source));
        for (dir, source) in all.values_mut().zip(sources).filter(|(dir, _)| dir.image.is_none()) {
            (dir.image, dir.homes) = source.unwrap_or_default();
        }
    }

    /// Whether these are the directories of most voters of its quorum.
    pub(crate) fn has_majority<'a>(&self, dirs: impl Iterator<Item = &'a Self>) -> bool {
        self.voters.is_majority(dirs.filter_map(|dir| Some(dir.own.as_ref()?.identity().directory_id)))
    }

    /// Whether the metadata that it has borrowed are from a later run of its broker, and so say nothing about its replicas.
    fn is_older_than_metadata(&self) -> bool {
        self.run == Run::Earlier && self.metadata_position.is_none()
    }

    /// An import reads segments and changes nothing, so it cannot use what only the journal has.
    pub(crate) fn require_replayed(&self, replica: &Replica) -> Outcome {
        let own = self.own.as_ref().filter(|_| replica.name.to_string() == name_of(&replica.path));
        let root = replica.path.parent().unwrap_or(&replica.path).display();
        match own.map(|own| own.awaits_replay(&replica.name)) {
            None | Some(Ok(false)) => Ok(()),
            Some(Ok(true)) => Err(BackupError::Refused(format!(
                "the latest records of {} are only in the journal of {root}, as after a power failure: run `ottla storage repair` on that \
                 directory or on a copy of it, and import that",
                replica.name
            ))),
            Some(Err(error)) => Err(BackupError::Refused(format!("{root}: {error}"))),
        }
    }

    pub(crate) fn bounds(&self, replica: &Replica) -> Bounds {
        // The checkpoints of a directory that was set aside are those of its successor.
        let is_current = replica.name.to_string() == name_of(&replica.path);
        let offset = |all: &Offsets| all.get(&replica.name).filter(|_| is_current).map(|offset| offset.0);
        if let Some(own) = &self.own {
            let key =
                replica.topic_id.map(|topic| PartitionKey { topic, partition: replica.name.partition() });
            let durable = key.map_or(0..0, |key| own.durable(key));
            let floor =
                key.zip(self.image.as_ref()).map(|(key, it)| it.tiers.floor(key.topic, key.partition));
            return Bounds {
                start: durable.start,
                disabled_to: floor.unwrap_or_default().0,
                is_start_known: durable.end > 0,
                is_start_current: durable.end > 0,
                is_start_exact: durable.end > 0,
                flushed: durable.end,
                is_closed: self.is_clean && offset(&self.flushed) == Some(durable.end),
                // Only a clean shutdown writes it.
                committed: offset(&self.committed).filter(|_| self.is_clean),
                in_sync_epoch: self.in_sync_epoch(self, replica).filter(|_| !self.is_older_than_metadata()),
                ..Bounds::default()
            };
        }
        let [flushed, cleaned] = [&self.flushed, &self.cleaned].map(|all| offset(all).unwrap_or(0));
        let (start, is_start_known) =
            (self.starts.as_ref().and_then(offset), self.starts.is_some() && is_current);
        Bounds {
            start: start.unwrap_or(0),
            is_start_known,
            is_start_current: is_start_known && self.is_clean,
            has_start_entry: start.is_some(),
            is_start_exact: false,
            disabled_to: 0,
            flushed,
            is_closed: self.is_clean && offset(&self.flushed).is_some(),
            committed: offset(&self.committed),
            cleaned,
            in_sync_epoch: None,
        }
    }

    /// `None` unless it is an Ottla node's.
    pub(crate) fn node(&self) -> Option<BrokerId> {
        Some(BrokerId(self.own.as_ref()?.identity().node_id))
    }

    pub(crate) fn is_of_cluster_of(&self, other: &Self) -> bool {
        let both = self.own.as_ref().zip(other.own.as_ref());
        both.is_some_and(|(one, other)| one.identity().cluster_id == other.identity().cluster_id)
    }

    /// That of a replica in it. `all` may have the other log directories of its node.
    pub(crate) fn witness(&self, replica: &Replica, all: &BTreeMap<PathBuf, Self>) -> Witness {
        let is_own = |it: &&Self| {
            it.metadata_position.is_some() && it.is_of_cluster_of(self) && it.node() == self.node()
        };
        let has_topic = |it: &Self| replica.topic_id.is_some_and(|id| it.has_topic(id));
        if !self.is_older_than_metadata() && all.values().filter(is_own).any(has_topic) {
            Witness::Metadata
        } else if self.own.is_none() && self.starts.is_some() {
            Witness::LeaderEpochs
        } else {
            Witness::None
        }
    }
}

/// Takes the locks of Ottla and of Kafka in shared mode, which works on a read-only file system and creates no file.
fn lock(directory: &Path) -> Outcome<Option<File>> {
    let path = directory.join(".lock");
    let file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(at(&path))?,
    };
    match flock(&file, FlockOperation::NonBlockingLockShared)
        .and_then(|()| fcntl_lock(&file, FlockOperation::NonBlockingLockShared))
    {
        Ok(()) => Ok(Some(file)),
        Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => Err(BackupError::Refused(format!(
            "{} is in use: stop its broker first. A directory that the broker does not use can be copied elsewhere instead",
            directory.display()
        ))),
        Err(errno) => Err(at(&path)(errno.into())),
    }
}

fn checkpoint(path: &Path) -> Outcome<Offsets> {
    read_text(path, decode_offsets).map(Option::unwrap_or_default)
}
