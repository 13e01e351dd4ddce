//! The part of the system's allocator that Rust's standard library does not reach.

/// Fixes the thresholds that glibc would adapt, so that a quiet node can shrink its arenas. They stay as they are
/// if it cannot, or if the environment sets one. No other thread may exist yet.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no safe wrapper has mallopt")]
pub(crate) fn configure() {
    /// The highest value that glibc accepts. Smaller blocks come from the arenas.
    const MMAP_THRESHOLD_BYTES: i32 = 32 << 20;
    const _: () = assert!(server::TRIM_THRESHOLD_BYTES < MMAP_THRESHOLD_BYTES);

    let is_set = |name| std::env::var_os(name).is_some();
    let tunables = std::env::var_os("GLIBC_TUNABLES").unwrap_or_default();
    let is_tuned = |name| tunables.to_string_lossy().contains(name);
    if !server::can_shrink_arenas()
        || is_set("MALLOC_TRIM_THRESHOLD_")
        || is_set("MALLOC_MMAP_THRESHOLD_")
        || is_tuned("glibc.malloc.trim_threshold=")
        || is_tuned("glibc.malloc.mmap_threshold=")
    {
        return;
    }
    // SAFETY: no other thread allocates, and no allocated memory changes.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
        libc::mallopt(libc::M_TRIM_THRESHOLD, server::TRIM_THRESHOLD_BYTES);
    }
}

/// Returns the free pages of the heap to the system.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no safe wrapper has malloc_trim")]
pub(crate) fn trim() {
    // SAFETY: any thread may call it at any time, and it changes no allocated memory.
    unsafe { libc::malloc_trim(0) };
}

/// Only glibc has these thresholds.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn configure() {}

/// Only glibc has to be asked.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn trim() {}

#[cfg(target_env = "gnu")]
#[cfg(test)]
mod tests {
    use crate::commands::serve::LogForm;
    use std::process::Command;

    const NAME: &str = "allocator::tests::a_node_keeps_a_freed_block_unless_the_environment_has_thresholds";
    const VARIABLES: [&str; 3] = ["MALLOC_TRIM_THRESHOLD_", "MALLOC_MMAP_THRESHOLD_", "GLIBC_TUNABLES"];
    /// Above glibc's own thresholds, and below those of a node.
    const BLOCK_KIB: usize = 16 << 10;

    fn anonymous_kib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        status.split("RssAnon:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap()
    }

    fn keeps_a_freed_block() -> bool {
        let before = anonymous_kib();
        drop(std::hint::black_box(vec![1_u8; BLOCK_KIB << 10]));
        anonymous_kib() > before + BLOCK_KIB / 2
    }

    /// Runs itself in a process of its own for each case, because the thresholds cannot be reset.
    #[test]
    fn a_node_keeps_a_freed_block_unless_the_environment_has_thresholds() {
        if let Some(keeps) = std::env::var_os("OTTLA_TEST_KEEPS") {
            let served = crate::serve(LogForm::Text, "info".parse().unwrap(), |_| {
                assert_eq!(keeps_a_freed_block(), keeps == "true");
                Ok(())
            });
            return assert!(served.is_ok());
        }
        for (variable, keeps) in [
            (None, true),
            (Some(("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0")), true),
            (Some(("MALLOC_TRIM_THRESHOLD_", "131072")), false),
            (Some(("MALLOC_MMAP_THRESHOLD_", "131072")), false),
            (Some(("GLIBC_TUNABLES", "glibc.malloc.trim_threshold=131072")), false),
            (
                Some(("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0:glibc.malloc.mmap_threshold=131072")),
                false,
            ),
        ] {
            let mut alone = Command::new(std::env::current_exe().unwrap());
            alone.args(["--exact", NAME, "--test-threads=1"]);
            for name in VARIABLES {
                alone.env_remove(name);
            }
            alone.envs(variable).env("OTTLA_TEST_KEEPS", keeps.to_string());
            let printed = String::from_utf8(alone.output().unwrap().stdout).unwrap();
            assert!(printed.contains("ok. 1 passed"), "{variable:?}: {printed}");
        }
    }
}
