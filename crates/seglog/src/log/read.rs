//! Reading: ranges of files, never bytes.

use super::{Log, ReadError};
use crate::disk::DiskFile;
use crate::scan::{Damage, ScanError};
use crate::segment::{BatchLocation, Segment};
use base::{EndOffset, LastOffset, planted};
use std::sync::Arc;
use wire::record::{BatchError, BatchHeader, HEADER_BYTES};

/// A range of a segment's file that holds batches. The file stays readable after the log has dropped it.
#[derive(Clone, Debug)]
pub struct ReadSlice {
    /// The segment's file.
    pub file: Arc<dyn DiskFile>,
    /// First byte.
    pub position: u64,
    /// Number of bytes; the last batch may be cut off, as in Kafka.
    pub length: u64,
    /// First offset of the first batch, which may be below the requested one.
    pub base: LastOffset,
    /// Why the range ends where it does.
    pub end: SliceEnd,
    /// The first batch has no records.
    pub begins_empty: bool,
}

/// Why a [`ReadSlice`] is not longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceEnd {
    /// Nothing more is readable yet.
    CaughtUp,
    /// More batches follow, but exceed the byte limit.
    Limit,
    /// More batches follow that no limit would add: they are in another segment, or after an empty batch.
    Boundary,
}

impl Log {
    /// The batches from the one with `from` on: at most `max_bytes`, nothing at or after `up_to`. With
    /// `at_least_one` the first batch is whole however large it is. `None` if there is nothing yet.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] before the start or after the end; `Damaged`; `Disk`.
    pub fn read(
        &mut self,
        from: EndOffset,
        max_bytes: u64,
        up_to: EndOffset,
        at_least_one: bool,
    ) -> Result<Option<ReadSlice>, ReadError> {
        if from < self.start || from > self.end {
            return Err(ReadError::OutOfRange { start: self.start, end: self.end });
        }
        let up_to = up_to.min(self.end);
        if from >= up_to {
            return Ok(None);
        }
        let mut base = self.floor_base(from.0);
        loop {
            let wanted = Wanted { from: from.0, up_to: up_to.0, max_bytes, at_least_one };
            let covers = self.next_base(base).is_some_and(|next| next <= up_to.0) || up_to == self.end;
            let found = self
                .ask(base, |segment| read_segment(segment, &wanted, covers))
                .or_else(|error| self.read_before_gap(base, &wanted, &error).ok_or(error))
                .map_err(|error| ReadError::scan(base, error))?;
            if let Found::Slice(slice) = &found {
                self.note_read(base, slice.position);
            }
            match (found, self.next_base(base)) {
                (Found::Slice(slice), Some(next)) if next < up_to.0 => {
                    return self
                        .checked((base, from), ReadSlice { end: SliceEnd::Boundary, ..slice })
                        .map(Some);
                }
                (Found::Slice(slice), _) => return self.checked((base, from), slice).map(Some),
                (Found::Nothing, Some(next)) if next < up_to.0 => base = next,
                (Found::Nothing | Found::TooLarge, _) => return Ok(None),
            }
        }
    }

    /// Makes a read from this offset check the header in the file, although the log remembers it. On a quiet partition even
    /// the latest batches are old.
    pub fn distrust_recent(&mut self, from: EndOffset) {
        if self.active.is_recent(from.0) {
            self.active.forget_recent();
        }
    }

    /// No checksum covers a base offset. A raised one looks like a gap from compaction, but overlaps the next batch (B42).
    fn checked(&self, (base, from): (i64, EndOffset), slice: ReadSlice) -> Result<ReadSlice, ReadError> {
        let slice = self.before_flaws((base, from), slice)?;
        if slice.base.0 <= from.0 || planted!(B42) {
            return Ok(slice);
        }
        let until = self.next_base(base).unwrap_or(self.end.0);
        overlap(&*slice.file, slice.position, until)
            .map_or(Ok(slice), |damage| Err(ReadError::scan(base, ScanError::Damaged(damage))))
    }

    /// A segment that ends before the next one begins is never kept open, but its own batches are served.
    fn read_before_gap(&self, base: i64, wanted: &Wanted, error: &ScanError) -> Option<Found> {
        let ScanError::Damaged(Damage {
            cause: BatchError::OffsetsNotIncreasing { expected: end, found },
            ..
        }) = error
        else {
            return None;
        };
        self.next_base(base).filter(|next| next == found && wanted.from < *end && end < next)?;
        let found = read_segment(&self.measure(base).open().ok()?, wanted, false).ok()?;
        (!matches!(found, Found::Nothing)).then_some(found)
    }

    /// The header of the first batch that ends after an offset; `None` at the end of the log.
    ///
    /// # Errors
    /// As [`Log::read`].
    pub fn header_at(&mut self, offset: EndOffset) -> Result<Option<BatchHeader>, ReadError> {
        let Some(slice) = self.read(offset, 1, self.end, true)? else { return Ok(None) };
        let mut head = [0; HEADER_BYTES];
        slice.file.read_at(&mut head, slice.position).map_err(ReadError::Disk)?;
        Ok(BatchHeader::decode(&head).ok())
    }
}

/// Whether the batch at a position ends after `until`, or after the next batch begins. Other damage is left to the reader.
pub(super) fn overlap(file: &dyn DiskFile, position: u64, until: i64) -> Option<Damage> {
    let header_at = |position| {
        let mut head = [0; HEADER_BYTES];
        let read = file.read_at(&mut head, position).ok()?;
        BatchHeader::decode(&head[..read]).ok().filter(|header| header.check().is_ok())
    };
    let header = header_at(position)?;
    let expected = header.end_offset().0;
    let found =
        if expected < until { header_at(position + header.total_bytes())?.base_offset } else { until };
    (found < expected)
        .then_some(Damage { position, cause: BatchError::OffsetsNotIncreasing { expected, found } })
}

struct Wanted {
    from: i64,
    up_to: i64,
    max_bytes: u64,
    at_least_one: bool,
}

enum Found {
    Slice(ReadSlice),
    /// No batch of the segment ends at or after the offset.
    Nothing,
    /// Not even one batch is visible, or fits.
    TooLarge,
}

fn read_segment(segment: &Segment, wanted: &Wanted, covers: bool) -> Result<Found, ScanError> {
    let Some(first) = segment.find(wanted.from)? else { return Ok(Found::Nothing) };
    let limit = if covers {
        segment.size
    } else {
        segment.find(wanted.up_to)?.map_or(segment.size, |location| location.position)
    };
    let Some(available) = limit.checked_sub(first.position).filter(|left| *left > 0) else {
        return Ok(Found::TooLarge);
    };
    let mut length = available.min(wanted.max_bytes);
    if length < first.bytes {
        if !wanted.at_least_one {
            return Ok(Found::TooLarge);
        }
        length = first.bytes;
    }
    if length < available {
        length = align(segment, &first, length)?;
    }
    let file = Arc::clone(&segment.file);
    Ok(Found::Slice(ReadSlice {
        file,
        position: first.position,
        length,
        base: LastOffset(first.base_offset),
        end: if length < available { SliceEnd::Limit } else { SliceEnd::CaughtUp },
        begins_empty: first.bytes == HEADER_BYTES as u64,
    }))
}

/// Ends the range where an indexed batch begins, if one does after the first batch: what would be cut off is
/// not sent in vain.
fn align(segment: &Segment, first: &BatchLocation, length: u64) -> Result<u64, ScanError> {
    let least = first.position + first.bytes;
    let floor = segment.floor_position(first.position + length)?;
    Ok(floor.filter(|position| *position >= least).map_or(length, |position| position - first.position))
}
