//! Finds the log directory of a replica, and chooses one for a new replica.

use super::{Directories, Key};
use base::{TopicId, Uuid};
use seglog::dir::{LogDir, PartitionKey};
use seglog::{Log, OpenLogError, PartitionName};
use std::sync::Arc;

/// Where a replica is.
#[derive(Debug)]
pub(crate) enum Found<'a> {
    /// Its files are in this directory.
    In(&'a Arc<LogDir>),
    /// They should be. Opening it shows whether any records are missing.
    Expected(&'a Arc<LogDir>),
    /// Its directory is no longer among those of the node. Another one may have files of it, of an unknown age.
    Lost(Option<&'a Arc<LogDir>>),
    /// The node has not had it.
    New,
}

/// Places the new replicas of one job.
#[derive(Debug)]
pub(crate) struct Placer<'a> {
    directories: &'a Directories,
    /// The directories that take new replicas, with their free bytes and their replicas.
    candidates: Vec<(Uuid, u64, u64)>,
    /// Those that take only replicas which are copied again after the loss of their disk.
    mount_points: Vec<Uuid>,
}

impl Directories {
    /// False for a node that has only ever had one directory.
    pub(crate) fn has_catalog(&self) -> bool {
        self.are_several() || !self.catalog.lock().homes.is_empty()
    }

    /// Looks for a replica, also where an operator may have moved it by hand. Waits for the devices.
    pub(crate) fn find(&self, key: Key, name: &PartitionName) -> Result<Found<'_>, OpenLogError> {
        let listed = self.catalog.lock().homes.get(&key).copied();
        let home = listed.map_or(Some(self.first()), |id| self.by_id(id));
        let mut found = None;
        for dir in home.into_iter().chain(self.online()) {
            let topic = Log::topic_of(dir, name).inspect_err(|error| {
                if let OpenLogError::Disk(error) = error {
                    self.fail_on(dir, error);
                }
            });
            if topic? == Some(key.0) {
                found = Some(dir);
                break;
            }
        }
        let partition = PartitionKey { topic: key.0, partition: key.1 };
        let Some(home) = home else { return Ok(Found::Lost(found)) };
        let point = home.flush_point(partition, name);
        let Some(dir) = found else {
            return Ok(if listed.is_some() || point.is_some() { Found::Expected(home) } else { Found::New });
        };
        // The flush point reveals files that are older than the replica was.
        // One that `dir` has left from an earlier stay may be higher, if the log was truncated since.
        let has_moved = listed.is_some() && point.is_some() && !Arc::ptr_eq(dir, home);
        if has_moved || point.map(|point| point.end) > dir.flush_point(partition, name).map(|point| point.end)
        {
            dir.take_over(partition, point)?;
            home.forget_point(partition);
        }
        Ok(Found::In(dir))
    }

    /// Gives a restored topic the directory of the deleted one, on a node that has missed the deletion. Waits for the devices.
    pub(crate) fn restore_in_place(
        &self,
        deleted: TopicId,
        (name, topic): (&PartitionName, TopicId),
    ) -> Result<Found<'_>, OpenLogError> {
        let (Found::In(dir) | Found::Lost(Some(dir))) = self.find((deleted, name.partition()), name)? else {
            return Ok(Found::New);
        };
        let point = dir.flush_point(PartitionKey { topic: deleted, partition: name.partition() }, name);
        dir.restore_partition(&name.to_string(), (name, topic), point)?;
        Ok(Found::In(dir))
    }

    /// Notes where a replica is. [`Directories::save_catalog`] has to follow before it is opened.
    pub(crate) fn assign(&self, key: Key, dir: &Arc<LogDir>) {
        let id = self.describe(dir).0;
        if self.has_catalog() && self.catalog.lock().homes.get(&key) != Some(&id) {
            self.catalog.change().homes.insert(key, id);
        }
    }

    /// `allowed` has the ids of the directories that take new replicas.
    pub(crate) fn placer(&self, allowed: &[Uuid]) -> Placer<'_> {
        let candidate = |id: &Uuid| {
            let free = self.by_id(*id)?.disk().space().ok()?.free;
            Some((*id, free, self.catalog.lock().homes.values().filter(|home| *home == id).count() as u64))
        };
        let candidates = allowed.iter().filter(|_| self.are_several()).filter_map(candidate).collect();
        let mount_points = allowed.iter().copied().filter(|id| self.is_mount_point(*id)).collect();
        Placer { directories: self, candidates, mount_points }
    }
}

impl<'a> Placer<'a> {
    /// The directory that was requested for a replica, or else the one with the most free bytes per replica.
    pub(crate) fn place(&mut self, key: Key) -> &'a Arc<LogDir> {
        let directories = self.directories;
        let requested = directories.target(key);
        let rank = |(id, free, replicas): &&mut (Uuid, u64, u64)| {
            (Some(*id) != requested, u64::MAX - free / (replicas + 1))
        };
        let is_lost = directories.is_lost(key);
        let takes = |(id, ..): &&mut (Uuid, u64, u64)| is_lost || !self.mount_points.contains(id);
        let Some((id, _, replicas)) = self.candidates.iter_mut().filter(takes).min_by_key(rank) else {
            return directories.first();
        };
        *replicas += 1;
        directories.by_id(*id).unwrap_or_else(|| directories.first())
    }
}
