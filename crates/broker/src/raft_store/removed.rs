//! Files of the quorum that another program has removed. The node reads them only when it starts.

use super::RaftStore;
use super::files::{SNAPSHOT_FILE, STATE_FILE};
use seglog::Log;
use seglog::disk::{DiskError, DiskErrorKind};
use std::sync::PoisonError;

impl RaftStore {
    /// Writes back the open segments that were removed, and returns what else the next start would lack. Waits for the device.
    pub(crate) fn take_inventory(&self) -> Option<String> {
        let log = &mut self.inner.lock().unwrap_or_else(PoisonError::into_inner).log;
        let _reported_as_missing = write_back(log);
        let suspects = log.inventory().map(|inventory| inventory.suspects()).unwrap_or_default();
        let is_missing = |file: &&str| {
            self.dir.disk().length(file).is_err_and(|error| error.kind == DiskErrorKind::NotFound)
        };
        let small =
            [SNAPSHOT_FILE, STATE_FILE].into_iter().find(is_missing).map(|file| format!("{file} is missing"));
        let what = suspects.into_iter().find_map(|base| log.examine_segment(base)).or(small)?;
        Some(format!("The metadata of this node are damaged: {what}"))
    }
}

pub(super) fn write_back(log: &mut Log) -> Result<(), DiskError> {
    while let Some(job) = log.begin_write_back()? {
        job.run()?;
        log.finish_write_back(&job)?;
    }
    Ok(())
}
