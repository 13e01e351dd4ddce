//! Saves the records of segments that another program has removed while they are open.
//!
//! A partition is checked with each inspection while it is written to, by each inventory, by the scrubber, and at a clean shutdown.

use crate::Replica;
use crate::effects::{Level, LogLine};
use seglog::disk::DiskError;
use std::sync::PoisonError;

impl Replica {
    /// Writes such segments back, and returns the news for the log. Waits for the disk.
    #[must_use]
    pub fn write_back_unlinked(&self) -> Vec<LogLine> {
        let _alone = self.writing_back.lock().unwrap_or_else(PoisonError::into_inner);
        let (has_failed_before, mut lines) = (self.has_unlinked(), Vec::new());
        if let Err(error) = self.write_back_all(&mut lines)
            && !has_failed_before
        {
            let text = format!(
                "A segment of {}-{} was removed by another program, and cannot be written back: {error}. The replica takes no writes \
                 until it can. Unless another replica is in sync, its records are lost when this node stops: run `ottla backup create` first",
                self.name, self.index
            );
            lines.push(LogLine { level: Level::Error, text });
        }
        lines
    }

    /// Looks for missing segments, and writes back those that are open. Returns the first that stays missing. Waits for the disk.
    pub fn take_inventory(&self, lines: &mut Vec<LogLine>) -> Option<String> {
        let inventory = self.inner().log.inventory()?;
        let suspects = inventory.suspects();
        if !suspects.is_empty() {
            lines.extend(self.write_back_unlinked());
        }
        self.examine(suspects)
    }

    /// Whether another program has truncated the active segment. Waits for the disk.
    pub(crate) fn is_truncated(&self) -> bool {
        let inventory = self.inner().log.inventory_of_active();
        inventory.and_then(|inventory| self.examine(inventory.suspects())).is_some()
    }

    fn examine(&self, suspects: Vec<i64>) -> Option<String> {
        suspects.into_iter().find_map(|base| {
            Some(self.inner()).filter(|inner| !inner.role.is_gone())?.log.examine_segment(base)
        })
    }

    /// True while records exist only in a removed file that this process has open.
    #[must_use]
    pub fn has_unlinked(&self) -> bool {
        self.inner().log.has_unlinked()
    }

    fn write_back_all(&self, lines: &mut Vec<LogLine>) -> Result<(), DiskError> {
        loop {
            let mut inner = self.inner();
            if inner.role.is_gone() {
                return Ok(());
            }
            let Some(job) = inner.log.begin_write_back()? else { return Ok(()) };
            drop(inner);
            job.run()?;
            let mut inner = self.inner();
            if !inner.role.is_gone() && inner.log.finish_write_back(&job)? {
                let text = format!(
                    "{} was removed by another program, and is written back from the open file",
                    job.path()
                );
                lines.push(LogLine { level: Level::Warn, text });
            }
        }
    }
}
