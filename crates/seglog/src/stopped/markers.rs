//! Finds the transaction markers among the losses of a log, so that a repair can write them again (rule B40). Without its marker, a
//! transaction would get the outcome of its producer's next one.
//!
//! A producer snapshot or a later epoch shows that a transaction has ended. The transaction index shows whether it was aborted.

use super::{Begin, Loss, Piece, StoppedDir, StoppedError, Verified};
use crate::aborted::{self, AbortedTransaction};
use crate::disk::DiskError;
use crate::durable::read_small;
use crate::names::{FileKind, Stage, parse_segment_file};
use crate::producer::{self, ProducerStates};
use crate::segment::path;
use base::{ProducerId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use wire::record::{BatchHeader, EndTxn, EndTxnMarker};

/// A transaction that was open where a loss begins, and whose marker is or may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostMarker {
    /// Its producer.
    pub producer: i64,
    /// The offset of its first record.
    pub first: i64,
    /// Where a repair writes the marker. `None` if the transaction may have continued after the loss.
    pub offset: Option<i64>,
    /// `None` if it is unknown. A repair then aborts the transaction.
    pub end: Option<EndTxn>,
    /// Whether the log has later batches of the producer.
    pub is_followed: bool,
    epoch: i16,
    timestamp: i64,
}

impl LostMarker {
    /// The control batch, with offset zero.
    pub(super) fn batch(&self) -> Vec<u8> {
        let marker = EndTxnMarker { end: self.end.unwrap_or(EndTxn::Abort), coordinator_epoch: 0 };
        marker.batch(self.producer, self.epoch, Timestamp(self.timestamp))
    }
}

/// What the files beside the segments know.
#[derive(Default)]
struct Evidence {
    /// The offsets of the snapshots.
    snapshots: BTreeSet<i64>,
    /// By the offset of the marker.
    aborts: BTreeMap<i64, AbortedTransaction>,
    /// The segments that still have their indexes. One without aborts has no transaction index.
    indexed: BTreeSet<i64>,
}

struct Open {
    epoch: i16,
    first: i64,
    last: i64,
    timestamp: i64,
    /// The losses in which it may have ended, and whether all of their aborts are known.
    crossed: Vec<(Range<i64>, bool)>,
}

struct Search {
    evidence: Evidence,
    open: BTreeMap<i64, Open>,
    /// The base offset of the last batch of each transactional producer.
    last_batches: BTreeMap<i64, i64>,
    /// The offsets of the markers so far.
    taken: BTreeSet<i64>,
    found: Vec<LostMarker>,
}

impl StoppedDir {
    /// Reads the log again from the last snapshot before its first loss, if it has transactions.
    ///
    /// # Errors
    /// As [`StoppedDir::verify`].
    pub fn lost_markers(&self, log: &Verified) -> Result<Vec<LostMarker>, StoppedError> {
        let Some(first_loss) = log.losses.first().filter(|_| self.may_have_transactions(log)) else {
            return Ok(Vec::new());
        };
        let dir = log.name.to_string();
        let mut evidence = self.evidence(&dir, first_loss.offsets.start..log.offsets.end)?;
        let mut earlier = evidence
            .snapshots
            .range(log.offsets.start.min(first_loss.offsets.start)..=first_loss.offsets.start);
        let from = earlier.next_back().copied();
        let states = from.map(|offset| self.snapshot(&dir, offset)).transpose()?.flatten();
        let mut later = evidence.snapshots.clone().split_off(&(first_loss.offsets.start + 1));
        evidence.snapshots.clone_from(&later);
        let mut search = Search::new(evidence, states.as_ref());
        let mut failure = None;
        let mut reach = |search: &mut Search, offset: i64| {
            while let Some(at) = later.first().copied().filter(|at| *at <= offset) {
                later.remove(&at);
                match self.snapshot(&dir, at) {
                    Ok(states) => states.iter().for_each(|states| search.snapshot(at, states)),
                    Err(error) => failure = Some(error),
                }
            }
        };
        let begin = from.filter(|_| states.is_some()).map_or(Begin::AtStart, Begin::At);
        self.verify_from(&log.name, begin, |piece| match piece {
            Piece::Batch(batch) => {
                reach(&mut search, batch.header.base_offset);
                search.batch(&batch.header);
            }
            Piece::Loss(loss) => {
                reach(&mut search, loss.offsets.start);
                search.loss(loss);
            }
        })?;
        reach(&mut search, log.offsets.end);
        failure.map_or_else(|| Ok(search.finish()), |error| Err(error.into()))
    }

    /// The snapshots up to the end of some offsets, and the aborts within them.
    fn evidence(&self, dir: &str, offsets: Range<i64>) -> Result<Evidence, DiskError> {
        let (mut evidence, mut unreadable) = (Evidence::default(), Vec::new());
        for entry in self.disk.list(dir)? {
            match parse_segment_file(&entry.name) {
                Some((offset, FileKind::Snapshot, Stage::Live)) if offset <= offsets.end => {
                    evidence.snapshots.insert(offset);
                }
                Some((base, FileKind::OffsetIndex, Stage::Live)) => _ = evidence.indexed.insert(base),
                Some((base, FileKind::TxnIndex, Stage::Live)) => {
                    let content = read_small(&*self.disk, &format!("{dir}/{}", entry.name))?;
                    let entries = content.as_deref().and_then(aborted::decode);
                    unreadable.extend(entries.is_none().then_some(base));
                    evidence.indexed.insert(base);
                    let within = entries.into_iter().flatten().filter(|it| offsets.contains(&it.marker.0));
                    evidence.aborts.extend(within.map(|it| (it.marker.0, it)));
                }
                Some(_) | None => {}
            }
        }
        evidence.indexed.retain(|base| !unreadable.contains(base));
        Ok(evidence)
    }

