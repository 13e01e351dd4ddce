//! Reads a whole log: the metadata log when a node starts, or the partition of a coordinator when it is loaded.

use base::{EndOffset, LastOffset};
use seglog::disk::{DiskError, DiskErrorKind};
use seglog::{Log, ReadError, ReadSlice};
use wire::record::{Batch, BatchError, SoundOffsets, parse_batches};

/// Bytes that are read at a time; one batch may be larger.
pub const CHUNK_BYTES: u64 = 1 << 20;

/// Why a log cannot be read.
#[derive(Debug)]
pub enum ScanError {
    /// The log returned an error.
    Read(ReadError),
    /// The disk failed.
    Disk(DiskError),
    /// A batch is damaged.
    Batch(BatchError),
    /// The content of a batch is invalid.
    Content(String),
}

impl ScanError {
    /// Whether this copy of the log is corrupt, so that another replica may be readable.
    #[must_use]
    pub const fn is_corruption(&self) -> bool {
        matches!(self, Self::Batch(_) | Self::Read(ReadError::Damaged(_)))
    }

    /// Whether the device has failed the read, or a file is gone.
    #[must_use]
    pub const fn is_unreadable(&self) -> bool {
        let (Self::Disk(error) | Self::Read(ReadError::Disk(error))) = self else { return false };
        matches!(error.kind, DiskErrorKind::Io(_) | DiskErrorKind::NotFound)
    }
}

impl core::fmt::Display for ScanError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Read(error) => error.fmt(f),
            Self::Disk(error) => error.fmt(f),
            Self::Batch(error) => error.fmt(f),
            Self::Content(text) => f.write_str(text),
        }
    }
}

/// Calls `visit` with each batch of a log between two offsets, in order, after a check of its CRC.
///
/// # Errors
/// When the log cannot be read, or by `visit`.
pub fn each_batch(
    log: &mut Log,
    from: EndOffset,
    to: EndOffset,
    visit: impl FnMut(&Batch<'_>) -> Result<(), ScanError>,
) -> Result<(), ScanError> {
    each_batch_of(|next| log.read(next, CHUNK_BYTES, to, true), from, to, visit)
}

/// The same for a log that is read by a function: `read` returns at most [`CHUNK_BYTES`] (or one batch) from an offset on, or
/// `None` at the end.
///
/// # Errors
/// When the log cannot be read, or by `visit`.
pub fn each_batch_of(
    mut read: impl FnMut(EndOffset) -> Result<Option<ReadSlice>, ReadError>,
    from: EndOffset,
    to: EndOffset,
    mut visit: impl FnMut(&Batch<'_>) -> Result<(), ScanError>,
) -> Result<(), ScanError> {
    let mut next = from;
    while next < to {
        let Some(slice) = read(next).map_err(ScanError::Read)? else { return Ok(()) };
        let bytes = bytes_of(&slice)?;
        let before = next;
        for batch in parse_batches(with_sound_offsets(&bytes, Some(slice.base)).map_err(ScanError::Batch)?) {
            let batch = match batch {
                Ok(batch) => batch,
                // A chunk may end within a batch: the next one begins with it.
                Err(BatchError::Truncated { .. }) if next > before => break,
                Err(error) => return Err(ScanError::Batch(error)),
            };
            batch.check_crc().map_err(ScanError::Batch)?;
            visit(&batch)?;
            next = batch.header().end_offset();
        }
        if next <= before {
            return Err(ScanError::Content(format!("no batch at offset {before}")));
        }
    }
    Ok(())
}

/// The part of a read with [`SoundOffsets`]. `first` is the base offset that the log has for the first batch.
///
/// # Errors
/// If that differs, or two batches overlap.
pub fn with_sound_offsets(bytes: &[u8], first: Option<LastOffset>) -> Result<&[u8], BatchError> {
    let Some(Ok(batch)) = parse_batches(bytes).next() else { return Ok(bytes) };
    let found = batch.header().base_offset;
    if let Some(LastOffset(expected)) = first.filter(|first| first.0 != found) {
        return Err(BatchError::OffsetsNotIncreasing { expected, found });
    }
    let sound = SoundOffsets::of(bytes, EndOffset(found));
    sound.overlap.map_or(Ok(&bytes[..sound.length]), Err)
}

/// Reads a slice into memory.
///
/// # Errors
/// As the disk.
pub fn bytes_of(slice: &ReadSlice) -> Result<Vec<u8>, ScanError> {
    let mut buffer = vec![0; usize::try_from(slice.length).unwrap_or(usize::MAX)];
    let read = slice.file.read_at(&mut buffer, slice.position).map_err(ScanError::Disk)?;
    buffer.truncate(read);
    Ok(buffer)
}
