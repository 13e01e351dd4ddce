//! Changes of the in-sync replicas of partitions that this node leads. Followers that have caught up are added; those
//! that lag for too long are removed. The same request confirms a handover. The controller decides; there is one AlterPartition request in flight.
//!
//! A requested change counts until the controller has decided: the leader already uses it to compute the high watermark
//! (A8). A request without a reply is therefore repeated and never dropped.

use super::Key;
use crate::monitoring::health::status::StatusBoard;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Level};
use crate::owner::mail::MetadataMail;
use base::{BrokerId, Instant, Span, TopicId, hit, planted};
use cluster::PartitionState;
use cluster::controller::{Command, PartitionChange, Reply};
use cluster::health::Demotions;
use replica::Replica;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::ErrorCode;

/// How long the controller may take to reply.
const RESPONSE_TIMEOUT: Span = Span::from_secs(3);
/// The pause after changes that were refused.
const BACKOFF: Span = Span::from_millis(200);
/// If there are more changes than this at a time, only their number is logged.
const LOGGED_MAX: usize = 10;
/// Changes in one request.
const BATCH_MAX: usize = 1_000;

/// The partitions that this node leads, and the changes of their in-sync replicas.
#[derive(Debug, Default)]
pub(super) struct IsrChanges {
    /// Partitions that this node leads and that have followers.
    led: BTreeMap<Key, LedPartition>,
    /// Partitions whose followers have to be checked.
    unchecked: BTreeSet<Key>,
    in_flight: Option<InFlightBatch>,
    backoff_until: Option<Instant>,
    next_sweep: Option<Instant>,
    tickets: u64,
    demotions: Demotions,
}

#[derive(Debug)]
struct LedPartition {
    replica: Arc<Replica>,
    /// Some replica is not in sync.
    is_short: bool,
}

/// A request that the controller has not answered.
#[derive(Debug)]
struct InFlightBatch {
    ticket: u64,
    until: Instant,
    /// The partition, its partition epoch, and whether the change confirms a handover.
    changes: Vec<(Key, i32, bool)>,
}

impl IsrChanges {
    /// Notes whether this node leads a partition (`led`), and what the controller has decided of it.
    pub(super) fn follow(&mut self, key: Key, led: Option<&Arc<Replica>>, state: &PartitionState) {
        match led.filter(|_| state.replicas.len() > 1) {
            Some(replica) => {
                let is_short = state.isr.len() < state.replicas.len();
                self.led.insert(key, LedPartition { replica: replica.clone(), is_short });
                self.unchecked.extend(state.successor.map(|_| key));
            }
            None => {
                self.led.remove(&key);
                self.unchecked.remove(&key);
            }
        }
    }

    pub(super) fn forget(&mut self, gone: &BTreeSet<TopicId>) {
        self.led.retain(|(topic, _), _| !gone.contains(topic));
        self.unchecked.retain(|(topic, _)| !gone.contains(topic));
    }

    /// Brokers that were unfenced or reinstated may have caught up before.
    pub(super) fn new_view(&mut self, now: Instant, view: &View) {
        let before = core::mem::replace(&mut self.demotions, Demotions::of(&view.image));
        if view.changes.brokers_changed || before != self.demotions {
            self.unchecked.extend(self.led.iter().filter(|(_, led)| led.is_short).map(|(key, _)| *key));
        }
        if self.led.is_empty() {
            self.next_sweep = None;
        } else if self.next_sweep.is_none() {
            self.next_sweep = Some(now + sweep_every(view));
        }
    }

    /// A follower of a partition has caught up.
    pub(super) fn check_soon(&mut self, replica: Arc<Replica>) {
        let key = (replica.topic, replica.index);
        // If the view with this leadership has not arrived yet, the partition is checked again later.
        self.led.entry(key).or_insert(LedPartition { replica, is_short: true });
        self.unchecked.insert(key);
    }

    /// Checks partitions that are due, and sends the changes to the controller.
    pub(super) fn run_due(&mut self, now: Instant, view: &View, board: &StatusBoard, fx: &mut Effects) {
        if self.in_flight.as_ref().is_some_and(|in_flight| in_flight.until <= now) {
            hit!(isr_change_without_reply);
            self.retry_later(now);
        }
        self.sweep(now, view);
        self.backoff_until = self.backoff_until.filter(|until| *until > now);
        if self.in_flight.is_none() && self.backoff_until.is_none() && !self.unchecked.is_empty() {
            self.send_batch(now, view, &board.status().slow, fx);
        }
        let in_flight = self.in_flight.as_ref().map(|in_flight| in_flight.until);
        let paused = self.backoff_until.filter(|_| !self.unchecked.is_empty());
        if let Some(at) = in_flight.into_iter().chain(paused).chain(self.next_sweep).min() {
            fx.wake(at);
        }
    }

