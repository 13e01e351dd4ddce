//! The least that makes records durable: whatever has arrived takes one direct write to an allocated file, and one flush.
//!
//! The next records arrive in a second buffer meanwhile. The file is a ring that is never read.

use rustix::fs::{Mode, OFlags};
use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use tokio::sync::watch;

/// The alignment of a direct write.
const BLOCK_BYTES: usize = 4 << 10;
/// The most bytes in flight.
const WINDOW_BYTES: usize = 64 << 20;
const FILE_BYTES: u64 = 4 * WINDOW_BYTES as u64;

pub(crate) struct Journal {
    shared: Arc<(Mutex<Window>, Condvar)>,
    /// The number of the appends that are durable.
    pub(crate) durable: watch::Receiver<u64>,
}

/// The bytes of one write.
struct Window {
    /// They begin at `start`, which is aligned.
    memory: Vec<u8>,
    start: usize,
    /// The number of all appends up to its last one.
    appends: u64,
}

impl Window {
    fn new() -> Self {
        let mut memory = Vec::<u8>::with_capacity(WINDOW_BYTES + 2 * BLOCK_BYTES);
        let start = memory.as_ptr().align_offset(BLOCK_BYTES);
        memory.resize(start, 0);
        Self { memory, start, appends: 0 }
    }

    const fn len(&self) -> usize {
        self.memory.len() - self.start
    }

    /// Pads the bytes to at least a length, in whole blocks.
    fn padded(&mut self, length: usize) -> &[u8] {
        self.memory.resize(self.start + length.next_multiple_of(BLOCK_BYTES), 0);
        &self.memory[self.start..]
    }
}

impl Journal {
    /// Fills a file without a name in `dir`, so that no later flush has metadata to write.
    pub(crate) fn start(dir: &Path) -> io::Result<Self> {
        let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::DIRECT;
        let file = File::from(rustix::fs::open(dir, flags, Mode::WUSR)?);
        let mut zeros = Window::new();
        for position in (0..FILE_BYTES).step_by(WINDOW_BYTES) {
            file.write_all_at(zeros.padded(WINDOW_BYTES), position)?;
        }
        file.sync_all()?;
        let (shared, (sender, durable)) =
            (Arc::new((Mutex::new(Window::new()), Condvar::new())), watch::channel(0));
        let own = Arc::clone(&shared);
        std::thread::spawn(move || {
            let Err(error) = flush(&file, &own, &sender);
            eprintln!("a flush failed: {error}");
        });
        Ok(Self { shared, durable })
    }

    /// Returns the number of the append.
    pub(crate) fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        let mut window = self.shared.0.lock().unwrap_or_else(PoisonError::into_inner);
        if window.len() + bytes.len() > WINDOW_BYTES {
            return Err(io::Error::other("too many bytes are in flight"));
        }
        window.memory.extend_from_slice(bytes);
        window.appends += 1;
        Ok(window.appends)
    }

    /// Has the appends flushed, as soon as the previous flush has ended.
    pub(crate) fn wake(&self) {
        self.shared.1.notify_one();
    }
}

fn flush(
    file: &File,
    (next, is_due): &(Mutex<Window>, Condvar),
    durable: &watch::Sender<u64>,
) -> io::Result<Infallible> {
    let (mut window, mut position) = (Window::new(), 0);
    loop {
        let next = next.lock().unwrap_or_else(PoisonError::into_inner);
        let mut next =
            is_due.wait_while(next, |next| next.len() == 0).unwrap_or_else(PoisonError::into_inner);
        window.memory.truncate(window.start);
        window.appends = next.appends;
        std::mem::swap(&mut window, &mut next);
        drop(next);
        let blocks = window.padded(window.len());
        if position + blocks.len() as u64 > FILE_BYTES {
            position = 0;
        }
        file.write_all_at(blocks, position)?;
        file.sync_data()?;
        position += blocks.len() as u64;
        durable.send_replace(window.appends);
    }
}
