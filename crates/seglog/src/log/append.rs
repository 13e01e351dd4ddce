//! Appending: the only place where offsets are given out.

use super::retention::remove_segment;
use super::{AppendError, Log};
use crate::dir::Priority;
use crate::disk::DiskError;
use crate::index::relative;
use crate::producer::{ProducerBatch, Verdict};
use crate::scan::LocatedBatch;
use crate::segment::Segment;
use base::{EndOffset, LastOffset, LeaderEpoch, Now, Span, Timestamp, hit, planted};
use std::io::IoSlice;
use wire::record::{
    BatchHeader, CheckedBatches, EndTxnMarker, HEADER_BYTES, Records, TimestampType, stamp_log_append_time,
};

/// The source of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A client's Produce.
    Client {
        /// Refuse an unknown producer unless its first sequence is zero (KIP-890: producers of transactions version 2).
        /// Kafka accepts all others.
        strict: bool,
    },
    /// This broker itself, for one of its coordinators. Size limits of clients do not apply.
    Broker,
    /// A transaction coordinator, which ends a transaction with a marker.
    Marker {
        /// Feature level of the transaction: from 2 on, a marker has a later epoch than the transaction (KIP-890).
        transaction_version: i16,
    },
}

/// What an append did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record.
    pub base: LastOffset,
    /// Offset after the last record.
    pub end: EndOffset,
    /// The broker's time that all records got, if the topic has log append time.
    pub log_append_time: Option<Timestamp>,
    /// The batch was in the log already and nothing was written.
    pub duplicate: bool,
    /// Bytes written.
    pub bytes: u64,
}

impl Log {
    /// Appends batches at the end: gives them offsets and the leader's epoch, which lie outside of their CRC,
    /// and writes all of them at once without copying a payload.
    ///
    /// # Errors
    /// Any [`AppendError`] but `UnexpectedOffset`. The log is as before; after `Fenced` the whole directory is
    /// closed.
    pub fn append(
        &mut self,
        batches: &CheckedBatches<'_>,
        origin: Origin,
        epoch: LeaderEpoch,
        now: Now,
    ) -> Result<Appended, AppendError> {
        self.check_open()?;
        let mut headers: Vec<BatchHeader> = batches.iter().map(|batch| *batch.header()).collect();
        self.check_sizes(&headers, origin)?;
        if let Some(duplicate) = self.check_producers(batches, &headers, origin)? {
            return Ok(duplicate);
        }
        self.give_offsets(batches, &mut headers, epoch, now);
        let base = LastOffset(self.end.0);
        let bytes = self.write_with_headers(batches, &headers, now)?;
        let stamped = self.config.timestamp_type == TimestampType::LogAppendTime;
        let log_append_time = stamped.then_some(now.wall);
        Ok(Appended { base, end: self.end, log_append_time, duplicate: false, bytes })
    }

    /// Appends batches of another cluster: with their offsets, but with this leader's epoch.
    ///
    /// # Errors
    /// [`AppendError::UnexpectedOffset`], `Unavailable`, `Fenced`.
    pub fn append_copy(
        &mut self,
        batches: &CheckedBatches<'_>,
        epoch: LeaderEpoch,
        now: Now,
    ) -> Result<Appended, AppendError> {
        self.check_open()?;
        let first = batches.first().base_offset;
        if first < self.end.0 {
            return Err(AppendError::UnexpectedOffset { expected: self.end, found: first });
        }
        let in_epoch = |header: &BatchHeader| BatchHeader { partition_leader_epoch: epoch.0, ..*header };
        let headers: Vec<BatchHeader> = batches.iter().map(|batch| in_epoch(batch.header())).collect();
        let bytes = self.write_with_headers(batches, &headers, now)?;
        let base = LastOffset(first);
        Ok(Appended { base, end: self.end, log_append_time: None, duplicate: false, bytes })
    }

