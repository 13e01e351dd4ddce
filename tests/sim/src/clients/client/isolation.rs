//! Which batches a reader skips: markers always, and the records of aborted transactions if it reads committed ones only.

use std::collections::{BTreeSet, VecDeque};
use wire::fetch::AbortedTransaction;
use wire::record::{Batch, EndTxn, EndTxnMarker, Records};

/// The aborted transactions in a response. Kafka's consumer uses them in the same way.
#[derive(Debug)]
pub(super) struct Aborted {
    /// First offset and producer id, by offset.
    later: VecDeque<(i64, i64)>,
    /// Producers whose records are being skipped.
    open: BTreeSet<i64>,
}

impl Aborted {
    pub(super) fn of(listed: Option<&Vec<AbortedTransaction>>) -> Self {
        let listed = listed.into_iter().flatten();
        let mut later: Vec<_> = listed.map(|aborted| (aborted.first_offset, aborted.producer_id)).collect();
        later.sort_unstable();
        Self { later: later.into(), open: BTreeSet::new() }
    }

    /// True if the records of the next batch do not count.
    pub(super) fn skips(&mut self, batch: &Batch<'_>) -> bool {
        let header = batch.header();
        while let Some((_, producer)) = self.later.pop_front_if(|(first, _)| *first <= header.last_offset().0)
        {
            self.open.insert(producer);
        }
        if !header.attributes.is_control() {
            return header.attributes.is_transactional() && self.open.contains(&header.producer_id);
        }
        let record = Records::new(batch.payload(), header.record_count).next().and_then(Result::ok);
        let marker = record.as_ref().and_then(EndTxnMarker::parse);
        if marker.is_some_and(|marker| marker.end == EndTxn::Abort) {
            self.open.remove(&header.producer_id);
        }
        true
    }
}
