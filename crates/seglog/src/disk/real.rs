//! The real disk: plain system calls relative to an open directory.

use super::ballast::{self, with_space};
use super::{
    DirEntry, Disk, DiskError, DiskErrorKind, DiskFile, OpenMode, Operation, Resource, Space, path,
    residency, syncfs,
};
use crate::names::META_PROPERTIES;
use base::Timestamp;
use rustix::fs::{self, Advice, AtFlags, Dir, FallocateFlags, FileType, FlockOperation, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};
use std::io::IoSlice;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// Most slices that one vectored write may have on Linux.
const IOV_MAX: usize = 1024;
/// Direct I/O needs positions, lengths and buffers that are multiples of the device's block size.
const DIRECT_ALIGNMENT: usize = 4096;

/// A data directory of this machine, held open so that changing the working directory does not matter.
#[derive(Debug)]
pub struct RealDisk {
    root: Arc<OwnedFd>,
    /// The device of `root`.
    device: Option<u64>,
    is_sync_fs_reliable: AtomicBool,
}

#[derive(Debug)]
struct RealFile {
    file: OwnedFd,
    root: Arc<OwnedFd>,
    path: Box<str>,
    /// It was opened with `O_DIRECT`.
    is_direct: bool,
    /// The descriptor for direct writes, from the first one on.
    direct: OnceLock<Box<Self>>,
}

impl RealDisk {
    /// Opens an existing directory.
    ///
    /// # Errors
    /// `NotFound` without the directory, `Io`.
    pub fn open_root(root: &Path) -> Result<Self, DiskError> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = retry_on_intr(|| fs::open(root, flags, Mode::empty()))
            .map_err(|errno| failed(errno, Operation::Open, &root.to_string_lossy()))?;
        let device = device_of(&root);
        let is_sync_fs_reliable = AtomicBool::new(device.is_some() && syncfs::is_reliable_at(&root));
        Ok(Self { root: Arc::new(root), device, is_sync_fs_reliable })
    }

    /// Opens a directory, which is created with its parents if need be, and makes its path durable. Waits for the device.
    ///
    /// # Errors
    /// `Io`, `NoSpace`.
    pub fn create_root(root: &Path) -> Result<Self, DiskError> {
        if let Err(error) = std::fs::create_dir_all(root) {
            let errno = Errno::from_io_error(&error).unwrap_or(Errno::IO);
            return Err(failed(errno, Operation::CreateDir, &root.to_string_lossy()));
        }
        let disk = Self::open_root(root)?;
        disk.sync_ancestors(root)?;
        Ok(disk)
    }

    /// Also for a directory that existed: another program, or a start that was interrupted, may just have created it.
    fn sync_ancestors(&self, root: &Path) -> Result<(), DiskError> {
        let root = root.canonicalize().unwrap_or_else(|_| root.to_owned());
        for path in root.ancestors().skip(1) {
            // A service may lack the permission to read the directories above its own.
            let dir = std::fs::File::open(path).ok().filter(|dir| device_of(dir) == self.device);
            if let Some(Err(errno @ (Errno::IO | Errno::NOSPC | Errno::DQUOT))) = dir.map(fs::fsync) {
                return Err(failed(errno, Operation::SyncDir, &path.to_string_lossy()));
            }
        }
        Ok(())
    }

    fn open_at(&self, path: &str, flags: OFlags, operation: Operation) -> Result<OwnedFd, DiskError> {
        path::check(path, operation)?;
        let target = if path.is_empty() { "." } else { path };
        let flags = flags | OFlags::CLOEXEC;
        let mode = Mode::RUSR | Mode::WUSR | Mode::RGRP;
        with_space(&self.root, path, || fs::openat(&self.root, target, flags, mode))
            .map_err(|errno| failed(errno, operation, path))
    }

    fn open_dir(&self, path: &str, operation: Operation) -> Result<OwnedFd, DiskError> {
        self.open_at(path, OFlags::RDONLY | OFlags::DIRECTORY, operation)
    }

    fn unlink(&self, path: &str, flags: AtFlags, operation: Operation) -> Result<(), DiskError> {
        path::check(path, operation)?;
        fs::unlinkat(&self.root, path, flags).map_err(|errno| failed(errno, operation, path))
    }
}

