//! Opens the log directories after the first. One whose disk has failed is offline; one that is listed by mistake stops the start.

use super::saved::Saved;
use super::{Directories, Directory};
use crate::monitoring::health::shell_word;
use base::{Rng, Uuid};
use seglog::dir::{LogDir, OpenDirError};
use seglog::disk::{Disk, DiskError};
use seglog::durable::write_small;
use seglog::text::DirIdentity;
use std::fmt;
use std::sync::{Arc, Mutex};

/// An empty file in the directories that have only partitions.
const MARK: &str = "ottla-partitions-only";
/// An empty file in a directory that was new while a disk was missing, until a start finds none missing.
const REPLACEMENT_MARK: &str = "ottla-replacement";

/// A log directory after the first.
#[derive(Clone, Debug)]
pub struct DiskToOpen {
    /// Its absolute path.
    pub path: String,
    /// Its files, or why the path cannot be opened.
    pub disk: Result<Arc<dyn Disk>, DiskError>,
}

/// Why a node does not start with its log directories.
#[derive(Debug)]
pub struct DirectoryError(String);

impl fmt::Display for DirectoryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl DiskToOpen {
    /// True for a directory that a node has used as one of its further ones.
    #[must_use]
    pub fn has_only_partitions(disk: &dyn Disk) -> bool {
        disk.length(MARK).is_ok()
    }

    /// Checks, before anything is written, that the directory with the metadata is the first.
    pub(crate) fn check_order((path, first): (&str, &dyn Disk), more: &[Self]) -> Result<(), DirectoryError> {
        if more.iter().any(|other| other.identity().is_some_and(|(disk, _)| !Self::has_only_partitions(disk)))
            || Self::has_only_partitions(first)
        {
            return Err(DirectoryError(format!(
                "log.dirs begins with {path}, and has to begin with the only directory that has the node's metadata (the file quorum-state). List new directories after it"
            )));
        }
        Ok(())
    }

    /// Checks that a node which is about to form a cluster of its own has not lost the metadata of an earlier one.
    pub(crate) fn check_unused(first: &str, more: &[Self]) -> Result<(), DirectoryError> {
        let Some(used) = more.iter().find(|other| other.identity().is_some()) else { return Ok(()) };
        Err(DirectoryError(format!(
            "{first} is empty, but {0} has partitions of an existing cluster. If the disk of {first} is not mounted, mount it. If it is lost, rename each surviving directory, such as this one to {1}, and start the node with empty ones in their place. Then run `ottla storage import {1} --accept-gaps`, with all renamed directories",
            used.path,
            shell_word(&format!("{}.old", used.path.trim_end_matches('/')))
        )))
    }

    fn identity(&self) -> Option<(&dyn Disk, DirIdentity)> {
        let disk = &**self.disk.as_ref().ok()?;
        Some((disk, LogDir::read_identity(disk).ok()??))
    }

    fn open(&self, boot: &str, own: &DirIdentity, known: &[Directory]) -> Result<Directory, DirectoryError> {
        let refuse = |why: &str| Err(DirectoryError(format!("{} in log.dirs {why}", self.path)));
        if let Some((_, found)) = self.identity() {
            if (&found.cluster_id, found.node_id) != (&own.cluster_id, own.node_id) {
                let DirIdentity { cluster_id, node_id, .. } = found;
                return refuse(&format!(
                    "belongs to node {node_id} of cluster {cluster_id}: use an empty directory instead"
                ));
            }
            if let Some(twin) =
                known.iter().find(|other| other.opened().is_some_and(|(id, _)| id == found.directory_id))
            {
                return refuse(&format!(
                    "is the same as {}, or a copy of it: list only one of them",
                    twin.path
                ));
            }
        }
        let opened = self.disk.clone().map_err(OpenDirError::from).and_then(|disk| LogDir::open(disk, boot));
        let opened = match opened.and_then(|dir| Ok((identify(&dir, own)?, dir))) {
            Err(error @ (OpenDirError::Locked | OpenDirError::UnknownFormat { .. })) => {
                return refuse(&format!("cannot be used: {error}"));
            }
            opened => opened.map_err(|error| error.to_string()),
        };
        Ok(Directory { path: self.path.clone(), opened, may_be_unmounted: false })
    }
}

impl Directory {
    /// Sets or removes [`REPLACEMENT_MARK`].
    fn mark_replacement(&mut self, misses_a_disk: bool) {
        let Some((_, dir)) = self.online() else { return };
        let disk = &**dir.disk();
        // A directory that this start has initialized was opened without an identity.
        let (is_new, is_marked) = (dir.identity().is_none(), disk.length(REPLACEMENT_MARK).is_ok());
        let _fenced = dir.fence_on_error(match (misses_a_disk, is_marked) {
            (true, false) if is_new => write_small(disk, REPLACEMENT_MARK, &[]),
            (false, true) => disk.remove(REPLACEMENT_MARK),
            _ => Ok(()),
        });
        self.may_be_unmounted = misses_a_disk && (is_new || is_marked);
    }
}

/// The id of a directory. A new one becomes `own`.
fn identify(dir: &LogDir, own: &DirIdentity) -> Result<Uuid, DiskError> {
    if let Some(identity) = dir.identity() {
        return Ok(identity.directory_id);
    }
    write_small(&**dir.disk(), MARK, &[])?;
    dir.write_identity(own).map(|()| own.directory_id)
}

impl Directories {
    /// `own` is the identity of the first directory. Waits for the devices.
    pub(crate) fn open(
        (path, first, own): (String, Arc<LogDir>, DirIdentity),
        more: &[DiskToOpen],
        boot: &str,
        mut rng: Rng,
    ) -> Result<Self, DirectoryError> {
        let unreadable = |error| match error {
            OpenDirError::Damaged { file } => DirectoryError(format!(
                "{path}/{file} is damaged. Make sure that all disks in log.dirs are mounted, delete the file, and start again"
            )),
            error @ (OpenDirError::Disk(_)
            | OpenDirError::Locked
            | OpenDirError::Fenced
            | OpenDirError::UnknownFormat { .. }) => {
                DirectoryError(format!("the data directory failed: {error}"))
            }
        };
        let (catalog, trash) = (
            Saved::load(&**first.disk()).map_err(unreadable)?,
            Saved::load(&**first.disk()).map_err(unreadable)?,
        );
        let mut all =
            vec![Directory { path, opened: Ok((own.directory_id, first)), may_be_unmounted: false }];
        for disk in more {
            all.push(disk.open(boot, &DirIdentity { directory_id: rng.uuid(), ..own.clone() }, &all)?);
        }
        let mut directories = Self {
            all,
            catalog,
            trash,
            replaced: Mutex::default(),
            retained: Mutex::default(),
            copying: Mutex::default(),
        };
        let misses_a_disk = directories.misses_a_disk();
        directories.all[1..].iter_mut().for_each(|directory| directory.mark_replacement(misses_a_disk));
        directories.find_replaced();
        directories.find_retained();
        Ok(directories)
    }
}

#[cfg(test)]
impl Directories {
    pub(crate) fn of_one(dir: Arc<LogDir>) -> Self {
        let own = DirIdentity { cluster_id: String::new(), node_id: 1, directory_id: Uuid::ZERO };
        Self::open(("data".into(), dir, own), &[], "", Rng::new(1)).unwrap()
    }
}
