//! Replies to members of consumer groups, and descriptions of these groups.

use super::partitions::Partitions;
use super::record::ConsumerMember;
use crate::group::ids::{Epoch, GroupId, MemberId, TopicName};
use crate::group::status::GroupState;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{PartitionIndex, Span, TopicId};

/// The reply to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerBeat {
    /// The member.
    pub member: MemberId,
    /// What the member has to send from now on.
    pub epoch: Epoch,
    /// When to send the next heartbeat.
    pub heartbeat_interval: Span,
    /// The partitions that the member may read; none if they are the same as before.
    pub assignment: Option<Partitions>,
}

/// All about a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumerGroup {
    /// Its name.
    pub group: GroupId,
    /// Its state.
    pub state: GroupState,
    /// Its epoch.
    pub epoch: Epoch,
    /// The epoch of the target assignment.
    pub assignment_epoch: Epoch,
    /// The assignor that computes the next target.
    pub assignor: &'static str,
    /// Ordered by id.
    pub members: Vec<DescribedConsumer>,
}

/// All about a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer {
    /// Its id.
    pub id: MemberId,
    /// What it has said about itself.
    pub member: Arc<ConsumerMember>,
    /// Its epoch.
    pub epoch: Epoch,
    /// What it has, or still has to give up.
    pub assignment: Vec<DescribedPartitions>,
    /// What it shall have.
    pub target: Vec<DescribedPartitions>,
}

/// Partitions of a topic that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedPartitions {
    /// The id of the topic.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The partitions, in order.
    pub partitions: Vec<PartitionIndex>,
}
