//! The metrics of groups: their states, their members and their committed offsets.

use base::{EndOffset, PartitionIndex};
use coordinator::group::{Hard, Soft};
use core::fmt;

/// The groups of a node at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupCensus {
    /// The number of groups in each state, by Kafka's name for the state.
    pub states: Vec<(&'static str, usize)>,
    /// The number of committed offsets.
    pub offsets: usize,
    /// The first groups, up to the limit.
    pub groups: Vec<CountedGroup>,
    /// The number of groups and committed offsets beyond the limit.
    pub left_out: usize,
    /// How many more groups and committed offsets can be listed.
    room: usize,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountedGroup {
    /// Its id.
    pub id: String,
    /// Its members.
    pub members: usize,
    /// Its committed offsets, by topic and partition.
    pub offsets: Vec<CountedOffset>,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountedOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The next offset to read.
    pub offset: EndOffset,
}

impl GroupCensus {
    /// An empty census that lists up to `room` groups and committed offsets.
    pub(crate) fn with_room(room: usize) -> Self {
        Self { room, ..Self::default() }
    }

    /// Counts the groups of a shard.
    pub(crate) fn count_shard(&mut self, hard: &Hard, soft: &Soft) {
        for (id, group) in hard.groups() {
            let (state, members) = soft.census(id, group);
            let offsets = group.offsets().iter().flat_map(|(topic, partitions)| {
                partitions.iter().map(|(partition, committed)| (topic.as_str(), *partition, committed.offset))
            });
            self.count((id.as_str(), state.name(), members), offsets);
        }
    }

    /// Counts a group, and describes it if there is room.
    fn count<'o>(
        &mut self,
        (id, state, members): (&str, &'static str, usize),
        offsets: impl Iterator<Item = (&'o str, PartitionIndex, EndOffset)>,
    ) {
        match self.states.iter_mut().find(|(name, _)| *name == state) {
            Some((_, count)) => *count += 1,
            None => self.states.push((state, 1)),
        }
        let mut group = CountedGroup { id: id.to_owned(), members, offsets: Vec::new() };
        let is_listed = self.takes_room();
        for (topic, partition, offset) in offsets {
            self.offsets += 1;
            if self.takes_room() {
                group.offsets.push(CountedOffset { topic: topic.to_owned(), partition, offset });
            }
        }
        if is_listed {
            self.groups.push(group);
        }
    }

    fn takes_room(&mut self) -> bool {
        let left = self.room.checked_sub(1);
        self.left_out += usize::from(left.is_none());
        self.room = left.unwrap_or(0);
        left.is_some()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_are_counted_and_listed_up_to_the_limit() {
        let mut census = GroupCensus::with_room(3);
        let offsets = || (0..2).map(|index| ("t", PartitionIndex(index), EndOffset(7)));
        census.count(("a", "Stable", 2), offsets());
        census.count(("b", "Empty", 0), offsets());
        census.count(("c", "Empty", 0), offsets());
        assert_eq!(census.states, [("Stable", 1), ("Empty", 2)]);
        assert_eq!((census.offsets, census.left_out), (6, 6));
        assert_eq!(census.groups.iter().map(|group| group.offsets.len()).collect::<Vec<_>>(), [2]);
    }
}
