//! Shrinks the arenas in which glibc keeps the memory of threads.
//!
//! `malloc_trim` leaves out the free end of these arenas. Only `free` returns it, and only if it exceeds the trim threshold. A low
//! threshold would make a busy node fault the same pages in again and again. So the threshold is high, and a quiet node frees a block of
//! that size in each arena. The block is never written, so it never becomes resident.

use rustix::process::{Resource, getrlimit};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The trim threshold that the process has to set. The threshold for `mmap` has to be higher.
pub const TRIM_THRESHOLD_BYTES: i32 = 30 << 20;
/// Too large for the cache of a thread, which has blocks of any arena.
const ANCHOR_BYTES: usize = 2 << 10;

/// A block of each thread. It stays in that thread's arena when another thread resizes it.
static ANCHORS: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// Adds the arena of the calling thread to those that are shrunk.
pub(crate) fn register_thread() {
    anchors().push(Vec::with_capacity(ANCHOR_BYTES));
}

/// False under a limit on data or address space. The block counts against both, and glibc leaves its pages writable, so
/// they would stay charged to the former.
#[must_use]
pub fn can_shrink_arenas() -> bool {
    [Resource::Data, Resource::As].into_iter().all(|resource| getrlimit(resource).current.is_none())
}

/// Returns the free end of each registered arena to the system.
pub(crate) fn shrink() {
    if !can_shrink_arenas() {
        return;
    }
    for anchor in anchors().iter_mut() {
        if anchor.try_reserve_exact(ANCHOR_BYTES + TRIM_THRESHOLD_BYTES as usize).is_ok() {
            anchor.shrink_to(ANCHOR_BYTES);
        }
    }
}

fn anchors() -> MutexGuard<'static, Vec<Vec<u8>>> {
    ANCHORS.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
#[cfg(target_env = "gnu")]
mod tests {
    use super::*;
    use rustix::process::{Rlimit, setrlimit};
    use std::process::Command;

    const FREED_KIB: usize = 16 << 10;

    fn kib(field: &str) -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        line.split_whitespace().next().unwrap().parse().unwrap()
    }

    /// Runs the calling test in a process of its own, which has the thresholds of a node.
    fn alone(test: impl FnOnce()) {
        let threshold = TRIM_THRESHOLD_BYTES.to_string();
        if std::env::var_os("MALLOC_TRIM_THRESHOLD_").is_some_and(|set| set == *threshold) {
            return test();
        }
        let mut alone = Command::new(std::env::current_exe().unwrap());
        alone.args(["--exact", std::thread::current().name().unwrap()]);
        alone.env("MALLOC_TRIM_THRESHOLD_", threshold).env("MALLOC_MMAP_THRESHOLD_", "33554432");
        let output = alone.output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(printed.contains("ok. 1 passed"), "{printed}");
    }

    fn in_another_thread(work: fn()) {
        crate::process::thread::start("busy", tokio::sync::mpsc::unbounded_channel().0, work)
            .unwrap()
            .join()
            .unwrap();
    }

    #[test]
    fn what_another_thread_has_freed_returns_to_the_system() {
        alone(|| {
            in_another_thread(|| drop(std::hint::black_box(vec![1_u8; FREED_KIB << 10])));
            let before = kib("RssAnon:");
            shrink();
            let after = kib("RssAnon:");
            assert!(after + FREED_KIB * 3 / 4 < before, "{before} KiB, then {after} KiB");
        });
    }

    #[test]
    fn a_limit_on_data_or_address_space_is_not_used_up() {
        alone(|| {
            in_another_thread(|| ());
            for resource in [Resource::Data, Resource::As] {
                let (unlimited, before) = (getrlimit(resource), kib("VmData:"));
                setrlimit(resource, Rlimit { current: Some(4 << 30), ..unlimited }).unwrap();
                shrink();
                let after = kib("VmData:");
                assert!(after < before + 1024, "{resource:?}: {before} KiB, then {after} KiB");
                setrlimit(resource, unlimited).unwrap();
            }
        });
    }
}
