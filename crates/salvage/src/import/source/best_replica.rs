//! Chooses the directory that a partition is imported from, and says what it may lack.

use super::Source;
use crate::import::directories::data_dir::Witness;
use crate::import::directories::divergence::Candidate;
use crate::import::directories::lineage::Lineage;
use crate::import::directories::log;
use crate::import::directories::log_start::Start;
use crate::import::directories::replica::Replica;
use crate::import::markers::Transactions;
use crate::import::options::{DeletedSegments, Import};
use crate::import::unverified::{Doubt, Unverified};
use backup::{Outcome, Partition, Progress, listed};
use base::EndOffset;
use std::collections::BTreeMap;

/// What a replica has.
struct Scanned<'a> {
    replica: &'a Replica,
    in_sync_epoch: Option<i32>,
    witness: Witness,
    is_stale: bool,
    /// A repair has filled a gap in it.
    is_repaired: bool,
    /// Kafka's cleaner has compacted it.
    is_cleaned: bool,
    start: Start<'a>,
    content: Partition,
    transactions: Transactions,
    lineage: Lineage,
    /// They hold if it is imported.
    notes: Vec<String>,
}

impl Scanned<'_> {
    fn candidate(&self) -> Candidate<'_> {
        let Self { replica, lineage, content, witness, .. } = self;
        Candidate { path: &replica.path, lineage, end: content.end, witness: *witness }
    }

    /// The leader epoch of its last batch, and its end.
    fn last(&self) -> (Option<i32>, i64) {
        (self.content.segments.last().map(|last| last.last_batch.1), self.content.end)
    }

    /// Whether it has deleted all of its records.
    const fn is_empty(&self) -> bool {
        self.content.segments.is_empty() && self.content.end > 0
    }

    fn bytes(&self) -> u64 {
        self.content.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// The number of its offsets without a record.
    fn holes(&self) -> i64 {
        let first = self.content.segments.first().map_or(self.content.end, |first| first.base);
        self.content.end - first.min(self.content.start) - self.lineage.records
    }

    /// Whether compaction has left other records in the two. A partition directory has no checkpoint of Kafka's cleaner.
    fn is_compacted_unlike(&self, other: &Self) -> bool {
        let may_be_cleaned = self.holes() > 0 && self.witness != Witness::Metadata && !self.is_repaired;
        let is_cleaned = self.is_cleaned || other.is_cleaned;
        self.holes() != other.holes() && (may_be_cleaned || (is_cleaned && self.last() == other.last()))
    }

    /// The latest leader epoch in which it was in sync. An empty one has no batch to show it.
    fn epoch(&self) -> Option<i32> {
        self.in_sync_epoch.max(self.last().0)
    }
}

/// As in an election, the replica with the latest leader epoch wins, and then the longest one. Of equal ones, an intact one with
/// the most records wins.
fn elect<'a, 'b>(all: &'a [Scanned<'b>], how: &Import) -> Option<(&'a Scanned<'b>, Option<Doubt>)> {
    let is_compacted = all.iter().any(|it| it.is_cleaned);
    let rank = |it: &&Scanned<'_>| {
        let is_preferred = !it.is_stale || how.deleted == DeletedSegments::Include;
        let size = (-it.content.start, if is_compacted { 0 } else { it.bytes() });
        (it.last(), !it.is_repaired, is_preferred, size, it.in_sync_epoch, it.start.is_known)
    };
    let best = all.iter().max_by_key(rank)?;
    let elected = all.iter().max_by_key(|it| (it.epoch(), rank(it)))?;
    if best.is_empty() {
        return Some((elected, None));
    }
    // The epochs of an empty log do not show which history it had.
    let is_ahead = |it: &&Scanned<'_>| {
        it.is_empty() && it.content.end > best.content.end && (best.is_stale || !it.is_stale)
    };
    let ahead = all.iter().filter(is_ahead).max_by_key(|it| it.content.end);
    let Some(elected) = Some(elected).filter(|it| it.last() != best.last()).or(ahead) else {
        return Some((best, None));
    };
    let doubt = if elected.is_empty() { Doubt::of_emptied } else { Doubt::of_election };
    let doubt = doubt(&best.replica.path, &elected.replica.path);
    Some((if how.unverified == Unverified::Skip { elected } else { best }, Some(doubt)))
}

