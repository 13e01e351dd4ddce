//! Writes the compacted copy of segments.

use super::thinning::{BatchAction, Judged, Thinner};
use super::{CompactError, CompactionJob, Findings, Progress};
use crate::dir::Priority;
use crate::disk::{DiskError, OpenMode};
use crate::gap_index::{GapCheck, GapIndex, GapWriter};
use crate::index::{SegmentIndex, relative};
use crate::log::RecordCodec;
use crate::names::{FileKind, Stage, path};
use crate::scan::{Damage, LocatedBatch, ScanError, read_marker};
use crate::segment::{Index, Segment, read_batch, read_records};
use base::{Timestamp, hit};
use std::io::IoSlice;
use std::sync::Arc;
use wire::record::{Batch, BatchBuilder, BatchHeader, BatchMeta, Compression, HEADER_BYTES, Records};

/// Bytes that are written at a time.
const WRITE_BYTES: usize = 1 << 20;
/// Bytes of a batch that is copied without being held.
const COPY_BYTES: usize = 256 << 10;

/// Writes one new segment under its `.cleaned` name.
pub(super) struct Rewriter<'j> {
    job: &'j CompactionJob,
    findings: &'j Findings<'j>,
    segment: Segment,
    gaps: GapWriter<'j>,
    /// Batches that are not in the file yet; the file and they make up `segment.size`.
    buffer: Vec<u8>,
    /// End offset and leader epoch of the last batch.
    last: (i64, i32),
    /// When the youngest of the sources changed.
    modified: Timestamp,
}

impl<'j> Rewriter<'j> {
    pub(super) fn create(
        job: &'j CompactionJob,
        base: i64,
        findings: &'j Findings<'j>,
    ) -> Result<Self, CompactError> {
        let target = path(&job.path, base, FileKind::Log, Stage::Cleaned);
        let file = job.dir.disk().open(&target, OpenMode::Replace)?;
        let segment = Segment::with_index(base, file, 0, Index::Memory(SegmentIndex::default()));
        let modified = Timestamp::NONE;
        let gaps = GapWriter::new(&**job.dir.disk(), &job.path, base);
        Ok(Self { job, findings, segment, gaps, buffer: Vec::new(), last: (base, -1), modified })
    }

    /// Copies the remaining batches of a source. The batch that ends at `end`, the end of the group, is always kept in
    /// some form, so that the copy covers the same offsets.
    pub(super) fn copy(
        &mut self,
        source: &Segment,
        end: i64,
        progress: &mut Progress<'_>,
    ) -> Result<(), ScanError> {
        let Progress { voids, in_transaction, .. } = progress;
        let (job, Findings { codec, outcomes, cleaned_to }) = (self.job, self.findings);
        let thinner = Thinner {
            codec: *codec,
            now: job.now,
            delete_retention: job.config.delete_retention,
            removable_to: job.removable_to,
            cleaned_to: *cleaned_to,
        };
        let file = Arc::clone(&source.file);
        self.modified = self.modified.max(file.modified()?);
        let mut header_scan = crate::scan::HeaderScan::new(&*file, 0, source.size, source.base);
        let gap_index = GapIndex::open(&**job.dir.disk(), &job.path, source.base);
        let mut gap_check = GapCheck::new(gap_index, source.size, Some(job.end_of(source.base)));
        while let Some(located) = header_scan.next()? {
            if let Some(shifted) = gap_check.shifted(&located) {
                return Err(ScanError::Damaged(shifted.damage));
            }
            let header = &located.header;
            let batch = Judged {
                header,
                must_stay: header.end_offset().0 == end || outcomes.is_last(header),
                is_aborted: outcomes.is_aborted(header),
                ends_transaction: header.attributes.is_control() && read_marker(&*file, &located)?.is_some(),
            };
            let records = || read_sound(source, &located, *codec);
            let action = thinner
                .action(&batch, in_transaction, records, |key, offset| Ok(voids.contains(key, offset)?))?;
            match action {
                BatchAction::Keep => self.copy_batch(source, &located)?,
                BatchAction::Replace(bytes) => self.put(&bytes)?,
                BatchAction::Remove => hit!(batch_compacted_away),
            }
        }
        Ok(())
    }

