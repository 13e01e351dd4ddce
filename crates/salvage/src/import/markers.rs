//! Writes the markers that an import lacks. A transaction whose marker is in a gap would otherwise get the outcome of
//! its producer's next one, or be aborted.

use crate::decision::Decision;
use backup::{BackupError, Outcome, Partition, Segment};
use base::Timestamp;
use seglog::AbortedTransaction;
use std::collections::BTreeMap;
use std::ops::Range;
use wire::record::{BatchHeader, EndTxn, EndTxnMarker};

/// The first offsets of an object's aborted transactions, by producer and marker. Its other transactions are committed.
pub(crate) struct Aborts(BTreeMap<(i64, i64), i64>);

#[derive(Clone, Copy, Debug)]
struct Transaction {
    first: i64,
    last: BatchHeader,
    end: Option<EndTxn>,
    /// A gap follows its last batch.
    is_cut: bool,
    /// The offset of its producer's first batch after that gap.
    next: Option<i64>,
    /// It begins with such a batch.
    follows_torn: bool,
}

/// Follows the transactions of a partition through its batches and gaps.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transactions {
    /// Those that begin before this offset have ended, so one without a marker is not simply aborted.
    pub(crate) ended_before: i64,
    open: BTreeMap<i64, Transaction>,
    /// Those that may need a marker before their producer's next batch, in the order of those batches.
    torn: Vec<Transaction>,
    /// The outcomes of the transactions that follow them, by first offset.
    successors: BTreeMap<i64, Option<EndTxn>>,
    /// The offsets that are free for markers.
    gaps: Vec<Range<i64>>,
}

/// The markers of an import.
#[derive(Debug, Default)]
pub(crate) struct Markers {
    /// With whether each has been applied.
    decisions: Vec<(Decision, bool)>,
    undecided: Vec<String>,
    notes: Vec<String>,
}

impl Aborts {
    pub(crate) fn new(aborted: impl IntoIterator<Item = AbortedTransaction>) -> Self {
        Self(aborted.into_iter().map(|it| ((it.producer.0, it.marker.0), it.first.0)).collect())
    }

    fn has(&self, batch: &BatchHeader) -> bool {
        let mut later = self.0.range((batch.producer_id, batch.base_offset)..(batch.producer_id, i64::MAX));
        later.next().is_some_and(|(_, first)| *first <= batch.base_offset)
    }
}

impl Transactions {
    pub(crate) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(crate) fn gap(&mut self, offsets: Range<i64>) {
        self.open.values_mut().for_each(|open| open.is_cut = true);
        self.gaps.push(offsets);
    }

    /// `marker` is the outcome in a control batch. `aborts` are those of the batch's object, if its footer is known.
    pub(crate) fn batch(&mut self, &header: &BatchHeader, marker: Option<EndTxn>, aborts: Option<&Aborts>) {
        let next = Some(header.base_offset);
        let is_control = header.attributes.is_control();
        if is_control && !header.has_producer() {
            let cut = std::mem::take(&mut self.open).into_values().filter(|open| open.is_cut);
            self.torn.extend(cut.map(|open| Transaction { next, ..open }));
        }
        if !header.attributes.is_transactional() {
            return;
        }
        let end = match is_control {
            true => marker,
            false => aborts.map(|aborts| if aborts.has(&header) { EndTxn::Abort } else { EndTxn::Commit }),
        };
        let mut own = Transaction {
            first: header.base_offset,
            last: header,
            end,
            is_cut: false,
            next: None,
            follows_torn: false,
        };
        if let Some(mut open) = self.open.remove(&header.producer_id) {
            open.end = open.end.or_else(|| aborts?.has(&open.last).then_some(EndTxn::Abort));
            let has_epoch = is_control || open.last.producer_epoch == header.producer_epoch;
            if !open.is_cut || (has_epoch && end.is_some() && end == open.end) {
                (own.first, own.end, own.follows_torn) = (open.first, open.end.or(end), open.follows_torn);
            } else {
                self.torn.push(Transaction { next, ..open });
                own.follows_torn = true;
            }
        }
        self.successors.extend((is_control && own.follows_torn).then_some((own.first, end)));
        self.open.extend((!is_control).then_some((header.producer_id, own)));
    }

    /// The first free offset between a transaction's last batch and its producer's next one.
    fn take_offset(&mut self, torn: &Transaction) -> Option<i64> {
        let from = self.gaps.partition_point(|gap| gap.end <= torn.last.base_offset);
        let gap = self.gaps[from..].iter_mut().find(|gap| !gap.is_empty())?;
        torn.next.is_none_or(|next| gap.start < next).then(|| gap.next())?
    }
}

