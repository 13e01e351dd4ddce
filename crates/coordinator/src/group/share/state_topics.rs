//! The partitions for which a share group may have a state in `__share_group_state`.

use super::Share;
use crate::group::roster::{Roster, RosterRecord, Turn};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId};
use wire::Str;
use wire::stored::share_group::{
    ShareGroupStatePartitionMetadataValue as Stored, TopicInfo, TopicPartitionsInfo,
};

/// One topic of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StateTopic {
    pub(super) name: Str,
    /// True for the partitions whose state is known to exist.
    pub(super) partitions: BTreeMap<i32, bool>,
    /// Its state is being deleted. The partitions stay listed until then, because the topic itself may be gone.
    pub(super) is_deleting: bool,
}

pub(super) type StateTopics = BTreeMap<TopicId, StateTopic>;

impl StateTopic {
    /// The partitions that members can fetch.
    pub(super) fn usable(&self) -> impl Iterator<Item = i32> {
        self.partitions.iter().filter(|(_, exists)| **exists && !self.is_deleting).map(|(index, _)| *index)
    }

    /// All its partitions, in the form of [`super::StateWork`].
    pub(super) fn all(&self, id: TopicId) -> impl Iterator<Item = (TopicId, PartitionIndex, i64)> {
        self.partitions.keys().map(move |index| (id, PartitionIndex(*index), -1))
    }
}

impl Roster<Share> {
    pub(in crate::group) fn has_states(&self) -> bool {
        !self.state_topics().is_empty()
    }

    pub(super) fn state_topics(&self) -> StateTopics {
        let mut topics = StateTopics::new();
        let Some(stored) = &self.topics else { return topics };
        for (list, exists) in [(&stored.initializing_topics, false), (&stored.initialized_topics, true)] {
            for listed in list {
                let topic = topics.entry(TopicId(listed.topic_id)).or_default();
                topic.name = listed.topic_name.clone();
                topic.partitions.extend(listed.partitions.iter().map(|index| (*index, exists)));
            }
        }
        for listed in &stored.deleting_topics {
            let topic = topics.entry(TopicId(listed.topic_id)).or_default();
            (topic.name, topic.is_deleting) = (listed.topic_name.clone(), true);
        }
        topics
    }
}

impl Turn<'_, Share> {
    /// Writes the topics, and returns true, if they have changed.
    pub(super) fn write_state_topics(&mut self, topics: &StateTopics) -> bool {
        if *topics == self.group.state_topics() {
            return false;
        }
        let listed = |wanted: bool| -> Vec<_> {
            let all = topics.iter().map(|(id, topic)| TopicPartitionsInfo {
                topic_id: id.0,
                topic_name: topic.name.clone(),
                partitions: topic
                    .partitions
                    .iter()
                    .filter(|(_, it)| **it == wanted)
                    .map(|(at, _)| *at)
                    .collect(),
                ..TopicPartitionsInfo::default()
            });
            all.filter(|topic| !topic.partitions.is_empty()).collect()
        };
        let deleting = topics.iter().filter(|(_, topic)| topic.is_deleting).map(|(id, topic)| TopicInfo {
            topic_id: id.0,
            topic_name: topic.name.clone(),
            ..TopicInfo::default()
        });
        let stored = Stored {
            initializing_topics: listed(false),
            initialized_topics: listed(true),
            deleting_topics: deleting.collect(),
            ..Stored::default()
        };
        self.write(RosterRecord::Topics(Some(Arc::new(stored))));
        true
    }
}
