//! Joins the objects of a tiered partition with its replicas' directories, from front to back. The tier takes
//! precedence; directories supply what it has lost, and the records after its end.

use super::replica_files::{ReplicaFiles, is_compacted};
use crate::import::directories::data_dir::Witness;
use crate::import::directories::log;
use crate::import::markers::{Aborts, Transactions};
use crate::import::unverified::{Doubt, Unverified};
use backup::{BackupError, Outcome, Partition, Segment, listed};
use cluster::tier::TierId;
use seglog::marker_of;
use std::ops::Range;
use tier::{Entry, Manifest};
use wire::record::{BatchHeader, parse_batches};

/// How far before the end of an object a batch is sought to compare it with a directory. Markers and gaps do not count.
const COMPARED_OFFSETS: i64 = 1_000;

pub(crate) struct Assembly<'a> {
    name: String,
    manifest: &'a Manifest,
    replicas: Vec<ReplicaFiles>,
    /// Its end is where the next batches go.
    pub(crate) content: Partition,
    pub(crate) transactions: Transactions,
    /// The offsets that nothing has, since the last report.
    gaps: Vec<Range<i64>>,
    /// The greatest timestamp from directories, likewise.
    greatest: i64,
    /// Local records stand in for compacted ones. The tier may have removed their tombstones and markers.
    has_uncompacted: bool,
    /// The offsets that are taken from unverified batches.
    unverified: Vec<Range<i64>>,
    /// Whether the store has supplied records.
    has_remote: bool,
    pub(crate) doubts: Vec<Doubt>,
    pub(crate) damage: Vec<String>,
    pub(crate) notes: Vec<String>,
}

fn in_words(gaps: &[Range<i64>]) -> String {
    listed(gaps.iter().map(|gap| format!("{} to {}", gap.start, gap.end - 1)))
}

fn append(ranges: &mut Vec<Range<i64>>, next: Range<i64>) {
    let start = ranges.pop_if(|last| last.end == next.start).map_or(next.start, |last| last.start);
    ranges.push(start..next.end);
}

/// The batches that neither compaction nor a repair has changed.
fn originals(batches: &[u8]) -> impl Iterator<Item = BatchHeader> {
    let headers = parse_batches(batches).map_while(Result::ok).map(|batch| *batch.header());
    headers.filter(|header| !header.is_compacted() && !header.attributes.is_control())
}

fn foreign(replica: &ReplicaFiles, evidence: &str) -> BackupError {
    BackupError::Refused(format!(
        "{} {evidence}, so it belongs to another topic of that name, or to another history of a snapshot. To import the directory, give the URL of its own tier, or none if it has no tier; `ottla storage verify` lists the folders. Leave it out only if you want the topic in the store",
        replica.path.display()
    ))
}

impl<'a> Assembly<'a> {
    pub(crate) fn new(name: String, manifest: &'a Manifest, replicas: Vec<ReplicaFiles>) -> Self {
        let (start, mut transactions) = (manifest.start.0, Transactions::default());
        let leader_epoch = manifest.tail.epochs.last().map_or(0, |(epoch, _)| epoch.0);
        transactions.ended_before = manifest.tail.end.0;
        let content = Partition { start, end: start, leader_epoch, ..Partition::default() };
        let (gaps, unverified, doubts, damage, notes) = Default::default();
        Self {
            name,
            manifest,
            replicas,
            content,
            transactions,
            gaps,
            greatest: -1,
            has_uncompacted: false,
            unverified,
            has_remote: false,
            doubts,
            damage,
            notes,
        }
    }

    /// A directory with all offsets of the next object.
    pub(crate) fn copy_of(&self, entry: &Entry) -> Option<&ReplicaFiles> {
        self.replicas.iter().find(|replica| replica.has_all(&(self.content.end..entry.end.0)))
    }

    /// Whether the next object is to be taken from a directory even if it is intact.
    pub(crate) fn prefers_copy_of(&self, entry: &Entry) -> bool {
        self.has_uncompacted && entry.first < self.manifest.cleaned_to && self.copy_of(entry).is_some()
    }

