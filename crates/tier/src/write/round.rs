//! A round uploads data objects, checks them, writes a manifest, and proposes it until the metadata have it.
//!
//! No upload outlives its round, so every object below the name of a committed manifest is reached by it or never will be.
//! A commit leads to the deletion of what it replaces, so replacements, pages and the manifest are read back first (T24).

use super::compose::{Change, Composed, compose};
use super::reupload::Lost;
use super::{Writer, cut};
use crate::format::lineage::linked;
use crate::format::manifest::{Entry, Tail, after};
use crate::format::object::Object;
use crate::step::action::{Action, Built, Outbox, Requester, UploadPlan};
use crate::step::context::StepContext;
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use base::{EndOffset, Instant, Span, hit, planted};
use cluster::tier::{ObjectName, TierAction, TierPoint};
use std::collections::VecDeque;
use std::sync::Arc;

/// The interval between commits while the disk is filling, or the store has lost objects.
const PRESSED_INTERVAL: Span = Span::from_secs(1);

/// A writer forgets older failed uploads, of which the store has few or none.
const FAILED_UPLOADS_MAX: usize = 4_096;

/// How often the topic is compared with its description.
const DESCRIBE_EVERY: Span = Span::from_secs(5);

#[derive(Debug)]
pub(super) struct Round {
    began: Instant,
    /// The state before its uploads.
    base: Tail,
    target: EndOffset,
    /// It commits nothing unless it reaches its target.
    is_atomic: bool,
    /// It takes no more objects.
    is_closed: bool,
    is_building: bool,
    /// The objects to upload again, before any new one. The first may be being built.
    lost: VecDeque<Lost>,
    uploads: Vec<Upload>,
    cleaned_to: Option<EndOffset>,
    stage: Stage,
}

#[derive(Debug)]
struct Upload {
    entry: Entry,
    /// `None` for a replacement.
    tail: Option<Tail>,
    /// The loss that it repairs.
    repairs: Option<Failure>,
    is_stored: bool,
}

#[derive(Debug)]
enum Stage {
    /// After a failure, nothing is written before the store is known to be the right one.
    Probing,
    Uploading,
    FindingMarker,
    CheckingSizes,
    /// The tasks that are left for the replacements.
    ReadingBack(VecDeque<Task>),
    Composing,
    /// The pages and the manifest are written, and the manifest is proposed when no write is left.
    Writing {
        composed: Box<Composed>,
        is_reading: bool,
    },
}

impl Upload {
    const fn new(entry: Entry, tail: Option<Tail>) -> Self {
        Self { entry, tail, repairs: None, is_stored: false }
    }
}

impl Round {
    fn tail(&self) -> &Tail {
        self.uploads.iter().rev().find_map(|upload| upload.tail.as_ref()).unwrap_or(&self.base)
    }
}

fn interval(cx: &StepContext<'_>) -> Span {
    let usual = cx.settings.commit_interval;
    if cx.facts.is_pressed { usual.min(PRESSED_INTERVAL) } else { usual }
}

impl Writer {
    /// How far the log is to be uploaded now.
    fn upload_target(&mut self, point: &TierPoint, cx: &StepContext<'_>) -> EndOffset {
        let StepContext { facts, now, settings, .. } = cx;
        let config = &facts.config;
        if facts.stable_end <= point.end
            || config.tiering.is_copy_disabled
            || point.is_unverified
            || self.is_rebuilt
        {
            self.waiting_since = None;
            return point.end;
        }
        let wait = settings.upload_interval.max(config.tiering.copy_lag.time.unwrap_or_default());
        let wait = if config.cleanup.compact { wait.min(config.compaction_lag_max) } else { wait };
        let has_waited = now.mono.since(*self.waiting_since.get_or_insert(now.mono)) >= wait;
        if has_waited || (config.cleanup.compact && !point.has_records() && facts.due_end > point.end) {
            facts.stable_end
        } else {
            facts.due_end.max(point.end)
        }
    }

    /// An import applies the manifest's settings, so an outdated retention would delete records.
    fn has_topic_changed(&mut self, point: &TierPoint, cx: &StepContext<'_>) -> bool {
        if !point.has_records() || cx.now.mono.since(self.described_at) < DESCRIBE_EVERY {
            return false;
        }
        let has_changed = (cx.describe)().differs_from(&self.manifest.description);
        if !has_changed {
            self.described_at = cx.now.mono;
        }
        has_changed
    }