    /// Writes batches with other headers than they came with.
    fn write_with_headers(
        &mut self,
        batches: &CheckedBatches<'_>,
        headers: &[BatchHeader],
        now: Now,
    ) -> Result<u64, AppendError> {
        self.roll_if_needed(batches.bytes().len() as u64, headers, now)?;
        let heads: Vec<[u8; HEADER_BYTES]> = headers.iter().map(BatchHeader::encode).collect();
        let mut parts = Vec::with_capacity(headers.len() * 2);
        for (head, payload) in heads.iter().zip(payloads(batches, headers)) {
            parts.push(IoSlice::new(head));
            parts.push(IoSlice::new(payload));
        }
        self.write(&mut parts, batches, headers, now)
    }

    /// Appends what a leader sent, as it is.
    ///
    /// # Errors
    /// [`AppendError::UnexpectedOffset`], `Unavailable`, `Fenced`.
    pub fn append_as_follower(
        &mut self,
        batches: &CheckedBatches<'_>,
        now: Now,
    ) -> Result<Appended, AppendError> {
        self.check_open()?;
        let first = batches.first().base_offset;
        if first < self.end.0 {
            return Err(AppendError::UnexpectedOffset { expected: self.end, found: first });
        }
        let headers: Vec<BatchHeader> = batches.iter().map(|batch| *batch.header()).collect();
        self.roll_if_needed(batches.bytes().len() as u64, &headers, now)?;
        let bytes = self.write(&mut [IoSlice::new(batches.bytes())], batches, &headers, now)?;
        let base = LastOffset(first);
        Ok(Appended { base, end: self.end, log_append_time: None, duplicate: false, bytes })
    }

    fn check_open(&self) -> Result<(), AppendError> {
        match self.dir.fenced() {
            Some(cause) if !planted!(B1) => Err(AppendError::Fenced(cause.clone())),
            _ if self.flush.is_shutting_down => Err(AppendError::ShuttingDown),
            Some(_) | None => Ok(()),
        }
    }

    fn check_sizes(&self, headers: &[BatchHeader], origin: Origin) -> Result<(), AppendError> {
        let max = self.config.message_bytes_max;
        let largest = headers.iter().map(BatchHeader::total_bytes).max().unwrap_or(0);
        if matches!(origin, Origin::Client { .. }) && largest > u64::from(max) {
            return Err(AppendError::BatchTooLarge { bytes: largest, max });
        }
        let (bytes, max) = (headers.iter().map(BatchHeader::total_bytes).sum(), self.config.segment_bytes);
        if bytes > u64::from(max) {
            return Err(AppendError::BatchesTooLarge { bytes, max });
        }
        Ok(())
    }

    fn check_producers(
        &self,
        batches: &CheckedBatches<'_>,
        headers: &[BatchHeader],
        origin: Origin,
    ) -> Result<Option<Appended>, AppendError> {
        let all = headers.iter().zip(payloads(batches, headers));
        for (header, payload) in all.filter(|(header, _)| header.has_producer()) {
            match origin {
                Origin::Broker => self.producers.check_broker(header)?,
                Origin::Marker { transaction_version } => match marker(header, payload) {
                    Some(marker) => self.producers.check_marker(header, marker, transaction_version)?,
                    None => self.producers.check_broker(header)?,
                },
                Origin::Client { strict } => match self.producers.check_client(header, strict)? {
                    Verdict::New => {}
                    Verdict::Duplicate(batch) => return Ok(Some(self.duplicate(&batch))),
                },
            }
        }
        Ok(None)
    }

    /// The result for a retry of a batch that is in the log.
    fn duplicate(&self, batch: &ProducerBatch) -> Appended {
        let stamped = self.config.timestamp_type == TimestampType::LogAppendTime;
        Appended {
            base: LastOffset(batch.base_offset()),
            end: EndOffset(batch.last_offset + 1),
            log_append_time: stamped.then_some(Timestamp(batch.timestamp)),
            duplicate: true,
            bytes: 0,
        }
    }

