//! A new leader finds the marker and the manifest that it continues. It keeps looking for a lost manifest while that is
//! being rebuilt.

use super::Writer;
use super::rebuild::Rebuilder;
use crate::format::garbage_list::GarbageList;
use crate::format::manifest::Manifest;
use crate::format::names::{parse_manifest_path, parse_object_path};
use crate::step::action::{Action, Inspection, Outbox};
use crate::step::context::StepContext;
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::{Answer, Task};
use base::{Instant, Span, hit, planted};
use cluster::tier::{ManifestName, TierAction, TierPoint};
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
    Listed(Listed),
    Complete,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Listed {
    manifests: Vec<ManifestName>,
    /// The path of the newest object of any kind.
    newest: String,
}

impl Writer {
    /// True once the writer has the manifest that it continues.
    pub(super) fn take_over(
        &mut self,
        point: &TierPoint,
        cx: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) -> bool {
        let now = cx.now.mono;
        let is_complete = self.takeover == Takeover::Complete;
        self.rebuilder.take_if(|it| is_complete && !it.request.is_busy);
        if let Some(rebuilder) =
            self.rebuilder.as_mut().filter(|_| !is_complete && !self.may_be_stale && point.has_records())
        {
            rebuilder.step((point, &GarbageList::default()), cx, out);
        }
        let task = match &self.takeover {
            Takeover::Complete => return true,
            _ if !self.request.is_free(now) => return false,
            Takeover::Begun | Takeover::MarkerWritten if cx.has_marker => Task::ReadMarker,
            Takeover::Begun => Task::WriteMarker,
            Takeover::MarkerWritten => {
                out.push(Action::Propose(TierAction::Marker));
                return false;
            }
            Takeover::MarkerFound if self.rebuilder.is_some() && !point.is_unverified => Task::ListManifests,
            Takeover::MarkerFound => Task::ListPartition,
            Takeover::Listed(Listed { manifests: listed, newest }) => {
                self.committed = point.manifest;
                let generation = point.manifest.map(|own| own.generation);
                let is_later = |it: &ManifestName| {
                    Some(*it) > point.manifest && (point.is_unverified || Some(it.generation) > generation)
                };
                let has_later = listed.iter().any(is_later);
                self.may_be_stale = has_later || point.is_unverified || self.highest_term > point.term;
                // A manifest that is lost is not needed once its records are deleted, unless the store has a later one.
                let is_corrupt =
                    self.request.failure.as_ref().is_some_and(|it| it.kind == FailureKind::Damaged);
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
                        self.request.fail_until(failure, now + RECHECK_STOP_AFTER);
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

    fn continue_with(&mut self, manifest: Arc<Manifest>) -> Takeover {
        self.collector.list.add(manifest.garbage.iter().flat_map(GarbageList::names));
        self.manifest = manifest;
        self.request.succeed();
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
        // No import takes a manifest that sorts before the committed one, so its objects stay as orphans.
        let is_later = |it: &ManifestName| Some(*it) > point.manifest && it.generation > generation + 1;
        // A term is committed before its first object is written.
        let is_ahead = self.highest_term > point.term || listed.iter().any(is_later);
        // Objects that never had a manifest stay as orphans too.
        let has_manifest = point.manifest.is_some() || !listed.is_empty();
        if is_ahead && has_manifest && !planted!(T17) {
            Err(Failure::new(FailureKind::Ahead, newest))
        } else {
            Ok(point.manifest)
        }
    }

    pub(super) fn takeover_answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let stage = std::mem::replace(&mut self.takeover, Takeover::Begun);
        self.takeover = match (stage, self.request.end(result, now)) {
            (Takeover::Begun, Some(Answer::Done)) => Takeover::MarkerWritten,
            (Takeover::MarkerWritten, Some(Answer::Done)) => Takeover::MarkerFound,
            (Takeover::MarkerFound, Some(Answer::Listing(listed))) => {
                Takeover::Listed(self.note_listing(&listed))
            }
            (_, Some(Answer::Manifest(manifest))) => self.continue_with(manifest),
            (Takeover::Listed(_), None) if self.request.failure.as_ref().is_some_and(Failure::is_loss) => {
                self.manifest_lost()
            }
            _ => Takeover::Begun,
        };
    }

    fn note_listing(&mut self, listed: &BTreeMap<String, u64>) -> Listed {
        let name = |path| parse_object_path(path).or_else(|| Some(parse_manifest_path(path)?.name));
        let (newest, path) =
            listed.keys().filter_map(|path| Some((name(path)?, &**path))).max().unwrap_or_default();
        self.highest_term = newest.term;
        let manifests = listed.keys().filter_map(|path| parse_manifest_path(path)).collect();
        Listed { manifests, newest: path.to_owned() }
    }

    pub(crate) fn inspected(&mut self, inspection: Inspection) {
        if let Some(rebuilder) = &mut self.rebuilder {
            rebuilder.inspected(inspection);
        }
    }

    /// Begins a rebuild, or continues with its result.
    fn manifest_lost(&mut self) -> Takeover {
        let rebuilder = self.rebuilder.get_or_insert_with(|| Box::new(Rebuilder::new()));
        let Some(manifest) = rebuilder.result.take_if(|_| !self.may_be_stale) else { return Takeover::Begun };
        hit!(tier_manifest_rebuilt);
        self.is_rebuilt = true;
        self.collector.lost_manifest = self.request.failure.take();
        self.collector.wants_commit = true;
        self.continue_with(Arc::new(manifest))
    }
}
