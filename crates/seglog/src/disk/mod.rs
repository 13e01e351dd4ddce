//! The only door to files: a small synchronous trait with a real and a simulated implementation.
//!
//! Paths are relative to one data directory and use `/`. Calls made inline touch only the page cache;
//! [`DiskFile::sync_data`], [`Disk::sync_dir`] and [`Disk::sync_fs`] wait for the device and belong into jobs.
//! There is no mmap and nothing asynchronous here.

mod ballast;
mod buffer;
mod error;
mod handles;
mod mem;
mod path;
mod real;
mod residency;
mod space;
mod syncfs;

#[cfg(test)]
mod tests;

pub use buffer::BufferFile;
pub use error::{Consequence, DiskError, DiskErrorKind, Operation, Resource};
pub use handles::HandleCache;
pub use mem::{Fault, MemDisk};
pub use real::RealDisk;
pub(crate) use space::held_bytes;
pub use space::reserve_bytes;

use base::Timestamp;
use std::io::IoSlice;
use std::os::fd::BorrowedFd;
use std::sync::Arc;

/// A data directory. Object-safe, shared by all logs in it.
pub trait Disk: Send + Sync + std::fmt::Debug {
    /// Opens a file. The handle stays usable after the file has been renamed or removed.
    ///
    /// # Errors `NotFound` or `AlreadyExists` depending on the mode, `NoSpace`, `Io`.
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// Creates a directory whose parent exists.
    ///
    /// # Errors
    /// `AlreadyExists`, `NotFound` without the parent, `NoSpace`, `Io`.
    fn create_dir(&self, path: &str) -> Result<(), DiskError>;

    /// The entries of a directory, sorted by name; the data directory itself is `""`.
    ///
    /// # Errors
    /// `NotFound`, `Io`.
    fn list(&self, dir: &str) -> Result<Vec<DirEntry>, DiskError>;

    /// The length of a file, without opening it.
    ///
    /// # Errors
    /// `NotFound`, `Io`.
    fn length(&self, path: &str) -> Result<u64, DiskError>;

    /// Renames a file or directory within its parent directory, replacing a file of that name atomically.
    /// Durable after [`Disk::sync_dir`] of the parent, and the content only if it was synced before.
    ///
    /// # Errors
    /// `NotFound`, `AlreadyExists` for a directory that is not empty, `InvalidPath` across directories, `Io`.
    fn rename(&self, from: &str, to: &str) -> Result<(), DiskError>;

    /// Removes a file.
    ///
    /// # Errors
    /// `NotFound`, `Io`.
    fn remove(&self, path: &str) -> Result<(), DiskError>;

    /// Removes an empty directory, or a symbolic link to one.
    ///
    /// # Errors
    /// `NotFound`, `AlreadyExists` if it is not empty, `Io`.
    fn remove_dir(&self, path: &str) -> Result<(), DiskError>;

    /// Makes the entries of a directory durable: creations, renames, removals.
    ///
    /// # Errors
    /// `NotFound`, `Io`. After an error nothing may be acknowledged from this directory (rule B1).
    fn sync_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Makes the whole file system durable, names included; cheaper than many [`DiskFile::sync_data`]. Since Linux 5.8
    /// it reports earlier failed writes (syncfs(2)), but each failure only once, so that of two concurrent calls one
    /// might get the other's error. Errors from before the directory was opened that were reported to another program
    /// are not reported again; [`DiskFile::check_written`] finds them.
    ///
    /// # Errors
    /// `Io`. After an error nothing may be acknowledged from this directory (rule B1).
    fn sync_fs(&self) -> Result<(), DiskError>;

    /// Whether [`Disk::sync_fs`] is known to flush every file that has been opened for writing so far, and to report
    /// their errors. If not, each file has to be flushed by itself (rule B28). Once false, it stays false.
    fn is_sync_fs_reliable(&self) -> bool;

    /// How much room the file system has.
    ///
    /// # Errors
    /// `Io`.
    fn space(&self) -> Result<Space, DiskError>;

    /// Sets so many bytes aside for writes that find the file system full. A hint: a full disk is no error.
    fn hold_space(&self, _bytes: u64) {}

    /// Creates the file if need be and locks it against every other process until the handle, and all its
    /// clones, are dropped. The lock belongs to the descriptor: removing the file does not free it (B17).
    ///
    /// # Errors `Locked` if another process holds the lock, `Io`.
    fn lock(&self, path: &str) -> Result<Arc<dyn DiskFile>, DiskError>;
}

/// An open file. All positions are bytes from the beginning.
pub trait DiskFile: Send + Sync + std::fmt::Debug {
    /// Reads until `buffer` is full or the file ends; returns how many bytes were read.
    ///
    /// # Errors
    /// `Io`.
    fn read_at(&self, buffer: &mut [u8], at: u64) -> Result<usize, DiskError>;

