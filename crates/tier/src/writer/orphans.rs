//! Compares the uncommitted objects of earlier leaders with the log, before a commit makes them garbage (ADR 0051).
//!
//! They hold only acknowledged records. Those that the log lacks may be the last copy, so they are rescued (T29).

use super::footers::Footers;
use super::rescue::{Orphan, Rescue};
use crate::action::{Action, Asker, Inspection, Outbox};
use crate::failure::{Failure, FailureKind};
use crate::line::Line;
use crate::manifest::{Entry, Tail};
use crate::names::Place;
use crate::request::{Answer, Task};
use crate::situation::{Facts, Situation};
use crate::unlisted::{Replay, cover};
use base::{EndOffset, Instant, Rng, hit, planted};
use cluster::tier::ObjectName;

#[derive(Debug)]
enum Stage {
    /// Reads the footers and then the marker, because an unmounted share lists nothing.
    Searching,
    /// Downloads the last object of the last run.
    Downloading,
    Comparing(Orphan, Option<Box<Inspection>>),
    Rescuing(Rescue),
}

#[derive(Debug)]
pub(super) struct Orphans {
    pub(super) line: Line,
    place: Place,
    /// The orphans lie above this mark, up to this term.
    mark: Option<ObjectName>,
    last_term: u64,
    stage: Stage,
    footers: Footers,
    /// Adjacent objects of one writer. If the log has one, it has those before it.
    runs: Vec<Vec<Entry>>,
    /// Those of the last run that the log lacks, the last first.
    lacking: Vec<Orphan>,
    /// The failure that has caused this stays reported, since it may recur.
    has_restarted: bool,
}

/// `entries` are sorted by name.
fn runs_of(entries: &[Entry]) -> Vec<Vec<Entry>> {
    let of_term = |entries: &[Entry]| {
        let pieces = cover(entries.iter().copied(), EndOffset::ZERO..EndOffset(i64::MAX));
        let runs = pieces.split(|(_, entry)| entry.is_none());
        runs.map(|run| run.iter().filter_map(|(_, entry)| *entry).collect()).collect::<Vec<_>>()
    };
    entries.chunk_by(|one, next| one.name.term == next.name.term).flat_map(of_term).collect()
}

/// Consumers depend on no orphan, so its loss is only a failure of the store.
fn as_reported(failure: Failure) -> Failure {
    if failure.kind == FailureKind::NoMarker {
        return failure;
    }
    let remedy = if failure.is_loss() { ". Check the store, and who else writes to it" } else { "" };
    Failure::new(
        FailureKind::Store,
        format!("uploads wait for a check of uncommitted objects: {failure}{remedy}"),
    )
}

impl Orphans {
    pub(super) fn new(place: Place, mark: Option<ObjectName>, last_term: u64) -> Self {
        let (line, footers, runs, lacking) = Default::default();
        Self {
            line,
            place,
            mark,
            last_term,
            stage: Stage::Searching,
            footers,
            runs,
            lacking,
            has_restarted: false,
        }
    }

    /// True once all may be deleted. The records before `from` are committed or deleted.
    pub(super) fn step(
        &mut self,
        from: EndOffset,
        rng: &mut Rng,
        situation: &Situation<'_>,
        out: &mut Outbox<'_>,
    ) -> bool {
        let request = |task| Action::Request(Asker::Orphans, task);
        while self.line.is_free(situation.now.mono) {
            let next = self.runs.last().and_then(|run| run.last()).filter(|entry| entry.end > from);
            match (&self.stage, next) {
                (Stage::Searching, _) => {
                    out.start(&mut self.line, request(self.footers.next_task().unwrap_or(Task::ReadMarker)));
                }
                (Stage::Rescuing(rescue), _) => match rescue.next_request() {
                    Some(action) => out.start(&mut self.line, action),
                    None => {
                        out.push(Action::Rescued(rescue.result.clone()));
                        self.stage = Stage::Downloading;
                    }
                },
                (_, None) if self.runs.is_empty() => return true,
                (_, None) => {
                    self.runs.pop();
                    let lacking = std::mem::take(&mut self.lacking);
                    let rescue = Rescue::new(self.place, &lacking, from, rng, situation);
                    self.stage = rescue.map_or(Stage::Downloading, Stage::Rescuing);
                }
                _ if situation.facts.leads_in.is_none() => break,
                (Stage::Downloading, Some(entry)) => {
                    let replay = Replay::new(*entry, Tail::default(), situation);
                    out.start(&mut self.line, request(Task::Replay(replay.into())));
                }
                (Stage::Comparing(_, None), Some(entry)) => {
                    out.start(&mut self.line, Action::Inspect(EndOffset(entry.end.0 - 1)));
                }
                (Stage::Comparing(..), Some(_)) => self.compare(from, situation.facts),
            }
        }
        false
    }

    fn compare(&mut self, from: EndOffset, facts: &Facts) {
        let stage = std::mem::replace(&mut self.stage, Stage::Downloading);
        let (Stage::Comparing(orphan, Some(log)), Some(run)) = (stage, self.runs.last_mut()) else { return };
        // A log begins after the tier end if only the metadata have been restored.
        let has_start = run.first().is_some_and(|first| facts.local_start <= first.first.max(from));
        if (has_start && orphan.last_batch.is_some_and(|stored| log.has(&stored, facts))) || planted!(T29) {
            hit!(tier_orphan_in_log);
            run.clear();
        } else {
            run.pop();
            self.lacking.push(orphan);
        }
    }

    pub(super) fn inspected(&mut self, inspection: Inspection, now: Instant) {
        let result = Some(Box::new(inspection)).filter(|it| it.is_of_leader);
        let result = result.ok_or_else(|| Failure::new(FailureKind::Local, "its log is offline"));
        if let Stage::Comparing(_, log) = &mut self.stage {
            *log = self.line.end(result, now);
        }
    }

    pub(super) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        self.line.is_busy = false;
        match self.advance(result) {
            Ok(()) if self.has_restarted => {}
            Ok(()) => self.line.succeed(),
            Err(failure) => {
                if failure.kind != FailureKind::Store {
                    self.footers.list_again();
                    (self.stage, self.lacking, self.has_restarted) = (Stage::Searching, Vec::new(), true);
                }
                self.line.fail(as_reported(failure), now);
            }
        }
    }

    fn advance(&mut self, result: Result<Answer, Failure>) -> Result<(), Failure> {
        let answer = match result {
            Err(it) if it.kind == FailureKind::Damaged && !matches!(self.stage, Stage::Rescuing(_)) => None,
            result => Some(result?),
        };
        match &mut self.stage {
            Stage::Searching if self.footers.next_task().is_some() => {
                self.footers.answered(answer, |name| Some(name) > self.mark && name.term <= self.last_term);
            }
            Stage::Searching => {
                self.runs = runs_of(&Vec::from_iter(self.footers.found.values().copied()));
                self.stage = Stage::Downloading;
            }
            Stage::Downloading | Stage::Comparing(..) => {
                let last_batch =
                    if let Some(Answer::Replayed(it)) = answer { Some(it.last_batch) } else { None };
                if let Some(&entry) = self.runs.last().and_then(|run| run.last()) {
                    self.stage = Stage::Comparing(Orphan { entry, last_batch }, None);
                }
            }
            Stage::Rescuing(rescue) => rescue.succeeded(),
        }
        Ok(())
    }
}
