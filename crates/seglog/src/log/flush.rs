//! The log's part of a flush: the data to make durable, and its state afterwards.

use super::Log;
use super::closed::{Closed, OPEN_MAX};
use crate::dir::{
    FlushJob, FlushKind, FlushNeed, FlushOutcome, FlushPoint, Flushed, Indexed, TAIL_BYTES_MAX, Tail,
    entry_bytes,
};
use crate::disk::DiskFile;
use crate::names::{LEADER_EPOCHS, METADATA_TOPIC};
use crate::segment::{IndexWrite, Segment};
use crate::text;
use base::{EndOffset, LeaderEpoch, hit, planted};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What is not durable yet.
#[derive(Debug)]
pub(super) struct FlushState {
    /// Counts truncations. The result of a flush that began before one does not apply to the log after it.
    generation: u64,
    /// Files of closed segments and gap indexes with their base offsets, and the partition's identity.
    rolled: Vec<(Option<i64>, Arc<dyn DiskFile>)>,
    /// Closed segments whose indexes are not in their files.
    unsealed: BTreeSet<i64>,
    /// The partition directory has names that are not durable.
    dir_dirty: bool,
    /// An earlier process may have left such names. They only matter once there is something else to flush.
    dir_in_doubt: bool,
    /// The partition directory's own name is not durable.
    is_new: bool,
    /// Change number of the leader epochs in the file; `None` if its contents are unknown.
    epochs_written: Option<u64>,
    /// A checkpoint needs the active segment's index in its files.
    index_wanted: bool,
    /// The base offset of a segment, and up to which position it is durable. `None` if its file itself has to be flushed next.
    durable_to: Option<(i64, u64)>,
    /// A log has one job at a time, so that its flushed offset advances over a contiguous prefix.
    in_flight: Option<InFlight>,
    /// The bytes that were appended since the last job began.
    pub(super) new_bytes: u64,
    /// The leader epoch of the log's last batch, for the next flush point.
    pub(super) last_epoch: Option<LeaderEpoch>,
    /// No flush would follow another append.
    pub(super) is_shutting_down: bool,
}

/// What a job that is under way took along.
#[derive(Debug)]
struct InFlight {
    files: usize,
    sealed: Vec<i64>,
    /// What of the active segment's index went along.
    indexed: Option<Indexed>,
    durable_to: Option<(i64, u64)>,
    dir_dirty: bool,
    is_new: bool,
}

impl FlushState {
    pub(super) fn new(generation: u64, unsealed: Vec<i64>, dir_in_doubt: bool) -> Self {
        Self {
            generation,
            rolled: Vec::new(),
            unsealed: unsealed.into_iter().collect(),
            dir_dirty: false,
            dir_in_doubt,
            is_new: false,
            epochs_written: Some(0),
            index_wanted: false,
            durable_to: None,
            in_flight: None,
            new_bytes: 0,
            last_epoch: None,
            is_shutting_down: false,
        }
    }

    /// The log was just created, and its identity written to `metadata`.
    pub(super) fn mark_new(&mut self, metadata: Arc<dyn DiskFile>) {
        self.rolled.push((None, metadata));
        self.is_new = true;
        self.dir_dirty = true;
    }

    pub(super) const fn want_index(&mut self) {
        self.index_wanted = true;
    }

    pub(super) const fn note_dir_dirty(&mut self) {
        self.dir_dirty = true;
    }

    pub(super) fn note_rolled(&mut self, segment: &Segment) {
        self.rolled.push((Some(segment.base), Arc::clone(&segment.file)));
        self.unsealed.insert(segment.base);
        self.dir_dirty = true;
    }

    /// Has the next job flush another file of the segment at `base`.
    pub(super) fn note_side_file(&mut self, base: i64, file: &Arc<dyn DiskFile>) {
        let taken = self.in_flight.as_ref().map_or(0, |taken| taken.files);
        if !self.rolled().skip(taken).any(|other| Arc::ptr_eq(other, file)) {
            self.rolled.push((Some(base), Arc::clone(file)));
        }
    }

    /// The active segment was truncated, which the journal cannot make durable.
    pub(super) const fn note_shortened(&mut self) {
        self.durable_to = None;
        if let Some(taken) = &mut self.in_flight {
            taken.durable_to = None;
        }
    }

    /// The log was cut and what is left of it made durable.
    pub(super) fn note_truncated(&mut self, generation: u64, first_gone: i64) {
        self.generation = generation;
        self.note_shortened();
        self.rolled.clear();
        self.unsealed.retain(|base| *base < first_gone);
    }

