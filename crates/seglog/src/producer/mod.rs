//! The state of a partition's producers, used to detect retries instead of writing them twice (KIP-98).
//!
//! The rules are Kafka's. The state is derived from the log, saved in snapshots, and rebuilt by the same
//! [`ProducerStates::apply`] that runs live. It outlives the data that it came from (rule C11), and only expires by
//! time.

mod snapshot;
mod tally;
#[cfg(test)]
mod tests;
mod transactions;

pub use snapshot::{decode, encode};
pub use tally::{CROWDED_FROM, Share, Tally};
pub use transactions::OpenTransaction;

use crate::aborted::AbortedTransaction;
use base::{LastOffset, ProducerEpoch, ProducerId, Span, Timestamp, hit, planted};
use std::collections::BTreeMap;
use transactions::Transactions;
use wire::record::{BatchHeader, EndTxn, EndTxnMarker, NO_PRODUCER_EPOCH};

/// Batches that are remembered per producer: as many as a client may have in flight.
pub const WINDOW: usize = 5;
/// Most producers that one partition remembers; beyond, those that wrote longest ago are forgotten.
pub const PRODUCERS_MAX: usize = 100_000;

/// One batch of a producer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProducerBatch {
    /// Sequence of the last record.
    pub last_sequence: i32,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Last offset minus first.
    pub offset_delta: i32,
    /// The batch's max timestamp.
    pub timestamp: i64,
}

impl ProducerBatch {
    /// Sequence of the first record; sequences wrap from 2³¹−1 to 0.
    #[must_use]
    pub const fn first_sequence(&self) -> i32 {
        self.last_sequence.wrapping_sub(self.offset_delta) & i32::MAX
    }

    /// Offset of the first record.
    #[must_use]
    pub const fn base_offset(&self) -> i64 {
        self.last_offset - self.offset_delta as i64
    }
}

/// The state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerState {
    /// Its epoch; −1 if there is only a marker of a coordinator.
    pub epoch: ProducerEpoch,
    /// Epoch of the coordinator that last ended a transaction; −1 for none.
    pub coordinator_epoch: i32,
    /// Time of its last append, by the broker's wall clock.
    pub seen: Timestamp,
    /// First offset of its open transaction.
    pub txn_first_offset: Option<i64>,
    batches: [ProducerBatch; WINDOW],
    count: usize,
    /// From here to the last sequence, everything is in the log: the first one that this process has seen in the epoch.
    stored_from: i32,
}

/// The outcome of a check that lets a batch pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// To be appended.
    New,
    /// Already in the log, there.
    Duplicate(ProducerBatch),
}

/// Why a producer's batch is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducerError {
    /// An older epoch than the last one, or a late marker of an earlier transaction (`INVALID_PRODUCER_EPOCH`).
    #[error("producer epoch {} came too late, the current one is {}", .sent.0, .current.0)]
    InvalidEpoch {
        /// In the batch.
        sent: ProducerEpoch,
        /// The latest known.
        current: ProducerEpoch,
    },
    /// A gap, or a repetition of which it is not known whether it is in the log (`OUT_OF_ORDER_SEQUENCE_NUMBER`).
    #[error("sequence {sent} does not follow {last}")]
    OutOfOrder {
        /// First sequence of the batch.
        sent: i32,
        /// Last sequence in the log; −1 if there is none in this epoch.
        last: i32,
    },
    /// A repetition of a batch that is in the log, but no longer remembered (`DUPLICATE_SEQUENCE_NUMBER`). A producer sends
    /// it after a change of leader: the new leader had the batches for which it still waited, and took later ones.
    #[error("the batch with sequence {sent} is in the log already, before offset {before}")]
    AlreadyStored {
        /// First sequence of the batch.
        sent: i32,
        /// The batch is before this offset.
        before: i64,
    },
    /// The producer is unknown and does not begin at zero, although it has to (`OUT_OF_ORDER_SEQUENCE_NUMBER`;
    /// KIP-890).
    #[error("unknown producer begins with sequence {sent} instead of 0")]
    UnknownProducer {
        /// First sequence of the batch.
        sent: i32,
    },
    /// Outside of a transaction while one is open, or in another epoch than the open one (`INVALID_TXN_STATE`).
    #[error("write outside of the producer's open transaction")]
    TransactionOpen,
    /// A marker from a transaction coordinator that another one has replaced (`TRANSACTION_COORDINATOR_FENCED`).
    #[error("marker from a transaction coordinator of epoch {sent}, the current one is {current}")]
    CoordinatorFenced {
        /// Epoch of the coordinator that sent the marker.
        sent: i32,
        /// The latest known.
        current: i32,
    },
}

