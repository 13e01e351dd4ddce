//! The operations on the data directory of a stopped node: verify, dump, repair, and the recovery of a lost quorum.

mod dump;
mod examination;
mod recover;
mod repair;

pub use examination::{Examination, Progress};
pub use recover::{PlannedChange, Recover};
pub use repair::{Repair, Step};

use crate::ServerError;
use base::Uuid;
use seglog::dir::OpenDirError;
use seglog::disk::RealDisk;
use seglog::stopped::{StoppedDir, StoppedError};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A data directory. No node can start on it while this exists.
#[derive(Debug)]
pub struct StoppedNode {
    path: PathBuf,
    dir: StoppedDir,
}

impl StoppedNode {
    /// Locks a directory.
    ///
    /// # Errors
    /// If it is missing, in use, or not that of a node.
    pub fn open(path: &Path) -> Result<Self, ServerError> {
        let disk = RealDisk::open_root(path).map_err(|error| ServerError(error.to_string()))?;
        let dir = StoppedDir::open(Arc::new(disk)).map_err(|error| {
            let is_used = error == StoppedError::Directory(OpenDirError::Locked);
            ServerError(format!(
                "{}: {error}{}",
                path.display(),
                if is_used { ": stop the node first" } else { "" }
            ))
        })?;
        Ok(Self { path: path.to_owned(), dir })
    }

    /// The names of the partitions that have a directory, including the metadata log.
    ///
    /// # Errors
    /// As the disk.
    pub fn partitions(&self) -> Result<Vec<String>, ServerError> {
        Ok(self
            .dir
            .partitions()
            .map_err(|error| self.failure(error))?
            .iter()
            .map(ToString::to_string)
            .collect())
    }

    fn random_id(&self) -> Result<Uuid, ServerError> {
        crate::clock::entropy().map(Uuid::random).map_err(|error| self.failure(error))
    }

    fn failure(&self, error: impl Display) -> ServerError {
        ServerError(format!("{}: {error}", self.path.display()))
    }
}
