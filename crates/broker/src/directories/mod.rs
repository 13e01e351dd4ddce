//! The log directories of a node. The first has the metadata, and the node ends if it fails. Any other goes offline alone.

mod catalog;
mod opening;
mod placing;
mod replaced;
mod retained;
mod saved;
mod trash;

pub(crate) use catalog::Key;
pub use catalog::StoppedCatalog;
pub use opening::{DirectoryError, DiskToOpen};
pub(crate) use placing::{Found, Placer};
pub(crate) use trash::Deletion;

use base::{EndOffset, Uuid};
use catalog::Catalog;
use cluster::load::Room;
use saved::Saved;
use seglog::dir::{LogDir, RemoveDirJob};
use seglog::disk::DiskError;
use std::sync::{Arc, Mutex, PoisonError};
use trash::Trash;

/// One of `log.dirs`.
#[derive(Debug)]
pub struct Directory {
    /// Its absolute path.
    pub path: String,
    /// Its id and its files, or why it could not be opened.
    opened: Result<(Uuid, Arc<LogDir>), String>,
    /// It was empty while replicas were on a missing disk, so it may be the mount point of that disk.
    may_be_unmounted: bool,
}

/// All of them, in the order of the setting.
#[derive(Debug)]
pub struct Directories {
    all: Vec<Directory>,
    catalog: Saved<Catalog>,
    trash: Saved<Trash>,
    replaced: Mutex<Vec<(Key, RemoveDirJob)>>,
    retained: Mutex<Vec<(Key, RemoveDirJob)>>,
    /// The replica that is being copied, the bytes of its copy, and the offset that this has reached.
    copying: Mutex<Option<(Key, u64, EndOffset)>>,
}

impl Directory {
    /// Why it is offline, if it is.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        match &self.opened {
            Ok((_, dir)) => dir.fenced().map(ToString::to_string),
            Err(why) => Some(why.clone()),
        }
    }

    /// The space of its file system; `None` if it is offline, or the system does not say. None of it is free beyond a quota.
    #[must_use]
    pub fn room(&self) -> Option<Room> {
        let (_, dir) = self.online()?;
        let space = dir.disk().space().ok()?;
        Some(Room { free: if dir.is_over_quota() { 0 } else { space.free }, total: space.total })
    }

    /// True if it has refused writes since the previous call, although it reports free space.
    pub fn look_for_quota(&self) -> bool {
        self.online().is_some_and(|(_, dir)| dir.look_for_quota())
    }

    /// Lets its rounds flush their files concurrently.
    pub fn use_threads(&self, threads: Arc<dyn seglog::dir::FlushThreads>) {
        if let Some((_, dir)) = self.opened() {
            dir.use_threads(threads);
        }
    }

    /// Its id and its files, unless it is offline.
    pub(crate) fn online(&self) -> Option<(Uuid, &Arc<LogDir>)> {
        self.opened().filter(|(_, dir)| dir.fenced().is_none())
    }

    /// The same, also if it has failed since.
    pub(crate) fn opened(&self) -> Option<(Uuid, &Arc<LogDir>)> {
        self.opened.as_ref().ok().map(|(id, dir)| (*id, dir))
    }
}

impl Directories {
    /// In the order of `log.dirs`.
    #[must_use]
    pub fn all(&self) -> &[Directory] {
        &self.all
    }

    pub(crate) const fn are_several(&self) -> bool {
        self.all.len() > 1
    }

    pub(crate) fn first(&self) -> &Arc<LogDir> {
        self.all[0].opened().expect("a node does not start without its first directory").1
    }

    pub(crate) fn is_first(&self, dir: &Arc<LogDir>) -> bool {
        Arc::ptr_eq(dir, self.first())
    }

    pub(crate) fn online(&self) -> impl Iterator<Item = &Arc<LogDir>> {
        self.all.iter().filter_map(|directory| Some(directory.online()?.1))
    }

    /// The directory with an id, unless it is offline.
    pub(crate) fn by_id(&self, id: Uuid) -> Option<&Arc<LogDir>> {
        self.all.iter().filter_map(Directory::online).find(|(own, _)| *own == id).map(|(_, dir)| dir)
    }

    /// The id and the path of a directory.
    pub(crate) fn describe(&self, dir: &Arc<LogDir>) -> (Uuid, &str) {
        let found = self.all.iter().find_map(|directory| {
            let (id, _) = directory.opened().filter(|(_, own)| Arc::ptr_eq(own, dir))?;
            Some((id, &*directory.path))
        });
        found.expect("a log is in one of the node's directories")
    }

