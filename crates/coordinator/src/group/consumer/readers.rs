//! Which groups subscribe to which topic, so that a change of the metadata costs nothing for the others.

use super::state::ConsumerGroup;
use crate::group::ids::{GroupId, TopicName};
use alloc::collections::{BTreeMap, BTreeSet};

/// The consumer groups of a shard by their topics.
#[derive(Debug, Default)]
pub(in crate::group) struct Readers {
    by_topic: BTreeMap<TopicName, BTreeSet<GroupId>>,
    /// Groups that also select topics by regular expressions.
    by_pattern: BTreeSet<GroupId>,
}

impl Readers {
    /// The groups that subscribe to a topic.
    pub(in crate::group) fn of_topic(&self, topic: &TopicName) -> impl Iterator<Item = &GroupId> {
        self.by_topic.get(topic).into_iter().flatten()
    }

    /// The groups that may subscribe to a new topic.
    pub(in crate::group) fn of_patterns(&self) -> impl Iterator<Item = &GroupId> {
        self.by_pattern.iter()
    }

    /// Notes how the subscriptions of a group have changed.
    pub(in crate::group) fn update(
        &mut self,
        id: &GroupId,
        old: Option<&ConsumerGroup>,
        new: Option<&ConsumerGroup>,
    ) {
        if old.zip(new).is_some_and(|(old, new)| old.subscribes_like(new)) {
            return;
        }
        let is_in =
            |group: Option<&ConsumerGroup>, topic| group.is_some_and(|group| group.is_subscribed_to(topic));
        for topic in old.into_iter().flat_map(ConsumerGroup::topics).filter(|topic| !is_in(new, topic)) {
            if let Some(groups) = self.by_topic.get_mut(topic) {
                groups.remove(id);
                if groups.is_empty() {
                    self.by_topic.remove(topic);
                }
            }
        }
        for topic in new.into_iter().flat_map(ConsumerGroup::topics).filter(|topic| !is_in(old, topic)) {
            self.by_topic.entry(topic.clone()).or_default().insert(id.clone());
        }
        if new.is_some_and(|new| new.patterns().next().is_some()) {
            self.by_pattern.insert(id.clone());
        } else {
            self.by_pattern.remove(id);
        }
    }
}
