//! The files of deleted segments, until `file.delete.delay.ms` is over. Those that a restart finds are removed then.

use super::LogDir;
use crate::disk::DiskError;
use crate::durable::remove_if_there;
use crate::lease::Lease;
use base::{Instant, Span};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Deleted files go at once with less than this part of the file system free, or than a maximum.
const SHORT_SHARE: u64 = 10;
const SHORT_BYTES_MAX: u64 = 4 << 30;

#[derive(Debug, Default)]
pub(super) struct Retired(Mutex<Vec<Files>>);

#[derive(Debug)]
struct Files {
    paths: Vec<String>,
    lease: Lease,
    delay: Span,
    /// When a purge has first seen them.
    since: Option<Instant>,
}

impl LogDir {
    pub(crate) fn retire(&self, paths: Vec<String>, lease: Lease, delay: Span) {
        self.retired().push(Files { paths, lease, delay, since: None });
    }

    /// True if there are files for [`LogDir::purge_segments`].
    #[must_use]
    pub fn has_retired_segments(&self) -> bool {
        !self.retired().is_empty()
    }

    /// True if deleted files must not take space any more.
    #[must_use]
    pub fn is_short_of_space(&self) -> bool {
        self.is_short_after(0)
    }

    /// True if that would be so after so many more bytes.
    #[must_use]
    pub fn is_short_after(&self, bytes: u64) -> bool {
        let space = self.disk.space();
        space.is_ok_and(|space| {
            space.free.saturating_sub(bytes) < (space.total / SHORT_SHARE).min(SHORT_BYTES_MAX)
        })
    }

    /// Removes the files whose delay is over, and all if the disk is short of space.
    ///
    /// # Errors
    /// As the disk. What stays is removed when its log is next opened. After a retriable error the next call tries again.
    pub fn purge_segments(&self, now: Instant) -> Result<(), DiskError> {
        let is_short = self.has_retired_segments() && self.is_short_of_space();
        let is_due =
            |files: &mut Files| is_short || now.since(*files.since.get_or_insert(now)) >= files.delay;
        let due: Vec<_> = self.retired().extract_if(.., is_due).collect();
        let remove = |files: Files| match self.remove_files(&files.paths, &files.lease) {
            Err(error) if error.is_retriable() => {
                self.retired().push(files);
                Ok(())
            }
            outcome => outcome,
        };
        due.into_iter().map(remove).fold(Ok(()), Result::and)
    }

    /// Removes files of a partition, unless that is deleted: the names may be another's.
    pub(crate) fn remove_files(&self, paths: &[String], lease: &Lease) -> Result<(), DiskError> {
        lease.hold_if_there(|| paths.iter().try_for_each(|path| remove_if_there(&*self.disk, path))).map(drop)
    }

    fn retired(&self) -> MutexGuard<'_, Vec<Files>> {
        self.retired.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
