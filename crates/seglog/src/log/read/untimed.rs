//! Untimed batches: their records have timestamps, but the max timestamp in their header is −1.
//!
//! Produce corrects such headers. Logs of earlier releases and mirror topics can still hold them, and the time index, which
//! is built from headers, omits them. A scan finds their timestamps when a lookup, retention or compaction first needs them.
//! The result is kept in memory; no file changes.
//!
//! Reading every header would make the first lookup in a large log take minutes. A large segment is therefore read from
//! its newest indexed batch on, and completely only once an untimed batch was seen in it. That can miss an untimed batch
//! only if its timestamps are out of order with the batches that follow it.

use super::search::newest_record;
use crate::index::TimePoint;
use crate::log::closed::{Closed, SegmentSummary};
use crate::log::retention::{FUTURE_MAX, believable};
use crate::log::{Log, MeasureJob, ReadError, RecordCodec};
use crate::scan::{HeaderScan, ScanError, is_untimed};
use crate::segment::Segment;
use base::{EndOffset, Timestamp};
use std::collections::BTreeMap;

/// Segments up to this size are always read completely.
const SMALL_SEGMENT_BYTES: u64 = 2 << 20;
/// The distance between two entries of an [`UntimedIndex`].
const INTERVAL_BYTES: u64 = 1 << 20;

/// The purpose of a scan, which decides how many segments it covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeQuery {
    /// Finding the first record that is not older than this.
    Lookup(Timestamp),
    /// Confirming that segments are older than this.
    Expiry(Timestamp),
}

/// Reads the timestamps of a segment's untimed batches; created by the log under its lock, and run without it.
#[derive(Debug)]
pub struct TimeScan {
    base: i64,
    source: Source,
    index: UntimedIndex,
    version: Version,
}

/// The result of a [`TimeScan`], for [`Log::times_scanned`].
#[derive(Debug)]
pub struct ScannedTimes {
    base: i64,
    summary: Option<SegmentSummary>,
    index: UntimedIndex,
    version: Version,
}

#[derive(Debug)]
enum Source {
    Unopened(MeasureJob),
    /// With the position from which on it is searched for untimed batches.
    Open(Box<Segment>, u64),
}

/// Changes when batches are replaced: by a truncation, or by a compaction.
type Version = (u64, EndOffset);

/// The results of all scans, by the base offset of the segment.
#[derive(Debug, Default)]
pub(in crate::log) struct UntimedIndexes {
    segments: BTreeMap<i64, UntimedIndex>,
    version: Option<Version>,
}

/// A sparse time index of one segment's untimed batches.
#[derive(Clone, Debug, Default)]
pub(in crate::log) struct UntimedIndex {
    /// The first offset of a stretch of batches and its newest timestamp; both increase.
    entries: Vec<TimePoint>,
    /// The position at which the last stretch ends.
    stretch_end: u64,
    scanned_bytes: u64,
}