impl Disk for RealDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, DiskError> {
        let flags = match mode {
            OpenMode::Read => OFlags::RDONLY,
            OpenMode::Write => OFlags::RDWR,
            OpenMode::Create => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
            OpenMode::Replace => OFlags::RDWR | OFlags::CREATE | OFlags::TRUNC,
        };
        // Otherwise the first read after each append writes the inode. Only the owner of a file may ask for this.
        let file = match self.open_at(path, flags | OFlags::NOATIME, Operation::Open) {
            Err(error) if error.kind == DiskErrorKind::Io(Errno::PERM.raw_os_error()) => {
                self.open_at(path, flags, Operation::Open)?
            }
            opened => opened?,
        };
        // A symbolic link or a mount point leads to another file system.
        if mode != OpenMode::Read && self.is_sync_fs_reliable() && device_of(&file) != self.device {
            self.is_sync_fs_reliable.store(false, Ordering::Release);
        }
        Ok(Arc::new(RealFile::new(file, &self.root, path)))
    }

    fn create_dir(&self, path: &str) -> Result<(), DiskError> {
        path::check(path, Operation::CreateDir)?;
        let mode = Mode::RWXU | Mode::RGRP | Mode::XGRP;
        with_space(&self.root, path, || fs::mkdirat(&self.root, path, mode))
            .map_err(|errno| failed(errno, Operation::CreateDir, path))
    }

    fn list(&self, dir: &str) -> Result<Vec<DirEntry>, DiskError> {
        let fail = |errno| failed(errno, Operation::List, dir);
        let opened = self.open_dir(dir, Operation::List)?;
        let mut entries = Vec::new();
        for entry in Dir::read_from(&opened).map_err(fail)? {
            let entry = entry.map_err(fail)?;
            // A name that is not UTF-8 is none of ours; neither are the links to here and upwards.
            let Ok(name) = entry.file_name().to_str() else { continue };
            if matches!(name, "." | "..") {
                continue;
            }
            let mut kind = entry.file_type();
            if kind == FileType::Unknown {
                let stat = fs::statat(&opened, name, AtFlags::SYMLINK_NOFOLLOW).map_err(fail)?;
                kind = FileType::from_raw_mode(stat.st_mode);
            }
            let is_dir =
                kind == FileType::Directory || (kind == FileType::Symlink && links_to_own_dir(&opened, name));
            entries.push(DirEntry { name: name.to_owned(), is_dir });
        }
        entries.sort();
        Ok(entries)
    }

    fn length(&self, path: &str) -> Result<u64, DiskError> {
        path::check(path, Operation::Length)?;
        let stat = fs::statat(&self.root, path, AtFlags::SYMLINK_NOFOLLOW)
            .map_err(|errno| failed(errno, Operation::Length, path))?;
        Ok(u64::try_from(stat.st_size).unwrap_or(0))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), DiskError> {
        path::check_rename(from, to)?;
        with_space(&self.root, from, || fs::renameat(&self.root, from, &self.root, to))
            .map_err(|errno| failed(errno, Operation::Rename, from))
    }

    fn remove(&self, path: &str) -> Result<(), DiskError> {
        self.unlink(path, AtFlags::empty(), Operation::Remove)
    }

    fn remove_dir(&self, path: &str) -> Result<(), DiskError> {
        match self.unlink(path, AtFlags::REMOVEDIR, Operation::RemoveDir) {
            Err(error)
                if error.kind == DiskErrorKind::Io(Errno::NOTDIR.raw_os_error())
                    && self.list(path).is_ok_and(|entries| entries.is_empty()) =>
            {
                self.unlink(path, AtFlags::empty(), Operation::RemoveDir)
            }
            removed => removed,
        }
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        // A directory that cannot be opened was not flushed in vain: that is another operation.
        let opened = self.open_dir(dir, Operation::Open)?;
        fs::fsync(&opened).map_err(|errno| failed(errno, Operation::SyncDir, dir))
    }

    fn sync_fs(&self) -> Result<(), DiskError> {
        // syncfs skips a file system that an error has made read-only, and succeeds. fsync fails there.
        fs::syncfs(&self.root)
            .and_then(|()| fs::fsync(&self.root))
            .map_err(|errno| failed(errno, Operation::SyncFs, ""))
    }

    fn is_sync_fs_reliable(&self) -> bool {
        self.is_sync_fs_reliable.load(Ordering::Acquire)
    }

    fn space(&self) -> Result<Space, DiskError> {
        let stat = fs::fstatvfs(&self.root).map_err(|errno| failed(errno, Operation::Space, ""))?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
        Ok(Space { total: bytes(stat.f_blocks), free: bytes(stat.f_bavail) })
    }

    fn hold_space(&self, bytes: u64) {
        let _hint = ballast::hold(&self.root, bytes);
    }

    fn lock(&self, path: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let file = self.open_at(path, OFlags::RDWR | OFlags::CREATE, Operation::Lock)?;
        // The first lock keeps our own processes out and belongs to the descriptor. The second is the kind
        // that Apache Kafka takes, so that the two never share a directory.
        fs::flock(&file, FlockOperation::NonBlockingLockExclusive)
            .and_then(|()| fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive))
            .map_err(|errno| failed(errno, Operation::Lock, path))?;
        Ok(Arc::new(RealFile::new(file, &self.root, path)))
    }
}

