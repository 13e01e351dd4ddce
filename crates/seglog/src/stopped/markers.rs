//! Finds the transaction markers among the losses of a log, so that a repair can write them again (rule B40). Without its marker, a
//! transaction would get the outcome of its producer's next one.
//!
//! A producer snapshot or a later epoch shows that a transaction has ended. The transaction index shows whether it was aborted.

use super::evidence::{Aborts, Evidence};
use super::{Begin, Loss, Piece, StoppedDir, StoppedError, Verified};
use crate::disk::DiskError;
use crate::producer::ProducerStates;
use base::{ProducerEpoch, ProducerId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use wire::record::{BatchHeader, EndTxn, EndTxnMarker};

/// A transaction that was open where a loss begins, and whose marker is or may be lost. Records that follow an earlier loss
/// count as another transaction, unless they are known to continue it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostMarker {
    /// Its producer.
    pub producer: i64,
    /// The offset of its first record.
    pub first: i64,
    /// An offset for the marker, unless the losses have no room for it.
    pub offset: Option<i64>,
    /// False if the transaction may have continued after its losses.
    pub has_ended: bool,
    /// `None` if it is unknown. [`StoppedDir::repair`] then aborts a transaction that has ended, and leaves any other alone.
    pub end: Option<EndTxn>,
    /// Whether the log has later batches of the producer.
    pub is_followed: bool,
    /// Whether it was committed, unless a transaction index is lost.
    pub lacks_only_index: bool,
    /// The outcome that it gets without a marker of its own, if the producer's next marker is known.
    pub otherwise: Option<EndTxn>,
    /// The offsets that the marker can have.
    places: Vec<Range<i64>>,
    epoch: i16,
    timestamp: i64,
}

/// A transaction that is open where the search begins, such as at the end of a tier.
#[derive(Clone, Debug)]
pub struct Spanning {
    /// Its producer.
    pub producer: ProducerId,
    /// The epoch of its records.
    pub epoch: ProducerEpoch,
    /// The offsets of its first and last records up to there.
    pub offsets: RangeInclusive<i64>,
    /// Its outcome, if the tier has it.
    pub end: Option<EndTxn>,
}

impl LostMarker {
    /// Gives it an outcome. If that needs a marker, it takes an offset that the others leave free. False if there is none.
    pub fn decide(&mut self, end: EndTxn, others: &[Self]) -> bool {
        if self.otherwise == Some(end) {
            return true;
        }
        let mut offsets = self.offset.into_iter().chain(self.places.iter().cloned().flatten());
        let free = offsets.find(|at| others.iter().all(|other| other.written_at() != Some(*at)));
        (self.offset, self.end) = (free, free.and(Some(end)));
        free.is_some()
    }

    const fn is_written(&self) -> bool {
        self.has_ended || self.end.is_some()
    }

    /// Where a repair writes it.
    pub(super) fn written_at(&self) -> Option<i64> {
        self.offset.filter(|_| self.is_written())
    }

    /// The control batch, with offset zero.
    pub(super) fn batch(&self) -> Vec<u8> {
        let marker = EndTxnMarker { end: self.end.unwrap_or(EndTxn::Abort), coordinator_epoch: 0 };
        marker.batch(self.producer, self.epoch, Timestamp(self.timestamp))
    }
}

struct Open {
    epoch: i16,
    first: i64,
    last: i64,
    timestamp: i64,
    /// The outcome that a tier has.
    end: Option<EndTxn>,
    /// The losses in which it may have ended.
    crossed: Vec<Crossed>,
}

#[derive(Clone)]
struct Crossed {
    offsets: Range<i64>,
    aborts: Aborts,
    /// The offset of the producer's next batch.
    resumed_at: Option<i64>,
}