    fn add(&mut self, mut segment: Segment, batches: &[u8], aborts: Option<&Aborts>) {
        // Unlisted objects may overlap.
        parse_batches(batches)
            .map_while(Result::ok)
            .filter(|batch| batch.header().end_offset().0 > self.content.end)
            .for_each(|batch| {
                self.transactions.batch(batch.header(), marker_of(&batch).map(|it| it.end), aborts)
            });
        segment.add_all(batches);
        self.content.end = self.content.end.max(segment.end);
        self.content.segments.extend((segment.bytes > 0).then_some(segment));
    }

    /// Adds an object, or a block of one.
    pub(crate) fn add_remote(&mut self, segment: Segment, batches: &[u8], aborts: &Aborts) -> Outcome {
        let (next, cleaned_to) = (self.content.end, self.manifest.cleaned_to.0);
        if std::mem::take(&mut self.has_uncompacted) && next < cleaned_to {
            self.transactions.gap(next..next);
            self.doubts.push(Doubt::inseparable(format!("the records before offset {next}: no directory has the later tombstones that compaction has removed, so deleted keys may come back")));
        }
        for replica in self.replicas.iter_mut().filter(|_| next >= cleaned_to) {
            // Two histories of one snapshot have the same first batches and the same leader epochs.
            let end = segment.end.min(replica.end);
            let near_end = replica.read(&(next.max(end - COMPARED_OFFSETS)..end))?;
            let mut local = near_end.and_then(|(_, own)| originals(&own).last());
            if local.is_none() && !replica.is_compared {
                local = replica.read(&(next..end))?.and_then(|(_, own)| originals(&own).last());
            }
            let Some(local) = local else { continue };
            let remote = originals(batches)
                .find(|it| (it.base_offset..it.end_offset().0).contains(&local.base_offset));
            if remote.is_some_and(|remote| !remote.is_copy_of(&local)) {
                return Err(foreign(
                    replica,
                    &format!("has other records than the tier at offset {}", local.base_offset),
                ));
            }
            replica.is_compared |= remote.is_some();
        }
        self.has_remote = true;
        self.add(segment, batches, Some(aborts));
        Ok(())
    }

    /// Adds what the directories have up to an offset.
    pub(crate) fn fill(&mut self, end: i64, aborts: Option<&Aborts>) -> Outcome {
        while self.content.end < end {
            let wanted = self.content.end..end;
            let nearest = self
                .replicas
                .iter()
                .min_by_key(|it| (it.first_of(&wanted).unwrap_or(end), it.is_unverified_at(wanted.start)));
            let is_unverified = nearest.is_some_and(|replica| replica.is_unverified_at(wanted.start));
            let found = nearest.map_or(Ok(None), |replica| replica.read(&wanted))?;
            self.skip_to(found.as_ref().map_or(end, |(segment, _)| segment.base));
            if let Some((segment, batches)) = found {
                // The footer of a compacted object no longer lists its aborted transactions.
                let is_cleaned = segment.base < self.manifest.cleaned_to.0;
                self.has_uncompacted |= is_cleaned;
                let times = parse_batches(&batches).map_while(Result::ok).map(|it| it.header().max_timestamp);
                self.greatest = times.fold(self.greatest, i64::max);
                let base = segment.base;
                self.add(segment, &batches, aborts.filter(|_| !is_cleaned));
                if is_unverified {
                    append(&mut self.unverified, base..self.content.end);
                }
            }
        }
        Ok(())
    }

    fn skip_to(&mut self, end: i64) {
        let gap = std::mem::replace(&mut self.content.end, end)..end;
        if gap.is_empty() {
            return;
        }
        self.transactions.gap(gap.clone());
        append(&mut self.gaps, gap);
    }

