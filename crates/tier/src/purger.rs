//! Empties the folders of tiers whose topics are deleted or no longer tiered. One broker of the cluster does that.

use crate::action::Rescued;
use crate::failure::{Failure, FailureKind};
use crate::line::Line;
use crate::names::{
    Place, parse_manifest_path, parse_object_path, parse_partition_path, parse_tier_folder, purge_flag,
};
use crate::purge_audit::{Audit, Retracted, Step};
use crate::request::{Answer, Task};
use crate::unknown_folders::{LIST_SOON, UnknownFolders};
use base::{Instant, Now, PartitionIndex, Span, Timestamp, planted};
use cluster::tier::{ObjectName, Phase, TierAction, TierChange, TierId, Tiers};
use std::collections::{BTreeMap, BTreeSet};

/// Longer than an upload can be in flight.
const WATCHED_FOR: Span = Span::from_secs(600);

#[derive(Debug)]
enum Stage {
    /// Without the marker, an empty listing would mean nothing.
    Marker,
    /// The catalog shows a commit that the metadata have lost even if listings omit it (T57).
    Catalog,
    /// The pointers of these partitions are read, since a listing may omit a later term (T43). A corrupt one may have it too.
    Pointers(Vec<PartitionIndex>),
    List,
    /// The paths of the listing are deleted once it has passed.
    Audit(Box<Audit>, Vec<String>),
    /// The flag tells the next purge that the manifests are not lost. A full store refuses it, so the deletion follows anyway.
    Flag(Vec<Vec<String>>),
    /// The last batch goes first: the manifests, then the objects that they reach, and then the flag.
    Delete(Vec<Vec<String>>),
}

/// The machine.
#[derive(Debug, Default)]
pub struct Purger {
    line: Line,
    purge: Option<(TierId, Stage)>,
    /// The tier whose commits and pointers have been checked.
    checked: Option<TierId>,
    /// Its partitions of which the store has more than the metadata know. Any of them spares it.
    ahead: BTreeSet<PartitionIndex>,
    /// Its listings also show the uploads that land after a purge.
    unknown: UnknownFolders,
    /// Until when an upload may still land in the tiers that it has emptied. Their purge ends only then, so that another broker
    /// can take over.
    watched: BTreeMap<TierId, Instant>,
    /// Those in which one has.
    refilled: BTreeSet<TierId>,
    /// Watched tiers whose folders stay, and count as unknown.
    spared: BTreeSet<TierId>,
    /// The tiers whose manifests it has begun to delete.
    cleared: BTreeSet<TierId>,
    /// It outlasts the objects that it was read from, for the uploads that land late.
    retracted: BTreeMap<TierId, Retracted>,
    rescued: Vec<(String, Rescued)>,
}

fn is_purging(tiers: &Tiers, id: TierId) -> bool {
    tiers.get(id).is_some_and(|tier| tier.phase == Phase::Purging)
}

/// Whether an object has a term that the metadata have not given out. They are then from before a restore of the topic (T36).
fn is_later(tiers: &Tiers, id: TierId, (name, partition): (ObjectName, PartitionIndex)) -> bool {
    tiers.point(id, partition).is_none_or(|point| name.term > point.term) && !planted!(T36)
}

fn parse_path(path: &str) -> Option<(ObjectName, PartitionIndex)> {
    let name = parse_manifest_path(path).map(|manifest| manifest.name).or_else(|| parse_object_path(path));
    name.zip(parse_partition_path(path))
}

fn deletion(id: TierId, paths: Vec<String>) -> Stage {
    let flag = purge_flag(id);
    let others = paths.into_iter().filter(|path| *path != flag);
    let (manifests, objects): (Vec<_>, _) = others.partition(|path| parse_manifest_path(path).is_some());
    let stage = if manifests.is_empty() { Stage::Delete } else { Stage::Flag };
    stage([vec![flag], objects, manifests].into_iter().filter(|batch| !batch.is_empty()).collect())
}

