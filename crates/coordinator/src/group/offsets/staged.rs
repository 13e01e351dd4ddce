//! Offsets that open transactions have written and that count only if the transaction commits (KIP-98).
//!
//! If several transactions write the offset of one partition, the value that was *written* last counts, in whatever order
//! the transactions end. A later write removes the values of earlier ones, but not their entries: the offset is not stable
//! until all of these transactions have ended.

use crate::group::ids::TopicName;
use crate::group::record::{CommittedOffset, OffsetKey};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use base::{PartitionIndex, ProducerId};

/// The open transactions of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::group) struct StagedOffsets {
    /// In the order of writing. Never holds an empty list.
    by_partition: BTreeMap<(TopicName, PartitionIndex), Vec<Staged>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Staged {
    producer: ProducerId,
    /// None after a newer value was committed.
    value: Option<CommittedOffset>,
}

/// Which partitions an open transaction has written, over all groups of the shard.
pub(in crate::group) type OpenTransactions = BTreeMap<ProducerId, BTreeSet<OffsetKey>>;

impl StagedOffsets {
    pub(in crate::group) fn is_empty(&self) -> bool {
        self.by_partition.is_empty()
    }

    pub(in crate::group) fn contains(&self, topic: &TopicName, partition: PartitionIndex) -> bool {
        self.by_partition.contains_key(&(topic.clone(), partition))
    }

    /// Every partition with an open transaction, and its newest value, if one still counts.
    pub(in crate::group) fn iter(
        &self,
    ) -> impl Iterator<Item = (&TopicName, PartitionIndex, Option<&CommittedOffset>)> {
        let entries = self.by_partition.iter();
        entries.map(|((topic, partition), list)| {
            (topic, *partition, list.iter().rev().find_map(|staged| staged.value.as_ref()))
        })
    }

    /// Adds the value of a transaction, in place of its earlier one.
    pub(in crate::group) fn stage(&mut self, key: &OffsetKey, producer: ProducerId, value: CommittedOffset) {
        let list = self.by_partition.entry((key.topic.clone(), key.partition)).or_default();
        list.retain(|staged| staged.producer != producer);
        list.push(Staged { producer, value: Some(value) });
    }

    /// An offset was committed outside of transactions: values that were staged before do not count any more.
    pub(in crate::group) fn overtake(&mut self, key: &OffsetKey) {
        if let Some(list) = self.by_partition.get_mut(&(key.topic.clone(), key.partition)) {
            list.iter_mut().for_each(|staged| staged.value = None);
        }
    }

    /// The transaction of `producer` ends. If it commits and its value still counts, values that were written before it do
    /// not count any more.
    pub(in crate::group) fn end(
        &mut self,
        key: &OffsetKey,
        producer: ProducerId,
        is_committed: bool,
    ) -> Option<CommittedOffset> {
        let partition = (key.topic.clone(), key.partition);
        let list = self.by_partition.get_mut(&partition)?;
        let at = list.iter().position(|staged| staged.producer == producer)?;
        let value = list.remove(at).value.filter(|_| is_committed);
        if value.is_some() {
            list.iter_mut().take(at).for_each(|staged| staged.value = None);
        }
        if list.is_empty() {
            self.by_partition.remove(&partition);
        }
        value
    }

    /// Drops everything that is staged for a partition. Returns the producers of the transactions.
    pub(in crate::group) fn forget(&mut self, key: &OffsetKey) -> Vec<ProducerId> {
        let list = self.by_partition.remove(&(key.topic.clone(), key.partition)).unwrap_or_default();
        list.into_iter().map(|staged| staged.producer).collect()
    }
}