impl RealFile {
    fn new(file: OwnedFd, root: &Arc<OwnedFd>, path: &str) -> Self {
        Self { file, root: Arc::clone(root), path: path.into(), is_direct: false, direct: OnceLock::new() }
    }

    fn failed(&self, errno: Errno, operation: Operation) -> DiskError {
        failed(errno, operation, &self.path)
    }

    /// By its descriptor, because the name may belong to another file by now.
    fn reopen_direct(&self, access: OFlags) -> Result<Self, Errno> {
        let link = format!("/proc/self/fd/{}", self.file.as_raw_fd());
        let file = fs::open(link, access | OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty())?;
        Ok(Self { is_direct: true, ..Self::new(file, &self.root, &self.path) })
    }

    /// Whole blocks are read in place if the buffer is aligned like the position.
    fn read_direct(&self, buffer: &mut [u8], at: u64) -> Result<usize, Errno> {
        let head = buffer.as_ptr().align_offset(DIRECT_ALIGNMENT).min(buffer.len());
        let end = head + (buffer.len() - head) / DIRECT_ALIGNMENT * DIRECT_ALIGNMENT;
        if head == end || !(at + head as u64).is_multiple_of(DIRECT_ALIGNMENT as u64) {
            return self.read_through_copy(buffer, at);
        }
        let mut read = self.read_through_copy(&mut buffer[..head], at)?;
        if read == head {
            read +=
                retry_on_intr(|| rustix::io::pread(&self.file, &mut buffer[head..end], at + head as u64))?;
        }
        if read == end {
            read += self.read_through_copy(&mut buffer[end..], at + end as u64)?;
        }
        Ok(read)
    }

    fn read_through_copy(&self, buffer: &mut [u8], at: u64) -> Result<usize, Errno> {
        let skipped = usize::try_from(at % DIRECT_ALIGNMENT as u64).unwrap_or(0);
        let length = (skipped + buffer.len()).next_multiple_of(DIRECT_ALIGNMENT);
        let mut memory = vec![0; length + DIRECT_ALIGNMENT];
        let aligned = memory.as_ptr().align_offset(DIRECT_ALIGNMENT);
        let blocks = &mut memory[aligned..][..length];
        // A direct read is short only at the end of the file.
        let read = retry_on_intr(|| rustix::io::pread(&self.file, &mut *blocks, at - skipped as u64))?;
        let wanted = read.saturating_sub(skipped).min(buffer.len());
        buffer[..wanted].copy_from_slice(&blocks[skipped..][..wanted]);
        Ok(wanted)
    }

