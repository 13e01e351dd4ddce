//! The threads that flush the files of one round concurrently.

use seglog::dir::FlushThreads;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};

/// Per log directory. A round with more files than this usually flushes the file system instead.
pub(crate) const THREADS: usize = 12;

type Work = Box<dyn FnOnce() + Send>;

/// The idle threads of one log directory, so that a hung disk takes none from another.
#[derive(Debug, Default)]
pub(crate) struct FlushPool(Mutex<Vec<Sender<Work>>>);

impl FlushPool {
    /// Makes the calling thread one of the pool, until the process ends.
    pub(crate) fn serve(self: Arc<Self>) {
        let (sender, queue) = channel::<Work>();
        loop {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).push(sender.clone());
            let Ok(work) = queue.recv() else { return };
            work();
        }
    }
}

impl FlushThreads for FlushPool {
    fn offer(&self, work: Work) {
        let idle = self.0.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let _left_to_the_caller = idle.map(|thread| thread.send(work));
    }
}
