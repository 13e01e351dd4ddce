//! How much of a file system is kept free for the time when it is full.

/// The reserve is this part of the file system, up to a maximum.
const SHARE: u64 = 20;
const BYTES_MAX: u64 = 256 << 20;
/// Beside the reserve, a file holds a quarter of its size, up to this.
const HELD_BYTES_MAX: u64 = 8 << 20;

/// The bytes that records leave free on a file system of this size.
#[must_use]
pub fn reserve_bytes(total: u64) -> u64 {
    (total / SHARE).min(BYTES_MAX)
}

/// The bytes that a file holds against other programs on a file system of this size.
pub(crate) fn held_bytes(total: u64) -> u64 {
    (reserve_bytes(total) / 4).min(HELD_BYTES_MAX)
}
