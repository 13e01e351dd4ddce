//! The files of former replicas of tiered partitions, on their way from a disk task to the storage owner.

use super::{Directories, Key};
use base::TopicId;
use seglog::dir::{LogDir, PartitionKey, RemoveDirJob};
use seglog::disk::DiskError;
use seglog::{Log, PartitionName};
use std::sync::{Arc, MutexGuard, PoisonError};

impl Directories {
    /// Those whose check has not begun.
    pub(crate) fn retained(&self) -> MutexGuard<'_, Vec<(Key, RemoveDirJob)>> {
        self.retained.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Frees the name of a replica, and keeps its files.
    pub(crate) fn retain(
        &self,
        (dir, name, topic): (&Arc<LogDir>, &PartitionName, TopicId),
    ) -> Result<(), DiskError> {
        let removal = dir.retain_partition(name, topic)?;
        self.retained().push(((topic, name.partition()), removal));
        Ok(())
    }

    /// The same, and gives the replica an empty directory. Can be repeated after an error. Waits for the device.
    pub(crate) fn start_over(
        &self,
        place @ (dir, name, topic): (&Arc<LogDir>, &PartitionName, TopicId),
    ) -> Result<(), DiskError> {
        let path = name.to_string();
        // With its flush point, a partition without segments would count as corrupt after a crash.
        dir.take_over(PartitionKey { topic, partition: name.partition() }, None)?;
        if Log::topic_of(dir, name).is_ok_and(|found| found.is_some()) {
            self.retain(place)?;
        }
        if !dir.has_dir(&path)? {
            dir.disk().create_dir(&path)?;
        }
        dir.restore_partition(&path, (name, topic), None)
    }

    /// Finds those that an earlier process has kept. Waits for the devices.
    pub(super) fn find_retained(&self) {
        // Unlisted ones stay until the next start.
        let found = self.online().flat_map(|dir| dir.retained_partitions().unwrap_or_default());
        self.retained().extend(found.map(|(key, removal)| ((key.topic, key.partition), removal)));
    }
}
