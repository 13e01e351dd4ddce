//! A segment together with its entries in the journal, for commands that must not write.

use super::replay::Run;
use crate::disk::{DiskError, DiskFile};
use base::Timestamp;
use std::io::IoSlice;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

/// Reads see the runs. Everything else is left to the file, which is open for reading only.
#[derive(Debug)]
pub(super) struct Overlay {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) runs: Vec<Run>,
}

impl Overlay {
    fn runs_end(&self) -> u64 {
        self.runs.last().map_or(0, Run::end)
    }
}

impl DiskFile for Overlay {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> Result<usize, DiskError> {
        let read = self.file.read_at(buffer, at)?;
        buffer[read..].fill(0);
        let end = at + buffer.len() as u64;
        let index = |distance: u64| usize::try_from(distance).unwrap_or(usize::MAX);
        let runs = &self.runs[self.runs.partition_point(|run| run.end() <= at)..];
        for run in runs.iter().take_while(|run| run.position < end) {
            let (from, to) = (run.position.max(at), run.end().min(end));
            let bytes = &run.bytes[index(from - run.position)..index(to - run.position)];
            buffer[index(from - at)..index(to - at)].copy_from_slice(bytes);
        }
        Ok(read.max(index(self.runs_end().min(end).saturating_sub(at))))
    }

    fn length(&self) -> Result<u64, DiskError> {
        Ok(self.file.length()?.max(self.runs_end()))
    }

    fn write_at(&self, parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError> {
        self.file.write_at(parts, at)
    }

    fn sync_data(&self) -> Result<(), DiskError> {
        self.file.sync_data()
    }

    fn check_written(&self) -> Result<(), DiskError> {
        self.file.check_written()
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        self.file.truncate(length)
    }

    fn modified(&self) -> Result<Timestamp, DiskError> {
        self.file.modified()
    }

    fn set_modified(&self, at: Timestamp) -> Result<(), DiskError> {
        self.file.set_modified(at)
    }

    fn held_open(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        Ok(self)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