    fn give_offsets(
        &self,
        batches: &CheckedBatches<'_>,
        headers: &mut [BatchHeader],
        epoch: LeaderEpoch,
        now: Now,
    ) {
        let stamp = self.config.timestamp_type == TimestampType::LogAppendTime;
        let mut next = self.end.0;
        for (header, batch) in headers.iter_mut().zip(batches.iter()) {
            header.base_offset = next;
            header.partition_leader_epoch = epoch.0;
            if stamp && !header.attributes.is_control() {
                stamp_log_append_time(header, batch.payload(), now.wall);
            }
            next = header.end_offset().0;
        }
    }

    /// Writes bytes at the end and lets the log's end move with them; what is derived follows (rule A18).
    fn write(
        &mut self,
        parts: &mut [IoSlice<'_>],
        batches: &CheckedBatches<'_>,
        headers: &[BatchHeader],
        now: Now,
    ) -> Result<u64, AppendError> {
        if let Some(unlinked) = &self.unlinked {
            return Err(AppendError::Unavailable(unlinked.cause.clone()));
        }
        self.now = now;
        self.cut_torn_end()?;
        let (position, bytes) = (self.active.size, batches.bytes().len() as u64);
        let priority = Priority::of(&self.name);
        let has_marker = headers.iter().any(|header| header.attributes.is_control());
        self.dir.admit(&self.path, bytes, if has_marker { priority.raised() } else { priority })?;
        self.index_gaps(headers)?;
        self.active
            .reserve(position + bytes, |ahead| self.dir.admit(&self.path, ahead, Priority::Records).is_ok());
        if let Err(error) = self.active.file.write_at(parts, position) {
            return Err(self.give_up(error));
        }
        self.active.size += bytes;
        self.flush.new_bytes += bytes;
        self.active.modified = now.wall;
        self.checkpoint.note_appended(bytes);
        if planted!(A18) {
            self.side_write_first()?;
        }
        if let Some(last) = headers.last() {
            self.end = last.end_offset();
        }
        self.arrivals.note(self.active.base, self.end.0, now.wall);
        self.note_appended(position, batches, headers, now);
        Ok(bytes)
    }

    /// What planted bug A18 does: the log's end waits for an index.
    fn side_write_first(&mut self) -> Result<(), AppendError> {
        for write in self.active.index_writes(&self.path, false) {
            write.run(&**self.dir.disk())?;
        }
        Ok(())
    }

    fn note_appended(
        &mut self,
        position: u64,
        batches: &CheckedBatches<'_>,
        headers: &[BatchHeader],
        now: Now,
    ) {
        let mut position = position;
        for (header, payload) in headers.iter().zip(payloads(batches, headers)) {
            self.active.note(header, position, self.config.index_interval_bytes);
            self.active.recent.note(&LocatedBatch { header: *header, position }, now.mono);
            let epoch = LeaderEpoch(header.partition_leader_epoch);
            self.epochs.assign(epoch, EndOffset(header.base_offset));
            self.flush.last_epoch = Some(epoch);
            self.audit.note_appended(header);
            if let Some(aborted) = self.producers.apply(header, marker(header, payload), now.wall) {
                self.aborted.note(self.active.base, aborted);
            }
            position += header.total_bytes();
        }
    }

    /// Undoes a failed write. After a full disk the written part is cut off and the log continues (B10). Any other
    /// error closes the directory before the client gets a response to this append (B1, B2).
    fn give_up(&mut self, error: DiskError) -> AppendError {
        if !error.is_retriable() {
            self.dir.fence(&error);
            return AppendError::Fenced(error);
        }
        hit!(append_without_space);
        self.dir.note_refusal(&error);
        if planted!(B10) {
            self.active.size = self.active.file.length().unwrap_or(self.active.size);
            return AppendError::Unavailable(error);
        }
        self.active.has_torn_end = true;
        self.cut_torn_end().err().unwrap_or(AppendError::Unavailable(error))
    }

    /// Removes what a failed write has left behind the last batch. Nothing is appended before that.
    fn cut_torn_end(&mut self) -> Result<(), AppendError> {
        if self.active.has_torn_end {
            self.flush.note_shortened();
            let cut = self.active.file.truncate(self.active.size);
            self.dir.fence_on_error(cut)?;
            self.active.has_torn_end = false;
        }
        Ok(())
    }

    /// Begins a new segment if the active one is full, old, or cannot name the offsets.
    fn roll_if_needed(&mut self, bytes: u64, headers: &[BatchHeader], now: Now) -> Result<(), AppendError> {
        let Some(last) = headers.last() else { return Ok(()) };
        let newest = headers.iter().map(|header| header.max_timestamp).max().unwrap_or(-1);
        if self.active.size == 0 {
            // An empty segment is only too old to name the offsets if a follower skips far ahead.
            return match relative(self.active.base, last.last_offset().0) {
                Some(_) => Ok(()),
                None => self.move_empty(headers.first().map_or(self.end.0, |first| first.base_offset)),
            };
        }
        let index_bytes = self.active.index_bytes().max(self.aborted.bytes(self.active.base));
        let full = self.active.size + bytes > u64::from(self.config.segment_bytes)
            || index_bytes + 16 > self.config.index_bytes_max as usize
            || relative(self.active.base, last.last_offset().0).is_none();
        if full || self.active_age(newest, now) > self.config.active_time_max(self.key, self.active.base) {
            self.roll(now)
        } else {
            Ok(())
        }
    }

    /// How much time the active segment would span with a batch of this timestamp.
    fn active_age(&self, newest: i64, now: Now) -> Span {
        match self.active.first_timestamp {
            Some(first) if first >= 0 && newest >= 0 => Timestamp(newest).since(Timestamp(first)),
            Some(_) | None => now.mono.since(self.checkpoint.rolled_at()),
        }
    }

    /// Closes the active segment and begins a new one at the end of the log.
    ///
    /// # Errors
    /// [`AppendError::Unavailable`] or `Fenced`; the active segment is then as before.
    pub fn roll(&mut self, now: Now) -> Result<(), AppendError> {
        if self.active.size == 0 {
            return Ok(());
        }
        self.close_gap_index()?;
        let base = self.end.0;
        let created =
            self.dir.in_partition(&self.path, || Segment::create(&**self.dir.disk(), &self.path, base));
        let mut rolled = std::mem::replace(&mut self.active, self.dir.fence_on_error(created)?);
        hit!(segment_rolled);
        rolled.note_end();
        rolled.release();
        rolled.recent.clear();
        self.flush.note_rolled(&rolled);
        self.checkpoint.note_rolled(now, base, &self.producers);
        let base = rolled.base;
        self.closed.insert(base, rolled.into());
        self.note_opened(base);
        Ok(())
    }
}

impl Log {
    /// Replaces an empty active segment by one that begins at `base`.
    fn move_empty(&mut self, base: i64) -> Result<(), AppendError> {
        let created =
            self.dir.in_partition(&self.path, || Segment::create(&**self.dir.disk(), &self.path, base));
        let next = self.dir.fence_on_error(created)?;
        let old = std::mem::replace(&mut self.active, next);
        self.flush.note_dir_dirty();
        // If this fails, an empty segment stays, which is dropped when the log is opened.
        let _ = remove_segment(&**self.dir.disk(), &self.path, old.base);
        Ok(())
    }
}

/// The records of each batch, by the headers, which need not be parsed again.
fn payloads<'a>(batches: &CheckedBatches<'a>, headers: &[BatchHeader]) -> impl Iterator<Item = &'a [u8]> {
    let mut rest = batches.bytes();
    headers.iter().map(move |header| {
        let total = usize::try_from(header.total_bytes()).unwrap_or(usize::MAX);
        let (batch, after) = rest.split_at_checked(total).unwrap_or((rest, &[]));
        rest = after;
        batch.get(HEADER_BYTES..).unwrap_or_default()
    })
}

fn marker(header: &BatchHeader, payload: &[u8]) -> Option<EndTxnMarker> {
    if !header.attributes.is_control() {
        return None;
    }
    let record = Records::new(payload, header.record_count).next()?.ok()?;
    EndTxnMarker::parse(&record)
}
