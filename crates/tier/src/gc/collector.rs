//! Deletes the objects that commits have replaced, and sweeps the partition's folder for orphans and missing objects.
//!
//! A data object is deleted only if it is on the garbage list. It gets there when a commit drops it, or when it is proven to be
//! a duplicate. Manifests, pages and flags hold no records, and go once a later manifest without them is committed. Superseded
//! manifests go first, so that restored metadata never find their manifest without its objects.

use crate::format::garbage_list::GarbageList;
use crate::format::manifest::{Entry, Manifest};
use crate::format::names::{TierPartition, parse_data_path, parse_manifest_path, parse_object_path};
use crate::gc::suspects::Suspects;
use crate::gc::sweep::Sweep;
use crate::step::action::{Action, Outbox, Requester};
use crate::step::context::StepContext;
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant, Rng, Span, planted};
use cluster::tier::ObjectName;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

const SWEEP_PAUSE_MAX: Span = Span::from_secs(24 * 3_600);
/// How soon a sweep notices that a missing object is back.
const RECHECK_AFTER: Span = Span::from_secs(30);
/// With more garbage than this, as when deletions fail, it is left to a sweep.
const GROUPS_MAX: usize = 8_192;
/// The paths of one bulk deletion.
const DELETED_MAX: usize = 1_000;

/// Paths that may be deleted from some time on.
#[derive(Debug, Default)]
pub(crate) struct Garbage {
    pub(crate) manifests: Vec<String>,
    pub(crate) objects: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Collector {
    pub(crate) request: RetryingRequest,
    /// The data objects that the last sweep has not found with their sizes, by offset.
    pub(crate) lost: Vec<Failure>,
    pub(crate) suspects: Suspects,
    /// The data objects that are in the queue, and those that earlier writers have listed.
    pub(crate) list: GarbageList,
    /// The term and the sequence number of the writer's last name.
    pub(crate) last_name: ObjectName,
    /// The sizes of the orphans that the last sweep has found, until the writer takes them.
    pub(crate) orphans: Option<BTreeMap<ObjectName, u64>>,
    /// That sweep has found no object of another writer above the mark.
    pub(crate) has_all_orphans: bool,
    /// The committed manifest is missing or corrupt.
    pub(crate) lost_manifest: Option<Failure>,
    /// The store has listed a data object, and refused to return it.
    pub(crate) unreadable: Option<Failure>,
    /// Its listing lacks one that exists.
    pub(crate) unlisted: Option<Failure>,
    /// When the last sweep that found all objects began.
    pub(crate) complete_at: Option<Instant>,
    /// The manifest is lost, or there are unreached objects above the mark, which the next commit raises.
    pub(crate) wants_commit: bool,
    /// The highest name that a sweep has found outside the manifest.
    pub(crate) highest_seen: ObjectName,
    garbage: VecDeque<(Instant, Garbage)>,
    sweep: Option<Sweep>,
    /// `None` if the next sweep is due at once.
    swept_at: Option<Instant>,
}

fn object_names<'a>(paths: impl IntoIterator<Item = &'a String>) -> BTreeSet<ObjectName> {
    paths.into_iter().filter_map(|path| parse_object_path(path)).collect()
}

fn data_names(paths: &[String]) -> impl Iterator<Item = ObjectName> {
    paths.iter().filter_map(|path| parse_data_path(path))
}

/// A random offset in the store.
fn any_offset(manifest: &Manifest, now: Instant) -> Option<EndOffset> {
    let random = Rng::new(now.as_nanos()).next_u64().cast_signed();
    Some(EndOffset(manifest.start.0 + random.checked_rem_euclid(manifest.tail.end.0 - manifest.start.0)?))
}

