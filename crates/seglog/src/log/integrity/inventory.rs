//! Finds missing and truncated segments long before the scrubber does, by reading only their ends.
//!
//! The search runs without the log's lock, and writes nothing. It only yields suspects, because retention, compaction and truncation
//! continue meanwhile.

use crate::dir::{GapRule, LogDir};
use crate::disk::{DiskErrorKind, DiskFile, OpenMode};
use crate::index::{OffsetEntry, SegmentIndex};
use crate::log::Log;
use crate::names::{FileKind, Stage, path};
use crate::scan::ScanError;
use crate::segment::{Index, Segment, open_index};
use base::EndOffset;
use std::sync::Arc;
use wire::record::HEADER_BYTES;

/// The segments that a log should have.
#[derive(Debug)]
pub struct Inventory {
    dir: Arc<LogDir>,
    path: Arc<str>,
    /// The base offset and the least size of each.
    segments: Vec<(i64, u64)>,
    active: Arc<dyn DiskFile>,
    /// Set for the first inventory: a segment that was missing at the start shows only in the end of the one before.
    gaps: Option<GapRule>,
}

impl Log {
    /// `None` if the log has no records.
    pub fn inventory(&mut self) -> Option<Inventory> {
        let is_first = !std::mem::replace(&mut self.are_ends_checked, true);
        let active = self.inventory_of_active()?;
        let closed = self.closed.iter().map(|(base, segment)| (*base, segment.known_size().unwrap_or(1)));
        Some(Inventory {
            segments: closed.chain(active.segments).collect(),
            gaps: is_first.then(|| self.gap_rule()),
            ..active
        })
    }

    /// The same for the active segment alone.
    #[must_use]
    pub fn inventory_of_active(&self) -> Option<Inventory> {
        (self.start < self.end).then(|| Inventory {
            dir: Arc::clone(&self.dir),
            path: Arc::clone(&self.path),
            segments: vec![(self.active.base, self.active.size)],
            active: Arc::clone(&self.active.file),
            gaps: None,
        })
    }

    /// What is wrong with a suspect of an [`Inventory`], if anything. Waits for the device.
    pub fn examine_segment(&mut self, base: i64) -> Option<String> {
        let damage = self.damage_of_segment(base)?;
        let mut later = self.closed.keys().copied().chain([self.active.base]);
        self.incomplete_to =
            self.incomplete_to.max(EndOffset(later.find(|next| *next > base).unwrap_or(i64::MAX)));
        Some(damage)
    }

    fn damage_of_segment(&mut self, base: i64) -> Option<String> {
        if self.floor_base(base.max(self.start.0)) != base || self.compact.is_swapping() || self.is_half_cut {
            return None;
        }
        let file = path(&self.path, base, FileKind::Log, Stage::Live);
        if self.dir.disk().length(&file).is_err_and(|error| error.kind == DiskErrorKind::NotFound) {
            return Some(format!("{file} is missing"));
        }
        match self.segment(base) {
            Ok(segment)
                if segment.file.length().ok()? >= segment.size
                    && (segment.size == 0 || !begins_with_hole(&*segment.file)) =>
            {
                None
            }
            Ok(_) => {
                self.quarantine_head(base);
                Some(format!("{file} was truncated by another program"))
            }
            Err(ScanError::Damaged(damage)) => {
                Some(format!("{file} is damaged, or the segment after it is missing: {}", damage.cause))
            }
            Err(ScanError::Disk(_)) => {
                self.are_ends_checked = false;
                None
            }
        }
    }

    /// Keeps readers from a hole at the beginning of a segment.
    fn quarantine_head(&mut self, base: i64) {
        if let Ok(Some(mut scrub)) = self.scrub_from(EndOffset(base))
            && let Ok(Some(flaw)) = scrub.step(1)
        {
            self.found_flaw(&scrub, flaw);
        }
    }
}

/// An append to a file that was emptied restores its length.
fn begins_with_hole(file: &dyn DiskFile) -> bool {
    let mut head = [1; HEADER_BYTES];
    file.read_at(&mut head, 0).is_ok() && head == [0; HEADER_BYTES]
}

impl Inventory {
    /// The base offsets of the segments that seem to be missing or short. Waits for the device.
    #[must_use]
    pub fn suspects(&self) -> Vec<i64> {
        let suspect = |(at, &(base, size)): (usize, &(i64, u64))| {
            let length = self.dir.disk().length(&path(&self.path, base, FileKind::Log, Stage::Live));
            let is_suspect = match (length, self.segments.get(at + 1)) {
                (Err(error), _) => error.kind == DiskErrorKind::NotFound,
                (Ok(length), _) if length < size => true,
                (Ok(_), None) => begins_with_hole(&*self.active),
                (Ok(_), Some((next, _))) => {
                    self.gaps.is_some_and(|gaps| !self.end_of(base).is_ok_and(|end| gaps.allows(end, *next)))
                }
            };
            is_suspect.then_some(base)
        };
        self.segments.iter().enumerate().filter_map(suspect).collect()
    }

    fn end_of(&self, base: i64) -> Result<i64, ScanError> {
        let (disk, path) = (&**self.dir.disk(), |kind| path(&self.path, base, kind, Stage::Live));
        let file = disk.open(&path(FileKind::Log), OpenMode::Read)?;
        let segment = Segment::of_file(base, file, Index::Memory(SegmentIndex::default()))?;
        let index = open_index::<OffsetEntry>(disk, &path(FileKind::OffsetIndex))?;
        let mut headers = segment.walk_from(index.map_or(Ok(None), |index| index.last())?)?;
        while headers.next()?.is_some() {}
        Ok(headers.expected())
    }
}
