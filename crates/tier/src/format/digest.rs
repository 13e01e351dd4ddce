//! A checksum of the batches in a range of offsets, which does not depend on how they are divided among objects.

use base::{EndOffset, Rng};
use std::ops::Range;
use wire::record::parse_batches;

/// The digests of adjacent ranges add up to the digest of the whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest(u64);

impl Digest {
    pub(crate) fn of(batches: &[u8], offsets: &Range<EndOffset>) -> Self {
        let mut digest = Self::default();
        for header in parse_batches(batches).map_while(Result::ok).map(|batch| *batch.header()) {
            if header.end_offset() > offsets.start
                && header.base_offset < offsets.end.0
                && header.record_count > 0
            {
                let identity = header.base_offset.cast_unsigned() ^ (u64::from(header.crc) << u32::BITS);
                digest.add(Self(Rng::new(identity).next_u64()));
            }
        }
        digest
    }

    pub(crate) const fn add(&mut self, other: Self) {
        self.0 = self.0.wrapping_add(other.0);
    }
}
