//! Reads the batches of a file: headers only, or all bytes with checksums.
//!
//! Memory is bounded whatever the file contains: headers are read through a small window, whole batches through a
//! larger one; a batch need not fit in it.

use crate::disk::{DiskError, DiskFile};
use wire::record::{BatchError, BatchHeader, CRC_START, Crc32c, EndTxnMarker, HEADER_BYTES, Records, crc32c};

const HEADER_WINDOW: usize = 4 << 10;
const CHECKSUM_WINDOW: usize = 256 << 10;
/// A control batch holds one small record; more than this is none.
const MARKER_BYTES_MAX: usize = 4 << 10;

/// A batch and its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LocatedBatch {
    pub(crate) header: BatchHeader,
    /// Byte position of the batch in its file.
    pub(crate) position: u64,
}

impl LocatedBatch {
    /// Byte position after the batch.
    pub(crate) fn end_position(&self) -> u64 {
        self.position + self.header.total_bytes()
    }
}

/// A file does not hold the batches that it should.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Damage {
    /// Where the bad batch begins.
    pub position: u64,
    /// What is wrong with it.
    pub cause: BatchError,
}

/// A walk ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ScanError {
    Disk(DiskError),
    Damaged(Damage),
}

impl From<DiskError> for ScanError {
    fn from(error: DiskError) -> Self {
        Self::Disk(error)
    }
}

/// What must hold from one batch to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// Each offset follows the one before, as in every log that was not compacted.
    Contiguous,
    /// Offsets increase.
    Increasing,
}

/// Walks headers, hopping over the records.
pub(crate) struct HeaderScan<'f> {
    file: &'f dyn DiskFile,
    position: u64,
    /// First byte not to be looked at.
    end: u64,
    /// The lowest valid offset for the next batch.
    expected: i64,
    window: Vec<u8>,
    /// The size of a read.
    window_bytes: usize,
    /// Beyond this position, only headers are read.
    read_ahead_end: u64,
    window_at: u64,
    window_filled: usize,
}

impl<'f> HeaderScan<'f> {
    /// A walk of `file` from `position`, where a batch with a base offset of at least `expected` begins, to
    /// `end`.
    pub(crate) fn new(file: &'f dyn DiskFile, position: u64, end: u64, expected: i64) -> Self {
        Self::through(HEADER_WINDOW, file, position, end, expected)
    }

    pub(crate) fn through(
        window: usize,
        file: &'f dyn DiskFile,
        position: u64,
        end: u64,
        expected: i64,
    ) -> Self {
        Self {
            file,
            position,
            end,
            expected,
            window: Vec::new(),
            window_bytes: window,
            read_ahead_end: end,
            window_at: 0,
            window_filled: 0,
        }
    }

    /// Reads no more than single headers from a position on.
    pub(crate) const fn read_ahead_to(&mut self, position: u64) {
        self.read_ahead_end = position;
    }

    /// Goes back to a batch, keeping what was read.
    pub(crate) const fn rewind(&mut self, position: u64, expected: i64) {
        self.position = position;
        self.expected = expected;
    }

    /// Where the next batch would begin.
    pub(crate) const fn position(&self) -> u64 {
        self.position
    }

    /// The least offset that the next batch may have.
    pub(crate) const fn expected(&self) -> i64 {
        self.expected
    }

    /// The next batch; `None` at the end. After an error the walk does not move on.
    pub(crate) fn next(&mut self) -> Result<Option<LocatedBatch>, ScanError> {
        if self.position >= self.end {
            return Ok(None);
        }
        let position = self.position;
        let damaged = |cause| ScanError::Damaged(Damage { position, cause });
        let header = BatchHeader::decode(self.head()?).map_err(damaged)?;
        header.check().map_err(damaged)?;
        let (needed, present) = (header.total_bytes(), self.end - position);
        if needed > present {
            return Err(damaged(BatchError::Truncated { needed, present }));
        }
        if header.base_offset < self.expected {
            let (expected, found) = (self.expected, header.base_offset);
            return Err(damaged(BatchError::OffsetsNotIncreasing { expected, found }));
        }
        self.expected = header.end_offset().0;
        self.position += needed;
        Ok(Some(LocatedBatch { header, position }))
    }

