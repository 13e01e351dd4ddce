//! Acquires records for fetches.

use super::cursor::{Cursor, Found, STEP_BYTES, read_request, waiter};
use super::partition::HostedSharePartition;
use super::requests::{FetchLimits, PartitionOutcome, Pending};
use super::{Context, Queues};
use crate::owner::effects::Level;
use base::{EndOffset, Timestamp};
use bytes::Bytes;
use coordinator::share::{Acquisition, OfferedBatch, SharePartition};
use core::ops::Range;
use replica::ReadRequest;
use seglog::SliceEnd;
use std::sync::atomic::Ordering;
use wire::ErrorCode;
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

/// Smaller batches are sent whole, however few of their records are acquired.
const THINNED_FROM_BYTES: usize = 1 << 10;

impl Queues {
    /// The log of a share partition has new records.
    pub(super) fn readable(&mut self, number: u64) {
        if let Some(partition) = self.partitions.get_mut(&number) {
            partition.reading.readable();
            self.touched.insert(number);
        }
    }

    pub(super) fn prefetched(&mut self, number: u64) {
        self.partitions.entry(number).and_modify(|partition| partition.reading.prefetched());
        self.touched.insert(number);
    }

    /// Serves the fetches that wait for a share partition, for as long as it has records.
    pub(super) fn serve_waiting(&mut self, number: u64, cx: &mut Context<'_>) {
        let mut next = 0;
        while let Some(partition) =
            self.partitions.get(&number).filter(|partition| partition.wanted(cx).is_some())
            && let Some(request) = partition.fetches.range(next..).next().copied()
        {
            next = request + 1;
            self.serve(request, cx);
        }
    }

    /// Acquires what a request can get. False if it has to wait for more.
    pub(super) fn fetch(&mut self, number: u64, pending: &mut Pending, cx: &mut Context<'_>) -> bool {
        let Some((limits, until)) = pending.fetch else { return true };
        let mut open = Vec::new();
        let mut is_done = until <= cx.now.mono || pending.partitions.is_empty();
        for key in &pending.partitions {
            match self.open(key, cx) {
                Ok(at) => open.push(at),
                Err(code) => {
                    pending.response.partitions.entry((key.topic, key.partition)).or_default().fetch_error =
                        Some(code);
                    is_done = true;
                }
            }
        }
        if is_done || self.has_bytes(&open, limits.bytes_min, cx) {
            // Each fetch begins with another partition, so that none starves.
            let first = self.rng.index(open.len().max(1));
            open.rotate_left(first);
            is_done |= self.acquire(&open, limits, pending, cx);
        }
        for at in open {
            let Some(partition) = self.partitions.get_mut(&at) else { continue };
            partition.used_at = cx.now.mono;
            if !is_done {
                partition.fetches.insert(number);
                pending.waits_at.insert(at);
            } else if let Some((code, _)) = partition.failure {
                pending
                    .response
                    .partitions
                    .entry((partition.key.topic, partition.key.partition))
                    .or_default()
                    .fetch_error = Some(code);
            }
        }
        if !is_done {
            self.fetch_deadlines.insert((until, number));
        }
        is_done
    }

    /// True if the share partitions have about this many bytes to deliver.
    fn has_bytes(&self, open: &[u64], bytes_min: u64, cx: &Context<'_>) -> bool {
        let bytes_of = |number: &u64| {
            let partition = self.partitions.get(number)?;
            let request =
                read_request(*number, partition.epoch, partition.queue.as_ref()?.config().reads_committed);
            let from = EndOffset(partition.wanted(cx)?);
            let _since = partition.replica.watch(waiter(*number), 0);
            Some(match partition.replica.read(&ReadRequest { from, bytes_max: bytes_min, ..request }) {
                Ok(read)
                    if read.waits && from >= partition.replica.local_extent().0 && !read.needs_download =>
                {
                    0
                }
                Ok(read) => read
                    .slice
                    .filter(|slice| slice.end == SliceEnd::CaughtUp)
                    .map_or(bytes_min, |slice| slice.length),
                Err(_) => bytes_min,
            })
        };
        bytes_min <= 1 || open.iter().filter_map(bytes_of).sum::<u64>() >= bytes_min
    }

