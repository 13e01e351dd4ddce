//! Reads the batches of a partition for a share partition, without waiting for the disk.

use crate::job::{Job, Prefetch};
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::owner::mail::StorageMail;
use base::{EndOffset, Instant, LeaderEpoch, Span};
use bytes::Bytes;
use core::ops::Range;
use replica::{AbortedTransaction, Isolation, ReadRequest, Replica, Waiter, codec_of};
use std::borrow::Cow;
use std::sync::Arc;
use wire::ErrorCode;
use wire::record::{Batch, BatchError, BatchHeader, Compression, HEADER_BYTES, Record, Records};

/// The most bytes that one step reads, apart from its first batch. Other requests of the owner wait meanwhile.
pub(super) const STEP_BYTES: u64 = 4 << 20;
const CHUNK_BYTES_MIN: u64 = 8 << 10;
const YIELD: Span = Span::from_micros(100);

/// What a share partition remembers between reads.
#[derive(Debug, Default)]
pub(super) struct Reading {
    /// The log has nothing from this offset on, and notifies the owner when it has.
    drained_at: Option<i64>,
    is_prefetching: bool,
    /// The next read goes ahead even if it may wait for the disk: a job has just prepared it.
    is_prefetched: bool,
    /// It has used up a step, and continues at this time.
    pub(super) resumes_at: Option<Instant>,
    /// The size of a record, lately.
    record_bytes: u64,
}

impl Reading {
    /// False if a read at this offset would find nothing.
    pub(super) fn may_read(&self, from: i64, now: Instant) -> bool {
        !self.is_prefetching
            && self.drained_at.is_none_or(|end| from < end)
            && self.resumes_at.is_none_or(|at| at <= now)
    }

    pub(super) const fn readable(&mut self) {
        self.drained_at = None;
    }

    pub(super) const fn prefetched(&mut self) {
        (self.is_prefetching, self.is_prefetched) = (false, true);
    }
}

/// How partitions name the share partition with this number.
pub(super) fn waiter(number: u64) -> Waiter {
    Owner::Groups.waiter(number, 0)
}

/// A batch whose CRC is checked.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) header: BatchHeader,
    /// What was read with it, and its place in that.
    pub(super) chunk: Bytes,
    pub(super) place: Range<usize>,
    /// It has no records for the group.
    pub(super) is_skipped: bool,
}

impl Found {
    pub(super) const fn offsets(&self) -> Range<i64> {
        self.header.base_offset..self.header.end_offset().0
    }

    /// Calls `read` with the records and their offsets. `None` if they cannot be decoded within `bytes_max`.
    pub(super) fn with_records<T>(
        &self,
        bytes_max: u32,
        read: impl FnOnce(&[(i64, Record<'_>)]) -> T,
    ) -> Option<T> {
        let stored = &self.chunk[self.place.start + HEADER_BYTES..self.place.end];
        let payload = match self.header.attributes.compression().ok()? {
            Compression::None => Cow::Borrowed(stored),
            other @ (Compression::Gzip | Compression::Snappy | Compression::Lz4 | Compression::Zstd) => {
                Cow::Owned(codec::decompress_stored(codec_of(other), stored, bytes_max.into()).ok()?)
            }
        };
        let records = Records::new(&payload, self.header.record_count);
        let records =
            records.map(|record| record.map(|it| (self.header.base_offset + i64::from(it.offset_delta), it)));
        Some(read(&records.collect::<Result<Vec<_>, _>>().ok()?))
    }
}

/// Moves forward through a log, during one step.
pub(super) struct Cursor<'a> {
    replica: &'a Arc<Replica>,
    reading: &'a mut Reading,
    request: ReadRequest,
    number: u64,
    now: Instant,
    chunk: Bytes,
    /// Where the next batch begins in the chunk.
    position: usize,
    current: Option<Found>,
    aborted: Vec<AbortedTransaction>,
    high_watermark: i64,
    read_bytes: u64,
}

/// A request for the share partition with this number.
pub(super) fn read_request(number: u64, epoch: LeaderEpoch, reads_committed: bool) -> ReadRequest {
    ReadRequest {
        from: EndOffset::ZERO,
        epoch,
        last_epoch: None,
        bytes_max: 0,
        whole_batch: true,
        may_follow: false,
        skips_empty: false,
        hides_promotion: true,
        reader: waiter(number),
        isolation: if reads_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted },
        must_not_wait: true,
    }
}

impl<'a> Cursor<'a> {
    pub(super) fn new(
        replica: &'a Arc<Replica>,
        reading: &'a mut Reading,
        request: ReadRequest,
        now: Instant,
    ) -> Self {
        let (number, chunk, aborted) = (request.reader.ticket, Bytes::new(), Vec::new());
        Self {
            replica,
            reading,
            request,
            number,
            now,
            chunk,
            position: 0,
            current: None,
            aborted,
            high_watermark: 0,
            read_bytes: 0,
        }
    }

