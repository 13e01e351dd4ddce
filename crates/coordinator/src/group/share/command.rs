//! The commands for share groups, and the work that the machine passes to share coordinators.

use crate::Token;
use crate::group::ids::{Epoch, GroupId, Label, MemberId, RackId, TopicName};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId};
use wire::ErrorCode;

/// A heartbeat. What is `None` has not changed since the last one.
#[derive(Clone, Debug)]
pub struct ShareHeartbeat {
    /// Which group. It is created if it does not exist and the member joins.
    pub group: GroupId,
    /// The id that the client has chosen.
    pub member: MemberId,
    /// The epoch of the last response; 0 to join, −1 to leave.
    pub epoch: Epoch,
    /// Where the member is.
    pub rack: Option<RackId>,
    /// The client's own name.
    pub client_id: Label,
    /// The client's address.
    pub client_host: Label,
    /// The topics to which it subscribes.
    pub topics: Option<Vec<TopicName>>,
}

/// An operator's request about the offsets of a share group.
#[derive(Clone, Debug)]
pub enum ShareOffsetsRequest {
    /// Reads those of these partitions, or of all (API 90).
    Describe(Option<Vec<(TopicId, PartitionIndex)>>),
    /// Sets start offsets, and creates the group if necessary (API 91).
    Alter(Vec<(TopicId, PartitionIndex, i64)>),
    /// Deletes those of topics (API 92).
    Delete(Vec<TopicId>),
}

/// What to do with the state of share partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateAction {
    /// Create it, or set its start offset, with this state epoch.
    Initialize(i32),
    /// Delete it.
    Delete,
    /// Read its start offset, and compute the lag.
    Describe,
    /// Read its start offset, because its topic is deleted.
    Retain,
}

/// Work for the owner of the machine, which returns it with the results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateWork {
    /// Whose state.
    pub group: GroupId,
    /// What to do.
    pub action: StateAction,
    /// The partitions, with a start offset or −1.
    pub partitions: Vec<(TopicId, PartitionIndex, i64)>,
    /// The request that waits for it.
    pub(super) request: Option<Token>,
}

/// The position of a group in a partition. What is not known is −1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareOffset {
    /// The first offset that is not finished.
    pub start: i64,
    /// The epoch of the last leader that has served the group.
    pub leader_epoch: i32,
    /// The number of offsets that are not finished.
    pub lag: i64,
}

impl ShareOffset {
    /// No position.
    pub const NONE: Self = Self { start: -1, leader_epoch: 0, lag: -1 };
}

/// The results of work, by partition.
pub type ShareOffsets = BTreeMap<(TopicId, PartitionIndex), Result<ShareOffset, ErrorCode>>;