/// All producers of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerStates {
    producers: BTreeMap<ProducerId, ProducerState>,
    transactions: Transactions,
}

impl ProducerState {
    fn new(epoch: ProducerEpoch) -> Self {
        Self {
            epoch,
            coordinator_epoch: -1,
            seen: Timestamp::NONE,
            txn_first_offset: None,
            batches: [ProducerBatch::default(); WINDOW],
            count: 0,
            stored_from: 0,
        }
    }

    /// The remembered batches, oldest first.
    #[must_use]
    pub fn batches(&self) -> &[ProducerBatch] {
        &self.batches[..self.count]
    }

    fn push(&mut self, batch: ProducerBatch) {
        if self.count == 0 {
            self.stored_from = batch.first_sequence();
        }
        if self.count == WINDOW {
            self.batches.rotate_left(1);
            self.count -= 1;
        }
        self.batches[self.count] = batch;
        self.count += 1;
    }

    fn enter_epoch(&mut self, epoch: ProducerEpoch) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.count = 0;
        }
    }

    fn last_sequence(&self) -> i32 {
        self.batches().last().map_or(-1, |batch| batch.last_sequence)
    }

    fn last_offset(&self) -> i64 {
        self.batches().last().map_or(-1, |batch| batch.last_offset)
    }

    fn find_duplicate(&self, header: &BatchHeader) -> Option<ProducerBatch> {
        if header.producer_epoch != self.epoch.0 {
            return None;
        }
        let same = |batch: &&ProducerBatch| {
            batch.first_sequence() == header.base_sequence && batch.last_sequence == header.last_sequence()
        };
        self.batches().iter().find(same).copied()
    }

    fn check_epoch(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        let sent = ProducerEpoch(header.producer_epoch);
        if sent < self.epoch {
            return Err(ProducerError::InvalidEpoch { sent, current: self.epoch });
        }
        Ok(())
    }

    fn check_sequence(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        let sent = header.base_sequence;
        if self.epoch.0 == NO_PRODUCER_EPOCH {
            return Ok(());
        }
        let last = if header.producer_epoch == self.epoch.0 { self.last_sequence() } else { -1 };
        // A new epoch begins at zero, and so does the sequence after the largest.
        if sent == last.wrapping_add(1) & i32::MAX {
            return Ok(());
        }
        match self.before_window(header) {
            Some(before) => Err(ProducerError::AlreadyStored { sent, before }),
            None => Err(ProducerError::OutOfOrder { sent, last }),
        }
    }

    /// If a batch is in the log before the remembered ones, the offset at which those begin.
    fn before_window(&self, header: &BatchHeader) -> Option<i64> {
        let oldest = self.batches().first().filter(|_| header.producer_epoch == self.epoch.0)?;
        let place = |sequence: i32| sequence.wrapping_sub(self.stored_from) & i32::MAX;
        let (first, last) = (place(header.base_sequence), place(header.last_sequence()));
        (first <= last && last < place(oldest.first_sequence())).then(|| oldest.base_offset())
    }

    /// An open transaction may only be continued, and only in its epoch: a later epoch would commit or abort what an
    /// earlier one has left behind.
    fn check_transaction(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        let continues = header.attributes.is_transactional() && header.producer_epoch == self.epoch.0;
        if self.txn_first_offset.is_some() && !continues {
            return Err(ProducerError::TransactionOpen);
        }
        Ok(())
    }

    /// From transactions version 2 on, the coordinator raises the epoch before it writes the markers (KIP-890). A marker
    /// with the current epoch is therefore late, and would end the next transaction (KIP-1228), unless none is open: then
    /// it is the repetition of one that was written (KAFKA-19999). An epoch that cannot be raised any more is accepted.
    fn check_marker_epoch(&self, sent: ProducerEpoch, transaction_version: i16) -> Result<(), ProducerError> {
        let ends_other = sent == self.epoch && self.txn_first_offset.is_some() && sent.0 != i16::MAX;
        let is_late = transaction_version >= 2 && ends_other && !planted!(C3);
        if sent < self.epoch || is_late {
            return Err(ProducerError::InvalidEpoch { sent, current: self.epoch });
        }
        Ok(())
    }
}

