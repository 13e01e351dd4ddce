//! Transactions that are open here, and whose markers the source has removed before they were copied.
//!
//! Such a transaction would block `read_committed` consumers, or be committed by its producer's next marker. Compaction removes a
//! marker only after all records of its transaction, which are then aborted or superseded. So the transaction is aborted here, at
//! offsets that the source no longer has. After a skipped gap the outcome is unknown, and it is aborted too.

use super::{Copier, LONG_PAUSE, PARTITION_BYTES_MAX, PAUSE};
use crate::node::Node;
use crate::source;
use base::{PartitionIndex, Span, Timestamp};
use broker::loggers::MIRRORS;
use bytes::Bytes;
use client::TopicPartition;
use std::ops::Range;
use wire::record::{BatchHeader, EndTxn, EndTxnMarker};

/// A transaction without a marker in the log here.
#[derive(Clone, Copy, Debug)]
pub(super) struct Open {
    /// Its producer's id and epoch, and the coordinator's epoch.
    writer: (i64, i16, i32),
    first_offset: i64,
    last_timestamp: Timestamp,
}

impl<N: Node> Copier<N> {
    pub(super) fn open_transactions(&self, part: &TopicPartition) -> Vec<Open> {
        let view = self.link.node.view();
        let key = self.parts.get(part).map(|known| (known.topic.id, PartitionIndex(part.partition)));
        let Some(replica) = key.and_then(|key| view.replicas.get(&key)) else { return Vec::new() };
        let open = replica.producers(|producer| {
            Some(Open {
                writer: (producer.id.0, producer.epoch.0, producer.coordinator_epoch.unwrap_or(0)),
                first_offset: producer.transaction?.0,
                last_timestamp: producer.last_timestamp,
            })
        });
        open.into_iter().flatten().collect()
    }

    /// Fetched records, with abort markers in their first hole for the transactions that the source has no batch of.
    pub(super) async fn with_lost_markers(
        &self,
        part: &TopicPartition,
        records: Bytes,
    ) -> Result<Bytes, (String, Span)> {
        let Some((_, end)) = self.extent(part) else { return Ok(records) };
        let records = self.with_emptied_markers(part, records, end);
        let Some((position, hole)) = first_hole(&records, end) else { return Ok(records) };
        let mut lost = Vec::new();
        for open in self.open_transactions(part) {
            let goes_on = headers(&records[..position]).any(|(_, batch)| batch.producer_id == open.writer.0);
            if !goes_on && !self.source_has(part, open, end).await.map_err(|error| (error, PAUSE))? {
                lost.push(open);
            }
        }
        if lost.is_empty() {
            return Ok(records);
        }
        let markers = abort_all(part, &lost, hole).map_err(|error| (error, LONG_PAUSE))?;
        Ok([&records[..position], &markers, &records[position..]].concat().into())
    }

    /// Kafka's cleaner keeps the last marker of a producer as a batch without a record.
    fn with_emptied_markers(&self, part: &TopicPartition, mut records: Bytes, end: i64) -> Bytes {
        let is_emptied = |batch: &BatchHeader| {
            batch.attributes.is_control() && batch.record_count == 0 && batch.base_offset >= end
        };
        if !headers(&records).any(|(_, batch)| is_emptied(&batch)) {
            return records;
        }
        for open in self.open_transactions(part) {
            let next = headers(&records)
                .find(|(_, batch)| batch.producer_id == open.writer.0 && batch.base_offset >= end);
            let Some((position, batch)) = next.filter(|(_, batch)| is_emptied(batch)) else { continue };
            let writer = (batch.producer_id, batch.producer_epoch, open.writer.2);
            let marker = abort_marker(writer, batch.base_offset, Timestamp(batch.max_timestamp.max(0)));
            let after = position + usize::try_from(batch.total_bytes()).unwrap_or(0);
            records = [&records[..position], &marker, &records[after..]].concat().into();
        }
        records
    }

    /// Whether the source still has a batch of a transaction before `end`, and therefore its marker.
    async fn source_has(&self, part: &TopicPartition, open: Open, end: i64) -> Result<bool, String> {
        let (start, _) = source::extent(&self.source, self.broker, part).await?;
        let mut next = open.first_offset.max(start);
        while next < end {
            let records =
                source::records(&self.source, self.broker, part, (next, PARTITION_BYTES_MAX)).await?;
            let batches = || headers(&records).map(|(_, batch)| batch);
            if batches().any(|batch| batch.base_offset < end && batch.producer_id == open.writer.0) {
                return Ok(true);
            }
            let last = batches().last().map(|batch| batch.end_offset().0).filter(|last| *last > next);
            next = last.ok_or_else(|| format!("the source returns no batch at offset {next}"))?;
        }
        Ok(false)
    }
}

/// Abort markers at the last offsets of a hole.
pub(super) fn abort_all(part: &TopicPartition, open: &[Open], hole: Range<i64>) -> Result<Vec<u8>, String> {
    let count = i64::try_from(open.len()).unwrap_or(i64::MAX);
    if count > hole.end - hole.start {
        return Err(format!(
            "the source has removed the markers of {count} transactions that are open here. Delete the mirror topic to copy it again"
        ));
    }
    let marker = |(offset, open): (i64, &Open)| {
        let (producer, first) = (open.writer.0, open.first_offset);
        tracing::warn!(target: MIRRORS, "{}-{}: the transaction of producer {producer} from offset {first} is aborted, because the source has removed its records", part.topic, part.partition);
        abort_marker(open.writer, offset, open.last_timestamp.max(Timestamp(0)))
    };
    Ok((hole.end - count..).zip(open).flat_map(marker).collect())
}

pub(super) fn abort_marker(
    (id, epoch, coordinator_epoch): (i64, i16, i32),
    offset: i64,
    time: Timestamp,
) -> Vec<u8> {
    let mut batch = EndTxnMarker { end: EndTxn::Abort, coordinator_epoch }.batch(id, epoch, time);
    // The checksum does not cover the base offset.
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch
}

/// The first offsets from `end` on that no batch covers, and the position of the batch after them.
fn first_hole(records: &[u8], mut end: i64) -> Option<(usize, Range<i64>)> {
    headers(records).find_map(|(position, batch)| {
        let hole = end..batch.base_offset;
        end = end.max(batch.end_offset().0);
        (!hole.is_empty()).then_some((position, hole))
    })
}

/// The whole batches of a response, with their positions.
pub(super) fn headers(records: &[u8]) -> impl Iterator<Item = (usize, BatchHeader)> {
    let mut next = 0;
    std::iter::from_fn(move || {
        let position = next;
        let batch = BatchHeader::decode(records.get(position..)?).ok()?;
        next = position.checked_add(usize::try_from(batch.total_bytes()).ok()?)?;
        (next <= records.len()).then_some((position, batch))
    })
}