    /// Says what has become of lost offsets. `expected` is their greatest timestamp, if that is known.
    pub(crate) fn report(&mut self, offsets: &Range<i64>, expected: Option<i64>, loss: &str) -> Outcome {
        let (gaps, greatest) = (std::mem::take(&mut self.gaps), std::mem::replace(&mut self.greatest, -1));
        let is_other =
            greatest >= 0 && expected.is_some_and(|it| it != greatest) && !is_compacted(self.manifest);
        let (name, unproven) =
            (&self.name, self.replicas.iter().find(|it| !it.is_compared && it.has_all(offsets)));
        if let Some(replica) = unproven.filter(|_| is_other) {
            return Err(foreign(
                replica,
                &format!("has other records than the tier at offset {}", offsets.start),
            ));
        }
        match &gaps[..] {
            [] if !self.replicas.is_empty() => {
                self.notes.push(format!("{name}: {loss}. The directories have its records"))
            }
            [] => self.damage.push(format!("{name}: {loss}")),
            [gap] if gap == offsets && expected.is_some() => self.damage.push(format!("{name}: {loss}")),
            _ => self.damage.push(format!("{name}: {loss}. That affects the offsets {}", in_words(&gaps))),
        }
        Ok(())
    }

    /// The replica whose records follow the tier end. As in an election, the latest leader epoch wins, and then the longest log.
    fn choose(&mut self, unverified: Unverified) -> Option<ReplicaFiles> {
        let (tier_end, agreeing) =
            (self.content.end, self.replicas.iter().filter(|it| it.diverges_at.is_none()));
        let rank = |it: &&ReplicaFiles| {
            (
                it.end > tier_end || !it.is_retained,
                it.latest_epoch(),
                it.end,
                !it.is_retained,
                !it.has_corrupt_end,
            )
        };
        let best = agreeing.clone().max_by_key(rank).filter(|it| it.end > tier_end || !it.is_retained)?;
        let elected = agreeing.filter(|it| !it.is_retained).max_by_key(|it| (it.elected_epoch(), rank(it)));
        let of_former = format!(
            "{} is of a former replica, so an election may have discarded its records from offset {tier_end} on",
            best.path.display()
        );
        self.doubts.push(match elected {
            Some(elected) if best.ends_like(elected) => return Some(best.clone()),
            Some(elected) if best.end <= tier_end.max(elected.first.unwrap_or(0)) => {
                return Some(elected.clone());
            }
            Some(elected) if !best.is_retained => Doubt::of_election(&best.path, &elected.path),
            _ => Doubt::separable(of_former),
        });
        if unverified == Unverified::Skip { elected } else { Some(best) }.cloned()
    }

    /// Names the directories that may be of another topic. The manifest says nothing about the records of the one that `continues` it.
    fn check_origins(&mut self, continues: Option<&ReplicaFiles>) {
        for replica in self.replicas.iter().filter(|_| self.has_remote || self.manifest.name.is_some()) {
            let Some(cause) = replica.unproven() else { continue };
            if continues.is_none_or(|it| it.path != replica.path) {
                self.notes.push(format!("{cause}. To get all of its records, import it without the URL"));
            } else if self.has_remote || replica.witness == Witness::Metadata {
                self.doubts.push(Doubt::inseparable(cause));
            } else {
                // A tier without records has nothing to compare it with.
                self.notes.push(cause);
            }
        }
    }

    /// Two histories of one snapshot have the same tier and the same leader epochs. Without a shared batch, only the last commit
    /// tells them apart.
    fn check_history(&mut self, tier: TierId, continues: &ReplicaFiles) {
        let is_open = self.has_remote && !continues.is_compared && !continues.tiers.is_empty();
        let Some(stored) = self.manifest.name.filter(|_| is_open) else { return };
        let path = continues.path.display();
        match continues.commits.get(&tier) {
            Some(own) if *own == stored => {}
            Some(own) if own.generation == stored.generation => {
                self.doubts.push(Doubt::inseparable(format!(
                    "the records of {path}: its metadata have another last commit than the store, so it is of another history, as after a return to a snapshot. Import them separately, under different names"
                )));
            }
            _ => self.notes.push(format!(
                "{path} shares no batch with the store, and no metadata of its broker have the last commit. If the cluster has returned to a snapshot, its records may be of another history than those before offset {}",
                self.content.end
            )),
        }
    }

