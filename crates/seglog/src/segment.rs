//! One segment: a stretch of batches in one file, and its indexes.

mod batches;
mod index_files;
mod recent;

pub(crate) use batches::{read_batch, read_records};
pub(crate) use index_files::{IndexWrite, open_index, read_index};

use crate::dir::Indexed;
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, OpenMode};
use crate::gap_index::GapIndex;
use crate::index::{
    Entry, IndexFile, OffsetEntry, SegmentIndex, TimeEntry, TimePoint, encode_entries, relative,
};
use crate::names::{FileKind, Stage, path};
use crate::scan::{Damage, HeaderScan, LocatedBatch, ScanError, is_untimed};
use base::{Timestamp, hit, planted};
use recent::Recent;
use std::sync::Arc;
use wire::record::{BatchError, BatchHeader};

/// Where a segment's indexes are.
#[derive(Debug)]
pub(crate) enum Index {
    Memory(SegmentIndex),
    Files { offsets: IndexFile, times: IndexFile },
}

/// An open segment.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) base: i64,
    pub(crate) file: Arc<dyn DiskFile>,
    /// Bytes of the file that are batches.
    pub(crate) size: u64,
    pub(crate) index: Index,
    pub(crate) gap_index: Option<GapIndex>,
    /// The latest timestamp in the segment.
    pub(crate) latest: TimePoint,
    /// Max timestamp of the first batch.
    pub(crate) first_timestamp: Option<i64>,
    /// When the file last changed, by the wall clock.
    pub(crate) modified: Timestamp,
    /// Index entries that are in the files already.
    pub(crate) written: (usize, usize),
    pub(crate) recent: Recent,
    /// Up to where space in the file system is reserved.
    reserved: u64,
    /// A failed write has left bytes behind `size`.
    pub(crate) has_torn_end: bool,
    /// A batch without a max timestamp was noted since the segment was opened.
    pub(crate) has_untimed: bool,
}

/// From this size on a segment will probably grow further, and space is reserved in advance: a quarter of its size, up
/// to the maximum. Appending a block with reserved space costs the kernel two thirds of appending one without (0.25
/// against 0.35 CPU-s/GB in writes of 128 KiB on ext4).
const RESERVE_FROM: u64 = 4 << 20;
const RESERVE_MAX: u64 = 16 << 20;

/// Where a walk ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScanEnd {
    /// The byte after the last batch.
    pub(crate) position: u64,
    /// The offset after it.
    pub(crate) end: i64,
    /// The last batch, if there was one.
    pub(crate) last: Option<LocatedBatch>,
}

/// A batch's place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchLocation {
    pub(crate) base_offset: i64,
    pub(crate) position: u64,
    pub(crate) bytes: u64,
    /// As it is in the file. `None` if the place is remembered.
    pub(crate) header: Option<BatchHeader>,
    /// The batch before it in the file ends earlier, and no index entry confirms its offsets.
    pub(crate) follows_gap: bool,
}

impl Segment {
    /// Makes the files of an empty segment; what a failed attempt may have left under the name is emptied.
    pub(crate) fn create(disk: &dyn Disk, dir: &str, base: i64) -> Result<Self, DiskError> {
        let file = disk.open(&path(dir, base, FileKind::Log, Stage::Live), OpenMode::Replace)?;
        Ok(Self::with_index(base, file, 0, Index::Memory(SegmentIndex::default())))
    }

    /// A segment with an existing file.
    pub(crate) fn of_file(base: i64, file: Arc<dyn DiskFile>, index: Index) -> Result<Self, DiskError> {
        let (size, modified) = (file.length()?, file.modified()?);
        Ok(Self { modified, ..Self::with_index(base, file, size, index) })
    }

    pub(crate) fn with_index(base: i64, file: Arc<dyn DiskFile>, size: u64, index: Index) -> Self {
        let (latest, recent) = (TimePoint::NONE, Recent::default());
        Self {
            base,
            file,
            size,
            index,
            gap_index: None,
            latest,
            first_timestamp: None,
            modified: Timestamp::NONE,
            written: (0, 0),
            recent,
            reserved: 0,
            has_torn_end: false,
            has_untimed: false,
        }
    }

