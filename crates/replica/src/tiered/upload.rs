//! Reads the next data object from the leader's log. It holds offsets and no file positions, so the log may move meanwhile.

use crate::Replica;
use crate::read::FETCH_CODEC;
use crate::scan::with_sound_offsets;
use base::{EndOffset, Now, Span, Timestamp, planted};
use seglog::dir::RemoveDirJob;
use seglog::{AbortedTransaction, ReadError, ReadSlice, believable, marker_of};
use std::sync::Arc;
use tier::{Buffer, Buffers, Built, CompactionDone, CompactionStep, Entry, Object, Sizes, Tail, UploadPlan};
use wire::record::{BatchError, parse_batches};

/// So much is read at a time, and checked while it is in the CPU's cache.
const READ_BYTES: u64 = 4 << 20;

/// Why an object was not made.
#[derive(Debug)]
pub enum UploadError {
    /// The replica has relied on the tier for records that the metadata do not have in it.
    Hole(std::ops::Range<EndOffset>),
    /// A batch is damaged.
    Damaged(String),
    /// The disk has failed.
    Disk(String),
}

impl From<ReadError> for UploadError {
    fn from(error: ReadError) -> Self {
        if matches!(error, ReadError::Damaged(_)) {
            Self::Damaged(error.to_string())
        } else {
            Self::Disk(error.to_string())
        }
    }
}

/// The batches of an object so far.
struct Collected {
    batches: Buffer,
    aborted: Vec<AbortedTransaction>,
    end: EndOffset,
    youngest: Timestamp,
}

impl Replica {
    /// `None` if the replica no longer leads, or the records are deleted. Also returns the offsets that it has skipped because
    /// neither the log nor the tier has them. Waits for the disk, without the lock.
    ///
    /// # Errors
    /// [`UploadError`].
    pub fn build_upload(
        self: &Arc<Self>,
        plan: UploadPlan,
        (sizes, buffers): (Sizes, &Buffers),
        now: Now,
    ) -> Result<Option<(Built, std::ops::Range<EndOffset>)>, UploadError> {
        let UploadPlan { epoch, tail, to } = plan;
        let mut inner = self.inner();
        inner.log.expire_recent(now.mono);
        let gap = tail.end.max(inner.log_start().offset())..inner.log.start();
        if !gap.is_empty() && inner.relies() {
            return Err(UploadError::Hole(gap));
        }
        let from = match planted!(T3) {
            true => inner.log.boundary_before(tail.end).max(inner.log.start()),
            false => gap.start.max(gap.end),
        };
        let (expiration, codec) = (inner.log.config().producer_expiration, inner.codec());
        let unread = inner.log.size().unwrap_or(0).saturating_sub(inner.log.bytes_before(from).unwrap_or(0));
        drop(inner);
        // With room for the batch after the last one.
        let capacity = unread.min(sizes.object_bytes + sizes.block_bytes);
        let mut collected = Collected {
            batches: buffers.take(usize::try_from(capacity).unwrap_or(0)),
            aborted: Vec::new(),
            end: from,
            youngest: Timestamp::NONE,
        };
        while collected.end < to && self.leads_in(epoch) {
            let room = sizes.object_bytes.saturating_sub(collected.batches.as_ref().len() as u64);
            let at = collected.end;
            let quarantined = |error: UploadError| {
                if matches!(error, UploadError::Damaged(_)) {
                    self.quarantine_at(at);
                }
                error
            };
            // An object is full when the next batch has been read, which shows that the offsets of its last one are sound.
            match self.committed_slice(collected.end..to, room.clamp(1, READ_BYTES)) {
                Ok(Some((slice, aborted))) => {
                    collected.aborted.extend(aborted);
                    if !collected.add(&slice, to, sizes.object_bytes).map_err(quarantined)? {
                        break;
                    }
                }
                Ok(None) | Err(ReadError::OutOfRange { .. }) => break,
                Err(error) => return Err(quarantined(error.into())),
            }
        }
        let Collected { batches, mut aborted, end, youngest } = collected;
        let batches = bytes::Bytes::from_owner(batches);
        let youngest =
            if planted!(T63) { youngest } else { youngest.max(self.inner().log.arrival_before(end)) };
        aborted.retain(|it| it.marker.0 < end.0 || !planted!(T8));
        let mut next = if from > tail.end { Tail::at(from) } else { tail.clone() };
        self.advance(&mut next, (&batches, end), (now, expiration));
        let object = Object::new(batches, (tail.end, youngest), &aborted, sizes.block_bytes, &codec);
        Ok(object.filter(|_| self.leads_in(epoch)).map(|object| (Built { object, tail: next }, gap)))
    }

