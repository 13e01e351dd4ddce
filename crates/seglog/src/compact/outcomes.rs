//! The outcomes of the transactions in a log, and the last batches of each producer.

use std::collections::BTreeMap;
use wire::record::{BatchHeader, EndTxn, EndTxnMarker};

/// What an aborted transaction takes in memory, about.
const ENTRY_BYTES: usize = 32;

/// Made from all batches of a log, up to where memory ends.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// The aborted transactions of each producer of which batches are left, in offset order.
    aborted: BTreeMap<i64, Vec<Aborted>>,
    count: usize,
    /// First offset of the transaction of each producer that is open at the end.
    open: BTreeMap<i64, i64>,
    /// By producer; only those whose state the log keeps.
    last_batches: BTreeMap<i64, LastBatches>,
}

#[derive(Debug)]
struct Aborted {
    first: i64,
    marker: i64,
}

/// The batches from which the state of a producer is rebuilt.
#[derive(Debug, Default)]
struct LastBatches {
    epoch: i16,
    /// Base offset of the batch with the last sequence, unless a later epoch has begun.
    batch: Option<i64>,
    /// Offset of the last marker.
    marker: Option<i64>,
}

impl Outcomes {
    /// Nothing is noted yet. The last batches of `producers` must stay.
    pub(super) fn new(producers: &[i64]) -> Self {
        let last_batches = producers.iter().map(|producer| (*producer, LastBatches::default())).collect();
        Self { last_batches, ..Self::default() }
    }

    /// Notes the next batch of the log.
    pub(super) fn note(&mut self, header: &BatchHeader, marker: Option<EndTxnMarker>) {
        if let Some(last) = self.last_batches.get_mut(&header.producer_id) {
            last.note(header);
        }
        let Some(marker) = marker else {
            if header.attributes.is_transactional() && !header.attributes.is_control() {
                self.open.entry(header.producer_id).or_insert(header.base_offset);
            }
            return;
        };
        let first = self.open.remove(&header.producer_id);
        if let Some(first) = first.filter(|_| marker.end == EndTxn::Abort) {
            let aborted = Aborted { first, marker: header.base_offset };
            self.aborted.entry(header.producer_id).or_default().push(aborted);
            self.count += 1;
        }
    }

    /// Bytes in use, but for the open transactions and the last batches: of those there is one for each producer.
    pub(super) const fn bytes(&self) -> usize {
        self.count * ENTRY_BYTES
    }

    /// How far compaction may go: up to the first transaction without a known end.
    pub(super) fn bound(&self, bound: i64) -> i64 {
        self.open.values().copied().fold(bound, i64::min)
    }

    /// True if the batch belongs to a transaction that was aborted.
    pub(super) fn is_aborted(&self, header: &BatchHeader) -> bool {
        if !header.attributes.is_transactional() || header.attributes.is_control() {
            return false;
        }
        let Some(aborted) = self.aborted.get(&header.producer_id) else { return false };
        let after = aborted.partition_point(|aborted| aborted.marker < header.base_offset);
        aborted.get(after).is_some_and(|aborted| aborted.first <= header.base_offset)
    }

    /// True if the batch is needed to rebuild the state of its producer.
    pub(super) fn is_last(&self, header: &BatchHeader) -> bool {
        let base = Some(header.base_offset);
        self.last_batches
            .get(&header.producer_id)
            .is_some_and(|last| last.batch == base || last.marker == base)
    }
}

impl LastBatches {
    fn note(&mut self, header: &BatchHeader) {
        if header.attributes.is_control() {
            self.marker = Some(header.base_offset);
            // Sequences of an earlier epoch are of no use any more.
            self.batch = self.batch.filter(|_| header.producer_epoch == self.epoch);
        } else {
            self.batch = Some(header.base_offset);
        }
        self.epoch = header.producer_epoch;
    }
}
