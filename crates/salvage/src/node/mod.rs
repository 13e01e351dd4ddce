//! The operations on the data directory of a stopped node: verify, dump, repair, and the recovery of a lost quorum.

mod coordinators;
mod dependents;
mod dump;
mod examination;
mod markers;
mod missing;
mod options;
mod patch;
mod recover;
mod renumber;
mod repair;
mod tiered;

pub use broker::health::shell_word;
pub use examination::{Examination, Progress};
pub use options::{Repair, Step};
pub use recover::{PlannedChange, Recover};
pub use tiered::{TierAccess, TierStore};

use base::Uuid;
use broker::DiskToOpen;
use seglog::PartitionName;
use seglog::dir::OpenDirError;
use seglog::disk::RealDisk;
use seglog::stopped::{StoppedDir, StoppedError};
use server::ServerError;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The log directories of a node. No node can start on them while this exists.
#[derive(Debug)]
pub struct StoppedNode {
    /// The first one, which has the metadata.
    path: PathBuf,
    dir: StoppedDir,
    more: Vec<(PathBuf, StoppedDir)>,
}

impl StoppedNode {
    /// Locks a directory, or several that are separated by commas, as in `log.dirs`.
    ///
    /// # Errors
    /// If one is missing, in use, or not that of the node.
    pub fn open(log_dirs: &Path) -> Result<Self, ServerError> {
        let text = log_dirs.to_str().filter(|_| !log_dirs.exists());
        let mut paths = text.into_iter().flat_map(cluster::config::items).map(PathBuf::from);
        let path = paths.next().unwrap_or_else(|| log_dirs.to_owned());
        let mut node = Self { dir: lock(&path)?, path, more: Vec::new() };
        if DiskToOpen::has_only_partitions(node.dir.disk()) {
            return Err(node.failure(
                "it has only partitions: give all of log.dirs in their order, separated by commas",
            ));
        }
        for path in paths {
            let dir = lock(&path).map_err(|error| {
                ServerError(format!("{error}. Leave out a directory that is new or lost"))
            })?;
            let [own, found] =
                [&node.dir, &dir].map(|dir| (&dir.identity().cluster_id, dir.identity().node_id));
            if own != found {
                return Err(ServerError(format!(
                    "{} belongs to node {} of cluster {}",
                    path.display(),
                    found.1,
                    found.0
                )));
            }
            node.more.push((path, dir));
        }
        StoppedDir::match_journals(&node.all_dirs()).map_err(|error| node.failure(error))?;
        Ok(node)
    }

    /// The names of the partitions that have a directory, including the metadata log.
    ///
    /// # Errors
    /// As the disk.
    pub fn partitions(&self) -> Result<Vec<String>, ServerError> {
        Ok(self.listing()?.iter().map(|(_, name)| name.to_string()).collect())
    }

    /// The same, each with the number of its log directory.
    fn listing(&self) -> Result<Vec<(usize, PartitionName)>, ServerError> {
        let mut all = Vec::new();
        for (at, (path, dir)) in self.dirs().enumerate() {
            let names =
                dir.partitions().map_err(|error| ServerError(format!("{}: {error}", path.display())))?;
            all.extend(names.into_iter().map(|name| (at, name)));
        }
        Ok(all)
    }

    fn dirs(&self) -> impl Iterator<Item = (&Path, &StoppedDir)> {
        std::iter::once((&*self.path, &self.dir)).chain(self.more.iter().map(|(path, dir)| (&**path, dir)))
    }

    fn all_dirs(&self) -> Vec<&StoppedDir> {
        self.dirs().map(|(_, dir)| dir).collect()
    }

    fn nth(&self, at: usize) -> (&Path, &StoppedDir) {
        self.dirs().nth(at).unwrap_or((&self.path, &self.dir))
    }

    fn nth_mut(&mut self, at: usize) -> &mut StoppedDir {
        at.checked_sub(1).and_then(|at| self.more.get_mut(at)).map_or(&mut self.dir, |(_, dir)| dir)
    }

    fn random_id(&self) -> Result<Uuid, ServerError> {
        server::entropy().map(Uuid::random).map_err(|error| self.failure(error))
    }

    fn failure(&self, error: impl Display) -> ServerError {
        ServerError(format!("{}: {error}", self.path.display()))
    }
}

fn lock(path: &Path) -> Result<StoppedDir, ServerError> {
    let disk = RealDisk::open_root(path).map_err(|error| ServerError(error.to_string()))?;
    StoppedDir::open(Arc::new(disk)).map_err(|error| {
        let is_used = error == StoppedError::Directory(OpenDirError::Locked);
        ServerError(format!(
            "{}: {error}{}",
            path.display(),
            if is_used { ": stop the node first" } else { "" }
        ))
    })
}
