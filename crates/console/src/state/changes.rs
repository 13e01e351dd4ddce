//! What has happened to brokers and partitions in the last hour, so that the overview can show the cluster as it was.

use base::{BrokerId, TopicId};
use cluster::{Image, PartitionState};
use serde_json::json;
use std::cell::LazyCell;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

/// How long changes are kept, in milliseconds.
const KEPT_FOR: i64 = 60 * 60 * 1_000;
/// How many changes of partitions are kept. The oldest are dropped first.
const MOVES_MAX: usize = 100_000;
/// What stands for no leader.
const NO_LEADER: u8 = u8::MAX;

/// The changes since this node has started.
#[derive(Debug, Default)]
pub(crate) struct Changes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The metadata that the next one is compared with.
    image: Option<Arc<Image>>,
    all: VecDeque<Change>,
    /// Since when brokers are gone.
    gone: HashMap<BrokerId, i64>,
}

#[derive(Debug)]
struct Change {
    at: i64,
    what: What,
}

#[derive(Debug)]
enum What {
    Gone(BrokerId),
    Back(BrokerId),
    Partitions(Vec<Move>),
}

/// A partition with another leader or other replicas in sync: the values now and before.
#[derive(Clone, Copy, Debug)]
struct Move {
    topic: TopicId,
    partition: usize,
    leader: (u8, u8),
    isr: (u8, u8),
}

/// The place of the leader among the replicas.
pub(crate) fn leader_place(state: &PartitionState) -> u8 {
    let at = state.replicas.iter().position(|id| Some(*id) == state.leader);
    at.and_then(|at| u8::try_from(at).ok()).unwrap_or(NO_LEADER)
}

/// A bit for each of the first eight replicas that is in sync.
pub(crate) fn isr_bits(state: &PartitionState) -> u8 {
    let is_in_sync = state.replicas.iter().map(|id| state.isr.contains(id));
    is_in_sync.zip(0..8).fold(0, |bits, (is_in_sync, at)| bits | (u8::from(is_in_sync) << at))
}

impl Changes {
    /// The changes as JSON text, because a tree of JSON values for 100,000 changes would take more memory than all
    /// the rest of the console. `first_numbers` returns the number of the first partition of each visible topic.
    pub(crate) fn to_json(&self, first_numbers: impl FnOnce() -> HashMap<TopicId, usize>) -> String {
        let first = LazyCell::new(first_numbers);
        let shown = |Change { at, what }: &Change| match what {
            What::Gone(id) => Some(json!({ "at": at, "broker": id.0, "gone": true }).to_string()),
            What::Back(id) => Some(json!({ "at": at, "broker": id.0, "gone": false }).to_string()),
            What::Partitions(moves) => {
                let values = |of: fn(&Move) -> (u8, u8)| {
                    let known = moves.iter().filter(|one| of(one).0 != of(one).1);
                    let known = known.filter_map(|one| {
                        let (now, before) = of(one);
                        Some((first.get(&one.topic)? + one.partition, now, before))
                    });
                    serde_json::to_string(&known.collect::<Vec<_>>()).ok()
                };
                let (leader, isr) = (values(|one| one.leader)?, values(|one| one.isr)?);
                let is_seen = leader != "[]" || isr != "[]";
                is_seen.then(|| format!(r#"{{"at":{at},"leader":{leader},"isr":{isr}}}"#))
            }
        };
        let state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        format!(r#"{{"changes":[{}]}}"#, state.all.iter().filter_map(shown).collect::<Vec<_>>().join(","))
    }

    /// Compares the metadata with that of the last call.
    pub(crate) fn note(&self, image: Arc<Image>, at: i64) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match state.image.replace(image.clone()) {
            Some(old) if old.index != image.index => state.compare(&old, &image, at),
            Some(_) | None => {}
        }
    }

    /// Since when a broker is gone, if that has happened since this node has started.
    pub(crate) fn gone_since(&self, id: BrokerId) -> Option<i64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).gone.get(&id).copied()
    }
}

impl State {
    fn compare(&mut self, old: &Image, new: &Image, at: i64) {
        // When a cluster starts, its brokers come one after the other.
        let was_serving = old.brokers().any(|broker| !broker.fenced);
        for broker in new.brokers().filter(|_| was_serving) {
            let was_gone = old.broker(broker.id).is_none_or(|old| old.fenced);
            match (was_gone, broker.fenced) {
                (false, true) => {
                    self.gone.insert(broker.id, at);
                    self.all.push_back(Change { at, what: What::Gone(broker.id) });
                }
                (true, false) => {
                    self.gone.remove(&broker.id);
                    self.all.push_back(Change { at, what: What::Back(broker.id) });
                }
                (true, true) | (false, false) => {}
            }
        }
        let moves = moves(old, new);
        if !moves.is_empty() {
            self.all.push_back(Change { at, what: What::Partitions(moves) });
        }
        let size = |change: &Change| match &change.what {
            What::Partitions(moves) => moves.len(),
            What::Gone(_) | What::Back(_) => 1,
        };
        let mut sum: usize = self.all.iter().map(size).sum();
        while let Some(first) = self.all.front().filter(|first| sum > MOVES_MAX || first.at < at - KEPT_FOR) {
            sum -= size(first);
            self.all.pop_front();
        }
    }
}

fn moves(old: &Image, new: &Image) -> Vec<Move> {
    let mut moves = Vec::new();
    for topic in new.topics() {
        let Some(before) = old.topic_by_id(topic.id).filter(|before| !Arc::ptr_eq(before, topic)) else {
            continue;
        };
        for (partition, (state, before)) in topic.partitions.iter().zip(&before.partitions).enumerate() {
            // After a reassignment, the places have other meanings.
            if Arc::ptr_eq(state, before) || state.replicas != before.replicas {
                continue;
            }
            let leader = (leader_place(state), leader_place(before));
            let isr = (isr_bits(state), isr_bits(before));
            if leader.0 != leader.1 || isr.0 != isr.1 {
                moves.push(Move { topic: topic.id, partition, leader, isr });
            }
        }
    }
    moves
}
