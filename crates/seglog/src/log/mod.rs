//! A partition's log: one allocator of offsets over a row of segments.
//!
//! Bytes are written first, then the data derived from them: the log's end moves with the write, and indexes, epochs
//! and producer states follow from the same headers, both live and on recovery. Operations that wait for the device are
//! returned as jobs. The high watermark is not kept here; callers pass the offset up to which readers may see.

mod append;
mod arrivals;
mod checkpoint;
mod closed;
mod compaction;
mod config;
mod error;
mod flush;
mod integrity;
mod open;
mod read;
mod relocate;
mod retention;
#[cfg(test)]
mod tests;
mod tier;
mod transactions;
mod truncate;

pub use crate::record_codec::RecordCodec;
pub use append::{Appended, Origin};
pub use checkpoint::{CheckpointDone, CheckpointJob};
pub use closed::{MeasureJob, Measured};
pub use compaction::SwapJob;
pub(crate) use config::INDEX_INTERVAL_DEFAULT;
pub use config::LogConfig;
pub use error::{AppendError, LogDamage, OpenLogError, ReadError};
pub use integrity::inventory::Inventory;
pub use integrity::quarantine::Flaw;
pub use integrity::repairs::Repairs;
pub use integrity::scrub::SegmentScrub;
pub use integrity::unlinked::WriteBack;
pub use open::unsettled::Unsettled;
pub use open::{OpenReport, Truncation};
pub use read::empty::{NonEmpty, without_empty_in};
pub use read::look_up::{LookUp, LookedUp};
pub use read::search::{TimeHit, batch_times};
pub use read::untimed::{ScannedTimes, TimeQuery, TimeScan};
pub use read::{ReadSlice, SliceEnd, Unchecked};
pub use relocate::{CopyBound, LogCopy};
pub use retention::{Candidate, DeleteJob, Limits, RemoveJob, believable, may_delete};

use crate::aborted::AbortedIndex;
use crate::audit::Audit;
use crate::dir::{GapRule, Indexed, LogDir, PartitionKey};
use crate::epochs::EpochCache;
use crate::names::PartitionName;
use crate::producer::ProducerStates;
use crate::scan::{LocatedBatch, ScanError};
use crate::segment::Segment;
use base::{EndOffset, Now, TopicId, hit, planted};
use checkpoint::CheckpointState;
use closed::Closed;
use compaction::CompactState;
use flush::FlushState;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// One partition's log. Its owner serialises its use.
#[derive(Debug)]
pub struct Log {
    dir: Arc<LogDir>,
    name: PartitionName,
    /// The partition's directory.
    path: Arc<str>,
    key: PartitionKey,
    config: LogConfig,
    /// The latest time that was passed to the log.
    now: Now,
    /// All segments but the last, by base offset; opened on first use.
    closed: BTreeMap<i64, Closed>,
    /// Those of them that are open, in the order they were opened. Some may have been deleted since.
    opened: VecDeque<i64>,
    active: Segment,
    // Always start ≤ end and flushed ≤ end, moved together by `set_bounds` and `append`.
    start: EndOffset,
    end: EndOffset,
    flushed: EndOffset,
    /// What of the active segment's index is durable.
    indexed: Indexed,
    epochs: EpochCache,
    producers: ProducerStates,
    aborted: AbortedIndex,
    audit: Audit,
    /// Offsets of the producer snapshots that are there.
    snapshots: BTreeSet<i64>,
    /// Deletions that have failed, until the next one takes them over.
    failed_deletions: Vec<DeleteJob>,
    flush: FlushState,
    checkpoint: CheckpointState,
    compact: CompactState,
    untimed: read::untimed::UntimedIndexes,
    arrivals: arrivals::Arrivals,
    flaws: Vec<Flaw>,
    /// The tier that has the records before the start.
    tier: Option<base::Uuid>,
    /// An inventory has compared the ends of the segments that the log was opened with.
    are_ends_checked: bool,
    /// The end of the last segment that an inventory has found missing or truncated.
    incomplete_to: EndOffset,
    repairs: Repairs,
    unlinked: Option<integrity::unlinked::Unlinked>,
    /// A truncation has failed, and may have removed the files of segments that are still here.
    is_half_cut: bool,
    /// What recovery has cut off when the log was opened.
    cut_tail: Option<Truncation>,
}

