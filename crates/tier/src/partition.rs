//! The machine of one replica of a tiered partition, in one leader epoch.

use crate::format::names::TierPartition;
use crate::local::retention::{Goal, LocalRetention};
use crate::read::outcomes::TransactionOutcomeLookup;
use crate::step::action::{Action, Built, Inspection, Outbox, Requester};
use crate::step::compaction::CompactionDone;
use crate::step::context::{Facts, StepContext};
use crate::store::failure::{Failure, FailureKind};
use crate::store::request::{Answer, Task};
use crate::write::{Rebuild, Writer};
use base::{Instant, LeaderEpoch, Rng, Span};
use cluster::tier::{CheckAge, Coverage, ObjectName};

/// The machine.
#[derive(Debug)]
pub struct Partition {
    retention: LocalRetention,
    outcome_lookup: TransactionOutcomeLookup,
    writer: Option<Box<Writer>>,
}

impl Partition {
    /// `leads_in` is the epoch in which the metadata make this replica the leader.
    #[must_use]
    pub fn new(place: TierPartition, leads_in: Option<LeaderEpoch>, rng: &mut Rng) -> Self {
        Self {
            retention: LocalRetention::default(),
            outcome_lookup: TransactionOutcomeLookup::default(),
            writer: leads_in.map(|epoch| Box::new(Writer::new(place, epoch, rng.next_u64()))),
        }
    }

    /// Does what is due.
    pub fn step(&mut self, cx: &StepContext<'_>) -> Vec<Action> {
        let mut actions = Vec::new();
        self.retention.step(&Goal::of(cx), cx.now.mono, &mut Outbox(&mut actions));
        self.outcome_lookup.step(cx, &mut Outbox(&mut actions));
        if let Some(writer) = &mut self.writer {
            writer.reuploads.of_retention.clone_from(&self.retention.request.failure);
            writer.step(cx, &mut Outbox(&mut actions));
        }
        actions
    }

    /// A request has ended.
    pub fn answered(&mut self, requester: Requester, result: Result<Answer, Failure>, now: Instant) {
        match (requester, &mut self.writer) {
            (Requester::LocalRetention, _) => {
                // A sweep confirms the loss of the manifest, which the leader then writes again.
                if result.as_ref().is_err_and(|failure| failure.is_loss() && failure.offsets.is_none()) {
                    self.suspect_store();
                }
                self.retention.answered(result, now);
            }
            (Requester::OutcomeLookup, _) => self.outcome_lookup.answered(result, now),
            (_, Some(writer)) => writer.answered(requester, result, now),
            (_, None) => {}
        }
    }

    /// An object has been read from the log. `None` if its records are gone.
    pub fn built(&mut self, result: Result<Option<Built>, Failure>, now: Instant) -> Option<Action> {
        self.writer.as_mut()?.built(result, now)
    }

    /// The log has been inspected.
    pub fn inspected(&mut self, inspection: Inspection) {
        if let Some(writer) = &mut self.writer {
            writer.inspected(inspection);
        }
    }

    /// A step of compaction has ended.
    pub fn compacted(&mut self, done: CompactionDone, now: Instant) {
        if let Some(writer) = &mut self.writer {
            writer.cleaner.stepped(done, now);
        }
    }

    /// Local records have been deleted, or the log has started over.
    pub fn kept(&mut self, result: Result<(), Failure>, now: Instant) {
        self.retention.kept(result, now);
    }

    /// Lost markers have been written.
    pub fn settled(&mut self, result: Result<(), Failure>, now: Instant) {
        self.outcome_lookup.settled(result, now);
    }

    /// The store may have lost objects, which the leader has to find out.
    pub fn suspect_store(&mut self) {
        self.writer.iter_mut().for_each(|writer| writer.collector.sweep_soon());
    }

