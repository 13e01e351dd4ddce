//! Finds the outcomes of the transactions that span the tier end, for a leader that has lost their markers (rule T22). Only
//! decided transactions are uploaded, and the footer of each object lists the aborted ones.

use crate::format::manifest::{Entry, Manifest, after};
use crate::step::action::{Action, Outbox, Outcome, Requester};
use crate::step::context::StepContext;
use crate::store::failure::Failure;
use crate::store::request::{Answer, Task};
use crate::store::retry::RetryingRequest;
use base::{EndOffset, Instant};
use cluster::tier::TierPoint;
use std::sync::Arc;
use wire::record::EndTxn;

#[derive(Debug)]
struct Search {
    manifest: Arc<Manifest>,
    /// The entries of the last page that was read.
    page: Arc<Vec<Entry>>,
    /// By descending offset.
    wanted: Vec<Outcome>,
    found: Vec<Outcome>,
    /// The end of the object whose footer is being read.
    reading_to: EndOffset,
}

#[derive(Debug, Default)]
pub(crate) struct TransactionOutcomeLookup {
    pub(crate) request: RetryingRequest,
    search: Option<Search>,
}

impl TransactionOutcomeLookup {
    pub(crate) fn step(
        &mut self,
        StepContext { facts, point, now, .. }: &StepContext<'_>,
        out: &mut Outbox<'_>,
    ) {
        if !self.request.is_free(now.mono) {
            return;
        }
        let Some((point, name)) =
            point.and_then(|point| Some((point, point.manifest?))).filter(|_| facts.must_settle)
        else {
            self.search = None;
            return self.request.succeed();
        };
        self.search.take_if(|search| search.manifest.name != Some(name));
        let Some(search) = &mut self.search else {
            return out.start(
                &mut self.request,
                Action::Request(Requester::OutcomeLookup, Task::ReadManifest(name)),
            );
        };
        let action = match search.next_task(point.start) {
            Some(task) => Action::Request(Requester::OutcomeLookup, task),
            None => Action::Settle(search.manifest.tail.end, search.found.clone()),
        };
        out.start(&mut self.request, action);
    }

    pub(crate) fn answered(&mut self, result: Result<Answer, Failure>, now: Instant) {
        match (self.request.end(result, now), &mut self.search) {
            (Some(Answer::Manifest(manifest)), search) => *search = Some(Search::new(manifest)),
            (Some(answer), Some(search)) => search.answered(answer),
            _ => {}
        }
    }

    pub(crate) fn settled(&mut self, result: Result<(), Failure>, now: Instant) {
        if self.request.end(result, now).is_some() {
            self.request.succeed();
        }
    }
}

/// The same for a caller that waits for each answer.
///
/// # Errors
/// As `ask`.
pub fn read_outcomes<E>(
    point: &TierPoint,
    mut ask: impl FnMut(Task) -> Result<Answer, E>,
) -> Result<Vec<Outcome>, E> {
    let name = point.manifest.filter(|_| point.has_records());
    let Some(Answer::Manifest(manifest)) = name.map(|name| ask(Task::ReadManifest(name))).transpose()? else {
        return Ok(Vec::new());
    };
    let mut search = Search::new(manifest);
    while let Some(task) = search.next_task(point.start) {
        search.answered(ask(task)?);
    }
    Ok(search.found)
}

impl Search {
    fn new(manifest: Arc<Manifest>) -> Self {
        let producers = manifest.tail.producer_states();
        let open = producers.iter().filter_map(|(producer, state)| {
            let first = state.txn_first_offset?;
            let last = EndOffset(state.batches().last().map_or(first, |batch| batch.last_offset));
            Some(Outcome {
                producer,
                epoch: state.epoch,
                end: EndTxn::Abort,
                is_certain: false,
                first: EndOffset(first),
                last,
            })
        });
        let mut wanted = Vec::from_iter(open);
        wanted.sort_by_key(|open| std::cmp::Reverse(open.last));
        Self { manifest, page: Arc::default(), wanted, found: Vec::new(), reading_to: EndOffset::ZERO }
    }

    fn answered(&mut self, answer: Answer) {
        if let Answer::Page(entries) = answer {
            self.page = entries;
        } else if let Answer::Footer(footer) = answer {
            for open in self.wanted.extract_if(.., |open| open.last < self.reading_to) {
                let is_aborted = footer.aborted().any(|it| {
                    it.producer == open.producer && (it.first.0..it.marker.0).contains(&open.last.0)
                });
                self.found.push(Outcome {
                    end: if is_aborted { EndTxn::Abort } else { EndTxn::Commit },
                    is_certain: is_aborted || open.last >= self.manifest.cleaned_to,
                    ..open
                });
            }
        }
    }

    fn next_task(&mut self, log_start: EndOffset) -> Option<Task> {
        self.found.extend(self.wanted.extract_if(.., |open| open.last < log_start));
        let offset = self.wanted.last()?.last;
        let entries = match after(&self.manifest.pages, offset).first() {
            Some(page) if self.page.last().is_none_or(|last| last.end != page.end) => {
                return Some(Task::ReadPage(*page));
            }
            Some(_) => &self.page,
            None => &self.manifest.entries,
        };
        let entry = *after(entries, offset).first()?;
        self.reading_to = entry.end;
        Some(Task::ReadFooter(entry))
    }
}