struct Search {
    evidence: Evidence,
    open: BTreeMap<i64, Open>,
    /// The base offset of the last batch of each transactional producer.
    last_batches: BTreeMap<i64, i64>,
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
        let evidence = self.evidence(log, first_loss.offsets.start)?;
        let before = log.offsets.start.min(first_loss.offsets.start)..=first_loss.offsets.start;
        let from = evidence.snapshots.range(before).next_back().copied();
        let states = from.map(|offset| self.snapshot(&dir, offset)).transpose()?.flatten();
        let open = states.iter().flat_map(ProducerStates::iter).filter_map(|(producer, state)| {
            let first = state.txn_first_offset?;
            let last = state.batches().last().map_or(first, |batch| batch.last_offset);
            Some(Spanning { producer, epoch: state.epoch, offsets: first..=last, end: None })
        });
        let from = from.filter(|_| states.is_some()).unwrap_or(log.offsets.start);
        self.search_markers(log, from, Search::new(evidence, open))
    }

    /// The same for the losses after the end of a tier, at which these transactions are open.
    ///
    /// # Errors
    /// As [`StoppedDir::verify`].
    pub fn lost_markers_after(
        &self,
        log: &Verified,
        tier_end: i64,
        open: impl Iterator<Item = Spanning>,
    ) -> Result<Vec<LostMarker>, StoppedError> {
        let from = tier_end.clamp(log.offsets.start, log.offsets.end);
        let evidence = self.evidence(log, from)?;
        self.search_markers(log, from, Search::new(evidence, open))
    }

    fn search_markers(
        &self,
        log: &Verified,
        from: i64,
        mut search: Search,
    ) -> Result<Vec<LostMarker>, StoppedError> {
        let (dir, mut later) =
            (log.name.to_string(), search.evidence.snapshots.clone().split_off(&(from + 1)));
        let mut reach = |search: &mut Search, offset: i64| {
            while let Some(at) = later.first().copied().filter(|at| *at <= offset) {
                later.remove(&at);
                self.snapshot(&dir, at)?.iter().for_each(|states| search.snapshot(at, states));
            }
            Ok::<_, DiskError>(())
        };
        let mut visit = |piece: Piece<'_>| {
            match piece {
                Piece::Batch(batch) => {
                    reach(&mut search, batch.header.base_offset)?;
                    let end = search.is_in_doubt(&batch.header).then(|| batch.outcome()).transpose()?;
                    search.batch(&batch.header, end.flatten());
                }
                Piece::Loss(loss) if self.is_one_data_batch(&dir, loss)? => {}
                Piece::Loss(loss) => {
                    reach(&mut search, loss.offsets.start)?;
                    let aborts = search.evidence.aborts_in(loss, self.is_at_segment_end(&dir, loss)?);
                    search.loss(loss, from, aborts);
                }
            }
            Ok::<_, DiskError>(())
        };
        let mut result = Ok(());
        self.verify_from(&log.name, Begin::At(from), |piece| {
            result = std::mem::replace(&mut result, Ok(())).and_then(|()| visit(piece));
        })?;
        result.and_then(|()| reach(&mut search, log.offsets.end))?;
        Ok(search.finish())
    }
}

impl Search {
    fn new(evidence: Evidence, open: impl Iterator<Item = Spanning>) -> Self {
        let open = open.map(|Spanning { producer, epoch, offsets, end }| {
            let (first, last) = offsets.into_inner();
            (
                producer.0,
                Open { epoch: epoch.0, first, last, timestamp: Timestamp::NONE.0, end, crossed: Vec::new() },
            )
        });
        Self { open: open.collect(), evidence, last_batches: BTreeMap::new(), found: Vec::new() }
    }

    /// Whether the producer of a batch has a transaction that may have ended in a loss.
    fn is_in_doubt(&self, header: &BatchHeader) -> bool {
        self.open.get(&header.producer_id).is_some_and(|open| !open.crossed.is_empty())
    }

    /// `end` is the outcome of a marker whose producer is in doubt.
    fn batch(&mut self, header: &BatchHeader, end: Option<EndTxn>) {
        let (id, epoch, is_marker) =
            (header.producer_id, header.producer_epoch, header.attributes.is_control());
        if is_marker && !header.has_producer() {
            return self.open.clear();
        }
        if !header.attributes.is_transactional() {
            return;
        }
        self.last_batches.insert(id, header.base_offset);
        // A marker can have the next epoch.
        if self.open.get(&id).is_some_and(|open| open.epoch < epoch.saturating_sub(is_marker.into())) {
            self.ended_before(id, i64::MAX);
        }
        if !is_marker {
            let (first, last, timestamp) = (header.base_offset, header.last_offset().0, header.max_timestamp);
            let new = Open { epoch, first, last, timestamp, end: None, crossed: Vec::new() };
            let open = self.open.entry(id).or_insert(new);
            open.crossed.iter_mut().for_each(|loss| _ = loss.resumed_at.get_or_insert(first));
            return (open.last, open.timestamp) = (last, timestamp);
        }
        let indexed = self.evidence.aborts.get(&header.base_offset).copied();
        if let Some(aborted) = indexed {
            self.ended_before(id, aborted.first.0);
        }
        // The next epoch proves nothing: the lost marker may have raised it, or this one may be a fencing abort.
        let open = self.open.remove(&id);
        let doubts = open.map(|open| open.possible_ends(id, &open.crossed)).unwrap_or_default();
        self.keep_doubts(doubts, end, indexed.is_some());
    }

    /// `next` is the outcome of the marker after the last of them. Losses without an abort before a commit leave no doubt, nor do
    /// those within an abort that the index lists.
    fn keep_doubts(&mut self, mut doubts: Vec<(LostMarker, Aborts)>, next: Option<EndTxn>, is_indexed: bool) {
        let is_settled = |aborts| aborts == Aborts::Listed && (next == Some(EndTxn::Commit) || is_indexed);
        while doubts.pop_if(|(_, aborts)| is_settled(*aborts)).is_some() {}
        doubts.last_mut().into_iter().for_each(|(last, _)| last.otherwise = next);
        self.found.extend(doubts.into_iter().map(|(marker, _)| marker));
    }

