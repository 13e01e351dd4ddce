//! What the batches of a replica show of its history.

use std::ops::Range;
use wire::record::BatchHeader;

#[derive(Clone, Debug, Default)]
pub(crate) struct Lineage {
    /// Their offsets, by leader epoch.
    epochs: Vec<(i32, Range<i64>)>,
    /// It is lower than the number of offsets after compaction.
    pub(crate) records: i64,
    /// The last one that compaction has not rewritten.
    pub(crate) last: Option<BatchHeader>,
}

impl Lineage {
    /// Takes the batches in order. An epoch that is lower than the one before it is corrupt or unknown, and is ignored.
    pub(crate) fn add(&mut self, batch: &BatchHeader) {
        let (epoch, end) = (batch.partition_leader_epoch, batch.end_offset().0);
        self.records += i64::from(batch.record_count);
        self.last = Some(*batch).filter(|batch| !batch.is_compacted()).or(self.last);
        match self.epochs.last_mut() {
            Some((last, offsets)) if *last == epoch => offsets.end = end,
            Some((last, _)) if *last > epoch => {}
            _ => self.epochs.extend((epoch >= 0).then_some((epoch, batch.base_offset..end))),
        }
    }

    /// Each leader epoch, with the base offset of its first batch.
    pub(crate) fn starts(&self) -> impl Iterator<Item = (i32, i64)> {
        self.epochs.iter().map(|(epoch, offsets)| (*epoch, offsets.start))
    }

    /// Its first offset from `from` on that `other` has in a later epoch. Compaction and retention can only hide one.
    pub(crate) fn first_superseded(&self, other: &Self, from: i64) -> Option<i64> {
        self.epochs.iter().find_map(|(epoch, offsets)| {
            let (_, later) = other.epochs.get(other.epochs.partition_point(|(own, _)| own <= epoch))?;
            Some(offsets.start.max(later.start).max(from)).filter(|first| *first < offsets.end)
        })
    }
}