impl ProducerStates {
    /// Checks a client's batch. `strict` refuses an unknown producer unless it begins at zero, as Kafka does for
    /// transactions of version 2; otherwise such a producer is accepted, as in Kafka.
    ///
    /// # Errors
    /// Any [`ProducerError`].
    pub fn check_client(&self, header: &BatchHeader, strict: bool) -> Result<Verdict, ProducerError> {
        let Some(state) = self.producers.get(&ProducerId(header.producer_id)) else {
            if strict && header.base_sequence != 0 {
                return Err(ProducerError::UnknownProducer { sent: header.base_sequence });
            }
            return Ok(Verdict::New);
        };
        if planted!(C12) {
            return Ok(Verdict::New);
        }
        if let Some(batch) = state.find_duplicate(header) {
            hit!(duplicate_batch_found);
            return Ok(Verdict::Duplicate(batch));
        }
        state.check_epoch(header)?;
        state.check_sequence(header)?;
        state.check_transaction(header)?;
        Ok(Verdict::New)
    }

    /// Checks a batch that the group coordinator writes for a producer, which has no sequence.
    ///
    /// # Errors
    /// [`ProducerError::InvalidEpoch`], [`ProducerError::TransactionOpen`].
    pub fn check_broker(&self, header: &BatchHeader) -> Result<(), ProducerError> {
        let Some(state) = self.producers.get(&ProducerId(header.producer_id)) else { return Ok(()) };
        state.check_epoch(header)?;
        if header.attributes.is_control() { Ok(()) } else { state.check_transaction(header) }
    }

    /// Checks the marker with which a transaction coordinator ends a transaction. `transaction_version` is the feature
    /// level of the transaction, which the log does not store: followers take what their leader has accepted.
    ///
    /// # Errors
    /// [`ProducerError::InvalidEpoch`], [`ProducerError::CoordinatorFenced`].
    pub fn check_marker(
        &self,
        header: &BatchHeader,
        marker: EndTxnMarker,
        transaction_version: i16,
    ) -> Result<(), ProducerError> {
        let Some(state) = self.producers.get(&ProducerId(header.producer_id)) else { return Ok(()) };
        state.check_marker_epoch(ProducerEpoch(header.producer_epoch), transaction_version)?;
        let (sent, current) = (marker.coordinator_epoch, state.coordinator_epoch);
        if sent < current { Err(ProducerError::CoordinatorFenced { sent, current }) } else { Ok(()) }
    }

    /// Whether a batch has the next sequence number of a known producer, in its epoch.
    pub(crate) fn is_continued_by(&self, header: &BatchHeader) -> bool {
        self.producers.get(&ProducerId(header.producer_id)).is_some_and(|state| {
            state.epoch.0 == header.producer_epoch && state.check_sequence(header).is_ok()
        })
    }

    /// Notes a batch that is in the log; `marker` is the content of a control batch, if it ends a transaction. Returns the
    /// transaction if the batch aborts one. The same code runs at the append and when a log is loaded.
    pub fn apply(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTxnMarker>,
        seen: Timestamp,
    ) -> Option<AbortedTransaction> {
        if !header.has_producer() {
            // Such a control batch ends what was copied from another cluster.
            if header.attributes.is_control() {
                self.producers.clear();
            }
            return None;
        }
        let aborted = if header.attributes.is_control() {
            self.apply_marker(header, marker?, seen)
        } else {
            self.apply_data(header, seen);
            None
        };
        self.keep_bounded();
        aborted
    }

    fn apply_marker(
        &mut self,
        header: &BatchHeader,
        marker: EndTxnMarker,
        seen: Timestamp,
    ) -> Option<AbortedTransaction> {
        let state = self.enter(header, seen);
        state.coordinator_epoch = marker.coordinator_epoch;
        let first = state.txn_first_offset.take()?;
        let stable = self.transactions.end(first, header.base_offset);
        (marker.end == EndTxn::Abort).then_some(AbortedTransaction {
            producer: ProducerId(header.producer_id),
            first: LastOffset(first),
            marker: LastOffset(header.base_offset),
            stable,
        })
    }

