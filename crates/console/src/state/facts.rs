//! What pages show of the settings of topics and of their replicas. It is computed once for each change of the metadata.

use super::changes::{isr_bits, leader_place};
use base::{BrokerId, TopicId};
use cluster::config::{ResourceKind, TopicConfig};
use cluster::partition::MinIsr;
use cluster::{Image, PartitionState, Topic};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};

/// What stands for no replica in the picture.
const NO_REPLICA: u16 = u16::MAX;

/// What follows from the settings of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopicFacts {
    pub(crate) min_isr: MinIsr,
    /// How long records are kept, in milliseconds; `None` for ever.
    pub(crate) kept_ms: Option<u64>,
    pub(crate) is_compacted: bool,
}

impl From<&TopicConfig> for TopicFacts {
    fn from(config: &TopicConfig) -> Self {
        let is_deleted = config.cleanup.delete;
        Self {
            min_isr: config.min_isr,
            kept_ms: config.retention.filter(|_| is_deleted).map(|span| span.as_millis()),
            is_compacted: config.cleanup.compact,
        }
    }
}

impl TopicFacts {
    /// Whether a partition refuses writes with acks=all.
    pub(crate) fn refuses_writes(self, state: &PartitionState) -> bool {
        state.leader.is_none() || state.isr.len() < self.required(state)
    }

    /// The in-sync replicas that a write needs. As in the broker, these are never more than the partition has replicas.
    pub(crate) fn required(self, state: &PartitionState) -> usize {
        self.min_isr.required(state)
    }
}

/// The replicas of a broker, by their state.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReplicaCounts {
    pub(crate) leads: usize,
    pub(crate) follows: usize,
    pub(crate) out_of_sync: usize,
    /// Replicas that are moving away.
    pub(crate) moving: usize,
    /// Partitions that would refuse writes without it.
    pub(crate) stop_refuses: usize,
}

/// How many partitions of a topic are not as they should be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Faults {
    /// Fewer replicas are in sync than there are.
    pub(crate) lacking: usize,
    /// They refuse writes.
    pub(crate) refusing: usize,
}

impl Faults {
    fn of(topic: &Topic, facts: TopicFacts) -> Self {
        Self {
            lacking: topic.partitions.iter().filter(|state| state.isr.len() < state.replicas.len()).count(),
            refusing: topic.partitions.iter().filter(|state| facts.refuses_writes(state)).count(),
        }
    }
}

/// The facts about all topics at one index of the metadata. Most topics have no settings of their own.
#[derive(Debug)]
pub(crate) struct Facts {
    pub(crate) index: u64,
    common: TopicFacts,
    own: HashMap<Arc<str>, TopicFacts>,
    /// Only of topics that have some.
    faults: HashMap<TopicId, Faults>,
    /// Computed for the first page of brokers.
    pub(crate) shares: OnceLock<BTreeMap<BrokerId, ReplicaCounts>>,
    /// Computed for the first picture of all topics.
    pub(crate) layout: OnceLock<Layout>,
}

impl Facts {
    pub(crate) fn new(image: &Image, of: impl Fn(&str) -> TopicFacts) -> Self {
        let topics = image.configs().filter(|(resource, _)| resource.kind == ResourceKind::Topic);
        let own = topics.map(|(resource, _)| (resource.name.clone(), of(&resource.name))).collect();
        let facts = Self {
            index: image.index,
            common: of(""),
            own,
            faults: HashMap::new(),
            shares: OnceLock::new(),
            layout: OnceLock::new(),
        };
        let faults = image.topics().map(|topic| (topic.id, Faults::of(topic, facts.of(&topic.name))));
        Self { faults: faults.filter(|(_, faults)| *faults != Faults::default()).collect(), ..facts }
    }

    pub(crate) fn faults(&self, topic: TopicId) -> Faults {
        self.faults.get(&topic).copied().unwrap_or_default()
    }

    pub(crate) fn of(&self, topic: &str) -> TopicFacts {
        self.own.get(topic).copied().unwrap_or(self.common)
    }
}

/// Where the replicas of partitions are, in the form of the picture.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// For how many replicas each partition has room.
    pub(crate) width: usize,
    pub(crate) replicas: Vec<u8>,
    pub(crate) leaders: Vec<u8>,
    pub(crate) in_sync: Vec<u8>,
}

impl Layout {
    pub(crate) fn new(topics: &[&Arc<Topic>]) -> Self {
        let all = || topics.iter().flat_map(|topic| &topic.partitions);
        let width = all().map(|state| state.replicas.len()).max().unwrap_or(0).min(8);
        let mut layout = Self { width, ..Self::default() };
        for state in all() {
            let ids = state.replicas.iter().map(|id| u16::try_from(id.0).unwrap_or(NO_REPLICA));
            let ids = ids.chain(std::iter::repeat(NO_REPLICA)).take(width);
            layout.replicas.extend(ids.flat_map(u16::to_le_bytes));
            layout.leaders.push(leader_place(state));
            layout.in_sync.push(isr_bits(state));
        }
        layout
    }
}
