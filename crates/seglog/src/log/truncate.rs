//! Cutting a log from the end, as a follower must, and starting it over.
//!
//! All durable records about the log are lowered before bytes are removed (rule B8), and the log is durable again
//! before it continues.

use super::checkpoint::Snapshot;
use super::closed::Closed;
use super::open::{list_snapshots, read_error};
use super::retention::remove_segments;
use super::{Log, OpenLogError};
use crate::aborted::AbortedIndex;
use crate::dir::{FlushPoint, Indexed};
use crate::disk::{DiskError, OpenMode};
use crate::durable::{sync_parent, write_small};
use crate::gap_index::GapIndex;
use crate::index::SegmentIndex;
use crate::names::{FileKind, LEADER_EPOCHS, Stage, path};
use crate::producer::ProducerStates;
use crate::scan::ScanError;
use crate::segment::{Index, Segment};
use crate::text;
use base::{EndOffset, LeaderEpoch, Now, hit};

impl Log {
    /// Drops the batches that end after `offset`; returns the log's new end, which is where the last batch that
    /// stays ends: at `offset`, or before it if that lies within a batch or a gap. Waits for the device.
    ///
    /// # Errors
    /// [`OpenLogError::Damaged`], `Fenced`, `Disk`. After an error the log must be opened anew.
    pub fn truncate_to(&mut self, offset: EndOffset, now: Now) -> Result<EndOffset, OpenLogError> {
        if offset >= self.end {
            return Ok(self.end);
        }
        hit!(log_truncated);
        if offset.0 <= self.first_base() {
            self.keep_snapshots(offset)?;
            return self.empty_at(offset, None, now);
        }
        let base = self.floor_base(offset.0);
        let cut = |segment: &Segment| {
            let position = segment.find(offset.0)?.map_or(segment.size, |location| location.position);
            Ok((position, segment.end_before(position)?))
        };
        let (position, end) = self.ask(base, cut).map_err(|error| OpenLogError::scan(base, error))?;
        let end = EndOffset(end);
        self.keep_snapshots(end)?;
        self.indexed = Indexed::default();
        // The start moves back with the end, as in Kafka: nothing can be read in between.
        let start = self.start.min(end);
        let last =
            if start < end && end <= self.flushed { self.epoch_at(end.0 - 1).ok().flatten() } else { None };
        let point = FlushPoint { end: end.min(self.flushed), start, last_epoch: last, ..self.point() };
        let generation = self.dir.lower_point(self.key, point)?;
        self.drop_segments_after(base)?;
        self.reopen_active(base, position).map_err(|error| OpenLogError::scan(base, error))?;
        self.epochs.truncate_end(end);
        self.set_bounds(start, end);
        self.flush.last_epoch = point.last_epoch;
        self.finish_cut(generation, now)?;
        Ok(end)
    }

    /// Deletes all records and producer states, and continues at `offset`. Waits for the device.
    ///
    /// # Errors
    /// As [`Log::truncate_to`].
    pub fn start_over_at(&mut self, offset: EndOffset, now: Now) -> Result<EndOffset, OpenLogError> {
        self.start_over_in(None, offset, now)
    }

    /// The same with an epoch for [`Log::last_epoch`].
    ///
    /// # Errors
    /// As [`Log::truncate_to`].
    pub fn start_over_in(
        &mut self,
        epoch: Option<LeaderEpoch>,
        offset: EndOffset,
        now: Now,
    ) -> Result<EndOffset, OpenLogError> {
        self.forget_producers()?;
        self.empty_at(offset, epoch, now)
    }

    /// The same with the state of the producers at `offset`, as a snapshot.
    ///
    /// # Errors
    /// As [`Log::truncate_to`].
    pub fn continue_at(
        &mut self,
        offset: EndOffset,
        (producers, epoch): (&ProducerStates, Option<LeaderEpoch>),
        now: Now,
    ) -> Result<EndOffset, OpenLogError> {
        self.forget_producers()?;
        // First, so that no crash leaves the empty log without it.
        Snapshot::take(offset.0, producers).write(&**self.dir.disk(), &self.path)?;
        self.snapshots.insert(offset.0);
        self.empty_at(offset, epoch, now)?;
        self.producers = producers.clone();
        Ok(offset)
    }

    fn forget_producers(&mut self) -> Result<(), OpenLogError> {
        hit!(log_started_over);
        self.checkpoint.invalidate(EndOffset(-1));
        self.settle_compaction(EndOffset(0))?;
        for snapshot in list_snapshots(&**self.dir.disk(), &self.path)? {
            self.remove_snapshot(snapshot)?;
        }
        Ok(())
    }

