//! The records of the log. [`codec`](super::codec) has their format.

use super::consumer::ConsumerRecord;
use super::ids::{Generation, GroupId, InstanceId, Label, MemberId, ProtocolName, ProtocolType, TopicName};
use super::roster::RosterRecord;
use super::share::Share;
use super::streams::Streams;
use crate::Producer;
use alloc::vec::Vec;
use base::{EndOffset, LeaderEpoch, PartitionIndex, Span, Timestamp, TopicId};
use bytes::Bytes;
use wire::record::EndTxnMarker;

/// The leader epoch of an offset that a mirror link has committed, and may therefore move back. Clients see no epoch, and
/// earlier releases read it as none.
pub const MIRRORED_OFFSET_EPOCH: i32 = -2;

/// A record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The metadata of a group; none if the group was deleted.
    GroupMetadata {
        /// Which group.
        group: GroupId,
        /// The metadata.
        metadata: Option<GroupMetadata>,
    },
    /// The committed offset of one partition; none if it was deleted.
    OffsetCommit {
        /// Whose offset.
        key: OffsetKey,
        /// What was committed.
        value: Option<CommittedOffset>,
    },
    /// An offset that a transaction commits when it commits.
    StagedOffset {
        /// Whose transaction.
        producer: Producer,
        /// Whose offset.
        key: OffsetKey,
        /// What is to be committed.
        value: CommittedOffset,
    },
    /// The end of a transaction. In the log this is a control batch.
    TransactionEnd {
        /// Whose transaction.
        producer: Producer,
        /// Whether it commits or aborts.
        marker: EndTxnMarker,
    },
    /// A part of a consumer group.
    Consumer {
        /// Which group.
        group: GroupId,
        /// Which part, and its value.
        record: ConsumerRecord,
    },
    /// A part of a share group.
    Share {
        /// Which group.
        group: GroupId,
        /// Which part, and its value.
        record: RosterRecord<Share>,
    },
    /// A part of a streams group.
    Streams {
        /// Which group.
        group: GroupId,
        /// Which part, and its value.
        record: RosterRecord<Streams>,
    },
}

/// A generation whose assignment is known, or an empty group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupMetadata {
    /// Which generation.
    pub generation: Generation,
    /// None for a group that never had a member.
    pub protocol_type: Option<ProtocolType>,
    /// None for an empty group.
    pub protocol: Option<ProtocolName>,
    /// None for an empty group.
    pub leader: Option<MemberId>,
    /// When the group entered this state.
    pub state_timestamp: Option<Timestamp>,
    /// Ordered by id.
    pub members: Vec<MemberMetadata>,
}

/// A member of a generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberMetadata {
    /// Its id.
    pub member: MemberId,
    /// Its static name.
    pub instance: Option<InstanceId>,
    /// The client's own name.
    pub client_id: Label,
    /// The client's address.
    pub client_host: Label,
    /// How long a rebalance waits for it.
    pub rebalance_timeout: Span,
    /// How long it may go without a request.
    pub session_timeout: Span,
    /// Its metadata for the protocol of the group.
    pub subscription: Bytes,
    /// What the leader assigned.
    pub assignment: Bytes,
}

/// Whose offset.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetKey {
    /// Which group.
    pub group: GroupId,
    /// Which topic.
    pub topic: TopicName,
    /// Which partition.
    pub partition: PartitionIndex,
}

/// What was committed for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: EndOffset,
    /// The leader epoch of the last record read, if the client knew it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// Free text of the client.
    pub metadata: Label,
    /// When it was committed.
    pub commit_timestamp: Timestamp,
    /// When it expires, if an old client has set that.
    pub expire_timestamp: Option<Timestamp>,
    /// The topic's id, or [`TopicId::ZERO`] if it was not known.
    pub topic_id: TopicId,
}

impl Record {
    /// True for a committed offset or its tombstone.
    #[must_use]
    pub fn is_offset(&self) -> bool {
        matches!(self, Self::OffsetCommit { .. } | Self::StagedOffset { .. })
    }
}

/// The leader epoch of a commit, from its form on the wire or in the log.
pub(super) fn committed_epoch(epoch: i32) -> Option<LeaderEpoch> {
    (epoch >= 0 || epoch == MIRRORED_OFFSET_EPOCH).then_some(LeaderEpoch(epoch))
}
