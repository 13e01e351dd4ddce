//! Schedules the checkpoints and compactions of all partitions.
//!
//! Only partitions with recent writes are in a queue here, so idle ones cost nothing. A partition is inspected a while after
//! its first append, and again for as long as it is written to. Few jobs run at a time, so that a thousand busy partitions
//! do not delay the flusher.

use crate::background::{Compaction, Findings, Need};
use crate::effects::{Effects, Event, Level};
use crate::jobs::Job;
use crate::{DataDir, Replica};
use base::{Instant, Now, PartitionIndex, Span, TopicId};
use seglog::disk::DiskError;
use seglog::{CheckpointDone, CompactError};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How long after an append a partition is inspected.
const INSPECT_AFTER: Span = Span::from_secs(5);
/// Checkpoints that run at a time.
const CHECKPOINTS_MAX: usize = 2;

/// The partitions that need background work.
#[derive(Debug, Default)]
pub(crate) struct Maintenance {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Partitions with recent writes, in the order in which they are inspected; each at most once.
    busy: VecDeque<(Instant, Arc<Replica>)>,
    /// Partitions whose checkpoint waits for others to end; each at most once.
    to_checkpoint: VecDeque<Arc<Replica>>,
    checkpointing: usize,
    /// Partitions that may have something to compact; each at most once.
    compactable: VecDeque<Arc<Replica>>,
    /// How many of them are left in this round of compaction.
    round: usize,
    next_round: Option<Instant>,
    is_compacting: bool,
    /// Inspected partitions that have not been checked for removed segments yet.
    to_write_back: BTreeMap<(TopicId, PartitionIndex), Arc<Replica>>,
    is_writing_back: bool,
}

impl Maintenance {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a partition to the queue that it needs.
    pub(crate) fn schedule(&self, replica: &Arc<Replica>, need: Need, now: Now, fx: &mut Effects) {
        match need {
            Need::Nothing => {}
            Need::Inspection => {
                let mut state = self.state();
                if state.busy.is_empty() {
                    fx.events.push(Event::NewDeadline);
                }
                state.busy.push_back((now.mono + INSPECT_AFTER, replica.clone()));
            }
            Need::Checkpoint => {
                let mut state = self.state();
                state.to_checkpoint.push_back(replica.clone());
                state.start_checkpoints(fx);
            }
        }
    }

    /// Inspects the partitions that are due, and starts the next jobs. Returns the next deadline.
    pub(crate) fn run(&self, now: Now, compaction_pause: Span, fx: &mut Effects) -> Option<Instant> {
        let mut state = self.state();
        while state.busy.front().is_some_and(|(at, _)| *at <= now.mono) {
            let Some((_, replica)) = state.busy.pop_front() else { break };
            let Findings { needs_checkpoint, may_compact, is_busy } = replica.inspect();
            if needs_checkpoint {
                state.to_checkpoint.push_back(replica.clone());
            }
            if may_compact {
                state.compactable.push_back(replica.clone());
            }
            if is_busy {
                state.to_write_back.insert((replica.topic, replica.index), replica.clone());
                state.busy.push_back((now.mono + INSPECT_AFTER, replica));
            }
        }
        state.start_write_back(fx);
        state.start_checkpoints(fx);
        state.start_round(now, compaction_pause);
        state.start_compaction(now, fx);
        let next = state.busy.front().map(|(at, _)| *at);
        next.into_iter().chain(state.next_round).min()
    }

    /// A checkpoint has ended. Its index is flushed in the next round.
    pub(crate) fn checkpointed(
        &self,
        replica: &Arc<Replica>,
        outcome: Result<CheckpointDone, DiskError>,
        dirs: &DataDir,
        now: Now,
        fx: &mut Effects,
    ) {
        if let Err(error) = &outcome {
            fx.log(
                Level::Warn,
                format!("A checkpoint of {}-{} failed: {error}", replica.name, replica.index),
            );
        }
        if replica.checkpointed(outcome) {
            dirs.flush(replica, now, fx);
        }
        let mut state = self.state();
        state.checkpointing -= 1;
        state.start_checkpoints(fx);
    }

    /// A check for removed segments has ended.
    pub(crate) fn written_back(&self, fx: &mut Effects) {
        let mut state = self.state();
        state.is_writing_back = false;
        state.start_write_back(fx);
    }

    /// A compaction has ended: the next partition of the round follows.
    pub(crate) fn compacted(
        &self,
        replica: &Arc<Replica>,
        outcome: Result<Compaction, CompactError>,
        now: Now,
        fx: &mut Effects,
    ) {
        let compaction = outcome.unwrap_or_else(|error| {
            let text = format!("Compaction of {}-{} failed: {error}", replica.name, replica.index);
            fx.log(Level::Warn, text);
            fx.events.extend(replica.has_flaws().then(|| Event::Damaged(replica.clone())));
            replica.not_compacted()
        });
        let mut state = self.state();
        match compaction {
            Compaction::Done | Compaction::TooEarly => state.compactable.push_back(replica.clone()),
            Compaction::Unneeded => {}
        }
        state.is_compacting = false;
        state.start_compaction(now, fx);
        if state.round == 0 && !state.compactable.is_empty() {
            fx.events.push(Event::NewDeadline);
        }
    }
}

impl State {
    fn start_write_back(&mut self, fx: &mut Effects) {
        if !self.is_writing_back && !self.to_write_back.is_empty() {
            self.is_writing_back = true;
            fx.jobs.push(Job::WriteBack(std::mem::take(&mut self.to_write_back).into_values().collect()));
        }
    }

    fn start_checkpoints(&mut self, fx: &mut Effects) {
        while self.checkpointing < CHECKPOINTS_MAX
            && let Some(replica) = self.to_checkpoint.pop_front()
        {
            if let Some(checkpoint) = replica.checkpoint() {
                self.checkpointing += 1;
                fx.jobs.push(Job::Checkpoint { replica, checkpoint });
            }
        }
    }

    /// A round tries each partition in the queue once.
    fn start_round(&mut self, now: Now, pause: Span) {
        if self.compactable.is_empty() || self.round > 0 || self.is_compacting {
            self.next_round = None;
            return;
        }
        match self.next_round {
            Some(at) if at <= now.mono => {
                self.next_round = None;
                self.round = self.compactable.len();
            }
            // The pause may have been shortened since it began.
            planned => {
                let latest = now.mono + pause.max(Span::from_millis(1));
                self.next_round = Some(planned.map_or(latest, |at| at.min(latest)));
            }
        }
    }

    fn start_compaction(&mut self, now: Now, fx: &mut Effects) {
        if self.is_compacting || self.round == 0 {
            return;
        }
        self.round -= 1;
        if let Some(replica) = self.compactable.pop_front() {
            self.is_compacting = true;
            fx.jobs.push(Job::Compact { replica, now });
        }
    }
}
