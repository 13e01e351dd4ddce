//! The base offsets of the batches beside the gaps of a segment (`docs/internals/design/storage.md`).
//!
//! No CRC covers a base offset, and beside a gap a corrupt one can still fit its neighbours. Unlike Kafka's indexes, this one
//! is evidence against the log (rule B46): the checksum of an entry includes its batch's CRC, and that of the trailer the
//! extent of a closed segment. A stale, corrupt or unreadable entry proves nothing, and is ignored.

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, OpenMode};
use crate::index::{Entry, IndexFile, relative};
use crate::names::{FileKind, Stage, path, segment_file};
use crate::scan::{Damage, HeaderScan, LocatedBatch, until_damage};
use base::planted;
use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;
use wire::record::{BatchError, crc32c};

const ENTRY_BYTES: usize = 12;
/// Stands for the batch's CRC in the trailer, and changes with the format.
const MAGIC: u32 = u32::from_be_bytes(*b"OTG1");
const READ_ENTRIES: usize = 340;
const WRITE_BYTES: usize = 64 << 10;
const HEADER_WINDOW: usize = 16 << 10;

/// The position and the relative base offset of a batch, or in the trailer those of the segment's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct GapEntry {
    position: u32,
    relative: u32,
    checksum: u32,
}

/// An open index.
#[derive(Clone, Debug)]
pub(crate) struct GapIndex {
    file: IndexFile,
    base: i64,
    /// The trailer, if the segment is closed.
    last: Option<GapEntry>,
}

/// Compares the batches of a segment with its index, from front to back.
#[derive(Debug, Default)]
pub(crate) struct GapCheck {
    /// `None` if the segment has no valid index.
    index: Option<GapIndex>,
    /// That of the segment.
    size: u64,
    buffered: VecDeque<GapEntry>,
    /// The number of the entry after them.
    next: u64,
}

/// A batch with a corrupt base offset.
#[derive(Clone, Debug)]
pub(crate) struct Shifted {
    /// Where it was written.
    pub(crate) offsets: Range<i64>,
    pub(crate) damage: Damage,
}

/// Makes the entries for consecutive batches.
pub(crate) struct Gaps {
    base: i64,
    encoded: Vec<u8>,
    /// The end offset of the last batch.
    end: i64,
    /// Its entry, unless that is in the index.
    last: Option<GapEntry>,
}

/// Writes the index of a compacted or repaired segment. One without gaps gets no file.
pub(crate) struct GapWriter<'d> {
    disk: &'d dyn Disk,
    path: String,
    file: Option<Arc<dyn DiskFile>>,
    written: u64,
    gaps: Gaps,
}

impl GapEntry {
    fn of(base: i64, LocatedBatch { header, position }: &LocatedBatch) -> Option<Self> {
        Self::new(base, *position, header.base_offset, header.crc)
    }

    fn new(base: i64, position: u64, offset: i64, crc: u32) -> Option<Self> {
        let fields = [position, offset.cast_unsigned(), crc.into()].map(u64::to_be_bytes);
        Some(Self {
            position: position.try_into().ok()?,
            relative: relative(base, offset)?,
            checksum: crc32c(fields.as_flattened()),
        })
    }
}

impl Entry for GapEntry {
    const BYTES: usize = ENTRY_BYTES;

    fn decode(raw: &[u8]) -> Option<Self> {
        let [position, relative, checksum] = raw.as_chunks().0.first_chunk()?.map(u32::from_be_bytes);
        Some(Self { position, relative, checksum })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.extend([self.position, self.relative, self.checksum].map(u32::to_be_bytes).as_flattened());
    }

    fn follows(&self, before: &Self) -> bool {
        self.position > before.position
    }
}

impl GapIndex {
    /// That of the segment at `base` in a partition directory.
    pub(crate) fn open(disk: &dyn Disk, dir: &str, base: i64) -> Option<Self> {
        Self::open_as(OpenMode::Read, disk, dir, base).ok()
    }

    /// The same if `disk` is the partition's directory.
    pub(crate) fn open_in(disk: &dyn Disk, base: i64) -> Option<Self> {
        let file = disk.open(&segment_file(base, FileKind::GapIndex, Stage::Live), OpenMode::Read).ok()?;
        Self::of_file(file, base).ok()
    }

    /// An empty one for the active segment.
    pub(crate) fn create(disk: &dyn Disk, dir: &str, base: i64) -> Result<Self, DiskError> {
        Self::open_as(OpenMode::Replace, disk, dir, base)
    }

