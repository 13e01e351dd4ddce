//! Partition directories: they are found at startup, renamed when deleted, and removed later.

use super::{FlushPoint, LogDir, PartitionKey};
use crate::disk::{Disk, DiskError, DiskErrorKind};
use crate::durable::{read_small, remove_if_there, sync_parent, write_small};
use crate::names::{PARTITION_METADATA, PartitionName};
use crate::text;
use base::TopicId;
use std::sync::Arc;

pub(super) const RETAINED: &str = "-retained";
/// What the name of a deleted partition's directory ends with, as Kafka has it.
const DELETED: &str = "-delete";

/// The same for the copy of a partition that moves here from another log directory.
pub(crate) const FUTURE: &str = "-future";

/// The same for a damaged replica that is being copied again.
const REPLACED: &str = "-replaced";

/// What the name of a directory that was set aside ends with, as Kafka has it.
const STRAY: &str = "-stray";
/// Most bytes that a file's name may have.
const NAME_BYTES_MAX: usize = 255;
/// How many directories of one partition and topic may lie about.
const TRIES_MAX: u32 = 100;

/// Removes a directory of a deleted partition.
#[derive(Debug)]
pub struct RemoveDirJob {
    dir: Arc<LogDir>,
    path: String,
    sets_aside: bool,
}

/// Runs a write in a partition's directory, which is created again if another program has removed it. To stop the node instead
/// would lose the open segments before they are written back.
pub(super) fn in_partition<T>(
    disk: &dyn Disk,
    dir: &str,
    mut write: impl FnMut() -> Result<T, DiskError>,
) -> Result<T, DiskError> {
    match write() {
        Err(error) if error.kind == DiskErrorKind::NotFound => {
            // Another thread may have created it.
            let _reported_by_the_write = disk.create_dir(dir);
            write()
        }
        outcome => outcome,
    }
}

impl LogDir {
    /// [`in_partition`] on this directory's disk.
    pub(crate) fn in_partition<T>(
        &self,
        dir: &str,
        write: impl FnMut() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        in_partition(&*self.disk, dir, write)
    }

    /// The partitions that have a directory here.
    ///
    /// # Errors
    /// As the disk.
    pub fn partitions(&self) -> Result<Vec<PartitionName>, DiskError> {
        let dirs = self.disk.list("")?.into_iter().filter(|entry| entry.is_dir);
        Ok(dirs.filter_map(|entry| PartitionName::parse(&entry.name)).collect())
    }

    /// Takes a partition away: its name is free again at once, though not durably before the job has run; its
    /// files go with the job. The partition's log must have been [abandoned](crate::Log::abandon), if it was open.
    ///
    /// # Errors
    /// As the disk.
    pub fn delete_partition(
        self: &Arc<Self>,
        name: &PartitionName,
        topic: TopicId,
    ) -> Result<RemoveDirJob, DiskError> {
        self.take_away(name, topic, DELETED)
    }

    /// The same for files that a start must not remove.
    ///
    /// # Errors
    /// As the disk.
    pub fn replace_partition(
        self: &Arc<Self>,
        name: &PartitionName,
        topic: TopicId,
    ) -> Result<RemoveDirJob, DiskError> {
        self.take_away(name, topic, REPLACED)
    }

    /// The directories that [`LogDir::replace_partition`] has left.
    ///
    /// # Errors
    /// As the disk.
    pub fn replaced_partitions(self: &Arc<Self>) -> Result<Vec<(PartitionKey, RemoveDirJob)>, DiskError> {
        self.marked_partitions(REPLACED)
    }

    pub(super) fn marked_partitions(
        self: &Arc<Self>,
        ending: &str,
    ) -> Result<Vec<(PartitionKey, RemoveDirJob)>, DiskError> {
        let key_of = |path: &str| {
            parse_marked(path, ending)
                .map(|(name, topic)| PartitionKey { topic, partition: name.partition() })
        };
        let dirs = self.disk.list("")?.into_iter().filter(|entry| entry.is_dir);
        Ok(dirs.filter_map(|entry| Some((key_of(&entry.name)?, self.removal(entry.name)))).collect())
    }

    pub(super) fn take_away(
        self: &Arc<Self>,
        name: &PartitionName,
        topic: TopicId,
        ending: &str,
    ) -> Result<RemoveDirJob, DiskError> {
        let path = self.rename_free(&name.to_string(), topic, ending)?;
        self.forget_point(PartitionKey { topic, partition: name.partition() });
        Ok(self.removal(path))
    }

    /// Drops the flush point of a partition that has left this directory.
    pub fn forget_point(&self, key: PartitionKey) {
        self.points().forget(key);
    }

    /// Whether a directory of this name exists.
    ///
    /// # Errors
    /// As the disk.
    pub fn has_dir(&self, path: &str) -> Result<bool, DiskError> {
        match self.disk.list(path) {
            Err(error) if error.kind == DiskErrorKind::NotFound => Ok(false),
            listed => listed.map(|_| true),
        }
    }

    /// The job that removes a directory with the name of a deleted partition or of a copy.
    #[must_use]
    pub fn removal(self: &Arc<Self>, path: String) -> RemoveDirJob {
        RemoveDirJob { dir: Arc::clone(self), path, sets_aside: false }
    }

