//! A new leader finds the marker and the manifest that it continues. It keeps looking for a lost manifest while that is
//! being rebuilt. It refuses a listing that lacks what the pointer names (T40).

use super::Writer;
use super::lost_commits::LostCommits;
use super::orphan_check::epoch_end;
use super::pins::Pins;
use super::probe::Listing;
use super::rebuild::Rebuilder;
use crate::action::{Action, Inspection, Outbox};
use crate::failure::{Failure, FailureKind};
use crate::garbage_list::GarbageList;
use crate::lineage::next_timeline;
use crate::manifest::Manifest;
use crate::names::{parse_data_path, parse_manifest_path, parse_object_path};
use crate::pointer::Pointer;
use crate::predecessors::Predecessors;
use crate::request::{Answer, Task};
use crate::situation::{Facts, Situation};
use base::{EndOffset, Instant, Span, hit, planted};
use cluster::tier::{ManifestName, ObjectName, TierAction, TierPoint};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How often a stopped partition lists its objects.
const RECHECK_STOP_AFTER: Span = Span::from_secs(60);

/// How far a new leader has come.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Takeover {
    Begun,
    /// The marker is written, and the metadata do not say so yet.
    MarkerWritten,
    MarkerFound,
    /// It is read first, so that all objects which it names are older than the listing.
    PointerRead(Option<Pointer>),
    Listed(Listed),
    Complete,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Listed {
    manifests: Vec<ManifestName>,
    /// The one that the pointer names, which may be lost.
    proposed: Option<ManifestName>,
    data: Vec<ObjectName>,
    /// The path of the newest object of any kind.
    newest: String,
    /// The paths in the pointer that it lacks, until they are known not to exist.
    absent: Vec<String>,
}

impl Writer {
    /// True once the writer has the manifest that it continues.
    pub(super) fn take_over(
        &mut self,
        point: &TierPoint,
        situation: &Situation<'_>,
        out: &mut Outbox<'_>,
    ) -> bool {
        let now = situation.now.mono;
        let is_complete = self.takeover == Takeover::Complete;
        self.rebuilder.take_if(|it| is_complete && !it.line.is_busy);
        if let Some(rebuilder) =
            self.rebuilder.as_mut().filter(|_| !is_complete && !self.may_be_stale && point.has_records())
        {
            let writers = self.own_pointer.as_ref().and_then(|pointer| pointer.writers.as_ref());
            rebuilder.step((point, writers.unwrap_or(&Predecessors::default())), situation, out);
        }
        let task = match &self.takeover {
            Takeover::Complete => return true,
            _ if !self.line.is_free(now) => return false,
            Takeover::Begun | Takeover::MarkerWritten if situation.has_marker => Task::ReadMarker,
            Takeover::Begun => Task::WriteMarker,
            Takeover::MarkerWritten => {
                out.push(Action::Propose(TierAction::Marker));
                return false;
            }
            Takeover::MarkerFound => {
                self.committed = point.manifest;
                Task::ReadPointer
            }
            Takeover::PointerRead(None) if self.rebuilder.is_some() && !point.is_unverified => {
                Task::ListManifests
            }
            Takeover::PointerRead(_) => Task::ListPartition,
            Takeover::Listed(Listed { absent, .. }) if !absent.is_empty() => Task::Measure(absent.clone()),
            Takeover::Listed(Listed { manifests: listed, proposed, data, newest, .. }) => {
                self.committed = point.manifest;
                let generation = point.manifest.map(|own| own.generation);
                let is_later = |it: &ManifestName| {
                    Some(*it) > point.manifest && (point.is_unverified || Some(it.generation) > generation)
                };
                let has_later = listed.iter().any(is_later);
                let uncommitted = listed.iter().chain(proposed).copied();
                self.orphans.lost_commits = LostCommits::default();
                self.orphans
                    .lost_commits
                    .add(uncommitted.filter(|it| Some(*it) > point.manifest && !point.is_unverified));
                self.orphans.pins = Pins::plan(data.clone(), point);
                self.may_be_stale = has_later || point.is_unverified || self.highest_term > point.term;
                // A manifest that is lost is not needed once its records are deleted, unless the store has a later one.
                let is_corrupt = self.line.failure.as_ref().is_some_and(|it| it.kind == FailureKind::Damaged);
                let is_missing = point.manifest.is_some_and(|own| !listed.contains(&own));
                let is_lost = !point.has_records() && !has_later && (is_missing || is_corrupt);
                match self.choose(listed, newest, point) {
                    Ok(Some(name)) if !is_lost => Task::ReadManifest(name),
                    Ok(name) => {
                        self.collector.wants_commit |= is_corrupt;
                        self.takeover =
                            self.continue_with(Arc::new(Manifest { name, ..Manifest::default() }));
                        return true;
                    }
                    Err(failure) => {
                        self.takeover = Takeover::Begun;
                        self.line.fail_until(failure, now + RECHECK_STOP_AFTER);
                        return false;
                    }
                }
            }
        };
        if matches!(task, Task::ReadMarker) {
            self.takeover = Takeover::MarkerWritten;
        }
        self.request(task, out);
        false
    }

    /// Requests a term above all in the store.
    pub(super) fn claim(&self, point: &TierPoint, token: u64, situation: &Situation<'_>) -> TierAction {
        let is_restored = self.highest_term > point.term && self.manifest.name.is_none();
        let above = if is_restored { next_timeline(self.highest_term) } else { self.highest_term };
        match epoch_end(point, situation.facts).filter(|_| situation.records_predecessors) {
            Some(writer_end) => TierAction::ClaimAfter { token, above, writer_end },
            None => TierAction::Claim { token, above },
        }
    }

