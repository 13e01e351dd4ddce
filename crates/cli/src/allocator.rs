//! The part of the system's allocator that Rust's standard library does not reach.

/// Returns the free pages of the heap to the system.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "no safe wrapper has malloc_trim")]
pub(crate) fn trim() {
    // SAFETY: any thread may call it at any time, and it changes no allocated memory.
    unsafe { libc::malloc_trim(0) };
}

/// Only glibc has to be asked.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn trim() {}
