//! Reading a partition: batches, offsets of timestamps, epochs, producers.

mod search;

use crate::append::accept::codec_of;
use crate::role::Role;
use crate::{Inner, LogStart, Replica, Waiter};
use base::{
    BrokerId, EndOffset, Instant, LastOffset, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId,
    Timestamp, hit, planted,
};
use cluster::Leader;
use seglog::{AbortedTransaction, LookUp, NonEmpty, PartitionName, ReadSlice, RecordCodec};
use std::sync::Arc;
use wire::ErrorCode;
use wire::record::{CheckedBatches, Compression};

/// A longer audit continues in another lookup, so that other jobs get the thread.
const AUDIT_STEPS_MAX: u32 = 64;

/// A fetch runs on a reactor, so it does not look into larger batches than this.
pub(crate) const FETCH_CODEC: BatchCodec = BatchCodec { bytes_max: 16 << 20 };

/// Which records a consumer reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Up to the high watermark.
    ReadUncommitted,
    /// Up to the last stable offset, without the records of aborted transactions.
    ReadCommitted,
}

/// Why a read failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadError {
    /// The error code for the client.
    pub code: ErrorCode,
}

/// A fetch of one partition.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest {
    /// The fetch offset.
    pub from: EndOffset,
    /// The leader epoch that the client knows.
    pub epoch: LeaderEpoch,
    /// The epoch of the client's last batch, if the request contains it.
    pub last_epoch: Option<LeaderEpoch>,
    /// The most bytes to return.
    pub bytes_max: u64,
    /// Return at least one batch, however large.
    pub whole_batch: bool,
    /// The client can read from followers (KIP-392).
    pub may_follow: bool,
    /// Leave out batches without records, which the client may not be able to read.
    pub skips_empty: bool,
    /// The log ends before a promotion marker that no record follows yet.
    pub hides_promotion: bool,
    /// Is notified of new records if there are none now.
    pub reader: Waiter,
    /// Which records a consumer reads; of no meaning for followers.
    pub isolation: Isolation,
    /// Return a lookup that waits for the disk instead of running it.
    pub must_not_wait: bool,
}

/// The result of a fetch of one partition.
#[derive(Debug)]
pub struct Read {
    /// The high watermark.
    pub high_watermark: EndOffset,
    /// The last stable offset: the first transaction that has not ended begins there.
    pub last_stable_offset: EndOffset,
    /// The start of the log.
    pub log_start: LogStart,
    /// The records.
    pub slice: Option<ReadSlice>,
    /// The aborted transactions among them, for a reader of committed records, which skips them.
    pub aborted: Vec<AbortedTransaction>,
    /// There are no records, and the reader will be notified when there are.
    pub waits: bool,
    /// A follower gets a response even without records, because the high watermark or the start of the log has changed.
    pub has_new_offsets: bool,
    /// Where the client's log differs from this one: it has to truncate its log there (KIP-595).
    pub diverges: Option<(LeaderEpoch, EndOffset)>,
    /// The bytes that this reader could read so far, for [`Replica::watch`] and [`Replica::watch_end`].
    pub seen_bytes: u64,
    /// The records count for the replication quota.
    pub is_throttled: bool,
    /// Has to be run before the partition is read again.
    pub look_up: Option<LookUp>,
    /// The storage owner has to be told that the read has left downloads for it.
    pub needs_download: bool,
    /// The gaps that repairs have left in the log.
    pub repairs: seglog::Repairs,
}

/// A position in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The timestamp of the record; none for the start and the end of the log.
    pub timestamp: Timestamp,
    /// The offset.
    pub offset: EndOffset,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
}

/// How far a replica has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalPartition {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub index: PartitionIndex,
    /// The start of the log.
    pub start: EndOffset,
    /// The high watermark.
    pub high_watermark: EndOffset,
    /// The end of the log.
    pub end: EndOffset,
    /// Bytes on the disk.
    pub bytes: u64,
    /// Since when the oldest transaction has been open that consumers of committed records wait for.
    pub open_transaction: Option<Timestamp>,
    /// Its tier, if the topic has one.
    pub tier: Option<cluster::tier::TierUsage>,
}