    /// Writes all `parts` one after the other from `at` on. After an error any part of them may be there.
    /// The slices are advanced as they are written and are of no use afterwards.
    ///
    /// # Errors
    /// `NoSpace`, `Io`.
    fn write_at(&self, parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError>;

    /// The same for whole blocks of 4 KiB in aligned memory, without the page cache if that is possible. Waits for the device,
    /// and makes nothing durable.
    ///
    /// # Errors
    /// As [`DiskFile::write_at`].
    fn write_direct(&self, parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError> {
        self.write_at(parts, at)
    }

    /// A range of a file that is only in memory, and has no descriptor.
    fn in_memory(&self, _at: u64, _length: u64) -> Option<bytes::Bytes> {
        None
    }

    /// True if a range can very likely be read without waiting for the device.
    fn is_cached(&self, _at: u64, _length: u64) -> bool {
        true
    }

    /// Asks for a range to be read from the device in the background: a hint, which promises nothing.
    fn read_ahead(&self, _at: u64, _length: u64) {}

    /// Reads a range into the page cache, up to the first error. Waits for the device.
    fn prefetch(&self, at: u64, length: u64) {
        const READ_BYTES: usize = 256 << 10;
        let size = |left: u64| usize::try_from(left).unwrap_or(usize::MAX).min(READ_BYTES);
        let (mut scratch, mut done) = (vec![0; size(length)], 0);
        while done < length
            && let Ok(read @ 1..) = self.read_at(&mut scratch[..size(length - done)], at + done)
        {
            done += read as u64;
        }
    }

    /// Asks for a range to be written to the device in the background: a hint, which promises nothing. A `length` of
    /// zero reaches to the end of the file.
    fn write_behind(&self, _at: u64, _length: u64) {}

    /// Asks for the clean pages that lie wholly in a range to be dropped from the page cache: a hint, which promises nothing.
    fn evict(&self, _at: u64, _length: u64) {}

    /// Reserves space for `bytes` from `at` on before they are written. Contents and length do not change. This is a
    /// hint: nothing depends on it, and a full disk is no error.
    fn reserve(&self, _at: u64, _bytes: u64) {}

    /// Gives back what was reserved beyond the file's `length`. A hint as well.
    fn release(&self, _length: u64) {}

    /// Makes content and length durable; the directory entry needs [`Disk::sync_dir`] of its own.
    ///
    /// # Errors
    /// `Io`, `NoSpace`. Must never be retried: the pages look clean and are not (rule B1).
    fn sync_data(&self) -> Result<(), DiskError>;

    /// Waits for writes to the device that are in progress, and returns an error if a write of this file has failed
    /// that was not reported through any handle, as [`DiskFile::sync_data`] would. It starts no write and makes nothing
    /// durable. After [`Disk::sync_fs`] it costs next to nothing.
    ///
    /// # Errors
    /// As [`DiskFile::sync_data`].
    fn check_written(&self) -> Result<(), DiskError>;

    /// Cuts or extends (with zeros) the file.
    ///
    /// # Errors
    /// `Io`, `NoSpace`.
    fn truncate(&self, length: u64) -> Result<(), DiskError>;

    /// The file's length in bytes.
    ///
    /// # Errors
    /// `Io`.
    fn length(&self) -> Result<u64, DiskError>;

    /// When the content last changed, by the system's clock.
    ///
    /// # Errors
    /// `Io`.
    fn modified(&self) -> Result<Timestamp, DiskError>;

    /// Says when the content last changed: a copy is as old as what it was copied from. The next write sets it anew.
    ///
    /// # Errors
    /// `Io`.
    fn set_modified(&self, at: Timestamp) -> Result<(), DiskError>;

    /// The file as a handle that has its descriptor as long as it is held.
    ///
    /// # Errors
    /// As [`Disk::open`].
    fn held_open(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// A handle for reading that bypasses the page cache, where the file system allows it.
    ///
    /// # Errors
    /// As [`Disk::open`].
    fn uncached(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.held_open()
    }

    /// The descriptor for `sendfile`; a simulated file has none, nor one that is not [held
    /// open](DiskFile::held_open).
    fn descriptor(&self) -> Option<BorrowedFd<'_>>;
}

/// How [`Disk::open`] opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// An existing file, for reading only.
    Read,
    /// An existing file, for reading and writing.
    Write,
    /// A file that must not exist yet.
    Create,
    /// A file that is created if need be and emptied if not.
    Replace,
}

/// What [`Disk::list`] finds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The last component of the path.
    pub name: String,
    /// True for a directory or a symbolic link to one, false for a file or anything else.
    pub is_dir: bool,
}

/// Room on a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Size of the file system.
    pub total: u64,
    /// What an ordinary user may still write.
    pub free: u64,
}
