//! The journal of a directory: it makes small appends to many segments durable with one flush (ADR 0026).
//!
//! A round copies the new bytes of its segments into one block of a file that is allocated already, and flushes only that. The
//! journal is *drained* when it is full or idle: the segments are flushed, and then it gets a new stamp. After a crash, its entries
//! are written to the segments again before any log is opened. An entry names a position in a file, so the journal is also drained
//! before a segment that it has entries for is truncated, replaced or renamed.

mod format;
mod overlay;
mod replay;
mod saved;

pub(crate) use replay::Journaled;
pub use saved::JournalFault;

use super::{FlushJob, LogDir, PartitionKey, Priority};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskFile, OpenMode};
use crate::durable::{Replacement, remove_if_there, sync_parent};
use crate::names::{FileKind, JOURNAL, Stage};
use crate::segment::path;
use base::{hit, planted};
use format::{BLOCKS_AT, Block, Place};
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::{Arc, MutexGuard, PoisonError, Weak};

/// The size of a node's journals. Rounds wait while this much is flushed in a drain.
pub const JOURNAL_BYTES: u64 = 4 << 20;
/// The most new bytes of a segment that are journaled. Writing more of them twice costs more than flushing the segment.
pub(crate) const TAIL_BYTES_MAX: u32 = 48 << 10;
/// A journal is created after one round for each so many of its bytes. A node with a few writes never needs it.
const BYTES_PER_ROUND: u64 = 256 << 10;
/// A journal takes at most one part in so many of its file system.
const SHARE: u64 = 256;
/// Zeros are written by the page. Larger writes get larger folios, which make every later flush more expensive.
const PAGE: [u8; 4096] = [0; 4096];

/// How a directory's journal is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalPlan {
    /// The room for blocks.
    pub bytes: u64,
    /// The first stamp. Clients must not know it, or a stale record could pass for a block.
    pub stamp: u64,
}

/// The bytes at the end of a segment, if they are all that a log has to flush.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tail {
    pub(crate) base: i64,
    pub(crate) position: u64,
    pub(crate) length: u32,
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
}

#[derive(Debug)]
struct JournalFile {
    file: Arc<dyn DiskFile>,
    stamp: u64,
    /// The position of the next block.
    position: u64,
    size: u64,
}

#[derive(Debug)]
struct JournaledSegment {
    dir: Arc<str>,
    /// Weak, so that a deleted segment gives its space back.
    file: Weak<dyn DiskFile>,
}

impl LogDir {
    /// From now on, small appends are flushed through a journal. Earlier releases refuse a directory that has had one.
    pub fn use_journal(&self, plan: JournalPlan) {
        self.journal().plan = Some(plan);
    }

    fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the tails of `jobs` durable in the journal, if that saves time, and takes their files out of them. True if
    /// nothing else is left to flush. Waits for the device.
    pub(super) fn journal_tails(&self, jobs: &mut [FlushJob]) -> Result<bool, DiskError> {
        if jobs.iter().all(|job| job.tail.is_none()) {
            return Ok(false);
        }
        let mut journal = self.journal();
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
        match journal.append(self, &small) {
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
        self.fence_on_error(journal.drain(self))
    }

    /// Drains the journal if no round has used it since the last call. True if it is empty. Waits for the device.
    pub(super) fn drain_idle_journal(&self) -> Result<bool, DiskError> {
        let mut journal = self.journal();
        if !std::mem::take(&mut journal.was_used) {
            match journal.drain(self) {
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
        self.fence_on_error(journal.drain(self))?;
        journal.file.take().map_or(Ok(()), |_| remove(&*self.disk))
    }
}

impl Journal {
    /// False if the segments have to be flushed instead.
    fn append(&mut self, dir: &LogDir, jobs: &[&mut FlushJob]) -> Result<bool, DiskError> {
        let tails = || jobs.iter().filter_map(|job| Some((&**job, job.tail?, job.files.first()?)));
        let size = Block::size(tails().map(|(job, tail, _)| (&*job.dir, tail.length)));
        if !self.make_room(dir, size as u64)? {
            return Ok(false);
        }
        let Some(file) = &mut self.file else { return Ok(false) };
        let mut block = Block::with_capacity(size);
        for (job, Tail { base, position, length }, segment) in tails() {
            let bytes = block.push(Place { dir: &job.dir, topic: job.key.topic, base, position }, length);
            if segment.read_at(bytes, position) != Ok(bytes.len()) {
                return Ok(false);
            }
            // Before the write, which may leave a whole block although it fails.
            let journaled = JournaledSegment { dir: Arc::clone(&job.dir), file: Arc::downgrade(segment) };
            self.segments.insert((job.key, base), journaled);
        }
        self.was_used = true;
        file.file.write_at(&mut [IoSlice::new(&block.finish(file.stamp))], file.position)?;
        if !planted!(B21) {
            dir.counted(file.file.sync_data())?;
        }
        file.position += size as u64;
        hit!(round_journaled);
        Ok(true)
    }

    /// Creates or drains the journal if a block needs that. False if it should not get the block.
    fn make_room(&mut self, dir: &LogDir, bytes: u64) -> Result<bool, DiskError> {
        let Some(plan) = self.plan else { return Ok(false) };
        if self.file.is_none() {
            self.missed_rounds += 1;
            if self.missed_rounds <= plan.bytes / BYTES_PER_ROUND {
                return Ok(false);
            }
            self.missed_rounds = 0;
            // An earlier journal that could not be removed may still have entries.
            self.drain(dir)?;
            self.file = Some(JournalFile::create(dir, plan)?);
        }
        match &self.file {
            // A few such rounds would fill it.
            Some(file) if bytes > (file.size - BLOCKS_AT) / 4 => return Ok(false),
            Some(file) if file.position + bytes > file.size => {
                hit!(journal_filled);
                self.drain(dir)?;
            }
            Some(_) | None => {}
        }
        Ok(true)
    }

    /// Flushes the segments, and then durably forgets their entries.
    fn drain(&mut self, dir: &LogDir) -> Result<(), DiskError> {
        if self.segments.is_empty() {
            return Ok(());
        }
        if !planted!(B22) {
            self.sync_segments(dir)?;
        }
        // Another flush may have got the error of one of the segments.
        dir.fenced().map_or(Ok(()), |cause| Err(cause.clone()))?;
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

    fn sync_segments(&self, dir: &LogDir) -> Result<(), DiskError> {
        if dir.prefers_sync_fs(self.segments.len()) {
            return dir.counted(dir.sync_fs());
        }
        let mut files = Vec::new();
        for ((_, base), segment) in &self.segments {
            let reopen = || open_segment(&*dir.disk, &segment.dir, *base, OpenMode::Read);
            files.extend(segment.file.upgrade().map_or_else(reopen, |file| Ok(Some(file)))?);
        }
        dir.sync_each(files.iter())
    }
}

impl JournalFile {
    fn create(dir: &LogDir, JournalPlan { bytes, stamp }: JournalPlan) -> Result<Self, DiskError> {
        let disk = &*dir.disk;
        let bytes = disk.space().map_or(bytes, |space| bytes.min(space.total / SHARE));
        let size = BLOCKS_AT + bytes.next_multiple_of(PAGE.len() as u64);
        dir.admit(JOURNAL, size, Priority::Records)?;
        dir.counted(dir.require_journal_support())?;
        let new = Replacement::write(disk, JOURNAL, &PAGE)?;
        let file = Arc::clone(new.file());
        let fill = || {
            let mut pages = (BLOCKS_AT..size).step_by(PAGE.len());
            pages.try_for_each(|at| file.write_at(&mut [IoSlice::new(&PAGE)], at))?;
            file.write_at(&mut [IoSlice::new(&format::encode_head(stamp))], 0)?;
            file.sync_data()
        };
        fill().inspect_err(|_| new.drop_file(disk))?;
        new.put_in_place(disk)?;
        dir.counted(sync_parent(disk, JOURNAL))?;
        Ok(Self { file, stamp, position: BLOCKS_AT, size })
    }

    fn restart(&mut self) -> Result<(), DiskError> {
        (self.stamp, self.position) = (self.stamp.wrapping_add(1), BLOCKS_AT);
        self.file.write_at(&mut [IoSlice::new(&format::encode_head(self.stamp))], 0)?;
        self.file.sync_data()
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