    /// A file that is only scanned.
    pub(crate) fn unindexed(base: i64, file: Arc<dyn DiskFile>, size: u64) -> Self {
        Self::with_index(base, file, size, Index::Memory(SegmentIndex::default()))
    }

    /// Prepares for an append that ends at `end`, if the disk has room for the bytes ahead.
    pub(crate) fn reserve(&mut self, end: u64, has_room: impl FnOnce(u64) -> bool) {
        if end <= self.reserved || self.size < RESERVE_FROM {
            return;
        }
        let ahead = (self.size / 4).min(RESERVE_MAX);
        if has_room(ahead) {
            self.file.reserve(self.size, end - self.size + ahead);
            self.reserved = end + ahead;
        }
    }

    /// The segment will not grow any more.
    pub(crate) fn release(&mut self) {
        if self.reserved > self.size {
            self.file.release(self.size);
        }
        self.reserved = 0;
    }

    /// The same file, without indexes, for a walk during which the log may change.
    pub(crate) fn view(&self) -> Self {
        let index = Index::Memory(SegmentIndex::default());
        Self::with_index(self.base, Arc::clone(&self.file), self.size, index)
    }

    /// Opens a closed segment, looking at nothing but the ends of its indexes; returns it with the offset after
    /// its last batch.
    pub(crate) fn open_closed(
        disk: &dyn Disk,
        dir: &str,
        place: (i64, u32),
    ) -> Result<(Self, Option<i64>), ScanError> {
        let (segment, end) = Self::open_indexed(disk, dir, place)?;
        Ok((Self { gap_index: GapIndex::open(disk, dir, segment.base), ..segment }, end))
    }

    fn open_indexed(
        disk: &dyn Disk,
        dir: &str,
        (base, index_interval): (i64, u32),
    ) -> Result<(Self, Option<i64>), ScanError> {
        let file = disk.open(&path(dir, base, FileKind::Log, Stage::Live), OpenMode::Read)?;
        if let Some(small) = Self::open_small(base, &file, index_interval)? {
            return Ok(small);
        }
        let offsets = open_index::<OffsetEntry>(disk, &path(dir, base, FileKind::OffsetIndex, Stage::Live))?;
        let times = open_index::<TimeEntry>(disk, &path(dir, base, FileKind::TimeIndex, Stage::Live))?;
        let (Some(offsets), Some(times)) = (offsets, times) else {
            let size = file.length()?;
            return Self::rebuild_to_end(disk, dir, base, file, size);
        };
        let last_offset = offsets.last::<OffsetEntry>()?;
        let last_time = times.last::<TimeEntry>()?;
        let mut segment = Self::of_file(base, file, Index::Files { offsets, times })?;
        if let Some(entry) = last_time {
            segment.latest =
                TimePoint { timestamp: entry.timestamp, offset: base + i64::from(entry.relative) };
        }
        match segment.end_if_true(last_offset) {
            Err(ScanError::Damaged(_)) | Ok(None) if !planted!(B7) => {
                Self::rebuild_to_end(disk, dir, base, segment.file, segment.size)
            }
            Ok(end) => Ok((segment, end)),
            Err(error) => Err(error),
        }
    }