    /// The first batch that ends after an offset; about `records` more are needed. `None` if the share partition has to
    /// wait. It is touched again then.
    pub(super) fn batch_at(
        &mut self,
        from: i64,
        records: u64,
        fx: &mut Effects,
    ) -> Result<Option<Found>, ErrorCode> {
        if from < self.request.from.0 {
            (self.current, self.position) = (None, self.chunk.len());
        }
        self.request.from.0 = from;
        let mut is_fresh = false;
        while self.current.as_ref().is_none_or(|found| found.offsets().end <= from) {
            match self.next_in_chunk() {
                Ok(found) => self.current = Some(found),
                Err(BatchError::Truncated { .. }) if !is_fresh => {
                    if !self.read(records, fx)? {
                        return Ok(None);
                    }
                    is_fresh = true;
                }
                Err(_) => return Err(self.corrupt(fx)),
            }
        }
        Ok(self.current.clone())
    }

    /// Has the damage quarantined and reported.
    fn corrupt(&self, fx: &mut Effects) -> ErrorCode {
        fx.jobs.extend(self.replica.quarantine_job(self.request.from, self.now).map(Job::Partition));
        ErrorCode::KafkaStorageError
    }

    fn next_in_chunk(&mut self) -> Result<Found, BatchError> {
        let batch = Batch::parse(&self.chunk[self.position..])?;
        batch.check_crc()?;
        let (header, place) = (*batch.header(), self.position..self.position + batch.bytes().len());
        // The CRC does not cover the offset, by which records would be skipped.
        if header.end_offset().0 > self.high_watermark {
            return Err(BatchError::OffsetsNotIncreasing {
                found: header.base_offset,
                expected: self.request.from.0,
            });
        }
        self.position = place.end;
        self.reading.record_bytes =
            place.len() as u64 / u64::try_from(header.record_count).unwrap_or(0).max(1) + 1;

        let is_skipped = header.attributes.is_control()
            || header.record_count == 0
            || self.aborted.iter().any(|it| it.has(&header));
        Ok(Found { header, chunk: self.chunk.clone(), place, is_skipped })
    }

    /// Reads the next chunk. False if there is none now.
    fn read(&mut self, records: u64, fx: &mut Effects) -> Result<bool, ErrorCode> {
        if self.read_bytes >= STEP_BYTES {
            self.reading.resumes_at = Some(self.now + YIELD);
        }
        if !self.reading.may_read(self.request.from.0, self.now) {
            return Ok(false);
        }
        let is_prefetched = core::mem::take(&mut self.reading.is_prefetched);
        let wanted = records.saturating_mul(self.reading.record_bytes).saturating_add(4 * CHUNK_BYTES_MIN);
        let bytes_max =
            if records == 1 { CHUNK_BYTES_MIN } else { wanted }.max(self.read_bytes / 4).min(STEP_BYTES);
        let request = ReadRequest { bytes_max, must_not_wait: !is_prefetched, ..self.request };
        let read = match self.replica.read_at(&request, self.now) {
            Ok(read) => Some(read),
            // The start offset was set beyond the end, or retention has just passed it.
            Err(error) if error.code == ErrorCode::OffsetOutOfRange => None,
            Err(error) if error.code == ErrorCode::CorruptMessage => return Err(self.corrupt(fx)),
            Err(error) => return Err(error.code),
        };
        let (slice, look_up, waits) = read.map_or((None, None, false), |read| {
            if read.needs_download {
                fx.send(StorageMail::MaintenanceDue);
            }
            (self.aborted, self.high_watermark) = (read.aborted, read.high_watermark.0);
            (read.slice.filter(|slice| slice.length > 0), read.look_up, read.waits)
        });
        let cold = slice.as_ref().filter(|it| !is_prefetched && !it.file.is_cached(it.position, it.length));
        if look_up.is_some() || cold.is_some() {
            let ranges = cold.map(|it| (it.file.clone(), it.position, it.length)).into_iter().collect();
            let look_ups = look_up.map(|look_up| (self.replica.clone(), look_up)).into_iter().collect();
            let (reader, unchecked) = (self.number, Vec::new());
            fx.jobs.push(Job::Prefetch(Prefetch { reader, number: 0, ranges, unchecked, look_ups }));
            self.reading.is_prefetching = true;
            return Ok(false);
        }
        let Some(slice) = slice else {
            if waits {
                self.reading.drained_at = Some(self.request.from.0);
            }
            return Ok(false);
        };
        let mut chunk = replica::scan::bytes_of(&slice).map_err(|_disk| ErrorCode::KafkaStorageError)?;
        let sound = replica::scan::with_sound_offsets(&chunk, Some(slice.base))
            .map_err(|_overlap| self.corrupt(fx))?;
        chunk.truncate(sound.len());
        (self.chunk, self.position) = (chunk.into(), 0);
        self.read_bytes += slice.length;
        Ok(true)
    }
}