    fn begin_round(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        let (now, target) = (cx.now.mono, self.upload_target(point, cx));
        let has_other_work = self.has_expired(point)
            || point.is_unverified
            || self.collector.wants_commit
            || self.cleaner.is_running()
            || self.has_topic_changed(point, cx);
        let lost = if point.is_unverified || self.is_rebuilt {
            VecDeque::new()
        } else {
            self.plan_reuploads(cx, out)
        };
        if target <= point.end && !has_other_work && lost.is_empty() {
            if self.request.is_free(now) {
                self.request.succeed();
            }
            return;
        }
        let has_losses = !lost.is_empty() || self.collector.lost_manifest.is_some();
        let pause = if has_losses { interval(cx).min(PRESSED_INTERVAL) } else { interval(cx) };
        if self.last_round.is_some_and(|last| now.since(last) < pause) || !self.request.is_free(now) {
            return;
        }
        if self.term.is_none() {
            return out
                .push(Action::Propose(TierAction::Claim { token: self.token, above: self.highest_term }));
        }
        let base = if point.start > self.manifest.tail.end {
            Tail::at(point.start)
        } else {
            self.manifest.tail.clone()
        };
        if target >= cx.facts.stable_end {
            self.waiting_since = Some(now);
        }
        if !lost.is_empty() {
            self.cleaner.abandon();
        }
        self.last_round = Some(now);
        self.round = Some(Round {
            began: now,
            target: if point.is_unverified { base.end } else { target },
            base,
            // Replicas have compacted their logs to different offsets. If another one continued the upload, it could lack the
            // tombstone of a value that this one has uploaded.
            is_atomic: self.is_rebuilt || (cx.facts.config.cleanup.compact && !point.has_records()),
            is_closed: false,
            is_building: false,
            lost,
            uploads: Vec::new(),
            cleaned_to: None,
            stage: if self.request.failure.is_some() || has_losses {
                Stage::Probing
            } else {
                Stage::Uploading
            },
        });
    }

    pub(super) fn drive_round(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        if self.round.is_none() {
            self.begin_round(point, cx, out);
        }
        self.upload(point, cx, out);
        let now = cx.now.mono;
        let Some(round) = self.round.as_ref().filter(|_| self.request.is_free(now)) else { return };
        let task = match &round.stage {
            Stage::Uploading => return,
            Stage::Probing | Stage::FindingMarker => Task::ReadMarker,
            Stage::CheckingSizes => {
                Task::CheckSizes(round.uploads.iter().map(|upload| upload.entry).collect())
            }
            Stage::Composing => return self.compose(point, cx, out),
            Stage::ReadingBack(tasks) => match tasks.front() {
                Some(task) => task.clone(),
                None => return self.compose(point, cx, out),
            },
            Stage::Writing { composed, is_reading } => match composed.writes.front() {
                Some([write, read]) => if *is_reading { read } else { write }.clone(),
                None => {
                    let (previous, next) = (self.committed, composed.manifest.point(point));
                    return out.push(Action::Propose(TierAction::Commit { previous, next }));
                }
            },
        };
        self.request(task, out);
    }

    /// Whether the log start has moved into or past objects, which only a commit releases.
    fn has_expired(&self, point: &TierPoint) -> bool {
        self.manifest.units().next().is_some() && point.start > self.manifest.start
    }

    fn upload(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        // A full store accepts no data until that commit has made room.
        let must_commit = self.has_expired(point) && !self.is_rebuilt;
        let Some(round) = self.round.as_mut().filter(|round| matches!(round.stage, Stage::Uploading)) else {
            return;
        };
        let is_late = cx.now.mono.since(round.began) >= interval(cx);
        let is_unfinished = round.tail().end < round.target || !round.lost.is_empty();
        round.cleaned_to = round.cleaned_to.or_else(|| self.cleaner.take_result());
        round.is_closed |= !is_unfinished && !round.is_building && !self.cleaner.is_running();
        let has_progress = !round.uploads.is_empty() || !(is_unfinished || self.cleaner.has_replacement());
        round.is_closed |= is_late && has_progress && !(round.is_atomic && is_unfinished);
        let may_build = is_unfinished && !round.is_building;
        if round.is_closed {
            if !round.is_building && round.uploads.iter().all(|upload| upload.is_stored) {
                round.stage = Stage::FindingMarker;
                let has_failed = self.request.failure.is_some() && is_unfinished && round.uploads.is_empty();
                if self.is_rebuilt && is_unfinished {
                    // The next round continues after these uploads.
                    let manifest = Arc::make_mut(&mut self.manifest);
                    manifest.entries.extend(round.uploads.iter().map(|upload| upload.entry));
                    manifest.tail = round.tail().clone();
                }
                if !(has_failed || (round.is_atomic && is_unfinished)) {
                    return;
                }
                if !must_commit {
                    return self.abandon_round();
                }
                self.collector.wants_commit |= !std::mem::take(&mut round.uploads).is_empty();
                round.cleaned_to = None;
                self.cleaner.abandon();
            }
        } else if !cx.may_upload && (may_build || self.cleaner.has_replacement()) {
            out.push(Action::AwaitRoom);
        } else if let Some(object) = self.cleaner.take_replacement() {
            self.add_upload(Upload::new(*object.entry(), None), object)
                .into_iter()
                .for_each(|action| out.push(action));
            self.cleaner.step(cx, out);
        } else if may_build {
            round.is_building = true;
            let (tail, to) = match round.lost.front() {
                Some(lost) => (Tail::at(lost.entry.first), lost.entry.end),
                None => (round.tail().clone(), round.target),
            };
            out.push(Action::Build(UploadPlan { epoch: self.epoch, tail, to }));
        }
    }