impl Collector {
    /// A manifest is committed, and has replaced `garbage`.
    pub(crate) fn committed(&mut self, garbage: Garbage, due: Instant) {
        if !self.lost.is_empty() {
            let replaced = BTreeSet::from_iter(&garbage.objects);
            self.lost.retain(|lost| !replaced.contains(&lost.detail));
            if self.lost.is_empty() && self.complete_at.is_none() {
                self.sweep_soon();
            }
        }
        if !self.suspects.is_empty() {
            let replaced = object_names(&garbage.objects);
            self.suspects.forget(|name| replaced.contains(&name));
        }
        if !garbage.manifests.is_empty() {
            self.garbage.push_back((due, Garbage { manifests: garbage.manifests, ..Garbage::default() }));
        }
        self.release(&garbage.objects, due);
        let is_overfull = self.garbage.len() > GROUPS_MAX && !self.request.is_busy;
        if is_overfull {
            self.garbage.clear();
        }
        if std::mem::take(&mut self.wants_commit) || is_overfull {
            self.sweep_soon();
        }
    }

    /// Queues the paths of replaced objects or duplicates, behind the manifests that may reach them.
    pub(crate) fn release(&mut self, objects: &[String], due: Instant) {
        self.list.add(data_names(objects));
        for objects in objects.chunks(DELETED_MAX).map(<[_]>::to_vec) {
            self.garbage.push_back((due, Garbage { objects, ..Garbage::default() }));
        }
    }

    /// Whether an object is already known to be lost or suspect.
    pub(crate) fn reports(&self, entry: &Entry) -> bool {
        let end = |lost: &Failure| lost.offsets.as_ref().map(|offsets| offsets.end);
        self.suspects.contains(entry) || self.lost.binary_search_by_key(&Some(entry.end), end).is_ok()
    }

    /// Has an object read again, unless it is known or has been replaced.
    pub(crate) fn suspect(&mut self, place: TierPartition, entry: Entry) {
        let path = place.data(entry.name);
        if !self.reports(&entry) && self.garbage.iter().all(|(_, it)| !it.objects.contains(&path)) {
            self.suspects.add(entry, false);
        }
    }

    pub(crate) const fn sweep_soon(&mut self) {
        self.swept_at = None;
    }

    pub(crate) fn step(
        &mut self,
        (place, manifest): (TierPartition, &Arc<Manifest>),
        StepContext { now, facts, settings, .. }: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) {
        let now = now.mono;
        if !self.request.is_free(now) {
            return;
        }
        // Every sweep reads the manifest, so it does not keep the list of a large deletion.
        let listed = manifest.garbage.as_ref().map_or(0, |list| list.names().len());
        self.wants_commit |= self.garbage.is_empty() && listed > self.list.names().len() + DELETED_MAX;
        let limit =
            if self.lost.is_empty() && self.unreadable.is_none() { SWEEP_PAUSE_MAX } else { RECHECK_AFTER };
        let is_due = self.swept_at.is_none_or(|at| now.since(at) >= settings.sweep_interval.min(limit));
        if self.sweep.is_none() && is_due && !planted!(T6) {
            let sample = any_offset(manifest, now).filter(|_| self.suspects.accepts_more());
            (self.sweep, self.swept_at) =
                (Some(Sweep::new(manifest.clone(), sample, &self.lost, now)), Some(now));
        }
        if let Some(sweep) = self.sweep.take_if(|sweep| sweep.next_task().is_none()) {
            self.end_sweep(sweep, (place, manifest), (now, facts.config.file_delete_delay));
        }
        // What a lost object has replaced may be the last copy of its records, as in a store that was reverted.
        let is_remote = |lost: &Failure| !facts.has_records_of(lost);
        let may_delete = !self.lost.first().into_iter().chain(self.suspects.losses().next()).any(is_remote);
        let task = match (self.sweep.as_ref().and_then(Sweep::next_task), self.garbage.front()) {
            (Some(task), _) => task,
            (None, Some((due, garbage))) if *due <= now && may_delete => Task::Delete(
                if garbage.manifests.is_empty() { &garbage.objects } else { &garbage.manifests }.clone(),
            ),
            (None, _) => return,
        };
        out.start(&mut self.request, Action::Request(Requester::Collector, task));
    }

