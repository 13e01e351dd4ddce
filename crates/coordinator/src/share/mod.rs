//! The records that share groups deliver (KIP-932, `docs/internals/design/coordinators.md`). Their members
//! are in [`crate::group`].
//!
//! A [`SharePartition`] runs at the leader of a partition. It locks records for members and takes their acknowledgements. It
//! sends its changes to the [`StateMachine`], the share coordinator, whose log is a partition of `__share_group_state`.

pub mod codec;
mod deliveries;
mod partition;
mod ranges;
mod state;
#[cfg(test)]
mod tests;

pub use deliveries::{Deliveries, Delivery};
pub use partition::*;
pub use state::*;

use crate::group::GroupId;
use alloc::string::String;
use base::{PartitionIndex, TopicId};

/// A partition as one share group consumes it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareKey {
    /// The group.
    pub group: GroupId,
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
}

impl ShareKey {
    /// The text whose hash selects the share coordinator, as in Kafka.
    #[must_use]
    pub fn coordinator_key(&self) -> String {
        alloc::format!("{}:{}:{}", self.group, self.topic.0, self.partition)
    }
}
