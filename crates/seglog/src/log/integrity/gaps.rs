//! The gap indexes of an open log: reads compare them, and the active segment's grows with the gaps that it copies.

use crate::disk::DiskError;
use crate::gap_index::{GapCheck, GapIndex, Gaps, Shifted};
use crate::log::closed::Closed;
use crate::log::{Log, ReadError};
use crate::scan::{LocatedBatch, ScanError};
use base::EndOffset;
use std::ops::Range;
use wire::record::BatchHeader;

impl Log {
    /// Whether a read from this offset may compare headers with a gap index.
    #[must_use]
    pub fn may_have_gaps(&self, from: EndOffset) -> bool {
        let segment = self.closed.get(&self.floor_base(from.0)).map_or(Some(&self.active), Closed::open);
        segment
            .map_or(self.config.compacts || from < self.cleaned_to(), |segment| segment.gap_index.is_some())
    }

    /// The position of the first batch among the bytes of a read that contradicts the segment's gap index (B46). Fails if the
    /// read begins with such a batch, or has skipped one.
    pub(in crate::log) fn first_shifted(
        &self,
        base: i64,
        from: EndOffset,
        bytes: Range<u64>,
    ) -> Result<Option<u64>, ReadError> {
        let Some(segment) = self.closed.get(&base).map_or(Some(&self.active), Closed::open) else {
            return Ok(None);
        };
        let mut check =
            GapCheck::new(segment.gap_index.clone(), segment.size, self.next_base(base)).starting_at(from.0);
        while let Some(Shifted { offsets, damage }) = check.next_shifted(&*segment.file, bytes.end) {
            if damage.position > bytes.start {
                return Ok(Some(damage.position));
            }
            if damage.position == bytes.start || offsets.end > from.0 {
                return Err(ReadError::scan(base, ScanError::Damaged(damage)));
            }
        }
        Ok(None)
    }

    /// Precedes the write of these batches, so that recovery finds an entry for each real gap.
    pub(in crate::log) fn index_gaps(&mut self, headers: &[BatchHeader]) -> Result<(), DiskError> {
        let ends = std::iter::once(self.end).chain(headers.iter().map(BatchHeader::end_offset));
        if headers.iter().zip(ends).all(|(header, end)| header.base_offset <= end.0) {
            return Ok(());
        }
        let mut position = self.active.size;
        let last =
            self.active.header_before(position).ok().flatten().filter(|it| it.end_offset() == self.end);
        let last = last.map(|header| LocatedBatch { header, position: position - header.total_bytes() });
        let mut gaps = Gaps::after(self.active.base, self.end.0, last.as_ref());
        for &header in headers {
            gaps.note(&LocatedBatch { header, position });
            position += header.total_bytes();
        }
        self.extend_gap_index(&gaps)
    }

    /// The active segment is about to be closed.
    pub(in crate::log) fn close_gap_index(&mut self) -> Result<(), DiskError> {
        if self.active.gap_index.is_none() {
            return Ok(());
        }
        let mut gaps = Gaps::after(self.active.base, self.end.0, None);
        gaps.close(self.active.size);
        self.extend_gap_index(&gaps)
    }

    fn extend_gap_index(&mut self, gaps: &Gaps) -> Result<(), DiskError> {
        let base = self.active.base;
        let index = match &mut self.active.gap_index {
            Some(index) => index,
            none => {
                let created = self
                    .dir
                    .in_partition(&self.path, || GapIndex::create(&**self.dir.disk(), &self.path, base));
                self.flush.note_dir_dirty();
                none.insert(self.dir.fence_on_error(created)?)
            }
        };
        self.flush.note_side_file(base, index.file());
        self.dir.fence_on_error(index.extend(self.active.size, gaps))
    }
}