impl Purger {
    /// Adds the proposals that are due, and returns the next request. `now` has the earliest plausible time. Without the marker it
    /// only looks for unknown folders, and only if it `lists_unused_store`.
    pub fn step(
        &mut self,
        (tiers, lists_unused_store): (&Tiers, bool),
        (now, latest): (Now, Timestamp),
        proposals: &mut Vec<TierChange>,
    ) -> Option<(Place, Task)> {
        let mut propose = |tier, action| proposals.push(TierChange { tier, partition: None, action });
        self.watched.retain(|id, _| is_purging(tiers, *id));
        self.refilled.retain(|id| is_purging(tiers, *id));
        self.spared.retain(|id| is_purging(tiers, *id));
        self.cleared.retain(|id| is_purging(tiers, *id));
        self.retracted.retain(|id, _| is_purging(tiers, *id));
        self.unknown.forget_known(tiers);
        for tier in tiers.iter() {
            match tier.phase {
                Phase::Retired(delay) => propose(tier.id, TierAction::Schedule(latest.plus(delay))),
                Phase::Scheduled(at) if at <= now.wall || planted!(T18) => {
                    propose(tier.id, TierAction::Purge(at))
                }
                // Nothing is uploaded before the marker is known.
                Phase::Purging if !tiers.has_marker || self.is_watch_over(tier.id) => {
                    propose(tier.id, TierAction::Purged)
                }
                Phase::Active | Phase::Scheduled(_) | Phase::Purging | Phase::Purged => {}
            }
        }
        if !tiers.has_marker && !lists_unused_store {
            self.unknown = UnknownFolders::default();
            self.line.succeed();
            return None;
        }
        if !self.line.is_free(now.mono) {
            return None;
        }
        let is_due =
            |id: &TierId| tiers.has_marker && is_purging(tiers, *id) && self.emptied_until(*id).is_none();
        if self.purge.as_ref().is_none_or(|(id, _)| !is_due(id)) {
            self.purge = tiers.iter().map(|tier| tier.id).find(is_due).map(|id| (id, Stage::Marker));
        }
        let request = self.next_request(tiers, now.mono, latest)?;
        self.line.is_busy = true;
        Some(request)
    }

    fn next_request(&mut self, tiers: &Tiers, now: Instant, latest: Timestamp) -> Option<(Place, Task)> {
        loop {
            let Some((id, stage)) = &mut self.purge else { return self.unknown.request(tiers, now) };
            let place = Place { tier: *id, ..Place::NONE };
            match stage {
                Stage::Marker => return Some((place, Task::ReadMarker)),
                Stage::Catalog => return Some((Place::NONE, Task::ReadCatalog)),
                Stage::Pointers(rest) => {
                    return Some((Place { partition: *rest.last()?, ..place }, Task::ReadPointer));
                }
                Stage::List => return Some((place, Task::ListTier)),
                Stage::Flag(_) => return Some((place, Task::FlagPurge)),
                Stage::Delete(batches) => return Some((place, Task::Delete(batches.last()?.clone()))),
                Stage::Audit(audit, paths) => match audit.next(now, latest) {
                    Step::Request(place, task) => return Some((place, task)),
                    Step::Wait => return None,
                    Step::Rescued(name, rescued) => self.rescued.push((name, rescued)),
                    Step::Spare => self.spare(place.tier, now),
                    Step::Clear => {
                        self.cleared.insert(place.tier);
                        *stage = deletion(place.tier, std::mem::take(paths));
                    }
                },
            }
        }
    }

    /// The orphans that it has rescued since the last call, with the names of their partitions.
    pub fn take_rescued(&mut self) -> Vec<(String, Rescued)> {
        std::mem::take(&mut self.rescued)
    }

