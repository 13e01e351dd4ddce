//! Keeps batches without records out of reads, for consumers that cannot handle them.
//!
//! The log needs these batches: they hold the sequence numbers of producers and mark the end of compacted segments.

use super::{Log, ReadError, ReadSlice, SliceEnd};
use crate::scan::{HeaderScan, ScanError};
use crate::segment::Segment;
use base::{EndOffset, LastOffset};

/// What remains of a [`ReadSlice`] without its empty batches.
#[derive(Debug)]
pub enum NonEmpty {
    /// The batches before the first empty one. If only empty batches are readable, the last of them: a consumer needs it
    /// to reach the end offset.
    Slice(ReadSlice),
    /// The slice begins with empty batches, which end here.
    From(EndOffset),
}

impl Log {
    /// Reads the headers of a slice that was read up to `up_to`, under the same lock. After [`Log::look_up_headers`] they
    /// are in memory.
    ///
    /// # Errors
    /// [`ReadError::Damaged`], `Disk`.
    pub fn without_empty(&mut self, slice: ReadSlice, up_to: EndOffset) -> Result<NonEmpty, ReadError> {
        let base = self.floor_base(slice.base.0);
        let found = self.segment(base).and_then(|segment| {
            if slice.begins_empty {
                skip_empty(segment, slice, up_to)
            } else {
                end_before_empty(segment, slice)
            }
        });
        found.map_err(|error| ReadError::scan(base, error))
    }
}

fn skip_empty(segment: &Segment, slice: ReadSlice, up_to: EndOffset) -> Result<NonEmpty, ScanError> {
    let mut headers = HeaderScan::new(&*segment.file, slice.position, segment.size, segment.base);
    let mut skipped_to = None;
    while let Some(empty) = headers.next()?.filter(|located| located.header.record_count == 0) {
        if empty.header.end_offset() >= up_to {
            let (position, length) = (empty.position, empty.header.total_bytes());
            let base = LastOffset(empty.header.base_offset);
            return Ok(NonEmpty::Slice(ReadSlice {
                position,
                length,
                base,
                end: SliceEnd::CaughtUp,
                ..slice
            }));
        }
        skipped_to = Some(empty.header.end_offset());
    }
    Ok(skipped_to.map_or(NonEmpty::Slice(slice), NonEmpty::From))
}

fn end_before_empty(segment: &Segment, mut slice: ReadSlice) -> Result<NonEmpty, ScanError> {
    let mut headers = HeaderScan::new(&*segment.file, slice.position, segment.size, segment.base);
    while headers.position() < slice.position + slice.length
        && let Some(located) = headers.next()?
    {
        if located.header.record_count == 0 && located.position > slice.position {
            (slice.length, slice.end) = (located.position - slice.position, SliceEnd::Boundary);
        }
    }
    Ok(NonEmpty::Slice(slice))
}
