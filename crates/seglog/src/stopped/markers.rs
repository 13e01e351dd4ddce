//! Finds the transaction markers among the losses of a log, so that a repair can write them again (rule B40). Without its marker, a
//! transaction would get the outcome of its producer's next one.
//!
//! A producer snapshot or a later epoch shows that a transaction has ended. The transaction index shows whether it was aborted.
//! A segment without aborts has none, but neither has one whose index was removed, so its absence shows nothing.

use super::{Begin, Loss, Piece, StoppedDir, StoppedError, Verified};
use crate::aborted::{self, AbortedTransaction};
use crate::disk::DiskError;
use crate::durable::read_small;
use crate::names::{FileKind, Stage, parse_segment_file};
use crate::producer::{self, ProducerStates};
use crate::segment::path;
use base::{ProducerEpoch, ProducerId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use wire::record::{BatchHeader, EndTxn, EndTxnMarker};

/// A transaction that was open where a loss begins, and whose marker is or may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// Where a repair writes it.
    pub(super) fn written_at(&self) -> Option<i64> {
        self.offset.filter(|_| self.has_ended || self.end.is_some())
    }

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
    /// Whether each segment that has left a file has a transaction index that lists all of its aborts.
    segments: BTreeMap<i64, bool>,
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
    has_all_aborts: bool,
    /// The offset of the producer's next batch.
    resumed_at: Option<i64>,
}

struct Search {
    evidence: Evidence,
    open: BTreeMap<i64, Open>,
    /// The base offset of the last batch of each transactional producer.
    last_batches: BTreeMap<i64, i64>,
    /// With the offsets that each marker can have.
    found: Vec<(LostMarker, Vec<Range<i64>>)>,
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
        self.verify_from(&log.name, Begin::At(from), |piece| match piece {
            Piece::Batch(batch) => {
                reach(&mut search, batch.header.base_offset);
                search.batch(&batch.header);
            }
            Piece::Loss(loss) => {
                reach(&mut search, loss.offsets.start);
                search.loss(loss, from);
            }
        })?;
        reach(&mut search, log.offsets.end);
        failure.map_or_else(|| Ok(search.finish()), |error| Err(error.into()))
    }

    /// With the aborts from an offset on.
    fn evidence(&self, log: &Verified, from: i64) -> Result<Evidence, DiskError> {
        let (dir, offsets, mut evidence) = (log.name.to_string(), from..log.offsets.end, Evidence::default());
        for entry in self.disk.list(&dir)? {
            match parse_segment_file(&entry.name) {
                Some((offset, FileKind::Snapshot, Stage::Live)) if offset <= offsets.end => {
                    evidence.snapshots.insert(offset);
                }
                Some((base, FileKind::Log | FileKind::OffsetIndex, Stage::Live)) => {
                    _ = evidence.segments.entry(base).or_default()
                }
                Some((base, FileKind::TxnIndex, Stage::Live)) => {
                    let content = read_small(&*self.disk, &format!("{dir}/{}", entry.name))?;
                    let entries = content.as_deref().and_then(aborted::decode);
                    // Compaction forgets the aborts whose records it removes, but a lagging mirror may have those.
                    evidence.segments.insert(base, entries.is_some() && base >= log.compacted_to);
                    let within = entries.into_iter().flatten().filter(|it| offsets.contains(&it.marker.0));
                    evidence.aborts.extend(within.map(|it| (it.marker.0, it)));
                }
                Some(_) | None => {}
            }
        }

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
        self.segments.contains_key(&segment)
            && self.segments.range(segment..loss.offsets.end.max(segment)).all(|(_, is_listed)| *is_listed)
            && self.snapshots.last().is_some_and(|last| *last >= loss.offsets.end)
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

    fn batch(&mut self, header: &BatchHeader) {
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
        if let Some(aborted) = self.evidence.aborts.get(&header.base_offset) {
            self.ended_before(id, aborted.first.0);
        }
        let is_in_doubt =
            |open: &Open| open.epoch == epoch && open.crossed.iter().any(|loss| !loss.has_all_aborts);
        self.found.extend(self.open.remove(&id).filter(is_in_doubt).map(|open| open.in_doubt(id)));
    }

    fn loss(&mut self, loss: &Loss, from: i64) {
        let offsets = loss.offsets.start.max(from)..loss.offsets.end;
        if offsets.is_empty() {
            return;
        }
        let crossed = Crossed {
            offsets: offsets.clone(),
            has_all_aborts: self.evidence.has_all_aborts(loss),
            resumed_at: None,
        };
        self.open.values_mut().for_each(|open| open.crossed.push(crossed.clone()));
        for aborted in Vec::from_iter(self.evidence.aborts.range(offsets).map(|(_, it)| *it)) {
            let id = aborted.producer.0;
            self.ended_before(id, aborted.first.0);
            if let Some(open) = self.open.remove(&id) {
                let marker =
                    LostMarker { offset: Some(aborted.marker.0), ..open.marker(id, Some(EndTxn::Abort)) };
                self.found.push((marker, Vec::new()));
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
            let is_possible =
                |loss: &&Crossed| loss.offsets.start < next && loss.resumed_at.is_none_or(|at| at >= next);
            let possible = Vec::from_iter(open.crossed.iter().filter(is_possible));
            let end =
                open.end.take().or(possible.iter().all(|loss| loss.has_all_aborts).then_some(EndTxn::Commit));
            let places = Vec::from_iter(possible.iter().map(|loss| loss.offsets.clone()));
            self.found.extend((!places.is_empty()).then(|| (open.marker(id, end), places)));
            open.crossed.retain(|loss| loss.offsets.end > next);
            open.first = next;
        }
        if open.first <= open.last {
            self.open.insert(id, open);
        }
    }

    /// Gives each marker the first free offset, beginning with the markers whose last possible offset comes first.
    fn finish(mut self) -> Vec<LostMarker> {
        let still_open = self.open.iter().filter(|(_, open)| !open.crossed.is_empty());
        self.found.extend(still_open.map(|(id, open)| open.in_doubt(*id)));
        self.found.sort_by_key(|(marker, places)| (!marker.has_ended, places.last().map(|last| last.end)));
        let mut taken = BTreeSet::from_iter(self.evidence.aborts.into_keys());
        let place = |(mut marker, places): (LostMarker, Vec<Range<i64>>)| {
            let interrupted_at = marker.offset.or(places.first().map(|first| first.start));
            marker.is_followed = self.last_batches.get(&marker.producer).copied() > interrupted_at;
            marker.offset =
                marker.offset.or_else(|| places.into_iter().flatten().find(|at| taken.insert(*at)));
            marker
        };
        self.found.into_iter().map(place).collect()
    }
}

impl Open {
    const fn marker(&self, producer: i64, end: Option<EndTxn>) -> LostMarker {
        let Self { epoch, first, timestamp, .. } = *self;
        LostMarker {
            producer,
            first,
            offset: None,
            has_ended: true,
            end,
            is_followed: false,
            epoch,
            timestamp,
        }
    }

    /// With the right outcome, a marker does no harm in the middle of a transaction.
    fn in_doubt(&self, producer: i64) -> (LostMarker, Vec<Range<i64>>) {
        let places = self.crossed.iter().map(|loss| loss.offsets.clone());
        (LostMarker { has_ended: false, ..self.marker(producer, self.end) }, places.collect())
    }
}
