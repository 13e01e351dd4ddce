//! The former files of replicas that are being copied again. They may have batches that are damaged on the leader.

use super::{Directories, Key};
use base::TopicId;
use seglog::PartitionName;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::disk::DiskError;
use std::sync::{Arc, MutexGuard, PoisonError};

impl Directories {
    fn replaced(&self) -> MutexGuard<'_, Vec<(Key, RemoveDirJob)>> {
        self.replaced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Frees the name of a damaged replica. If its earlier files are still kept, these are a partial copy, and the job removes them.
    pub(crate) fn replace(
        &self,
        (dir, name, topic): (&Arc<LogDir>, &PartitionName, TopicId),
    ) -> Result<Option<RemoveDirJob>, DiskError> {
        let key = (topic, name.partition());
        if self.replaced().iter().any(|(kept, _)| *kept == key) {
            return dir.delete_partition(name, topic).map(Some);
        }
        let removal = dir.replace_partition(name, topic)?;
        self.replaced().push((key, removal));
        Ok(None)
    }

    /// Finds those that an earlier process has kept. Waits for the devices.
    pub(super) fn find_replaced(&self) {
        // Unlisted ones stay until the next start.
        let found = self.online().flat_map(|dir| dir.replaced_partitions().unwrap_or_default());
        self.replaced().extend(found.map(|(key, removal)| ((key.topic, key.partition), removal)));
    }

    pub(super) fn has_replaced(&self) -> bool {
        !self.replaced().is_empty()
    }

    /// Gives some of them up.
    pub(crate) fn take_replaced(&self, is_due: impl Fn(Key, &LogDir) -> bool) -> Vec<(Key, RemoveDirJob)> {
        self.replaced().extract_if(.., |(key, removal)| is_due(*key, removal.dir())).collect()
    }
}
