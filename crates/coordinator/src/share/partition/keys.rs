//! The unfinished records of each key, for `ottla.share.ordering=key`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;

/// A queue of offsets for each hash of a key. Keys with the same hash only wait for each other.
#[derive(Debug, Default)]
pub(super) struct KeyQueues {
    queues: BTreeSet<(u64, i64)>,
    key_of: BTreeMap<i64, u64>,
    /// The keys of the records before this offset are known.
    pub(super) end: i64,
}

impl KeyQueues {
    pub(super) fn add(&mut self, offset: i64, key: u64) {
        self.queues.insert((key, offset));
        self.key_of.insert(offset, key);
    }

    pub(super) fn has_any(&self, range: Range<i64>) -> bool {
        self.key_of.range(range).next().is_some()
    }

    /// The records in a range that have to wait for an earlier one.
    pub(super) fn blocked(&self, range: Range<i64>) -> Vec<i64> {
        let blocked = self.key_of.range(range).filter(|(offset, key)| self.first(**key) != Some(**offset));
        blocked.map(|(offset, _)| *offset).collect()
    }

    /// Removes records, and returns those that are now the first of their keys.
    pub(super) fn remove(&mut self, range: Range<i64>) -> Vec<i64> {
        let removed: Vec<_> = self.key_of.extract_if(range, |_, _| true).collect();
        for (offset, key) in &removed {
            self.queues.remove(&(*key, *offset));
        }
        removed.into_iter().filter_map(|(_, key)| self.first(key)).collect()
    }

    fn first(&self, key: u64) -> Option<i64> {
        self.queues.range((key, i64::MIN)..=(key, i64::MAX)).next().map(|(_, offset)| *offset)
    }
}
