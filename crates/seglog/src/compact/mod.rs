//! Compaction: of each key only the latest value stays.
//!
//! Closed segments are copied without what newer records have made void, in groups that become one segment
//! each. The copy replaces its sources by Apache Kafka's protocol: `.cleaned` while it is written, `.swap` once
//! it is complete and durable, then the sources go, then it takes their name. A crash leaves the old or the
//! new, never both and never neither.
//!
//! What stays though no key needs it:
//! - The last batch and the last marker of every producer (rule F5), and the last batch of every group, if need be without
//!   records.
//! - Tombstones for `delete.retention.ms` after compaction first met them (F4).
//! - Markers as long as a batch of their transaction is there, and then as long as tombstones (F2).
//!
//! What is deleted for good must have outlived a whole earlier compaction, and all replicas must have it. Aborted records go
//! at once and void nothing; what follows the first open transaction is not touched. Offsets never change.

mod keys;
mod outcomes;
mod rewrite;
mod scratch;
mod spill;
mod stepped;
mod swap;
#[cfg(test)]
mod tests;
mod thinning;
mod voids;

pub(crate) use rewrite::read_sound;
pub use stepped::{PassRules, SteppedPass};
pub(crate) use swap::{Swap, complete_swaps, remove_unfinished};

use crate::dir::{LogDir, PartitionKey};
use crate::disk::{DiskError, OpenMode};
use crate::log::{LogConfig, LogDamage, ReadError, RecordCodec};
use crate::names::{FileKind, Stage, path};
use crate::scan::{Damage, HeaderScan, LocatedBatch, ScanError};
use crate::segment::Segment;
use base::{EndOffset, Timestamp, hit, planted};
use outcomes::Outcomes;
use rewrite::Rewriter;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use voids::{VoidSearch, Voids};

/// Segments to be compacted; made by the log under its lock, run without.
#[derive(Debug)]
pub struct CompactionJob {
    pub(crate) dir: Arc<LogDir>,
    pub(crate) path: Arc<str>,
    pub(crate) key: PartitionKey,
    pub(crate) config: LogConfig,
    /// Base offsets of the closed segments below the bound, and the bound.
    pub(crate) bases: Vec<i64>,
    pub(crate) bound: i64,
    /// The log's start.
    pub(crate) start: EndOffset,
    /// What was compacted before: keys are looked for from here on.
    pub(crate) dirty_from: i64,
    /// Tombstones and markers from here on are not removed.
    pub(crate) removable_to: i64,
    /// The producers whose state the log keeps.
    pub(crate) producers: Vec<i64>,
    pub(crate) now: Timestamp,
    pub(crate) lease: crate::lease::Lease,
}

/// New segments, complete and durable under their `.swap` names; the log takes them over.
#[derive(Debug)]
pub struct Compacted {
    pub(crate) groups: Vec<Group>,
    /// Everything before this offset has been compacted.
    pub(crate) cleaned_to: EndOffset,
    /// Bytes before and after.
    pub(crate) bytes: (u64, u64),
    /// Of the lease under which it was made.
    pub(crate) generation: u64,
}

/// What has been found out before anything is copied.
struct Findings<'j> {
    codec: &'j dyn RecordCodec,
    outcomes: Outcomes,
    /// The keys of all batches before this offset were noted.
    cleaned_to: i64,
}

/// What is kept from one segment to the next while they are copied.
struct Progress<'j> {
    voids: Voids<'j>,
    /// Bytes of the segments before and after.
    bytes: (u64, u64),
    /// Producers with batches of a transaction in the part that was read, and no marker yet.
    in_transaction: BTreeSet<i64>,
}

/// Segments that become one.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) sources: Vec<i64>,
    pub(crate) segment: Segment,
}

/// Why a compaction ended without a result. The log is as before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompactError {
    /// The log was cut or its segments deleted meanwhile.
    Overtaken,
    /// A source is damaged; nothing of it is copied, so that damage does not get a fresh checksum.
    Damaged(LogDamage),
    /// The disk failed, or is full.
    Disk(DiskError),
}

impl CompactionJob {
    /// Counts the retention of new tombstones from `latest`, for a node whose time may be that late already.
    #[must_use]
    pub fn keeping_tombstones_from(mut self, latest: Timestamp) -> Self {
        self.config.delete_retention = self.config.delete_retention + latest.since(self.now);
        self
    }