    /// Takes a directory offline after an error of its disk, unless it is the first.
    pub(crate) fn fail_on(&self, dir: &Arc<LogDir>, error: &DiskError) {
        if !self.is_first(dir) && !error.is_retriable() && error.doubts_device() {
            dir.fence(error);
        }
    }

    /// True if the directory of a replica has failed, or may be one that could not be opened.
    pub(crate) fn is_offline(&self, key: Key) -> bool {
        self.is_lost(key) && self.all.iter().any(|directory| directory.online().is_none())
    }

    /// True if the directory of a replica is offline, or no longer among those of the node.
    pub(crate) fn is_lost(&self, key: Key) -> bool {
        let home = self.catalog.lock().homes.get(&key).copied();
        home.is_some_and(|id| self.by_id(id).is_none())
    }

    /// The directories that may be the mount points of missing disks. Files in them would be hidden once those are mounted.
    pub(crate) fn mount_points(&self) -> Vec<&Directory> {
        let mut suspects: Vec<_> = self.all.iter().filter(|directory| directory.may_be_unmounted).collect();
        if !suspects.is_empty() && !self.misses_a_disk() {
            suspects.clear();
        }
        suspects
    }

    pub(crate) fn is_mount_point(&self, id: Uuid) -> bool {
        self.mount_points().iter().any(|directory| directory.opened().is_some_and(|(own, _)| own == id))
    }

    fn misses_a_disk(&self) -> bool {
        let present: Vec<_> = self.all.iter().filter_map(|directory| Some(directory.opened()?.0)).collect();
        self.catalog.lock().homes.values().any(|home| !present.contains(home))
    }

    /// The broker epoch in which all directories were closed, if they were.
    pub(crate) fn clean_broker_epoch(&self) -> Option<i64> {
        let epoch = self.first().clean_broker_epoch();
        // One without an identity is new.
        let mut used = self.online().filter(|dir| dir.identity().is_some());
        epoch.filter(|_| used.all(|dir| dir.clean_broker_epoch() == epoch))
    }

    /// Drops the entries of replicas that are no longer on this node. `keeps_target` is for those that may be on it soon.
    pub(crate) fn forget(&self, is_gone: impl Fn(Key) -> bool, keeps_target: impl Fn(Key) -> bool) {
        let Catalog { homes, targets } = &mut *self.catalog.lock();
        targets.retain(|key, _| !is_gone(*key) || (!homes.contains_key(key) && keeps_target(*key)));
        homes.retain(|key, _| !is_gone(*key));
    }

    /// Sets or clears the directory that a replica is to move to, or to be created in.
    pub(crate) fn set_target(&self, key: Key, target: Option<Uuid>) {
        if self.target(key) != target {
            match target {
                Some(target) => self.catalog.change().targets.insert(key, target),
                None => self.catalog.change().targets.remove(&key),
            };
        }
    }

    pub(crate) fn target(&self, key: Key) -> Option<Uuid> {
        self.catalog.lock().targets.get(&key).copied()
    }

    pub(crate) fn targets(&self) -> Vec<(Key, Uuid)> {
        self.catalog.lock().targets.iter().map(|(key, id)| (*key, *id)).collect()
    }

    /// Makes the entries durable. Waits for the device.
    pub(crate) fn save_catalog(&self) -> Result<(), DiskError> {
        self.first().fence_on_error(self.catalog.save(&**self.first().disk(), || ()))
    }

    /// Durably records that a replica has moved. Waits for the device.
    pub(crate) fn commit_move(&self, key: Key, to: &Arc<LogDir>) -> Result<(), DiskError> {
        let before = self.catalog.change().homes.insert(key, self.describe(to).0);
        self.save_catalog().inspect_err(|_| self.catalog.change().homes.extend(before.map(|id| (key, id))))
    }

    /// The bytes of the copy of a replica, and the offset that it has reached.
    pub(crate) fn copied(&self, key: Key) -> (u64, EndOffset) {
        let copying = *self.copying.lock().unwrap_or_else(PoisonError::into_inner);
        copying
            .filter(|(own, ..)| *own == key)
            .map_or((0, EndOffset::ZERO), |(_, bytes, offset)| (bytes, offset))
    }

    pub(crate) fn note_copied(&self, progress: Option<(Key, u64, EndOffset)>) {
        *self.copying.lock().unwrap_or_else(PoisonError::into_inner) = progress;
    }
}
