//! Settling: data that recovery found past the flush points is made durable before anything can read it (rule B6), for
//! all logs that are opened at the same time. Done file by file, this would take most of the startup time after a
//! crash.

use super::{LogDir, uses_sync_fs};
use crate::disk::{DiskError, DiskErrorKind};
use crate::durable::sync_parent;
use crate::log::{Log, OpenLogError, Unsettled};
use base::{hit, planted};

impl LogDir {
    /// Makes recovered logs durable and hands them out, in the order given. Waits for the device.
    ///
    /// # Errors
    /// [`OpenLogError::Fenced`] and [`OpenLogError::Disk`]. If what was recovered cannot be made durable none of the
    /// logs is handed out and the directory is fenced, as after a failed flush.
    ///
    /// # Panics
    /// If one of the logs lies in another directory.
    pub fn settle(&self, logs: Vec<Unsettled>) -> Vec<Result<Log, OpenLogError>> {
        match self.make_durable(&logs) {
            Ok(()) => logs.into_iter().map(Unsettled::settled).collect(),
            Err(error) => logs.iter().map(|_| Err(error.clone())).collect(),
        }
    }

    pub(crate) fn make_durable(&self, logs: &[Unsettled]) -> Result<(), OpenLogError> {
        assert!(logs.iter().all(|log| std::ptr::eq(log.dir(), self)), "a log is settled where it lies");
        if planted!(B6) || !logs.iter().any(Unsettled::is_in_doubt) {
            return Ok(());
        }
        if self.fenced().is_some() && !planted!(B1) {
            return Err(OpenLogError::Fenced);
        }
        let durable = self.sync_tails(logs);
        if let Err(error) = &durable {
            if error.kind == DiskErrorKind::Crashed {
                hit!(recovered_not_settled);
            }
            if !planted!(B1) {
                self.fence(error);
                // Each file reports an old error once, and would fail one more start.
                logs.iter().flat_map(Unsettled::in_doubt).for_each(|file| drop(file.check_written()));
            }
        }
        Ok(durable?)
    }

    fn sync_tails(&self, logs: &[Unsettled]) -> Result<(), DiskError> {
        let mut files = logs.iter().flat_map(Unsettled::in_doubt);
        if uses_sync_fs(&*self.disk, files.clone().count()) {
            hit!(tails_flushed_with_file_system);
            self.sync_fs()?;
            // A write may have failed before this process was started, and the error may have been reported to another
            // program.
            return files.try_for_each(|file| file.check_written());
        }
        self.sync_each(&super::Track::default(), files, Vec::new())?;
        let mut paths = logs.iter().filter(|log| log.is_in_doubt()).map(Unsettled::path);
        paths.try_for_each(|path| sync_parent(&**self.disk(), &format!("{path}/")))
    }
}