/// The offsets of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) name: PartitionName,
    pub(crate) start: EndOffset,
    pub(crate) end: EndOffset,
    pub(crate) high_watermark: EndOffset,
}

/// The state of an idempotent producer.
#[derive(Clone, Copy, Debug)]
pub struct KnownProducer {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
    /// The sequence number of its last record.
    pub last_sequence: i32,
    /// The timestamp of its last batch.
    pub last_timestamp: Timestamp,
    /// The first offset of its open transaction.
    pub transaction: Option<LastOffset>,
    /// The coordinator epoch of its last marker.
    pub coordinator_epoch: Option<i32>,
}

impl Replica {
    /// Reads for a consumer, up to the high watermark. If there are no records, the reader is notified when there are.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn read(&self, request: &ReadRequest) -> Result<Read, ReadError> {
        self.read_at(request, Instant::default())
    }

    /// The same with the time, which decides whether the last batches are checked.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn read_at(&self, request: &ReadRequest, now: Instant) -> Result<Read, ReadError> {
        let mut inner = self.inner();
        inner.log.expire_recent(now);
        inner.check_readable(request)?;
        // The bound is read once for the whole request (A20).
        let high_watermark = inner.visible_end(Isolation::ReadUncommitted, request.hides_promotion);
        let (log_start, end) = (inner.log_start(), inner.log.end());
        let diverges = inner.diverges(request)?;
        let seen_bytes = inner.committed_bytes;
        let (waits, has_new_offsets) = (false, false);
        let mut read = Read {
            high_watermark,
            last_stable_offset: inner.last_stable_offset().min(high_watermark),
            log_start,
            slice: None,
            aborted: Vec::new(),
            waits,
            has_new_offsets,
            diverges,
            seen_bytes,
            is_throttled: false,
            look_up: None,
            needs_download: false,
            repairs: inner.log.repairs(),
        };
        if diverges.is_some() {
            return Ok(read);
        }
        if request.from < log_start.offset() || request.from > end {
            hit!(fetch_out_of_range);
            return Err(ReadError { code: ErrorCode::OffsetOutOfRange });
        }
        let is_committed = request.isolation == Isolation::ReadCommitted;
        let readable = if is_committed { read.last_stable_offset } else { high_watermark };
        if request.from >= readable {
            read.waits = true;
            inner.waiters.watch(request.reader, seen_bytes);
            return Ok(read);
        }
        let local = inner.read_remote(request, readable, &mut read).map_err(|code| ReadError { code })?;
        let Some(from) = local else { return Ok(read) };
        let request = &ReadRequest { from, ..*request };
        if is_committed
            && request.must_not_wait
            && (request.bytes_max > 0 || request.whole_batch)
            && let Some(look_up) = inner.log.audit_look_up(request.from)
        {
            return Ok(Read { look_up: Some(look_up), ..read });
        }
        let bound = if planted!(A20) { end } else { readable };
        inner.read_slice(request, bound, &mut read).map_err(read_code)?;
        if let Some(slice) = read.slice.take_if(|_| is_committed) {
            let first = request.from.max(EndOffset(slice.base.0));
            read.slice = inner.log.audited_part(slice, first).map_err(read_code)?;
            // Even after a lookup: readers would take an empty response for the end of the records.
            read.look_up = inner.log.audit_look_up(first);
        }
        if let Some(slice) = read.slice.as_ref().filter(|_| is_committed) {
            read.aborted = inner.log.aborted_transactions(slice, bound).map_err(read_code)?;
        }
        Ok(read)
    }

    /// Reads the index entries and batch headers that a read needs. Waits for the disk, and holds the lock only for an audit step,
    /// which may rebuild a transaction index.
    pub fn run_look_up(&self, mut look_up: LookUp) {
        for _ in 0..AUDIT_STEPS_MAX {
            let (audits_for, found) = (look_up.audits_for(), look_up.run());
            let mut inner = self.inner();
            found.into_iter().for_each(|found| inner.log.looked_up(found));
            // The read repeats a failed step, and reports its error.
            let from = audits_for.filter(|from| !inner.role.is_gone() && inner.log.audit_step(*from).is_ok());
            let Some(next) = from.and_then(|from| inner.log.audit_look_up(from)) else { return };
            look_up = next;
        }
    }

    /// Compares the leader epoch that a client knows with this leader's (KIP-320).
    ///
    /// # Errors
    /// When they differ, or this replica is not the leader.
    pub fn check_epoch(&self, epoch: LeaderEpoch) -> Result<(), ReadError> {
        self.inner().check_epoch(epoch)
    }

    /// The in-sync replica from which a consumer should read at `from`: of those that are near, the one with the longest log.
    /// `None` if this replica is not the leader, or none of them has the record.
    pub fn nearest(&self, from: EndOffset, is_near: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
        match &self.inner().role {
            Role::Leads(leads) => leads.nearest(from, is_near),
            Role::Follows(_) | Role::StandsBy { .. } | Role::Gone => None,
        }
    }

    /// True if one of the batches that a follower would fetch from this offset is damaged. Waits for the disk.
    pub(crate) fn is_damaged_from(&self, from: EndOffset, bytes_max: u64) -> bool {
        let slice = {
            let mut inner = self.inner();
            let end = inner.log.end();
            inner.log.read(from, bytes_max, end, true)
        };
        match slice {
            Ok(Some(slice)) => is_damaged(&slice),
            Ok(None) | Err(seglog::ReadError::OutOfRange { .. } | seglog::ReadError::Disk(_)) => false,
            Err(seglog::ReadError::Damaged(_)) => true,
        }
    }

    /// The end of the records that a consumer can read.
    ///
    /// # Errors
    /// When a new leader does not know it yet.
    pub fn latest(&self, isolation: Isolation, hides_promotion: bool) -> Result<Position, ErrorCode> {
        let mut inner = self.inner();
        inner.check_end_known()?;
        let offset = inner.visible_end(isolation, hides_promotion);
        Ok(Position { timestamp: Timestamp::NONE, offset, epoch: inner.epoch() })
    }

    /// The log end offset, which includes the records that consumers cannot read yet.
    #[must_use]
    pub fn log_end(&self) -> Position {
        let inner = self.inner();
        Position { timestamp: Timestamp::NONE, offset: inner.log.end(), epoch: inner.epoch() }
    }

    /// True if acknowledged records lack only this node's flush to become readable. `waiter` is notified when they are.
    #[must_use]
    pub fn await_acknowledged(&self, waiter: Waiter) -> bool {
        let mut inner = self.inner();
        let end = inner.acknowledged_to.min(inner.log.end());
        let is_alone =
            inner.role.leader().is_some_and(|leader| leader.isr_len() == 1 && leader.required_isr() <= 1);
        let waits = is_alone && inner.high_watermark() < end;
        if waits {
            inner.waiters.await_commit(end, waiter);
        }
        waits
    }

    /// The start of the log.
    #[must_use]
    pub fn earliest(&self) -> Position {
        let inner = self.inner();
        inner.position_of(inner.log_start().offset())
    }

    /// The greatest epoch not above `epoch`, and its end offset.
    #[must_use]
    pub fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, EndOffset)> {
        let mut inner = self.inner();
        let end = inner.end_of_epoch(epoch)?;
        Some((end.epoch, end.end))
    }

    /// Bytes on the disk.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.inner().log.size().unwrap_or(0)
    }

    /// How far the replica has come, and if it is the leader, how many in-sync replicas `acks=all` needs. `None` if it is
    /// closed.
    #[must_use]
    pub fn metrics(&self) -> Option<(LocalPartition, Option<usize>)> {
        let mut inner = self.inner();
        if inner.role.is_gone() {
            return None;
        }
        let min_isr = inner.role.leader().map(cluster::Leader::required_isr);
        let local = LocalPartition {
            topic: self.name.clone(),
            index: self.index,
            start: inner.log_start().offset(),
            tier: inner.tier_metrics(),
            high_watermark: inner.high_watermark(),
            end: inner.log.end(),
            bytes: inner.log.size().unwrap_or(0),
            open_transaction: inner.log.producers().oldest_open_transaction().map(|open| open.since),
        };
        Some((local, min_isr))
    }

    /// The idempotent producers of the partition.
    pub fn producers<T>(&self, show: impl Fn(&KnownProducer) -> T) -> Vec<T> {
        let inner = self.inner();
        let known = inner.log.producers().iter().map(|(id, state)| KnownProducer {
            id,
            epoch: state.epoch,
            last_sequence: state.batches().last().map_or(-1, |batch| batch.last_sequence),
            last_timestamp: state
                .batches()
                .last()
                .map_or(Timestamp::NONE, |batch| Timestamp(batch.timestamp)),
            transaction: state.txn_first_offset.map(LastOffset),
            coordinator_epoch: (state.coordinator_epoch >= 0).then_some(state.coordinator_epoch),
        });
        known.map(|known| show(&known)).collect()
    }

    /// The partition's name and offsets, for the checkpoints of a clean shutdown.
    pub(crate) fn bounds(&self) -> Option<Bounds> {
        let inner = self.inner();
        let (name, start, end) = (inner.log.name().clone(), inner.log.start(), inner.log.end());
        let high_watermark = inner.high_watermark();
        (!inner.role.is_gone()).then_some(Bounds { name, start, end, high_watermark })
    }
}

