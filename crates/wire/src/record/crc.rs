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

/// The CRC of two messages one after the other, from their CRCs and the length of the second. It takes as long as the
/// CRC of several hundred KiB.
#[must_use]
pub fn crc32c_combine(first: u32, second: u32, second_bytes: u64) -> u32 {
    second ^ low_32(crc_fast::checksum_combine(CrcAlgorithm::Crc32Iscsi, u64::from(first), 0, second_bytes))
}

#[expect(clippy::cast_possible_truncation, reason = "a 32-bit CRC is handed out in 64 bits")]
const fn low_32(word: u64) -> u32 {
    word as u32
}
