//! Partitions of several topics.

use alloc::collections::BTreeMap;
use base::{PartitionIndex, TopicId};

/// Values by partition. A set of partitions has no values: [`Partitions`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionMap<V> {
    /// Never holds an empty inner map.
    topics: BTreeMap<TopicId, BTreeMap<PartitionIndex, V>>,
}

/// A set of partitions.
pub type Partitions = PartitionMap<()>;

impl<V> Default for PartitionMap<V> {
    fn default() -> Self {
        Self { topics: BTreeMap::new() }
    }
}

impl<V> PartitionMap<V> {
    /// True if there is no partition.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// The number of partitions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.topics.values().map(BTreeMap::len).sum()
    }

    /// The partitions of each topic.
    pub fn topics(&self) -> impl Iterator<Item = (TopicId, &BTreeMap<PartitionIndex, V>)> {
        self.topics.iter().map(|(topic, partitions)| (*topic, partitions))
    }

    /// All partitions, in order.
    pub fn iter(&self) -> impl Iterator<Item = (TopicId, PartitionIndex, &V)> {
        self.topics().flat_map(|(topic, partitions)| {
            partitions.iter().map(move |(index, value)| (topic, *index, value))
        })
    }

    /// The value of a partition.
    #[must_use]
    pub fn get(&self, topic: TopicId, partition: PartitionIndex) -> Option<&V> {
        self.topics.get(&topic)?.get(&partition)
    }

    /// True if the partition is there.
    #[must_use]
    pub fn contains(&self, topic: TopicId, partition: PartitionIndex) -> bool {
        self.get(topic, partition).is_some()
    }

    /// True if some partition is in both.
    #[must_use]
    pub fn intersects<W>(&self, other: &PartitionMap<W>) -> bool {
        self.iter().any(|(topic, partition, _)| other.contains(topic, partition))
    }

    /// True if each partition is also in `other`.
    #[must_use]
    pub fn is_subset_of<W>(&self, other: &PartitionMap<W>) -> bool {
        self.iter().all(|(topic, partition, _)| other.contains(topic, partition))
    }

    /// Adds a partition or replaces its value.
    pub fn insert(&mut self, topic: TopicId, partition: PartitionIndex, value: V) {
        self.topics.entry(topic).or_default().insert(partition, value);
    }

    /// Changes the value of a partition, which is none if the partition is not there.
    pub(super) fn update(
        &mut self,
        topic: TopicId,
        partition: PartitionIndex,
        change: impl FnOnce(Option<V>) -> Option<V>,
    ) {
        let partitions = self.topics.entry(topic).or_default();
        if let Some(value) = change(partitions.remove(&partition)) {
            partitions.insert(partition, value);
        }
        if partitions.is_empty() {
            self.topics.remove(&topic);
        }
    }
}

impl<V> FromIterator<(TopicId, PartitionIndex, V)> for PartitionMap<V> {
    fn from_iter<I: IntoIterator<Item = (TopicId, PartitionIndex, V)>>(partitions: I) -> Self {
        let mut map = Self::default();
        for (topic, partition, value) in partitions {
            map.insert(topic, partition, value);
        }
        map
    }
}