    #[expect(unsafe_code, reason = "rustix does not know sync_file_range")]
    fn sync_range(&self, at: i64, length: i64, flags: libc::c_uint) -> Result<(), Errno> {
        let file = self.file.as_raw_fd();
        // SAFETY: the descriptor is open as long as `self`, and no memory is handed over.
        match unsafe { libc::sync_file_range(file, at, length, flags) } {
            0 => Ok(()),
            _ => Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO)),
        }
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> Result<usize, DiskError> {
        if self.is_direct {
            return self.read_direct(buffer, at).map_err(|errno| self.failed(errno, Operation::Read));
        }
        let mut done = 0;
        while done < buffer.len() {
            let rest = &mut buffer[done..];
            let read = retry_on_intr(|| rustix::io::pread(&self.file, &mut *rest, at + done as u64))
                .map_err(|errno| self.failed(errno, Operation::Read))?;
            if read == 0 {
                break;
            }
            done += read;
        }
        Ok(done)
    }

    fn write_at(&self, mut parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError> {
        let mut at = at;
        IoSlice::advance_slices(&mut parts, 0);
        while !parts.is_empty() {
            let turn = &parts[..parts.len().min(IOV_MAX)];
            let written = with_space(&self.root, &self.path, || rustix::io::pwritev(&self.file, turn, at))
                .map_err(|errno| self.failed(errno, Operation::Write))?;
            if written == 0 {
                return Err(self.failed(Errno::IO, Operation::Write));
            }
            at += written as u64;
            IoSlice::advance_slices(&mut parts, written);
        }
        Ok(())
    }

    fn write_direct(&self, parts: &mut [IoSlice<'_>], at: u64) -> Result<(), DiskError> {
        let refused = DiskErrorKind::Io(Errno::INVAL.raw_os_error());
        let open =
            || self.reopen_direct(OFlags::WRONLY).ok().map(|new| self.direct.get_or_init(|| new.into()));
        match self.direct.get().or_else(open).map(|direct| direct.write_at(&mut parts.to_vec(), at)) {
            Some(Err(error)) if error.kind == refused => self.write_at(parts, at),
            Some(written) => written,
            None => self.write_at(parts, at),
        }
    }

    fn is_cached(&self, at: u64, length: u64) -> bool {
        residency::is_cached(self.file.as_fd(), at, length)
    }

    fn read_ahead(&self, at: u64, length: u64) {
        let _hint = fs::fadvise(&self.file, at, NonZeroU64::new(length), Advice::WillNeed);
    }

    fn write_behind(&self, at: u64, length: u64) {
        let (Ok(at), Ok(length)) = (i64::try_from(at), i64::try_from(length)) else { return };
        // What cannot be written is found out by the flush.
        let _hint = self.sync_range(at, length, libc::SYNC_FILE_RANGE_WRITE);
    }

    fn evict(&self, at: u64, length: u64) {
        let _hint = fs::fadvise(&self.file, at, NonZeroU64::new(length), Advice::DontNeed);
    }

    fn reserve(&self, at: u64, bytes: u64) {
        // Not every file system can, and a full one need not.
        let _hint = fs::fallocate(&self.file, FallocateFlags::KEEP_SIZE, at, bytes);
    }

    fn release(&self, length: u64) {
        // Cutting a file to the length that it has frees what lies behind it.
        let _hint = fs::ftruncate(&self.file, length);
    }

    fn sync_data(&self) -> Result<(), DiskError> {
        fs::fdatasync(&self.file).map_err(|errno| self.failed(errno, Operation::Sync))
    }

    fn check_written(&self) -> Result<(), DiskError> {
        self.sync_range(0, 0, libc::SYNC_FILE_RANGE_WAIT_BEFORE)
            .map_err(|errno| self.failed(errno, Operation::Sync))
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        retry_on_intr(|| fs::ftruncate(&self.file, length))
            .map_err(|errno| self.failed(errno, Operation::Truncate))
    }

    fn length(&self) -> Result<u64, DiskError> {
        let stat = fs::fstat(&self.file).map_err(|errno| self.failed(errno, Operation::Length))?;
        Ok(u64::try_from(stat.st_size).unwrap_or(0))
    }

    fn modified(&self) -> Result<Timestamp, DiskError> {
        let stat = fs::fstat(&self.file).map_err(|errno| self.failed(errno, Operation::Length))?;
        let nanos = i64::try_from(stat.st_mtime_nsec).unwrap_or(0);
        Ok(Timestamp(stat.st_mtime.saturating_mul(1_000).saturating_add(nanos / 1_000_000)))
    }

    fn set_modified(&self, at: Timestamp) -> Result<(), DiskError> {
        let last_modification =
            fs::Timespec { tv_sec: at.0.div_euclid(1_000), tv_nsec: at.0.rem_euclid(1_000) * 1_000_000 };
        let last_access = fs::Timespec { tv_sec: 0, tv_nsec: fs::UTIME_OMIT };
        let times = fs::Timestamps { last_access, last_modification };
        fs::futimens(&self.file, &times).map_err(|errno| self.failed(errno, Operation::Length))
    }

    fn held_open(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        Ok(self)
    }

    fn uncached(self: Arc<Self>) -> Result<Arc<dyn DiskFile>, DiskError> {
        match self.reopen_direct(OFlags::RDONLY) {
            Ok(direct) if direct.read_direct(&mut [0], 0) != Err(Errno::INVAL) => Ok(Arc::new(direct)),
            Ok(_) | Err(_) => Ok(self),
        }
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }
}

fn device_of(file: impl AsFd) -> Option<u64> {
    fs::fstat(file).ok().map(|stat| stat.st_dev)
}

/// Whether a symbolic link leads to a directory outside of any log directory. One inside is listed there, and must not count twice.
fn links_to_own_dir(parent: &OwnedFd, link: &str) -> bool {
    let exists = |path: String| fs::statat(parent, path, AtFlags::empty()).is_ok();
    exists(format!("{link}/.")) && !exists(format!("{link}/../{META_PROPERTIES}"))
}

fn failed(errno: Errno, operation: Operation, path: &str) -> DiskError {
    let kind = match errno {
        Errno::NOENT => DiskErrorKind::NotFound,
        Errno::EXIST | Errno::NOTEMPTY => DiskErrorKind::AlreadyExists,
        Errno::NOSPC | Errno::DQUOT => DiskErrorKind::NoSpace,
        Errno::MFILE => DiskErrorKind::Lacks(Resource::OpenFiles),
        Errno::NFILE => DiskErrorKind::Lacks(Resource::SystemOpenFiles),
        Errno::NOMEM => DiskErrorKind::Lacks(Resource::Memory),
        Errno::WOULDBLOCK | Errno::ACCESS if operation == Operation::Lock => DiskErrorKind::Locked,
        Errno::AGAIN | Errno::INTR => DiskErrorKind::Lacks(Resource::Kernel),
        other => DiskErrorKind::Io(other.raw_os_error()),
    };
    DiskError::new(kind, operation, path)
}
