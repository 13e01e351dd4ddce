//! A disk that keeps a bounded number of its files open.
//!
//! A node has thousands of logs with several files each, while a process may open only so many files.
//! [`HandleCache`] returns files that are closed when they were not used lately and opened again on their next use.
//! A file is never closed during a system call, or while it is being sent. Two kinds of files are closed last:
//!
//! - Those with unflushed writes. A new handle is not certain to report that such a write has failed, so the next flush of
//!   the file becomes a flush of the file system, which does report it (rule B1). Where that is not reliable, the file is
//!   flushed before it is closed.
//! - Those that are removed and still have readers, such as a response that a client does not take. The readers get an error.

mod directories;
mod flushes;

use super::{DirEntry, Disk, DiskError, DiskErrorKind, DiskFile, OpenMode, Operation, Resource, Space};
use base::{Timestamp, hit, planted};
use directories::Directories;
use flushes::Flushes;
use std::collections::BTreeMap;
use std::fmt;
use std::io::IoSlice;
use std::os::fd::BorrowedFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Most files that one call looks at to find some that can be closed.
const STEPS_MAX: usize = 64;
/// Files that are closed when the system refuses to open another.
const CLOSED_ON_SHORTAGE: usize = 32;
/// Unflushed and removed files are closed once the bound is exceeded by one part in so many, and by a minimum.
const TOLERANCE_SHARE: usize = 16;
const TOLERANCE_MIN: usize = 8;

/// A [`Disk`] that passes everything on to another one and bounds the files that are open there.
pub struct HandleCache {
    shared: Arc<Shared>,
}

/// Files by path and number: one path may be open more than once.
type Names = BTreeMap<(Arc<str>, u64), Weak<CachedFile>>;

struct Shared {
    disk: Arc<dyn Disk>,
    open_max: usize,
    /// Files that are open.
    open: Mutex<Clock>,
    /// All files that are in use, by path, so that renames and removals find them.
    names: Mutex<Names>,
    next: AtomicU64,
    flushes: Flushes,
    directories: Directories,
}

/// Which idle files may be closed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Closing {
    /// Those that are flushed and can be opened again.
    Harmless,
    Any,
}

/// Open files in the order in which they are considered for closing: the clock algorithm.
#[derive(Default)]
struct Clock {
    files: BTreeMap<u64, Weak<CachedFile>>,
    hand: u64,
}

/// A file that is opened when it is used.
struct CachedFile {
    shared: Arc<Shared>,
    own: Weak<Self>,
    number: u64,
    /// How it is opened again.
    mode: OpenMode,
    /// Since the clock's hand last passed.
    was_used: AtomicBool,
    state: Mutex<State>,
    /// Locked during a flush. The kernel reports an error to only one of the threads that share a descriptor (rule B35).
    failure: Mutex<Option<DiskError>>,
}

struct State {
    path: Arc<str>,
    handle: Option<Arc<dyn DiskFile>>,
    /// The file has lost its name and cannot be opened again.
    has_no_name: bool,
    /// Counts writes.
    writes: u64,
    /// The flush of the file system that covers the writes that [`DiskFile::sync_data`] has not.
    unflushed: Option<u64>,
    /// The same for the writes through handles that are closed. Only that flush tells whether they have failed.
    unconfirmed: Option<u64>,
    /// A handle was left to [`Flushes::flush_closing`], which has the result.
    was_flushed_on_close: bool,
}

impl HandleCache {
    /// Keeps about `open_max` files of `disk` open at most, unless more than that cannot be closed.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, open_max: usize) -> Self {
        let shared = Shared {
            disk,
            open_max,
            open: Mutex::default(),
            names: Mutex::default(),
            next: AtomicU64::new(0),
            flushes: Flushes::default(),
            directories: Directories::default(),
        };
        Self { shared: Arc::new(shared) }
    }
}

