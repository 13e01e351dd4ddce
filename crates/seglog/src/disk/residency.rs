//! Finds out whether a range of a file is in the page cache, without waiting for the device.
//!
//! A read with `RWF_NOWAIT` is the cheapest probe. Some file systems refuse that flag, among them overlayfs, and get `mincore`
//! instead. A range that neither can probe counts as cold, so that a disk task reads it.

use rustix::io::{Errno, ReadWriteFlags, preadv2};
use std::io::IoSliceMut;
use std::os::fd::{AsRawFd, BorrowedFd};

/// The kernel reads ahead, and forgets, in pieces of about this size.
const PROBE_BYTES: usize = 128 << 10;
/// The smallest unit of the page cache.
const PAGE_BYTES: u64 = 4096;

pub(super) fn is_cached(file: BorrowedFd<'_>, at: u64, length: u64) -> bool {
    let Some(last) = length.checked_sub(1).map(|last| at + last) else { return true };
    let last_page = last - last % PAGE_BYTES;
    for position in (at..last_page).step_by(PROBE_BYTES).chain([last]) {
        match preadv2(file, &mut [IoSliceMut::new(&mut [0])], position, ReadWriteFlags::NOWAIT) {
            Ok(_) => {}
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => return is_resident(file, at, length) == Some(true),
            Err(_) => return false,
        }
    }
    true
}

/// `None` if the file cannot be mapped.
#[expect(unsafe_code, reason = "mincore has no safe wrapper")]
fn is_resident(file: BorrowedFd<'_>, at: u64, length: u64) -> Option<bool> {
    // SAFETY: sysconf takes no pointers.
    let page = u64::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).ok()?;
    let start = at - at.checked_rem(page)?;
    let (offset, bytes) = (libc::off_t::try_from(start).ok()?, at + length - start);
    let mut pages = vec![0_u8; usize::try_from(bytes.div_ceil(page)).ok()?];
    let bytes = usize::try_from(bytes).ok()?;
    // SAFETY: the mapping is new, is never accessed, and is removed here. `pages` has a byte for each of its pages.
    let status = unsafe {
        let mapping = libc::mmap(
            std::ptr::null_mut(),
            bytes,
            libc::PROT_READ,
            libc::MAP_SHARED,
            file.as_raw_fd(),
            offset,
        );
        if mapping == libc::MAP_FAILED {
            return None;
        }
        let status = libc::mincore(mapping, bytes, pages.as_mut_ptr());
        libc::munmap(mapping, bytes);
        status
    };
    (status == 0).then(|| pages.iter().all(|page| page & 1 == 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{MemfdFlags, ftruncate, memfd_create};
    use std::os::fd::AsFd;

    /// The holes of a file in memory are pages that the cache lacks.
    #[test]
    fn without_nowait_reads_only_resident_pages_count_as_cached() {
        let file = memfd_create("segment", MemfdFlags::CLOEXEC).unwrap();
        ftruncate(&file, 16 << 20).unwrap();
        rustix::io::pwrite(&file, &[1; 10_000], 0).unwrap();
        assert_eq!(is_resident(file.as_fd(), 5_000, 5_000), Some(true));
        assert_eq!(is_resident(file.as_fd(), 5_000, 8 << 20), Some(false));
        assert!(is_cached(file.as_fd(), 5_000, 5_000));
    }

    #[test]
    fn a_file_that_cannot_be_probed_counts_as_cold() {
        let file = std::fs::File::open("/proc/self/status").unwrap();
        assert!(!is_cached(file.as_fd(), 0, 10));
    }
}