    /// What is kept in memory of keys and aborted transactions takes at most about `memory` bytes each. More keys go to a
    /// temporary file; what does not fit there either waits for the next time. Waits for the device.
    ///
    /// # Errors
    /// Any [`CompactError`].
    pub fn run(&self, codec: &dyn RecordCodec, memory: usize) -> Result<Compacted, CompactError> {
        let result = self.compact_all(codec, memory);
        if let Err(CompactError::Disk(error)) = &result {
            let _ = self.dir.fence_on_error::<()>(Err(error.clone()));
        }
        result
    }

    fn compact_all(&self, codec: &dyn RecordCodec, memory: usize) -> Result<Compacted, CompactError> {
        let (outcomes, bound) = self.find_outcomes(memory)?;
        let (voids, cleaned_to) =
            VoidSearch { job: self, codec, outcomes: &outcomes, bound, memory }.run()?;
        let mut compacted = Compacted {
            groups: Vec::new(),
            cleaned_to: EndOffset(cleaned_to),
            bytes: (0, 0),
            generation: self.lease.generation(),
        };
        if cleaned_to <= self.dirty_from {
            return Ok(compacted);
        }
        let findings = Findings { codec, outcomes, cleaned_to };
        let mut progress = Progress { voids, bytes: (0, 0), in_transaction: BTreeSet::new() };
        for sources in self.group(cleaned_to)? {
            compacted.groups.push(self.compact(&findings, sources, &mut progress)?);
        }
        compacted.bytes = progress.bytes;
        self.publish(&compacted)?;
        Ok(compacted)
    }

    /// Reads all headers to find the ends of transactions. Also returns how far compaction may go: if the memory is
    /// used up, to the end of a segment, because a segment is only copied if all outcomes in it are known.
    fn find_outcomes(&self, memory: usize) -> Result<(Outcomes, i64), CompactError> {
        let mut outcomes = Outcomes::new(&self.producers);
        let mut end = self.bound;
        let mut current = self.bases.first().copied();
        self.each_batch(0, i64::MAX, |segment, located| {
            if current != Some(segment.base) {
                if outcomes.bytes() > memory && outcomes.bound(segment.base) > self.dirty_from {
                    end = segment.base;
                    return Ok(false);
                }
                current = Some(segment.base);
            }
            let marker = crate::scan::read_marker(&*segment.file, located)?;
            outcomes.note(&located.header, marker);
            Ok(true)
        })?;
        let bound = outcomes.bound(end);
        Ok((outcomes, bound))
    }

    /// Calls `visit` for each batch that ends after `from` and at or before `until`, as long as it returns true.
    fn each_batch(
        &self,
        from: i64,
        until: i64,
        mut visit: impl FnMut(&Segment, &LocatedBatch) -> Result<bool, ScanError>,
    ) -> Result<(), CompactError> {
        for (index, base) in self.bases.iter().enumerate() {
            let next = self.bases.get(index + 1).copied().unwrap_or(self.bound);
            if next <= from {
                continue;
            }
            let failed = |error| CompactError::scan(*base, error);
            let segment = self.open(*base).map_err(failed)?;
            let mut header_scan = HeaderScan::new(&*segment.file, 0, segment.size, *base);
            while let Some(located) = header_scan.next().map_err(failed)? {
                let header = &located.header;
                if header.end_offset().0 > until {
                    return Ok(());
                }
                if header.end_offset().0 > from && !visit(&segment, &located).map_err(failed)? {
                    return Ok(());
                }
            }
            // The copy would hide the loss.
            self.dir.gap_rule(true).check(segment.size, header_scan.expected(), next).map_err(failed)?;
        }
        Ok(())
    }

    /// Where the segment after the one at `base` begins.
    fn end_of(&self, base: i64) -> i64 {
        self.bases.get(self.bases.partition_point(|own| *own <= base)).copied().unwrap_or(self.bound)
    }

    fn open(&self, base: i64) -> Result<Segment, ScanError> {
        let disk = self.dir.disk();
        let file = disk.open(&path(&self.path, base, FileKind::Log, Stage::Live), OpenMode::Read)?;
        let size = file.length()?;
        Ok(Segment::unindexed(base, file, size))
    }