impl Transaction {
    fn marker(&self, end: EndTxn, offset: i64) -> Segment {
        let BatchHeader { producer_id, producer_epoch, max_timestamp, .. } = self.last;
        let marker = EndTxnMarker { end, coordinator_epoch: 0 };
        let mut batch = marker.batch(producer_id, producer_epoch, Timestamp(max_timestamp));
        batch[..size_of::<i64>()].copy_from_slice(&offset.to_be_bytes());
        let mut segment = Segment::after(None, offset);
        segment.add_all(&batch);
        Segment { content: Some(batch.into()), ..segment }
    }
}

impl Markers {
    pub(crate) fn new(decisions: &[Decision]) -> Self {
        Self { decisions: decisions.iter().map(|it| (it.clone(), false)).collect(), ..Self::default() }
    }

    /// A topic that `is_mirror` gets the markers after its end from its link.
    pub(crate) fn write(
        &mut self,
        name: &str,
        partition: &mut Partition,
        mut all: Transactions,
        is_mirror: bool,
    ) {
        let has_ended = |open: &Transaction| open.is_cut || (open.first < all.ended_before && !is_mirror);
        let mut torn = std::mem::take(&mut all.torn);
        torn.extend(all.open.values().copied().filter(has_ended));
        torn.retain(|torn| torn.last.end_offset().0 > partition.start);
        all.gaps.extend((!is_mirror).then_some(partition.end..i64::MAX));
        // The promotion aborts what stays open.
        all.successors
            .extend(all.open.values().map(|open| (open.first, (!is_mirror).then_some(EndTxn::Abort))));
        let (mut wanted, undecided) = (Vec::new(), self.undecided.len());
        for torn in torn.into_iter().rev() {
            let id = format!("{name}@{}", torn.first);
            let inherited = torn.next.and_then(|next| *all.successors.get(&next)?);
            let end = self.outcome(&id, &torn);
            all.successors.insert(torn.first, end.or(inherited));
            wanted.extend(end.map(|end| (Some(end) == inherited, torn, end, id)));
        }
        if self.undecided.len() > undecided {
            return self.undecided[undecided..].reverse();
        }
        // A gap may have fewer offsets than open transactions. Those that would inherit another outcome go first.
        wanted.sort_by_key(|(is_optional, torn, ..)| (*is_optional, torn.next.unwrap_or(i64::MAX)));
        for (is_optional, torn, end, id) in wanted {
            let Some(offset) = all.take_offset(&torn) else {
                self.undecided.extend((!is_optional).then(|| {
                    format!("{id}: too few offsets are missing for all of the outcomes, so one decision about this gap is wrong")
                }));
                continue;
            };
            partition.segments.push(torn.marker(end, offset));
            partition.end = partition.end.max(offset + 1);
            if torn.next.is_none() {
                all.open.remove(&torn.last.producer_id);
            }
            let verb = if end == EndTxn::Commit { "committed, and may lack records," } else { "aborted" };
            let source = if torn.end.is_some() { "the tier" } else { "your decision" };
            self.notes.push(format!("the transaction {id} is {verb} by a new marker at offset {offset}, with the outcome from {source}"));
        }
        partition.segments.sort_by_key(|segment| segment.end);
        if let Some(last) = partition.segments.last_mut() {
            last.open_transactions =
                all.open.into_iter().map(|(producer, open)| (producer, open.first)).collect();
        }
    }

    /// `None` if it gets no marker. No decision reverses an outcome that the tier has.
    fn outcome(&mut self, id: &str, torn: &Transaction) -> Option<EndTxn> {
        let applies =
            |it: &Decision| torn.end.is_none() && it.transaction.as_ref().is_none_or(|own| own == id);
        let rank =
            |it: &Decision| (it.transaction.is_some(), it.verdict.marker().is_none() == torn.next.is_some());
        if let Some((decision, is_applied)) =
            self.decisions.iter_mut().filter(|(it, _)| applies(it)).max_by_key(|(it, _)| rank(it))
        {
            *is_applied = true;
            return decision.verdict.marker();
        }
        if torn.end.is_none() {
            let (producer, last) = (torn.last.producer_id, torn.last.last_offset().0);
            self.undecided.push(format!("{id}: of producer {producer}, with records up to offset {last}"));
        }
        torn.end
    }

    /// Returns the notes.
    pub(crate) fn finish(self) -> Outcome<Vec<String>> {
        if !self.undecided.is_empty() {
            return Err(BackupError::Refused(format!(
                "nothing was imported, because the markers of these transactions may be among the missing offsets:\n  {}\nFind their outcomes in their other partitions, or ask their applications. Then give --commit or --abort with each of these names, or with `all`",
                self.undecided.join("\n  ")
            )));
        }
        let unused = self.decisions.into_iter().filter(|(_, is_applied)| !is_applied);
        match unused.filter_map(|(decision, _)| decision.transaction).next() {
            Some(id) => Err(BackupError::Refused(format!(
                "{id} is no transaction with an unknown outcome: leave its option out"
            ))),
            None => Ok(self.notes),
        }
    }
}

#[cfg(test)]
mod tests;
