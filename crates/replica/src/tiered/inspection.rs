//! Reads a range of the leader's log, for a comparison with an object in the store.

use super::upload::READ_BYTES;
use crate::Replica;
use base::EndOffset;
use std::ops::Range;
use tier::Inspection;
use wire::record::{BatchHeader, parse_batches};

impl Replica {
    /// Waits for the disk.
    #[must_use]
    pub fn inspect_for_tier(&self, offsets: &Range<EndOffset>) -> Inspection {
        let (mut bytes, mut has_empty) = (0, false);
        let checked = self.check_batches(offsets, |header, size| {
            (bytes, has_empty) = (bytes + size, has_empty || header.record_count == 0);
        });
        let mut inner = self.inner();
        if inner.role.leader().is_none() {
            return Inspection::default();
        }
        Inspection {
            is_of_leader: true,
            batch: inner.log.header_at(EndOffset(offsets.end.0 - 1)).ok().flatten(),
            intact_bytes: checked.map(|()| bytes),
            is_repaired: offsets.start < inner.log.repairs().end
                || (has_empty && !inner.config.cleanup.compact),
            producers: inner.log.producers().clone(),
        }
    }

    /// Visits each batch with its size. `None` if one is corrupt, or the log lacks a part of the range.
    fn check_batches(
        &self,
        offsets: &Range<EndOffset>,
        mut visit: impl FnMut(&BatchHeader, u64),
    ) -> Option<()> {
        let (mut next, mut content) = (offsets.start, Vec::new());
        while next < offsets.end {
            let inner = self.inner();
            let (from, log_end) = (next.max(inner.log_start().offset()), inner.log.end());
            drop(inner);
            let (slice, _) = self.committed_slice(from..log_end, READ_BYTES).ok()??;
            content.resize(usize::try_from(slice.length).ok()?, 0);
            let read = slice.file.read_at(&mut content, slice.position).ok()?;
            for batch in parse_batches(&content[..read]).map_while(Result::ok) {
                if next < offsets.end {
                    batch.check_crc().ok()?;
                    visit(batch.header(), batch.bytes().len() as u64);
                    next = batch.header().end_offset();
                }
            }
            if next <= from {
                return None;
            }
        }
        Some(())
    }
}