    fn snapshot(&self, dir: &str, offset: i64) -> Result<Option<ProducerStates>, DiskError> {
        let content = read_small(&*self.disk, &path(dir, offset, FileKind::Snapshot, Stage::Live))?;
        Ok(content.as_deref().and_then(producer::decode))
    }
}

impl Evidence {
    /// A snapshot proves the transaction indexes complete up to its offset.
    fn has_all_aborts(&self, loss: &Loss) -> bool {
        let segment = loss.damage.as_ref().map_or(loss.offsets.start, |damage| damage.segment);
        self.indexed.contains(&segment) && self.snapshots.last().is_some_and(|last| *last >= loss.offsets.end)
    }
}

impl Search {
    fn new(evidence: Evidence, states: Option<&ProducerStates>) -> Self {
        let open = states.into_iter().flat_map(ProducerStates::iter).filter_map(|(id, state)| {
            let (first, last) = (state.txn_first_offset?, state.batches().last());
            let (last, timestamp) = last.map_or((first, state.seen.0), |it| (it.last_offset, it.timestamp));
            Some((id.0, Open { epoch: state.epoch.0, first, last, timestamp, crossed: Vec::new() }))
        });
        let taken = evidence.aborts.keys().copied().collect();
        Self { open: open.collect(), evidence, last_batches: BTreeMap::new(), taken, found: Vec::new() }
    }

    fn batch(&mut self, header: &BatchHeader) {
        let (id, epoch, is_marker) =
            (header.producer_id, header.producer_epoch, header.attributes.is_control());
        if is_marker && !header.has_producer() {
            return self.open.clear();
        }
        if !header.attributes.is_transactional() || header.record_count == 0 {
            return;
        }
        self.last_batches.insert(id, header.base_offset);
        // A marker can have the next epoch.
        if self.open.get(&id).is_some_and(|open| open.epoch < epoch.saturating_sub(is_marker.into())) {
            self.ended_before(id, i64::MAX);
        }
        if !is_marker {
            let (first, last, timestamp) = (header.base_offset, header.last_offset().0, header.max_timestamp);
            let new = Open { epoch, first, last, timestamp, crossed: Vec::new() };
            let open = self.open.entry(id).or_insert(new);
            return (open.last, open.timestamp) = (last, timestamp);
        }
        if let Some(aborted) = self.evidence.aborts.get(&header.base_offset) {
            self.ended_before(id, aborted.first.0);
        }
        let is_in_doubt =
            |open: &Open| open.epoch == epoch && open.crossed.iter().any(|(_, is_known)| !is_known);
        if let Some(open) = self.open.remove(&id).filter(is_in_doubt) {
            self.found.push(open.marker(id, None, None));
        }
    }

    fn loss(&mut self, loss: &Loss) {
        if loss.offsets.is_empty() {
            return;
        }
        let is_known = self.evidence.has_all_aborts(loss);
        self.open.values_mut().for_each(|open| open.crossed.push((loss.offsets.clone(), is_known)));
        for aborted in Vec::from_iter(self.evidence.aborts.range(loss.offsets.clone()).map(|(_, it)| *it)) {
            let id = aborted.producer.0;
            self.ended_before(id, aborted.first.0);
            if let Some(open) = self.open.remove(&id) {
                self.found.push(open.marker(id, Some(aborted.marker.0), Some(EndTxn::Abort)));
            }
        }
    }

    fn snapshot(&mut self, offset: i64, states: &ProducerStates) {
        let in_doubt = self.open.iter().filter(|(_, open)| !open.crossed.is_empty());
        for id in Vec::from_iter(in_doubt.map(|(id, _)| *id)) {
            let first = states.get(ProducerId(id)).and_then(|state| state.txn_first_offset);
            self.ended_before(id, first.unwrap_or(i64::MAX));
            self.open.entry(id).and_modify(|open| open.crossed.retain(|(loss, _)| loss.end > offset));
        }
    }

    /// The producer's current transaction begins at `next`, so an earlier one has ended in a loss.
    fn ended_before(&mut self, id: i64, next: i64) {
        let Some(mut open) = self.open.remove(&id) else { return };
        if open.first < next {
            let is_possible =
                |loss: &Range<i64>| loss.start < next && (next <= open.last || open.last < loss.start);
            let possible = Vec::from_iter(open.crossed.iter().filter(|(loss, _)| is_possible(loss)));
            let offset =
                possible.iter().rev().flat_map(|(loss, _)| loss.clone()).find(|at| !self.taken.contains(at));
            let end = possible.iter().all(|(_, is_known)| *is_known).then_some(EndTxn::Commit);
            self.taken.extend(offset);
            self.found.extend((!possible.is_empty()).then(|| open.marker(id, offset, offset.and(end))));
            open.crossed.retain(|(loss, _)| loss.end > next);
            open.first = next;
        }
        if open.first <= open.last {
            self.open.insert(id, open);
        }
    }

    fn finish(mut self) -> Vec<LostMarker> {
        let in_doubt = self.open.iter().filter(|(_, open)| !open.crossed.is_empty());
        self.found.extend(in_doubt.map(|(id, open)| open.marker(*id, None, None)));
        for marker in &mut self.found {
            marker.is_followed = self.last_batches.get(&marker.producer).copied() > marker.offset;
        }
        self.found
    }
}

impl Open {
    const fn marker(&self, producer: i64, offset: Option<i64>, end: Option<EndTxn>) -> LostMarker {
        let Self { epoch, first, timestamp, .. } = *self;
        LostMarker { producer, first, offset, end, is_followed: false, epoch, timestamp }
    }
}
