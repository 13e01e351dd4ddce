//! The downloads that have failed. One of records stays reported until a retry succeeds, or until no record
//! depends on its object any more: a reader that gives up does not make them readable.

use crate::format::names::TierPartition;
use crate::store::failure::Failure;
use base::{EndOffset, Instant, Span};
use cluster::tier::{ObjectName, TierPoint};
use std::collections::BTreeMap;
use std::ops::Range;

const REPORTED_MAX: usize = 256;
/// How long the store's error for a manifest stays reported. The leader's sweep retries that.
const REPORTED_FOR: Span = Span::from_secs(60);
const RETRY_ERROR_AFTER: Span = Span::from_secs(2);
const RETRY_LOSS_AFTER: Span = Span::from_secs(30);

/// An object, and the position of one of its blocks.
pub(crate) type Key = (TierPartition, ObjectName, Option<u64>);

#[derive(Debug)]
pub(crate) struct FailedRead {
    pub(crate) failure: Failure,
    /// `None` for a manifest.
    pub(crate) offsets: Option<Range<EndOffset>>,
    pub(crate) at: Instant,
}

#[derive(Debug)]
pub(crate) struct FailedReads(pub(crate) BTreeMap<Key, FailedRead>);

impl FailedReads {
    pub(crate) fn failed(&mut self, key: Key, mut read: FailedRead) {
        let known = self.0.remove(&key).map(|known| known.failure);
        if !read.failure.is_loss() {
            // An outage does not refute a loss, and needs only one retry per partition.
            read.failure = known.filter(Failure::is_loss).unwrap_or(read.failure);
            self.0.retain(|other, it| other.0 != key.0 || it.failure.is_loss() || read.offsets.is_none());
        }
        if self.0.len() >= REPORTED_MAX {
            self.0.pop_last();
        }
        self.0.insert(key, read);
    }

    pub(crate) fn succeeded(&mut self, key: Key) {
        self.0.remove(&key);
        self.end_outage();
    }

    pub(crate) fn end_outage(&mut self) {
        self.0.retain(|_, read| read.failure.is_loss() || read.offsets.is_some());
    }

    /// Forgets those that no longer matter.
    pub(crate) fn expire(&mut self, now: Instant, point_of: impl Fn(TierPartition) -> Option<TierPoint>) {
        self.0.retain(|(place, name, _), read| {
            point_of(*place).filter(TierPoint::has_records).is_some_and(|point| match &read.offsets {
                Some(offsets) => offsets.end > point.start && offsets.start < point.end,
                None if read.failure.is_loss() => {
                    point.manifest.is_some_and(|manifest| manifest.name == *name)
                }
                None => now.since(read.at) < REPORTED_FOR,
            })
        });
    }

    /// Those to retry, each with its first offset.
    pub(crate) fn due(&self, now: Instant) -> Vec<(Key, EndOffset)> {
        let due = |(key, read): (&Key, &FailedRead)| {
            let pause = if read.failure.is_loss() { RETRY_LOSS_AFTER } else { RETRY_ERROR_AFTER };
            (now.since(read.at) >= pause).then_some((*key, read.offsets.as_ref()?.start))
        };
        self.0.iter().filter_map(due).collect()
    }
}
