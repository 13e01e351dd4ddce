//! Work on partitions that waits for the disk. [`crate::DataDir`] runs it on job threads.

use crate::Replica;
use base::{EndOffset, Now};
use seglog::{CheckpointJob, DeleteJob};
use std::sync::Arc;

/// What to do on a job thread.
#[derive(Debug)]
pub enum Job {
    /// Flushes the partitions that wait for a track of a directory.
    Flush(FlushTurn),
    /// Deletes segments of a follower that its leader has deleted.
    Delete {
        /// The partition.
        replica: Arc<Replica>,
        /// The segments.
        segments: DeleteJob,
    },
    /// Quarantines and reports the damage that a local read has met.
    Quarantine {
        /// The partition.
        replica: Arc<Replica>,
        /// The first offset of that read.
        from: EndOffset,
    },
    /// Checks whether the batches are damaged here that a follower or a fetch has found corrupt, and quarantines them.
    Verify {
        /// The partition.
        replica: Arc<Replica>,
        /// The first offset.
        from: EndOffset,
        /// How many bytes a follower fetches at a time.
        bytes_max: u64,
    },
    /// Writes a checkpoint, after which the next start need not scan the partition.
    Checkpoint {
        /// The partition.
        replica: Arc<Replica>,
        /// What to write.
        checkpoint: CheckpointJob,
    },
    /// Writes back the open segments of partitions that another program has removed.
    WriteBack(Vec<Arc<Replica>>),
    /// Compacts a partition, if enough of it is new.
    Compact {
        /// The partition.
        replica: Arc<Replica>,
        /// When the job was started.
        now: Now,
    },
}

/// A turn of a track: a round, or upkeep. The turns of one track do not overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlushTurn {
    /// The number of the log directory, among those that were opened.
    pub dir: usize,
    /// Below [`crate::FLUSH_TRACKS`].
    pub track: usize,
}
