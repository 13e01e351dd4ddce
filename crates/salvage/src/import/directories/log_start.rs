//! A segment keeps the records that DeleteRecords has removed, and a replica that was offline has missed deletions. Each replica
//! also applies retention and repairs on its own, so only a start within a segment shows that all have to delete the records.

use super::data_dir::Bounds;
use super::lineage::Lineage;
use super::log;
use crate::import::unverified::{Doubt, Unverified};
use backup::{Partition, listed};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// What a replica shows of the log start offset.
#[derive(Clone, Debug)]
pub(crate) struct Start<'a> {
    path: &'a Path,
    /// Whether a checkpoint has it.
    pub(crate) is_known: bool,
    /// DeleteRecords has removed the records before it, or the metadata have that start.
    certain: i64,
    /// Its leader epochs begin there.
    probable: i64,
    /// The first known offset of each leader epoch. Deleted batches show those that its checkpoint no longer has.
    epochs: BTreeMap<i32, i64>,
}

impl<'a> Start<'a> {
    /// `of_tier` is the start according to the metadata. A tiered replica's own is that of its local copies.
    pub(crate) fn of(
        path: &'a Path,
        (bounds, content, lineage): (&Bounds, &Partition, &Lineage),
        of_tier: i64,
    ) -> Self {
        let checkpoint = log::epochs(path).unwrap_or_default();
        let mut epochs = BTreeMap::new();
        for (epoch, start) in
            checkpoint.starts().iter().map(|it| (it.epoch.0, it.start.0)).chain(lineage.starts())
        {
            epochs.entry(epoch).and_modify(|known| *known = start.min(*known)).or_insert(start);
        }
        let first = by_epochs(path, content.end);
        let is_tiered = path.join(seglog::TIER_FILE).exists() && content.start > bounds.disabled_to;
        let is_within_segment = log::first_batch(content).is_some_and(|first| first < bounds.start);
        let own = if is_within_segment && !is_tiered { bounds.start } else { 0 };
        // Kafka's checkpoint does not show the deletion of whole segments, which an earlier copy may have left in the folder.
        let is_at_segment = !bounds.is_start_exact && content.segments.iter().any(|it| it.base == first);
        let is_doubtful = first > content.start && (!bounds.is_start_current || is_at_segment);
        Self {
            path,
            is_known: bounds.is_start_known,
            certain: own.max(of_tier),
            probable: if is_doubtful { first } else { 0 },
            epochs,
        }
    }

    /// Where the last leader epoch that the two share ends. After an unclean election, each has other records from there on.
    fn shared_end(&self, other: &Self) -> i64 {
        let end = |it: &Self, epoch: i32| {
            let later = it.epochs.iter().find(|(later, _)| **later > epoch);
            later.map_or(i64::MAX, |(_, start)| *start)
        };
        let shared = self.epochs.keys().rfind(|epoch| other.epochs.contains_key(epoch));
        shared.map_or(0, |epoch| end(self, *epoch).min(end(other, *epoch)))
    }

    /// The highest offset of any replica within the history that it shares with this one, and its directory.
    fn highest(&self, all: &[&Self], offset: fn(&Self) -> i64) -> Option<(i64, &'a Path)> {
        let limit = |other: &Self| if other.path == self.path { i64::MAX } else { self.shared_end(other) };
        all.iter().map(|other| (offset(other).min(limit(other)), other.path)).max()
    }

    /// Leaves out this replica's records that `all` show as deleted. Returns a note about them, and the doubt about others.
    pub(crate) fn apply(
        &self,
        all: &[&Self],
        content: &mut Partition,
        how: Unverified,
    ) -> (Option<String>, Option<Doubt>) {
        let records = |content: &Partition, to: i64| {
            let end = to.min(content.end);
            let first = log::first_batch(content).filter(|_| content.start < end)?.max(content.start);
            (first < end).then(|| format!("the offsets {first} to {} of {}", end - 1, self.path.display()))
        };
        let note = self.highest(all, |it| it.certain).and_then(|(start, other)| {
            let deleted = records(content, start);
            content.trim(start);
            let witness = if other == self.path { "the metadata".into() } else { other.to_string_lossy() };
            Some(format!("{} are left out: they are deleted according to {witness}", deleted?))
        });
        let doubt = self.highest(all, |it| it.probable).and_then(|(start, other)| {
            let doubtful = records(content, start)?;
            if how == Unverified::Skip {
                content.trim(start);
            }
            Some(Doubt::of_deletion(&doubtful, other))
        });
        (note, doubt)
    }
}

/// Brokers cut the leader epochs at the log start offset, and keep none if that is the `end`. A checkpoint that was lost or is
/// outdated looks the same.
pub(crate) fn by_epochs(path: &Path, end: i64) -> i64 {
    let starts = log::epoch_checkpoint(path).ok().flatten();
    starts.map_or(0, |starts| starts.first().map_or(end, |first| first.start.0.min(end)))
}

/// The note about these topics.
pub(crate) fn note_of_unknown(topics: &BTreeSet<String>) -> Option<String> {
    (!topics.is_empty()).then(|| {
        format!(
            "the log start offsets of {} are unknown without a data directory that records them, so records that DeleteRecords has removed can come back: compare the first offsets with those of the original",
            listed(topics)
        )
    })
}
