//! A snapshot of a node for its metrics: expected and existing replicas, and the state of each partition.

use crate::node::view::View;
use base::PartitionIndex;
use cluster::PartitionState;
use replica::{LocalPartition, Replica};
use std::sync::Arc;

/// Counts from one view of a node.
#[derive(Debug, Default)]
pub struct Census {
    /// Brokers that serve.
    pub active_brokers: usize,
    /// Registered brokers that do not.
    pub fenced_brokers: usize,
    /// Topics of the cluster.
    pub topics: usize,
    /// Partitions of the cluster.
    pub partitions: usize,
    /// Partitions of the cluster without a leader.
    pub leaderless: usize,
    /// Partitions of the cluster that are led by another than their preferred leader.
    pub displaced: usize,
    /// Replicas that should be on this node.
    pub assigned: usize,
    /// Those of them that could not be opened or were lost.
    pub offline: usize,
    /// Partitions led by this node …
    pub led: usize,
    /// … of which some replica is not in sync.
    pub under_replicated: usize,
    /// … of which fewer replicas are in sync than acks=all needs.
    pub under_min_isr: usize,
    /// The partitions that are here.
    pub local: Vec<LocalPartition>,
}

impl Census {
    /// Counts. Takes each local partition's lock for a moment.
    #[must_use]
    pub fn take(view: &View) -> Self {
        let mut census = Self { topics: view.image.topic_count(), ..Self::default() };
        for broker in view.image.brokers() {
            let count = if broker.fenced { &mut census.fenced_brokers } else { &mut census.active_brokers };
            *count += 1;
        }
        for topic in view.image.topics() {
            for (index, state) in (0..).zip(&topic.partitions) {
                census.count(view, state, view.replica(topic.id, PartitionIndex(index)));
            }
        }
        census
    }

    fn count(&mut self, view: &View, state: &PartitionState, replica: Option<&Arc<Replica>>) {
        let own = view.node.config.node_id;
        self.partitions += 1;
        self.leaderless += usize::from(state.leader.is_none());
        self.displaced +=
            usize::from(state.leader.is_some() && state.leader != state.replicas.first().copied());
        if state.replicas.contains(&own) {
            self.assigned += 1;
            self.offline += usize::from(replica.is_none());
        }
        let Some((local, min_isr)) = replica.and_then(|replica| replica.metrics()) else { return };
        self.local.push(local);
        if let Some(min_isr) = min_isr {
            self.led += 1;
            self.under_replicated += usize::from(state.isr.len() < state.replicas.len());
            self.under_min_isr += usize::from(state.isr.len() < min_isr);
        }
    }
}