    /// Replaces that of a verified segment in a stopped directory. Waits for the device.
    pub(crate) fn rebuild(disk: &dyn Disk, dir: &str, base: i64) -> Result<(), DiskError> {
        let segment = disk.open(&path(dir, base, FileKind::Log, Stage::Live), OpenMode::Read)?;
        let (mut writer, size) = (GapWriter::new(disk, dir, base), segment.length()?);
        let mut headers = HeaderScan::new(&*segment, 0, size, base);
        while let Some(batch) = until_damage(headers.next())? {
            writer.note(&batch)?;
        }
        if writer.finish(size)?.is_none() {
            return Ok(());
        }
        let [cleaned, live] = [Stage::Cleaned, Stage::Live].map(|it| path(dir, base, FileKind::GapIndex, it));
        disk.rename(&cleaned, &live)?;
        disk.sync_dir(dir)
    }

    /// That of a segment that becomes the active one with `size` bytes. Waits for the device if it has later entries.
    pub(crate) fn resume(
        disk: &dyn Disk,
        dir: &str,
        base: i64,
        size: u64,
    ) -> Result<Option<Self>, DiskError> {
        let mut index = match Self::open_as(OpenMode::Write, disk, dir, base) {
            Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        if index.last.is_some_and(|last| u64::from(last.position) >= size) {
            index.extend(size, &Gaps::after(base, base, None))?;
            index.file().sync_data()?;
        }
        Ok(Some(index))
    }

    fn open_as(mode: OpenMode, disk: &dyn Disk, dir: &str, base: i64) -> Result<Self, DiskError> {
        Self::of_file(disk.open(&path(dir, base, FileKind::GapIndex, Stage::Live), mode)?, base)
    }

    fn of_file(file: Arc<dyn DiskFile>, base: i64) -> Result<Self, DiskError> {
        let entries = file.length()? / ENTRY_BYTES as u64;
        let file = IndexFile::with_entries(file, entries);
        Ok(Self { last: file.last()?, file, base })
    }

    pub(crate) const fn file(&self) -> &Arc<dyn DiskFile> {
        self.file.file()
    }

    /// Adds entries to those of a segment's first `size` bytes. A failed append or a crash may have left others.
    pub(crate) fn extend(&mut self, size: u64, gaps: &Gaps) -> Result<(), DiskError> {
        let from = GapEntry::decode(&gaps.encoded).map_or(size, |first| size.min(first.position.into()));
        let (_, kept) = self.file.bisect(|entry: &GapEntry| u64::from(entry.position) < from)?;
        let (file, at) = (Arc::clone(self.file()), kept * ENTRY_BYTES as u64);
        let end = at + gaps.encoded.len() as u64;
        if end > at {
            file.write_at(&mut [IoSlice::new(&gaps.encoded)], at)?;
        }
        if file.length()? > end {
            file.truncate(end)?;
        }
        Self::of_file(file, self.base).map(|extended| *self = extended)
    }

    /// Reads the entries for so many bytes of batches from an offset on into the page cache.
    pub(crate) fn prefetch(&self, offset: i64, bytes: u64) {
        let count = bytes / wire::record::HEADER_BYTES as u64 + READ_ENTRIES as u64;
        self.file.prefetch::<GapEntry>(self.floor(offset), count);
    }

    /// The number of the last entry at or before an offset, or 0.
    fn floor(&self, offset: i64) -> u64 {
        let found = self.file.bisect(|entry: &GapEntry| self.base + i64::from(entry.relative) <= offset);
        found.map_or(0, |(_, after)| after.saturating_sub(1))
    }
}

impl GapCheck {
    /// For a segment of `size` bytes, whose successor begins at `until` unless it is the active one.
    pub(crate) fn new(index: Option<GapIndex>, size: u64, until: Option<i64>) -> Self {
        let fits = |index: &GapIndex| {
            until.is_none_or(|end| GapEntry::new(index.base, size, end, MAGIC) == index.last)
        };
        Self { index: index.filter(|index| fits(index) && !planted!(B46)), size, ..Self::default() }
    }

    pub(crate) const fn has_index(&self) -> bool {
        self.index.is_some()
    }

    /// Skips the batches before the one that has, or precedes, an offset.
    pub(crate) fn starting_at(self, offset: i64) -> Self {
        Self { next: self.index.as_ref().map_or(0, |index| index.floor(offset)), ..self }
    }

    /// The positions of successive calls must not descend.
    pub(crate) fn shifted(&mut self, &LocatedBatch { header, position }: &LocatedBatch) -> Option<Shifted> {
        let (entry, base) = self.seek(position)?;
        let (expected, found) = (base + i64::from(entry.relative), header.base_offset);
        (expected != found && GapEntry::new(base, position, expected, header.crc) == Some(entry)).then(|| {
            Shifted {
                offsets: expected..expected + i64::from(header.last_offset_delta) + 1,
                damage: Damage { position, cause: BatchError::OffsetsNotIncreasing { expected, found } },
            }
        })
    }

    /// Whether the index has this batch with its base offset. The positions of successive calls must not descend.
    pub(crate) fn confirms(&mut self, batch: &LocatedBatch) -> bool {
        self.seek(batch.position).is_some_and(|(entry, base)| GapEntry::of(base, batch) == Some(entry))
    }

