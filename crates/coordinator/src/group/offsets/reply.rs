//! Replies about committed offsets.

use crate::group::ids::TopicName;
use crate::group::record::CommittedOffset;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId};

/// The results for the partitions of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOutcome<E> {
    /// As in the request.
    pub name: TopicName,
    /// As in the request, or zero.
    pub id: TopicId,
    /// None for success.
    pub partitions: Vec<(PartitionIndex, Option<E>)>,
}

/// Committed offsets of one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedTopic {
    /// Its name.
    pub name: TopicName,
    /// As in the request, or zero.
    pub id: TopicId,
    /// One entry per partition.
    pub partitions: Vec<(PartitionIndex, FetchedOffset)>,
}

/// The committed offset of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchedOffset {
    /// Nothing was committed.
    None,
    /// The last commit.
    Committed(CommittedOffset),
    /// An open transaction may change it (`UNSTABLE_OFFSET_COMMIT`).
    Unstable,
}