    /// Only the log's epochs show whether the last writer's later uploads are lost. A deletion before the next term moves the evidence
    /// to the metadata (T37).
    pub(super) fn trim(&self, start: EndOffset, point: &TierPoint, facts: &Facts) -> TierAction {
        if self.term.is_some() {
            return TierAction::Trim(start);
        }
        TierAction::TrimUnchecked { start, writer_end: epoch_end(point, facts).unwrap_or(point.end) }
    }

    fn continue_with(&mut self, manifest: Arc<Manifest>) -> Takeover {
        let pointer = self.own_pointer.take().filter(|it| Some(it.manifest) == manifest.name);
        let lists = pointer.iter().flat_map(|it| &it.garbage).chain(&manifest.garbage);
        self.collector.list.add(lists.flat_map(GarbageList::names));
        let recorded = pointer.and_then(|it| it.writers).or_else(|| manifest.predecessors.clone());
        self.orphans.predecessors = manifest.with_own_writers(recorded.unwrap_or_default());
        self.manifest = manifest;
        self.line.succeed();
        Takeover::Complete
    }

    /// After a recovery the highest manifest counts, and otherwise the committed one.
    fn choose(
        &self,
        listed: &[ManifestName],
        newest: &str,
        point: &TierPoint,
    ) -> Result<Option<ManifestName>, Failure> {
        if point.is_unverified {
            return Ok(listed.iter().copied().max().max(point.manifest));
        }
        let generation = point.manifest.map_or(0, |own| own.generation);
        // No import takes a manifest that sorts before the committed one, so its objects are rescued instead.
        let is_later = |it: &ManifestName| Some(*it) > point.manifest && it.generation > generation + 1;
        // A term is committed before its first object is written.
        let is_ahead = self.highest_term > point.term || listed.iter().any(is_later);
        // No import finds objects that never had a manifest, so those are rescued instead.
        let has_manifest = point.manifest.is_some() || !listed.is_empty();
        if is_ahead && has_manifest && !planted!(T17) {
            Err(Failure::new(FailureKind::Ahead, newest))
        } else {
            Ok(point.manifest)
        }
    }

    pub(super) fn takeover_answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let stage = std::mem::replace(&mut self.takeover, Takeover::Begun);
        if stage == Takeover::MarkerFound {
            if let Some(pointer) = self.line.end(Answer::pointer(result), now) {
                self.own_pointer =
                    pointer.clone().filter(|it| Some(it.manifest) == self.committed).map(Box::new);
                let later = pointer.filter(|it| Some(it.manifest) > self.committed && !planted!(T40));
                self.takeover = Takeover::PointerRead(later);
            }
            return;
        }
        self.takeover = match (stage, self.line.end(result, now)) {
            (Takeover::Begun, Some(Answer::Done)) => Takeover::MarkerWritten,
            (Takeover::MarkerWritten, Some(Answer::Done)) => Takeover::MarkerFound,
            (Takeover::PointerRead(pointer), Some(Answer::Listing(listed))) => {
                Takeover::Listed(self.note_listing(&listed, pointer.as_ref()))
            }
            (Takeover::Listed(listed), Some(Answer::Listing(found))) => match found.keys().next() {
                None => Takeover::Listed(Listed { absent: Vec::new(), ..listed }),
                Some(path) => {
                    self.line.fail(Failure::unlisted(path, "exists"), now);
                    Takeover::Begun
                }
            },
            (_, Some(Answer::Manifest(manifest))) => self.continue_with(manifest),
            (Takeover::Listed(_), None) if self.line.failure.as_ref().is_some_and(Failure::is_loss) => {
                self.manifest_lost()
            }
            _ => Takeover::Begun,
        };
    }

    fn note_listing(&mut self, listed: &BTreeMap<String, u64>, pointer: Option<&Pointer>) -> Listed {
        let name = |path| parse_object_path(path).or_else(|| Some(parse_manifest_path(path)?.name));
        let (newest, path) =
            listed.keys().filter_map(|path| Some((name(path)?, &**path))).max().unwrap_or_default();
        self.highest_term = newest.term;
        if !listed.is_empty() {
            self.listing = Listing::Confirmed;
        }
        let expected = pointer.into_iter().flat_map(|pointer| pointer.paths(self.place));
        Listed {
            manifests: listed.keys().filter_map(|path| parse_manifest_path(path)).collect(),
            proposed: pointer.map(|it| it.manifest),
            data: listed.keys().filter_map(|path| parse_data_path(path)).collect(),
            newest: path.to_owned(),
            absent: expected.filter(|path| !listed.contains_key(path)).collect(),
        }
    }

    pub(crate) fn inspected(&mut self, inspection: Inspection) {
        match &mut self.rebuilder {
            Some(rebuilder) if rebuilder.line.is_busy => rebuilder.inspected(inspection),
            Some(_) | None => self.orphans.inspected(inspection),
        }
    }

    /// Begins a rebuild, or continues with its result.
    fn manifest_lost(&mut self) -> Takeover {
        let rebuilder = self.rebuilder.get_or_insert_with(|| Box::new(Rebuilder::new()));
        let Some(manifest) = rebuilder.result.take_if(|_| !self.may_be_stale) else { return Takeover::Begun };
        hit!(tier_manifest_rebuilt);
        self.is_rebuilt = true;
        self.collector.lost_manifest = self.line.failure.take();
        self.collector.wants_commit = true;
        self.continue_with(Arc::new(manifest))
    }
}
