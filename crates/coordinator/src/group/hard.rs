//! The state that the log describes: the members and the committed offsets of each group.
//!
//! The state depends only on the newest record of each key, so a compacted log gives the same state as the whole log. A group
//! that only commits offsets has no record of its own. It exists while it has offsets, committed or staged by an open
//! transaction.

use super::consumer::ConsumerGroup;
use super::ids::{GroupId, TopicName};
use super::offsets::{OpenTransactions, StagedOffsets};
use super::record::{CommittedOffset, GroupMetadata, OffsetKey, Record};
use super::roster::Roster;
use super::share::Share;
use super::streams::Streams;
use crate::Producer;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use base::{PartitionIndex, ProducerId};
use wire::record::EndTxn;

/// Committed offsets of one topic.
pub type PartitionOffsets = BTreeMap<PartitionIndex, CommittedOffset>;

/// The state that the log describes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hard {
    groups: BTreeMap<GroupId, HardGroup>,
    transactions: OpenTransactions,
    /// The offsets in deleted topics. No group has a committed offset with one of these keys.
    retained: BTreeMap<OffsetKey, CommittedOffset>,
    /// Each topic with each group that has committed offsets in it.
    committers: BTreeSet<(TopicName, GroupId)>,
    /// The groups with records of a share group.
    sharing: BTreeSet<GroupId>,
}

/// What the log has about one group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HardGroup {
    /// The last written generation of the classic protocol; none if only offsets were written.
    pub metadata: Option<GroupMetadata>,
    /// The group of the consumer protocol. A group that has both is one of the consumer protocol.
    consumers: Option<Box<ConsumerGroup>>,
    share: Option<Box<Roster<Share>>>,
    streams: Option<Box<Roster<Streams>>>,
    /// Never holds an empty inner map.
    offsets: BTreeMap<TopicName, PartitionOffsets>,
    /// Offsets that open transactions may still commit.
    pub(super) staged: StagedOffsets,
}

impl Hard {
    /// All groups, ordered by name.
    pub fn groups(&self) -> impl Iterator<Item = (&GroupId, &HardGroup)> {
        self.groups.iter()
    }

    /// All groups from `first` on, ordered by name.
    pub(super) fn groups_from(&self, first: &GroupId) -> impl Iterator<Item = (&GroupId, &HardGroup)> {
        self.groups.range(first.clone()..)
    }

    /// The groups that may have offsets in a topic, committed or staged.
    pub(super) fn groups_of(&self, topic: &TopicName) -> impl Iterator<Item = &GroupId> {
        let committed = self.committers.range((topic.clone(), GroupId::from(""))..);
        let staged = self.transactions.values().flatten().filter(move |key| key.topic == *topic);
        committed
            .take_while(move |(own, _)| own == topic)
            .map(|(_, id)| id)
            .chain(staged.map(|key| &key.group))
    }

    pub(super) fn share_groups(&self) -> impl Iterator<Item = &GroupId> {
        self.sharing.iter().filter(|id| self.group(id).and_then(HardGroup::share_group).is_some())
    }

    /// One group.
    #[must_use]
    pub fn group(&self, group: &GroupId) -> Option<&HardGroup> {
        self.groups.get(group)
    }

    pub(super) const fn retained(&self) -> &BTreeMap<OffsetKey, CommittedOffset> {
        &self.retained
    }

    /// Applies a record.
    pub fn replay(&mut self, record: &Record) {
        match record {
            Record::GroupMetadata { group, metadata: Some(metadata) } => {
                self.group_mut(group).metadata = Some(metadata.clone());
            }
            Record::GroupMetadata { group, metadata: None } => {
                if let Some(known) = self.groups.get_mut(group) {
                    known.metadata = None;
                }
                self.drop_if_bare(group);
            }
            Record::OffsetCommit { key, value: Some(value) } if let Some(offset) = value.retained() => {
                self.forget_offset(key);
                self.retained.insert(key.clone(), offset);
            }
            Record::OffsetCommit { key, value: Some(value) } => {
                self.keep_offset(key, value.clone()).staged.overtake(key);
            }
            Record::OffsetCommit { key, value: None } => self.forget_offset(key),
            Record::StagedOffset { producer, key, value } => self.stage(*producer, key, value),
            Record::TransactionEnd { producer, marker } => {
                self.end_transaction(producer.id, matches!(marker.end, EndTxn::Commit));
            }
            Record::Consumer { group, record } => {
                let consumers = &mut self.group_mut(group).consumers;
                consumers.get_or_insert_default().replay(record);
                consumers.take_if(|consumers| consumers.is_bare());
                self.drop_if_bare(group);
            }
            Record::Share { group, record } => {
                let share = &mut self.group_mut(group).share;
                Roster::replay_in(share, record);
                match share {
                    Some(_) => self.sharing.insert(group.clone()),
                    None => self.sharing.remove(group),
                };
                self.drop_if_bare(group);
            }
            Record::Streams { group, record } => {
                Roster::replay_in(&mut self.group_mut(group).streams, record);
                self.drop_if_bare(group);
            }
        }
    }

