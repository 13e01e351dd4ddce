//! A file that holds disk space for the time when another program has filled the file system.
//!
//! It shrinks only when a write has failed for lack of space, and about as far as that write needs, so the other
//! program cannot take the rest. Records never get that far: they stop at the [reserve](crate::dir::reserve_bytes).
//!
//! A program that keeps writing takes a little at each step, and a start rewrites a file of each partition. So those files
//! leave half of it to the metadata, without which no topic can be deleted.

use super::space::held_bytes;
use crate::names::METADATA_TOPIC;
use rustix::fs::{self, AtFlags, FallocateFlags, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};
use std::os::fd::OwnedFd;

const NAME: &str = "ottla-reserve";
/// The first step of shrinking. Each further one is twice as large.
const STEP_BYTES: u64 = 16 << 10;
/// They empty the largest file. Each takes a flush, and the file may be refilled meanwhile.
const STEPS: usize = 10;

/// Grows the file to `bytes`.
pub(super) fn hold(root: &OwnedFd, bytes: u64) -> Result<(), Errno> {
    // Unlike opening it for writing, this does not wait for a frozen file system.
    if fs::statat(root, NAME, AtFlags::empty()).is_ok_and(|stat| stat.st_size.unsigned_abs() >= bytes) {
        return Ok(());
    }
    let (file, length) = open(root, OFlags::CREATE)?;
    match fs::fallocate(&file, FallocateFlags::empty(), 0, bytes) {
        Err(Errno::OPNOTSUPP) => {
            // File systems without preallocation may compress.
            let mut rng = base::Rng::new(length);
            let noise: Vec<u8> = (length..bytes).step_by(16).flat_map(|_| rng.uuid().0).collect();
            rustix::io::pwrite(&file, &noise, length).map(drop)
        }
        allocated => allocated,
    }
}

/// Makes a call for a path, and repeats it with space from the file while it fails for lack of space.
pub(super) fn with_space<T>(
    root: &OwnedFd,
    path: &str,
    mut call: impl FnMut() -> Result<T, Errno>,
) -> Result<T, Errno> {
    let mut steps = (0..STEPS).map(|step| STEP_BYTES << step);
    loop {
        match retry_on_intr(&mut call) {
            Err(Errno::NOSPC | Errno::DQUOT)
                if steps.next().is_some_and(|bytes| shrink(root, bytes, floor(root, path))) => {}
            outcome => return outcome,
        }
    }
}

/// The length below which a call for a path does not shrink the file.
fn floor(root: &OwnedFd, path: &str) -> u64 {
    if !path.contains('/') || path.starts_with(METADATA_TOPIC) {
        return 0;
    }
    fs::fstatvfs(root).map_or(0, |stats| held_bytes(stats.f_blocks.saturating_mul(stats.f_frsize)) / 2)
}

fn shrink(root: &OwnedFd, bytes: u64, floor: u64) -> bool {
    let Some((file, length)) = open(root, OFlags::empty()).ok().filter(|(_, length)| *length > floor) else {
        return false;
    };
    // A journalling file system reuses blocks only after their release is committed.
    fs::ftruncate(&file, length.saturating_sub(bytes).max(floor)).and_then(|()| fs::fsync(&file)).is_ok()
}

fn open(root: &OwnedFd, flags: OFlags) -> Result<(OwnedFd, u64), Errno> {
    let flags = flags | OFlags::WRONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let file = fs::openat(root, NAME, flags, Mode::RUSR | Mode::WUSR | Mode::RGRP)?;
    let length = fs::fstat(&file)?.st_size.unsigned_abs();
    Ok((file, length))
}
