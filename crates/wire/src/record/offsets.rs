//! Confirms the base offsets of batches that are read, which no CRC covers.
//!
//! A raised one looks like a gap from compaction, until the next batch overlaps it. So a batch after a gap counts only
//! together with its successor. Otherwise it is left to the next read, whose first batch the log checks.

use super::{Batch, BatchError, parse_batches};
use base::EndOffset;

/// The front of a read that may be used, and the overlap that ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SoundOffsets {
    /// Its length. That includes the bytes after the last whole batch, if no batch is left out.
    pub length: usize,
    /// Two batches have the same offsets.
    pub overlap: Option<BatchError>,
}

impl SoundOffsets {
    /// Walks the headers of a read from an offset.
    #[must_use]
    pub fn of(bytes: &[u8], from: EndOffset) -> Self {
        let (mut expected, mut position, mut length) = (from.0, 0, bytes.len());
        for batch in parse_batches(bytes).map_while(Result::ok) {
            let found = batch.header().base_offset;
            if position > 0 && found < expected {
                let overlap = Some(BatchError::OffsetsNotIncreasing { expected, found });
                return Self { length: length.min(position), overlap };
            }
            length = if found > expected { position } else { bytes.len() };
            (expected, position) = (batch.header().end_offset().0, position + batch.bytes().len());
        }
        Self { length, overlap: None }
    }

    /// How many bytes of a fetch response a client may use. It fetches the rest again, so that the broker finds the damage.
    ///
    /// # Errors
    /// If that would not advance it: the first batch overlaps its successor, or is not between `from` and the high watermark.
    pub fn of_fetch(bytes: &[u8], from: EndOffset, high_watermark: EndOffset) -> Result<usize, BatchError> {
        let Self { length, overlap } = Self::of(bytes, from);
        if length == bytes.len() {
            return Ok(length);
        }
        let end_of = |batch: Result<Batch<'_>, _>| Some(batch.ok()?.header().end_offset().0);
        let in_order = |expected, found| {
            if found < expected { Err(BatchError::OffsetsNotIncreasing { expected, found }) } else { Ok(()) }
        };
        if let Some(end) = parse_batches(&bytes[..length]).filter_map(end_of).last() {
            return in_order(from.0, end - 1).map(|()| length);
        }
        overlap.map_or(Ok(()), Err)?;
        in_order(parse_batches(bytes).find_map(end_of).unwrap_or(0), high_watermark.0).map(|()| bytes.len())
    }
}