impl fmt::Debug for HandleCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (open, max) = (lock(&self.shared.open).files.len(), self.shared.open_max);
        f.debug_struct("HandleCache").field("open", &open).field("open_max", &max).finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    /// Runs an operation that needs a descriptor, and once more after closing files if there was none.
    fn with_descriptor<T>(&self, operation: impl Fn() -> Result<T, DiskError>) -> Result<T, DiskError> {
        match operation() {
            Err(error) if error.lacks_resource() && self.close_any(CLOSED_ON_SHORTAGE) => {
                hit!(handles_closed_on_shortage);
                operation()
            }
            outcome => outcome,
        }
    }

    /// Closes up to `count` files that are not in use; returns how many.
    fn close_idle(&self, count: usize, closing: Closing) -> usize {
        let (mut closed, mut passed) = (Vec::new(), Vec::new());
        let mut open = lock(&self.open);
        for _ in 0..STEPS_MAX {
            if closed.len() == count {
                break;
            }
            let Some((number, file)) = open.advance() else { break };
            // One that is being dropped is about to remove itself.
            let Some(file) = file.upgrade() else { continue };
            if let Some(handle) = file.close_if_idle(closing) {
                open.files.remove(&number);
                closed.push(handle);
            }
            passed.push(file);
        }
        drop(open);
        // A file that is dropped here takes the lock itself.
        drop(passed);
        if closing == Closing::Any && self.flushes.has_closing() {
            let _reported_by_the_next_flush = self.flushes.flush_closing();
        }
        closed.len()
    }

    /// Closes up to `count` files though they were used lately. False if none can be closed.
    fn close_any(&self, count: usize) -> bool {
        // The hand passes a file that was used once before it is closed.
        let passes = 2 * lock(&self.open).files.len() / STEPS_MAX;
        let closes = |closing| (0..=passes).any(|_| self.close_idle(count, closing) > 0);
        closes(Closing::Harmless) || closes(Closing::Any)
    }

    /// Counts a file that has been opened, and closes others if there are too many.
    fn opened(&self, number: u64, file: Weak<CachedFile>) {
        let mut open = lock(&self.open);
        open.files.insert(number, file);
        let surplus = open.files.len().saturating_sub(self.open_max);
        drop(open);
        if surplus > 0 {
            let tolerance = TOLERANCE_MIN.max(self.open_max / TOLERANCE_SHARE);
            let closing = if surplus > tolerance { Closing::Any } else { Closing::Harmless };
            // Two at a time, so that an excess of open files shrinks again.
            self.close_idle(surplus.min(2), closing);
        }
    }

    /// Closes what is too much, now that more files can be closed.
    fn trim(&self) {
        let open = lock(&self.open).files.len();
        let mut surplus = open.saturating_sub(self.open_max);
        // The clock algorithm: a file that was used is closed on the second visit.
        for _ in 0..=2 * open / STEPS_MAX {
            surplus -= self.close_idle(surplus, Closing::Harmless);
        }
    }

    /// The files in use at a path, and in the directory of that name.
    fn files_at(&self, path: &str) -> Vec<Arc<CachedFile>> {
        let names = lock(&self.names);
        let inside = format!("{path}/");
        let from = |path: &str| (Arc::<str>::from(path), 0)..;
        let at = names.range(from(path)).take_while(|((name, _), _)| &**name == path);
        let below = names.range(from(&inside)).take_while(|((name, _), _)| name.starts_with(&inside));
        at.chain(below).filter_map(|(_, file)| file.upgrade()).collect()
    }

    /// Runs an operation that takes the name from the files at a path. They are opened first, because their readers may
    /// continue to use them. If one cannot be opened, its readers get an error.
    fn unlink(&self, path: &str, operation: impl FnOnce() -> Result<(), DiskError>) -> Result<(), DiskError> {
        let files = self.files_at(path);
        let _held: Vec<_> = files.iter().map(|file| file.handle()).collect();
        operation()?;
        files.iter().for_each(|file| file.state().has_no_name = true);
        Ok(())
    }

    /// Renames a file or a directory, and the files in use there.
    fn rename(&self, from: &str, to: &str) -> Result<(), DiskError> {
        let moved = self.files_at(from);
        // Locked meanwhile, so that none of them is opened again by a name that it does not have.
        let mut states: Vec<_> = moved.iter().map(|file| file.state()).collect();
        self.disk.rename(from, to)?;
        let mut names = lock(&self.names);
        for (file, state) in moved.iter().zip(&mut states) {
            let path: Arc<str> = format!("{to}{}", &state.path[from.len()..]).into();
            names.remove(&(Arc::clone(&state.path), file.number));
            names.insert((Arc::clone(&path), file.number), file.own.clone());
            state.path = path;
        }
        drop((names, states));
        Ok(())
    }

    fn sync_fs(&self) -> Result<(), DiskError> {
        self.flushes.complete(self.flushes.next(), &*self.disk)?;
        self.trim();
        Ok(())
    }
}

impl Clock {
    /// Moves the hand to the next file.
    fn advance(&mut self) -> Option<(u64, Weak<CachedFile>)> {
        let ahead = self.files.range(self.hand + 1..).next().or_else(|| self.files.first_key_value());
        let (number, file) = ahead?;
        self.hand = *number;
        Some((*number, Weak::clone(file)))
    }
}

