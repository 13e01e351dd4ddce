//! Finding offsets by timestamp.

use crate::log::{Log, ReadError};
use crate::record_codec::{RecordCodec, plain_records};
use crate::scan::{HeaderScan, LocatedBatch, ScanError, is_untimed};
use crate::segment::{Segment, read_records};
use base::{EndOffset, LastOffset, LeaderEpoch, Timestamp};
use wire::record::{Batch, BatchHeader, Records, TimestampType};

/// A record that was found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeHit {
    /// The record's offset.
    pub offset: LastOffset,
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// Epoch of the leader that wrote it.
    pub leader_epoch: LeaderEpoch,
}

impl Log {
    /// The first record at or after the start whose timestamp is at least `target`.
    ///
    /// # Errors
    /// [`ReadError::Damaged`], `Disk`.
    pub fn find_time(
        &mut self,
        target: Timestamp,
        codec: &dyn RecordCodec,
    ) -> Result<Option<TimeHit>, ReadError> {
        let start = self.start.0;
        let mut base = Some(self.floor_base(start));
        while let Some(current) = base {
            base = self.next_base(current);
            if self.scan_newest(current, codec)? < target.0 {
                continue;
            }
            let untimed = self.untimed_offset(current, target.0);
            let search = |segment: &Segment| {
                let is_indexed = segment.latest.timestamp >= target.0;
                let indexed = is_indexed.then(|| segment.offset_before_time(target.0)).transpose()?;
                let from = indexed.into_iter().chain(untimed).min().unwrap_or(current);
                search_from(segment, (from, start), target.0, codec)
            };
            let found = self.ask(current, search).map_err(|error| ReadError::scan(current, error))?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The first offsets of at most `count` segments, in descending order. With `until`, they begin with the newest
    /// segment that was not written to after that time; only then are segments opened.
    ///
    /// # Errors
    /// [`ReadError::Damaged`], `Disk`.
    pub fn segment_starts(
        &mut self,
        until: Option<Timestamp>,
        count: usize,
    ) -> Result<Vec<EndOffset>, ReadError> {
        let mut newest = self.active.base;
        while let Some(until) = until
            && self.summary(newest).map_err(|error| ReadError::scan(newest, error))?.modified > until
        {
            let Some((earlier, _)) = self.closed.range(..newest).next_back() else { return Ok(Vec::new()) };
            newest = *earlier;
        }
        let earlier = self.closed.range(..newest).rev().map(|(base, _)| *base);
        let bases = std::iter::once(newest).chain(earlier).take(count);
        Ok(bases.map(|base| EndOffset(base).max(self.start)).collect())
    }

    /// The first record that has the latest timestamp of the log (KIP-734).
    ///
    /// # Errors
    /// [`ReadError::Damaged`], `Disk`.
    pub fn find_latest_time(&mut self, codec: &dyn RecordCodec) -> Result<Option<TimeHit>, ReadError> {
        let start = self.start.0;
        let first = self.floor_base(start);
        let (mut later, mut base) = (-1, self.next_base(first));
        while let Some(current) = base {
            later = later.max(self.scan_newest(current, codec)?);
            base = self.next_base(current);
        }
        let newest = later.max(self.scan_newest(first, codec)?);
        if newest < 0 {
            return Ok(None);
        }
        if let Some(hit) = self.find_time(Timestamp(newest), codec)? {
            return Ok(Some(hit));
        }
        // The record with that timestamp is before the log start offset.
        let remaining = self.ask(first, |segment| newest_from(segment, start, codec));
        let newest = later.max(remaining.map_err(|error| ReadError::scan(first, error))?);
        self.find_time(Timestamp(newest.max(0)), codec)
    }
}

/// The first record at or after `start` whose timestamp is at least `target`, from the batch with `from` on.
fn search_from(
    segment: &Segment,
    (from, start): (i64, i64),
    target: i64,
    codec: &dyn RecordCodec,
) -> Result<Option<TimeHit>, ScanError> {
    let Some(first) = segment.find(from.max(start))? else { return Ok(None) };
    let mut header_scan = HeaderScan::new(&*segment.file, first.position, segment.size, segment.base);
    while let Some(located) = header_scan.next()? {
        if located.header.max_timestamp < target && !is_untimed(&located.header) {
            continue;
        }
        let mut found = None;
        each_time(segment, &located, start, codec, |hit| {
            found = found.or((hit.timestamp.0 >= target).then_some(hit));
        })?;
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

/// The newest timestamp of a segment's records from `start` on; −1 if there is none.
fn newest_from(segment: &Segment, start: i64, codec: &dyn RecordCodec) -> Result<i64, ScanError> {
    let mut newest = -1;
    let Some(first) = segment.find(start)? else { return Ok(newest) };
    let mut header_scan = HeaderScan::new(&*segment.file, first.position, segment.size, segment.base);
    while let Some(located) = header_scan.next()? {
        let header = &located.header;
        if header.base_offset < start || is_untimed(header) {
            newest = newest.max(newest_record(segment, &located, start, codec)?);
        } else if header.record_count > 0 {
            newest = newest.max(header.max_timestamp);
        }
    }
    Ok(newest)
}

/// The newest timestamp of a batch's records from `start` on; −1 if there is none.
pub(in crate::log) fn newest_record(
    segment: &Segment,
    located: &LocatedBatch,
    start: i64,
    codec: &dyn RecordCodec,
) -> Result<i64, ScanError> {
    let mut newest = -1;
    each_time(segment, located, start, codec, |hit| newest = newest.max(hit.timestamp.0))?;
    Ok(newest)
}

/// Visits a batch's records from `start` on. A batch that cannot be decompressed counts as one record at its first
/// offset, so that a consumer that seeks by time does not skip it.
fn each_time(
    segment: &Segment,
    located: &LocatedBatch,
    start: i64,
    codec: &dyn RecordCodec,
    visit: impl FnMut(TimeHit),
) -> Result<(), ScanError> {
    if located.header.last_offset().0 >= start {
        visit_times(&located.header, read_records(segment, located, codec)?, start, visit);
    }
    Ok(())
}

/// The same for a batch in memory.
pub fn batch_times(batch: &Batch<'_>, start: EndOffset, codec: &dyn RecordCodec, visit: impl FnMut(TimeHit)) {
    if batch.header().end_offset() > start {
        visit_times(batch.header(), plain_records(batch, codec), start.0, visit);
    }
}

fn visit_times(header: &BatchHeader, records: Option<Vec<u8>>, start: i64, mut visit: impl FnMut(TimeHit)) {
    let leader_epoch = LeaderEpoch(header.partition_leader_epoch);
    let hit = |offset, timestamp| TimeHit {
        offset: LastOffset(offset),
        timestamp: Timestamp(timestamp),
        leader_epoch,
    };
    let Some(records) = records else {
        let timestamp = if is_untimed(header) { header.base_timestamp } else { header.max_timestamp };
        return visit(hit(header.base_offset.max(start), timestamp));
    };
    for record in Records::new(&records, header.record_count).map_while(Result::ok) {
        let offset = header.base_offset + i64::from(record.offset_delta);
        let timestamp = match header.attributes.timestamp_type() {
            TimestampType::LogAppendTime => header.max_timestamp,
            TimestampType::CreateTime => header.base_timestamp.wrapping_add(record.timestamp_delta),
        };
        if offset >= start {
            visit(hit(offset, timestamp));
        }
    }
}
