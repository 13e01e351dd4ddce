//! The records of consumer groups. Each is the whole value of its key.

use super::partitions::{PartitionMap, Partitions};
use crate::group::classic::Protocol;
use crate::group::ids::{AssignorName, Epoch, InstanceId, Label, MemberId, RackId, TopicName, TopicPattern};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{Span, Timestamp};
use bytes::Bytes;

/// A record of a consumer group. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsumerRecord {
    /// The epoch of the group.
    Epoch(Option<GroupEpoch>),
    /// The topics of the group, as Kafka wrote them until 4.0. The value is not read. A tombstone is written where one is found.
    PartitionMetadata(Option<Bytes>),
    /// A member and its subscription.
    Member(MemberId, Option<Arc<ConsumerMember>>),
    /// The epoch of the target assignment. It is written after the targets of the members.
    TargetEpoch(Option<TargetEpoch>),
    /// The partitions that a member shall have.
    Target(MemberId, Option<Arc<Partitions>>),
    /// The partitions that a member has.
    Assignment(MemberId, Option<Arc<MemberAssignment>>),
    /// The topics that a regular expression selects.
    Pattern(TopicPattern, Option<Arc<ResolvedPattern>>),
}

/// The epoch of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupEpoch {
    /// A new epoch requires a new target assignment.
    pub epoch: Epoch,
    /// A hash of the topics that the members subscribe to. If it changes, the group needs a new epoch.
    pub metadata_hash: i64,
}

/// The epoch of a target assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetEpoch {
    /// The epoch of the group for which it was computed.
    pub epoch: Epoch,
    /// When it was computed; none if it is not known. For a group without members: when the last one was removed.
    pub timestamp: Option<Timestamp>,
}

/// What a member has said about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerMember {
    /// Its static name.
    pub instance: Option<InstanceId>,
    /// Where it is.
    pub rack: Option<RackId>,
    /// The client's own name.
    pub client_id: Label,
    /// The client's address.
    pub client_host: Label,
    /// The topics that it subscribes to by name, ordered and without repetition.
    pub topics: Arc<[TopicName]>,
    /// A regular expression for further topics.
    pub pattern: Option<TopicPattern>,
    /// How long it may take to give up partitions.
    pub rebalance_timeout: Span,
    /// The assignor that it prefers.
    pub assignor: Option<AssignorName>,
    /// Set if the member uses the classic protocol.
    pub classic: Option<ClassicSettings>,
}

/// What a member that uses the classic protocol has said beyond that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicSettings {
    /// How long it may go without a request.
    pub session_timeout: Span,
    /// The protocols that it supports, the preferred first.
    pub protocols: Vec<Protocol>,
}

/// How far a member is with its target assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAssignment {
    /// The epoch that the member has to send.
    pub epoch: Epoch,
    /// The epoch before it, which the member sends if it did not receive the response with the new one.
    pub previous_epoch: Epoch,
    /// What the member waits for.
    pub state: MemberState,
    /// The partitions that the member may read, each with the epoch in which it was assigned.
    pub assigned: PartitionMap<Epoch>,
    /// The partitions that the member has to give up. Until then, no other member gets them.
    pub pending_revocation: PartitionMap<Epoch>,
}

/// What a member waits for, by Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// Nothing: it has the assignment of its epoch.
    Stable,
    /// It has to give up partitions before it gets to the next epoch.
    UnrevokedPartitions,
    /// It is in the epoch of the target assignment, but other members still have some of its partitions.
    UnreleasedPartitions,
    /// A state of a later version of Kafka.
    Unknown(i8),
}

/// The topics that a regular expression selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedPattern {
    /// The topics.
    pub topics: BTreeSet<TopicName>,
    /// The version of the metadata.
    pub version: i64,
    /// When they were selected.
    pub timestamp: Timestamp,
}

impl Default for ConsumerMember {
    fn default() -> Self {
        Self {
            instance: None,
            rack: None,
            client_id: Label::from(""),
            client_host: Label::from(""),
            topics: Arc::default(),
            pattern: None,
            rebalance_timeout: Span::ZERO,
            assignor: None,
            classic: None,
        }
    }
}

impl Default for MemberAssignment {
    /// The assignment of a member that has just joined.
    fn default() -> Self {
        Self {
            epoch: Epoch::JOINING,
            previous_epoch: Epoch::JOINING,
            state: MemberState::Stable,
            assigned: PartitionMap::default(),
            pending_revocation: PartitionMap::default(),
        }
    }
}

impl ConsumerRecord {
    /// An upper bound of the bytes that key and value take in a batch, without the name of the group.
    pub(in crate::group) fn size_bound(&self) -> usize {
        match self {
            Self::Epoch(_) | Self::TargetEpoch(_) => 0,
            Self::PartitionMetadata(value) => value.as_ref().map_or(0, Bytes::len),
            Self::Member(id, value) => size(id) + value.as_ref().map_or(0, |member| member.len()),
            Self::Target(id, value) => size(id) + value.as_ref().map_or(0, |target| partitions_len(target)),
            Self::Assignment(id, value) => {
                let len = |value: &Arc<MemberAssignment>| {
                    partitions_len(&value.assigned) + partitions_len(&value.pending_revocation)
                };
                size(id) + value.as_ref().map_or(0, len)
            }
            Self::Pattern(pattern, value) => {
                let topics = value.iter().flat_map(|value| &value.topics);
                size(pattern) + topics.map(|topic| size(topic) + LENGTH).sum::<usize>()
            }
        }
    }
}

/// Bytes for the length of a name.
const LENGTH: usize = 5;

fn size(text: &impl AsRef<str>) -> usize {
    text.as_ref().len()
}

/// A topic takes its id, two lengths and tags; a partition its number and its epoch.
fn partitions_len<V>(partitions: &PartitionMap<V>) -> usize {
    partitions.topics().map(|(_, indexes)| 16 + 4 * LENGTH + 8 * indexes.len()).sum()
}

impl ConsumerMember {
    /// How long the member may go without a request, if it is not the group that decides it.
    pub(in crate::group) fn session_timeout(&self) -> Option<Span> {
        self.classic.as_ref().map(|classic| classic.session_timeout)
    }

    fn len(&self) -> usize {
        let topics: usize = self.topics.iter().map(|topic| size(topic) + LENGTH).sum();
        let protocols = self.classic.iter().flat_map(|classic| &classic.protocols);
        let protocols: usize =
            protocols.map(|offer| size(&offer.name) + offer.metadata.len() + 3 * LENGTH).sum();
        self.instance.as_ref().map_or(0, size)
            + self.rack.as_ref().map_or(0, size)
            + self.pattern.as_ref().map_or(0, size)
            + self.assignor.as_ref().map_or(0, size)
            + size(&self.client_id)
            + size(&self.client_host)
            + topics
            + protocols
    }
}