    /// What a reader of committed records gets, after the lookups that it needs.
    fn committed_slice(
        &self,
        offsets: std::ops::Range<EndOffset>,
        bytes_max: u64,
    ) -> Result<Option<(ReadSlice, Vec<AbortedTransaction>)>, ReadError> {
        loop {
            let inner = self.inner();
            let look_up = inner.log.audit_look_up(offsets.start).or_else(|| inner.log.look_up(offsets.start));
            drop(inner);
            look_up.into_iter().for_each(|look_up| self.run_look_up(look_up));
            let mut inner = self.inner();
            let readable = inner
                .role
                .leader()
                .is_some()
                .then(|| inner.log.read(offsets.start, bytes_max, offsets.end, true));
            let Some(slice) = readable.transpose()?.flatten() else { return Ok(None) };
            if let Some(slice) = inner.log.audited_part(slice, offsets.start)? {
                let aborted = inner.log.aborted_transactions(&slice, offsets.end)?;
                return Ok(Some((slice, aborted)));
            }
        }
    }

    /// Moves the state of the producers and the leader epochs to the end of an object.
    fn advance(&self, tail: &mut Tail, (batches, end): (&[u8], EndOffset), (now, expiration): (Now, Span)) {
        let (mut producers, mut epochs) = (tail.producer_states(), tail.epoch_cache());
        producers.expire(now.wall, expiration);
        for batch in parse_batches(batches).map_while(Result::ok) {
            producers.apply(batch.header(), marker_of(&batch), now.wall);
        }
        let mut own = self.inner().log.epochs().clone();
        own.truncate_start(tail.end);
        own.truncate_end(end);
        own.starts().iter().for_each(|entry| epochs.assign(entry.epoch, entry.start));
        (tail.end, tail.producers) = (end, seglog::producer::encode(&producers).into());
        tail.set_epochs(&epochs);
    }

    /// Runs a step of the tier's compaction.
    #[must_use]
    pub fn compact_remotely(&self, step: CompactionStep) -> CompactionDone {
        let codec = self.inner().codec();
        step.run(&codec)
    }
}

/// Makes a data object again from the files of a former replica, which may have other batches. Waits for the disk.
#[must_use]
pub fn rebuild_object(files: &RemoveDirJob, entry: &Entry, sizes: Sizes) -> Option<Object> {
    let (batches, aborted) = files.batches(&(entry.first..entry.end), entry.bytes).ok()?;
    Object::new(batches.into(), (entry.first, entry.youngest), &aborted, sizes.block_bytes, &FETCH_CODEC)
}

impl Collected {
    /// Appends the whole batches of a slice that fit, after checking them. False once the object is full.
    fn add(&mut self, slice: &ReadSlice, to: EndOffset, bytes_max: u64) -> Result<bool, UploadError> {
        let ReadSlice { file, position, length, .. } = slice;
        let disk = |error: seglog::disk::DiskError| UploadError::Disk(error.to_string());
        let (before, modified) = (self.batches.as_ref().len(), file.modified().map_err(disk)?);
        // A backlog must not evict the recent records from the page cache.
        let is_cold = !file.is_cached(*position, *length);
        let file = if is_cold { file.clone().uncached().map_err(disk)? } else { file.clone() };
        let room = self.batches.room(usize::try_from(*length).unwrap_or(0), *position);
        let (read, mut kept, mut has_room) = (file.read_at(room, *position).map_err(disk)?, before, true);
        let damaged = |at: EndOffset, error: BatchError| {
            UploadError::Damaged(format!("the batch at offset {at} is damaged: {error}"))
        };
        let sound =
            with_sound_offsets(&room[..read], Some(slice.base)).map_err(|error| damaged(self.end, error))?;
        for batch in parse_batches(sound) {
            let batch = match batch {
                Err(BatchError::Truncated { .. }) if kept > before => break,
                other => other.map_err(|error| damaged(self.end, error))?,
            };
            let header = batch.header();
            // No checksum covers the base offset.
            if (kept > 0 && header.base_offset < self.end.0)
                || header.end_offset() <= self.end
                || header.end_offset() > to
            {
                return Err(damaged(
                    self.end,
                    BatchError::OffsetsNotIncreasing { expected: self.end.0, found: header.base_offset },
                ));
            }
            has_room = kept == 0 || (kept + batch.bytes().len()) as u64 <= bytes_max;
            if !has_room {
                break;
            }
            batch.check_crc().map_err(|error| damaged(self.end, error))?;
            (kept, self.end) = (kept + batch.bytes().len(), header.end_offset());
            self.youngest = self.youngest.max(believable(header.max_timestamp, modified));
        }
        self.batches.keep(kept - before);
        Ok(has_room)
    }
}
