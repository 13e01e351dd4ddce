//! Compares the uncommitted objects of earlier leaders with the log, before they are deleted (ADR 0051).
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
use crate::unchecked::Unchecked;
use crate::unlisted::{Replay, cover};
use base::{EndOffset, Instant, LeaderEpoch, Span, hit, planted};
use std::sync::Arc;

/// Each attempt lists the partition, and downloads an object.
const RETRY_CORRUPT_AFTER: Span = Span::from_secs(15);

#[derive(Debug)]
enum Stage {
    /// Reads the footers and then the marker, because an unmounted share lists nothing.
    Searching,
    /// Reads the log at the last object of the last run.
    Inspecting,
    /// The object is downloaded unless that settles it.
    Inspected(Arc<Inspection>),
    Comparing(Orphan, Arc<Inspection>),
    Rescuing(Rescue),
}

#[derive(Debug)]
pub(super) struct Orphans {
    pub(super) line: Line,
    place: Place,
    unchecked: Unchecked,
    stage: Stage,
    pub(super) footers: Footers,
    /// Adjacent objects of one writer.
    runs: Vec<Vec<Entry>>,
    /// The log has a batch of the last run, so the rest of that is of the same history.
    is_shared: bool,
    /// The adjacent ones of it that the log lacks, the last first.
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

/// Whether the log has lost no batch at the offsets of an object. Deletions and compaction change their size too.
fn is_whole(log: &Inspection, entry: &Entry) -> bool {
    log.intact_bytes.is_some_and(|bytes| bytes == entry.bytes || !log.is_repaired)
}

/// Consumers depend on no orphan, so its loss is only a failure of the store.
fn as_reported(failure: Failure) -> Failure {
    if failure.kind == FailureKind::NoMarker {
        return failure;
    }
    let remedy = if failure.is_loss() {
        ". Check the store and the network to it; if that object stays unreadable, move it out of the store and keep it, as it may be the last copy of its records"
    } else {
        ""
    };
    Failure::new(
        FailureKind::Store,
        format!("uploads wait for a check of uncommitted objects: {failure}{remedy}"),
    )
}

impl Orphans {
    pub(super) fn new(place: Place, unchecked: Unchecked) -> Self {
        let (line, footers, runs, lacking) = Default::default();
        Self {
            line,
            place,
            unchecked,
            stage: Stage::Searching,
            footers,
            runs,
            lacking,
            is_shared: false,
            has_restarted: false,
        }
    }

    /// True once all may be deleted. Takes the log start offset, and the state at the tier end.
    pub(super) fn step(
        &mut self,
        (start, tail): (EndOffset, &Tail),
        situation: &Situation<'_>,
        out: &mut Outbox<'_>,
    ) -> bool {
        let from = self.unchecked.from.max(start);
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
                        self.stage = Stage::Inspecting;
                    }
                },
                (_, None) if self.runs.is_empty() => return true,
                (_, None) => {
                    self.runs.pop();
                    self.is_shared = false;
                    self.rescue_lacking(from, situation);
                }
                _ if situation.facts.leads_in.is_none() => break,
                (Stage::Inspecting, Some(entry)) => {
                    out.start(
                        &mut self.line,
                        Action::Inspect(entry.first.max(from).max(tail.end)..entry.end),
                    );
                }
                (Stage::Inspected(log), Some(entry))
                    if (self.is_shared && is_whole(log, entry)) || planted!(T29) =>
                {
                    hit!(tier_orphan_in_log);
                    self.runs.last_mut().and_then(Vec::pop);
                    self.rescue_lacking(from, situation);
                }
                (Stage::Inspected(_), Some(entry)) => {
                    let replay = Replay::new(*entry, Tail::default(), situation);
                    out.start(&mut self.line, request(Task::Replay(replay.into())));
                }
                (Stage::Comparing(orphan, log), Some(_)) => {
                    self.compare(*orphan, log.clone(), tail, situation.facts);
                }
            }
        }
        false
    }

    fn compare(&mut self, orphan: Orphan, log: Arc<Inspection>, tail: &Tail, facts: &Facts) {
        let Orphan { entry, last_batch } = orphan;
        // The offsets of a late arrival may have been uploaded again, and have left the disk.
        self.is_shared |= if log.batch.is_none() && entry.end <= tail.end {
            tail.epoch_cache().epoch_of(EndOffset(entry.end.0 - 1))
                == Some(LeaderEpoch(last_batch.partition_leader_epoch))
        } else {
            log.has(&last_batch, facts)
        };
        self.stage = if self.is_shared && is_whole(&log, &entry) {
            Stage::Inspected(log)
        } else {
            self.runs.last_mut().and_then(Vec::pop);
            self.lacking.push(orphan);
            Stage::Inspecting
        };
    }

    fn rescue_lacking(&mut self, from: EndOffset, situation: &Situation<'_>) {
        let rescue = Rescue::new(self.place, &std::mem::take(&mut self.lacking), from, situation);
        self.stage = rescue.map_or(Stage::Inspecting, Stage::Rescuing);
    }

    pub(super) fn inspected(&mut self, inspection: Inspection, now: Instant) {
        let result = Some(inspection).filter(|it| it.is_of_leader);
        let result = result.ok_or_else(|| Failure::new(FailureKind::Local, "its log is offline"));
        if let Some(log) = self.line.end(result, now) {
            self.stage = Stage::Inspected(Arc::new(log));
        }
    }

    pub(super) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        self.line.is_busy = false;
        match self.advance(result) {
            Ok(()) if self.has_restarted => {}
            Ok(()) => self.line.succeed(),
            Err(failure) => {
                let is_lasting = self.has_restarted && failure.kind == FailureKind::Damaged;
                if failure.kind != FailureKind::Store {
                    self.restart();
                }
                if is_lasting {
                    self.line.fail_until(as_reported(failure), now + RETRY_CORRUPT_AFTER);
                } else {
                    self.line.fail(as_reported(failure), now);
                }
            }
        }
    }

    fn restart(&mut self) {
        self.has_restarted = true;
        if let Stage::Rescuing(rescue) = &mut self.stage
            && rescue.restart()
        {
            return;
        }
        self.footers.list_again();
        (self.stage, self.lacking) = (Stage::Searching, Vec::new());
    }

    fn advance(&mut self, result: Result<Answer, Failure>) -> Result<(), Failure> {
        // A corrupt download does not show that the object is corrupt, so none is given up.
        let answer = match result {
            Err(it) if it.kind == FailureKind::Damaged && self.footers.can_widen() => None,
            result => Some(result?),
        };
        match &mut self.stage {
            Stage::Searching if self.footers.next_task().is_some() => {
                self.footers.answered(answer, |name| self.unchecked.contains(name));
            }
            Stage::Searching => {
                if let Some(name) = self.footers.empty {
                    return Err(Failure::new(FailureKind::Damaged, self.place.data(name)));
                }
                self.runs = runs_of(&Vec::from_iter(self.footers.found.values().copied()));
                (self.stage, self.is_shared) = (Stage::Inspecting, false);
            }
            Stage::Inspecting | Stage::Comparing(..) => {}
            Stage::Inspected(log) => {
                if let Some(Answer::Replayed(it)) = answer {
                    self.stage =
                        Stage::Comparing(Orphan { entry: it.entry, last_batch: it.last_batch }, log.clone());
                }
            }
            Stage::Rescuing(rescue) => rescue.succeeded(),
        }
        Ok(())
    }
}
