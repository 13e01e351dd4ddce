//! Confirms the base offsets and leader epochs of batches that are read, which no CRC covers.
//!
//! A raised offset looks like a gap from compaction, and a raised epoch like an election, until the next batch contradicts it. So
//! a batch after either counts only together with its successor. Otherwise it is left to the next read, whose first batch the
//! log checks.

use super::{BatchError, BatchHeader, parse_batches};
use base::{EndOffset, planted};

/// The front of a read that may be used, and the overlap that ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SoundOffsets {
    /// Its length. That includes the bytes after the last whole batch, if no batch is left out.
    pub length: usize,
    /// Two batches have the same offsets.
    pub overlap: Option<BatchError>,
    /// Its last whole batch.
    pub(super) last: Option<BatchHeader>,
}

impl SoundOffsets {
    /// Walks the headers of a read from an offset.
    #[must_use]
    pub fn of(bytes: &[u8], from: EndOffset) -> Self {
        let mut sound = Self { length: bytes.len(), overlap: None, last: None };
        let (mut previous, mut position) = (None::<BatchHeader>, 0);
        let (mut follows_gap, mut has_new_epoch) = (false, false);
        for batch in parse_batches(bytes).map_while(Result::ok) {
            let header = *batch.header();
            let (expected, found) = (previous.map_or(from, |it| it.end_offset()).0, header.base_offset);
            if position > 0 && found < expected {
                let overlap = Some(BatchError::OffsetsNotIncreasing { expected, found });
                return if follows_gap {
                    Self { overlap, ..sound }
                } else {
                    Self { length: position, overlap, last: previous }
                };
            }
            let epoch = header.partition_leader_epoch;
            let earlier = previous.filter(|_| !planted!(B43)).map_or(epoch, |it| it.partition_leader_epoch);
            if epoch < earlier {
                return if has_new_epoch {
                    sound
                } else {
                    Self { length: position, last: previous, ..sound }
                };
            }
            (follows_gap, has_new_epoch) = (found > expected, epoch > earlier);
            (sound.length, sound.last) =
                if follows_gap || has_new_epoch { (position, previous) } else { (bytes.len(), Some(header)) };
            (previous, position) = (Some(header), position + batch.bytes().len());
        }
        sound
    }
}
