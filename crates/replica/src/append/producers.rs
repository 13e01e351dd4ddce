//! The replica's part in the node's limit of producer ids.

use crate::{Inner, Replica};
use base::{Now, ProducerId, Span};

impl Replica {
    /// Whether the partition tracks a producer's sequence numbers.
    #[must_use]
    pub fn has_producer(&self, id: ProducerId) -> bool {
        self.inner().log.producers().get(id).is_some()
    }

    /// If the partition has at least `count_min` producers, forgets those that have been idle for `idle` and have
    /// no open transaction. Returns their number.
    pub fn evict_producers(&self, now: Now, idle: Span, count_min: usize) -> usize {
        let mut inner = self.inner();
        let before = inner.log.producers().len();
        if before >= count_min {
            inner.log.evict_producers(now, idle);
        }
        inner.count_producers();
        before - inner.log.producers().len()
    }
}

impl Inner {
    pub(crate) fn count_producers(&mut self) {
        self.producers.set(self.log.producers().len());
    }
}
