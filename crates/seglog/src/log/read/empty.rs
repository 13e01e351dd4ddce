//! Keeps batches without records out of reads, for consumers that cannot handle them.
//!
//! The log needs these batches: they hold the sequence numbers of producers and mark the end of compacted segments.
//! A batch also counts as empty if compaction has removed all its records from the fetch offset on. So does the
//! marker of a promotion, which some of these consumers would deliver as a record.

use crate::compact::read_sound;
use crate::log::{Log, ReadError, ReadSlice, RecordCodec, SliceEnd};
use crate::scan::{HeaderScan, LocatedBatch, ScanError};
use crate::segment::Segment;
use base::{EndOffset, LastOffset};
use std::ops::Range;
use wire::record::{BatchHeader, Records};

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
    /// Reads the headers of a slice that was read for `offsets`, under the same lock. After [`Log::look_up_headers`] they
    /// are in memory.
    ///
    /// # Errors
    /// [`ReadError::Damaged`], `Disk`.
    pub fn without_empty(
        &mut self,
        slice: ReadSlice,
        offsets: Range<EndOffset>,
        codec: &dyn RecordCodec,
    ) -> Result<NonEmpty, ReadError> {
        let base = self.floor_base(slice.base.0);
        let found = self.segment(base).and_then(|segment| narrow(segment, slice, offsets, codec));
        found.map_err(|error| ReadError::scan(base, error))
    }

    /// `end`, or the offset of the promotion markers that come directly before it.
    pub fn before_promotion_markers(&mut self, mut end: EndOffset) -> EndOffset {
        while end > self.start()
            && let Ok(Some(last)) = self.header_at(EndOffset(end.0 - 1))
            && is_promotion_marker(&last)
            && last.end_offset() == end
        {
            end = EndOffset(end.0 - 1);
        }
        end
    }
}

/// [`Log::without_empty`] for a slice of another file, whose batches take `size` bytes.
///
/// # Errors
/// [`ReadError::Damaged`], `Disk`.
pub fn without_empty_in(
    slice: ReadSlice,
    size: u64,
    offsets: Range<EndOffset>,
    codec: &dyn RecordCodec,
) -> Result<NonEmpty, ReadError> {
    let segment = Segment::unindexed(slice.base.0, slice.file.clone(), size);
    narrow(&segment, slice, offsets, codec).map_err(|error| ReadError::scan(segment.base, error))
}

const fn is_promotion_marker(header: &BatchHeader) -> bool {
    header.attributes.is_control() && !header.has_producer()
}

const fn is_empty(header: &BatchHeader) -> bool {
    header.record_count == 0 || is_promotion_marker(header)
}

fn narrow(
    segment: &Segment,
    mut slice: ReadSlice,
    offsets: Range<EndOffset>,
    codec: &dyn RecordCodec,
) -> Result<NonEmpty, ScanError> {
    let mut headers = HeaderScan::new(&*segment.file, slice.position, segment.size, segment.base);
    let mut skipped_to = None;
    while let Some(batch) = headers.next()?
        && is_empty_from(segment, &batch, offsets.start, codec)?
    {
        if batch.header.end_offset() >= offsets.end {
            let (position, length) = (batch.position, batch.header.total_bytes());
            let base = LastOffset(batch.header.base_offset);
            return Ok(NonEmpty::Slice(ReadSlice {
                position,
                length,
                base,
                end: SliceEnd::CaughtUp,
                ..slice
            }));
        }
        skipped_to = Some(batch.header.end_offset());
    }
    if let Some(next) = skipped_to.filter(|next| *next > offsets.start) {
        return Ok(NonEmpty::From(next));
    }
    while headers.position() < slice.position + slice.length
        && let Some(batch) = headers.next()?
    {
        if is_empty(&batch.header) {
            (slice.length, slice.end) = (batch.position - slice.position, SliceEnd::Boundary);
        }
    }
    Ok(NonEmpty::Slice(slice))
}

/// Reads the records only if `from` is within a batch that has lost some.
fn is_empty_from(
    segment: &Segment,
    batch: &LocatedBatch,
    from: EndOffset,
    codec: &dyn RecordCodec,
) -> Result<bool, ScanError> {
    let header = &batch.header;
    let skipped = from.0 - header.base_offset;
    if is_empty(header) || i64::from(header.record_count) > skipped {
        return Ok(is_empty(header));
    }
    let Some(records) = read_sound(segment, batch, codec)? else { return Ok(false) };
    Ok(Records::new(&records, header.record_count)
        .all(|record| record.is_ok_and(|record| i64::from(record.offset_delta) < skipped)))
}