impl Log {
    /// The partition's name.
    #[must_use]
    pub const fn name(&self) -> &PartitionName {
        &self.name
    }

    /// The partition's identity.
    #[must_use]
    pub const fn key(&self) -> PartitionKey {
        self.key
    }

    /// The topic's identity.
    #[must_use]
    pub const fn topic(&self) -> TopicId {
        self.key.topic
    }

    /// The data directory that the log lies in.
    #[must_use]
    pub const fn dir(&self) -> &Arc<LogDir> {
        &self.dir
    }

    /// The settings in force.
    #[must_use]
    pub const fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Puts other settings in force.
    pub fn configure(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// The first offset that can be read. It may lie within a batch.
    #[must_use]
    pub const fn start(&self) -> EndOffset {
        self.start
    }

    /// The offset that the next record gets.
    #[must_use]
    pub const fn end(&self) -> EndOffset {
        self.end
    }

    /// Everything before this offset is on the device.
    #[must_use]
    pub const fn flushed(&self) -> EndOffset {
        self.flushed
    }

    /// What recovery has cut off when the log was opened.
    #[must_use]
    pub const fn cut_tail(&self) -> Option<Truncation> {
        self.cut_tail
    }

    /// The states of the producers.
    #[must_use]
    pub const fn producers(&self) -> &ProducerStates {
        &self.producers
    }

    /// The leader epochs of the log.
    #[must_use]
    pub const fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// Number of segments.
    #[must_use]
    pub fn segments(&self) -> usize {
        self.closed.len() + 1
    }

    /// Base offset of the segment that is written to.
    #[must_use]
    pub const fn active_base(&self) -> EndOffset {
        EndOffset(self.active.base)
    }

    /// Forgets an epoch in which nothing was written: a follower's epochs are those of its records, and an empty one at
    /// the end would count against what the leader sends.
    pub fn forget_unwritten_epoch(&mut self) {
        self.epochs.truncate_end(self.end);
    }

    /// Removes the states of producers that have been inactive for long.
    pub fn expire_producers(&mut self, now: Now) {
        self.producers.expire(now.wall, self.config.producer_expiration);
    }

    /// The same ahead of `producer.id.expiration.ms`.
    pub fn evict_producers(&mut self, now: Now, idle: base::Span) {
        self.producers.expire(now.wall, idle);
    }

    fn closed_bases(&self) -> Vec<i64> {
        self.closed.keys().copied().collect()
    }

    /// Base offset of the segment that may hold `offset`: the last that begins at or before it.
    fn floor_base(&self, offset: i64) -> i64 {
        if offset >= self.active.base {
            return self.active.base;
        }
        let floor = self.closed.range(..=offset).next_back().or_else(|| self.closed.first_key_value());
        floor.map_or(self.active.base, |(base, _)| *base)
    }

    /// Base offset of the segment after the one at `base`.
    fn next_base(&self, base: i64) -> Option<i64> {
        if base >= self.active.base {
            return None;
        }
        Some(self.closed.range(base + 1..).next().map_or(self.active.base, |(base, _)| *base))
    }

    /// The segment at `base`, opened if need be.
    fn segment(&mut self, base: i64) -> Result<&Segment, ScanError> {
        if base == self.active.base {
            return Ok(&self.active);
        }
        if self.closed.get(&base).and_then(Closed::open).is_none() {
            let segment = self.open_closed(base)?;
            self.closed.insert(base, segment.into());
            self.note_opened(base);
        }
        Ok(self.closed.get(&base).and_then(Closed::open).unwrap_or(&self.active))
    }

    /// Opens a closed segment, which must extend to the next one. Otherwise records are missing, and readers would skip
    /// the gap without noticing (rule B9).
    fn open_closed(&self, base: i64) -> Result<Segment, ScanError> {
        let (segment, end) =
            Segment::open_closed(&**self.dir.disk(), &self.path, self.open_parameters(base))?;
        self.reaches_next(&segment, end)?;
        Ok(segment)
    }

    /// The base offset and the index interval, to open a closed segment.
    const fn open_parameters(&self, base: i64) -> (i64, u32) {
        (base, self.config.index_interval_bytes)
    }

    fn reaches_next(&self, segment: &Segment, end: Option<i64>) -> Result<(), ScanError> {
        let bounds = end.zip(self.next_base(segment.base));
        bounds.map_or(Ok(()), |(end, next)| self.gap_rule().check(segment.size, end, next))
    }

    fn gap_rule(&self) -> GapRule {
        self.dir.gap_rule(self.config.compacts)
    }

    /// Reads from a segment. If its index and its log contradict each other, the index is rebuilt and the read repeated
    /// (rule B7).
    fn ask<T>(
        &mut self,
        base: i64,
        question: impl Fn(&Segment) -> Result<T, ScanError>,
    ) -> Result<T, ScanError> {
        match question(self.segment(base)?) {
            Err(ScanError::Damaged(_)) if !planted!(B7) => {
                self.rebuild_index(base)?;
                question(self.segment(base)?)
            }
            epoch_end => epoch_end,
        }
    }

    fn rebuild_index(&mut self, base: i64) -> Result<(), ScanError> {
        let segment = self.segment(base)?;
        let (file, size, gap_index) = (Arc::clone(&segment.file), segment.size, segment.gap_index.clone());
        let mut rebuilt = Segment::rebuild(&**self.dir.disk(), &self.path, base, file, size)?;
        rebuilt.gap_index = gap_index;
        if base == self.active.base {
            self.active = rebuilt;
        } else {
            self.closed.insert(base, rebuilt.into());
        }
        Ok(())
    }

    /// Calls `visit` for every batch that ends after `from` and begins before `until`, in order. In segments before the start, which
    /// nobody can read any more, damage ends the segment and nothing else.
    fn for_each_batch(
        &mut self,
        range: std::ops::Range<i64>,
        mut visit: impl FnMut(&mut Self, &Segment, &LocatedBatch) -> Result<(), ScanError>,
    ) -> Result<(), ReadError> {
        let mut base = Some(self.floor_base(range.start));
        while let Some(current) = base.filter(|base| *base < range.end) {
            base = self.next_base(current);
            match self.visit_segment(current, &range, &mut visit) {
                Err(ScanError::Damaged(_)) if base.is_some_and(|next| next <= self.start.0) => {
                    hit!(damage_before_start);
                }
                result => result.map_err(|error| ReadError::scan(current, error))?,
            }
        }
        Ok(())
    }

    fn visit_segment(
        &mut self,
        base: i64,
        range: &std::ops::Range<i64>,
        visit: &mut impl FnMut(&mut Self, &Segment, &LocatedBatch) -> Result<(), ScanError>,
    ) -> Result<(), ScanError> {
        let Some(first) = self.ask(base, |segment| segment.find_located(range.start))? else {
            return Ok(());
        };
        let view = self.segment(base)?.view();
        let mut header_scan = crate::scan::HeaderScan::new(&*view.file, first.position, view.size, base);
        while let Some(located) = header_scan.next()?.filter(|located| located.header.base_offset < range.end)
        {
            visit(self, &view, &located)?;
        }
        Ok(())
    }

    /// Moves the bounds of the log together (rule A15).
    fn set_bounds(&mut self, start: EndOffset, end: EndOffset) {
        assert!(start <= end, "a log begins before it ends");
        self.start = start;
        self.end = end;
        self.flushed = self.flushed.min(end);
    }
}