    /// Compares the checksum of the batch that [`Self::next`] has returned.
    pub(crate) fn check_crc(&mut self, located: &LocatedBatch) -> Result<(), ScanError> {
        let (stored, computed) = (located.header.crc, self.checksum(located)?);
        if computed == stored {
            return Ok(());
        }
        let cause = BatchError::CrcMismatch { stored, computed };
        Err(ScanError::Damaged(Damage { position: located.position, cause }))
    }

    /// Through the window that the header was read by: batches are mostly smaller, and then one read serves several.
    fn checksum(&mut self, located: &LocatedBatch) -> Result<u32, DiskError> {
        let (mut at, end) = (located.position + CRC_START as u64, located.end_position());
        let left = |at: u64| usize::try_from(end - at).unwrap_or(usize::MAX);
        let known = self.known(at, left(at));
        if known.len() == left(at) {
            return Ok(crc32c(known));
        }
        let mut crc = Crc32c::new();
        while at < end {
            let read = self.some(at, left(at))?;
            if read.is_empty() {
                break;
            }
            crc.update(read);
            at += read.len() as u64;
        }
        Ok(crc.finish())
    }

    /// The bytes at the position, as many as a header has if there are so many.
    fn head(&mut self) -> Result<&[u8], DiskError> {
        let left = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let wanted = left.min(HEADER_BYTES);
        if self.known(self.position, wanted).len() < wanted {
            self.fill(self.position)?;
        }
        Ok(self.known(self.position, wanted))
    }

    /// Some bytes from there on, no more than `most`; none if the file has no more.
    fn some(&mut self, from: u64, most: usize) -> Result<&[u8], DiskError> {
        if self.known(from, most).is_empty() {
            self.fill(from)?;
        }
        Ok(self.known(from, most))
    }

    /// What has been read of so many bytes from there on.
    fn known(&self, from: u64, most: usize) -> &[u8] {
        let start = from.checked_sub(self.window_at).and_then(|start| usize::try_from(start).ok());
        let rest = start.and_then(|start| self.window[..self.window_filled].get(start..)).unwrap_or_default();
        &rest[..rest.len().min(most)]
    }

    fn fill(&mut self, from: u64) -> Result<(), DiskError> {
        let end = self.read_ahead_end.max(from + HEADER_BYTES as u64).min(self.end);
        let left = usize::try_from(end.saturating_sub(from)).unwrap_or(usize::MAX);
        let fill = left.min(self.window_bytes);
        if self.window.len() < fill {
            (self.window, self.window_filled) = (vec![0; fill], 0);
        }
        self.window_filled = self.file.read_at(&mut self.window[..fill], from)?;
        self.window_at = from;
        Ok(())
    }
}

/// Walks batches and compares their checksums.
pub(crate) struct ChecksumScan<'f> {
    header_scan: HeaderScan<'f>,
    order: Order,
}

impl<'f> ChecksumScan<'f> {
    pub(crate) fn new(file: &'f dyn DiskFile, position: u64, end: u64, expected: i64, order: Order) -> Self {
        let bytes = usize::try_from(end.saturating_sub(position)).unwrap_or(usize::MAX);
        let window = bytes.clamp(HEADER_BYTES, CHECKSUM_WINDOW);
        Self { header_scan: HeaderScan::through(window, file, position, end, expected), order }
    }

    /// The next batch, whole and sound; `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<LocatedBatch>, ScanError> {
        let expected = self.header_scan.expected();
        let Some(located) = self.header_scan.next()? else { return Ok(None) };
        let LocatedBatch { header, position } = located;
        let damaged = |cause| ScanError::Damaged(Damage { position, cause });
        if self.order == Order::Contiguous && header.base_offset != expected {
            let found = header.base_offset;
            return Err(damaged(BatchError::OffsetsNotIncreasing { expected, found }));
        }
        self.header_scan.check_crc(&located).map(|()| Some(located))
    }
}

