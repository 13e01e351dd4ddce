//! Deletes local copies, and starts a log over at the tier end. Both rely on the store, so each replica first finds the marker, the
//! committed manifest and the objects in its own.

use crate::action::{Action, Asker, Outbox};
use crate::line::Line;
use crate::manifest::{Entry, Manifest, Tail, after};
use crate::request::{Answer, Failure, Task};
use crate::situation::Situation;
use base::{EndOffset, Instant, planted};
use std::sync::Arc;

/// The most objects that are checked for one deletion.
const CHECKED_MAX: usize = 256;

/// What has been found so far.
#[derive(Debug, Default)]
enum Stage {
    #[default]
    Nothing,
    Marker,
    Manifest(Arc<Manifest>),
    Page(Arc<Manifest>, Arc<Vec<Entry>>),
    /// The objects up to an offset are being checked, or are there. The footer of the oldest is read last: a store
    /// reports the size of an archived object, but does not return it.
    Objects(Arc<Manifest>, EndOffset, Option<Entry>),
}

#[derive(Debug, Default)]
pub(crate) struct Keeper {
    pub(crate) line: Line,
    stage: Stage,
}

impl Keeper {
    pub(crate) fn step(&mut self, situation: &Situation<'_>, out: &mut Outbox<'_>) {
        let Situation { facts, point, now, .. } = situation;
        if !self.line.is_free(now.mono) {
            return;
        }
        let stored = point.filter(|point| point.has_records() && !point.is_unverified);
        if facts.must_restart && point.is_none_or(|point| !point.has_records()) {
            return out.start(
                &mut self.line,
                Action::Restart(Tail::at(point.map_or(facts.tier_end, |point| point.end))),
            );
        }
        let is_wanted = facts.must_restart || facts.droppable_to > facts.local_start;
        let Some(name) = stored.and_then(|point| point.manifest).filter(|_| is_wanted) else {
            self.stage = Stage::Nothing;
            return self.line.succeed();
        };
        let request = |task| Action::Request(Asker::Keeper, task);
        let action = match &self.stage {
            _ if planted!(T12) && !facts.must_restart => Action::Drop(facts.droppable_to, Arc::default()),
            Stage::Nothing => request(Task::ReadMarker),
            Stage::Marker => request(Task::ReadManifest(name)),
            Stage::Manifest(manifest) if facts.must_restart => Action::Restart(manifest.tail.clone()),
            Stage::Manifest(manifest) => {
                match after(&manifest.pages, facts.local_start.max(facts.log_start)).first() {
                    Some(page) => request(Task::ReadPage(*page)),
                    None => self.check(manifest.clone(), &manifest.clone().entries, situation),
                }
            }
            Stage::Page(manifest, entries) => self.check(manifest.clone(), &entries.clone(), situation),
            Stage::Objects(_, _, Some(oldest)) => request(Task::ReadFooter(*oldest)),
            Stage::Objects(manifest, to, None) => Action::Drop(*to, manifest.clone()),
        };
        out.start(&mut self.line, action);
    }

    fn check(
        &mut self,
        manifest: Arc<Manifest>,
        entries: &[Entry],
        Situation { facts, .. }: &Situation<'_>,
    ) -> Action {
        let needed =
            after(entries, facts.local_start.max(facts.log_start).max(manifest.start)).iter().copied();
        let needed: Vec<_> =
            needed.take_while(|entry| entry.first < facts.droppable_to).take(CHECKED_MAX).collect();
        let to = needed.last().map_or(facts.local_start, |last| last.end.min(facts.droppable_to));
        self.stage = Stage::Objects(manifest, to, needed.first().copied());
        Action::Request(Asker::Keeper, Task::CheckSizes(needed))
    }

    pub(crate) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        self.stage = match (std::mem::take(&mut self.stage), self.line.end(result, now)) {
            (Stage::Nothing, Some(Answer::Done)) => Stage::Marker,
            (Stage::Marker, Some(Answer::Manifest(manifest))) => Stage::Manifest(manifest),
            (Stage::Manifest(manifest), Some(Answer::Page(entries))) => Stage::Page(manifest, entries),
            (checked @ Stage::Objects(..), Some(Answer::Done)) => checked,
            (Stage::Objects(manifest, to, _), Some(Answer::Footer(_))) => Stage::Objects(manifest, to, None),
            _ => Stage::Nothing,
        };
    }

    pub(crate) fn kept(&mut self, result: Result<(), Failure>, now: Instant) {
        self.stage = Stage::Nothing;
        if self.line.end(result, now).is_some() {
            self.line.succeed();
        }
    }
}
