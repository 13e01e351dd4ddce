//! Writing the copy: batch by batch, whole, thinned, emptied or not at all.

use super::voids::Voids;
use super::{CompactError, CompactionJob, Findings, Progress};
use crate::dir::Priority;
use crate::disk::{DiskError, OpenMode};
use crate::index::{SegmentIndex, relative};
use crate::log::{RecordCodec, read_batch, read_records};
use crate::names::{FileKind, Stage};
use crate::scan::{Damage, LocatedBatch, ScanError, read_marker};
use crate::segment::{Index, Segment, path};
use base::{Timestamp, hit};
use std::io::IoSlice;
use std::sync::Arc;
use wire::record::{
    Batch, BatchBuilder, BatchHeader, BatchMeta, Compression, HEADER_BYTES, Record, RecordFields,
    RecordHeader, Records, TimestampType,
};

/// Bytes that are written at a time.
const WRITE_BYTES: usize = 1 << 20;
/// Bytes of a batch that is copied without being held.
const COPY_BYTES: usize = 256 << 10;

/// What compaction does with a batch.
enum BatchAction {
    /// Copied as it is.
    Keep,
    /// Replaced by these bytes.
    Replace(Vec<u8>),
    /// Left out.
    Remove,
}

/// Writes one new segment under its `.cleaned` name.
pub(super) struct Rewriter<'j> {
    job: &'j CompactionJob,
    findings: &'j Findings<'j>,
    segment: Segment,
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
        Ok(Self { job, findings, segment, buffer: Vec::new(), last: (base, -1), modified })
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
        let file = Arc::clone(&source.file);
        self.modified = self.modified.max(file.modified()?);
        let mut header_scan = crate::scan::HeaderScan::new(&*file, 0, source.size, source.base);
        while let Some(located) = header_scan.next()? {
            let header = &located.header;
            let must_stay = header.end_offset().0 == end || self.findings.outcomes.is_last(header);
            let action = if header.attributes.is_control() {
                let ends_transaction = read_marker(&*file, &located)?.is_some();
                let had_batches = ends_transaction && in_transaction.remove(&header.producer_id);
                let is_needed = must_stay || !ends_transaction || had_batches;
                if is_needed { BatchAction::Keep } else { self.marker_action(source, &located)? }
            } else {
                if header.attributes.is_transactional() {
                    in_transaction.insert(header.producer_id);
                }
                self.action(source, &located, must_stay, voids)?
            };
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
        Ok(self.segment)
    }

    /// What becomes of the marker of a transaction of which nothing is left. Consumers and replicas may still have read the
    /// beginning of the transaction, so it stays as long as a tombstone.
    fn marker_action(&self, source: &Segment, located: &LocatedBatch) -> Result<BatchAction, ScanError> {
        let header = &located.header;
        if header.attributes.has_delete_horizon() {
            return Ok(if self.is_removable(header) { BatchAction::Remove } else { BatchAction::Keep });
        }
        let Some(records) = read_sound(source, located, self.findings.codec)? else {
            return Ok(BatchAction::Keep);
        };
        let records: Vec<_> = Records::new(&records, header.record_count).map_while(Result::ok).collect();
        Ok(self.thinned(header, &records, true).map_or(BatchAction::Keep, BatchAction::Replace))
    }

    fn action(
        &self,
        source: &Segment,
        located: &LocatedBatch,
        must_stay: bool,
        voids: &mut Voids<'_>,
    ) -> Result<BatchAction, ScanError> {
        let header = &located.header;
        let gone = || if must_stay { BatchAction::Replace(emptied(header)) } else { BatchAction::Remove };
        if self.findings.outcomes.is_aborted(header) {
            return Ok(gone());
        }
        if header.end_offset().0 > self.findings.cleaned_to {
            return Ok(BatchAction::Keep);
        }
        if header.record_count == 0 {
            return Ok(if must_stay { BatchAction::Keep } else { BatchAction::Remove });
        }
        let Some(records) = read_sound(source, located, self.findings.codec)? else {
            return Ok(BatchAction::Keep);
        };
        let mut kept = Vec::new();
        for record in Records::new(&records, header.record_count).map_while(Result::ok) {
            if self.stays(header, &record, voids)? {
                kept.push(record);
            }
        }
        if kept.is_empty() {
            return Ok(gone());
        }
        let tombstones = kept.iter().any(|record| record.value.is_none());
        let horizon = tombstones && !header.attributes.has_delete_horizon();
        if kept.len() == usize::try_from(header.record_count).unwrap_or(0) && !horizon {
            return Ok(BatchAction::Keep);
        }
        Ok(self.thinned(header, &kept, horizon).map_or(BatchAction::Keep, BatchAction::Replace))
    }

    fn stays(
        &self,
        header: &BatchHeader,
        record: &Record<'_>,
        voids: &mut Voids<'_>,
    ) -> Result<bool, DiskError> {
        // A record without a key has no place in a compacted log; Kafka drops it too.
        let Some(key) = record.key else { return Ok(false) };
        let offset = header.base_offset + i64::from(record.offset_delta);
        Ok(!voids.contains(key, offset)? && (record.value.is_some() || !self.is_removable(header)))
    }

    /// True if the tombstones of a batch, or the marker that it is, may go. The base timestamp of such a batch is its delete
    /// horizon (KIP-534).
    fn is_removable(&self, header: &BatchHeader) -> bool {
        let has_expired = header.attributes.has_delete_horizon() && header.base_timestamp < self.job.now.0;
        has_expired && header.end_offset().0 <= self.job.removable_to
    }

    /// The batch with fewer records, or with a delete horizon. `None` if it cannot be compressed again.
    fn thinned(&self, header: &BatchHeader, kept: &[Record<'_>], horizon: bool) -> Option<Vec<u8>> {
        let new_horizon = Timestamp(self.job.now.0).plus(self.job.config.delete_retention).0;
        let old_horizon = header.attributes.has_delete_horizon().then_some(header.base_timestamp);
        let mut builder = BatchBuilder::new(BatchMeta {
            delete_horizon: if horizon { Some(new_horizon) } else { old_horizon },
            ..meta(header)
        });
        for record in kept {
            let headers: Vec<RecordHeader<'_>> = record.headers().collect();
            let fields = RecordFields {
                timestamp: header.base_timestamp.wrapping_add(record.timestamp_delta),
                key: record.key,
                value: record.value,
                headers: &headers,
            };
            builder.push_at(record.offset_delta, &fields);
        }
        builder.extend_to(header.last_offset_delta);
        if header.attributes.timestamp_type() == TimestampType::LogAppendTime {
            builder.set_max_timestamp(header.max_timestamp);
        }
        let kind = header.attributes.compression().ok()?;
        if kind == Compression::None {
            return Some(builder.finish());
        }
        let payload = self.findings.codec.compress(kind, builder.payload())?;
        Some(builder.finish_compressed(kind, &payload))
    }

    fn put(&mut self, batch: &[u8]) -> Result<(), DiskError> {
        if let Ok(header) = BatchHeader::decode(batch) {
            self.note(&header);
        }
        self.buffer.extend_from_slice(batch);
        if self.buffer.len() >= WRITE_BYTES { self.write_out() } else { Ok(()) }
    }

    fn note(&mut self, header: &BatchHeader) {
        let position = self.segment.size;
        self.segment.note(header, position, self.job.config.index_interval_bytes);
        self.segment.size += header.total_bytes();
        self.last = (header.end_offset().0, header.partition_leader_epoch);
    }

    fn copy_batch(&mut self, source: &Segment, located: &LocatedBatch) -> Result<(), DiskError> {
        self.note(&located.header);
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

/// An empty batch that keeps the offsets and sequences.
fn emptied(header: &BatchHeader) -> Vec<u8> {
    hit!(batch_emptied);
    let mut builder = BatchBuilder::new(meta(header));
    builder.extend_to(header.last_offset_delta);
    // It has no records, so it has no latest one: a search by time must not end here.
    builder.finish()
}

fn meta(header: &BatchHeader) -> BatchMeta {
    BatchMeta {
        base_offset: header.base_offset,
        partition_leader_epoch: header.partition_leader_epoch,
        timestamp_type: header.attributes.timestamp_type(),
        transactional: header.attributes.is_transactional(),
        control: header.attributes.is_control(),
        delete_horizon: None,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
    }
}