    /// A deletion reaches the metadata before the manifest, so directories without metadata may show a later one.
    pub(crate) fn check_start(&mut self, unverified: Unverified) {
        let Partition { start, end, .. } = self.content;
        let bare = self.replicas.iter().filter(|it| it.witness != Witness::Metadata);
        let deleted = bare.filter_map(|it| Some((it.deleted_to()?.min(end), &it.path))).max();
        // Replicas also drop their copies of compacted records.
        if let Some((to, path)) = deleted.filter(|(to, _)| *to > start.max(self.manifest.cleaned_to.0)) {
            self.doubts.push(Doubt::of_deletion(&format!("the offsets {start} to {}", to - 1), path));
            if unverified == Unverified::Skip {
                self.content.trim(to);
            }
        }
    }

    /// Names the records of directories that diverge from the tier, or follow the `end` of the import.
    fn report_unused(&mut self, end: i64) {
        for replica in &self.replicas {
            let path = replica.path.display();
            let is_newer = !replica.is_retained && replica.latest_epoch() > self.content.leader_epoch;
            if let Some(offset) = replica.diverges_at.filter(|_| is_newer) {
                self.damage.push(format!("{}: the records of {path} from offset {offset} on, which differ from the tier's and have a later leader epoch. If the store is outdated, import that directory without the URL. If an unclean election has discarded them, leave it out", self.name));
            } else if let Some(offset) = replica.diverges_at {
                self.notes.push(format!("{path} diverges from the tier at offset {offset}, as after an unclean election, and is not used from there on"));
            } else if replica.end > end {
                self.notes.push(format!("{path} is of a former replica or an earlier leader epoch, so its records from offset {end} on are left out"));
            }
        }
    }

    /// Adds the records after the tier end.
    pub(crate) fn finish(&mut self, tier: TierId, unverified: Unverified) -> Outcome {
        let tier_end = self.content.end.max(self.manifest.tail.end.0);
        self.content.end = tier_end;
        if let Some(replica) = self.replicas.iter().find(|replica| replica.is_foreign_to(tier)) {
            return Err(foreign(replica, "has another tier"));
        }
        self.replicas.iter().try_for_each(|replica| replica.require_topic_of(tier))?;
        let doubts_before = self.doubts.len();
        let best = self.choose(unverified);
        if let Some(best) = &best {
            let current = self.replicas.iter().filter(|it| !it.is_retained && it.diverges_at.is_none());
            let (candidates, is_contested) =
                (current.map(ReplicaFiles::candidate), self.doubts.len() > doubts_before);
            let (notes, doubts) = best.candidate().compare(candidates, tier_end, is_contested);
            self.notes.extend(notes);
            self.doubts.extend(doubts);
        }
        let end = best.as_ref().map_or(tier_end, |best| best.end.max(tier_end));
        let continues = best.as_ref().filter(|_| end > tier_end);
        self.check_origins(continues);
        if let Some(replica) = continues {
            self.check_history(tier, replica);
        }
        self.report_unused(end);
        let Some(best) = best else { return Ok(()) };
        let path = best.path.display();
        if best.is_retained && end > tier_end {
            self.transactions.ended_before = end;
        }
        if best.has_corrupt_end {
            self.damage.push(format!(
                "{}: the end of {path} is corrupt, so its last records may be missing",
                self.name
            ));
        }
        self.replicas.sort_by_key(|it| (it.path != best.path, -it.latest_epoch()));
        for at in 1..self.replicas.len() {
            let (better, others) = self.replicas.split_at_mut(at);
            others[0].follow(better, unverified != Unverified::Skip);
        }
        self.fill(end, None)?;
        if !self.unverified.is_empty() {
            self.doubts.push(Doubt::separable(format!("the offsets {} of other directories: the leader epochs of {path} do not show whether an election has discarded them", in_words(&self.unverified))));
        }
        if !self.gaps.is_empty() {
            self.damage.push(format!(
                "{}: neither the tier nor {path} has the offsets {} intact, nor a directory with its leader epochs",
                self.name,
                in_words(&self.gaps)
            ));
        }
        if end > tier_end {
            self.notes.push(format!(
                "{}: the offsets {tier_end} to {} follow the log in {path}",
                self.name,
                end - 1
            ));
            self.notes.extend(log::note_of_uncommitted(
                &best.path,
                best.committed.map(|it| it.max(tier_end)),
                end,
            ));
            self.notes.extend(best.is_repaired.then(|| log::note_of_repair(&best.path)));
        }
        Ok(())
    }
}
