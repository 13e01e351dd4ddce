//! Writes the lost markers of uploaded transactions (rule T22). Consumers get their outcome from the tier, but mirrors, backups
//! and imports read the markers, and would take that of the producer's next transaction.

use crate::{Acks, Appended, Inner, ProduceError, Replica, Waiter};
use base::{EndOffset, Now, ProducerEpoch, ProducerId, planted};
use cluster::config::Mirroring;
use seglog::Origin;
use seglog::producer::ProducerState;
use tier::Outcome;
use wire::ErrorCode;
use wire::record::{CheckedBatches, EndTxn, EndTxnMarker};

impl Replica {
    /// Ends the transactions that are open at `tier_end`, unless the log has their markers. `None` if nothing was written.
    ///
    /// # Errors
    /// When the replica cannot append.
    pub fn settle(
        &self,
        tier_end: EndOffset,
        outcomes: &[Outcome],
        now: Now,
    ) -> Result<Option<Appended>, ProduceError> {
        let mut inner = self.inner();
        if !inner.must_settle() || inner.tier_end() != tier_end {
            return Ok(None);
        }
        let (producers, mut batches) = (inner.log.producers(), Vec::new());
        for (id, epoch, end) in inner.lost_markers(outcomes) {
            let known = producers.get(id);
            let marker =
                EndTxnMarker { end, coordinator_epoch: known.map_or(0, |it| it.coordinator_epoch.max(0)) };
            batches.extend(marker.batch(id.0, known.map_or(epoch, |it| it.epoch.max(epoch)).0, now.wall));
        }
        let nobody = Waiter { recipient: 0, ticket: 0, part: 0 };
        let appended = (!batches.is_empty())
            .then(|| {
                inner.append(
                    &CheckedBatches::from_broker(&batches)?,
                    Origin::Broker,
                    Acks::Leader,
                    now,
                    nobody,
                )
            })
            .transpose()?;
        let end = inner.log.end();
        inner.tier.iter_mut().for_each(|tier| tier.duty.settled_at = Some(end));
        Ok(appended)
    }
}

impl Inner {
    /// Whether the leader may lack such a marker. A mirror topic gets it from its source again.
    pub(super) fn must_settle(&self) -> bool {
        let Some(tier) = self.tier.as_ref().filter(|tier| tier.duty.settled_at.is_none()) else {
            return false;
        };
        let Some(point) = tier.state.point.filter(|point| point.has_records()) else { return false };
        let is_open =
            self.log.producers().oldest_open_transaction().is_some_and(|open| open.first.0 < point.end.0);
        (is_open || self.log.repairs().end > point.end)
            && self.role.leader().is_some()
            && self.config.mirroring != Mirroring::Copies
            && !planted!(T22)
    }

    /// Refuses the records and markers of transactions until the lost markers are written.
    pub(crate) fn check_settled(&self) -> Result<(), ProduceError> {
        if !self.must_settle() {
            return Ok(());
        }
        let text = "The leader is reading the outcomes of earlier transactions from the object store.";
        Err(ProduceError::new(ErrorCode::KafkaStorageError, text))
    }

    fn lost_markers(&self, outcomes: &[Outcome]) -> Vec<(ProducerId, ProducerEpoch, EndTxn)> {
        let (producers, repairs, tier_end) = (self.log.producers(), self.log.repairs(), self.tier_end());
        let offsets = |state: &ProducerState| {
            let first = state.txn_first_offset?;
            Some(
                EndOffset(first)
                    ..EndOffset(state.batches().last().map_or(first, |batch| batch.last_offset) + 1),
            )
        };
        let is_lost = |outcome: &&Outcome| match producers.get(outcome.producer).and_then(offsets) {
            // A gap may have had the records and the marker. A second marker has no effect.
            None => repairs.end > tier_end,
            // After a gap, the records may be those of the next transaction.
            Some(open) => {
                open.end <= tier_end
                    || (open.start < tier_end && outcome.is_certain && !repairs.overlaps(&open))
            }
        };
        let uploaded = outcomes.iter().filter(is_lost).map(|it| (it.producer, it.epoch, it.end));
        // These have their markers in the tier, which also serves their records. They only hold the last stable offset back.
        let stale = producers.iter().filter(|(id, state)| {
            offsets(state).is_some_and(|open| open.end <= self.repaired_end())
                && outcomes.iter().all(|it| it.producer != *id)
        });
        uploaded.chain(stale.map(|(id, state)| (id, state.epoch, EndTxn::Abort))).collect()
    }
}
