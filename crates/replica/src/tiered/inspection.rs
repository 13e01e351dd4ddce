//! Looks up a batch in the leader's log, for a comparison with an object in the store.

use crate::Replica;
use base::EndOffset;
use tier::Inspection;

impl Replica {
    /// Waits for the disk.
    #[must_use]
    pub fn inspect_for_tier(&self, offset: EndOffset) -> Inspection {
        let look_up = self.inner().log.look_up(offset);
        look_up.into_iter().for_each(|look_up| self.run_look_up(look_up));
        let mut inner = self.inner();
        if inner.role.leader().is_none() {
            return Inspection::default();
        }
        let batch = inner.log.header_at(offset).ok().flatten();
        let is_empty = batch.is_some_and(|batch| batch.record_count == 0);
        Inspection {
            batch,
            is_repaired: offset < inner.log.repairs().end || (is_empty && !inner.config.cleanup.compact),
            producers: inner.log.producers().clone(),
        }
    }
}