    fn apply_data(&mut self, header: &BatchHeader, seen: Timestamp) {
        let state = self.enter(header, seen);
        state.push(ProducerBatch {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset().0,
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        });
        if header.attributes.is_transactional() && state.txn_first_offset.is_none() {
            state.txn_first_offset = Some(header.base_offset);
            self.transactions.begin(header.base_offset, ProducerId(header.producer_id), seen);
        }
    }

    /// The state of a batch's producer, in the batch's epoch.
    fn enter(&mut self, header: &BatchHeader, seen: Timestamp) -> &mut ProducerState {
        let epoch = ProducerEpoch(header.producer_epoch);
        let new = || ProducerState::new(epoch);
        let state = self.producers.entry(ProducerId(header.producer_id)).or_insert_with(new);
        state.enter_epoch(epoch);
        state.seen = state.seen.max(seen);
        state
    }

    /// Fills windows of which a snapshot kept only the last batch, from states that saw the batches before it.
    pub(crate) fn refill(&mut self, seen: &Self) {
        for (id, state) in &mut self.producers {
            let Some(before) = seen.producers.get(id).filter(|before| before.epoch == state.epoch) else {
                continue;
            };
            let same = |a: &ProducerBatch, b: &ProducerBatch| {
                (a.last_sequence, a.last_offset) == (b.last_sequence, b.last_offset)
            };
            if state.count == 1 && before.batches().last().is_some_and(|last| same(last, &state.batches[0])) {
                (state.batches, state.count) = (before.batches, before.count);
                state.stored_from = before.stored_from;
            }
        }
    }

    /// Removes producers that were inactive for `expiration` and have no open transaction.
    pub fn expire(&mut self, now: Timestamp, expiration: Span) {
        self.producers.retain(|_, state| {
            (state.txn_first_offset.is_some() && !planted!(C19)) || now.since(state.seen) < expiration
        });
    }

    /// Takes those producers from a later state of the log that have no batch from `offset` on, and no open transaction.
    pub fn adopt_idle(&mut self, later: &Self, offset: i64) {
        for (id, state) in later.iter() {
            let is_idle = state.batches().last().is_none_or(|batch| batch.last_offset < offset);
            if is_idle && self.get(id).into_iter().chain([state]).all(|it| it.txn_first_offset.is_none()) {
                self.producers.insert(id, state.clone());
            }
        }
        self.keep_bounded();
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// The number of producers.
    #[must_use]
    pub fn len(&self) -> usize {
        self.producers.len()
    }

    /// True if there are no producers.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// The producers, by id.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerState)> {
        self.producers.iter().map(|(id, state)| (*id, state))
    }

    /// The state of one producer.
    #[must_use]
    pub fn get(&self, id: ProducerId) -> Option<&ProducerState> {
        self.producers.get(&id)
    }

    /// True if the producer has an open transaction in this epoch. The first batch of a transaction may only be appended
    /// after the transaction coordinator has confirmed it (KIP-890).
    #[must_use]
    pub fn has_open_transaction(&self, producer: ProducerId, epoch: ProducerEpoch) -> bool {
        let state = self.producers.get(&producer);
        state.is_some_and(|state| state.txn_first_offset.is_some() && state.epoch == epoch)
    }

    /// The open transaction that began first.
    #[must_use]
    pub fn oldest_open_transaction(&self) -> Option<OpenTransaction> {
        self.transactions.oldest()
    }

    /// First offset of the earliest transaction without a marker below the high watermark.
    pub(crate) fn first_unstable(&self, high_watermark: i64) -> Option<i64> {
        self.transactions.first_unstable(high_watermark)
    }

    /// Forgets which transactions have ended before the high watermark.
    pub(crate) fn replicated_to(&mut self, high_watermark: i64) {
        self.transactions.replicated_to(high_watermark);
    }

    /// By offset, so that a log that is loaded forgets the same producers as the one that was written.
    fn keep_bounded(&mut self) {
        if self.producers.len() <= PRODUCERS_MAX {
            return;
        }
        hit!(producers_forgotten);
        let mut offsets: Vec<i64> = self.producers.values().map(ProducerState::last_offset).collect();
        let (_, limit, _) = offsets.select_nth_unstable(PRODUCERS_MAX / 10);
        let limit = *limit;
        self.producers.retain(|_, state| state.txn_first_offset.is_some() || state.last_offset() > limit);
    }
}
