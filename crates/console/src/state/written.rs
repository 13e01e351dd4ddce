//! When the record at an offset was written, by the timestamp of its batch. Groups that are behind are behind by this time.

use base::TopicId;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

/// A record: topic, partition, offset.
pub(crate) type Position = (TopicId, i32, i64);

/// How many times are kept. They never change.
const KEPT_MAX: usize = 20_000;
/// Times that were found.
#[derive(Debug, Default)]
pub(crate) struct WrittenAt(Mutex<HashMap<Position, i64>>);

impl WrittenAt {
    pub(crate) fn count(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    pub(crate) fn get(&self, position: &Position) -> Option<i64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(position).copied()
    }

    pub(crate) fn add(&self, position: Position, time: i64) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() >= KEPT_MAX {
            kept.clear();
        }
        kept.insert(position, time);
    }
}
