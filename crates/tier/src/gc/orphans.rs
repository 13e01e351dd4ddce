//! An orphan is a data object that the committed manifest has passed, and neither reaches nor lists as garbage. A failover
//! leaves the uploads of one round, and the leader deletes those once it has proven them to be duplicates. Any other orphan may
//! be the only copy of its records, so it stays and is reported.

use crate::format::manifest::Manifest;
use crate::format::names::TierPartition;
use crate::gc::collector::Collector;
use crate::gc::duplicate::{DuplicateCheck, Verdict};
use crate::step::action::{Action, Outbox, Requester};
use crate::step::context::StepContext;
use crate::store::failure::Failure;
use crate::store::request::Answer;
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant, hit};
use cluster::tier::ObjectName;
use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It is checked once the tier ends at this offset.
    DueAt(EndOffset),
    Kept,
}

#[derive(Debug, Default)]
pub(crate) struct Orphans {
    pub(crate) request: RetryingRequest,
    /// Each orphan of the last sweep, with its size.
    found: BTreeMap<ObjectName, (u64, State)>,
    check: Option<DuplicateCheck>,
    /// The check of everything that earlier leaders have left has ended, or waits for an upload.
    pub(crate) has_checked: bool,
}

impl Orphans {
    /// The sizes of the orphans that stay in the store.
    pub(crate) fn kept(&self) -> impl Iterator<Item = u64> {
        self.found.values().filter(|(_, state)| *state == State::Kept).map(|(size, _)| *size)
    }

    /// Takes the committed manifest.
    pub(crate) fn step(
        &mut self,
        (place, manifest): (TierPartition, &Manifest),
        collector: &mut Collector,
        StepContext { now, facts, .. }: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) {
        if let Some(sizes) = collector.orphans.take() {
            let state =
                |name| self.found.get(&name).map_or(State::DueAt(EndOffset::ZERO), |(_, state)| *state);
            self.found = sizes.into_iter().map(|(name, size)| (name, (size, state(name)))).collect();
        }
        while self.request.is_free(now.mono) {
            let Some(mut check) = self.check.take().or_else(|| self.next_check(manifest, facts.log_start))
            else {
                self.has_checked |= collector.has_all_orphans;
                return;
            };
            let name = check.name;
            let state = match check.advance(manifest) {
                Continue(task) => {
                    self.check = Some(check);
                    return out.start(&mut self.request, Action::Request(Requester::Orphans, task));
                }
                Break(Verdict::Duplicate) => {
                    hit!(tier_orphan_in_tier);
                    collector.release(&[place.data(name)], now.mono + facts.config.file_delete_delay);
                    None
                }
                Break(Verdict::Gone) => None,
                Break(Verdict::BeyondTierEnd(end)) if facts.log_start < end && end <= facts.log_end => {
                    Some(State::DueAt(end))
                }
                Break(Verdict::BeyondTierEnd(_) | Verdict::Unproven) => Some(State::Kept),
            };
            check.suspect().into_iter().for_each(|entry| collector.suspect(place, entry));
            let size = self.found.remove(&name).map(|(size, _)| size);
            self.found.extend(size.zip(state).map(|orphan| (name, orphan)));
        }
    }

    fn next_check(&self, manifest: &Manifest, log_start: EndOffset) -> Option<DuplicateCheck> {
        let is_due = |state| matches!(state, State::DueAt(end) if end <= manifest.tail.end.max(log_start));
        let (name, (size, _)) = self.found.iter().find(|(_, (_, state))| is_due(*state))?;
        Some(DuplicateCheck::new(*name, *size))
    }

    pub(crate) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        let result = self.check.as_mut().map_or(Ok(()), |check| check.answered(result));
        if self.request.end(result, now).is_some() {
            self.request.succeed();
        }
    }
}
