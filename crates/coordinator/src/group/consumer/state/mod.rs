//! The state of a consumer group that the log describes.
//!
//! It is a map per type of record, and an index that follows from the maps. So it depends only on the newest record of each
//! key, in whatever order they are replayed. Each command changes a copy of its group, so the maps that grow
//! with members or partitions are persistent.

mod index;

use super::partitions::{PartitionMap, Partitions};
use super::record::{
    ConsumerMember, ConsumerRecord, GroupEpoch, MemberAssignment, MemberState, ResolvedPattern, TargetEpoch,
};
use crate::group::ids::{AssignorName, Epoch, InstanceId, MemberId, ProtocolName, TopicName, TopicPattern};
use crate::group::status::GroupState;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use base::{PartitionIndex, TopicId};
use index::Index;
use rpds::RedBlackTreeMapSync as SharedMap;

/// A group of the protocol of KIP-848.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerGroup {
    epoch: Option<GroupEpoch>,
    has_partition_metadata: bool,
    target: Option<TargetEpoch>,
    members: SharedMap<MemberId, Arc<ConsumerMember>>,
    targets: SharedMap<MemberId, Arc<Partitions>>,
    assignments: SharedMap<MemberId, Arc<MemberAssignment>>,
    patterns: SharedMap<TopicPattern, Arc<ResolvedPattern>>,
    index: Index,
}

impl ConsumerGroup {
    /// The epoch of the group, and the hash of its topics.
    #[must_use]
    pub fn epoch(&self) -> GroupEpoch {
        self.epoch.unwrap_or(GroupEpoch { epoch: Epoch::FIRST, metadata_hash: 0 })
    }

    /// The epoch of the target assignment. It is less than that of the group if a new target has to be computed.
    #[must_use]
    pub fn target_epoch(&self) -> TargetEpoch {
        self.target.unwrap_or(TargetEpoch { epoch: Epoch::FIRST, timestamp: None })
    }

    /// True if the log has the topics of the group in the old form.
    pub(in crate::group) fn has_partition_metadata(&self) -> bool {
        self.has_partition_metadata
    }