    fn end_sweep(
        &mut self,
        mut sweep: Sweep,
        (place, latest): (TierPartition, &Manifest),
        (now, delay): (Instant, Span),
    ) {
        let manifest = sweep.manifest.clone();
        let queued: BTreeSet<_> =
            self.garbage.iter().flat_map(|(_, it)| it.manifests.iter().chain(&it.objects)).cloned().collect();
        sweep.rest.retain(|path, _| !queued.contains(path));
        self.unlisted = sweep.take_listing_fault();
        if latest.name == manifest.name && self.unlisted.is_none() && sweep.lost.is_empty() {
            let exists = |path| queued.contains(&path) || sweep.rest.contains_key(&path);
            self.list.retain(|name| exists(place.data(name)));
        }
        self.sort_unreached(sweep.rest, &manifest, now + delay);
        match self.has_all_orphans {
            true => {}
            false if latest.name == manifest.name => self.wants_commit = true,
            false => self.swept_at = None,
        }
        (self.lost, self.unreadable) = (sweep.lost, sweep.unreadable);
        self.lost.retain(|lost| !queued.contains(&lost.detail));
        sweep.suspects.into_iter().for_each(|(entry, is_flagged)| self.suspects.add(entry, is_flagged));
        // The lost ones become suspects again when they are back.
        let gone = object_names(queued.iter().chain(self.lost.iter().map(|lost| &lost.detail)));
        self.suspects.forget(|name| gone.contains(&name));
        self.lost_manifest = sweep.lost_manifest.filter(|_| latest.name == manifest.name);
        self.wants_commit |= self.lost_manifest.is_some();
        if self.lost.is_empty() && self.lost_manifest.is_none() {
            self.complete_at = Some(sweep.began);
        }
        self.swept_at = self.swept_at.map(|_| now);
        self.request.succeed();
    }

    /// Divides what a manifest does not reach into garbage, orphans, and the objects above its mark.
    fn sort_unreached(&mut self, unreached: BTreeMap<String, u64>, manifest: &Manifest, due: Instant) {
        let (mut garbage, mut orphans) = (Garbage::default(), BTreeMap::new());
        self.has_all_orphans = true;
        for (path, size) in unreached {
            let of_manifest = parse_manifest_path(&path).map(|found| found.name);
            let Some(name) = of_manifest.or_else(|| parse_object_path(&path)) else { continue };
            self.highest_seen = self.highest_seen.max(name);
            if manifest.name.is_none_or(|mark| name >= mark.name) {
                let is_own = name.term == self.last_name.term && name.sequence <= self.last_name.sequence;
                self.has_all_orphans &= is_own || manifest.name.is_some_and(|mark| name == mark.name);
            } else if of_manifest.is_some() {
                garbage.manifests.push(path);
            } else if parse_data_path(&path).is_none() || self.list.contains(name) || planted!(T61) {
                garbage.objects.push(path);
            } else {
                orphans.insert(name, size);
            }
        }
        self.release(&std::mem::take(&mut garbage.objects), due);
        // These manifests may also reach objects that are in the queue already.
        if !garbage.manifests.is_empty() {
            self.garbage.push_front((due, garbage));
        }
        self.orphans = Some(orphans);
    }

    pub(crate) fn answered(&mut self, place: TierPartition, result: Result<Answer, Failure>, now: Instant) {
        if let Some(sweep) = &mut self.sweep {
            if self.request.end(sweep.answered(place, result), now).is_none() {
                self.sweep = None;
                self.sweep_soon();
            }
        } else if self.request.end(result, now).is_some() {
            if let Some((_, garbage)) = self.garbage.front_mut()
                && (std::mem::take(&mut garbage.manifests).is_empty() || garbage.objects.is_empty())
            {
                self.list.remove(data_names(&garbage.objects));
                self.garbage.pop_front();
            }
            self.request.succeed();
        }
    }
}