    /// Returns true if the response has records or an error.
    fn acquire(
        &mut self,
        open: &[u64],
        limits: FetchLimits,
        pending: &mut Pending,
        cx: &mut Context<'_>,
    ) -> bool {
        let (mut records, mut bytes, mut has_news) =
            (limits.records_max, limits.bytes_max.clamp(1, STEP_BYTES), false);
        for number in open {
            let Some(partition) = self
                .partitions
                .get_mut(number)
                .filter(|partition| records > 0 && bytes > 0 && partition.wanted(cx).is_some())
            else {
                continue;
            };
            let before = partition.progress();
            let mut acquisition = Acquisition::new(pending.session.1.clone(), records, limits.is_exact);
            let (batches, error) = partition.acquire(*number, &mut acquisition, bytes, cx);
            if partition.progress() != before {
                self.touched.insert(*number);
            }
            if batches.is_empty() && error.is_none() {
                continue;
            }
            let outcome = pending
                .response
                .partitions
                .entry((partition.key.topic, partition.key.partition))
                .or_default();
            // Clients ignore the records of a partition with an error, which the next fetch meets again.
            let fetch_error = error.filter(|_| batches.is_empty());
            let sent =
                join(&batches, &acquisition.acquired, partition.replica.config().max_decompressed_bytes);
            cx.shared.counters.bytes_out.fetch_add(sent.len() as u64, Ordering::Relaxed);
            partition.replica.meter.note_read(sent.len() as u64, true, cx.now.mono);
            (records, bytes, has_news) = (acquisition.left(), bytes.saturating_sub(sent.len() as u64), true);
            *outcome =
                PartitionOutcome { fetch_error, records: sent, acquired: acquisition.acquired, ..*outcome };
        }
        has_news
    }
}

impl HostedSharePartition {
    /// The offset from which records may be acquired now.
    fn wanted(&self, cx: &Context<'_>) -> Option<i64> {
        self.queue.as_ref()?.wanted().filter(|from| self.reading.may_read(*from, cx.now.mono))
    }

    /// Changes whenever there may be something to store or a new deadline.
    fn progress(&self) -> impl PartialEq + use<> {
        (
            self.queue.as_ref().map(|it| (it.version(), it.locked(), it.waiting(), it.wake_at())),
            self.reading.resumes_at,
        )
    }

    /// Returns the batches in which it has acquired records, with their number, and the error that has ended it.
    fn acquire(
        &mut self,
        number: u64,
        to: &mut Acquisition,
        bytes_max: u64,
        cx: &mut Context<'_>,
    ) -> (Vec<(Found, u64)>, Option<ErrorCode>) {
        let mut batches: Vec<(Found, u64)> = Vec::new();
        let Some(queue) = &mut self.queue else { return (batches, None) };
        queue.trim(self.replica.extent().0.0);
        let request = read_request(number, self.epoch, queue.config().reads_committed);
        let decoded_max = self.replica.config().max_decompressed_bytes;
        let mut cursor = Cursor::new(&self.replica, &mut self.reading, request, cx.now.mono);
        let mut bytes = 0;
        while let Some(wanted) = queue.wanted().filter(|_| to.left() > 0) {
            let found = match cursor.batch_at(wanted, to.left(), cx.fx) {
                Ok(Some(found)) => found,
                Ok(None) => break,
                Err(code) => return (batches, Some(code)),
            };
            let is_known =
                batches.last().is_some_and(|(last, _)| last.header.base_offset == found.header.base_offset);
            if !is_known && !batches.is_empty() && bytes + found.place.len() as u64 > bytes_max {
                break;
            }
            let locked = offer(queue, (wanted, &found), to, decoded_max, cx).unwrap_or_else(|locked| {
                let (group, topic, offset) = (&self.key.group, &self.replica.name, found.header.base_offset);
                let text = "cannot be decoded, so its records are delivered in no order";
                cx.fx.log(
                    Level::Warn,
                    format!(
                        "Share group {group}, {topic}-{}: the batch at offset {offset} {text}",
                        self.key.partition
                    ),
                );
                locked
            });
            match (batches.last_mut().filter(|_| is_known), locked.end.abs_diff(locked.start)) {
                (_, 0) => {}
                (Some((_, count)), more) => *count += more,
                (None, count) => {
                    bytes += found.place.len() as u64;
                    batches.push((found, count));
                }
            }
        }
        (batches, None)
    }
}