    /// All members, ordered by id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = (&MemberId, &Arc<ConsumerMember>)> {
        self.members.iter()
    }

    /// A member.
    #[must_use]
    pub fn member(&self, id: &MemberId) -> Option<&Arc<ConsumerMember>> {
        self.members.get(id)
    }

    /// The member that has a static name.
    #[must_use]
    pub fn of_instance(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.index.instances.get(instance)
    }

    /// What a member has. A member without a record has just joined.
    #[must_use]
    pub fn assignment(&self, id: &MemberId) -> Arc<MemberAssignment> {
        self.assignments.get(id).cloned().unwrap_or_default()
    }

    /// What a member shall have.
    #[must_use]
    pub fn target(&self, id: &MemberId) -> Option<&Arc<Partitions>> {
        self.targets.get(id)
    }

    /// The regular expressions and what they select.
    pub fn patterns(&self) -> impl Iterator<Item = (&TopicPattern, &Arc<ResolvedPattern>)> {
        self.patterns.iter()
    }

    /// What a regular expression selects.
    #[must_use]
    pub fn pattern(&self, pattern: &TopicPattern) -> Option<&Arc<ResolvedPattern>> {
        self.patterns.get(pattern)
    }

    /// How many members subscribe with a regular expression.
    pub(in crate::group) fn users_of(&self, pattern: &TopicPattern) -> usize {
        self.index.patterns.get(pattern).copied().unwrap_or(0)
    }

    /// The topics to which members subscribe, by name or by a regular expression.
    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.index.topics.keys()
    }

    /// True if a member subscribes to the topic.
    #[must_use]
    pub fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        self.index.topics.contains_key(topic)
    }

    /// True if both subscribe to the same topics in the same way. It costs little if one was made from the other.
    pub(in crate::group) fn subscribes_like(&self, other: &Self) -> bool {
        self.index.subscriptions.keys().eq(other.index.subscriptions.keys())
            && self.patterns == other.patterns
    }

    /// How many members prefer each assignor.
    pub(in crate::group) fn assignors(&self) -> &BTreeMap<AssignorName, usize> {
        &self.index.assignors
    }

    /// How many members use the classic protocol.
    #[must_use]
    pub fn classic_members(&self) -> usize {
        self.index.classic
    }

    /// How many members of the classic protocol support a way to assign partitions.
    pub(in crate::group) fn classic_support(&self, protocol: &ProtocolName) -> usize {
        self.index.classic_protocols.get(protocol).copied().unwrap_or(0)
    }

    /// How many members have a partition, or still have to give it up. More than one is a violation of the protocol.
    #[must_use]
    pub fn owners(&self, topic: TopicId, partition: PartitionIndex) -> usize {
        self.index.owners.get(&(topic, partition)).copied().unwrap_or(0)
    }

    /// The state, by Kafka's name.
    #[must_use]
    pub fn state(&self) -> GroupState {
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch().epoch > self.target_epoch().epoch {
            GroupState::Assigning
        } else if self.index.reconciled < self.members.size() {
            GroupState::Reconciling
        } else {
            GroupState::Stable
        }
    }

    /// True if the log has nothing about the group.
    pub(in crate::group) fn is_bare(&self) -> bool {
        self.epoch.is_none()
            && !self.has_partition_metadata
            && self.target.is_none()
            && self.members.is_empty()
            && self.targets.is_empty()
            && self.assignments.is_empty()
            && self.patterns.is_empty()
    }

    /// Tombstones for all that the log has. Kafka refuses to load a log with another order.
    pub(in crate::group) fn tombstones(&self) -> impl Iterator<Item = ConsumerRecord> {
        let assignments = self.assignments.keys().map(|id| ConsumerRecord::Assignment(id.clone(), None));
        let targets = self.targets.keys().map(|id| ConsumerRecord::Target(id.clone(), None));
        let members = self.members.keys().map(|id| ConsumerRecord::Member(id.clone(), None));
        let patterns = self.patterns.keys().map(|pattern| ConsumerRecord::Pattern(pattern.clone(), None));
        assignments
            .chain(targets)
            .chain([ConsumerRecord::TargetEpoch(None)])
            .chain(members)
            .chain(patterns)
            .chain(self.has_partition_metadata.then_some(ConsumerRecord::PartitionMetadata(None)))
            .chain([ConsumerRecord::Epoch(None)])
    }

    /// Applies a record.
    pub(in crate::group) fn replay(&mut self, record: &ConsumerRecord) {
        match record {
            ConsumerRecord::Epoch(value) => self.epoch = *value,
            ConsumerRecord::PartitionMetadata(value) => self.has_partition_metadata = value.is_some(),
            ConsumerRecord::TargetEpoch(value) => {
                self.target = *value;
                self.count_reconciled();
            }
            ConsumerRecord::Member(id, value) => self.replay_member(id, value.as_ref()),
            ConsumerRecord::Target(id, value) => put(&mut self.targets, id, value.as_ref()),
            ConsumerRecord::Assignment(id, value) => self.replay_assignment(id, value.as_ref()),
            ConsumerRecord::Pattern(pattern, value) => {
                if let Some(old) = self.patterns.get(pattern) {
                    self.index.remove_topics(&old.topics);
                }
                if let Some(new) = value {
                    self.index.add_topics(&new.topics);
                }
                put(&mut self.patterns, pattern, value.as_ref());
            }
        }
    }

    /// Only what a member has counts as owned, so both change together.
    fn replay_member(&mut self, id: &MemberId, value: Option<&Arc<ConsumerMember>>) {
        self.uncount_assignment(id);
        if let Some(old) = self.members.get(id) {
            self.index.remove_member(id, old);
        }
        put(&mut self.members, id, value.map(|member| self.index.add_member(id, member)).as_ref());
        self.count_assignment(id);
    }

    fn replay_assignment(&mut self, id: &MemberId, value: Option<&Arc<MemberAssignment>>) {
        self.uncount_assignment(id);
        put(&mut self.assignments, id, value);
        self.count_assignment(id);
    }

    fn count_assignment(&mut self, id: &MemberId) {
        if self.members.contains_key(id) {
            let assignment = self.assignment(id);
            self.index.reconciled += usize::from(assignment.is_reconciled(self.target_epoch().epoch));
            self.index.add_owner(&assignment);
        }
    }

    fn uncount_assignment(&mut self, id: &MemberId) {
        if self.members.contains_key(id) {
            let assignment = self.assignment(id);
            self.index.reconciled -= usize::from(assignment.is_reconciled(self.target_epoch().epoch));
            self.index.remove_owner(&assignment);
        }
    }

    fn count_reconciled(&mut self) {
        let target = self.target_epoch().epoch;
        let reconciled = self.members.keys().filter(|id| self.assignment(id).is_reconciled(target));
        self.index.reconciled = reconciled.count();
    }
}

impl MemberAssignment {
    /// True if the member has all of the target assignment with this epoch.
    #[must_use]
    pub fn is_reconciled(&self, target: Epoch) -> bool {
        self.state == MemberState::Stable && self.epoch == target
    }

    /// What the member has, or still has to give up.
    pub(in crate::group) fn owned(&self) -> impl Iterator<Item = (TopicId, PartitionIndex)> {
        let both: [&PartitionMap<Epoch>; 2] = [&self.assigned, &self.pending_revocation];
        both.into_iter().flat_map(PartitionMap::iter).map(|(topic, partition, _)| (topic, partition))
    }
}

fn put<K: Ord + Clone, V>(map: &mut SharedMap<K, Arc<V>>, key: &K, value: Option<&Arc<V>>) {
    match value {
        Some(value) => map.insert_mut(key.clone(), value.clone()),
        None => drop(map.remove_mut(key)),
    }
}