    /// Another writer of the same epoch has committed or claimed a term, so this machine has to be replaced.
    #[must_use]
    pub fn is_obsolete(&self) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.is_obsolete)
    }

    /// Whether it holds the keys of a compaction.
    #[must_use]
    pub fn is_compacting(&self) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.cleaner.is_running())
    }

    /// Whether this replica leads, and will replace the object of a failure from its log or its memory.
    #[must_use]
    pub fn will_replace(&self, failure: &Failure, facts: &Facts) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.will_replace(failure, facts))
    }

    /// What becomes of a lost manifest or page. `None` on a follower.
    #[must_use]
    pub fn rebuild(&self) -> Option<Rebuild> {
        self.writer.as_ref().map(|writer| writer.rebuild())
    }

    /// The list requests of one sweep. Followers do not sweep.
    #[must_use]
    pub fn lists_per_sweep(&self) -> u64 {
        self.writer.as_ref().map_or(0, |writer| writer.lists_per_sweep())
    }

    /// How current this leader's checks of the store are. A sweep that has found flags counts once their failures are reported.
    #[must_use]
    pub fn coverage(&self, is_reported: bool, now: Instant) -> Coverage {
        let writer = self.writer.as_ref();
        let sweep = writer
            .filter(|writer| writer.orphans.has_checked)
            .filter(|writer| is_reported || !writer.collector.suspects.has_flagged())
            .and_then(|writer| Some(now.since(writer.collector.complete_at?)));
        let scrub = writer.filter(|it| it.collector.suspects.is_empty()).and_then(|it| it.scrubber.age(now));
        Coverage { sweep: CheckAge::from(sweep), scrub: CheckAge::from(scrub) }
    }

    /// How long the scrubber's present pass has taken.
    #[must_use]
    pub fn scrubbing_for(&self, now: Instant) -> Option<Span> {
        self.writer.as_ref()?.scrubber.running_for(now)
    }

    /// Its next request, for [`Requester::Scrubber`].
    pub fn next_scrub(&mut self, now: Instant) -> Option<Task> {
        self.writer.as_mut()?.next_scrub(now)
    }

    /// The data objects that it cannot read or replace, and that may have no flag yet.
    pub fn suspects<'a>(&'a self, facts: &'a Facts) -> impl Iterator<Item = ObjectName> {
        let requests =
            [&self.retention.request].into_iter().chain(self.writer.as_ref().map(|it| &it.cleaner.request));
        let corrupt =
            requests.flat_map(|request| &request.failure).filter_map(|it| Some((it.corrupt_data()?, it)));
        (corrupt.chain(self.writer.iter().flat_map(|writer| writer.collector.suspects.unflagged())))
            .filter(|(_, failure)| {
                failure.kind != FailureKind::NoMarker && !self.will_replace(failure, facts)
            })
            .map(|(name, _)| name)
    }

    /// Whether this failure is the store's refusal of an object that consumers depend on.
    #[must_use]
    pub fn affects_consumers(&self, failure: &Failure, facts: &Facts) -> bool {
        let Some(collector) = self.writer.as_ref().map(|writer| &writer.collector) else { return false };
        let oldest = collector.unreadable.as_ref().map(|refusal| (facts.log_start, refusal));
        let suspect =
            collector.suspects.refused().map(|(entry, refusal)| (entry.first.max(facts.log_start), refusal));
        oldest
            .into_iter()
            .chain(suspect)
            .any(|(first, refusal)| refusal == failure && first < facts.remote_end)
    }

    /// The sizes of the orphans that this leader leaves in the store.
    pub fn kept_orphans(&self) -> impl Iterator<Item = u64> {
        self.writer.iter().flat_map(|writer| writer.orphans.kept())
    }

    /// What fails at present.
    pub fn failures<'a>(&'a self, facts: &'a Facts) -> impl Iterator<Item = &'a Failure> {
        self.retention
            .request
            .failure
            .iter()
            .chain(&self.outcome_lookup.request.failure)
            .chain(self.writer.iter().flat_map(|writer| writer.failures(facts)))
            .filter(|failure| failure.lost_data().is_none_or(|(_, offsets)| offsets.end > facts.log_start))
    }
}
