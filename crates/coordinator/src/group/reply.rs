//! The replies of the group machine.

use super::classic::{HeartbeatError, JoinRefused, Joined, LeaveError, Left, SyncError, Synced};
use super::consumer::{ConsumerBeat, ConsumerRefused, DescribedConsumerGroup};
use super::ids::{GroupId, InstanceId, Label, MemberId, ProtocolName, ProtocolType};
use super::offsets::{CommitError, DeleteOffsetsError, FetchOffsetsError, FetchedTopic, TopicOutcome};
use super::share::{ShareOffsets, StateWork};
use super::status::{GroupKind, GroupState};
use alloc::vec::Vec;
use bytes::Bytes;
use cluster::controller::{NewTopic, Outcome};
use wire::share_group_heartbeat::ShareGroupHeartbeatResponse;
use wire::streams_group_heartbeat::StreamsGroupHeartbeatResponse;
use wire::{share_group_describe, streams_group_describe};

/// The reply to one command.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Command::Join`](super::Command::Join).
    Join(Result<Joined, JoinRefused>),
    /// To [`Command::Sync`](super::Command::Sync).
    Sync(Result<Synced, SyncError>),
    /// To [`Command::Heartbeat`](super::Command::Heartbeat).
    Heartbeat(Result<(), HeartbeatError>),
    /// To [`Command::Leave`](super::Command::Leave): one result per member asked for, or one for all.
    Leave(Result<Vec<Left>, LeaveError>),
    /// To [`Command::ConsumerHeartbeat`](super::Command::ConsumerHeartbeat).
    ConsumerHeartbeat(Result<ConsumerBeat, ConsumerRefused>),
    /// To [`Command::DescribeConsumers`](super::Command::DescribeConsumers), in the order asked. A group that does not exist or
    /// is of another kind is named only.
    DescribeConsumers(Vec<Result<DescribedConsumerGroup, GroupId>>),
    /// To [`Command::CommitOffsets`](super::Command::CommitOffsets) and
    /// [`Command::StageOffsets`](super::Command::StageOffsets): every partition asked for, in its order.
    CommitOffsets(Vec<TopicOutcome<CommitError>>),
    /// To [`Command::EndTransaction`](super::Command::EndTransaction).
    TransactionEnded,
    /// To [`Command::FetchOffsets`](super::Command::FetchOffsets).
    FetchOffsets(Vec<FetchedTopic>),
    /// To [`Command::FetchOffsets`](super::Command::FetchOffsets), if it comes from a member that may not ask.
    FetchOffsetsRefused(FetchOffsetsError),
    /// To [`Command::List`](super::Command::List), ordered by group.
    List(Vec<ListedGroup>),
    /// To [`Command::Describe`](super::Command::Describe), in the order asked.
    Describe(Vec<DescribedGroup>),
    /// To [`Command::Delete`](super::Command::Delete), in the order asked.
    Delete(Vec<(GroupId, Result<(), DeleteError>)>),
    /// To [`Command::DeleteOffsets`](super::Command::DeleteOffsets).
    DeleteOffsets(Result<Vec<TopicOutcome<DeleteOffsetsError>>, DeleteOffsetsError>),
    /// To [`Command::ShareHeartbeat`](super::Command::ShareHeartbeat).
    ShareHeartbeat(Outcome<ShareGroupHeartbeatResponse>),
    /// To [`Command::DescribeShareGroups`](super::Command::DescribeShareGroups), in the order asked.
    DescribeShareGroups(Vec<Outcome<share_group_describe::DescribedGroup>>),
    /// To [`Command::ShareOffsets`](super::Command::ShareOffsets). Partitions without a state are left out.
    ShareOffsets(Outcome<ShareOffsets>),
    /// For the owner, which continues with [`Command::StateWorkDone`](super::Command::StateWorkDone).
    StateWork(StateWork),
    /// To [`Command::StreamsHeartbeat`](super::Command::StreamsHeartbeat).
    StreamsHeartbeat(Outcome<StreamsGroupHeartbeatResponse>),
    /// To [`Command::DescribeStreamsGroups`](super::Command::DescribeStreamsGroups), in the order asked.
    DescribeStreamsGroups(Vec<Outcome<streams_group_describe::DescribedGroup>>),
    /// To [`Command::DescribeTopology`](super::Command::DescribeTopology).
    TopologyDescribed(Outcome<()>),
    /// For the owner: topics to create for a streams group.
    InternalTopics(GroupId, Vec<NewTopic>),
    /// To [`Command::ExpireOffsets`](super::Command::ExpireOffsets).
    Expired {
        /// The limit of one decision was reached: send the command again at once.
        is_more: bool,
    },
}

/// A group in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedGroup {
    /// Its kind.
    pub kind: GroupKind,
    /// Its name.
    pub group: GroupId,
    /// None for a group that only keeps offsets.
    pub protocol_type: Option<ProtocolType>,
    /// Its state.
    pub state: GroupState,
}

/// All about a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedGroup {
    /// Its name.
    pub group: GroupId,
    /// Its state; [`GroupState::Dead`] if there is no such group (`GROUP_ID_NOT_FOUND` from version 6).
    pub state: GroupState,
    /// None for a group that only keeps offsets.
    pub protocol_type: Option<ProtocolType>,
    /// Only in a stable group.
    pub protocol: Option<ProtocolName>,
    /// Ordered by id.
    pub members: Vec<DescribedMember>,
}

/// All about a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// Its id.
    pub member: MemberId,
    /// Its static name.
    pub instance: Option<InstanceId>,
    /// The client's own name.
    pub client_id: Label,
    /// The client's address.
    pub client_host: Label,
    /// Only in a stable group.
    pub metadata: Bytes,
    /// Its last assignment.
    pub assignment: Bytes,
}

/// Why a group was not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteError {
    /// No such group.
    GroupIdNotFound,
    /// It has members.
    NonEmptyGroup,
    /// The state of a share group is not deleted yet. Clients try again.
    NotCoordinator,
}
