//! What a step of a partition's machine goes by.

use crate::format::manifest::Description;
use crate::store::failure::Failure;
use base::{EndOffset, LeaderEpoch, Now, ProducerId, Span, Timestamp};
use cluster::config::{Cut, TopicConfig};
use cluster::tier::TierPoint;
use seglog::{EpochCache, Repairs};
use std::ops::Range;
use std::sync::Arc;

/// The sizes of objects, which tests make small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The batches of a data object, unless it has only one.
    pub object_bytes: u64,
    /// The same for a block.
    pub block_bytes: u64,
    /// The entries of a page.
    pub page_entries: usize,
    /// The memory for the keys of a compaction.
    pub key_bytes: usize,
}

impl Sizes {
    /// Those of a real node.
    pub const NODE: Self =
        Self { object_bytes: 16 << 20, block_bytes: 1 << 20, page_entries: 1_024, key_bytes: 64 << 20 };
    /// With these, a few records fill blocks, objects and pages.
    pub const TINY: Self =
        Self { object_bytes: 2 << 10, block_bytes: 400, page_entries: 4, key_bytes: 4 << 10 };
}

/// The settings of the node.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The sizes of objects.
    pub sizes: Sizes,
    /// The interval between two commits.
    pub commit_interval: Span,
    /// How long records of the active segment wait for their upload.
    pub upload_interval: Span,
    /// The pause between two sweeps of a partition.
    pub sweep_interval: Span,
    /// The time between the starts of two passes of the scrubber. `None` if it is off.
    pub scrub_interval: Option<Span>,
    /// Whether objects are read back before their local copy is deleted.
    pub reads_back: bool,
}

/// What a survey has found in the local log.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The topic's settings.
    pub config: Arc<TopicConfig>,
    /// The epoch in which the replica serves as the leader.
    pub leads_in: Option<LeaderEpoch>,
    /// The log start offset.
    pub log_start: EndOffset,
    /// The first local offset.
    pub local_start: EndOffset,
    /// The log end offset.
    pub log_end: EndOffset,
    /// Where a repair may have given up records.
    pub repairs: Repairs,
    /// The leader epochs of the local records.
    pub epochs: EpochCache,
    /// How long the state of an idle producer is kept.
    pub producer_expiration: Span,
    /// The records before this offset are read from the store, even if the log has them.
    pub remote_end: EndOffset,
    /// The tier end that the other facts refer to.
    pub tier_end: EndOffset,
    /// The local bytes after it.
    pub lag_bytes: u64,
    /// Those of them in closed segments, unless the topic's settings delay their upload.
    pub backlog_bytes: u64,
    /// The open transaction that keeps closed segments from being uploaded, with its first offset.
    pub blocked_by: Option<(ProducerId, EndOffset)>,
    /// Up to here the records are committed and flushed, with the markers of their transactions.
    pub stable_end: EndOffset,
    /// Up to here they are due for an upload.
    pub due_end: EndOffset,
    /// Up to here retention deletes the segments after the tier end, once all objects have expired.
    pub expired_to: EndOffset,
    /// DeleteRecords waits for this log start offset.
    pub wanted_start: EndOffset,
    /// Up to here the local copies of uploaded records are no longer wanted.
    pub droppable_to: EndOffset,
    /// The log has to start over at the tier end.
    pub must_restart: bool,
    /// The leader may have lost the markers of uploaded transactions.
    pub must_settle: bool,
    /// The replica has deleted records because this tier has them.
    pub relies: bool,
    /// Its disk is filling.
    pub is_pressed: bool,
}

impl Facts {
    /// Whether the replica serves all records of this range that are not deleted from its own log.
    #[must_use]
    pub fn has_locally(&self, offsets: &Range<EndOffset>) -> bool {
        (self.remote_end.max(self.local_start)..offsets.end).contains(&offsets.start.max(self.log_start))
    }

    /// The same for the offsets of a lost object.
    pub(crate) fn has_records_of(&self, lost: &Failure) -> bool {
        lost.offsets.as_ref().is_some_and(|offsets| self.has_locally(offsets))
    }
}

/// What a step goes by.
pub struct StepContext<'a> {
    /// The time by which data expires.
    pub now: Now,
    /// The latest plausible time.
    pub latest: Timestamp,
    /// The settings of the node.
    pub settings: Settings,
    /// Whether the metadata know of the marker.
    pub has_marker: bool,
    /// Whether the node hears from a controller. Otherwise it may have been replaced as the leader.
    pub has_controller: bool,
    /// The committed point.
    pub point: Option<&'a TierPoint>,
    /// Where the last failback has cut the partition.
    pub cut: Option<Cut>,
    /// The local log.
    pub facts: &'a Facts,
    /// The topic, for a manifest.
    pub describe: &'a dyn Fn() -> Description,
    /// The node has room for one more data object.
    pub may_upload: bool,
    /// The node runs no other compaction.
    pub may_compact: bool,
}