    fn add_upload(&mut self, mut upload: Upload, object: Object) -> Option<Action> {
        let previous =
            self.round.as_ref()?.tail().epoch_cache().epoch_of(EndOffset(upload.entry.first.0 - 1));
        let name = object.fingerprint.stamp(linked(self.next_name(), previous));
        upload.entry.name = name;
        self.uploads.insert(name);
        if self.uploads.len() > FAILED_UPLOADS_MAX {
            self.uploads.pop_first();
        }
        self.round.as_mut()?.uploads.push(upload);
        Some(Action::Request(Requester::Upload(name), Task::WriteObject(name, object)))
    }

    pub(crate) fn built(&mut self, result: Result<Option<Built>, Failure>, now: Instant) -> Option<Action> {
        let round = self.round.as_mut()?;
        round.is_building = false;
        if let Some(lost) = round.lost.pop_front() {
            let object = result.ok().flatten().map(|built| built.object);
            let Some(entry) = object.as_ref().and_then(|object| lost.replaced_by(object.entry())) else {
                self.reuploads.impossible.insert(lost.entry.name, now);
                return None;
            };
            let object = object.filter(|_| !round.is_closed)?;
            return self
                .add_upload(Upload { repairs: Some(lost.failure), ..Upload::new(entry, None) }, object);
        }
        match result {
            Ok(Some(Built { object, tail })) if !round.is_closed => {
                let entry = Entry { settled_to: tail.settled_to(), ..*object.entry() };
                return self.add_upload(Upload::new(entry, Some(tail)), object);
            }
            Ok(Some(_)) => {}
            Ok(None) => round.target = round.tail().end,
            Err(failure) => {
                round.is_closed = true;
                self.request.fail(failure, now);
            }
        }
        None
    }

    /// The round goes on with the objects before one that has failed.
    pub(super) fn uploaded(&mut self, name: ObjectName, result: Result<(), Failure>, now: Instant) {
        let Some(round) = &mut self.round else { return };
        let Some(at) = round.uploads.iter().position(|upload| upload.entry.name == name) else { return };
        let Err(failure) = result else { return round.uploads[at].is_stored = true };
        hit!(tier_upload_failed);
        if round.uploads.drain(at..).any(|upload| upload.tail.is_none()) {
            round.cleaned_to = None;
            self.cleaner.abandon();
        }
        (round.is_closed, self.collector.wants_commit, self.last_round) = (true, true, None);
        self.request.fail(failure, now);
    }

    fn abandon_round(&mut self) {
        self.collector.wants_commit |= self.round.take().is_some_and(|round| !round.uploads.is_empty());
        self.cleaner.abandon();
        (self.last_round, self.waiting_since) = (None, Some(Instant::ZERO));
    }

