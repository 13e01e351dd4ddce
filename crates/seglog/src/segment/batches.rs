//! Reads single batches of a segment into memory.

use super::Segment;
use crate::record_codec::{RecordCodec, plain_records};
use crate::scan::{LocatedBatch, ScanError};
use wire::record::Batch;

/// Largest batch that is read into memory to look at its records.
const BATCH_BYTES_MAX: u64 = 128 << 20;

/// The plain records of a batch in a file; `None` if they cannot be had.
pub(crate) fn read_records(
    segment: &Segment,
    located: &LocatedBatch,
    codec: &dyn RecordCodec,
) -> Result<Option<Vec<u8>>, ScanError> {
    let Some(bytes) = read_batch(segment, located)? else { return Ok(None) };
    Ok(Batch::parse(&bytes).ok().and_then(|batch| plain_records(&batch, codec)))
}

/// The bytes of a batch in a file; `None` if it is too large to be held.
pub(crate) fn read_batch(segment: &Segment, located: &LocatedBatch) -> Result<Option<Vec<u8>>, ScanError> {
    let total = located.header.total_bytes();
    if total > BATCH_BYTES_MAX {
        return Ok(None);
    }
    let mut bytes = vec![0; usize::try_from(total).unwrap_or(0)];
    let read = segment.file.read_at(&mut bytes, located.position)?;
    bytes.truncate(read);
    Ok(Some(bytes))
}
