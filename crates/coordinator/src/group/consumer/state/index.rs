//! What follows from the records of a group, and is needed too often to be computed each time.

use crate::group::consumer::record::{ClassicSettings, ConsumerMember, MemberAssignment};
use crate::group::ids::{AssignorName, InstanceId, MemberId, ProtocolName, TopicName, TopicPattern};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use base::{PartitionIndex, TopicId};
use rpds::RedBlackTreeMapSync as SharedMap;

/// Counters, none of which is ever kept at zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Index {
    pub(super) instances: SharedMap<InstanceId, MemberId>,
    /// Members by the names to which they subscribe. Equal lists are stored once.
    pub(super) subscriptions: BTreeMap<Arc<[TopicName]>, usize>,
    /// Members by the regular expression with which they subscribe.
    pub(super) patterns: BTreeMap<TopicPattern, usize>,
    /// How many lists and resolved regular expressions have a topic.
    pub(super) topics: BTreeMap<TopicName, usize>,
    /// Members by the assignor that they prefer.
    pub(super) assignors: BTreeMap<AssignorName, usize>,
    /// Members that use the classic protocol, and how many of them support each way to assign partitions.
    pub(super) classic: usize,
    pub(super) classic_protocols: BTreeMap<ProtocolName, usize>,
    /// Members that have all of the current target assignment.
    pub(super) reconciled: usize,
    /// How many members own a partition.
    pub(super) owners: SharedMap<(TopicId, PartitionIndex), usize>,
}

impl Index {
    /// Adds a member. Returns it with a list of topics that it shares with the other members.
    pub(super) fn add_member(&mut self, id: &MemberId, member: &Arc<ConsumerMember>) -> Arc<ConsumerMember> {
        if let Some(instance) = &member.instance {
            self.instances.insert_mut(instance.clone(), id.clone());
        }
        add(&mut self.patterns, member.pattern.as_ref());
        add(&mut self.assignors, member.assignor.as_ref());
        if let Some(classic) = &member.classic {
            self.classic += 1;
            supported(classic).into_iter().for_each(|name| add(&mut self.classic_protocols, Some(name)));
        }
        let shared = self.subscriptions.get_key_value(&member.topics).map(|(topics, _)| topics.clone());
        if shared.is_none() {
            self.add_topics(member.topics.iter());
        }
        let topics = shared.unwrap_or_else(|| member.topics.clone());
        add(&mut self.subscriptions, Some(&topics));
        if Arc::ptr_eq(&topics, &member.topics) {
            return member.clone();
        }
        Arc::new(ConsumerMember { topics, ..(**member).clone() })
    }

    pub(super) fn remove_member(&mut self, id: &MemberId, member: &ConsumerMember) {
        if let Some(instance) = &member.instance
            && self.instances.get(instance) == Some(id)
        {
            self.instances.remove_mut(instance);
        }
        remove(&mut self.patterns, member.pattern.as_ref());
        remove(&mut self.assignors, member.assignor.as_ref());
        if let Some(classic) = &member.classic {
            self.classic -= 1;
            supported(classic).into_iter().for_each(|name| remove(&mut self.classic_protocols, Some(name)));
        }
        remove(&mut self.subscriptions, Some(&member.topics));
        if !self.subscriptions.contains_key(&member.topics) {
            self.remove_topics(member.topics.iter());
        }
    }

    pub(super) fn add_topics<'t>(&mut self, topics: impl IntoIterator<Item = &'t TopicName>) {
        topics.into_iter().for_each(|topic| add(&mut self.topics, Some(topic)));
    }

    pub(super) fn remove_topics<'t>(&mut self, topics: impl IntoIterator<Item = &'t TopicName>) {
        topics.into_iter().for_each(|topic| remove(&mut self.topics, Some(topic)));
    }

    pub(super) fn add_owner(&mut self, assignment: &MemberAssignment) {
        for key in assignment.owned() {
            self.owners.insert_mut(key, self.owners.get(&key).map_or(1, |count| count + 1));
        }
    }

    pub(super) fn remove_owner(&mut self, assignment: &MemberAssignment) {
        for key in assignment.owned() {
            match self.owners.get(&key) {
                Some(count @ 2..) => self.owners.insert_mut(key, count - 1),
                Some(_) | None => drop(self.owners.remove_mut(&key)),
            }
        }
    }
}

/// A member that names a protocol twice supports it once.
fn supported(classic: &ClassicSettings) -> BTreeSet<&ProtocolName> {
    classic.protocols.iter().map(|offer| &offer.name).collect()
}

fn add<K: Ord + Clone>(counts: &mut BTreeMap<K, usize>, key: Option<&K>) {
    if let Some(key) = key {
        *counts.entry(key.clone()).or_default() += 1;
    }
}

fn remove<K: Ord>(counts: &mut BTreeMap<K, usize>, key: Option<&K>) {
    let Some(count) = key.and_then(|key| counts.get_mut(key)) else { return };
    *count -= 1;
    if *count == 0
        && let Some(key) = key
    {
        counts.remove(key);
    }
}