    /// The request has ended. `tiers` are the metadata at this time.
    pub fn answered(&mut self, result: Result<Answer, Failure>, tiers: &Tiers, now: Instant) {
        let Some((id, stage)) = self.purge.take() else {
            if let Some(Answer::Listing(folders)) = self.line.end(result, now) {
                match self.unknown.take_listed_tier() {
                    Some(id) => self.unknown.note_partitions(id, folders.into_keys(), tiers, now),
                    None => self.note_folders(folders.into_keys(), tiers, now),
                }
                self.line.succeed();
            }
            return;
        };
        if let Stage::Pointers(mut rest) = stage {
            let is_corrupt = result.as_ref().is_err_and(|failure| failure.kind == FailureKind::Damaged);
            if let Some(pointer) = self.line.end(Answer::pointer(result), now) {
                let is_later =
                    |index| pointer.is_some_and(|it| is_later(tiers, id, (it.manifest.name, index)));
                self.ahead.extend(rest.pop().filter(|index| is_later(*index) || is_corrupt));
            }
            let next = self.check_pointers(id, rest);
            return self.purge = Some((id, next));
        }
        if let Stage::Audit(mut audit, paths) = stage {
            let result = audit.answered(result, self.retracted.entry(id).or_default(), now);
            let is_outdated = result.as_ref().is_err_and(|failure| failure.kind != FailureKind::Store);
            let result = result.map_err(|it| it.of_orphan("the check of the objects before a purge"));
            self.line.end(result, now);
            let next = if is_outdated { Stage::Marker } else { Stage::Audit(audit, paths) };
            return self.purge = Some((id, next));
        }
        let result = if matches!(stage, Stage::Catalog) { Answer::or_empty_catalog(result) } else { result };
        let next = match (stage, self.line.end(result, now)) {
            (Stage::Marker, Some(Answer::Done)) if self.checked == Some(id) => Stage::List,
            (Stage::Marker, Some(Answer::Done)) => Stage::Catalog,
            (Stage::Catalog, Some(Answer::Catalog(catalog))) => {
                let later =
                    catalog.later_commits(tiers).filter(|(place, _)| place.tier == id && !planted!(T57));
                (self.checked, self.ahead) = (None, later.map(|(place, _)| place.partition).collect());
                self.check_pointers(id, tiers.partitions(id).filter(|_| !planted!(T43)).collect())
            }
            (_, Some(Answer::Listing(listed))) if listed.is_empty() && self.ahead.is_empty() => {
                self.line.succeed();
                self.refilled.remove(&id);
                self.watched.entry(id).or_insert(now + WATCHED_FOR);
                self.unknown.list_by(now + LIST_SOON);
                Stage::Marker
            }
            (_, Some(Answer::Listing(listed))) => {
                let later =
                    listed.keys().filter_map(|path| parse_path(path)).filter(|it| is_later(tiers, id, *it));
                self.ahead.extend(later.map(|(_, partition)| partition));
                let retracted = self.retracted.entry(id).or_default();
                let is_begun = self.cleared.contains(&id) || listed.contains_key(&purge_flag(id));
                let audit = Audit::new((id, &listed, is_begun), &self.ahead, (tiers, retracted), now);
                Stage::Audit(Box::new(audit), listed.into_keys().collect())
            }
            (Stage::Flag(batches), _) => Stage::Delete(batches),
            (Stage::Delete(mut batches), Some(_)) if batches.len() > 1 => {
                batches.pop();
                Stage::Delete(batches)
            }
            _ => Stage::Marker,
        };
        self.purge = Some((id, next));
    }

    fn check_pointers(&mut self, id: TierId, rest: Vec<PartitionIndex>) -> Stage {
        if !rest.is_empty() {
            return Stage::Pointers(rest);
        }
        self.checked = Some(id);
        Stage::List
    }

    fn spare(&mut self, id: TierId, now: Instant) {
        self.line.succeed();
        self.refilled.remove(&id);
        self.spared.insert(id);
        self.watched.insert(id, now + LIST_SOON);
        self.unknown.list_by(now);
        self.purge = None;
    }

    fn note_folders(&mut self, names: impl Iterator<Item = String>, tiers: &Tiers, now: Instant) {
        let mut unknown = Vec::new();
        for name in names {
            match parse_tier_folder(&name) {
                Some(id) if self.spared.contains(&id) => unknown.push(name),
                Some(id) if self.watched.contains_key(&id) => _ = self.refilled.insert(id),
                Some(id) if tiers.get(id).is_some_and(|tier| tier.phase != Phase::Purged) => {}
                Some(_) | None => unknown.push(name),
            }
        }
        self.unknown.note_tiers(unknown, tiers, now);
        if !self.watched.is_empty() {
            self.unknown.list_by(now + LIST_SOON);
        }
    }

    /// The end of a tier's watch, unless it is known to have objects.
    fn emptied_until(&self, id: TierId) -> Option<Instant> {
        self.watched.get(&id).copied().filter(|_| !self.refilled.contains(&id))
    }

    fn is_watch_over(&self, id: TierId) -> bool {
        self.emptied_until(id).is_some_and(|until| until <= self.unknown.listed_at)
    }

    /// When it lists the folders again, if it has nothing to report and no request in flight.
    #[must_use]
    pub fn idle_until(&self) -> Option<Instant> {
        let is_idle = !self.line.is_busy && self.line.failure.is_none() && self.unknown.tiers.is_empty();
        is_idle.then_some(self.unknown.list_at)
    }

    /// Whether it has listed the folders, or failed to.
    #[must_use]
    pub fn has_searched(&self) -> bool {
        self.unknown.listed_at > Instant::ZERO || self.line.failure.is_some()
    }

    /// Why purges or listings fail.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.line.failure.as_ref()
    }

    /// The folders of the cluster that belong to no tier. They are never deleted.
    #[must_use]
    pub fn unknown_folders(&self) -> &[String] {
        &self.unknown.tiers
    }

    /// The same for the partitions of known tiers, as of their last listing.
    pub fn unknown_partitions(&self) -> impl Iterator<Item = Place> {
        self.unknown.partitions.iter().copied()
    }
}
