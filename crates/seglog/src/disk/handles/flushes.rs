//! The flushes of a whole file system, which cover the writes of files that have been closed.

use super::lock;
use crate::disk::{Disk, DiskError};
use base::planted;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// Numbers the flushes, beginning with one, and runs one at a time.
#[derive(Default)]
pub(super) struct Flushes {
    begun: AtomicU64,
    /// The last one that succeeded.
    done: AtomicU64,
    /// The kernel reports a failed write once, and every later caller has to learn of it as well (rule B1).
    failure: Mutex<Option<DiskError>>,
}

impl Flushes {
    /// The first flush that covers a write that has just ended.
    pub(super) fn next(&self) -> u64 {
        self.begun.load(Ordering::Acquire) + 1
    }

    /// True if this flush or a later one has succeeded.
    pub(super) fn is_done(&self, number: u64) -> bool {
        number <= self.done.load(Ordering::Acquire)
    }

    /// Flushes the file system, unless this flush is done. Waits for the device.
    pub(super) fn complete(&self, number: u64, disk: &dyn Disk) -> Result<(), DiskError> {
        if self.is_done(number) {
            return Ok(());
        }
        let mut failure = lock(&self.failure);
        if let Some(error) = failure.as_ref().filter(|_| !planted!(B1)) {
            return Err(error.clone());
        }
        // Another caller may have done it while this one waited.
        if !self.is_done(number) {
            let begun = self.begin();
            disk.sync_fs().inspect_err(|error| *failure = Some(error.clone()))?;
            self.end(begun);
        }
        Ok(())
    }

    pub(super) fn begin(&self) -> u64 {
        self.begun.fetch_add(1, Ordering::AcqRel) + 1
    }

    pub(super) fn end(&self, number: u64) {
        self.done.store(number, Ordering::Release);
    }
}
