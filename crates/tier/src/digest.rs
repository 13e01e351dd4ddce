//! A checksum of the batches in a range of offsets, which does not depend on how they are divided among objects.

use base::{EndOffset, Rng};
use std::ops::Range;
use wire::record::{BatchHeader, parse_batches};

/// The digests of adjacent ranges add up to that of the whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    checksum: u64,
    /// The offsets in batches that have not been compacted.
    original_offsets: i64,
}

impl Digest {
    /// Also returns the last batch, which may be outside the range.
    pub(crate) fn of(batches: &[u8], offsets: &Range<EndOffset>) -> Option<(Self, BatchHeader)> {
        let (mut digest, mut last) = (Self::default(), None);
        for batch in parse_batches(batches).map_while(Result::ok) {
            let header = last.insert(*batch.header());
            let overlap = header.end_offset().min(offsets.end).0 - header.base_offset.max(offsets.start.0);
            if overlap > 0 && header.record_count > 0 {
                let identity = header.base_offset.cast_unsigned() ^ (u64::from(header.crc) << u32::BITS);
                let original_offsets = if header.is_compacted() { 0 } else { overlap };
                digest.add(Self { checksum: Rng::new(identity).next_u64(), original_offsets });
            }
        }
        Some((digest, last?))
    }

    pub(crate) const fn add(&mut self, other: Self) {
        self.checksum = self.checksum.wrapping_add(other.checksum);
        self.original_offsets += other.original_offsets;
    }

    /// Whether compaction or a repair has changed its range.
    pub(crate) const fn is_sparse(self, offsets: &Range<EndOffset>) -> bool {
        self.original_offsets < offsets.end.0 - offsets.start.0
    }
}
