//! Compacts the objects of a partition, one at a time and from the front.
//!
//! Each commit of its replacements leaves a valid log, and tombstones and markers go only in a later pass. So a pass can end at
//! any step.

use crate::format::manifest::{Entry, Manifest, after};
use crate::format::object::{Downloaded, Object};
use crate::step::action::{Action, Outbox, Requester};
use crate::step::compaction::{Carried, CompactionDone, CompactionStep, Input};
use crate::step::context::StepContext;
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant, Span};
use seglog::{PassRules, SteppedPass};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Noting,
    Rewriting,
    Finished,
}

#[derive(Debug)]
struct Pass {
    /// The objects up to the last one that is old enough.
    entries: Vec<Entry>,
    at: usize,
    stage: Stage,
    /// `None` while a job has it.
    carried: Option<Box<Carried>>,
    downloaded: Option<Downloaded>,
    /// A replacement that waits for its upload.
    ready: Option<Object>,
}

#[derive(Debug, Default)]
pub(crate) struct Cleaner {
    pub(crate) request: RetryingRequest,
    pass: Option<Pass>,
}

/// The leading units that `min.compaction.lag.ms` allows.
fn eligible<'e>(
    units: impl Iterator<Item = &'e Entry>,
    cleaned_to: EndOffset,
    cx: &StepContext<'_>,
) -> impl Iterator<Item = &'e Entry> {
    let (lag, now) = (cx.facts.config.compaction_lag_min, cx.now.wall);
    units.take_while(move |unit| unit.end <= cleaned_to || now.since(unit.youngest_at(now)) >= lag)
}

impl Cleaner {
    pub(crate) const fn is_running(&self) -> bool {
        self.pass.is_some()
    }

    /// Whether a pass is to begin.
    pub(crate) fn is_due(&self, manifest: &Manifest, cx: &StepContext<'_>) -> bool {
        let (config, now) = (&cx.facts.config, cx.now);
        if self.is_running() || !self.request.is_free(now.mono) || !cx.may_compact || !config.cleanup.compact
        {
            return false;
        }
        let (mut dirty, mut total, mut is_overdue) = (0, 0, false);
        for unit in eligible(manifest.units(), manifest.cleaned_to, cx) {
            total += unit.bytes;
            if unit.end > manifest.cleaned_to.max(cx.facts.log_start) {
                dirty += unit.bytes;
                is_overdue |= now.wall.since(unit.youngest_at(now.wall)) > config.compaction_lag_max;
            }
        }
        #[expect(clippy::cast_precision_loss, reason = "sizes below 8 PiB are exact")]
        let is_dirty = dirty as f64 > total as f64 * config.dirty_ratio_min;
        is_overdue || is_dirty
    }

    /// `all` are the data objects of the manifest.
    pub(crate) fn begin(&mut self, manifest: &Manifest, all: &[Entry], cx: &StepContext<'_>) {
        let StepContext { facts, now, latest, settings, .. } = cx;
        let (config, dirty_from) = (&facts.config, manifest.cleaned_to);
        let entries: Vec<_> = eligible(after(all, facts.log_start).iter(), dirty_from, cx).copied().collect();
        let delete_retention = config.delete_retention + latest.since(now.wall);
        let rules =
            PassRules { now: now.wall, delete_retention, dirty_from, memory: settings.sizes.key_bytes };
        let period =
            if config.cleanup.delete && config.retention.is_some() { config.segment_age } else { Span::MAX };
        let pass = SteppedPass::new(rules, manifest.tail.producer_states());
        let carried = Some(Box::new(Carried::new(pass, settings.sizes, period)));
        let at = entries.partition_point(|entry| entry.end <= dirty_from);
        self.pass = Some(Pass { entries, at, stage: Stage::Noting, carried, downloaded: None, ready: None });
    }

    pub(crate) fn step(&mut self, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        let Some(pass) =
            self.pass.as_mut().filter(|pass| pass.ready.is_none() && pass.stage != Stage::Finished)
        else {
            return;
        };
        let Some(cleaned_to) =
            pass.carried.as_ref().map(|it| it.pass.cleaned_to()).filter(|_| !self.request.is_busy)
        else {
            return;
        };
        if pass.stage == Stage::Noting && pass.at >= pass.entries.len() {
            pass.entries.retain(|entry| entry.first < cleaned_to);
            (pass.stage, pass.at) = (Stage::Rewriting, 0);
        }
        let next = pass.entries.get(pass.at).copied();
        if !cx.facts.config.cleanup.compact || next.is_some_and(|entry| entry.end <= cx.facts.log_start) {
            return self.abandon();
        }
        let input = match (next, pass.downloaded.take()) {
            (Some(entry), None) => {
                return out
                    .start(&mut self.request, Action::Request(Requester::Cleaner, Task::ReadObject(entry)));
            }
            (Some(_), Some(object)) if pass.stage == Stage::Noting => Input::Note(object),
            (Some(entry), Some(object)) => Input::Rewrite(entry, object),
            (None, _) => Input::Finish,
        };
        if let Some(carried) = pass.carried.take() {
            out.start(&mut self.request, Action::Compact(CompactionStep(carried, input)));
        }
    }

    pub(crate) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        match (self.request.end(result, now), &mut self.pass) {
            (Some(Answer::Object(object)), Some(pass)) => pass.downloaded = Some(object),
            _ => self.abandon(),
        }
    }

    pub(crate) fn stepped(&mut self, CompactionDone(carried, outcome): CompactionDone, now: Instant) {
        let outcome = outcome.map_err(|error| {
            Failure::new(FailureKind::Local, format!("compaction has met a damaged batch: {error}"))
        });
        let (Some((fits, ready)), Some(pass)) = (self.request.end(outcome, now), &mut self.pass) else {
            return self.abandon();
        };
        if pass.at >= pass.entries.len() {
            pass.stage = Stage::Finished;
        }
        (pass.carried, pass.ready, pass.at) =
            (Some(carried), ready, if fits { pass.at + 1 } else { pass.entries.len() });
    }

    pub(crate) fn has_replacement(&self) -> bool {
        self.pass.as_ref().is_some_and(|pass| pass.ready.is_some())
    }

    pub(crate) fn take_replacement(&mut self) -> Option<Object> {
        self.pass.as_mut()?.ready.take()
    }

    /// Ends a pass whose replacements have all been taken, and returns how far it has come.
    pub(crate) fn take_result(&mut self) -> Option<EndOffset> {
        let pass = self.pass.take_if(|pass| pass.stage == Stage::Finished && pass.ready.is_none())?;
        self.request.succeed();
        Some(pass.carried?.pass.cleaned_to())
    }

    /// No later replacement may be committed without an earlier one.
    pub(crate) fn abandon(&mut self) {
        self.pass = None;
    }
}
