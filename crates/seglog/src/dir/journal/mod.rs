//! The journal of a directory: it makes appends to many segments durable with one flush
//! (`docs/internals/design/storage.md`).
//!
//! A round copies the new bytes of its segments into one block, and flushes only that. The segments are written back later. The
//! journal is *drained* when it is full or idle: the segments are flushed, and then it gets a new stamp. After a crash, its entries
//! are written to the segments again before any log is opened. An entry names a position in a file, so the journal is also drained
//! before a segment that it has entries for is truncated, replaced or renamed.
//!
//! No round waits for a drain, or for the creation of the journal. It flushes its segments instead
//! (`docs/internals/design/storage.md`).

mod file;
mod format;
mod overlay;
mod replay;
mod saved;

pub(crate) use format::entry_bytes;
pub(crate) use replay::Journaled;
pub use saved::JournalFault;

use super::round::Tail;
use super::{FlushJob, LogDir, PartitionKey, SYNC_FS_FILES, Track};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, OpenMode};
use crate::durable::{remove_if_there, sync_parent};
use crate::names::{FileKind, JOURNAL, Stage, path};
use base::{hit, planted};
use file::JournalFile;
use format::{Block, SegmentPosition};
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError, TryLockError, Weak};

/// The most new bytes of a segment that are journaled. Writing more of them twice costs more than flushing the segment.
pub(crate) const TAIL_BYTES_MAX: u32 = 96 << 10;
/// A journal is created after one round for each so many of its bytes. A node with a few writes never needs it.
const BYTES_PER_ROUND: u64 = 2 << 20;
/// The target for the dirty bytes of all journaled segments together, which keeps a drain short.
const BEHIND_BYTES: u64 = 4 << 20;
/// The range of a segment's writeback threshold. Smaller writes waste IOPS, and larger ones delay the journal's flushes.
const PIECE_BYTES: (u64, u64) = (64 << 10, 256 << 10);

/// The sizes of a journal, in bytes. Each is a multiple of the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalSizes {
    /// The room for blocks.
    pub file: u64,
    /// What a block should have at most. The file grows in such steps, and is drained when less than that is left.
    pub round: u64,
    /// A power of two. The position, the length and the memory of a block are aligned to it.
    pub alignment: u64,
}

impl JournalSizes {
    /// The sizes on a real node.
    pub const NODE: Self = Self { file: 32 << 20, round: 1 << 20, alignment: 4 << 10 };

    /// Sizes for tests and simulations, which have to fill the journal with little data.
    #[must_use]
    pub const fn tiny(file: u64) -> Self {
        Self { file, round: file / 8, alignment: 16 }
    }
}

/// How a directory's journal is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalPlan {
    /// Its sizes.
    pub sizes: JournalSizes,
    /// The first stamp. Clients must not know it, or a stale record could pass for a block.
    pub stamp: u64,
}

/// The state of a journal. Its lock is held during a round and a drain, and is taken before that of the flush points.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// `None` before the journal may be used, and after the directory is closed.
    plan: Option<JournalPlan>,
    file: Option<JournalFile>,
    /// Rounds that could have used the journal while there was none.
    missed_rounds: u64,
    /// The segments that the journal may have entries for, by partition and base offset.
    segments: BTreeMap<(PartitionKey, i64), JournaledSegment>,
    /// A block was written since the last call of [`LogDir::drain_idle_journal`].
    was_used: bool,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Open,
    /// It takes entries that fit, and has to be drained.
    Filled,
    /// Its segments are flushed. The new stamp would invalidate any further entry, so it takes none (rule B37).
    Flushed,
}

#[derive(Debug)]
struct JournaledSegment {
    dir: Arc<str>,
    /// Weak, so that a deleted segment gives its space back.
    file: Weak<dyn DiskFile>,
    /// The bytes that were journaled since its last writeback began.
    behind: u64,
}

impl LogDir {
    /// From now on, small appends are flushed through a journal. Earlier releases refuse a directory that has had one.
    pub fn use_journal(&self, plan: JournalPlan) {
        self.journal().plan = Some(plan);
    }

    fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `None` while another thread has the lock, and perhaps waits for the device.
    fn free_journal(&self) -> Option<MutexGuard<'_, Journal>> {
        match self.journal.try_lock() {
            Ok(journal) => Some(journal),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// How many tails with these sizes, from the first on, a round can flush in the time of one flush.
    pub fn tails_per_round(&self, sizes: impl ExactSizeIterator<Item = u64>) -> usize {
        let (count, mut room) = (sizes.len(), self.free_journal().map_or(0, |journal| journal.block_room()));
        let fits = |size: &u64| room.checked_sub(*size).map(|left| room = left).is_some();
        match sizes.take_while(fits).count() {
            0 => count.min(SYNC_FS_FILES - 1),
            fitting => fitting,
        }
    }

    /// Whether [`LogDir::tend_journal`] has something to do.
    #[must_use]
    pub fn is_journal_due(&self) -> bool {
        self.free_journal().is_some_and(|journal| journal.phase != Phase::Open || journal.is_wanted())
    }

    /// Creates the journal if rounds have missed it, or takes one step of its drain if it is filled. False if another
    /// step has to follow. Waits for the device.
    ///
    /// # Errors
    /// As [`LogDir::flush_on`].
    pub fn tend_journal(&self, track: &Track) -> Result<bool, DiskError> {
        let mut journal = self.journal();
        self.check_fence()?;
        let tended = match journal.phase {
            Phase::Open => journal.create_if_wanted(self, track),
            Phase::Filled => journal.sync_segments(self, track),
            Phase::Flushed => journal.forget_entries(self),
        };
        tended.or_else(DiskError::unless_retriable).inspect_err(|error| self.fence(error))?;
        Ok(journal.phase != Phase::Flushed)
    }

    /// Makes the tails of `jobs` durable in the journal, if that saves time, and takes their files out of them. True if
    /// nothing else is left to flush. Waits for the device.
    pub(super) fn journal_tails(&self, track: &Track, jobs: &mut [FlushJob]) -> Result<bool, DiskError> {
        if !track.uses_journal() || jobs.iter().all(|job| job.tail.is_none()) {
            return Ok(false);
        }
        let Some(mut journal) = self.free_journal() else { return Ok(false) };
        let points = self.points();
        // A truncation or deletion since the job was made has drained the journal already.
        let is_current = |job: &FlushJob| points.generation(job.key) == job.generation;
        let (mut small, others): (Vec<_>, Vec<_>) =
            jobs.iter_mut().partition(|job| job.tail.is_some() && is_current(job));
        drop(points);
        let other_files: usize = others.iter().map(|job| job.files.len()).sum();
        if small.len() <= usize::from(!others.is_empty()) || self.prefers_sync_fs(other_files) {
            return Ok(false);
        }
        match journal.append(self, track, &small) {
            Ok(true) => small.iter_mut().for_each(|job| job.files.clear()),
            Ok(false) => return Ok(false),
            Err(error) if error.is_retriable() => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(others.is_empty())
    }

    /// Drains the journal if it has entries for a partition. Waits for the device.
    pub(crate) fn drain_journal_of(&self, key: PartitionKey) -> Result<(), DiskError> {
        let mut journal = self.journal();
        if journal.segments.range((key, i64::MIN)..=(key, i64::MAX)).next().is_none() {
            return Ok(());
        }
        hit!(journal_drained_for_a_partition);
        self.fence_on_error(journal.drain(self, &Track::default()))
    }

    /// Drains the journal if no round has used it since the last call. True if it is empty. Waits for the device.
    pub(super) fn drain_idle_journal(&self, track: &Track) -> Result<bool, DiskError> {
        let mut journal = self.journal();
        if !std::mem::take(&mut journal.was_used) {
            journal.file.iter_mut().for_each(JournalFile::release_memory);
            match journal.drain(self, track) {
                Err(error) if error.is_retriable() => {}
                drained => drained.inspect_err(|error| self.fence(error))?,
            }
        }
        Ok(journal.segments.is_empty())
    }

    /// Drains the journal and removes it. Waits for the device.
    pub(super) fn close_journal(&self) -> Result<(), DiskError> {
        let mut journal = self.journal();
        journal.plan = None;
        self.fence_on_error(journal.drain(self, &Track::default()))?;
        journal.file.take().map_or(Ok(()), |_| remove(&*self.disk))
    }
}

impl Journal {
    /// False if the segments have to be flushed instead.
    fn append(&mut self, dir: &LogDir, track: &Track, jobs: &[&mut FlushJob]) -> Result<bool, DiskError> {
        let tails = || jobs.iter().filter_map(|job| Some((&**job, job.tail?, job.files.first()?)));
        let size = Block::size(tails().map(|(job, tail, _)| (&*job.dir, tail.length))) as u64;
        if !self.takes(size) {
            return Ok(false);
        }
        // Before the write, which may leave a whole block although it fails.
        let due = Vec::from_iter(tails().filter(|(job, tail, segment)| self.note_entry(job, *tail, segment)));
        let Some(file) = &mut self.file else { return Ok(false) };
        self.was_used = true;
        let fill = |block: &mut Block<'_>| {
            tails().all(|(job, Tail { base, position, length }, segment)| {
                let bytes = block
                    .push(SegmentPosition { dir: &job.dir, topic: job.key.topic, base, position }, length);
                segment.read_at(bytes, position) == Ok(bytes.len())
            })
        };
        if !file.append((dir, track), size, fill)? {
            return Ok(false);
        }
        if file.room() < file.sizes().round {
            self.note_filled();
        }
        dir.write_behind(due.into_iter().map(|(.., segment)| Arc::clone(segment)).collect());
        hit!(round_journaled);
        Ok(true)
    }

    /// True if the segment has enough new bytes for a writeback.
    fn note_entry(&mut self, job: &FlushJob, tail: Tail, segment: &Arc<dyn DiskFile>) -> bool {
        let piece = (BEHIND_BYTES / self.segments.len().max(1) as u64).clamp(PIECE_BYTES.0, PIECE_BYTES.1);
        let key = (job.key, tail.base);
        let behind = self.segments.get(&key).map_or(0, |known| known.behind) + u64::from(tail.length);
        let (dir, file) = (Arc::clone(&job.dir), Arc::downgrade(segment));
        self.segments
            .insert(key, JournaledSegment { dir, file, behind: if behind < piece { behind } else { 0 } });
        behind >= piece
    }

    /// The bytes that the entries of the next block should have at most.
    fn block_room(&self) -> u64 {
        let file = self.file.as_ref().filter(|_| self.phase != Phase::Flushed);
        let room = file.map_or(0, |file| file.sizes().round.min(file.room()));
        room.saturating_sub(Block::size(std::iter::empty()) as u64)
    }

    /// Whether it can take a block now. If not, notes what it needs for later ones.
    fn takes(&mut self, bytes: u64) -> bool {
        let Some(file) = self.file.as_ref().filter(|_| self.plan.is_some()) else {
            self.missed_rounds += 1;
            return false;
        };
        if self.phase == Phase::Flushed && !planted!(B37) {
            hit!(journal_bypassed);
            return false;
        }
        // A few such rounds would fill it.
        if bytes > 2 * file.sizes().round {
            return false;
        }
        let fits = bytes <= file.room();
        if !fits {
            self.note_filled();
        }
        fits
    }

    fn note_filled(&mut self) {
        if self.phase == Phase::Open {
            hit!(journal_filled);
            self.phase = Phase::Filled;
        }
    }

    fn is_wanted(&self) -> bool {
        self.file.is_none()
            && self.plan.is_some_and(|plan| self.missed_rounds >= plan.sizes.file / BYTES_PER_ROUND)
    }

    fn create_if_wanted(&mut self, dir: &LogDir, track: &Track) -> Result<(), DiskError> {
        let Some(plan) = self.plan.filter(|_| self.is_wanted()) else { return Ok(()) };
        self.missed_rounds = 0;
        // An earlier journal that could not be removed may still have entries.
        self.drain(dir, track)?;
        self.file = Some(JournalFile::create(dir, track, plan)?);
        Ok(())
    }

    /// Flushes the segments, and then durably forgets their entries.
    fn drain(&mut self, dir: &LogDir, track: &Track) -> Result<(), DiskError> {
        if self.segments.is_empty() {
            return Ok(());
        }
        self.sync_segments(dir, track)?;
        self.forget_entries(dir)
    }

    fn sync_segments(&mut self, dir: &LogDir, track: &Track) -> Result<(), DiskError> {
        if !planted!(B22) {
            if dir.prefers_sync_fs(self.segments.len()) {
                track.counted(dir.sync_fs())?;
            } else {
                dir.sync_each(track, self.open_segments(dir)?.iter(), Vec::new())?;
            }
        }
        self.phase = Phase::Flushed;
        Ok(())
    }

    fn open_segments(&self, dir: &LogDir) -> Result<Vec<Arc<dyn DiskFile>>, DiskError> {
        let mut files = Vec::new();
        for ((_, base), segment) in &self.segments {
            let reopen = || open_segment(&*dir.disk, &segment.dir, *base, OpenMode::Read);
            files.extend(segment.file.upgrade().map_or_else(reopen, |file| Ok(Some(file)))?);
        }
        Ok(files)
    }

    fn forget_entries(&mut self, dir: &LogDir) -> Result<(), DiskError> {
        // Another flush may have got the error of one of the segments.
        dir.check_fence()?;
        self.phase = Phase::Open;
        match self.file.as_mut().map(JournalFile::restart) {
            Some(Ok(())) => {}
            Some(Err(error)) if !error.is_retriable() => return Err(error),
            // A full copy-on-write file system refuses to overwrite.
            Some(Err(_)) | None => {
                self.file = None;
                remove(&*dir.disk)?;
            }
        }
        self.segments.clear();
        Ok(())
    }
}

/// `None` if the segment was deleted.
fn open_segment(
    disk: &dyn Disk,
    dir: &str,
    base: i64,
    mode: OpenMode,
) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
    match disk.open(&path(dir, base, FileKind::Log, Stage::Live), mode) {
        Err(error) if error.kind == DiskErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}

fn remove(disk: &dyn Disk) -> Result<(), DiskError> {
    remove_if_there(disk, JOURNAL)?;
    sync_parent(disk, JOURNAL)
}
