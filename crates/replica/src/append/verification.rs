//! Verification of transactions (KIP-890): the first records of a transaction in a partition are appended only after the
//! transaction coordinator has confirmed that the partition belongs to the transaction.
//!
//! If a marker is written between that confirmation and the append, the confirmation is void. Otherwise the records would
//! open a transaction without an end, and hold back the last stable offset for good.

use crate::{Acks, Appended, Inner, ProduceError, Replica, Waiter};
use base::{LeaderEpoch, Now, ProducerEpoch, ProducerId, hit, planted};
use seglog::Origin;
use seglog::producer::ProducerStates;
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::record::{BatchHeader, CheckedBatches, EndTxnMarker};

/// Verifications in one partition at most. The oldest one makes way for another.
const WAITING_MAX: usize = 1_000;

/// The first version of transactions in which each has an epoch of its own (KIP-890).
const EPOCH_PER_TRANSACTION: i16 = 2;

/// Identifies a verification that is under way. Its result is valid as long as the partition has the guard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard(u64);

/// Whether the transaction of a batch was verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    /// It was not, or the batch is not transactional.
    #[default]
    Nothing,
    /// The partition belongs to it, by a verification with this guard.
    Guard(VerificationGuard),
    /// The same, by any verification of the same producer epoch.
    Any,
}

#[derive(Debug)]
struct Entry {
    guard: VerificationGuard,
    epoch: ProducerEpoch,
    /// The lowest sequence that the producer has sent in this epoch: what comes after it is not appended before it.
    sequence: i32,
}

/// The verifications of a partition, by producer.
#[derive(Debug, Default)]
pub(crate) struct Verifications {
    entries: BTreeMap<ProducerId, Entry>,
    last: u64,
    /// The leader epoch that they belong to. Another leader may have written markers since.
    led: Option<LeaderEpoch>,
}

impl Verifications {
    /// Forgets what an earlier time as the leader has left.
    pub(crate) fn lead(&mut self, epoch: LeaderEpoch) -> &mut Self {
        if self.led != Some(epoch) {
            self.entries.clear();
            self.led = Some(epoch);
        }
        self
    }

    fn begin(&mut self, id: ProducerId, epoch: ProducerEpoch, sequence: i32) -> VerificationGuard {
        if self.entries.get(&id).is_some_and(|entry| entry.epoch > epoch) {
            // A fenced producer does not void the verification of the one that has replaced it.
            self.last += 1;
            return VerificationGuard(self.last);
        }
        if let Some(entry) = self.entries.get_mut(&id).filter(|entry| entry.epoch == epoch) {
            entry.sequence = entry.sequence.min(sequence);
            return entry.guard;
        }
        if self.entries.len() >= WAITING_MAX {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.guard.0).map(|(id, _)| *id);
            oldest.and_then(|id| self.entries.remove(&id));
        }
        self.last += 1;
        let guard = VerificationGuard(self.last);
        self.entries.insert(id, Entry { guard, epoch, sequence });
        guard
    }

    /// A marker is written: what was verified for the transaction that it ends is void. Since version 2 of transactions a
    /// marker has the epoch of the next one, whose verification may be under way already.
    fn ended(&mut self, id: ProducerId, marker: ProducerEpoch, transaction_version: i16) {
        let is_next =
            |epoch| epoch > marker || (epoch == marker && transaction_version >= EPOCH_PER_TRANSACTION);
        if !self.entries.get(&id).is_some_and(|entry| is_next(entry.epoch)) {
            self.entries.remove(&id);
        }
    }

    /// Checks a batch of a transaction before it is appended.
    pub(crate) fn check(
        &mut self,
        known: &ProducerStates,
        header: &BatchHeader,
        verification: Verification,
    ) -> Result<(), ProduceError> {
        let (id, epoch) = (ProducerId(header.producer_id), ProducerEpoch(header.producer_epoch));
        if known.has_open_transaction(id, epoch) || planted!(C1) {
            return Ok(());
        }
        let counts = |entry: &&Entry| match verification {
            Verification::Nothing => false,
            Verification::Guard(guard) => entry.guard == guard,
            Verification::Any => entry.epoch == epoch,
        };
        let entry = self.entries.get(&id).filter(counts);
        let Some(entry) = entry else {
            hit!(transaction_ended_before_its_first_record);
            let text = "The transaction has ended, or the coordinator does not know that it writes to this partition.";
            return Err(ProduceError::new(ErrorCode::InvalidTxnState, text));
        };
        if header.base_sequence > entry.sequence {
            hit!(transaction_begins_out_of_order);
            let text = format!("Sequence {} comes before sequence {}.", header.base_sequence, entry.sequence);
            return Err(ProduceError::new(ErrorCode::OutOfOrderSequenceNumber, text));
        }
        Ok(())
    }
}

