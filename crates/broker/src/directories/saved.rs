//! State that is shared between threads, and written as a whole to a file in the first log directory.

use bytes::Bytes;
use seglog::dir::OpenDirError;
use seglog::disk::{Disk, DiskError};
use seglog::durable::{read_small, seal, unseal, write_small};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use wire::{DecodeError, Reader, Writer};

const VERSION: u32 = 1;

/// The content of such a file.
pub(super) trait Stored: Default {
    const FILE: &'static str;
    const MAGIC: [u8; 4];

    fn encode(&self, w: &mut Writer);
    fn decode(r: &mut Reader) -> Result<Self, DecodeError>;
}

#[derive(Debug, Default)]
pub(super) struct Saved<T> {
    state: Mutex<T>,
    changes: AtomicU64,
    /// The changes that are durable.
    saved: AtomicU64,
    /// Held during a write, so that readers of the state do not wait for the device.
    writing: Mutex<()>,
}

impl<T: Stored> Saved<T> {
    /// The default if there is no file.
    pub(super) fn load(disk: &dyn Disk) -> Result<Self, OpenDirError> {
        let Some(sealed) = read_small(disk, T::FILE)? else { return Ok(Self::default()) };
        let body = unseal(T::MAGIC, &sealed).filter(|(version, _)| *version == VERSION);
        let state = body.and_then(|(_, body)| T::decode(&mut Reader::new(Bytes::copy_from_slice(body))).ok());
        Ok(Self {
            state: Mutex::new(state.ok_or(OpenDirError::Damaged { file: T::FILE })?),
            ..Self::default()
        })
    }

    /// For reads, and for changes that need not be saved.
    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// For a change that has to be saved.
    pub(super) fn change(&self) -> MutexGuard<'_, T> {
        let state = self.lock();
        self.changes.fetch_add(1, Ordering::AcqRel);
        state
    }

    pub(super) fn is_dirty(&self) -> bool {
        self.saved.load(Ordering::Acquire) < self.changes.load(Ordering::Acquire)
    }

    /// Makes all earlier changes durable. `prepare` runs between reading the state and writing it. Waits for the device.
    pub(super) fn save(&self, disk: &dyn Disk, prepare: impl FnOnce()) -> Result<(), DiskError> {
        let _alone = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.is_dirty() {
            return Ok(());
        }
        let (state, mut w) = (self.lock(), Writer::default());
        let changes = self.changes.load(Ordering::Acquire);
        state.encode(&mut w);
        drop(state);
        prepare();
        let body =
            w.finish().expect("names and settings have passed the same encoder in the metadata log").bytes;
        write_small(disk, T::FILE, &seal(T::MAGIC, VERSION, &body))?;
        self.saved.store(changes, Ordering::Release);
        Ok(())
    }
}
