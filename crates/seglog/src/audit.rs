//! How far the transaction indexes of a log have been compared with its markers. `log::integrity::audit` compares them.

use base::{EndOffset, planted};
use std::collections::BTreeMap;
use wire::record::BatchHeader;

/// Which parts of a log are audited.
#[derive(Debug)]
pub(crate) struct Audit {
    /// This process has indexed the markers from this offset on.
    until: i64,
    /// No batch is transactional from this offset on.
    transactions_end: i64,
    /// By their first offsets.
    scans: BTreeMap<i64, Scan>,
}

/// A pass over consecutive batch headers.
#[derive(Clone, Debug)]
pub(crate) struct Scan {
    pub(crate) next: i64,
    /// For each producer whose marker is still ahead, the end of the batch before its transaction.
    pub(crate) open: BTreeMap<i64, i64>,
}

impl Scan {
    pub(crate) const fn at(next: i64) -> Self {
        Self { next, open: BTreeMap::new() }
    }

    /// The indexes list all aborted records before this offset.
    fn audited_to(&self) -> i64 {
        self.open.values().copied().min().unwrap_or(self.next)
    }
}

impl Audit {
    pub(crate) const fn new(transactions_end: i64) -> Self {
        Self { until: transactions_end, transactions_end, scans: BTreeMap::new() }
    }

    pub(crate) fn note_replayed_from(&mut self, offset: i64) {
        self.until = self.until.min(offset);
    }

    pub(crate) fn note_appended(&mut self, header: &BatchHeader) {
        if header.attributes.is_transactional() {
            self.transactions_end = header.end_offset().0;
        }
    }

    pub(crate) const fn has_transactions_from(&self, start: EndOffset) -> bool {
        start.0 < self.transactions_end
    }

    /// Where the next step reads, unless the records at `from` are audited.
    pub(crate) fn next_for(&self, from: i64) -> Option<i64> {
        (self.audited_to(from) <= from).then(|| self.scan_with(from).map_or(from, |(_, scan)| scan.next))
    }

    pub(crate) fn audited_to(&self, from: i64) -> i64 {
        if from >= self.until || planted!(B30) {
            return i64::MAX;
        }
        self.scan_with(from).map_or(from, |(_, scan)| scan.audited_to())
    }

    pub(crate) fn scan_with(&self, offset: i64) -> Option<(&i64, &Scan)> {
        self.scans.range(..=offset).next_back().filter(|(_, scan)| offset <= scan.next)
    }

    pub(crate) fn record(&mut self, first: i64, scan: Scan) {
        let scan = if scan.next < self.until { scan } else { Scan::at(i64::MAX) };
        let audited_to = scan.audited_to();
        self.scans.extract_if(first..=scan.next, |_, later| later.next <= audited_to).for_each(drop);
        self.scans.insert(first, scan);
    }
}
