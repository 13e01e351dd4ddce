//! The data objects that a read has failed on. The leader reads each again, and reports it until it is intact,
//! replaced or deleted.
//!
//! A suspect has a flag in the store, which any broker may write. Sweeps find the flags, so a finding outlasts
//! restarts and failovers.

use crate::format::manifest::Entry;
use crate::format::names::TierPartition;
use crate::step::action::{Action, Outbox, Requester};
use crate::step::context::StepContext;
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::Task;
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant, Span};
use cluster::tier::ObjectName;
use std::collections::{BTreeMap, BTreeSet};

const SUSPECTS_MAX: usize = 1_024;
const RETRY_ERROR_AFTER: Span = Span::from_secs(5);
/// A loss is checked again after half a sweep interval, within these limits.
const RETRY_LOSS_AFTER: (Span, Span) = (Span::from_secs(30), Span::from_secs(600));

#[derive(Debug)]
struct Suspect {
    entry: Entry,
    /// `None` until it has been read.
    failure: Option<Failure>,
    checked_at: Option<Instant>,
    is_flagged: bool,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Idle,
    Reading(Entry),
    /// An unmounted share lacks every object, and has lost none.
    FindingMarker(Entry, Failure),
    Unflagging,
}

#[derive(Debug, Default)]
pub(crate) struct Suspects {
    pub(crate) request: RetryingRequest,
    stage: Stage,
    /// In the order of their offsets.
    known: BTreeMap<(EndOffset, ObjectName), Suspect>,
    /// Intact objects whose flags are still to be deleted.
    cleared: BTreeSet<ObjectName>,
    /// When the store has last refused one. A check that passes resets it.
    failed_at: Option<Instant>,
    /// The same for a loss.
    lost_at: Option<Instant>,
}

impl Suspect {
    fn is_lost(&self) -> bool {
        self.failure.as_ref().is_some_and(Failure::is_loss)
    }
}

impl Suspects {
    /// The committed manifest has to reach the entry.
    pub(crate) fn add(&mut self, entry: Entry, is_flagged: bool) {
        if let Some(suspect) = self.known.get_mut(&(entry.end, entry.name)) {
            suspect.is_flagged = is_flagged;
        } else if self.known.len() < SUSPECTS_MAX && !(is_flagged && self.cleared.contains(&entry.name)) {
            self.cleared.remove(&entry.name);
            let suspect = Suspect { entry, failure: None, checked_at: None, is_flagged };
            self.known.insert((entry.end, entry.name), suspect);
        }
    }

    pub(crate) fn forget(&mut self, is_replaced: impl Fn(ObjectName) -> bool) {
        self.known.retain(|(_, name), _| !is_replaced(*name));
    }

    pub(crate) fn contains(&self, entry: &Entry) -> bool {
        self.known.contains_key(&(entry.end, entry.name))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    pub(crate) fn has_flagged(&self) -> bool {
        self.known.values().any(|suspect| suspect.is_flagged)
    }

    /// False during an outage, which would make every object a suspect.
    pub(crate) fn accepts_more(&self) -> bool {
        self.known.len() < SUSPECTS_MAX && self.known.values().all(Suspect::is_lost)
    }

    pub(crate) fn are_flagged(&self) -> bool {
        self.known.values().all(|suspect| suspect.is_flagged)
    }

    pub(crate) fn unflagged(&self) -> impl Iterator<Item = (ObjectName, &Failure)> {
        let unflagged = self.known.values().filter(|suspect| !suspect.is_flagged);
        unflagged.filter_map(|suspect| Some((suspect.entry.name, suspect.failure.as_ref()?)))
    }

    /// By offset.
    pub(crate) fn losses(&self) -> impl DoubleEndedIterator<Item = &Failure> {
        self.known.values().filter(|suspect| suspect.is_lost()).flat_map(|suspect| &suspect.failure)
    }

    /// The first one that the store does not return.
    pub(crate) fn refused(&self) -> Option<(&Entry, &Failure)> {
        let mut others = self.known.values().filter(|suspect| !suspect.is_lost());
        others.find_map(|suspect| Some((&suspect.entry, suspect.failure.as_ref()?)))
    }

    pub(crate) fn step(&mut self, place: TierPartition, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        self.known.retain(|(end, _), _| *end > cx.facts.log_start);
        if !self.request.is_free(cx.now.mono) {
            return;
        }
        let task = if matches!(self.stage, Stage::FindingMarker(..)) {
            Task::ReadMarker
        } else if let Some(entry) = self.due(cx) {
            self.stage = Stage::Reading(entry);
            Task::ReadBack(vec![entry])
        } else if self.cleared.is_empty() {
            return self.request.succeed();
        } else {
            self.stage = Stage::Unflagging;
            Task::Delete(self.cleared.iter().map(|name| place.flag(*name)).collect())
        };
        out.start(&mut self.request, Action::Request(Requester::Suspects, task));
    }

    /// They take turns, so the traffic does not grow with their number.
    fn due(&self, StepContext { now, settings, .. }: &StepContext<'_>) -> Option<Entry> {
        let has_waited = |since: Option<Instant>, pause| since.is_none_or(|at| now.mono.since(at) >= pause);
        let pause = Span::from_nanos(settings.sweep_interval.as_nanos() / 2)
            .clamp(RETRY_LOSS_AFTER.0, RETRY_LOSS_AFTER.1);
        let is_due = |suspect: &&Suspect| match suspect.is_lost() {
            true => has_waited(self.lost_at, pause),
            false => suspect.failure.is_none() || has_waited(self.failed_at, RETRY_ERROR_AFTER),
        };
        Some(self.known.values().filter(is_due).min_by_key(|suspect| suspect.checked_at)?.entry)
    }

    pub(crate) fn answered(&mut self, result: Result<(), Failure>, now: Instant) {
        self.request.is_busy = false;
        match (std::mem::take(&mut self.stage), result) {
            (Stage::Reading(entry), Ok(())) => {
                let suspect = self.known.remove(&(entry.end, entry.name));
                self.cleared.extend(suspect.filter(|it| it.is_flagged).map(|_| entry.name));
                (self.failed_at, self.lost_at) = (None, None);
            }
            (Stage::Reading(entry), Err(failure)) if failure.kind == FailureKind::Missing => {
                self.stage = Stage::FindingMarker(entry, failure);
            }
            (Stage::Reading(entry) | Stage::FindingMarker(entry, _), Err(failure))
            | (Stage::FindingMarker(entry, failure), Ok(())) => self.failed(&entry, failure, now),
            (Stage::Unflagging | Stage::Idle, Ok(())) => self.cleared.clear(),
            (Stage::Unflagging | Stage::Idle, Err(failure)) => self.request.fail(failure, now),
        }
    }

    fn failed(&mut self, entry: &Entry, mut failure: Failure, now: Instant) {
        let Some(suspect) = self.known.get_mut(&(entry.end, entry.name)) else { return };
        if failure.kind == FailureKind::Store {
            failure.detail = format!("offsets {} to {}: {}", entry.first, entry.end.0 - 1, failure.detail);
        }
        // An outage does not refute a loss.
        if failure.is_loss() || !suspect.is_lost() {
            suspect.failure = Some(failure);
        }
        suspect.checked_at = Some(now);
        if suspect.is_lost() {
            self.lost_at = Some(now);
        } else {
            self.failed_at = Some(now);
        }
    }
}