/// Reads one batch again, and compares its checksum.
pub(crate) fn verify(file: &dyn DiskFile, located: &LocatedBatch) -> Result<Option<LocatedBatch>, ScanError> {
    let LocatedBatch { header, position } = *located;
    ChecksumScan::new(file, position, located.end_position(), header.base_offset, Order::Contiguous).next()
}

/// The marker in a control batch of `file`, if it ends a transaction.
///
/// Verifies the checksum of every batch of a transaction: a flipped bit in one could leave a transaction open for good, or change
/// its outcome.
pub(crate) fn read_marker(
    file: &dyn DiskFile,
    located: &LocatedBatch,
) -> Result<Option<EndTxnMarker>, ScanError> {
    let attributes = located.header.attributes;
    if attributes.is_transactional() || attributes.is_control() {
        verify(file, located)?;
    }
    if !attributes.is_control() {
        return Ok(None);
    }
    let payload = located.header.total_bytes().saturating_sub(HEADER_BYTES as u64);
    let mut bytes = vec![0; usize::try_from(payload).unwrap_or(usize::MAX).min(MARKER_BYTES_MAX)];
    let read = file.read_at(&mut bytes, located.position + HEADER_BYTES as u64)?;
    Ok(parse_marker(&bytes[..read], located.header.record_count))
}

/// The marker that a batch in memory is, if it ends a transaction.
#[must_use]
pub fn marker_of(batch: &wire::record::Batch<'_>) -> Option<EndTxnMarker> {
    batch
        .header()
        .attributes
        .is_control()
        .then(|| parse_marker(batch.payload(), batch.header().record_count))?
}

fn parse_marker(records: &[u8], count: i32) -> Option<EndTxnMarker> {
    EndTxnMarker::parse(&Records::new(records, count).next()?.ok()?)
}

/// Ends a scan at damage, but fails on a read error.
pub(crate) fn until_damage<T>(next: Result<Option<T>, ScanError>) -> Result<Option<T>, DiskError> {
    next.or_else(|error| match error {
        ScanError::Damaged(_) => Ok(None),
        ScanError::Disk(error) => Err(error),
    })
}

/// Whether the next batch or segment confirms the offsets of a batch, which its own checksum does not cover.
pub(crate) fn is_confirmed(
    file: &dyn DiskFile,
    size: u64,
    batch: &LocatedBatch,
    next_segment: Option<i64>,
) -> Result<bool, DiskError> {
    let end = batch.header.end_offset().0;
    let mut rest = ChecksumScan::new(file, batch.end_position(), size, end, Order::Increasing);
    Ok(next_segment == Some(end) || until_damage(rest.next())?.is_some())
}

/// Whether damage is the beginning of a batch at the end of a file. A raised length looks the same, but then the CRC matches
/// where the next base offset follows, or the file ends.
pub(crate) fn is_torn(file: &dyn DiskFile, size: u64, damage: Damage) -> Result<bool, DiskError> {
    /// A batch is hardly ever larger.
    const SEARCH_BYTES: usize = 16 << 20;
    if !matches!(damage.cause, BatchError::Truncated { .. }) {
        return Ok(false);
    }
    let mut bytes = vec![0; usize::try_from(size - damage.position).unwrap_or(usize::MAX).min(SEARCH_BYTES)];
    file.read_at(&mut bytes, damage.position)?;
    let Ok(header) = BatchHeader::decode(&bytes) else { return Ok(true) };
    let (next, mut crc, mut from) = (header.end_offset().0.to_be_bytes(), Crc32c::new(), CRC_START);
    let mut ends =
        (HEADER_BYTES..=bytes.len()).filter(|at| *at == bytes.len() || bytes[*at..].starts_with(&next));
    Ok(!ends.any(|end| {
        crc.update(&bytes[std::mem::replace(&mut from, end)..end]);
        crc.finish() == header.crc
    }))
}

/// True if only the batch's records have its timestamps.
#[must_use]
pub const fn is_untimed(header: &BatchHeader) -> bool {
    header.max_timestamp < 0 && header.base_timestamp >= 0 && header.record_count > 0
}
