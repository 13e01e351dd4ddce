//! Deletes local copies, and starts a log over at the tier end. Both rely on the store, so each replica first
//! finds the marker and the committed manifest in its own.
//!
//! Any replica may have the last intact copy, so each reads the objects back right before a deletion (T23).

use crate::format::manifest::{Entry, Manifest, Tail, after};
use crate::step::action::{Action, Outbox, Requester};
use crate::step::context::{Facts, StepContext};
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant, planted};
use cluster::tier::TierPoint;
use std::collections::VecDeque;
use std::sync::Arc;

/// The most objects that are checked for one deletion.
const CHECKED_MAX: usize = 256;
const CHECKED_BYTES_MAX: u64 = 1 << 30;

/// What is to be deleted. The offsets are those of [`Facts`].
pub(crate) struct Goal<'a> {
    pub(crate) point: Option<&'a TierPoint>,
    pub(crate) log_start: EndOffset,
    pub(crate) local_start: EndOffset,
    pub(crate) droppable_to: EndOffset,
    pub(crate) tier_end: EndOffset,
    pub(crate) must_restart: bool,
    pub(crate) reads_back: bool,
}

impl<'a> Goal<'a> {
    pub(crate) const fn of(cx: &StepContext<'a>) -> Self {
        let Facts { log_start, local_start, droppable_to, tier_end, must_restart, .. } = *cx.facts;
        let (point, reads_back) = (cx.point, cx.settings.reads_back);
        Self { point, log_start, local_start, droppable_to, tier_end, must_restart, reads_back }
    }
}

/// What has been found so far.
#[derive(Debug, Default)]
enum Stage {
    #[default]
    Nothing,
    Marker,
    Manifest(Arc<Manifest>),
    Page(Arc<Manifest>, Arc<Vec<Entry>>),
    Objects(Check),
}

/// The check of the objects up to an offset.
#[derive(Debug)]
struct Check {
    manifest: Arc<Manifest>,
    to: EndOffset,
    entries: Vec<Entry>,
    tasks: VecDeque<Task>,
    /// The number of objects that have been read back.
    passed: usize,
}

impl Check {
    fn next(&self, goal: &Goal<'_>) -> Action {
        match self.tasks.front() {
            Some(task) => Action::Request(Requester::LocalRetention, task.clone()),
            None => Action::Drop(self.to.min(goal.droppable_to), self.manifest.clone()),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct LocalRetention {
    pub(crate) request: RetryingRequest,
    stage: Stage,
    /// How many objects had passed when the last check failed. The next one takes only those, or else one
    /// object, so deletion advances to a lost object and retries download nothing else.
    passed: Option<usize>,
    /// The data object that has failed the last check.
    pub(crate) lost: Option<Entry>,
}

impl LocalRetention {
    pub(crate) fn step(&mut self, goal: &Goal<'_>, now: Instant, out: &mut Outbox<'_>) {
        let point = goal.point;
        if !self.request.is_free(now) {
            return;
        }
        let stored = point.filter(|point| point.has_records() && !point.is_unverified);
        if goal.must_restart && point.is_none_or(|point| !point.has_records()) {
            return out.start(
                &mut self.request,
                Action::Restart(Tail::at(point.map_or(goal.tier_end, |point| point.end))),
            );
        }
        let is_wanted = goal.must_restart || goal.droppable_to > goal.local_start;
        let Some(name) = stored.and_then(|point| point.manifest).filter(|_| is_wanted) else {
            self.stage = Stage::Nothing;
            return self.request.succeed();
        };
        let request = |task| Action::Request(Requester::LocalRetention, task);
        let action = match &self.stage {
            _ if planted!(T12) && !goal.must_restart => Action::Drop(goal.droppable_to, Arc::default()),
            Stage::Nothing => request(Task::ReadMarker),
            Stage::Marker => request(Task::ReadManifest(name)),
            Stage::Manifest(manifest) if goal.must_restart => Action::Restart(manifest.tail.clone()),
            Stage::Objects(_) if goal.must_restart => {
                self.stage = Stage::Nothing;
                request(Task::ReadMarker)
            }
            Stage::Manifest(manifest) => {
                match after(&manifest.pages, goal.local_start.max(goal.log_start)).first() {
                    Some(page) => request(Task::ReadPage(*page)),
                    None => self.check(manifest.clone(), &manifest.clone().entries, goal),
                }
            }
            Stage::Page(manifest, entries) => self.check(manifest.clone(), &entries.clone(), goal),
            Stage::Objects(check) => check.next(goal),
        };
        out.start(&mut self.request, action);
    }

    fn check(&mut self, manifest: Arc<Manifest>, entries: &[Entry], goal: &Goal<'_>) -> Action {
        let (from, mut bytes) = (goal.local_start.max(goal.log_start).max(manifest.start), 0);
        let is_needed = |entry: &Entry| {
            let has_room = bytes < CHECKED_BYTES_MAX;
            bytes += entry.bytes;
            has_room && entry.first < goal.droppable_to
        };
        let count = self.passed.map_or(CHECKED_MAX, |passed| passed.max(1));
        let needed: Vec<_> = after(entries, from).iter().copied().take_while(is_needed).take(count).collect();
        let to = needed.last().map_or(goal.local_start, |last| last.end);
        // Consumers need range requests, and a store reports the size of an archived object too.
        let mut tasks = VecDeque::from_iter(needed.first().copied().map(Task::ReadFooter));
        if goal.reads_back && !planted!(T23) {
            tasks.extend(Task::read_backs(&needed));
        } else {
            tasks.push_back(Task::CheckSizes(needed.clone()));
        }
        let check = Check { manifest, to, entries: needed, tasks, passed: 0 };
        let action = check.next(goal);
        self.stage = Stage::Objects(check);
        action
    }

    pub(crate) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        self.stage = match (std::mem::take(&mut self.stage), self.request.end(result, now)) {
            (Stage::Nothing, Some(Answer::Done)) => Stage::Marker,
            (Stage::Marker, Some(Answer::Manifest(manifest))) => Stage::Manifest(manifest),
            (Stage::Manifest(manifest), Some(Answer::Page(entries))) => Stage::Page(manifest, entries),
            (Stage::Objects(mut check), Some(_)) => {
                if let Some(Task::ReadBack(entries)) = check.tasks.pop_front() {
                    check.passed += entries.len();
                }
                Stage::Objects(check)
            }
            (Stage::Objects(check), None) => {
                self.passed = Some(check.passed);
                let name = self.request.failure.as_ref().and_then(Failure::lost_data).map(|(name, _)| name);
                self.lost = check.entries.into_iter().find(|entry| Some(entry.name) == name);
                Stage::Nothing
            }
            _ => Stage::Nothing,
        };
    }

    pub(crate) fn kept(&mut self, result: Result<(), Failure>, now: Instant) {
        (self.stage, self.passed) = (Stage::Nothing, None);
        if self.request.end(result, now).is_some() {
            self.request.succeed();
        }
    }
}