    /// Writes pending producer snapshots before `end`, and prevents others from being written.
    fn keep_snapshots(&mut self, end: EndOffset) -> Result<(), OpenLogError> {
        let pending = self.checkpoint.invalidate(end);
        if !pending.is_empty() {
            self.save_aborted()?;
        }
        for snapshot in pending {
            snapshot.write(&**self.dir.disk(), &self.path)?;
            self.snapshots.insert(snapshot.offset);
        }
        self.settle_compaction(end)
    }

    /// No compaction that began before the cut may put its segments in place after it.
    fn settle_compaction(&mut self, end: EndOffset) -> Result<(), OpenLogError> {
        self.compact.settle(end)?;
        crate::compact::remove_unfinished(&**self.dir.disk(), &self.path)?;
        Ok(self.dir.note_cleaned(&self.name, self.cleaned_to())?)
    }

    fn empty_at(
        &mut self,
        offset: EndOffset,
        last_epoch: Option<LeaderEpoch>,
        now: Now,
    ) -> Result<EndOffset, OpenLogError> {
        let point = FlushPoint { end: offset, start: offset, last_epoch, ..FlushPoint::default() };
        let generation = self.dir.lower_point(self.key, point)?;
        let mut bases = self.take_undeleted();
        bases.extend(self.closed_bases());
        bases.push(self.active.base);
        self.closed.clear();
        self.is_half_cut = true;
        let removed = remove_segments(&self.dir, &self.path, &bases);
        self.dir.fence_on_error(removed)?;
        let created = Segment::create(&**self.dir.disk(), &self.path, offset.0);
        self.active = self.dir.fence_on_error(created)?;
        self.epochs.clear();
        self.flush.last_epoch = last_epoch;
        self.aborted = AbortedIndex::default();
        (self.start, self.end) = (offset, offset);
        (self.flushed, self.indexed) = (offset, Indexed::default());
        self.finish_cut(generation, now)?;
        Ok(offset)
    }

    fn drop_segments_after(&mut self, base: i64) -> Result<(), OpenLogError> {
        let mut gone: Vec<i64> = self.closed.range(base + 1..).map(|(base, _)| *base).collect();
        if base != self.active.base {
            gone.push(self.active.base);
        }
        self.is_half_cut = true;
        let removed = remove_segments(&self.dir, &self.path, &gone);
        self.dir.fence_on_error(removed)?;
        self.closed.retain(|closed, _| *closed <= base);
        self.aborted.retain_segments(|segment| segment <= base);
        Ok(())
    }

    /// Makes the segment at `base` the active one, cut at `position`.
    fn reopen_active(&mut self, base: i64, position: u64) -> Result<(), ScanError> {
        let interval = self.config.index_interval_bytes;
        if base != self.active.base {
            let path = path(&self.path, base, FileKind::Log, Stage::Live);
            let file = self.dir.disk().open(&path, OpenMode::Write)?;
            let closed = self.closed.remove(&base).and_then(Closed::into_open);
            let index = closed.map_or(Index::Memory(SegmentIndex::default()), |segment| segment.index);
            self.active = Segment::of_file(base, file, index)?;
        }
        self.active.cut(position, interval)?;
        self.active.gap_index = GapIndex::resume(&**self.dir.disk(), &self.path, base, position)?;
        Ok(self.active.trim_index_files(&**self.dir.disk(), &self.path)?)
    }

    /// Makes the cut durable and brings what is derived in line with it.
    fn finish_cut(&mut self, generation: u64, now: Now) -> Result<(), OpenLogError> {
        for snapshot in list_snapshots(&**self.dir.disk(), &self.path)?.split_off(&(self.end.0 + 1)) {
            self.remove_snapshot(snapshot)?;
        }
        let synced = self.sync_cut();
        self.dir.fence_on_error(synced)?;
        self.is_half_cut = false;
        self.flush.note_truncated(generation, self.active.base);
        self.flush.note_epochs_written(self.epochs.changes());
        self.flushed = self.end;
        let mut from = self.end.0;
        if !self.producers.is_empty() {
            self.producers.clear();
            from = self.load_snapshot(i64::MAX)?.unwrap_or(i64::MIN);
        }
        self.lower_aborted(from).map_err(read_error)?;
        self.replay_producers(from..i64::MAX, now).map_err(read_error)?;
        Ok(self.save_aborted()?)
    }

    fn sync_cut(&self) -> Result<(), DiskError> {
        let disk = &**self.dir.disk();
        for file in self.flush.rolled() {
            file.sync_data()?;
        }
        self.active.file.sync_data()?;
        let epochs = format!("{}/{LEADER_EPOCHS}", self.path);
        write_small(disk, &epochs, text::encode_epochs(self.epochs.starts()).as_bytes())?;
        sync_parent(disk, &epochs)
    }
}
