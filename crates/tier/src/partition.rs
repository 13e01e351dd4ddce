//! The machine of one replica of a tiered partition, in one leader epoch.

use crate::action::{Action, Asker, Built, Outbox};
use crate::compaction_step::CompactionDone;
use crate::failure::Failure;
use crate::keeper::{Goal, Keeper};
use crate::names::Place;
use crate::request::Answer;
use crate::settler::Settler;
use crate::situation::{Facts, Situation};
use crate::writer::Writer;
use base::{Instant, LeaderEpoch, Rng};

/// The machine.
#[derive(Debug)]
pub struct Partition {
    keeper: Keeper,
    settler: Settler,
    writer: Option<Box<Writer>>,
}

impl Partition {
    /// `leads_in` is the epoch in which the metadata make this replica the leader.
    #[must_use]
    pub fn new(place: Place, leads_in: Option<LeaderEpoch>, rng: &mut Rng) -> Self {
        Self {
            keeper: Keeper::default(),
            settler: Settler::default(),
            writer: leads_in.map(|epoch| Box::new(Writer::new(place, epoch, rng.next_u64()))),
        }
    }

    /// Does what is due.
    pub fn step(&mut self, situation: &Situation<'_>) -> Vec<Action> {
        let mut actions = Vec::new();
        self.keeper.step(&Goal::of(situation), situation.now.mono, &mut Outbox(&mut actions));
        self.settler.step(situation, &mut Outbox(&mut actions));
        if let Some(writer) = &mut self.writer {
            writer.reuploads.of_keeper.clone_from(&self.keeper.line.failure);
            writer.step(situation, &mut Outbox(&mut actions));
        }
        actions
    }

    /// A request has ended.
    pub fn answered(&mut self, asker: Asker, result: Result<Answer, Failure>, now: Instant) {
        match (asker, &mut self.writer) {
            (Asker::Keeper, _) => {
                // A sweep confirms the loss of the manifest, which the leader then writes again.
                if result.as_ref().is_err_and(|failure| failure.is_loss() && failure.offsets.is_none()) {
                    self.suspect_store();
                }
                self.keeper.answered(result, now);
            }
            (Asker::Settler, _) => self.settler.answered(result, now),
            (_, Some(writer)) => writer.answered(asker, result, now),
            (_, None) => {}
        }
    }

    /// An object has been read from the log. `None` if its records are gone.
    pub fn built(&mut self, result: Result<Option<Built>, Failure>, now: Instant) -> Option<Action> {
        self.writer.as_mut()?.built(result, now)
    }

    /// A step of compaction has ended.
    pub fn compacted(&mut self, done: CompactionDone, now: Instant) {
        if let Some(writer) = &mut self.writer {
            writer.cleaner.stepped(done, now);
        }
    }

    /// Local records have been deleted, or the log has started over.
    pub fn kept(&mut self, result: Result<(), Failure>, now: Instant) {
        self.keeper.kept(result, now);
    }

    /// Lost markers have been written.
    pub fn settled(&mut self, result: Result<(), Failure>, now: Instant) {
        self.settler.settled(result, now);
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

    /// The list requests of one sweep. Followers do not sweep.
    #[must_use]
    pub fn lists_per_sweep(&self) -> u64 {
        self.writer.as_ref().map_or(0, |writer| writer.lists_per_sweep())
    }

    /// When this leader has last found all objects in the store.
    #[must_use]
    pub fn complete_at(&self) -> Option<Instant> {
        self.writer.as_ref()?.collector.complete_at
    }

    /// Why the store has not returned the oldest object to the last sweep.
    #[must_use]
    pub fn unreadable(&self) -> Option<&Failure> {
        self.writer.as_ref()?.collector.unreadable.as_ref()
    }

    /// What fails at present.
    pub fn failures<'a>(&'a self, facts: &'a Facts) -> impl Iterator<Item = &'a Failure> {
        self.keeper
            .line
            .failure
            .iter()
            .chain(&self.settler.line.failure)
            .chain(self.writer.iter().flat_map(|writer| writer.failures(facts)))
    }
}
