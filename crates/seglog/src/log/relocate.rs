//! Copies a log to another log directory while it is in use.
//!
//! Steps copy the bytes without the log's lock. The last one, with the lock, leaves in the target what a crash of the process would
//! leave in the source, and recovers that like any log. The owner of the log starts no compaction meanwhile, so segments only grow or
//! disappear, except by a truncation. The copy then begins again.

use super::{Log, LogDamage, OpenLogError};
use crate::dir::{FUTURE, FlushPoint, LogDir, Priority, RemoveDirJob, marked_name};
use crate::disk::{DiskError, DiskErrorKind, OpenMode};
use crate::durable::remove_if_there;
use crate::names::{FileKind, Stage, parse_segment_file};
use base::{EndOffset, Now};
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::Arc;

const BUFFER_BYTES: u64 = 1 << 20;
/// What flushing a file counts as, so that a step through small ones ends.
const FILE_COST: u64 = 64 << 10;

/// The copy of a log, as far as it has come.
#[derive(Debug)]
pub struct LogCopy {
    source: (Arc<LogDir>, Arc<str>),
    target: Arc<LogDir>,
    path: String,
    /// The durable bytes of each file.
    copied: BTreeMap<String, u64>,
    /// The truncations of the log when the copy began; `None` before the first step.
    generation: Option<u64>,
    /// The base offset of the segment that was copied last.
    reached: EndOffset,
}

/// How far a step may copy.
#[derive(Clone, Copy, Debug)]
pub struct CopyBound {
    generation: u64,
    active_base: i64,
    active_size: u64,
}

impl Log {
    /// A copy that has no files yet.
    #[must_use]
    pub fn copy_to(&self, target: Arc<LogDir>) -> LogCopy {
        let path = marked_name(&self.path, self.key.topic, &format!("0{FUTURE}"));
        let source = (Arc::clone(&self.dir), Arc::clone(&self.path));
        LogCopy { source, target, path, copied: BTreeMap::new(), generation: None, reached: self.start }
    }

    /// The bound for the next step. `None` until a compaction has ended.
    #[must_use]
    pub fn copy_bound(&self) -> Option<CopyBound> {
        let (active_base, active_size) = (self.active.base, self.active.size);
        let generation = self.checkpoint.lease().generation();
        (!self.compact.is_running()).then_some(CopyBound { generation, active_base, active_size })
    }

    /// Copies the rest, gives the copy the partition's name, and opens it. `None` if that has to be tried again later. Waits for the
    /// device.
    ///
    /// # Errors
    /// If the copy cannot be completed, or differs. This log is unchanged, and [`LogCopy::removal`] removes the copy.
    pub fn complete_copy(&self, copy: &mut LogCopy, now: Now) -> Result<Option<Self>, OpenLogError> {
        let is_ready = |bound: &CopyBound| {
            copy.generation == Some(bound.generation)
                && bound.active_size == self.active.size
                && !self.checkpoint.is_in_flight()
        };
        let Some(bound) = self.copy_bound().filter(is_ready) else { return Ok(None) };
        // First the point, which then claims nothing that the files lack.
        let point = FlushPoint {
            start: self.start,
            ..self.dir.flush_point(self.key, &self.name).unwrap_or_default()
        };
        copy.copy_rest(bound)?;
        let (target, disk) = (Arc::clone(&copy.target), copy.target.disk());
        if target.has_dir(&self.path)? {
            target.set_aside(&self.path, self.key.topic)?;
        }
        target.take_over(self.key, Some(point))?;
        target.note_cleaned(&self.name, self.cleaned_to())?;
        disk.rename(&copy.path, &self.path)?;
        let opened = target.fence_on_error(disk.sync_dir("")).map_err(OpenLogError::from);
        let opened =
            opened.and_then(|()| Self::open(&target, &self.name, self.key.topic, self.config.clone(), now));
        let checked = opened.and_then(|(log, _)| match (log.start, log.end) == (self.start, self.end) {
            // Recovery would forget which of the ended transactions are not replicated yet.
            true => {
                Ok(Some(Self { producers: self.producers.clone(), arrivals: self.arrivals.clone(), ..log }))
            }
            false => Err(OpenLogError::Damaged(LogDamage::Short { end: log.end, flushed: self.end })),
        });
        checked.inspect_err(|_| _ = disk.rename(&self.path, &copy.path))
    }
}

impl LogCopy {
    /// The log directory that it is in.
    #[must_use]
    pub const fn target(&self) -> &Arc<LogDir> {
        &self.target
    }

    /// Its size, and an offset before which it has all records.
    #[must_use]
    pub fn progress(&self) -> (u64, EndOffset) {
        let segments = self.copied.iter().filter(|(name, _)| name.ends_with(".log"));
        (segments.map(|(_, bytes)| bytes).sum(), self.reached)
    }

