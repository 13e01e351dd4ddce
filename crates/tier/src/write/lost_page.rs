//! Rebuilds a lost page from its data objects, whose sizes have to add up to its sum in the manifest. The next commit
//! writes it under a new name.

use super::Writer;
use super::rebuild::Rebuilder;
use crate::format::manifest::{Entry, after};
use crate::step::action::{Action, Outbox};
use crate::step::context::{Facts, StepContext};
use crate::store::failure::Failure;
use base::{EndOffset, Instant, LeaderEpoch};
use cluster::tier::{ObjectName, TierPoint};
use std::sync::Arc;

/// It stays until a sweep has found all objects.
#[derive(Debug)]
pub(super) struct LostPage {
    pub(super) name: ObjectName,
    loss: Failure,
    since: Instant,
    pub(super) rebuilder: Rebuilder,
}

impl Writer {
    /// The page that a sweep or a round cannot read.
    fn missed_page(&self, log_start: EndOffset) -> Option<(Entry, Failure)> {
        let mut failures = self.collector.request.failure.iter().chain(&self.pager.failure);
        failures.find_map(|loss| {
            let page = after(&self.manifest.pages, loss.offsets.as_ref()?.start.max(log_start)).first()?;
            (self.place.page(page.name) == loss.detail).then(|| (*page, loss.clone()))
        })
    }

    pub(super) fn rebuild_page(&mut self, point: &TierPoint, cx: &StepContext<'_>, out: &mut Outbox<'_>) {
        if self.lost_page.as_ref().is_some_and(|lost| lost.rebuilder.request.is_busy) {
            return;
        }
        if let Some(lost) = &mut self.lost_page
            && self.manifest.pages.iter().all(|page| page.name != lost.name)
            && lost.rebuilder.result.take().is_some()
        {
            out.push(Action::Reuploaded(vec![lost.loss.clone()]));
        }
        self.lost_page.take_if(|lost| self.collector.complete_at > Some(lost.since));
        let Some((page, loss)) = self.missed_page(point.start) else { return };
        let previous = self.lost_page.take_if(|lost| lost.name != page.name).map(|lost| lost.rebuilder);
        let lost = self.lost_page.get_or_insert_with(|| {
            let rebuilder = Rebuilder::for_page(page.name, previous);
            Box::new(LostPage { name: page.name, loss, since: cx.now.mono, rebuilder })
        });
        let last_epoch = self.manifest.tail.epoch_cache().epoch_of(EndOffset(page.end.0 - 1));
        // As a compacted tier without a log, it needs the exact size.
        let point = TierPoint {
            start: page.first.max(self.manifest.start),
            end: page.end,
            cleaned_to: page.end,
            bytes: page.bytes,
            last_epoch: last_epoch.unwrap_or(LeaderEpoch::UNKNOWN),
            ..*point
        };
        let facts = &Facts { leads_in: None, ..cx.facts.clone() };
        lost.rebuilder.step((&point, &self.collector.list), &StepContext { facts, ..*cx }, out);
        if let Some(rebuilt) = &lost.rebuilder.result {
            self.pages.entry(page.name).or_insert_with(|| Arc::new(rebuilt.entries.clone()));
            self.collector.wants_commit = true;
        }
    }
}