impl CachedFile {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// The open file. It stays open as long as the handle is held.
    fn handle(&self) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.was_used.store(true, Ordering::Relaxed);
        let mut state = self.state();
        if let Some(handle) = &state.handle {
            return Ok(Arc::clone(handle));
        }
        if state.has_no_name {
            // Another file may have its name.
            return Err(DiskError::new(
                DiskErrorKind::Lacks(Resource::OpenFiles),
                Operation::Open,
                &state.path,
            ));
        }
        hit!(file_opened_again);
        let handle = self.shared.with_descriptor(|| self.shared.disk.open(&state.path, self.mode))?;
        state.handle = Some(Arc::clone(&handle));
        drop(state);
        self.shared.opened(self.number, self.own.clone());
        Ok(handle)
    }

    /// Gives the handle away if the file was not used lately.
    fn close_if_idle(&self, closing: Closing) -> Option<Arc<dyn DiskFile>> {
        let mut state = self.state.try_lock().ok()?;
        let is_used = state.handle.as_ref().is_some_and(|handle| Arc::strong_count(handle) > 1);
        let is_covered = self.shared.disk.is_sync_fs_reliable() || planted!(B28);
        let unflushed = state.unflushed.filter(|flush| !(is_covered && self.shared.flushes.is_done(*flush)));
        let is_kept = is_used || (closing == Closing::Harmless && (unflushed.is_some() || state.has_no_name));
        if is_kept || self.was_used.swap(false, Ordering::Relaxed) {
            return None;
        }
        if unflushed.is_some() {
            hit!(unflushed_file_closed);
            if is_covered {
                state.unconfirmed = unflushed;
            } else {
                self.shared.flushes.add_closing(state.handle.clone()?);
                (state.unflushed, state.was_flushed_on_close) = (None, true);
            }
        }
        state.handle.take()
    }

    /// The open file, after its earlier handles' writes are known to have succeeded. May wait for the device.
    fn confirmed_handle(&self) -> Result<Arc<dyn DiskFile>, DiskError> {
        let handle = self.handle()?;
        if !planted!(B26) {
            self.confirm_closed_handles()?;
        }
        Ok(handle)
    }

    /// Makes the writes through its earlier handles durable.
    fn confirm_closed_handles(&self) -> Result<(), DiskError> {
        let state = self.state();
        let (unconfirmed, was_flushed_on_close) = (state.unconfirmed, state.was_flushed_on_close);
        drop(state);
        if was_flushed_on_close {
            self.shared.flushes.flush_closing()?;
        }
        unconfirmed.map_or(Ok(()), |flush| self.shared.flushes.complete(flush, &*self.shared.disk))
    }

    /// Runs a call that reports failed writes, unless an earlier one has reported some.
    fn remembering_failure(&self, flush: impl FnOnce() -> Result<(), DiskError>) -> Result<(), DiskError> {
        if planted!(B35) {
            return flush();
        }
        let mut failure = lock(&self.failure);
        if failure.is_none() || planted!(B1) {
            *failure = flush().err();
        }
        failure.clone().map_or(Ok(()), Err)
    }

    /// True if the file is removed and closed.
    fn is_unreachable(&self) -> bool {
        let state = self.state();
        state.has_no_name && state.handle.is_none()
    }

    /// Runs an operation that changes the file. Its handle is held until the change is noted.
    fn change(&self, change: impl FnOnce(&dyn DiskFile) -> Result<(), DiskError>) -> Result<(), DiskError> {
        let handle = self.handle()?;
        let outcome = change(&*handle);
        let mut state = self.state();
        state.writes += 1;
        // A flush of the file system that has begun by now may not have covered the change.
        state.unflushed = Some(self.shared.flushes.next());
        outcome
    }
}

impl Disk for HandleCache {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError> {
        let shared = &self.shared;
        let handle = shared.with_descriptor(|| shared.disk.open(path, mode))?;
        let number = shared.next.fetch_add(1, Ordering::Relaxed) + 1;
        let path: Arc<str> = path.into();
        let state = State {
            path: Arc::clone(&path),
            handle: Some(handle),
            has_no_name: false,
            writes: 0,
            // A new or emptied file has no write that could fail, and an idle log never flushes it.
            unflushed: None,
            unconfirmed: None,
            was_flushed_on_close: false,
        };
        let file = Arc::new_cyclic(|own| CachedFile {
            shared: Arc::clone(shared),
            own: own.clone(),
            number,
            mode: if mode == OpenMode::Read { OpenMode::Read } else { OpenMode::Write },
            was_used: AtomicBool::new(true),
            state: Mutex::new(state),
            failure: Mutex::default(),
        });
        lock(&shared.names).insert((path, number), file.own.clone());
        shared.opened(number, file.own.clone());
        Ok(file)
    }