impl Inner {
    pub(super) fn last_stable_offset(&self) -> EndOffset {
        self.log.last_stable_offset(self.high_watermark())
    }

    /// See [`ReadRequest::hides_promotion`].
    fn visible_end(&mut self, isolation: Isolation, hides_promotion: bool) -> EndOffset {
        let end = self.readable_end(isolation);
        if hides_promotion && self.config.was_mirrored { self.log.before_promotion_markers(end) } else { end }
    }

    pub(super) fn readable_end(&self, isolation: Isolation) -> EndOffset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark(),
            Isolation::ReadCommitted => self.last_stable_offset(),
        }
    }

    /// Finds a consumer's batches below `bound`, or the lookup that has to run first.
    fn read_slice(
        &mut self,
        request: &ReadRequest,
        bound: EndOffset,
        read: &mut Read,
    ) -> Result<(), seglog::ReadError> {
        let mut request = *request;
        let max = request.bytes_max.min(u64::from(u32::MAX));
        loop {
            read.look_up = self.look_up(&request);
            if read.look_up.is_some() || (max == 0 && !request.whole_batch) {
                return Ok(());
            }
            read.slice = self.log.read(request.from, max, bound, request.whole_batch)?;
            let is_suspect = |slice: &mut ReadSlice| {
                self.checks_headers(&request) || (request.skips_empty && slice.begins_empty)
            };
            let Some(slice) = read.slice.take_if(is_suspect) else { return Ok(()) };
            match self.log.without_empty(slice, request.from..bound, &FETCH_CODEC)? {
                NonEmpty::From(next) => request.from = next,
                NonEmpty::Slice(slice) => {
                    read.slice = Some(slice);
                    return Ok(());
                }
            }
        }
    }

    /// True if a read has to be searched for empty batches. Only compaction, dead letters and promotions leave any.
    fn checks_headers(&self, request: &ReadRequest) -> bool {
        request.skips_empty
            && (self.config.cleanup.compact
                || self.config.schemas.has_dead_letters
                || request.from < self.log.cleaned_to()
                || (request.hides_promotion && self.config.was_mirrored))
    }

    /// The lookup that is needed before a read that must not wait.
    pub(super) fn look_up(&self, request: &ReadRequest) -> Option<LookUp> {
        // The log compares the headers beside gaps with the gap index.
        let reads_headers = self.checks_headers(request) || self.log.may_have_gaps(request.from);
        let header_bytes = if reads_headers { request.bytes_max } else { 0 };
        let look_up =
            request.must_not_wait.then(|| self.log.look_up_headers(request.from, header_bytes)).flatten();
        if look_up.is_some() {
            hit!(offset_looked_up_first);
        }
        look_up
    }

    /// Where a client has to truncate its log, if the epoch of its last batch differs from this log's.
    fn diverges(&mut self, request: &ReadRequest) -> Result<Option<(LeaderEpoch, EndOffset)>, ReadError> {
        let Some(requested) = request.last_epoch else { return Ok(None) };
        let found = self.end_of_epoch(requested);
        let found = found.ok_or(ReadError { code: ErrorCode::OffsetOutOfRange })?;
        let agrees = found.epoch == requested && found.end >= request.from;
        Ok((!agrees).then_some((found.epoch, found.end)))
    }

    fn end_of_epoch(&mut self, epoch: LeaderEpoch) -> Option<seglog::EpochEnd> {
        // A damaged log cannot confirm the cache. Without an answer, a consumer would reset its offset.
        let local = self
            .log
            .end_of_epoch(epoch)
            .unwrap_or_else(|_| self.log.epochs().end_of(epoch, self.log.end()))?;
        Some(self.remote_end_of(epoch).unwrap_or(local))
    }

    pub(super) fn position_of(&self, offset: EndOffset) -> Position {
        let epoch = match offset < self.log.start() {
            true => self.remote_epoch_of(offset).unwrap_or(LeaderEpoch::UNKNOWN),
            false => self.log.epochs().epoch_of(offset).unwrap_or(self.epoch()),
        };
        Position { timestamp: Timestamp::NONE, offset, epoch }
    }

    pub(super) fn codec(&self) -> BatchCodec {
        BatchCodec { bytes_max: self.config.max_decompressed_bytes }
    }

    fn epoch(&self) -> LeaderEpoch {
        self.role.leader().map_or(LeaderEpoch::UNKNOWN, |leader| leader.epoch)
    }

    /// The high watermark of a new leader may be lower than the one that clients have seen. Until it has caught up, it must not
    /// be returned as the end of the log (KIP-207).
    pub(super) fn check_end_known(&self) -> Result<(), ErrorCode> {
        let is_known = |leader: &Leader| leader.high_watermark() >= leader.epoch_start();
        if self.role.leader().is_some_and(is_known) {
            return Ok(());
        }
        hit!(end_not_known_yet);
        Err(ErrorCode::OffsetNotAvailable)
    }

    /// All clients can read from the leader, and those that support it from a follower.
    fn check_readable(&self, request: &ReadRequest) -> Result<(), ReadError> {
        match &self.role {
            Role::Follows(follows) if request.may_follow && follows.recovery.is_none() => {
                hit!(follower_read);
                compare_epochs(request.epoch, follows.follower.epoch())
            }
            Role::Leads(_) | Role::Follows(_) | Role::StandsBy { .. } | Role::Gone => {
                self.check_epoch(request.epoch)
            }
        }
    }

    pub(super) fn check_epoch(&self, epoch: LeaderEpoch) -> Result<(), ReadError> {
        match self.role.leader() {
            Some(leader) => compare_epochs(epoch, leader.epoch),
            None => Err(ReadError { code: ErrorCode::NotLeaderOrFollower }),
        }
    }
}