    /// Segments before `first` were deleted.
    pub(super) fn note_deleted(&mut self, first: i64) {
        self.unsealed.retain(|base| *base >= first);
    }

    /// Files that may not be durable, the active segment's aside.
    pub(super) fn rolled(&self) -> impl Iterator<Item = &Arc<dyn DiskFile>> {
        self.rolled.iter().map(|(_, file)| file)
    }

    /// Segments whose indexes exist in memory only.
    pub(super) const fn unsealed(&self) -> &BTreeSet<i64> {
        &self.unsealed
    }

    /// True while a segment's index is complete in memory only. It is until the flush that writes it has ended.
    pub(super) fn awaits_index(&self, base: i64) -> bool {
        let in_flight = self.in_flight.as_ref();
        self.unsealed.contains(&base) || in_flight.is_some_and(|taken| taken.sealed.contains(&base))
    }

    /// The leader epochs' file has this change.
    pub(super) const fn note_epochs_written(&mut self, change: u64) {
        self.epochs_written = Some(change);
    }

    fn restore(&mut self, taken: &InFlight, is_there: impl Fn(i64) -> bool) {
        self.dir_dirty |= taken.dir_dirty;
        self.is_new |= taken.is_new;
        self.index_wanted |= taken.indexed.is_some();
        self.unsealed.extend(taken.sealed.iter().filter(|base| is_there(**base)));
    }
}

impl Log {
    /// True if a flush would do something.
    #[must_use]
    pub fn is_dirty(&self) -> bool {
        self.end > self.flushed || self.has_dirty_side_files()
    }

    /// What a job would have to do now.
    #[must_use]
    pub fn flush_need(&self) -> FlushNeed {
        let bytes = self.flush.new_bytes;
        match self.tail() {
            Some(tail) => {
                FlushNeed { kind: FlushKind::Tail, bytes: entry_bytes(&self.path, tail.length) as u64 }
            }
            None if bytes > TAIL_BYTES_MAX.into() => FlushNeed { kind: FlushKind::Bulk, bytes },
            None => FlushNeed { kind: FlushKind::Files, bytes },
        }
    }

    fn has_dirty_side_files(&self) -> bool {
        let state = &self.flush;
        !state.rolled.is_empty()
            || !state.unsealed.is_empty()
            || state.dir_dirty
            || state.index_wanted
            || state.epochs_written != Some(self.epochs.changes())
    }

    /// What has to be flushed, for [`crate::dir::LogDir::flush_round`]. `None` if nothing is dirty or a flush is
    /// under way already.
    pub fn flush_job(&mut self) -> Option<FlushJob> {
        if self.flush.in_flight.is_some() || !self.is_dirty() {
            return None;
        }
        self.flush.new_bytes = 0;
        let tail = self.tail();
        let mut files: Vec<_> = self.flush.rolled().cloned().collect();
        let rolled = files.len();
        let mut durable_to = self.flush.durable_to;
        if self.end > self.flushed {
            files.push(Arc::clone(&self.active.file));
            durable_to = Some((self.active.base, self.active.size));
        }
        let sealed: Vec<i64> = std::mem::take(&mut self.flush.unsealed).into_iter().collect();
        let segments = sealed.iter().filter_map(|base| self.closed.get(base)?.open());
        let mut indexes: Vec<IndexWrite> =
            segments.flat_map(|segment| segment.index_writes(&self.path, true)).collect();
        let indexed = self.flush.index_wanted.then(|| self.active.indexed());
        if indexed.is_some() {
            indexes.extend(self.active.index_writes(&self.path, false));
        }
        self.flush.dir_dirty |= std::mem::take(&mut self.flush.dir_in_doubt);
        let (dir_dirty, is_new) = (self.flush.dir_dirty || !indexes.is_empty(), self.flush.is_new);
        (self.flush.dir_dirty, self.flush.is_new, self.flush.index_wanted) = (false, false, false);
        self.flush.in_flight =
            Some(InFlight { files: rolled, sealed, indexed, durable_to, dir_dirty, is_new });
        let epochs = self.epochs_to_write();
        let no_producers = self.producers.is_empty() && self.aborted.is_saved();
        let mut point = FlushPoint { no_producers, ..self.point() };
        point.indexed = indexed.unwrap_or(point.indexed);
        Some(FlushJob {
            key: self.key,
            point,
            generation: self.flush.generation,
            files,
            tail,
            indexes,
            dir: Arc::clone(&self.path),
            dir_is_dirty: dir_dirty,
            is_new,
            epochs,
            lease: self.checkpoint.lease().for_flush(),
        })
    }

