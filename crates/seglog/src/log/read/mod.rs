//! Reading: ranges of files, never bytes.

pub(crate) mod empty;
pub(crate) mod look_up;
pub(crate) mod search;
mod unchecked;
pub(crate) mod untimed;

use super::{Log, LogDamage, ReadError};
use crate::disk::DiskFile;
use crate::scan::{Damage, ScanError};
use crate::segment::{BatchLocation, Segment};
use base::{EndOffset, Instant, LastOffset, planted};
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
    /// For [`ReadSlice::checked_length`]. `None` if the batches were just appended, or just checked in memory.
    pub unchecked: Option<Unchecked>,
}

/// The bounds of a slice's segment.
#[derive(Clone, Copy, Debug)]
pub struct Unchecked {
    pub(super) segment: i64,
    pub(super) size: u64,
    pub(super) until: i64,
    pub(super) last_epoch: i32,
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
            let until = self.next_base(base).unwrap_or(self.end.0);
            let last_epoch = self.epochs.epoch_of(EndOffset(until - 1)).map_or(i32::MAX, |epoch| epoch.0);
            let wanted = Wanted { from: from.0, up_to: up_to.0, max_bytes, at_least_one, until, last_epoch };
            let covers = self.next_base(base).is_some_and(|next| next <= up_to.0) || up_to == self.end;
            let found = self
                .ask(base, |segment| read_segment(segment, &wanted, covers))
                .or_else(|error| self.read_before_gap(base, &wanted, &error).ok_or(error))
                .map_err(|error| ReadError::scan(base, error))?;
            match (found, self.next_base(base)) {
                (Found::Slice(mut slice, first), next) => {
                    if next.is_some_and(|next| next < up_to.0) {
                        slice.end = SliceEnd::Boundary;
                    }
                    let mut slice = self.before_flaws((base, from), slice)?;
                    let bytes = slice.position..slice.position + slice.length;
                    if first.header.is_some()
                        && let Some(position) = self.first_shifted(base, from, bytes)?
                    {
                        (slice.length, slice.end) = (position - slice.position, SliceEnd::Boundary);
                    }
                    return self.check_first((base, from), &*slice.file, &first).map(|()| Some(slice));
                }
                (Found::Nothing, next) => {
                    self.first_shifted(base, from, u64::MAX..u64::MAX)?;
                    let Some(next) = next.filter(|next| *next < up_to.0) else { return Ok(None) };
                    base = next;
                }
                (Found::TooLarge, _) => return Ok(None),
            }
        }
    }

    /// Makes reads check the last batches too, unless they were just appended.
    pub fn expire_recent(&mut self, now: Instant) {
        self.active.recent.expire(now);
    }

    /// Checks the fields that no checksum covers. A raised base offset looks like a gap from compaction, but overlaps the next
    /// batch (B42).
    fn check_first(
        &mut self,
        (base, from): (i64, EndOffset),
        file: &dyn DiskFile,
        first: &BatchLocation,
    ) -> Result<(), ReadError> {
        let Some(header) = first.header else { return Ok(()) };
        let (start, end) = (header.base_offset, header.end_offset().0);
        let until = self.next_base(base).unwrap_or(self.end.0);
        if (start > from.0 || first.follows_gap || end > until)
            && !planted!(B42)
            && let Some(damage) = overlap(file, first.position, until)
        {
            return Err(ReadError::scan(base, ScanError::Damaged(damage)));
        }
        if self.has_corrupt_epoch(&header) {
            return Err(ReadError::Damaged(LogDamage::Quarantined { start, end }));
        }
        Ok(())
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
    let found = header_at(position + header.total_bytes()).map_or(until, |next| next.base_offset.min(until));
    (found < expected)
        .then_some(Damage { position, cause: BatchError::OffsetsNotIncreasing { expected, found } })
}

struct Wanted {
    from: i64,
    up_to: i64,
    max_bytes: u64,
    at_least_one: bool,
    /// The offset after the segment, and the leader epoch before that.
    until: i64,
    last_epoch: i32,
}

enum Found {
    /// With its first batch.
    Slice(ReadSlice, BatchLocation),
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
    let slice = ReadSlice {
        file,
        position: first.position,
        length,
        base: LastOffset(first.base_offset),
        end: if length < available { SliceEnd::Limit } else { SliceEnd::CaughtUp },
        begins_empty: first.bytes == HEADER_BYTES as u64,
        unchecked: (!segment.recent.is_trusted(first.position)).then_some(Unchecked {
            segment: segment.base,
            size: segment.size,
            until: wanted.until,
            last_epoch: wanted.last_epoch,
        }),
    };
    Ok(Found::Slice(slice, first))
}

/// Ends the range where an indexed batch begins, if one does after the first batch: what would be cut off is
/// not sent in vain.
fn align(segment: &Segment, first: &BatchLocation, length: u64) -> Result<u64, ScanError> {
    let least = first.position + first.bytes;
    let floor = segment.floor_position(first.position + length)?;
    Ok(floor.filter(|position| *position >= least).map_or(length, |position| position - first.position))
}