    /// Makes the directory of a deleted partition that of a partition of another topic. Can be repeated after a crash. Waits for the
    /// device.
    ///
    /// # Errors
    /// As the disk.
    pub fn restore_partition(
        &self,
        path: &str,
        (name, topic): (&PartitionName, TopicId),
        point: Option<FlushPoint>,
    ) -> Result<(), DiskError> {
        let identity = text::encode_partition_metadata(topic);
        let restore = || {
            self.take_over(PartitionKey { topic, partition: name.partition() }, point)?;
            write_small(&*self.disk, &format!("{path}/{PARTITION_METADATA}"), identity.as_bytes())?;
            if path != name.to_string() {
                self.disk.rename(path, &name.to_string())?;
            }
            self.disk.sync_dir("")
        };
        self.fence_on_error(restore())
    }

    /// Durably gives a partition the flush point that its files had elsewhere. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn take_over(&self, key: PartitionKey, point: Option<FlushPoint>) -> Result<(), DiskError> {
        self.lower_point(key, point.unwrap_or_default()).map(drop)
    }

    /// The directories of deleted partitions, and the copies of moves that were interrupted.
    ///
    /// # Errors
    /// As the disk.
    pub fn deleted_partitions(self: &Arc<Self>) -> Result<Vec<RemoveDirJob>, DiskError> {
        let dirs = self.disk.list("")?.into_iter();
        let deleted = dirs
            .filter(|entry| entry.is_dir && [DELETED, FUTURE].iter().any(|end| entry.name.ends_with(end)));
        Ok(deleted.map(|entry| self.removal(entry.name)).collect())
    }

    /// Renames a directory without a known topic, for the operator to inspect (rule B11). Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn set_aside(&self, name: &str, topic: TopicId) -> Result<(), DiskError> {
        self.rename_free(name, topic, STRAY)?;
        let synced = self.disk.sync_dir("");
        self.fence_on_error(synced)
    }

    /// Renames a directory to the first free name of its kind. A directory of the same topic may still have the first
    /// one, because a deleted partition reappears when its creation is replayed.
    fn rename_free(&self, name: &str, topic: TopicId, ending: &str) -> Result<String, DiskError> {
        if let Some(name) = PartitionName::parse(name) {
            // The journal names a segment by its path.
            let key = PartitionKey { topic, partition: name.partition() };
            self.points().outdate(key);
            self.drain_journal_of(key)?;
        }
        self.rename_marked(name, (name, topic), ending)
    }

    fn rename_marked(
        &self,
        path: &str,
        (name, topic): (&str, TopicId),
        ending: &str,
    ) -> Result<String, DiskError> {
        let mut number = 0;
        loop {
            let target = marked_name(name, topic, &format!("{number}{ending}"));
            match self.disk.rename(path, &target) {
                Err(error) if error.kind == DiskErrorKind::AlreadyExists && number < TRIES_MAX => number += 1,
                result => return result.map(|()| target),
            }
        }
    }
}

/// The name of a partition's directory with the id of its topic and an ending.
pub(crate) fn marked_name(name: &str, topic: TopicId, ending: &str) -> String {
    // A name that is too long loses the end of the topic's name: its number tells the partitions apart.
    let (stem, partition) = name.split_at(name.rfind('-').unwrap_or(name.len()));
    let ending = format!("{partition}.{}.{ending}", hex::encode(topic.0.0));
    format!("{}{ending}", &stem[..stem.floor_char_boundary(NAME_BYTES_MAX.saturating_sub(ending.len()))])
}

/// The partition of a retained directory. A long topic name is cut short.
#[must_use]
pub fn parse_retained(name: &str) -> Option<PartitionName> {
    parse_marked(name, RETAINED).map(|(partition, _)| partition)
}

fn parse_marked(path: &str, ending: &str) -> Option<(PartitionName, TopicId)> {
    let mut parts = path.strip_suffix(ending)?.rsplitn(3, '.').skip(1);
    let topic = TopicId(base::Uuid(hex::decode(parts.next()?).ok()?.try_into().ok()?));
    Some((PartitionName::parse(parts.next()?)?, topic))
}

impl RemoveDirJob {
    /// Leaves the former files of a replaced replica to the operator, under a name that no start removes.
    #[must_use]
    pub fn set_aside_instead(self) -> Self {
        Self { sets_aside: true, ..self }
    }

    /// The name of the directory.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The log directory that it is in.
    #[must_use]
    pub const fn dir(&self) -> &Arc<LogDir> {
        &self.dir
    }

    /// Removes the files and the directory, once its new name is durable. Waits for the device.
    ///
    /// # Errors
    /// As the disk. What stays is found by [`LogDir::deleted_partitions`].
    pub fn run(&self) -> Result<(), DiskError> {
        if let Some((name, topic)) = parse_marked(&self.path, REPLACED).filter(|_| self.sets_aside) {
            if self.dir.has_dir(&self.path)? {
                self.dir.rename_marked(&self.path, (&name.to_string(), topic), STRAY)?;
            }
            return self.dir.fence_on_error(self.dir.disk.sync_dir(""));
        }
        // Otherwise the old name might reappear after a crash, with some of the files missing.
        let synced = sync_parent(&*self.dir.disk, &self.path);
        self.dir.fence_on_error(synced)?;
        let disk = &*self.dir.disk;
        let entries = match disk.list(&self.path) {
            Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(()),
            other => other?,
        };
        for entry in entries {
            remove_if_there(disk, &format!("{}/{}", self.path, entry.name))?;
        }
        match disk.remove_dir(&self.path) {
            // Another job was at it, too.
            Err(error) if error.kind == DiskErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// The topic of the partition in `dir`, if that can be read.
pub(crate) fn topic_in(disk: &dyn Disk, dir: &str) -> Result<Option<TopicId>, DiskError> {
    let identity = read_small(disk, &format!("{dir}/{PARTITION_METADATA}"))?;
    Ok(identity.and_then(|text| text::decode_partition_metadata(&text)))
}
