//! Distrust of the page cache that an earlier process has left (`docs/internals/design/storage.md`).
//!
//! Linux marks pages clean when their writeback fails, and reports the error once. A later process reads bytes that the device
//! does not have, and its flushes succeed without writing them.

use crate::disk::{DiskError, DiskErrorKind, DiskFile};
use std::io::IoSlice;
use std::ops::Range;

/// The largest folio of the page cache on common machines. Chunks are aligned to it, because only whole folios are evicted.
const CHUNK_BYTES: u64 = 2 << 20;

/// Ensures that the next flush makes durable what reads of `range`, the end of a file, return from now on. Call it before the bytes
/// are checked: until then, those of a failed write may disappear. Waits for the device.
pub(crate) fn redirty(file: &dyn DiskFile, range: Range<u64>) -> Result<(), DiskError> {
    if range.is_empty() {
        return Ok(());
    }
    let (modified, mut buffer) = (file.modified()?, Vec::new());
    for chunk in
        (range.start / CHUNK_BYTES..range.end.div_ceil(CHUNK_BYTES)).map(|number| number * CHUNK_BYTES)
    {
        let at = chunk.max(range.start);
        buffer.resize(usize::try_from(range.end.min(chunk + CHUNK_BYTES) - at).unwrap_or(0), 0);
        let read = file.read_at(&mut buffer, at)?;
        // This discards the file system's state of the failed pages. Not before the read, which ext4 may then fail.
        file.evict(chunk, CHUNK_BYTES);
        match file.write_at(&mut [IoSlice::new(&buffer[..read])], at) {
            // A full copy-on-write file system refuses to overwrite, and the node has to start there (rule B10).
            Err(error) if error.kind == DiskErrorKind::NoSpace => {}
            written => written?,
        }
    }
    // Retention uses this time for records without a timestamp. If it cannot be restored, they are kept longer.
    let _needs_ownership = file.set_modified(modified);
    Ok(())
}

/// The same for a small file whose whole `content` has been read already, and is kept.
pub(crate) fn write_again(file: &dyn DiskFile, content: &[u8]) -> Result<(), DiskError> {
    file.evict(0, CHUNK_BYTES);
    match file.write_at(&mut [IoSlice::new(content)], 0) {
        Err(error) if error.kind == DiskErrorKind::NoSpace => {
            let mut found = vec![0; content.len()];
            file.read_at(&mut found, 0)?;
            if found == content { Ok(()) } else { Err(error) }
        }
        written => written,
    }
}
