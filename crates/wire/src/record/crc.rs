//! CRC-32C (Castagnoli), in hardware.
//!
//! `crc-fast` was taken over `crc32c`: 14 GB/s against 10 at 64 bytes, 71 against 23 at 1 KiB, 105 against 23
//! at 16 KiB (Xeon with AVX-512, one core, November 2026).

use crc_fast::{CrcAlgorithm, Digest};

/// The CRC-32C of `bytes`.
#[inline]
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// A CRC-32C of bytes that come in pieces.
#[derive(Clone, Debug)]
pub struct Crc32c(Digest);

impl Crc32c {
    /// Of nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self(Digest::new(CrcAlgorithm::Crc32Iscsi))
    }

    /// Adds the next piece.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The CRC of all pieces so far.
    #[must_use]
    pub fn finish(&self) -> u32 {
        low_32(self.0.finalize())
    }
}

impl Default for Crc32c {
    fn default() -> Self {
        Self::new()
    }
}

/// The CRC of a message whose beginning changed from `old` to `new`, which are of equal length, and whose
/// remaining `suffix_bytes` are as before. A CRC is linear, so the rest need not be read again.
#[must_use]
pub fn crc32c_after_prefix_change(crc: u32, old: &[u8], new: &[u8], suffix_bytes: u64) -> u32 {
    debug_assert_eq!(old.len(), new.len(), "a prefix is replaced by one of the same length");
    let difference = crc32c(old) ^ crc32c(new);
    crc32c_combine(difference, crc, suffix_bytes)
}

/// The CRC of two messages one after the other, from their CRCs and the length of the second.
#[must_use]
pub fn crc32c_combine(first: u32, second: u32, second_bytes: u64) -> u32 {
    second ^ low_32(crc_fast::checksum_combine(CrcAlgorithm::Crc32Iscsi, u64::from(first), 0, second_bytes))
}

#[expect(clippy::cast_possible_truncation, reason = "a 32-bit CRC is handed out in 64 bits")]
const fn low_32(word: u64) -> u32 {
    word as u32
}
