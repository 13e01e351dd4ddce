//! The part of the system's allocator that Rust's standard library does not reach.

/// Fixes the thresholds that glibc would adapt, so that a quiet node can shrink its arenas. Settings in the
/// environment take precedence. No other thread may exist yet.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no safe wrapper has mallopt")]
pub(crate) fn configure() {
    /// The highest value that glibc accepts. Smaller blocks come from the arenas.
    const MMAP_THRESHOLD_BYTES: i32 = 32 << 20;
    const _: () = assert!(server::TRIM_THRESHOLD_BYTES < MMAP_THRESHOLD_BYTES);

    let is_set = |name| std::env::var_os(name).is_some();
    let tunables = std::env::var_os("GLIBC_TUNABLES").unwrap_or_default();
    if is_set("MALLOC_TRIM_THRESHOLD_")
        || is_set("MALLOC_MMAP_THRESHOLD_")
        || tunables.to_string_lossy().contains("glibc.malloc.")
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