impl Replica {
    /// The guard of a verification that is needed before a producer can write; `None` if its transaction is open in this
    /// partition already. `sequence` is the first one of the batch.
    #[must_use]
    pub fn start_verification(
        &self,
        id: ProducerId,
        epoch: ProducerEpoch,
        sequence: i32,
    ) -> Option<VerificationGuard> {
        let mut inner = self.inner();
        let is_open = inner.log.producers().has_open_transaction(id, epoch) || planted!(C1);
        let led = inner.role.leader().filter(|_| !is_open)?.epoch;
        Some(inner.verifications.lead(led).begin(id, epoch, sequence))
    }

    /// True if the transaction of a producer has ended since [`Self::start_verification`], so that its records would be
    /// refused.
    #[must_use]
    pub fn has_ended_meanwhile(&self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        let mut inner = self.inner();
        // Another leader refuses the records for another reason.
        let Some(led) = inner.role.leader().map(|leader| leader.epoch) else { return false };
        !inner.log.producers().has_open_transaction(id, epoch)
            && inner.verifications.lead(led).entries.get(&id).is_none_or(|entry| entry.epoch != epoch)
    }

    /// Ends the transaction of a producer in this partition.
    ///
    /// # Errors
    /// When the marker is outdated, or the replica cannot append it.
    pub fn append_marker(
        &self,
        (id, epoch): (ProducerId, ProducerEpoch),
        marker: EndTxnMarker,
        transaction_version: i16,
        now: Now,
        waiter: Waiter,
    ) -> Result<Appended, ProduceError> {
        let batch = marker.batch(id.0, epoch.0, now.wall);
        let batch = CheckedBatches::from_broker(&batch)?;
        let mut inner = self.inner();
        inner.check_isr(Acks::All)?;
        inner.check_settled()?;
        if !inner.takes_marker(id) {
            return Ok(inner.append_nothing(waiter));
        }
        inner.verifications.ended(id, epoch, transaction_version);
        inner.append(&batch, Origin::Marker { transaction_version }, Acks::All, now, waiter)
    }
}