/// Offers a batch, and returns what is locked by that; as an error if its keys are needed and cannot be read.
fn offer(
    queue: &mut SharePartition,
    (wanted, found): (i64, &Found),
    to: &mut Acquisition,
    decoded_max: u32,
    cx: &Context<'_>,
) -> Result<Range<i64>, Range<i64>> {
    let needs_keys = queue.needs_keys(wanted) && !found.is_skipped;
    let mut offer = |keys: &[(i64, Option<&[u8]>)]| {
        let (timestamp, is_skipped) = (Timestamp(found.header.max_timestamp), found.is_skipped);
        queue.offer(wanted, &OfferedBatch { range: found.offsets(), timestamp, is_skipped, keys }, to, cx.now)
    };
    if !needs_keys {
        return Ok(offer(&[]));
    }
    let locked = found.with_records(decoded_max, |records| {
        offer(&Vec::from_iter(records.iter().map(|(at, it)| (*at, it.key))))
    });
    locked.ok_or_else(|| offer(&[]))
}

/// The records of a response. Batches that were read together are not copied.
fn join(batches: &[(Found, u64)], acquired: &[(Range<i64>, i16)], decoded_max: u32) -> Bytes {
    let mut pieces: Vec<(Bytes, Range<usize>)> = Vec::new();
    for (found, count) in batches {
        let is_sparse = found.place.len() >= THINNED_FROM_BYTES
            && count * 4 < found.header.record_count.unsigned_abs().into();
        match (is_sparse.then(|| thinned(found, acquired, decoded_max)).flatten(), pieces.last_mut()) {
            (Some(batch), _) => pieces.push((batch.clone(), 0..batch.len())),
            (None, Some((chunk, place)))
                if chunk.as_ptr() == found.chunk.as_ptr() && place.end == found.place.start =>
            {
                place.end = found.place.end;
            }
            (None, _) => pieces.push((found.chunk.clone(), found.place.clone())),
        }
    }
    match pieces.as_slice() {
        [(chunk, place)] => chunk.slice(place.clone()),
        _ => pieces.iter().map(|(chunk, place)| &chunk[place.clone()]).collect::<Vec<_>>().concat().into(),
    }
}

/// An uncompressed copy of a batch with only the acquired records, if that is smaller.
fn thinned(found: &Found, acquired: &[(Range<i64>, i16)], decoded_max: u32) -> Option<Bytes> {
    let header = &found.header;
    let mut batch = BatchBuilder::new(BatchMeta {
        base_offset: header.base_offset,
        partition_leader_epoch: header.partition_leader_epoch,
        timestamp_type: header.attributes.timestamp_type(),
        transactional: header.attributes.is_transactional(),
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        ..BatchMeta::default()
    });
    let is_acquired = |offset: &i64| {
        acquired
            .get(acquired.partition_point(|(range, _)| range.end <= *offset))
            .is_some_and(|(range, _)| range.contains(offset))
    };
    found.with_records(decoded_max, |records| {
        for (_, record) in records.iter().filter(|(offset, _)| is_acquired(offset)) {
            let (timestamp, headers) = (
                header.base_timestamp.wrapping_add(record.timestamp_delta),
                Vec::from_iter(record.headers()),
            );
            batch.push_at(
                record.offset_delta,
                &RecordFields { timestamp, key: record.key, value: record.value, headers: &headers },
            );
        }
    })?;
    batch.extend_to(header.last_offset_delta);
    batch.set_max_timestamp(header.max_timestamp);
    (batch.count() > 0 && batch.total_bytes() < found.place.len()).then(|| batch.finish().into())
}
