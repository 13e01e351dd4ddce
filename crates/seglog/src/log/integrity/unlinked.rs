//! Writes segments back that another program has removed while the log has them open.
//!
//! Such a file can still be read, written and flushed, but is gone with its last descriptor. Linux cannot give it a name again, so it
//! is copied, without the log's lock.

use crate::dir::{LogDir, Priority};
use crate::disk::{DiskError, DiskErrorKind, DiskFile, Operation};
use crate::durable::{Replacement, sync_parent, write_small};
use crate::log::Log;
use crate::log::closed::Closed;
use crate::names::{FileKind, PARTITION_METADATA, Stage, path};
use crate::segment::Segment;
use crate::text;
use std::io::IoSlice;
use std::sync::Arc;

const CHUNK_BYTES: usize = 1 << 20;

/// The copy of one removed segment. A log must have only one at a time.
#[derive(Debug)]
pub struct WriteBack {
    dir: Arc<LogDir>,
    path: String,
    base: i64,
    size: u64,
    /// The file as the segment has it, which identifies the segment.
    original: Arc<dyn DiskFile>,
    /// The same, held open.
    source: Arc<dyn DiskFile>,
    copy: Replacement,
    /// Counts the truncations of the log.
    generation: u64,
}

/// A removed segment that is not durably written back. The log refuses appends meanwhile.
#[derive(Debug)]
pub(in crate::log) struct Unlinked {
    pub(in crate::log) cause: DiskError,
    /// Keeps the handle cache from closing it.
    _source: Arc<dyn DiskFile>,
}

impl Log {
    /// Begins to write back an open segment whose file is missing, if there is one. The log refuses appends until a later call finds
    /// none.
    ///
    /// # Errors
    /// If the copy cannot be created.
    pub fn begin_write_back(&mut self) -> Result<Option<WriteBack>, DiskError> {
        if self.dir.fenced().is_some() || self.compact.is_swapping() || self.is_half_cut {
            return Ok(None);
        }
        let closed = self.opened.iter().filter_map(|base| self.closed.get(base)?.open());
        let found = std::iter::once(&self.active).chain(closed).find_map(|segment| {
            Some((segment, self.why_missing(segment)?, Arc::clone(&segment.file).held_open().ok()?))
        });
        let Some((segment, cause, source)) = found else {
            self.unlinked = None;
            return Ok(None);
        };
        let (base, size, original, path) =
            (segment.base, segment.size, Arc::clone(&segment.file), cause.path.to_string());
        self.unlinked = Some(Unlinked { cause, _source: Arc::clone(&source) });
        self.dir.admit(&path, size, Priority::of(&self.name))?;
        let copy =
            self.dir.in_partition(&self.path, || Replacement::write(&**self.dir.disk(), &path, &[]))?;
        let generation = self.checkpoint.lease().generation();
        Ok(Some(WriteBack {
            dir: Arc::clone(&self.dir),
            path,
            base,
            size,
            original,
            source,
            copy,
            generation,
        }))
    }

    /// Puts the copy in place after [`WriteBack::run`]. False if the segment was truncated, compacted or deleted since. Waits for
    /// the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn finish_write_back(&mut self, job: &WriteBack) -> Result<bool, DiskError> {
        self.write_back_side_files(job.base)?;
        let is_current =
            job.generation == self.checkpoint.lease().generation() && !self.compact.is_swapping();
        let segment = self.closed.get_mut(&job.base).and_then(Closed::open_mut).unwrap_or(&mut self.active);
        let disk = &**job.dir.disk();
        if !is_current || !Arc::ptr_eq(&segment.file, &job.original) || segment.size != job.size {
            job.copy.drop_file(disk);
            return Ok(false);
        }
        job.copy.put_in_place(disk)?;
        segment.file = Arc::clone(job.copy.file());
        let synced = sync_parent(disk, &job.path).inspect_err(|_| self.flush.note_dir_dirty());
        job.dir.fence_on_error(synced).map(|()| true)
    }

    /// The topic id and the aborted transactions may be gone too. A start rebuilds all other files.
    fn write_back_side_files(&mut self, base: i64) -> Result<(), DiskError> {
        let (disk, identity) = (&**self.dir.disk(), format!("{}/{PARTITION_METADATA}", self.path));
        if disk.length(&identity).is_err() {
            disk.sync_dir("")?;
            write_small(disk, &identity, text::encode_partition_metadata(self.key.topic).as_bytes())?;
        }
        self.rewrite_aborted(base)
    }

    /// True while a removed segment is not written back.
    #[must_use]
    pub const fn has_unlinked(&self) -> bool {
        self.unlinked.is_some()
    }

    /// A log rotator leaves an empty file in its place.
    fn why_missing(&self, segment: &Segment) -> Option<DiskError> {
        let path = path(&self.path, segment.base, FileKind::Log, Stage::Live);
        match self.dir.disk().length(&path) {
            Ok(0) if segment.size > 0 && segment.file.length().ok()? >= segment.size => {
                Some(DiskError::new(DiskErrorKind::NotFound, Operation::Length, &path))
            }
            length => length.err().filter(|error| error.kind == DiskErrorKind::NotFound),
        }
    }
}

impl WriteBack {
    /// The path of the segment in its log directory.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Copies the segment. Waits for the device.
    ///
    /// # Errors
    /// As the disk.
    pub fn run(&self) -> Result<(), DiskError> {
        let (target, mut buffer) = (self.copy.file(), vec![0; CHUNK_BYTES]);
        let mut copy = || {
            for at in (0..self.size).step_by(CHUNK_BYTES) {
                let wanted = usize::try_from(self.size - at).unwrap_or(usize::MAX).min(CHUNK_BYTES);
                let read = self.source.read_at(&mut buffer[..wanted], at)?;
                target.write_at(&mut [IoSlice::new(&buffer[..read])], at)?;
            }
            target.set_modified(self.source.modified()?)?;
            target.sync_data()
        };
        copy().inspect_err(|_| self.copy.drop_file(&**self.dir.disk()))
    }
}
