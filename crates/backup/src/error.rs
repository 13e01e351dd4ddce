//! Why a backup, a restore or an import has stopped.

use client::{AdminError, CallError};
use std::io;
use std::path::Path;
use store::{ErrorKind, StoreError};

/// Why an operation has stopped. The text has the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// A directory, a bucket, a generation or a topic does not exist.
    #[error("{0}")]
    NotFound(String),
    /// It cannot be done.
    #[error("{0}")]
    Refused(String),
    /// Files are missing, truncated or changed.
    #[error("{0}")]
    Damaged(String),
    /// The cluster or the store has not done it in time.
    #[error("{0}")]
    Unready(String),
    /// A request has failed.
    #[error(transparent)]
    Admin(AdminError),
}

/// The result of something that can fail.
pub type Outcome<T = ()> = Result<T, BackupError>;

/// Names the path in an error of the file system.
pub fn at(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |error| {
        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        let remedy = if is_full { ". Free some space, and run the command again" } else { "" };
        BackupError::Refused(format!("{}: {error}{remedy}", path.display()))
    }
}

impl From<AdminError> for BackupError {
    fn from(error: AdminError) -> Self {
        Self::Admin(error)
    }
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        let text = error.to_string();
        match error.kind {
            ErrorKind::NoBucket | ErrorKind::NoObject => Self::NotFound(text),
            ErrorKind::Refused | ErrorKind::Conflict => Self::Refused(text),
            ErrorKind::Unavailable => Self::Unready(text),
        }
    }
}

impl From<CallError> for BackupError {
    fn from(error: CallError) -> Self {
        Self::Admin(AdminError::Call(error))
    }
}
