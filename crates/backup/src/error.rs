//! Why a backup, a restore or an import has stopped.

use client::{AdminError, CallError};
use std::path::Path;
use std::{fmt, io};
use store::{ErrorKind, StoreError};

/// Why an operation has stopped. The text has the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupError {
    /// A directory, a bucket, a generation or a topic does not exist.
    NotFound(String),
    /// It cannot be done.
    Refused(String),
    /// Files are missing, truncated or changed.
    Damaged(String),
    /// The cluster or the store has not done it in time.
    Unready(String),
    /// A request has failed.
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

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound(text) | Self::Refused(text) | Self::Damaged(text) | Self::Unready(text) => {
                f.write_str(text)
            }
            Self::Admin(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for BackupError {}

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
