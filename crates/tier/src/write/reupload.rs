//! Chooses the lost objects that the leader uploads again from its log.
//!
//! The new object gets a new name, and replaces the lost one in a commit. It has to have the same batches:
//! replicas of a compacted topic differ, and one may lack a tombstone whose old value is in an earlier object.

use super::{Writer, compose};
use crate::format::manifest::{Entry, after};
use crate::step::action::Outbox;
use crate::step::context::{Facts, StepContext};
use crate::store::failure::Failure;
use base::{Instant, Span, planted};
use cluster::tier::ObjectName;
use std::collections::{BTreeMap, VecDeque};

/// The pause after a re-upload that has failed.
const RETRY_AFTER: Span = Span::from_secs(30);
const OBJECTS_PER_ROUND_MAX: usize = 1_024;

/// A committed object that is missing or corrupt.
#[derive(Debug)]
pub(super) struct Lost {
    pub(super) entry: Entry,
    pub(super) failure: Failure,
    /// Its first records are deleted, so its replacement is smaller.
    is_trimmed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Reuploads {
    /// Why the local copy of an object is not deleted.
    pub(crate) of_retention: Option<Failure>,
    /// The objects that the log has not reproduced, and when that was tried. Bounded by the size of the log.
    pub(super) impossible: BTreeMap<ObjectName, Instant>,
    /// Why the last replacements were given up, until others are committed or none is needed.
    pub(super) failure: Option<Failure>,
    retry_at: Instant,
}

impl Lost {
    /// The entry of an object from the log, if that can take its place.
    pub(super) fn replaced_by(&self, built: &Entry) -> Option<Entry> {
        let Entry { bytes, footer_bytes, greatest, .. } = *built;
        let entry = Entry { bytes, footer_bytes, greatest, ..self.entry };
        (built.end == entry.end && (entry == self.entry || self.is_trimmed || planted!(T25))).then_some(entry)
    }
}

impl Reuploads {
    pub(super) fn fail(&mut self, failure: Failure, now: Instant) {
        (self.failure, self.retry_at) = (Some(failure), now + RETRY_AFTER);
    }

    pub(super) fn is_paused(&self, now: Instant) -> bool {
        now < self.retry_at
    }
}

/// The lost object of a failure, if its records are local and may be uploaded.
fn local_object(failure: &Failure, facts: &Facts) -> Option<ObjectName> {
    let (name, offsets) = failure.lost_data()?;
    (facts.has_locally(offsets) && !facts.config.tiering.is_copy_disabled).then_some(name)
}

impl Writer {
    /// Whether a later round will replace the object of this failure.
    pub(crate) fn will_replace(&self, failure: &Failure, facts: &Facts) -> bool {
        (self.collector.lost_manifest.as_ref() == Some(failure) && !self.is_rebuilt)
            || local_object(failure, facts).is_some_and(|name| !self.reuploads.impossible.contains_key(&name))
    }

    /// The losses of the last sweep that begin before the local records, and the others.
    pub(super) fn swept_losses(&self, facts: &Facts) -> (&[Failure], &[Failure]) {
        self.collector.lost.split_at(self.collector.lost.partition_point(|lost| !facts.has_records_of(lost)))
    }

    /// The objects for the next round, by offset. None until all pages are in memory.
    pub(super) fn plan_reuploads(
        &mut self,
        StepContext { facts, now, .. }: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) -> VecDeque<Lost> {
        let is_due =
            |name| self.reuploads.impossible.get(&name).is_none_or(|at| now.mono.since(*at) >= RETRY_AFTER);
        let found = self.reuploads.of_retention.iter().chain(&self.cleaner.request.failure);
        let wanted: Vec<_> =
            (found.chain(self.swept_losses(facts).1).chain(self.collector.suspects.losses()))
                .filter(|failure| local_object(failure, facts).is_some_and(is_due))
                .take(OBJECTS_PER_ROUND_MAX)
                .cloned()
                .collect();
        if wanted.is_empty() && !self.cleaner.is_running() && !self.reuploads.is_paused(now.mono) {
            self.reuploads.failure = None;
        }
        if wanted.is_empty()
            || self.reuploads.is_paused(now.mono)
            || !self.load_pages(|_| true, now.mono, out)
        {
            return VecDeque::new();
        }
        let all = compose::all_entries(&self.manifest, &self.pages);
        // A commit may have replaced the object since it was found to be lost.
        let committed = |failure: Failure| {
            let (name, offsets) = failure.lost_data()?;
            let entry = *after(&all, offsets.start).first()?;
            let is_trimmed = entry.first < facts.log_start && !facts.config.cleanup.compact;
            (entry.name == name && entry.end <= facts.stable_end).then_some(Lost {
                entry,
                failure,
                is_trimmed,
            })
        };
        let mut planned: Vec<_> = wanted.into_iter().filter_map(committed).collect();
        planned.sort_by_key(|lost| lost.entry.end);
        planned.dedup_by_key(|lost| lost.entry.name);
        planned.into()
    }
}
