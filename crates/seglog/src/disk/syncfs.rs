//! Decides where syncfs(2) can replace an fdatasync(2) of each file (`docs/internals/design/storage.md`).

use rustix::fs;
use std::os::fd::OwnedFd;

/// The magic numbers of ext4, XFS, Btrfs and tmpfs (statfs(2)). Among the others, overlayfs hides the write errors of its upper
/// file system, and FUSE does not pass the call to its daemon.
const FILE_SYSTEMS: [i128; 4] = [0xEF53, 0x5846_5342, 0x9123_683E, 0x0102_1994];
/// Earlier kernels discard the result of the file system's own part of the call.
const KERNEL_MIN: (u32, u32) = (5, 17);

/// False if the file system of `dir` or the kernel is unsuitable or unknown.
pub(super) fn is_reliable_at(dir: &OwnedFd) -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    fs::fstatfs(dir).is_ok_and(|stat| is_reliable(stat.f_type.into(), &release))
}

fn is_reliable(file_system: i128, release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse().ok());
    let version: Option<(u32, u32)> = numbers.next().zip(numbers.next());
    FILE_SYSTEMS.contains(&file_system) && version.is_some_and(|version| version >= KERNEL_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_file_systems_on_recent_kernels_qualify() {
        let (ext4, overlayfs, fuse) = (0xEF53, 0x794C_7630, 0x6573_5546);
        for release in ["5.17.0\n", "6.1.0-18-amd64", "7.0-rc1", "10.2"] {
            assert!(is_reliable(ext4, release), "{release}");
            assert!(!is_reliable(overlayfs, release) && !is_reliable(fuse, release));
        }
        for release in ["5.16.20", "5.8.0", "5.14.0-427.el9.x86_64", "4.19.300", "6", ""] {
            assert!(!is_reliable(ext4, release), "{release}");
        }
    }
}
