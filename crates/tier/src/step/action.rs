//! What a partition's machine asks of its node.

use crate::format::manifest::{Manifest, Tail};
use crate::format::object::Object;
use crate::step::compaction::CompactionStep;
use crate::step::context::Facts;
use crate::store::failure::Failure;
use crate::store::request::Task;
use crate::store::retry::RetryingRequest;
use base::{EndOffset, LeaderEpoch, ProducerEpoch, ProducerId};
use cluster::tier::{ObjectName, TierAction};
use seglog::producer::ProducerStates;
use std::sync::Arc;
use wire::record::{BatchHeader, EndTxn};

/// The part of the machine that an answer belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requester {
    /// Deletes local segments, and starts the log over.
    LocalRetention,
    /// Finds the outcomes of transactions whose markers are lost.
    OutcomeLookup,
    /// Writes manifests.
    Writer,
    /// Reads pages for the writer.
    Pager,
    /// Rebuilds a lost manifest, or this page of it.
    Rebuilder(Option<ObjectName>),
    /// Compares orphans with the committed objects.
    Orphans,
    /// The write of this data object.
    Upload(ObjectName),
    /// Deletes objects.
    Collector,
    /// Compacts objects.
    Cleaner,
    /// Reads all objects once per interval.
    Scrubber,
    /// Loads and saves its checkpoint.
    Checkpoint,
    /// Reads suspect objects again.
    Suspects,
}

/// What the next data object is made of.
#[derive(Clone, Debug)]
pub struct UploadPlan {
    /// The epoch in which the replica has to lead.
    pub epoch: LeaderEpoch,
    /// The state at its first offset.
    pub tail: Tail,
    /// It ends here at the latest.
    pub to: EndOffset,
}

/// The result of an [`UploadPlan`].
#[derive(Debug)]
pub struct Built {
    /// The object.
    pub object: Object,
    /// The state at its end.
    pub tail: Tail,
}

/// What the log of a leader has at an offset.
#[derive(Debug, Default)]
pub struct Inspection {
    /// The batch with that offset, or the next one.
    pub batch: Option<BatchHeader>,
    /// A repair, here or on an earlier leader, may have given up its record.
    pub is_repaired: bool,
    /// The producer state at the log end offset.
    pub producers: ProducerStates,
}

impl Inspection {
    /// Whether the log has the uploaded batch that ends at the offset. Restored disks use leader epochs again, so only the
    /// content counts, unless a replica has compacted it before the topic was tiered.
    pub(crate) fn has(&self, stored: &BatchHeader, facts: &Facts) -> bool {
        let last = EndOffset(stored.end_offset().0 - 1);
        let has_epoch = facts.epochs.epoch_of(last) == Some(LeaderEpoch(stored.partition_leader_epoch));
        self.batch.is_some_and(|own| {
            let is_compacted = own.base_offset > last.0 || own.is_compacted() || stored.is_compacted();
            own.is_copy_of(stored) || (is_compacted && has_epoch && !self.is_repaired)
        })
    }
}

/// A transaction that is open at the tier end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Its producer.
    pub producer: ProducerId,
    /// The epoch of its records.
    pub epoch: ProducerEpoch,
    /// The outcome of its records in the tier.
    pub end: EndTxn,
    /// False if retention or compaction may have removed all of them, so that its later records may have another outcome.
    pub is_certain: bool,
    /// The offset of its first record.
    pub first: EndOffset,
    /// That of its last one in the tier.
    pub last: EndOffset,
}

/// What the node has to do.
#[derive(Debug)]
pub enum Action {
    /// Send a request, and pass its answer to [`Partition::answered`](crate::Partition::answered).
    Request(Requester, Task),
    /// Propose a change to the controller.
    Propose(TierAction),
    /// Read an object from the log, for [`Partition::built`](crate::Partition::built).
    Build(UploadPlan),
    /// Look at the log, for [`Partition::inspected`](crate::Partition::inspected).
    Inspect(EndOffset),
    /// Run a step of compaction, for [`Partition::compacted`](crate::Partition::compacted).
    Compact(CompactionStep),
    /// Delete the local records before an offset, and call [`Partition::kept`](crate::Partition::kept).
    Drop(EndOffset, Arc<Manifest>),
    /// Start the log over with this state, and call [`Partition::kept`](crate::Partition::kept).
    Restart(Tail),
    /// Write the lost markers of the transactions that are open at this tier end, and call
    /// [`Partition::settled`](crate::Partition::settled).
    Settle(EndOffset, Vec<Outcome>),
    /// Give the replica the committed manifest.
    Publish(Arc<Manifest>),
    /// Report that a commit has replaced these lost objects.
    Reuploaded(Vec<Failure>),
    /// Step again when the node has room for a data object.
    AwaitRoom,
}

/// Where a part of the machine puts its actions.
pub(crate) struct Outbox<'a>(pub(crate) &'a mut Vec<Action>);

impl Outbox<'_> {
    pub(crate) fn push(&mut self, action: Action) {
        self.0.push(action);
    }

    /// Adds an action whose result ends a request.
    pub(crate) fn start(&mut self, request: &mut RetryingRequest, action: Action) {
        request.is_busy = true;
        self.push(action);
    }
}
