//! The partitions of a transaction.

use crate::group::TopicName;
use alloc::collections::{BTreeMap, BTreeSet};
use base::PartitionIndex;

/// Partitions by topic. No topic is without partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions {
    topics: BTreeMap<TopicName, BTreeSet<PartitionIndex>>,
}

impl Partitions {
    /// True if there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    /// The topics with their partitions, in order.
    pub fn topics(&self) -> impl Iterator<Item = (&TopicName, &BTreeSet<PartitionIndex>)> {
        self.topics.iter()
    }

    /// All partitions, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&TopicName, PartitionIndex)> {
        self.topics.iter().flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic, *index)))
    }

    /// True if the partition is one of them.
    #[must_use]
    pub fn contains(&self, topic: &str, index: PartitionIndex) -> bool {
        self.topics.get(topic).is_some_and(|indexes| indexes.contains(&index))
    }

    /// True if all partitions of `others` are among them.
    #[must_use]
    pub fn contains_all(&self, others: &Self) -> bool {
        others.iter().all(|(topic, index)| self.contains(topic.as_str(), index))
    }

    /// Adds a partition.
    pub fn insert(&mut self, topic: &TopicName, index: PartitionIndex) {
        self.topics.entry(topic.clone()).or_default().insert(index);
    }

    /// Adds all partitions of `others`.
    pub fn extend(&mut self, others: &Self) {
        for (topic, indexes) in &others.topics {
            self.topics.entry(topic.clone()).or_default().extend(indexes);
        }
    }

    /// Removes a partition; true if it was there.
    pub fn remove(&mut self, topic: &str, index: PartitionIndex) -> bool {
        let Some(indexes) = self.topics.get_mut(topic) else { return false };
        let was_there = indexes.remove(&index);
        if indexes.is_empty() {
            self.topics.remove(topic);
        }
        was_there
    }

    /// An upper bound of their size in a record.
    pub(super) fn size_bound(&self) -> usize {
        self.topics.iter().map(|(topic, indexes)| topic.as_str().len() + 16 + 4 * indexes.len()).sum()
    }
}

impl<'a> FromIterator<(&'a TopicName, PartitionIndex)> for Partitions {
    fn from_iter<I: IntoIterator<Item = (&'a TopicName, PartitionIndex)>>(partitions: I) -> Self {
        let mut all = Self::default();
        partitions.into_iter().for_each(|(topic, index)| all.insert(topic, index));
        all
    }
}
