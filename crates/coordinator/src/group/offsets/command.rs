//! Commands about committed offsets.

use crate::group::ids::{Epoch, Generation, GroupId, InstanceId, Label, MemberId, TopicName};
use alloc::vec::Vec;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Span, TopicId};

/// Offsets to keep for a group.
#[derive(Clone, Debug)]
pub struct CommitOffsets {
    /// Which group. A commit without a generation creates it if it does not exist.
    pub group: GroupId,
    /// The member; none for a consumer that manages its partitions itself.
    pub member: Option<MemberId>,
    /// The static name of the member, if it has one.
    pub instance: Option<InstanceId>,
    /// The generation of the member, or its epoch in a consumer group. [`Generation::NONE`] for a consumer that manages its
    /// partitions itself.
    pub generation: Generation,
    /// How long to keep them (versions up to 4), in place of `offsets.retention.minutes`.
    pub retention: Option<Span>,
    /// What to keep.
    pub topics: Vec<CommitTopic>,
}

/// Offsets to keep for one topic.
#[derive(Clone, Debug)]
pub struct CommitTopic {
    /// Its name, already resolved if the client sent an id.
    pub name: TopicName,
    /// Its id, or [`TopicId::ZERO`] if it is not known.
    pub id: TopicId,
    /// What to keep.
    pub partitions: Vec<CommitPartition>,
}

/// The offset to keep for one partition.
#[derive(Clone, Debug)]
pub struct CommitPartition {
    /// Which partition.
    pub partition: PartitionIndex,
    /// The next offset to read.
    pub offset: EndOffset,
    /// The leader epoch of the last record read, if known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Free text of the client.
    pub metadata: Label,
    /// The time from which its age counts, if the client has set one (version 1).
    pub timestamp: Option<base::Timestamp>,
}

/// Offsets to read from a group.
#[derive(Clone, Debug)]
pub struct FetchOffsets {
    /// Which group. An unknown one has no offsets, which is no error.
    pub group: GroupId,
    /// The member of a consumer group that asks, and its epoch. Others need not say who they are.
    pub member: Option<(MemberId, Epoch)>,
    /// Which topics; none for all that the group has.
    pub topics: Option<Vec<FetchTopic>>,
    /// Refuse offsets that an open transaction may still change (KIP-447).
    pub is_stable_required: bool,
}

/// Partitions of one topic.
#[derive(Clone, Debug)]
pub struct FetchTopic {
    /// Its name, already resolved if the client sent an id.
    pub name: TopicName,
    /// Its id, or [`TopicId::ZERO`] if the client knows none. A commit for another id is not shown.
    pub id: TopicId,
    /// Which partitions.
    pub partitions: Vec<PartitionIndex>,
}

/// Committed offsets to delete.
#[derive(Clone, Debug)]
pub struct DeleteOffsets {
    /// Which group.
    pub group: GroupId,
    /// Which partitions.
    pub topics: Vec<(TopicName, Vec<PartitionIndex>)>,
}
