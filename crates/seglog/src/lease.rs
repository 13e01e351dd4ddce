//! Keeps the work that runs without a log's lock from writing after the log was truncated or deleted.

use crate::disk::DiskError;
use base::hit;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

/// The generation after the partition was deleted: its directory name may belong to another one.
const GONE: u64 = u64::MAX;

/// Allows what is derived from the log to be written, until the log is cut.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lease {
    guard: Arc<Guard>,
    generation: u64,
    is_for_flush: bool,
}

#[derive(Debug, Default)]
struct Guard {
    /// Counts truncations. It is read-locked during a write, so that nothing from before a truncation appears after it.
    generation: RwLock<u64>,
    /// Checkpoints, retention and compaction take turns, because they write the same files. It is locked first.
    turn: Mutex<()>,
}

impl Lease {
    /// Which cut it was made after.
    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    /// One that does not wait for its turn. A flush writes only files that no other work does: the leader epochs, and the
    /// indexes of segments that cannot be compacted yet.
    pub(crate) fn for_flush(self) -> Self {
        Self { is_for_flush: true, ..self }
    }

    /// Waits for the writes that are running, and ends all copies of the lease.
    pub(crate) fn renew(&mut self) {
        self.set_generation(self.generation.saturating_add(1));
    }

    /// The same for good, because the partition is deleted.
    pub(crate) fn end(&mut self) {
        self.set_generation(GONE);
    }

    /// Runs `write` unless the partition was deleted; a deletion waits for it. `None` if it did not run.
    pub(crate) fn hold_if_there<T>(
        &self,
        write: impl FnOnce() -> Result<T, DiskError>,
    ) -> Result<Option<T>, DiskError> {
        self.hold_if(|generation| generation != GONE, write)
    }

    /// Runs `write` unless the log was cut since; a cut waits for it. `None` if it did not run.
    pub(crate) fn hold<T>(
        &self,
        write: impl FnOnce() -> Result<T, DiskError>,
    ) -> Result<Option<T>, DiskError> {
        self.hold_if(|generation| generation == self.generation, write)
    }

    fn hold_if<T>(
        &self,
        is_valid: impl FnOnce(u64) -> bool,
        write: impl FnOnce() -> Result<T, DiskError>,
    ) -> Result<Option<T>, DiskError> {
        let _turn =
            (!self.is_for_flush).then(|| self.guard.turn.lock().unwrap_or_else(PoisonError::into_inner));
        let generation = self.guard.generation.read().unwrap_or_else(PoisonError::into_inner);
        if *generation == GONE {
            hit!(job_of_deleted_partition);
        }
        is_valid(*generation).then(write).transpose()
    }

    fn set_generation(&mut self, generation: u64) {
        *self.guard.generation.write().unwrap_or_else(PoisonError::into_inner) = generation;
        self.generation = generation;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flush_excludes_a_truncation_and_no_other_work() {
        let mut lease = Lease::default();
        let flush = lease.clone().for_flush();
        let is_free =
            || Ok([lease.guard.turn.try_lock().is_ok(), lease.guard.generation.try_write().is_ok()]);
        assert_eq!(flush.hold(is_free), Ok(Some([true, false])));
        assert_eq!(lease.hold(is_free), Ok(Some([false, false])));
        lease.renew();
        assert_eq!((flush.hold(|| Ok(())), flush.hold_if_there(|| Ok(()))), (Ok(None), Ok(Some(()))));
        lease.end();
        assert_eq!(flush.hold_if_there(|| Ok(())), Ok(None));
    }
}