    /// What the journal would get of the active segment, if that is all there is to flush. The metadata log is complete in its
    /// own files, which recovery commands copy.
    fn tail(&self) -> Option<Tail> {
        if self.has_dirty_side_files() || self.flush.dir_in_doubt {
            return None;
        }
        let (base, position) = self.flush.durable_to.filter(|(base, _)| *base == self.active.base)?;
        // Rule B36: a tail begins where the durable bytes end.
        let skipped = if planted!(B36) { self.active.size.saturating_sub(1_000) } else { 0 };
        let position = position.max(skipped);
        let length = u32::try_from(self.active.size.checked_sub(position)?).ok()?;
        let is_small = (1..=TAIL_BYTES_MAX).contains(&length) && self.end > self.flushed;
        (is_small && self.name.topic() != METADATA_TOPIC).then_some(Tail { base, position, length })
    }

    /// Takes back what became of a flush job.
    pub fn flushed_to(&mut self, outcome: &FlushOutcome) {
        let Some(taken) = self.flush.in_flight.take() else { return };
        let stale = outcome.generation != self.flush.generation;
        match outcome.flushed {
            Flushed::To(end) if !stale => {
                assert!(end <= self.end, "a log does not shrink without a new generation");
                self.flushed = self.flushed.max(end);
                self.flush.rolled.drain(..taken.files);
                self.flush.durable_to = taken.durable_to;
                self.mark_indexed(&taken);
                self.release_closed(OPEN_MAX);
                if outcome.epochs.is_some() {
                    self.flush.epochs_written = outcome.epochs;
                }
            }
            Flushed::To(_) | Flushed::Postponed => {
                hit!(flush_of_another_generation);
                self.flush.restore(&taken, |base| self.closed.contains_key(&base));
                // The stale job may have put the epochs of before the cut into the file.
                self.flush.epochs_written = None;
            }
        }
    }

    /// Closes the deleted segments that wait for a flush, once a start offset behind them is durable. An idle log has no further
    /// flush, so it would keep their descriptors and their disk space.
    pub fn release_deleted(&mut self, durable_start: EndOffset) {
        let first = self.first_base();
        let is_needed =
            |(base, _): &(Option<i64>, _)| durable_start.0 < first || base.is_none_or(|base| base >= first);
        if let Some(taken) = &mut self.flush.in_flight {
            taken.files = self.flush.rolled.iter().take(taken.files).filter(|file| is_needed(file)).count();
        }
        self.flush.rolled.retain(is_needed);
    }

    /// The flush round has failed, or its result will be dropped: nothing of it counts.
    pub fn flush_failed(&mut self) {
        if let Some(taken) = self.flush.in_flight.take() {
            self.flush.durable_to = None;
            self.flush.restore(&taken, |base| self.closed.contains_key(&base));
        }
    }

    /// Refuses further appends, so that the next flush job is the last. It repeats a job whose result is still outstanding (rule B34).
    pub fn begin_shutdown(&mut self) {
        self.flush.is_shutting_down = !planted!(A13);
        if !planted!(B34) {
            self.flush_failed();
        }
    }

    /// The epoch in which the log has reached its end. Unlike the epoch cache, it outlasts the deletion of all records and a restart.
    #[must_use]
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest().or(self.flush.last_epoch)
    }

    /// From where to where the log reaches now.
    pub(super) fn point(&self) -> FlushPoint {
        FlushPoint {
            end: self.end,
            start: self.start,
            indexed: self.indexed,
            no_producers: false,
            no_transactions: !self.audit.has_transactions_from(self.start),
            // The quorum has its own checks and repairs.
            last_epoch: self
                .flush
                .last_epoch
                .filter(|epoch| epoch.0 >= 0 && self.name.topic() != METADATA_TOPIC),
        }
    }

    pub(super) fn first_base(&self) -> i64 {
        self.closed.first_key_value().map_or(self.active.base, |(base, _)| *base)
    }

    fn mark_indexed(&mut self, taken: &InFlight) {
        for base in &taken.sealed {
            if let Some(segment) = self.closed.get_mut(base).and_then(Closed::open_mut) {
                segment.mark_written();
            }
        }
        if let Some(indexed) = taken.indexed.filter(|indexed| indexed.base == self.active.base) {
            self.indexed = indexed;
            self.active.mark_written_to(indexed);
        }
    }

    fn epochs_to_write(&self) -> Option<(String, String, u64)> {
        let change = self.epochs.changes();
        if self.flush.epochs_written == Some(change) {
            return None;
        }
        Some((format!("{}/{LEADER_EPOCHS}", self.path), text::encode_epochs(self.epochs.starts()), change))
    }
}