fn is_damaged(slice: &ReadSlice) -> bool {
    crate::scan::bytes_of(slice).is_ok_and(|bytes| {
        crate::scan::with_sound_offsets(&bytes, Some(slice.base)).is_err()
            || CheckedBatches::from_leader(&bytes, EndOffset::ZERO).is_err()
    })
}

fn compare_epochs(requested: LeaderEpoch, own: LeaderEpoch) -> Result<(), ReadError> {
    match requested {
        LeaderEpoch::UNKNOWN => Ok(()),
        older if older < own => Err(ReadError { code: ErrorCode::FencedLeaderEpoch }),
        newer if newer > own => Err(ReadError { code: ErrorCode::UnknownLeaderEpoch }),
        _ => Ok(()),
    }
}

pub(super) fn position(hit: seglog::TimeHit) -> Position {
    Position { timestamp: hit.timestamp, offset: EndOffset(hit.offset.0), epoch: hit.leader_epoch }
}

/// Decompresses and compresses batches for the log.
pub(super) struct BatchCodec {
    pub(super) bytes_max: u32,
}

impl RecordCodec for BatchCodec {
    fn decompress(&self, compression: Compression, payload: &[u8]) -> Option<Vec<u8>> {
        codec::decompress_stored(codec_of(compression), payload, u64::from(self.bytes_max)).ok()
    }

    fn compress(&self, compression: Compression, records: &[u8]) -> Option<Vec<u8>> {
        codec::compress(codec_of(compression), None, records).ok()
    }
}

pub(super) fn read_code(error: seglog::ReadError) -> ReadError {
    let code = match error {
        seglog::ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        seglog::ReadError::Damaged(_) => ErrorCode::CorruptMessage,
        seglog::ReadError::Disk(_) => ErrorCode::KafkaStorageError,
    };
    ReadError { code }
}