    /// Whether the index has another base offset at the position of a batch. The positions of successive calls must not descend.
    pub(crate) fn contradicts(&mut self, batch: &LocatedBatch) -> bool {
        self.seek(batch.position).is_some_and(|(entry, base)| {
            u64::from(entry.position) == batch.position
                && base + i64::from(entry.relative) != batch.header.base_offset
        })
    }

    /// The next shifted batch that begins before the position `end`. Reads only the headers that have an entry.
    pub(crate) fn next_shifted(&mut self, segment: &dyn DiskFile, end: u64) -> Option<Shifted> {
        let mut headers = HeaderScan::through(HEADER_WINDOW, segment, 0, self.size, i64::MIN);
        loop {
            let position =
                Some(self.peek()?.position.into()).filter(|position| *position < end.min(self.size))?;
            headers.rewind(position, i64::MIN);
            let shifted = headers.next().ok().flatten().and_then(|batch| self.shifted(&batch));
            self.buffered.pop_front();
            if shifted.is_some() {
                return shifted;
            }
        }
    }

    /// The first entry at or after a position, and the segment's base offset.
    fn seek(&mut self, position: u64) -> Option<(GapEntry, i64)> {
        while u64::from(self.peek()?.position) < position {
            self.buffered.pop_front();
        }
        Some((self.peek()?, self.index.as_ref()?.base))
    }

    fn peek(&mut self) -> Option<GapEntry> {
        if self.buffered.is_empty() {
            self.buffered = self.index.as_ref()?.file.read(self.next, READ_ENTRIES).ok()?.into();
            self.next += self.buffered.len() as u64;
        }
        self.buffered.front().copied()
    }
}

impl Gaps {
    /// For the batches after the offset `end`, where `last` ends.
    pub(crate) fn after(base: i64, end: i64, last: Option<&LocatedBatch>) -> Self {
        Self { base, encoded: Vec::new(), end, last: last.and_then(|batch| GapEntry::of(base, batch)) }
    }

    pub(crate) fn note(&mut self, batch: &LocatedBatch) {
        let before = std::mem::replace(&mut self.last, GapEntry::of(self.base, batch));
        if batch.header.base_offset > std::mem::replace(&mut self.end, batch.header.end_offset().0) {
            before.into_iter().chain(self.last.take()).for_each(|entry| entry.encode(&mut self.encoded));
        }
    }

    /// Adds the trailer of a segment of `size` bytes.
    pub(crate) fn close(&mut self, size: u64) {
        GapEntry::new(self.base, size, self.end, MAGIC).inspect(|trailer| trailer.encode(&mut self.encoded));
    }
}

impl<'d> GapWriter<'d> {
    pub(crate) fn new(disk: &'d dyn Disk, dir: &str, base: i64) -> Self {
        let path = path(dir, base, FileKind::GapIndex, Stage::Cleaned);
        Self { disk, path, file: None, written: 0, gaps: Gaps::after(base, base, None) }
    }

    /// Takes the next batch of the segment.
    pub(crate) fn note(&mut self, batch: &LocatedBatch) -> Result<(), DiskError> {
        self.gaps.note(batch);
        if self.gaps.encoded.len() >= WRITE_BYTES { self.write_out().map(drop) } else { Ok(()) }
    }

    /// Makes the index of a segment of `size` bytes durable.
    pub(crate) fn finish(mut self, size: u64) -> Result<Option<GapIndex>, DiskError> {
        if self.written == 0 && self.gaps.encoded.is_empty() {
            return Ok(None);
        }
        self.gaps.close(size);
        let file = self.write_out()?;
        file.sync_data()?;
        GapIndex::of_file(file, self.gaps.base).map(Some)
    }

    fn write_out(&mut self) -> Result<Arc<dyn DiskFile>, DiskError> {
        let file = self.file.take().map_or_else(|| self.disk.open(&self.path, OpenMode::Replace), Ok)?;
        file.write_at(&mut [IoSlice::new(&self.gaps.encoded)], self.written)?;
        self.written += std::mem::take(&mut self.gaps.encoded).len() as u64;
        Ok(Arc::clone(self.file.insert(file)))
    }
}

/// The positions of the batches that contradict the gap index of the segment at `base`, whose successor begins at `until`. The root of
/// `disk` is a partition's directory.
pub(crate) fn shifted_batches(disk: &dyn Disk, base: i64, until: Option<i64>) -> Vec<u64> {
    let open = |kind| disk.open(&segment_file(base, kind, Stage::Live), OpenMode::Read).ok();
    let Some((index, segment)) = open(FileKind::GapIndex).zip(open(FileKind::Log)) else { return Vec::new() };
    let mut check = GapCheck::new(GapIndex::of_file(index, base).ok(), segment.length().unwrap_or(0), until);
    std::iter::from_fn(|| check.next_shifted(&*segment, u64::MAX)).map(|it| it.damage.position).collect()
}
