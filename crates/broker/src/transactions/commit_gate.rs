//! Pauses the commit markers of this node's coordinators, so that a backup can read end offsets that divide no transaction.
//!
//! Commits that are decided during a pause get no marker until it ends (C30). Those from before go on, and a shard is settled when
//! they are complete (C31). A backup waits until all shards are settled, reads the offsets, and uses them only if the sequence
//! numbers and the coordinator epochs are still the same. So a pause may end at any time. Aborts are never held: a restore aborts
//! what is open.

use crate::runtime::Runtime;
use base::{Instant, LeaderEpoch, PartitionIndex, Span, planted};
use coordinator::transaction::{Markers, TransactionMachine, TransactionalId};
use std::collections::{BTreeMap, BTreeSet};
use wire::pause_commits::{CoordinatorPartition, PauseCommitsResponse};
use wire::record::EndTxn;

/// The longest that a commit waits, whatever clients request.
const PAUSE_MAX: Span = Span::from_secs(10);

/// The markers that a shard has requested in a coordinator epoch.
pub(super) type Requested = (PartitionIndex, LeaderEpoch, Markers);

#[derive(Debug)]
pub(super) struct CommitGate {
    /// Counts the commits that have passed. It begins at random, so that a restart changes it.
    sequence: i64,
    pause: Option<Pause>,
}

#[derive(Debug)]
struct Pause {
    until: Instant,
    /// The shards that were loaded when it began, with the commits from before that still lack markers.
    unfinished: BTreeMap<(PartitionIndex, LeaderEpoch), BTreeSet<TransactionalId>>,
    /// A transactional id has one commit at a time, which bounds this.
    held: BTreeMap<TransactionalId, Requested>,
}

impl CommitGate {
    pub(super) const fn new(sequence: i64) -> Self {
        Self { sequence, pause: None }
    }

    /// When the pause ends.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.pause.as_ref().map(|pause| pause.until)
    }

    /// Begins a pause. The previous one has to be ended first.
    pub(super) fn pause(&mut self, span: Span, runtime: &Runtime<TransactionMachine>, now: Instant) {
        let shards = runtime.active_shards().map(|(shard, epoch, transactions)| {
            let committing =
                transactions.iter().filter(|(_, it)| it.state.prepared() == Some(EndTxn::Commit));
            ((shard, epoch), committing.map(|(id, _)| id.clone()).collect())
        });
        let until = now + span.min(PAUSE_MAX);
        self.pause = Some(Pause { until, unfinished: shards.collect(), held: BTreeMap::new() });
    }

    /// Ends the pause, and returns what it has held.
    pub(super) fn resume(&mut self) -> Vec<Requested> {
        self.pause.take().map(|pause| pause.held.into_values().collect()).unwrap_or_default()
    }

    /// Returns the markers if they may be sent now.
    pub(super) fn admit(&mut self, (shard, epoch, markers): Requested) -> Option<Requested> {
        if markers.end == EndTxn::Commit && !planted!(C30) {
            if let Some(pause) = &mut self.pause
                && pause.unfinished.get(&(shard, epoch)).is_some_and(|ids| !ids.contains(&markers.id))
            {
                pause.held.insert(markers.id.clone(), (shard, epoch, markers));
                return None;
            }
            self.sequence = self.sequence.wrapping_add(1);
        }
        Some((shard, epoch, markers))
    }

    /// A transaction has all of its markers.
    pub(super) fn note_written(&mut self, id: &TransactionalId) {
        let unfinished = self.pause.iter_mut().flat_map(|pause| pause.unfinished.values_mut());
        unfinished.for_each(|ids| _ = ids.remove(id));
    }

    pub(super) fn describe(&self, runtime: &Runtime<TransactionMachine>) -> PauseCommitsResponse {
        let topic = runtime.view().image.topic(cluster::TRANSACTIONS_TOPIC);
        let states =
            topic.into_iter().flat_map(|topic| topic.partitions.iter()).zip((0..).map(PartitionIndex));
        let partitions = states.map(|(state, shard)| {
            let unfinished =
                self.pause.as_ref().and_then(|pause| pause.unfinished.get(&(shard, state.leader_epoch)));
            CoordinatorPartition {
                leader_id: state.leader.map_or(-1, |id| id.0),
                leader_epoch: state.leader_epoch.0,
                is_settled: unfinished.is_some_and(|ids| ids.is_empty() || planted!(C31)),
                ..CoordinatorPartition::default()
            }
        });
        PauseCommitsResponse {
            sequence: self.sequence,
            partitions: partitions.collect(),
            ..PauseCommitsResponse::default()
        }
    }
}