impl Source {
    /// The records of each partition of a topic. With `has_original`, the running cluster has the log start offsets.
    pub(crate) fn scan_replicas(
        &mut self,
        (replicas, has_original): (&[&Replica], bool),
        how: &Import,
        progress: &dyn Fn(Progress),
    ) -> Outcome<BTreeMap<i32, (Partition, Transactions)>> {
        let mut scanned: BTreeMap<i32, Vec<Scanned<'_>>> = BTreeMap::new();
        for replica in replicas {
            if replica.is_retained {
                self.doubts.push(replica.without_tier(replicas)?);
            }
            scanned.entry(replica.name.partition().0).or_default().push(self.scan(replica, how, progress)?);
        }
        let (mut found, mut diverged, mut uneven) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (index, all) in scanned {
            let Some((best, doubt)) = elect(&all, how) else { continue };
            let candidates = all.iter().map(Scanned::candidate);
            let (notes, doubts) = best.candidate().compare(candidates, best.content.start, doubt.is_some());
            self.notes.extend(notes);
            self.doubts.extend(doubt.into_iter().chain(doubts));
            if all.iter().any(|other| best.is_compacted_unlike(other)) {
                diverged.push(best.replica.path.display().to_string());
            }
            self.notes.extend(best.notes.iter().cloned());
            self.notes.extend(best.is_repaired.then(|| log::note_of_repair(&best.replica.path)));
            let mut content = best.content.clone();
            if !has_original && how.deleted != DeletedSegments::Include {
                let starts = Vec::from_iter(all.iter().map(|it| &it.start));
                let (note, doubt) = best.start.apply(&starts, &mut content, how.unverified);
                let (first, last) = all
                    .iter()
                    .map(|it| it.content.start)
                    .fold((i64::MAX, 0), |(a, b), it| (a.min(it), b.max(it)));
                if last > content.start || (first < content.start && note.is_none() && doubt.is_none()) {
                    uneven.push(format!(
                        "{} ({first} to {last}, imported from {})",
                        best.replica.name, content.start
                    ));
                }
                self.notes.extend(note);
                self.doubts.extend(doubt);
                if !best.start.is_known && content.start < content.end {
                    self.unknown_starts.insert(best.replica.name.topic().to_owned());
                }
            }
            found.insert(index, (content, best.transactions.clone()));
        }
        self.notes.extend((!uneven.is_empty()).then(|| {
            format!(
                "the replicas of these partitions begin at different offsets, as after retention, a repair or a missed deletion, so compare the first offsets with those of the original: {}",
                listed(uneven)
            )
        }));
        self.notes.extend((!diverged.is_empty()).then(|| {
            format!(
                "compaction has left other records in {} than in the replicas that are not imported. This matters only if an imported replica is of a Kafka broker that was offline for longer than delete.retention.ms: it then has keys that were deleted, and can show aborted records as committed, so leave out the directories of the broker that was offline",
                listed(diverged)
            )
        }));
        Ok(found)
    }

    fn scan<'a>(
        &self,
        replica: &'a Replica,
        how: &Import,
        progress: &dyn Fn(Progress),
    ) -> Outcome<Scanned<'a>> {
        let (path, bounds) = (&replica.path, self.bounds(replica)?);
        let mut notes = Vec::new();
        let (content, mut transactions, lineage) = log::scan(replica, bounds, how, &mut notes, progress)?;
        transactions.ended_before = if replica.is_retained { content.end } else { 0 };
        let tiers = self.dirs.values().flat_map(|dir| dir.tiers(replica));
        let of_tier = tiers.filter_map(|(_, state)| Some(state?.start.0)).max().unwrap_or(0);
        let start = Start::of(path, (&bounds, &content, &lineage), of_tier);
        // Kafka's leaders record their epoch before they write in it.
        let led = log::epochs(path).ok().and_then(|epochs| epochs.epoch_of(EndOffset(content.end)));
        let in_sync_epoch = bounds.in_sync_epoch.or(led.map(|epoch| epoch.0));
        Ok(Scanned {
            replica,
            in_sync_epoch,
            witness: self.witness(replica),
            is_stale: self.is_stale(replica),
            is_repaired: path.join(seglog::REPAIRS_FILE).exists(),
            is_cleaned: bounds.cleaned > 0,
            start,
            content,
            transactions,
            lineage,
            notes,
        })
    }
}