    fn loss(&mut self, loss: &Loss, from: i64, aborts: Aborts) {
        let offsets = loss.offsets.start.max(from)..loss.offsets.end;
        if offsets.is_empty() {
            return;
        }
        let crossed = Crossed { offsets: offsets.clone(), aborts, resumed_at: None };
        self.open.values_mut().for_each(|open| open.crossed.push(crossed.clone()));
        for aborted in Vec::from_iter(self.evidence.aborts.range(offsets).map(|(_, it)| *it)) {
            let id = aborted.producer.0;
            self.ended_before(id, aborted.first.0);
            if let Some(open) = self.open.remove(&id) {
                let (offset, end) = (Some(aborted.marker.0), Some(EndTxn::Abort));
                self.found.push(LostMarker { offset, end, has_ended: true, ..open.marker(id) });
            }
        }
    }

    fn snapshot(&mut self, offset: i64, states: &ProducerStates) {
        let in_doubt = self.open.iter().filter(|(_, open)| !open.crossed.is_empty());
        for id in Vec::from_iter(in_doubt.map(|(id, _)| *id)) {
            let first = states.get(ProducerId(id)).and_then(|state| state.txn_first_offset);
            self.ended_before(id, first.unwrap_or(i64::MAX));
            self.open.entry(id).and_modify(|open| open.crossed.retain(|loss| loss.offsets.end > offset));
        }
    }

    /// The producer's current transaction begins at `next`, so an earlier one has ended in a loss.
    fn ended_before(&mut self, id: i64, next: i64) {
        let Some(mut open) = self.open.remove(&id) else { return };
        if open.first < next {
            let before = &open.crossed[..open.crossed.partition_point(|loss| loss.offsets.start < next)];
            let mut doubts = open.possible_ends(id, before);
            let is_last_lost = before.last().is_some_and(|loss| loss.resumed_at.is_none_or(|at| at >= next));
            let ended = doubts.pop_if(|_| is_last_lost).map(|(marker, aborts)| LostMarker {
                has_ended: true,
                end: marker.end.or((aborts == Aborts::Listed).then_some(EndTxn::Commit)),
                lacks_only_index: aborts == Aborts::NoIndex,
                ..marker
            });
            self.keep_doubts(doubts, ended.as_ref().and_then(|marker| marker.end), false);
            self.found.extend(ended);
            open.end = None;
            open.crossed.retain(|loss| loss.offsets.end > next);
            open.first = next;
        }
        if open.first <= open.last {
            self.open.insert(id, open);
        }
    }

    /// Gives each marker the first free offset, beginning with the markers whose last possible offset comes first. One that
    /// is not written unless the caller decides it leaves its offset free.
    fn finish(mut self) -> Vec<LostMarker> {
        let still_open = self.open.iter().flat_map(|(id, open)| open.possible_ends(*id, &open.crossed));
        self.found.extend(still_open.map(|(marker, _)| marker));
        self.found.sort_by_key(|it| (!it.has_ended, !it.is_written(), it.places.last().map(|last| last.end)));
        let mut taken = BTreeSet::from_iter(self.evidence.aborts.into_keys());
        for marker in &mut self.found {
            let interrupted_at = marker.offset.or(marker.places.first().map(|first| first.start));
            marker.is_followed = self.last_batches.get(&marker.producer).copied() > interrupted_at;
            let mut places = marker.places.iter().cloned().flatten();
            marker.offset = marker.offset.or_else(|| places.find(|at| !taken.contains(at)));
            taken.extend(marker.written_at());
        }
        self.found
    }
}

impl Open {
    const fn marker(&self, producer: i64) -> LostMarker {
        let Self { epoch, first, timestamp, end, .. } = *self;
        LostMarker {
            producer,
            first,
            offset: None,
            has_ended: false,
            end,
            is_followed: false,
            lacks_only_index: false,
            otherwise: None,
            places: Vec::new(),
            epoch,
            timestamp,
        }
    }

    /// A marker for each run of losses between the producer's batches. With the right outcome, it does no harm in the middle of a
    /// transaction.
    fn possible_ends(&self, producer: i64, losses: &[Crossed]) -> Vec<(LostMarker, Aborts)> {
        let (mut first, mut end, mut ends) = (self.first, self.end, Vec::new());
        for run in losses.chunk_by(|one, other| one.resumed_at == other.resumed_at) {
            let places = run.iter().map(|loss| loss.offsets.clone()).collect();
            let aborts = run.iter().map(|loss| loss.aborts).fold(Aborts::Listed, Aborts::min);
            ends.push((LostMarker { first, end: end.take(), places, ..self.marker(producer) }, aborts));
            first = run[0].resumed_at.unwrap_or(first);
        }
        ends
    }
}
