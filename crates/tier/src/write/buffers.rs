//! Memory for data objects, which is reused while uploads go on. Mapping and clearing it would cost more than filling it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Direct I/O needs no copy if an address and a file position are equal modulo this.
const PAGE_BYTES: usize = 4096;

/// The buffers of a node that are not in use.
#[derive(Clone, Default)]
pub struct Buffers(Arc<Mutex<Vec<Vec<u8>>>>);

/// Bytes that are read from files. It returns to its [`Buffers`] when it is dropped.
pub struct Buffer {
    memory: Vec<u8>,
    start: usize,
    end: usize,
    pool: Buffers,
}

impl Buffers {
    /// An empty one that takes so many bytes without growing.
    #[must_use]
    pub fn take(&self, bytes: usize) -> Buffer {
        let reused = self.spare().pop().filter(|memory| memory.len() >= bytes + PAGE_BYTES);
        Buffer {
            memory: reused.unwrap_or_else(|| vec![0; bytes + PAGE_BYTES]),
            start: 0,
            end: 0,
            pool: self.clone(),
        }
    }

    /// Frees them.
    pub fn clear(&self) {
        self.spare().clear();
    }

    fn spare(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Buffer {
    /// The memory after its bytes, for a read from this position of a file.
    pub fn room(&mut self, length: usize, position: u64) -> &mut [u8] {
        if self.start == self.end {
            let within_page = usize::try_from(position % PAGE_BYTES as u64).unwrap_or(0);
            self.start = within_page.wrapping_sub(self.memory.as_ptr().addr()) % PAGE_BYTES;
            self.end = self.start;
        }
        let end = self.end + length;
        if end > self.memory.len() {
            self.memory.reserve_exact(end - self.memory.len());
            self.memory.resize(end, 0);
        }
        &mut self.memory[self.end..end]
    }

    /// Adds the first bytes of its [`Buffer::room`].
    pub const fn keep(&mut self, length: usize) {
        self.end += length;
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.memory[self.start..self.end]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.pool.spare().push(std::mem::take(&mut self.memory));
    }
}

/// Without their bytes.
impl std::fmt::Debug for Buffers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Buffers")
    }
}

impl std::fmt::Debug for Buffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes", self.end - self.start)
    }
}