    fn create_dir(&self, path: &str) -> Result<(), DiskError> {
        self.shared.disk.create_dir(path)
    }

    fn list(&self, dir: &str) -> Result<Vec<DirEntry>, DiskError> {
        self.shared.with_descriptor(|| self.shared.disk.list(dir))
    }

    fn length(&self, path: &str) -> Result<u64, DiskError> {
        self.shared.disk.length(path)
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), DiskError> {
        self.shared.unlink(to, || self.shared.rename(from, to))
    }

    fn remove(&self, path: &str) -> Result<(), DiskError> {
        self.shared.unlink(path, || self.shared.disk.remove(path))
    }

    fn remove_dir(&self, path: &str) -> Result<(), DiskError> {
        self.shared.disk.remove_dir(path)
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.shared.directories.flush(dir, || self.shared.with_descriptor(|| self.shared.disk.sync_dir(dir)))
    }

    fn sync_fs(&self) -> Result<(), DiskError> {
        self.shared.sync_fs()
    }

    fn is_sync_fs_reliable(&self) -> bool {
        self.shared.disk.is_sync_fs_reliable()
    }

    fn hold_space(&self, bytes: u64) {
        self.shared.disk.hold_space(bytes);
    }

    fn space(&self) -> Result<Space, DiskError> {
        self.shared.disk.space()
    }

    fn lock(&self, path: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        // Closing it would give the lock back.
        self.shared.with_descriptor(|| self.shared.disk.lock(path))
    }
}

impl DiskFile for CachedFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> Result<usize, DiskError> {
        self.handle()?.read_at(buffer, at)
    }

    fn write_at(&self, parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError> {
        self.change(|file| file.write_at(parts, at))
    }

    fn write_direct(&self, parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError> {
        self.change(|file| file.write_direct(parts, at))
    }

    fn is_cached(&self, at: u64, length: u64) -> bool {
        // To open the file may take as long as to read it.
        let handle = self.state().handle.clone();
        handle.is_some_and(|file| file.is_cached(at, length))
    }

    fn read_ahead(&self, at: u64, length: u64) {
        if let Ok(file) = self.handle() {
            file.read_ahead(at, length);
        }
    }

    fn write_behind(&self, at: u64, length: u64) {
        if let Ok(file) = self.handle() {
            file.write_behind(at, length);
        }
    }

    fn evict(&self, at: u64, length: u64) {
        if let Ok(file) = self.handle() {
            file.evict(at, length);
        }
    }

    fn reserve(&self, at: u64, bytes: u64) {
        if let Ok(file) = self.handle() {
            file.reserve(at, bytes);
        }
    }

    fn release(&self, length: u64) {
        if let Ok(file) = self.handle() {
            file.release(length);
        }
    }

    fn sync_data(&self) -> Result<(), DiskError> {
        if self.is_unreachable() {
            return self.confirm_closed_handles();
        }
        let handle = self.confirmed_handle()?;
        let writes = self.state().writes;
        self.remembering_failure(|| handle.sync_data())?;
        let mut state = self.state();
        if state.writes == writes {
            state.unflushed = None;
        }
        Ok(())
    }

    fn check_written(&self) -> Result<(), DiskError> {
        let handle = self.confirmed_handle()?;
        self.remembering_failure(|| handle.check_written())
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        self.change(|file| file.truncate(length))
    }

    fn length(&self) -> Result<u64, DiskError> {
        self.handle()?.length()
    }

    fn modified(&self) -> Result<Timestamp, DiskError> {
        self.handle()?.modified()
    }

    fn set_modified(&self, at: Timestamp) -> Result<(), DiskError> {
        self.handle()?.set_modified(at)
    }

    fn held_open(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.handle()
    }

    fn uncached(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.handle()?.uncached()
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

impl fmt::Debug for CachedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.state().path.clone();
        f.debug_struct("CachedFile").field("path", &path).finish_non_exhaustive()
    }
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        lock(&self.shared.open).files.remove(&self.number);
        let path = Arc::clone(&self.state().path);
        lock(&self.shared.names).remove(&(path, self.number));
    }
}

#[cfg(test)]
mod tests;
