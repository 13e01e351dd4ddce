//! The metrics of groups: their states, their members and their committed offsets.

use super::queues::QueueCensus;
use base::{EndOffset, PartitionIndex};
use coordinator::group::{Hard, Soft, TopicName};
use core::fmt;

/// The groups of a node at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupCensus {
    /// The number of groups in each state, by Kafka's name for the state.
    pub states: Vec<(&'static str, usize)>,
    /// The number of committed offsets.
    pub offsets: usize,
    /// All groups.
    pub groups: Vec<CountedGroup>,
    /// The share partitions that need attention.
    pub queues: QueueCensus,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountedGroup {
    /// Its id.
    pub id: String,
    /// Whether it is a share group. Share coordinators have its offsets.
    pub is_share: bool,
    /// Its members.
    pub members: usize,
    /// Its committed offsets, by topic and partition.
    pub offsets: Vec<CountedOffset>,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountedOffset {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The next offset to read.
    pub offset: EndOffset,
}

impl GroupCensus {
    /// Counts the groups of a shard.
    pub(crate) fn count_shard(&mut self, hard: &Hard, soft: &Soft) {
        for (id, group) in hard.groups() {
            let (state, members) = soft.census(id, group);
            match self.states.iter_mut().find(|(name, _)| *name == state.name()) {
                Some((_, count)) => *count += 1,
                None => self.states.push((state.name(), 1)),
            }
            let offsets = Vec::from_iter(group.offsets().iter().flat_map(|(topic, partitions)| {
                partitions.iter().map(|(index, it)| CountedOffset {
                    topic: topic.clone(),
                    partition: *index,
                    offset: it.offset,
                })
            }));
            self.offsets += offsets.len();
            let is_share = group.share_group().is_some();
            self.groups.push(CountedGroup { id: id.as_str().to_owned(), is_share, members, offsets });
        }
    }
}

/// Receives the metrics.
pub struct CensusCallback(Box<dyn FnOnce(GroupCensus) + Send>);

impl CensusCallback {
    /// `callback` runs on the thread of the groups owner, and must not block it.
    pub fn new(callback: impl FnOnce(GroupCensus) + Send + 'static) -> Self {
        Self(Box::new(callback))
    }

    pub(crate) fn call(self, census: GroupCensus) {
        (self.0)(census);
    }
}

impl fmt::Debug for CensusCallback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CensusCallback")
    }
}