impl Inner {
    /// Refuses the first records of a transaction that was not verified.
    pub(crate) fn check_transaction(
        &mut self,
        batches: &CheckedBatches<'_>,
        verification: Verification,
    ) -> Result<(), ProduceError> {
        let header = batches.first();
        let Some(leader) = self.role.leader().filter(|_| header.attributes.is_transactional()) else {
            return Ok(());
        };
        let verifications = self.verifications.lead(leader.epoch);
        if header.attributes.is_control() {
            // The transaction's version is not known here. With 0 the verification of the next transaction may become void; the group
            // coordinator then repeats it.
            verifications.ended(ProducerId(header.producer_id), ProducerEpoch(header.producer_epoch), 0);
            return Ok(());
        }
        verifications.check(self.log.producers(), header, verification)?;
        self.check_not_in_doubt(ProducerId(header.producer_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::record::{BatchBuilder, BatchMeta};

    fn header(producer: i64, epoch: i16, sequence: i32) -> BatchHeader {
        let meta = BatchMeta {
            transactional: true,
            producer_id: producer,
            producer_epoch: epoch,
            base_sequence: sequence,
            ..BatchMeta::default()
        };
        BatchHeader::decode(&BatchBuilder::new(meta).finish()).unwrap()
    }

    /// The result for a batch of a producer that has no open transaction.
    fn check(
        verifications: &mut Verifications,
        header: BatchHeader,
        verification: Verification,
    ) -> ErrorCode {
        let checked = verifications.check(&ProducerStates::default(), &header, verification);
        checked.map_or_else(|error| error.code, |()| ErrorCode::None)
    }

    #[test]
    fn a_verification_is_valid_until_a_marker_is_written() {
        let mut verifications = Verifications::default();
        let first = verifications.begin(ProducerId(1), ProducerEpoch(0), 0);
        assert_eq!(check(&mut verifications, header(1, 0, 0), Verification::Guard(first)), ErrorCode::None);
        assert_eq!(
            check(&mut verifications, header(1, 0, 0), Verification::Nothing),
            ErrorCode::InvalidTxnState
        );
        verifications.ended(ProducerId(1), ProducerEpoch(0), 0);
        assert_eq!(
            check(&mut verifications, header(1, 0, 0), Verification::Guard(first)),
            ErrorCode::InvalidTxnState
        );
        // The next transaction is verified anew.
        let second = verifications.begin(ProducerId(1), ProducerEpoch(0), 0);
        assert_ne!(first, second);
        assert_eq!(
            check(&mut verifications, header(1, 0, 0), Verification::Guard(first)),
            ErrorCode::InvalidTxnState
        );
    }

    #[test]
    fn a_marker_of_the_last_transaction_does_not_void_the_verification_of_the_next() {
        let mut verifications = Verifications::default();
        let next = verifications.begin(ProducerId(1), ProducerEpoch(5), 0);
        let check = |verifications: &mut Verifications| {
            check(verifications, header(1, 5, 0), Verification::Guard(next))
        };
        verifications.ended(ProducerId(1), ProducerEpoch(5), 2);
        assert_eq!(check(&mut verifications), ErrorCode::None);
        // This one ends the transaction itself: its timeout is over.
        verifications.ended(ProducerId(1), ProducerEpoch(6), 2);
        assert_eq!(check(&mut verifications), ErrorCode::InvalidTxnState);
    }

    #[test]
    fn batches_of_a_producer_are_appended_in_order() {
        let mut verifications = Verifications::default();
        let guard = verifications.begin(ProducerId(1), ProducerEpoch(0), 5);
        assert_eq!(verifications.begin(ProducerId(1), ProducerEpoch(0), 8), guard);
        let late = check(&mut verifications, header(1, 0, 8), Verification::Guard(guard));
        assert_eq!(late, ErrorCode::OutOfOrderSequenceNumber);
        assert_eq!(check(&mut verifications, header(1, 0, 5), Verification::Guard(guard)), ErrorCode::None);
    }

    #[test]
    fn a_fenced_producer_does_not_void_the_verification_of_its_successor() {
        let mut verifications = Verifications::default();
        let new = verifications.begin(ProducerId(1), ProducerEpoch(5), 0);
        let old = verifications.begin(ProducerId(1), ProducerEpoch(4), 0);
        assert_eq!(
            check(&mut verifications, header(1, 4, 0), Verification::Guard(old)),
            ErrorCode::InvalidTxnState
        );
        assert_eq!(check(&mut verifications, header(1, 5, 0), Verification::Guard(new)), ErrorCode::None);
    }

    #[test]
    fn the_memory_is_bounded() {
        let mut verifications = Verifications::default();
        for producer in 0..5_000 {
            verifications.begin(ProducerId(producer), ProducerEpoch(0), 0);
        }
        assert_eq!(verifications.entries.len(), WAITING_MAX);
        assert!(verifications.entries.contains_key(&ProducerId(4_999)));
    }
}