    /// Makes the copy and its indexes durable. It ends where the group ends, as recovery expects it.
    pub(super) fn finish(mut self, end: i64) -> Result<Segment, CompactError> {
        if let Some(delta) = relative(self.last.0, end - 1) {
            // Another cleaner has left the end of a source empty.
            let (base_offset, partition_leader_epoch) = self.last;
            let meta = BatchMeta { base_offset, partition_leader_epoch, ..BatchMeta::default() };
            let mut builder = BatchBuilder::new(meta);
            builder.extend_to(i32::try_from(delta).unwrap_or(i32::MAX));
            self.put(&builder.finish())?;
        }
        self.write_out()?;
        // Retention uses this time if records have no plausible timestamps. Compaction must not make anything younger.
        self.segment.file.set_modified(self.modified)?;
        self.segment.file.sync_data()?;
        self.segment.modified = self.segment.file.modified()?;
        self.segment.note_end();
        for write in self.segment.index_writes_as(&self.job.path, true, Stage::Cleaned) {
            write.run(&**self.job.dir.disk())?.sync_data()?;
        }
        self.segment.mark_written();
        self.segment.gap_index = self.gaps.finish(self.segment.size)?;
        Ok(self.segment)
    }

    fn put(&mut self, batch: &[u8]) -> Result<(), DiskError> {
        if let Ok(header) = BatchHeader::decode(batch) {
            self.note(&header)?;
        }
        self.buffer.extend_from_slice(batch);
        if self.buffer.len() >= WRITE_BYTES { self.write_out() } else { Ok(()) }
    }

    fn note(&mut self, header: &BatchHeader) -> Result<(), DiskError> {
        let position = self.segment.size;
        self.segment.note(header, position, self.job.config.index_interval_bytes);
        self.segment.size += header.total_bytes();
        self.last = (header.end_offset().0, header.partition_leader_epoch);
        self.gaps.note(&LocatedBatch { header: *header, position })
    }

    fn copy_batch(&mut self, source: &Segment, located: &LocatedBatch) -> Result<(), DiskError> {
        self.note(&located.header)?;
        let (mut at, end) = (located.position, located.end_position());
        while at < end {
            let take = usize::try_from(end - at).unwrap_or(COPY_BYTES).min(COPY_BYTES);
            let start = self.buffer.len();
            self.buffer.resize(start + take, 0);
            source.file.read_at(&mut self.buffer[start..], at)?;
            at += take as u64;
            if self.buffer.len() >= WRITE_BYTES {
                self.write_out_to(self.segment.size - (end - at))?;
            }
        }
        Ok(())
    }

    fn write_out(&mut self) -> Result<(), DiskError> {
        self.write_out_to(self.segment.size)
    }

    /// Writes the buffer so that it ends at `end`.
    fn write_out_to(&mut self, end: u64) -> Result<(), DiskError> {
        let at = end - self.buffer.len() as u64;
        self.job.dir.admit(&self.job.path, self.buffer.len() as u64, Priority::Records)?;
        self.segment.file.write_at(&mut [IoSlice::new(&self.buffer)], at)?;
        self.buffer.clear();
        Ok(())
    }
}

/// The uncompressed records of a batch with a valid checksum; `None` if they cannot be read. A batch with an invalid
/// checksum is damaged: a copy would get a new checksum and hide the damage.
pub(crate) fn read_sound(
    segment: &Segment,
    located: &LocatedBatch,
    codec: &dyn RecordCodec,
) -> Result<Option<Vec<u8>>, ScanError> {
    let Some(mut bytes) = read_batch(segment, located)? else { return Ok(None) };
    let damaged = |cause| ScanError::Damaged(Damage { position: located.position, cause });
    let batch = Batch::parse(&bytes).map_err(damaged)?;
    batch.check_crc().map_err(damaged)?;
    let records = if batch.header().attributes.compression() == Ok(Compression::None) {
        bytes.drain(..HEADER_BYTES);
        Some(bytes)
    } else {
        read_records(segment, located, codec)?
    };
    let Some(records) = records else { return Ok(None) };
    let readable = Records::new(&records, located.header.record_count).all(|record| record.is_ok());
    Ok(readable.then_some(records))
}
