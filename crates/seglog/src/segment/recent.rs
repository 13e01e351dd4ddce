//! The positions of the last batches of the active segment, so that readers at the end of the log need no index and no
//! check.

use super::BatchLocation;
use crate::scan::LocatedBatch;
use base::{Instant, Span, planted};
use std::collections::VecDeque;

const BATCHES_MAX: usize = 32;
/// A read of an older batch checks it in the file (B44).
const TRUSTED_FOR: Span = Span::from_secs(1);
/// The trust in a busy log expires in steps of this length.
const STRETCH: Span = Span::from_millis(125);

#[derive(Debug, Default)]
pub(crate) struct Recent {
    batches: VecDeque<Entry>,
    /// The position and the time of the first batch of each stretch. All that was appended since the first one is trusted.
    stretches: VecDeque<(u64, Instant)>,
}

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
        if self.stretches.back().is_none_or(|(_, began)| now >= *began + STRETCH) {
            self.expire_stretches(now);
            self.stretches.push_back((*position, now));
        }
        if self.batches.len() == BATCHES_MAX {
            self.batches.pop_front();
        }
        self.batches.push_back(Entry {
            base_offset: header.base_offset,
            last_offset_delta: header.last_offset_delta,
            batch_length: header.batch_length,
            position: *position,
            appended_at: now,
        });
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        while self.batches.pop_front_if(|it| has_expired(it.appended_at, now)).is_some() {}
        self.expire_stretches(now);
    }

    fn expire_stretches(&mut self, now: Instant) {
        while self.stretches.pop_front_if(|(_, began)| has_expired(*began, now)).is_some() {}
    }

    /// Whether the batches from a position on were just appended.
    pub(crate) fn is_trusted(&self, position: u64) -> bool {
        self.stretches.front().is_some_and(|(first, _)| *first <= position)
    }

    /// Also frees the memory.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Whether [`Recent::find`] can answer for this offset.
    pub(super) fn covers(&self, target: i64) -> bool {
        self.batches.front().is_some_and(|first| first.base_offset <= target)
    }

    /// The first batch that ends at or after `target`.
    pub(super) fn find(&self, target: i64) -> Option<BatchLocation> {
        let entry = self.batches.get(self.batches.partition_point(|it| it.last_offset() < target))?;
        Some(BatchLocation {
            base_offset: entry.base_offset,
            position: entry.position,
            bytes: wire::record::LENGTH_PREFIX_BYTES as u64 + u64::from(entry.batch_length.unsigned_abs()),
            header: None,
            follows_gap: false,
        })
    }
}

fn has_expired(appended_at: Instant, now: Instant) -> bool {
    now > appended_at + TRUSTED_FOR && !planted!(B44)
}
