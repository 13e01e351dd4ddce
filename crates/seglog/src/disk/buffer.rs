//! Bytes in memory as a read-only file, so that they can be served like a segment.

use super::{DiskError, DiskErrorKind, DiskFile, Operation};
use base::Timestamp;
use bytes::Bytes;
use std::io::IoSlice;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

/// A file with this content.
#[derive(Debug)]
pub struct BufferFile(pub Bytes);

impl BufferFile {
    fn range(&self, at: u64, length: u64) -> Bytes {
        let within = |position: u64| usize::try_from(position).unwrap_or(usize::MAX).min(self.0.len());
        self.0.slice(within(at)..within(at.saturating_add(length)))
    }
}

fn read_only() -> Result<(), DiskError> {
    Err(DiskError::new(DiskErrorKind::InvalidPath, Operation::Write, "a buffer"))
}

impl DiskFile for BufferFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> Result<usize, DiskError> {
        let range = self.range(at, buffer.len() as u64);
        buffer[..range.len()].copy_from_slice(&range);
        Ok(range.len())
    }

    fn write_at(&self, _: &mut [IoSlice<'_>], _: u64) -> Result<(), DiskError> {
        read_only()
    }

    fn in_memory(&self, at: u64, length: u64) -> Option<Bytes> {
        Some(self.range(at, length))
    }

    fn sync_data(&self) -> Result<(), DiskError> {
        read_only()
    }

    fn check_written(&self) -> Result<(), DiskError> {
        read_only()
    }

    fn truncate(&self, _: u64) -> Result<(), DiskError> {
        read_only()
    }

    fn length(&self) -> Result<u64, DiskError> {
        Ok(self.0.len() as u64)
    }

    fn modified(&self) -> Result<Timestamp, DiskError> {
        Ok(Timestamp::NONE)
    }

    fn set_modified(&self, _: Timestamp) -> Result<(), DiskError> {
        read_only()
    }

    fn held_open(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        Ok(self)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