    /// The job that removes it.
    #[must_use]
    pub fn removal(&self) -> RemoveDirJob {
        self.target.removal(self.path.clone())
    }

    /// Copies about so many bytes. Returns how many, and whether it has reached the bound. Waits for the device.
    ///
    /// # Errors
    /// As the disks.
    pub fn step(&mut self, bound: CopyBound, bytes_max: u64) -> Result<(u64, bool), DiskError> {
        if self.generation != Some(bound.generation) {
            self.removal().run()?;
            self.target.disk().create_dir(&self.path)?;
            (self.copied, self.generation) = (BTreeMap::new(), Some(bound.generation));
        }
        let (mut bytes, mut cost) = (0, 0);
        for name in self.files()? {
            let Some((base, kind, _)) = parse_segment_file(&name) else { continue };
            let is_complete =
                base < bound.active_base && self.reached.0 > base && self.copied.contains_key(&name);
            if is_complete || base > bound.active_base || (base == bound.active_base && kind != FileKind::Log)
            {
                continue;
            }
            if cost >= bytes_max {
                return Ok((bytes, false));
            }
            let (copied, is_whole) = self.copy_file(&name, bound, bytes_max - cost)?;
            (bytes, cost) = (bytes + copied, cost + copied + if copied > 0 { FILE_COST } else { 0 });
            if kind == FileKind::Log {
                self.reached = EndOffset(base);
            }
            if !is_whole {
                return Ok((bytes, false));
            }
        }
        Ok((bytes, true))
    }

    fn copy_rest(&mut self, bound: CopyBound) -> Result<(), DiskError> {
        let files = self.files()?;
        for name in &files {
            // These may change without a change of their length.
            if parse_segment_file(name)
                .is_none_or(|(base, kind, _)| base >= bound.active_base && kind != FileKind::Log)
            {
                self.copied.remove(name);
            }
            self.copy_file(name, bound, u64::MAX)?;
        }
        for name in self.copied.keys().filter(|name| files.binary_search(name).is_err()) {
            remove_if_there(&**self.target.disk(), &format!("{}/{name}", self.path))?;
        }
        self.target.fence_on_error(self.target.disk().sync_dir(&self.path))
    }

    /// The files of the log, in the order of their names.
    fn files(&self) -> Result<Vec<String>, DiskError> {
        let (dir, path) = &self.source;
        let is_live = |name: &String| match parse_segment_file(name) {
            Some((_, _, stage)) => stage == Stage::Live,
            None => !name.ends_with(".tmp"),
        };
        Ok(dir
            .disk()
            .list(path)?
            .into_iter()
            .filter(|entry| !entry.is_dir)
            .map(|entry| entry.name)
            .filter(is_live)
            .collect())
    }

    /// Continues the copy of a segment, or copies another file as a whole, unless it has the same length. Returns the bytes that were
    /// copied, and whether these were all.
    fn copy_file(&mut self, name: &str, bound: CopyBound, bytes_max: u64) -> Result<(u64, bool), DiskError> {
        let (disk, path) = (self.source.0.disk(), format!("{}/{name}", self.source.1));
        let segment =
            parse_segment_file(name).filter(|(_, kind, _)| *kind == FileKind::Log).map(|(base, ..)| base);
        let known = self.copied.get(name).copied();
        let opened = disk.length(&path).and_then(|length| {
            let length = if segment == Some(bound.active_base) { bound.active_size } else { length };
            (known != Some(length)).then(|| Ok((disk.open(&path, OpenMode::Read)?, length))).transpose()
        });
        let (source, length) = match opened {
            Ok(Some(opened)) => opened,
            Ok(None) => return Ok((0, true)),
            // Retention has deleted it since it was listed.
            Err(error) if error.kind == DiskErrorKind::NotFound => return Ok((0, true)),
            Err(error) => return Err(error),
        };
        let from = known.filter(|known| segment.is_some() && *known < length).unwrap_or(0);
        let until = if segment.is_some() { length.min(from.saturating_add(bytes_max)) } else { length };
        let path = format!("{}/{name}", self.path);
        self.target.admit(&path, until - from, Priority::Records)?;
        let target =
            self.target.disk().open(&path, if from == 0 { OpenMode::Replace } else { OpenMode::Write })?;
        let mut buffer = vec![0; usize::try_from(BUFFER_BYTES.min(until - from)).unwrap_or(0)];
        for at in (from..until).step_by(buffer.len().max(1)) {
            let wanted = usize::try_from(until - at).unwrap_or(usize::MAX).min(buffer.len());
            let read = source.read_at(&mut buffer[..wanted], at)?;
            self.target.fence_on_error(target.write_at(&mut [IoSlice::new(&buffer[..read])], at))?;
        }
        // Retention goes by it if the records have no timestamps.
        target.set_modified(source.modified()?)?;
        self.target.fence_on_error(target.sync_data())?;
        self.copied.insert(name.to_owned(), until);
        Ok((until - from, until == length))
    }
}