    fn group_mut(&mut self, group: &GroupId) -> &mut HardGroup {
        self.groups.entry(group.clone()).or_default()
    }

    fn keep_offset(&mut self, key: &OffsetKey, value: CommittedOffset) -> &mut HardGroup {
        self.retained.remove(key);
        let group = self.groups.entry(key.group.clone()).or_default();
        let partitions = group.offsets.entry(key.topic.clone()).or_default();
        if partitions.is_empty() {
            self.committers.insert((key.topic.clone(), key.group.clone()));
        }
        partitions.insert(key.partition, value);
        group
    }

    fn forget_offset(&mut self, key: &OffsetKey) {
        self.retained.remove(key);
        let Some(group) = self.groups.get_mut(&key.group) else { return };
        group.forget(key);
        if !group.offsets.contains_key(&key.topic) {
            self.committers.remove(&(key.topic.clone(), key.group.clone()));
        }
        for producer in group.staged.forget(key) {
            if let Some(keys) = self.transactions.get_mut(&producer) {
                keys.remove(key);
                if keys.is_empty() {
                    self.transactions.remove(&producer);
                }
            }
        }
        self.drop_if_bare(&key.group);
    }

    fn stage(&mut self, producer: Producer, key: &OffsetKey, value: &CommittedOffset) {
        self.group_mut(&key.group).staged.stage(key, producer.id, value.clone());
        self.transactions.entry(producer.id).or_default().insert(key.clone());
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        for key in self.transactions.remove(&producer).unwrap_or_default() {
            let Some(group) = self.groups.get_mut(&key.group) else { continue };
            if let Some(value) = group.staged.end(&key, producer, is_committed) {
                self.keep_offset(&key, value);
            }
            self.drop_if_bare(&key.group);
        }
    }

    /// Removes a group that has neither a record of its own nor offsets.
    fn drop_if_bare(&mut self, group: &GroupId) {
        let is_bare = |group: &HardGroup| {
            group.metadata.is_none()
                && group.is_classic()
                && group.offsets.is_empty()
                && group.staged.is_empty()
        };
        if self.groups.get(group).is_some_and(is_bare) {
            self.groups.remove(group);
        }
    }
}

impl HardGroup {
    /// The group, if it uses the consumer protocol.
    #[must_use]
    pub fn consumer_group(&self) -> Option<&ConsumerGroup> {
        self.consumers.as_deref()
    }

    /// The group, if it is a share group.
    #[must_use]
    pub fn share_group(&self) -> Option<&Roster<Share>> {
        self.share.as_deref().filter(|_| self.has_no_consumers())
    }

    /// The group, if it is a streams group.
    #[must_use]
    pub fn streams_group(&self) -> Option<&Roster<Streams>> {
        self.streams.as_deref().filter(|_| self.has_no_consumers())
    }

    /// Earlier releases skip the records of share and streams groups in an imported log, and may have used their names.
    const fn has_no_consumers(&self) -> bool {
        self.metadata.is_none() && self.consumers.is_none()
    }

    /// True for a group of the classic protocol, and for one that only has offsets.
    pub(super) fn is_classic(&self) -> bool {
        self.consumers.is_none() && self.share_group().is_none() && self.streams_group().is_none()
    }

    /// Committed offsets by topic.
    #[must_use]
    pub fn offsets(&self) -> &BTreeMap<TopicName, PartitionOffsets> {
        &self.offsets
    }

    /// One committed offset.
    #[must_use]
    pub fn offset(&self, topic: &TopicName, partition: PartitionIndex) -> Option<&CommittedOffset> {
        self.offsets.get(topic)?.get(&partition)
    }

    /// True if an open transaction may yet change this offset.
    #[must_use]
    pub fn is_staged(&self, topic: &TopicName, partition: PartitionIndex) -> bool {
        !self.staged.is_empty() && self.staged.contains(topic, partition)
    }

    fn forget(&mut self, key: &OffsetKey) {
        let Some(partitions) = self.offsets.get_mut(&key.topic) else { return };
        partitions.remove(&key.partition);
        if partitions.is_empty() {
            self.offsets.remove(&key.topic);
        }
    }
}
