//! What owners send each other about transactions.

use crate::owner::Owner;
use base::PartitionIndex;
use coordinator::Producer;
use coordinator::group::TopicName;
use coordinator::transaction::TransactionalId;
use wire::record::EndTxnMarker;

/// The request to the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddOrVerify {
    /// Add the partitions to the transaction.
    Add,
    /// Check that the client has added them.
    Verify,
}

/// Partitions of a transaction that an owner wants to write to.
#[derive(Clone, Debug)]
pub struct PartitionsToAdd {
    /// The owner that receives [`super::Mail::PartitionsAdded`].
    pub(crate) from: Owner,
    /// Its number for the request.
    pub(crate) ticket: u64,
    pub(crate) id: TransactionalId,
    pub(crate) producer: Producer,
    pub(crate) partitions: Vec<(TopicName, PartitionIndex)>,
    pub(crate) what: AddOrVerify,
}

/// A marker for a partition of `__consumer_offsets`, for the group coordinator.
#[derive(Clone, Copy, Debug)]
pub struct OffsetsMarker {
    pub(crate) ticket: u64,
    pub(crate) part: u32,
    pub(crate) shard: PartitionIndex,
    pub(crate) producer: Producer,
    pub(crate) marker: EndTxnMarker,
}
