//! Empties the folders of tiers whose topics are deleted or no longer tiered. One broker of the cluster does that.

use crate::format::names::{
    TierPartition, parse_manifest_path, parse_object_path, parse_partition_path, parse_tier_folder,
};
use crate::gc::unknown_folders::{LIST_SOON, UnknownFolders};
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{Instant, Now, Span, Timestamp, planted};
use cluster::tier::{Phase, TierAction, TierChange, TierId, Tiers};
use std::collections::{BTreeMap, BTreeSet};

/// Longer than an upload can be in flight.
const WATCHED_FOR: Span = Span::from_secs(600);

#[derive(Debug)]
enum Stage {
    /// Without the marker, an empty listing would mean nothing.
    Marker,
    List,
    /// The last batch goes first: the manifests, and then the objects that they reach.
    Delete(Vec<Vec<String>>),
}

/// The machine.
#[derive(Debug, Default)]
pub struct Purger {
    request: RetryingRequest,
    purge: Option<(TierId, Stage)>,
    /// Its listings also show the uploads that land after a purge.
    unknown: UnknownFolders,
    /// Until when an upload may still land in the tiers that it has emptied. Their purge ends only then, so that another broker
    /// can take over.
    watched: BTreeMap<TierId, Instant>,
    /// Those in which one has.
    refilled: BTreeSet<TierId>,
    /// Watched tiers whose folders stay, and count as unknown.
    spared: BTreeSet<TierId>,
}

fn is_purging(tiers: &Tiers, id: TierId) -> bool {
    tiers.get(id).is_some_and(|tier| tier.phase == Phase::Purging)
}

/// Whether an object has a term that the metadata have not given out. They are then from before a restore of the topic (T36).
fn is_later(tiers: &Tiers, id: TierId, path: &str) -> bool {
    let name = parse_manifest_path(path).map(|manifest| manifest.name).or_else(|| parse_object_path(path));
    name.zip(parse_partition_path(path)).is_some_and(|(name, partition)| {
        tiers.point(id, partition).is_none_or(|point| name.term > point.term) && !planted!(T36)
    })
}

impl Purger {
    /// Adds the proposals that are due, and returns the next request. `now` has the earliest plausible time. Without the marker it
    /// only looks for unknown folders, and only if it `lists_unused_store`.
    pub fn step(
        &mut self,
        (tiers, lists_unused_store): (&Tiers, bool),
        (now, latest): (Now, Timestamp),
        proposals: &mut Vec<TierChange>,
    ) -> Option<(TierPartition, Task)> {
        let mut propose = |tier, action| proposals.push(TierChange { tier, partition: None, action });
        self.watched.retain(|id, _| is_purging(tiers, *id));
        self.refilled.retain(|id| is_purging(tiers, *id));
        self.spared.retain(|id| is_purging(tiers, *id));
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
            self.request.succeed();
            return None;
        }
        if !self.request.is_free(now.mono) {
            return None;
        }
        let is_due =
            |id: &TierId| tiers.has_marker && is_purging(tiers, *id) && self.emptied_until(*id).is_none();
        if self.purge.as_ref().is_none_or(|(id, _)| !is_due(id)) {
            self.purge = tiers.iter().map(|tier| tier.id).find(is_due).map(|id| (id, Stage::Marker));
        }
        let request = self.next_request(tiers, now.mono)?;
        self.request.is_busy = true;
        Some(request)
    }

    fn next_request(&self, tiers: &Tiers, now: Instant) -> Option<(TierPartition, Task)> {
        let Some((id, stage)) = &self.purge else { return self.unknown.request(tiers, now) };
        let task = match stage {
            Stage::Marker => Task::ReadMarker,
            Stage::List => Task::ListTier,
            Stage::Delete(batches) => Task::Delete(batches.last()?.clone()),
        };
        Some((TierPartition { tier: *id, ..TierPartition::NONE }, task))
    }

    /// The request has ended. `tiers` are the metadata at this time.
    pub fn answered(&mut self, result: Result<Answer, Failure>, tiers: &Tiers, now: Instant) {
        let Some((id, stage)) = self.purge.take() else {
            if let Some(Answer::Listing(folders)) = self.request.end(result, now) {
                match self.unknown.take_listed_tier() {
                    Some(id) => self.unknown.note_partitions(id, folders.into_keys(), tiers, now),
                    None => self.note_folders(folders.into_keys(), tiers, now),
                }
                self.request.succeed();
            }
            return;
        };
        let next = match (stage, self.request.end(result, now)) {
            (Stage::Marker, Some(Answer::Done)) => Stage::List,
            (_, Some(Answer::Listing(listed))) if listed.is_empty() => {
                self.request.succeed();
                self.refilled.remove(&id);
                self.watched.entry(id).or_insert(now + WATCHED_FOR);
                self.unknown.list_by(now + LIST_SOON);
                Stage::Marker
            }
            (_, Some(Answer::Listing(listed))) if listed.keys().any(|path| is_later(tiers, id, path)) => {
                return self.spare(id, now);
            }
            (_, Some(Answer::Listing(listed))) => {
                let (manifests, objects): (Vec<_>, _) =
                    listed.into_keys().partition(|path| parse_manifest_path(path).is_some());
                Stage::Delete([objects, manifests].into_iter().filter(|batch| !batch.is_empty()).collect())
            }
            (Stage::Delete(mut batches), Some(_)) if batches.len() > 1 => {
                batches.pop();
                Stage::Delete(batches)
            }
            _ => Stage::Marker,
        };
        self.purge = Some((id, next));
    }

    fn spare(&mut self, id: TierId, now: Instant) {
        self.request.succeed();
        self.refilled.remove(&id);
        self.spared.insert(id);
        self.watched.insert(id, now + LIST_SOON);
        self.unknown.list_by(now);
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
        let is_idle =
            !self.request.is_busy && self.request.failure.is_none() && self.unknown.tiers.is_empty();
        is_idle.then_some(self.unknown.list_at)
    }

    /// Whether it has listed the folders, or failed to.
    #[must_use]
    pub fn has_searched(&self) -> bool {
        self.unknown.listed_at > Instant::ZERO || self.request.failure.is_some()
    }

    /// Why purges or listings fail.
    #[must_use]
    pub const fn failure(&self) -> Option<&Failure> {
        self.request.failure.as_ref()
    }

    /// The folders of the cluster that belong to no tier. They are never deleted.
    #[must_use]
    pub fn unknown_folders(&self) -> &[String] {
        &self.unknown.tiers
    }

    /// The same for the partitions of known tiers, as of their last listing.
    pub fn unknown_partitions(&self) -> impl Iterator<Item = TierPartition> {
        self.unknown.partitions.iter().copied()
    }
}