    /// Finds followers that lag by checking all partitions, twice in the time that a follower may lag.
    fn sweep(&mut self, now: Instant, view: &View) {
        if self.next_sweep.is_some_and(|at| at <= now) {
            self.next_sweep = Some(now + sweep_every(view));
            self.unchecked.extend(self.led.keys());
        }
    }

    fn send_batch(&mut self, now: Instant, view: &View, slow: &[BrokerId], fx: &mut Effects) {
        let id = view.node.config.node_id;
        let Some(own) = view.image.broker(id) else { return };
        let is_eligible = |id: BrokerId, epoch: i64| {
            let is_seen = |known: i64| known == epoch || planted!(A10);
            let known = view.image.broker(id);
            known.is_some_and(|broker| (!broker.fenced || planted!(A9)) && is_seen(broker.epoch))
        };
        let lag_max = view.node.config.replication.lag_time_max;
        let mut changes: Vec<PartitionChange> = Vec::new();
        while changes.len() < BATCH_MAX
            && let Some(key) = self.unchecked.pop_first()
        {
            let led = self.led.get(&key);
            changes.extend(
                led.and_then(|led| {
                    led.replica.propose_isr(now, lag_max, (&self.demotions, slow), is_eligible)
                }),
            );
        }
        if changes.is_empty() {
            return;
        }
        self.tickets += 1;
        let named = changes
            .iter()
            .map(|it| ((it.topic, it.index), it.change.partition_epoch, it.change.confirms_handover))
            .collect();
        self.in_flight =
            Some(InFlightBatch { ticket: self.tickets, until: now + RESPONSE_TIMEOUT, changes: named });
        let command = Command::AlterPartitions { broker: id, epoch: own.epoch, changes };
        let from = Owner::Replication;
        fx.send(MetadataMail::Command { from, ticket: self.tickets, command });
    }

    fn retry_later(&mut self, now: Instant) {
        let in_flight = self.in_flight.take();
        self.unchecked
            .extend(in_flight.into_iter().flat_map(|in_flight| in_flight.changes).map(|(key, ..)| key));
        self.backoff_until = Some(now + BACKOFF);
    }

    /// Handles the reply of the controller.
    pub(super) fn handle_reply(&mut self, now: Instant, ticket: u64, reply: Reply, fx: &mut Effects) {
        if self.in_flight.as_ref().is_none_or(|in_flight| in_flight.ticket != ticket) {
            return;
        }
        let Reply::Partitions(outcomes) = reply else { return self.retry_later(now) };
        let Some(in_flight) = self.in_flight.take() else { return };
        let changed = in_flight.changes.iter().filter(|(.., is_handover)| !is_handover).count();
        let is_few = changed <= LOGGED_MAX;
        if !is_few {
            fx.log(Level::Info, format!("The in-sync replicas of {changed} partitions have changed"));
        }
        for ((key, partition_epoch, is_handover), outcome) in in_flight.changes.into_iter().zip(outcomes) {
            let Some(led) = self.led.get(&key) else { continue };
            match outcome {
                Ok(state) => {
                    hit!(isr_changed);
                    if is_few && !is_handover {
                        log_isr(&led.replica, &state, fx);
                    }
                    fx.with_replica(|fx| led.replica.isr_changed(&state, now, fx));
                }
                Err(refusal) => {
                    // Only these errors mean that the change was not made and will not be; after others it may have
                    // been.
                    if matches!(refusal.code, ErrorCode::IneligibleReplica | ErrorCode::InvalidRequest) {
                        fx.with_replica(|fx| led.replica.isr_refused(partition_epoch, fx));
                    }
                    self.unchecked.insert(key);
                    self.backoff_until = Some(now + BACKOFF);
                }
            }
        }
    }
}

fn log_isr(replica: &Replica, state: &PartitionState, fx: &mut Effects) {
    let ids: Vec<_> = state.isr.iter().map(ToString::to_string).collect();
    fx.log(
        Level::Info,
        format!("Partition {}-{}: in-sync replicas are {}", replica.name, replica.index, ids.join(", ")),
    );
}

fn sweep_every(view: &View) -> Span {
    Span::from_millis(view.node.config.replication.lag_time_max.as_millis() / 2).max(Span::from_millis(1))
}
