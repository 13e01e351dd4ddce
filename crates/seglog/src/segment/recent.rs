//! The positions of the last batches of the active segment, so that readers at the end of the log need no index.

use super::BatchLocation;
use crate::scan::LocatedBatch;
use base::{Instant, Span, planted};
use std::collections::VecDeque;

const BATCHES_MAX: usize = 32;
/// A read of an older batch checks its header in the file (B44).
const TRUSTED_FOR: Span = Span::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Recent(VecDeque<Entry>);

#[derive(Debug)]
struct Entry {
    base_offset: i64,
    last_offset_delta: i32,
    batch_length: i32,
    position: u64,
    appended_at: Instant,
}

impl Entry {
    fn last_offset(&self) -> i64 {
        self.base_offset + i64::from(self.last_offset_delta)
    }
}

impl Recent {
    /// Adds a batch that was just appended.
    pub(crate) fn note(&mut self, LocatedBatch { header, position }: &LocatedBatch, now: Instant) {
        if self.0.len() == BATCHES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Entry {
            base_offset: header.base_offset,
            last_offset_delta: header.last_offset_delta,
            batch_length: header.batch_length,
            position: *position,
            appended_at: now,
        });
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        while self.0.pop_front_if(|it| now > it.appended_at + TRUSTED_FOR && !planted!(B44)).is_some() {}
    }

    /// Also frees the memory.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Whether [`Recent::find`] can answer for this offset.
    pub(super) fn covers(&self, target: i64) -> bool {
        self.0.front().is_some_and(|first| first.base_offset <= target)
    }

    /// The first batch that ends at or after `target`.
    pub(super) fn find(&self, target: i64) -> Option<BatchLocation> {
        let entry = self.0.get(self.0.partition_point(|it| it.last_offset() < target))?;
        Some(BatchLocation {
            base_offset: entry.base_offset,
            position: entry.position,
            bytes: wire::record::LENGTH_PREFIX_BYTES as u64 + u64::from(entry.batch_length.unsigned_abs()),
            header: None,
            follows_gap: false,
        })
    }
}
