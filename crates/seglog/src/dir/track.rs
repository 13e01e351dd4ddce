//! Tracks: the flush rounds of a directory that run side by side, and the concurrent flushes within a round
//! (`docs/internals/design/storage.md`).

use super::LogDir;
use crate::disk::{DiskError, DiskFile};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};

/// A call that waits for the device.
pub(super) type Flush = Box<dyn FnOnce() -> Result<(), DiskError> + Send>;

/// What a log has to flush, and so which track suits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlushKind {
    /// A small append, which the journal can take.
    Tail,
    /// Few records, with a new segment, index or leader epoch.
    Files,
    /// Too many records for the journal.
    Bulk,
}

/// What a flush of a log would have to do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlushNeed {
    /// Its kind.
    pub kind: FlushKind,
    /// The bytes that it writes.
    pub bytes: u64,
}

/// A sequence of rounds that do not overlap each other.
#[derive(Debug, Default)]
pub struct Track {
    /// `None` takes every kind.
    kind: Option<FlushKind>,
    /// Counts the calls that have waited for the device.
    progress: Arc<AtomicU64>,
}

/// Threads that flush the files of a round concurrently.
pub trait FlushThreads: Send + Sync + std::fmt::Debug {
    /// Runs `work` on another thread at once, or drops it.
    fn offer(&self, work: Box<dyn FnOnce() + Send>);
}

impl Track {
    /// A track for one kind of flush.
    #[must_use]
    pub fn of(kind: FlushKind) -> Self {
        Self { kind: Some(kind), ..Self::default() }
    }

    /// A number that grows while a round makes progress, which tells a slow device from a stalled one.
    #[must_use]
    pub fn progress(&self) -> u64 {
        self.progress.load(Ordering::Relaxed)
    }

    pub(super) fn uses_journal(&self) -> bool {
        self.kind.is_none_or(|kind| kind == FlushKind::Tail)
    }

    /// Small writes do not wait for the file of the flush points, which another track may be flushing.
    pub(super) fn records_points(&self) -> bool {
        self.kind.is_none_or(|kind| kind == FlushKind::Bulk)
    }

    pub(super) fn counted<T>(&self, result: T) -> T {
        self.progress.fetch_add(1, Ordering::Relaxed);
        result
    }
}

impl LogDir {
    /// From now on, rounds flush their files concurrently, on these threads.
    pub fn use_threads(&self, threads: Arc<dyn FlushThreads>) {
        let _set_once = self.threads.set(threads);
    }

    /// Starts the writeback of files on another thread, if one is free.
    pub(super) fn write_behind(&self, files: Vec<Arc<dyn DiskFile>>) {
        if let Some(threads) = self.threads.get().filter(|_| !files.is_empty()) {
            threads.offer(Box::new(move || files.iter().for_each(|file| file.write_behind(0, 0))));
        }
    }

    /// Makes a few files durable, and runs `others` with them. Waits for the device.
    pub(super) fn sync_each<'f>(
        &self,
        track: &Track,
        files: impl Iterator<Item = &'f Arc<dyn DiskFile>>,
        others: Vec<Flush>,
    ) -> Result<(), DiskError> {
        let files = files.cloned().map(|file| Box::new(move || file.sync_data()) as Flush);
        let mut flushes = Vec::from_iter(files.chain(others)).into_iter();
        match self.threads.get().filter(|_| flushes.len() > 1) {
            Some(threads) => run_concurrently(&**threads, track, flushes),
            None => flushes.try_for_each(|flush| track.counted(flush())),
        }
    }
}

/// The caller takes part, so the flushes end even if no other thread is free.
fn run_concurrently(
    threads: &dyn FlushThreads,
    track: &Track,
    flushes: impl Iterator<Item = Flush>,
) -> Result<(), DiskError> {
    let (sender, results) = mpsc::channel();
    let queue = VecDeque::from_iter(flushes.zip(std::iter::repeat(sender)));
    let (count, queue, progress) = (queue.len(), Arc::new(Mutex::new(queue)), Arc::clone(&track.progress));
    let work = move || {
        let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
        while let Some((flush, sender)) = next() {
            let _awaited_below = sender.send(flush());
            progress.fetch_add(1, Ordering::Relaxed);
        }
    };
    (1..count).for_each(|_| threads.offer(Box::new(work.clone())));
    work();
    let results = Vec::from_iter(results);
    assert_eq!(results.len(), count, "a flush that has panicked must not pass for done");
    // An error that allows a retry must not hide one that fences the directory (rule B1).
    results.into_iter().filter_map(Result::err).min_by_key(DiskError::is_retriable).map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{DiskErrorKind, Operation, Resource};
    use std::sync::Barrier;

    #[derive(Debug)]
    struct Threads {
        are_free: bool,
    }

    impl FlushThreads for Threads {
        fn offer(&self, work: Box<dyn FnOnce() + Send>) {
            if self.are_free {
                std::thread::Builder::new().spawn(work).unwrap();
            }
        }
    }

    #[test]
    fn all_flushes_are_in_flight_together() {
        let barrier = Arc::new(Barrier::new(5));
        let flushes = std::iter::repeat_n(barrier, 5).map(|barrier| {
            Box::new(move || {
                barrier.wait();
                Ok(())
            }) as Flush
        });
        assert_eq!(run_concurrently(&Threads { are_free: true }, &Track::default(), flushes), Ok(()));
    }

    #[test]
    fn a_failed_flush_outweighs_successes_and_shortages_in_any_order() {
        let failure = DiskError::new(DiskErrorKind::Io(5), Operation::Sync, "segment");
        let shortage = DiskError::new(DiskErrorKind::Lacks(Resource::OpenFiles), Operation::Open, "t-0");
        let mut results = [Ok(()), Err(shortage), Err(failure.clone())];
        for are_free in [true, false].repeat(3) {
            results.rotate_left(1);
            let flushes = results.clone().into_iter().map(|result| Box::new(move || result) as Flush);
            assert_eq!(
                run_concurrently(&Threads { are_free }, &Track::default(), flushes),
                Err(failure.clone())
            );
        }
    }
}