    /// Consecutive segments that fit into one together.
    fn group(&self, cleaned_to: i64) -> Result<Vec<Vec<i64>>, CompactError> {
        let mut groups: Vec<Vec<i64>> = Vec::new();
        let mut bytes = 0;
        for (index, base) in self.bases.iter().enumerate() {
            let end = self.bases.get(index + 1).copied().unwrap_or(self.bound);
            if *base >= cleaned_to {
                break;
            }
            let size = self.open(*base).map_err(|error| CompactError::scan(*base, error))?.size;
            let fits = groups.last().and_then(|group| group.first()).is_some_and(|first| {
                bytes + size <= u64::from(self.config.segment_bytes) && end - first <= i64::from(i32::MAX)
            });
            match groups.last_mut() {
                Some(group) if fits => group.push(*base),
                Some(_) | None => {
                    groups.push(vec![*base]);
                    bytes = 0;
                }
            }
            bytes += size;
        }
        Ok(groups)
    }

    fn compact(
        &self,
        findings: &Findings<'_>,
        sources: Vec<i64>,
        progress: &mut Progress<'_>,
    ) -> Result<Group, CompactError> {
        let (Some(first), Some(last)) = (sources.first().copied(), sources.last().copied()) else {
            return Err(CompactError::Overtaken);
        };
        let end = self.end_of(last);
        let mut rewriter = Rewriter::create(self, first, findings)?;
        for base in &sources {
            let segment = self.open(*base).map_err(|error| CompactError::scan(*base, error))?;
            progress.bytes.0 += segment.size;
            let copied = rewriter.copy(&segment, end, progress);
            copied.map_err(|error| CompactError::scan(*base, error))?;
        }
        let segment = rewriter.finish(end)?;
        progress.bytes.1 += segment.size;
        Ok(Group { sources, segment })
    }

    /// Gives the complete copies their `.swap` names, durably: from here on recovery puts them in place.
    fn publish(&self, compacted: &Compacted) -> Result<(), CompactError> {
        let disk = &**self.dir.disk();
        let renamed = self.lease.hold(|| {
            // Recovery looks byte by byte at what is past the recorded flush point, and there gaps end a log.
            self.dir.raise_point(self.key, self.start, EndOffset(self.bound))?;
            if !planted!(B25) {
                self.dir.drain_journal_of(self.key)?;
            }
            for group in &compacted.groups {
                swap::rename(disk, &self.path, group.segment.base, Stage::Cleaned, Stage::Swap)?;
            }
            disk.sync_dir(&self.path)
        })?;
        renamed.ok_or(CompactError::Overtaken)
    }
}

impl Compacted {
    /// Bytes of the segments before and after.
    #[must_use]
    pub const fn bytes(&self) -> (u64, u64) {
        self.bytes
    }

    /// Everything before this offset has been compacted.
    #[must_use]
    pub const fn cleaned_to(&self) -> EndOffset {
        self.cleaned_to
    }
}

impl CompactError {
    pub(crate) fn scan(segment: i64, error: ScanError) -> Self {
        match error {
            ScanError::Disk(error) => error.into(),
            ScanError::Damaged(damage) => {
                hit!(compaction_met_damage);
                Self::Damaged(LogDamage::Batch { segment, damage })
            }
        }
    }
}

impl From<ReadError> for CompactError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Disk(error) => error.into(),
            ReadError::Damaged(damage) => Self::Damaged(damage),
            ReadError::OutOfRange { .. } => Self::Overtaken,
        }
    }
}

impl From<DiskError> for CompactError {
    fn from(error: DiskError) -> Self {
        // A missing source was deleted in the meantime.
        if error.kind == crate::disk::DiskErrorKind::NotFound { Self::Overtaken } else { Self::Disk(error) }
    }
}

impl fmt::Display for CompactError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Overtaken => f.write_str("the log was cut or deleted meanwhile"),
            Self::Damaged(LogDamage::Batch { segment, damage: Damage { position, cause } }) => {
                write!(f, "damaged batch at byte {position} of segment {segment}: {cause}")
            }
            Self::Damaged(damage) => fmt::Display::fmt(damage, f),
            Self::Disk(error) => fmt::Display::fmt(error, f),
        }
    }
}

impl std::error::Error for CompactError {}