impl Log {
    /// The next scan that a query needs, among the segments from `from` on.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn time_scan(&mut self, query: TimeQuery, from: EndOffset) -> Result<Option<TimeScan>, ReadError> {
        let first = self.floor_base(from.max(self.start).0);
        let mut next = Some(first);
        while let Some(base) = next {
            let failed = |error| ReadError::scan(base, error);
            if self.is_unknown(base) {
                return self.scan_of(base).map(Some).map_err(failed);
            }
            let summary = self.summary(base).map_err(failed)?;
            let (is_relevant, is_last) = match query {
                TimeQuery::Lookup(target) => (true, self.newest_timestamp(base, &summary) >= target.0),
                TimeQuery::Expiry(limit) => {
                    let is_young = self.youngest(base, &summary) >= limit;
                    (!is_young && summary.latest.timestamp >= 0, is_young)
                }
            };
            if is_relevant && !self.is_scanned(base, &summary) {
                return self.scan_of(base).map(Some).map_err(failed);
            }
            next = self.next_base(base).filter(|_| !is_last);
        }
        Ok(None)
    }

    /// Keeps the result of a scan. Returns where to look for the next scan; `None` after the active segment, or if the
    /// result is outdated.
    pub fn times_scanned(&mut self, scanned: ScannedTimes) -> Option<EndOffset> {
        let ScannedTimes { base, summary, index, version } = scanned;
        if version != self.version() {
            return None;
        }
        if self.untimed.version.replace(version) != Some(version) {
            self.untimed.segments.clear();
        }
        if let Some(summary) = summary.filter(|_| self.is_unknown(base)) {
            self.closed.insert(base, Closed::Known(summary));
        }
        let first = self.first_base();
        self.untimed.segments = self.untimed.segments.split_off(&first);
        self.untimed.segments.insert(base, index);
        (base != self.active.base).then_some(EndOffset(base))
    }

    /// The newest timestamp of a segment. Scans what was not scanned in advance.
    pub(in crate::log) fn scan_newest(
        &mut self,
        base: i64,
        codec: &dyn RecordCodec,
    ) -> Result<i64, ReadError> {
        let failed = |error| ReadError::scan(base, error);
        let summary = self.summary(base).map_err(failed)?;
        if !self.is_scanned(base, &summary) {
            let scanned = self.scan_of(base).map_err(failed)?.run(codec)?;
            self.times_scanned(scanned);
        }
        Ok(self.newest_timestamp(base, &summary))
    }

    /// An offset before which no untimed batch of a segment reaches `target`; `None` if none does at all.
    pub(in crate::log) fn untimed_offset(&self, base: i64, target: i64) -> Option<i64> {
        let entries = &self.untimed_index(base)?.entries;
        entries.get(entries.partition_point(|entry| entry.timestamp < target)).map(|entry| entry.offset)
    }

    /// When a segment's youngest record was written. Untimed batches never make it older than its headers and its file do.
    pub(in crate::log) fn youngest(&self, base: i64, summary: &SegmentSummary) -> Timestamp {
        let by_headers = believable(summary.latest.timestamp, summary.modified);
        by_headers.max(believable(self.newest_timestamp(base, summary), summary.modified))
    }

    /// The same, but a timestamp that is no longer in the future counts: the file's time is too early if the
    /// node's clock was behind when it wrote the segment.
    pub(in crate::log) fn youngest_as_of(
        &self,
        now: Timestamp,
        base: i64,
        summary: &SegmentSummary,
    ) -> Timestamp {
        let (newest, youngest) =
            (Timestamp(self.newest_timestamp(base, summary)), self.youngest(base, summary));
        if newest <= now.plus(FUTURE_MAX) { newest.max(youngest) } else { youngest }
    }

    fn newest_timestamp(&self, base: i64, summary: &SegmentSummary) -> i64 {
        let untimed = self.untimed_index(base).and_then(|index| index.entries.last());
        summary.latest.timestamp.max(untimed.map_or(-1, |entry| entry.timestamp))
    }

    fn is_scanned(&self, base: i64, summary: &SegmentSummary) -> bool {
        self.untimed_index(base).map_or(0, |index| index.scanned_bytes) >= summary.size
    }

    fn untimed_index(&self, base: i64) -> Option<&UntimedIndex> {
        self.untimed.segments.get(&base).filter(|_| self.untimed.version == Some(self.version()))
    }

    fn version(&self) -> Version {
        (self.checkpoint.lease().generation(), self.cleaned_to())
    }

    fn scan_of(&mut self, base: i64) -> Result<TimeScan, ScanError> {
        let source = if self.closed.get(&base).is_some_and(|closed| closed.open().is_none()) {
            Source::Unopened(self.measure(base))
        } else {
            self.ask(base, |segment| Ok(Source::Open(Box::new(segment.view()), search_start(segment)?)))?
        };
        let index = self.untimed_index(base).cloned().unwrap_or_default();
        Ok(TimeScan { base, source, index, version: self.version() })
    }
}

impl TimeScan {
    /// Reads the segment. Waits for the device.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn run(self, codec: &dyn RecordCodec) -> Result<ScannedTimes, ReadError> {
        let Self { base, source, mut index, version } = self;
        let failed = |error| ReadError::scan(base, error);
        let (summary, from, segment) = match source {
            Source::Open(segment, from) => (None, from, *segment),
            Source::Unopened(job) => {
                let segment = job.open()?;
                (Some(SegmentSummary::of(&segment)), search_start(&segment).map_err(failed)?, segment)
            }
        };
        match index.extend(&segment, from, codec) {
            // Damage is reported by the reads that need the batch. It must not fail lookups in other segments.
            Ok(()) | Err(ScanError::Damaged(_)) => index.scanned_bytes = segment.size,
            Err(error) => return Err(failed(error)),
        }
        Ok(ScannedTimes { base, summary, index, version })
    }
}

impl UntimedIndex {
    /// Adds the batches that were not scanned yet, unless there is no untimed one from `from` on.
    fn extend(&mut self, segment: &Segment, from: u64, codec: &dyn RecordCodec) -> Result<(), ScanError> {
        if from > self.scanned_bytes && self.entries.is_empty() && !has_untimed(segment, from)? {
            return Ok(());
        }
        let mut headers = HeaderScan::new(&*segment.file, self.scanned_bytes, segment.size, segment.base);
        while let Some(located) = headers.next()? {
            if !is_untimed(&located.header) {
                continue;
            }
            let timestamp = newest_record(segment, &located, 0, codec)?;
            match self.entries.last_mut() {
                Some(last) if timestamp <= last.timestamp => {}
                Some(last) if located.position < self.stretch_end => last.timestamp = timestamp,
                Some(_) | None => {
                    self.entries.push(TimePoint { timestamp, offset: located.header.base_offset });
                    self.stretch_end = located.position + INTERVAL_BYTES;
                }
            }
        }
        Ok(())
    }
}

fn search_start(segment: &Segment) -> Result<u64, ScanError> {
    if segment.size <= SMALL_SEGMENT_BYTES || segment.has_untimed {
        return Ok(0);
    }
    Ok(segment.find(segment.latest.offset)?.map_or(0, |newest| newest.position))
}

fn has_untimed(segment: &Segment, from: u64) -> Result<bool, ScanError> {
    let mut headers = HeaderScan::new(&*segment.file, from, segment.size, segment.base);
    while let Some(located) = headers.next()? {
        if is_untimed(&located.header) {
            return Ok(true);
        }
    }
    Ok(false)
}