    pub(super) fn round_answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let is_lost = result.as_ref().is_err_and(Failure::is_loss);
        let is_done = self.request.end(result.map_err(Failure::uncommitted), now).is_some();
        let Some(round) = &mut self.round else { return };
        match &mut round.stage {
            Stage::CheckingSizes if is_lost => self.abandon_round(),
            // The new records are committed without the replacements.
            Stage::ReadingBack(_) if is_lost => {
                round.uploads.retain(|upload| upload.tail.is_some());
                (round.cleaned_to, round.stage, self.collector.wants_commit) = (None, Stage::Composing, true);
                self.cleaner.abandon();
                self.request.failure.iter().for_each(|failure| self.reuploads.fail(failure.clone(), now));
            }
            Stage::Writing { is_reading, .. } if is_lost => *is_reading = false,
            _ if !is_done => {}
            Stage::Probing => round.stage = Stage::Uploading,
            Stage::FindingMarker => {
                round.stage = if round.uploads.is_empty() { Stage::Composing } else { Stage::CheckingSizes };
            }
            Stage::CheckingSizes => {
                let replacements = round.uploads.iter().filter(|it| it.tail.is_none() && !planted!(T24));
                let replacements: Vec<_> = replacements.map(|upload| upload.entry).collect();
                round.stage = Stage::ReadingBack(Task::read_backs(&replacements).collect());
            }
            Stage::ReadingBack(tasks) => _ = tasks.pop_front(),
            Stage::Writing { composed, is_reading } => {
                *is_reading = !*is_reading && !planted!(T24);
                if !*is_reading {
                    composed.writes.pop_front();
                }
            }
            Stage::Uploading | Stage::Composing => {}
        }
    }

    /// Applies the cut of a failback to the manifest that is being adopted. False until that is done.
    fn apply_cut(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) -> bool {
        let Some(offset) = cut::pending(cx.cut, &self.manifest, point) else { return true };
        let (last, now) = (after(&self.manifest.pages, offset).first().copied(), cx.now.mono);
        if !self.load_changed_pages(|page| Some(*page) == last, |page| page.end > offset, cx, out) {
            return false;
        }
        let manifest = match cut::truncated((&self.manifest, &self.pages), offset, point) {
            Ok(manifest) => manifest,
            Err(failure) => {
                self.request.fail(failure, now);
                return false;
            }
        };
        self.round
            .iter_mut()
            .for_each(|round| (round.base, round.target) = (manifest.tail.clone(), manifest.tail.end));
        // The first sweep after the commit deletes them.
        let known = self.pages.values().flat_map(|page| &**page).chain(&self.manifest.entries);
        self.collector.list.add(known.filter(|it| it.end > manifest.tail.end).map(|it| it.name));
        self.manifest = Arc::new(manifest);
        true
    }

    fn compose(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        if !self.apply_cut(point, cx, out) {
            return;
        }
        let Some(round) = &self.round else { return };
        if self.is_rebuilt && round.tail().end.max(point.start) < point.end {
            return self.is_obsolete = true;
        }
        let entries = |is_new: bool| {
            round.uploads.iter().filter(move |it| it.tail.is_some() == is_new).map(|it| it.entry).collect()
        };
        let change = Change {
            // A rebuilt manifest that is never committed must not look like a commit that the metadata have lost.
            generation: self.manifest.name.map_or(0, |old| old.generation) + u64::from(!self.is_rebuilt),
            start: point.start.max(self.manifest.start),
            lost_page: self.lost_page.as_ref().map(|lost| lost.name),
            appended: entries(true),
            replacements: entries(false),
            tail: round.tail().clone(),
            cleaned_to: round.cleaned_to.unwrap_or(self.manifest.cleaned_to),
            list: self.collector.list.clone(),
            uploads: self.uploads.clone(),
        };
        let has_moved = change.start > self.manifest.start;
        let needed = |page: &Entry| {
            !change.replacements.is_empty()
                || (has_moved && page.first < change.start && change.start < page.end)
        };
        if !self.load_changed_pages(needed, |page| page.end <= change.start, cx, out) {
            return;
        }
        // A machine that is resumed from a snapshot of its memory would otherwise repeat the name of a manifest.
        let names = change.appended.iter().chain(&change.replacements).map(|entry| entry.name.random);
        self.rng = self.rng.fork(names.fold(cx.now.mono.as_nanos(), |all, random| all ^ random));
        let (manifest, pages, place) = (self.manifest.clone(), self.pages.clone(), self.place);
        let mut composed = compose((place, &manifest, &pages), change, cx, &mut || self.next_name());
        if planted!(T4) {
            self.collector.committed(std::mem::take(&mut composed.garbage), cx.now.mono);
        }
        if let Some(round) = &mut self.round {
            round.stage = Stage::Writing { composed: Box::new(composed), is_reading: false };
        }
        self.drive_round(point, cx, out);
    }

    /// Ends the round if the metadata have its manifest.
    pub(super) fn note_commit(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        let is_committed = |round: &mut Round| matches!(&round.stage, Stage::Writing { composed, .. } if composed.manifest.name == point.manifest);
        let Some(Round { stage: Stage::Writing { composed, .. }, target, uploads, .. }) =
            self.round.take_if(is_committed)
        else {
            return;
        };
        hit!(tier_committed);
        self.uploads.clear();
        self.is_rebuilt = false;
        self.reuploads.failure.take_if(|_| uploads.iter().any(|upload| upload.tail.is_none()));
        let repaired = uploads.into_iter().filter_map(|upload| upload.repairs);
        let repaired: Vec<_> = repaired.chain(self.collector.lost_manifest.take()).collect();
        if !repaired.is_empty() {
            hit!(tier_uploaded_again);
            self.cleaner.request.failure.take_if(|failure| repaired.contains(failure));
            out.push(Action::Reuploaded(repaired));
        }
        let Composed { manifest, garbage, .. } = *composed;
        self.collector.committed(garbage, cx.now.mono + cx.facts.config.file_delete_delay);
        self.pages.retain(|name, _| manifest.pages.first().is_some_and(|page| page.name == *name));
        self.unreadable_pages.clear();
        self.pager.succeed();
        if manifest.tail.end >= target {
            self.request.succeed();
        } else {
            self.waiting_since = Some(Instant::ZERO);
        }
        (self.manifest, self.committed, self.is_published) = (manifest, point.manifest, false);
    }
}