    /// Opens a closed segment that is so small that an index of it has one entry at most: walking all of it costs less than
    /// opening two more files. `None` if it is larger, or damaged.
    fn open_small(
        base: i64,
        file: &Arc<dyn DiskFile>,
        index_interval: u32,
    ) -> Result<Option<(Self, Option<i64>)>, ScanError> {
        let mut segment = Self::of_file(base, Arc::clone(file), Index::Memory(SegmentIndex::default()))?;
        if segment.size > u64::from(index_interval) {
            return Ok(None);
        }
        match segment.resume(SegmentIndex::default(), index_interval, None) {
            Ok(walked) => {
                segment.note_end();
                segment.mark_written();
                Ok(Some((segment, Some(walked.end))))
            }
            Err(ScanError::Damaged(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The end of the segment, if its indexes are valid: the last entry of the offset index must match a batch; the
    /// last of the time index must match the batch with the latest timestamp, as far as that can be checked without
    /// reading the whole segment (rule B7).
    fn end_if_true(&self, last: Option<OffsetEntry>) -> Result<Option<i64>, ScanError> {
        if self.size == 0 {
            return Ok(Some(self.base));
        }
        let named = self.find_located(self.latest.offset)?;
        if named.is_none_or(|located| located.header.max_timestamp != self.latest.timestamp) {
            return Ok(None);
        }
        let mut header_scan = self.walk_from(last)?;
        while let Some(located) = header_scan.next()? {
            if located.header.max_timestamp > self.latest.timestamp {
                return Ok(None);
            }
        }
        Ok(Some(header_scan.expected()))
    }

    /// Reads headers from the batch of an index entry on; the entry must match the batch.
    fn scan_from_entry(&self, entry: OffsetEntry) -> Result<HeaderScan<'_>, ScanError> {
        let position = u64::from(entry.position);
        let expected = self.base + i64::from(entry.relative);
        let mut header_scan = HeaderScan::new(&*self.file, position, self.size, self.base);
        let cause = match header_scan.next()? {
            Some(located) if located.header.last_offset().0 == expected || planted!(B7) => {
                header_scan.rewind(position, self.base);
                return Ok(header_scan);
            }
            Some(located) => {
                BatchError::OffsetsNotIncreasing { expected, found: located.header.last_offset().0 }
            }
            None => BatchError::Truncated { needed: 1, present: 0 },
        };
        Err(ScanError::Damaged(Damage { position, cause }))
    }

    /// Makes the indexes from the log and writes their files, which are only a convenience for the next time.
    pub(crate) fn rebuild(
        disk: &dyn Disk,
        dir: &str,
        base: i64,
        file: Arc<dyn DiskFile>,
        size: u64,
    ) -> Result<Self, ScanError> {
        Self::rebuild_to_end(disk, dir, base, file, size).map(|(segment, _)| segment)
    }

    fn rebuild_to_end(
        disk: &dyn Disk,
        dir: &str,
        base: i64,
        file: Arc<dyn DiskFile>,
        size: u64,
    ) -> Result<(Self, Option<i64>), ScanError> {
        hit!(index_rebuilt);
        let mut segment = Self::of_file(base, file, Index::Memory(SegmentIndex::default()))?;
        // An unfinished write may have left more in the file.
        segment.size = size;
        let walked = segment.resume(SegmentIndex::default(), crate::log::INDEX_INTERVAL_DEFAULT, None)?;
        segment.note_end();
        for write in segment.index_writes(dir, true) {
            // A failure leaves the index in memory, which is as good.
            let _ = write.run(disk);
        }
        Ok((segment, Some(walked.end)))
    }

    /// Notes a batch that is in the file.
    pub(crate) fn note(&mut self, header: &BatchHeader, position: u64, interval: u32) {
        let stamp = TimePoint { timestamp: header.max_timestamp, offset: header.last_offset().0 };
        if stamp.timestamp > self.latest.timestamp {
            self.latest = stamp;
        }
        self.has_untimed |= is_untimed(header);
        if position == 0 {
            self.first_timestamp = Some(header.max_timestamp);
        }
        if let Index::Memory(index) = &mut self.index {
            index.note(self.base, header, position, self.latest, interval);
        }
    }

    /// Bytes of the longer index, if it is in memory.
    pub(crate) fn index_bytes(&self) -> usize {
        match &self.index {
            Index::Memory(index) => index.bytes(),
            Index::Files { .. } => 0,
        }
    }

    /// No batch will follow: the time index gets its last entry, as in Kafka.
    pub(crate) fn note_end(&mut self) {
        if let Index::Memory(index) = &mut self.index {
            index.note_time(self.base, self.latest);
        }
    }

    /// The first batch that ends at or after `target`. `None` if all end before.
    pub(crate) fn find(&self, target: i64) -> Result<Option<BatchLocation>, ScanError> {
        if self.recent.covers(target) {
            return Ok(self.recent.find(target));
        }
        let entry = match relative(self.base, target) {
            None => None,
            Some(target) => match &self.index {
                Index::Memory(index) => index.floor_offset(target),
                Index::Files { offsets, .. } => {
                    offsets.search::<OffsetEntry>(|entry| entry.relative <= target)?
                }
            },
        };
        self.walk_to(entry, target)
    }

    /// The files that have to be read from the device to find an offset. `None` if the data is in memory, as far as
    /// that is known.
    pub(crate) fn unread_for(&self, target: i64) -> Option<Self> {
        if self.recent.covers(target) {
            return None;
        }
        let target = relative(self.base, target);
        let (entry, index) = match &self.index {
            Index::Memory(index) => {
                let entry = target.and_then(|target| index.floor_offset(target));
                let offsets = entry.into_iter().collect();
                (entry, Index::Memory(SegmentIndex::new(offsets, Vec::new())))
            }
            Index::Files { offsets, times } => {
                let index = Index::Files { offsets: offsets.clone(), times: times.clone() };
                if !offsets.is_cached() {
                    return Some(Self::with_index(self.base, Arc::clone(&self.file), self.size, index));
                }
                let before = |target: u32| offsets.search::<OffsetEntry>(|entry| entry.relative <= target);
                (target.and_then(|target| before(target).ok().flatten()), index)
            }
        };
        let position = entry.map_or(0, |entry| u64::from(entry.position));
        // An entry that is wrong is found out by the read.
        let length = self.size.checked_sub(position)?.min(u64::from(crate::log::INDEX_INTERVAL_DEFAULT));
        let is_cached = self.file.is_cached(position, length);
        (!is_cached).then(|| Self::with_index(self.base, Arc::clone(&self.file), self.size, index))
    }

    /// As [`Segment::find`], with the header.
    pub(crate) fn find_located(&self, target: i64) -> Result<Option<LocatedBatch>, ScanError> {
        let Some(location) = self.find(target)? else { return Ok(None) };
        HeaderScan::new(&*self.file, location.position, self.size, self.base).next()
    }

    /// The offset after the last batch before `position`, where a batch begins or the segment ends.
    pub(crate) fn end_before(&self, position: u64) -> Result<i64, ScanError> {
        Ok(self.header_before(position)?.map_or(self.base, |header| header.end_offset().0))
    }

    /// The header of that batch.
    pub(crate) fn header_before(&self, position: u64) -> Result<Option<BatchHeader>, ScanError> {
        let Some(before) = position.checked_sub(1) else { return Ok(None) };
        let start = self.floor_position(before)?.unwrap_or(0);
        let (mut header_scan, mut last) = (HeaderScan::new(&*self.file, start, position, self.base), None);
        while let Some(located) = header_scan.next()? {
            last = Some(located.header);
        }
        Ok(last)
    }

    fn walk_to(&self, entry: Option<OffsetEntry>, target: i64) -> Result<Option<BatchLocation>, ScanError> {
        let mut header_scan = self.walk_from(entry)?;
        let mut expected = if entry.is_some() { i64::MAX } else { self.base };
        while let Some(LocatedBatch { header, position }) = header_scan.next()? {
            if header.last_offset().0 >= target {
                let (base_offset, bytes) = (header.base_offset, header.total_bytes());
                let follows_gap = base_offset > expected;
                return Ok(Some(BatchLocation {
                    base_offset,
                    position,
                    bytes,
                    header: Some(header),
                    follows_gap,
                }));
            }
            expected = header_scan.expected();
        }
        Ok(None)
    }

    /// A walk from an entry's batch, or from the beginning.
    pub(crate) fn walk_from(&self, entry: Option<OffsetEntry>) -> Result<HeaderScan<'_>, ScanError> {
        match entry {
            Some(entry) => self.scan_from_entry(entry),
            None => Ok(HeaderScan::new(&*self.file, 0, self.size, self.base)),
        }
    }

    /// The position of the last indexed batch at or before `target`, if there is one.
    pub(crate) fn floor_position(&self, target: u64) -> Result<Option<u64>, DiskError> {
        let entry = match &self.index {
            Index::Memory(index) => index.floor_position(target),
            Index::Files { offsets, .. } => {
                offsets.search::<OffsetEntry>(|entry| u64::from(entry.position) <= target)?
            }
        };
        Ok(entry.map(|entry| u64::from(entry.position)))
    }

    /// An offset before which no batch has a timestamp of at least `target`. The index entry is compared with its
    /// batch.
    pub(crate) fn offset_before_time(&self, target: i64) -> Result<i64, ScanError> {
        let entry = match &self.index {
            Index::Memory(index) => index.before_time(target),
            Index::Files { times, .. } => times.search::<TimeEntry>(|entry| entry.timestamp < target)?,
        };
        let Some(entry) = entry else { return Ok(self.base) };
        let offset = self.base + i64::from(entry.relative);
        self.check_time(entry.timestamp, offset)?;
        Ok(offset)
    }

    /// Checks that the batch of a time entry has the entry's timestamp.
    fn check_time(&self, timestamp: i64, offset: i64) -> Result<(), ScanError> {
        let named = self.find_located(offset)?;
        if named.is_some_and(|located| located.header.max_timestamp == timestamp || planted!(B7)) {
            return Ok(());
        }
        let position = named.map_or(self.size, |located| located.position);
        let cause = BatchError::OffsetsNotIncreasing { expected: offset, found: offset };
        Err(ScanError::Damaged(Damage { position, cause }))
    }

    /// The part of the indexes that is not in their files yet. `last` means that no entry will follow.
    pub(crate) fn index_writes(&self, dir: &str, last: bool) -> Vec<IndexWrite> {
        self.index_writes_as(dir, last, Stage::Live)
    }

    /// As [`Segment::index_writes`], for files of another stage.
    pub(crate) fn index_writes_as(&self, dir: &str, last: bool, stage: Stage) -> Vec<IndexWrite> {
        let Index::Memory(index) = &self.index else { return Vec::new() };
        let (offsets, times) = self.written;
        let write = |kind, bytes: Vec<u8>, at: usize| IndexWrite {
            path: path(dir, self.base, kind, stage),
            bytes,
            at: at as u64,
            last,
        };
        let new_offsets = encode_entries(index.offsets.get(offsets..).unwrap_or_default());
        let new_times = encode_entries(index.times.get(times..).unwrap_or_default());
        vec![
            write(FileKind::OffsetIndex, new_offsets, offsets * OffsetEntry::BYTES),
            write(FileKind::TimeIndex, new_times, times * TimeEntry::BYTES),
        ]
    }

    /// Cuts off what the index files have beyond the entries that were taken over from them.
    pub(crate) fn trim_index_files(&self, disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
        let (offsets, times) = self.written;
        for (kind, length) in [
            (FileKind::OffsetIndex, offsets * OffsetEntry::BYTES),
            (FileKind::TimeIndex, times * TimeEntry::BYTES),
        ] {
            match disk.open(&path(dir, self.base, kind, Stage::Live), OpenMode::Write) {
                Ok(file) if file.length()? > length as u64 => file.truncate(length as u64)?,
                Ok(_) => {}
                Err(error) if error.kind == DiskErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The entries that [`Segment::index_writes`] hands out are now in the files.
    pub(crate) fn mark_written(&mut self) {
        if let Index::Memory(index) = &self.index {
            self.written = (index.offsets.len(), index.times.len());
        }
    }

    /// The current extent of the index, to be recorded once it is in its files.
    pub(crate) fn indexed(&self) -> Indexed {
        let count = |entries: usize| u32::try_from(entries).unwrap_or(0);
        match &self.index {
            Index::Memory(index) => Indexed {
                base: self.base,
                offsets: count(index.offsets.len()),
                times: count(index.times.len()),
            },
            Index::Files { .. } => Indexed { base: self.base, ..Indexed::default() },
        }
    }

    /// These entries are now in the files.
    pub(crate) fn mark_written_to(&mut self, indexed: Indexed) {
        self.written =
            (self.written.0.max(indexed.offsets as usize), self.written.1.max(indexed.times as usize));
    }

    /// Cuts the segment at `position`, where a batch begins. The latest timestamp is found again by walking
    /// from the last index entry.
    pub(crate) fn cut(&mut self, position: u64, interval: u32) -> Result<(), ScanError> {
        self.file.truncate(position)?;
        self.size = position;
        self.recent.clear();
        let mut index = match std::mem::replace(&mut self.index, Index::Memory(SegmentIndex::default())) {
            Index::Memory(index) => index,
            Index::Files { offsets, times } => {
                let index = SegmentIndex::new(offsets.read_all()?, times.read_all()?);
                self.written = (index.offsets.len(), index.times.len());
                index
            }
        };
        index.truncate(position);
        self.written = (self.written.0.min(index.offsets.len()), self.written.1.min(index.times.len()));
        self.resume(index, interval, None).map(|_| ())
    }

    /// Takes over an index of the file's beginning and notes the batches after it, up to the one that ends at
    /// or after `until`, or to the end. An index that does not fit the log is dropped (rule B7).
    pub(crate) fn resume(
        &mut self,
        index: SegmentIndex,
        interval: u32,
        until: Option<i64>,
    ) -> Result<ScanEnd, ScanError> {
        let from = self.take_index(index)?;
        self.load_first_timestamp()?;
        let file = Arc::clone(&self.file);
        let mut header_scan = HeaderScan::new(&*file, from, self.size, self.base);
        let mut last = None;
        while until.is_none_or(|until| header_scan.expected() < until) {
            let Some(located) = header_scan.next()? else { break };
            self.note(&located.header, located.position, interval);
            last = Some(located);
        }
        Ok(ScanEnd { position: header_scan.position(), end: header_scan.expected(), last })
    }

    /// Uses an index if the last entry of each kind matches its batch. Returns the position of the last entry's batch.
    fn take_index(&mut self, index: SegmentIndex) -> Result<u64, ScanError> {
        let last = (index.offsets.last().copied(), index.times.last().copied());
        self.index = Index::Memory(index);
        self.latest = TimePoint::NONE;
        match self.ends_of_index(last) {
            Ok((position, latest)) => {
                self.latest = latest;
                Ok(position)
            }
            Err(ScanError::Damaged(_)) => {
                hit!(index_dropped);
                self.written = (0, 0);
                self.index = Index::Memory(SegmentIndex::default());
                Ok(0)
            }
            Err(error) => Err(error),
        }
    }

    fn ends_of_index(
        &self,
        (offset, time): (Option<OffsetEntry>, Option<TimeEntry>),
    ) -> Result<(u64, TimePoint), ScanError> {
        let position = self.walk_from(offset)?.position();
        let Some(entry) = time else { return Ok((position, TimePoint::NONE)) };
        let offset = self.base + i64::from(entry.relative);
        self.check_time(entry.timestamp, offset)?;
        Ok((position, TimePoint { timestamp: entry.timestamp, offset }))
    }

    /// Finds out when the segment began, by its first batch.
    pub(crate) fn load_first_timestamp(&mut self) -> Result<(), ScanError> {
        if self.first_timestamp.is_none() && self.size > 0 {
            let first = HeaderScan::new(&*self.file, 0, self.size, self.base).next()?;
            self.first_timestamp = first.map(|located| located.header.max_timestamp);
        }
        Ok(())
    }
}
