//! One partition on disk: segments, indexes, checkpoint and snapshot files, recovery, retention, compaction.
//!
//! The crate is synchronous, based on the small trait [`disk::Disk`], and uses Apache Kafka's file formats. It works
//! with bytes, offsets and epochs, and has no requests, replicas, sockets, clocks or threads: slow work is returned as
//! jobs that the caller runs.

mod aborted;
mod audit;
mod compact;
pub mod dir;
pub mod disk;
pub mod durable;
mod epochs;
mod gap_index;
mod index;
mod lease;
mod log;
mod names;
mod page_cache;
pub mod producer;
mod record_codec;
mod scan;
mod segment;
pub mod stopped;
pub mod text;

pub use aborted::AbortedTransaction;
pub use compact::{CompactError, Compacted, CompactionJob, PassRules, SteppedPass};
pub use epochs::{EpochCache, EpochEnd};
pub use index::TimePoint;
pub use log::{
    AppendError, Appended, Candidate, CheckpointDone, CheckpointJob, CopyBound, DeleteJob, Flaw, Inventory,
    Limits, Log, LogConfig, LogCopy, LogDamage, LookUp, LookedUp, MeasureJob, Measured, NonEmpty,
    OpenLogError, OpenReport, Origin, ReadError, ReadSlice, RecordCodec, RemoveJob, Repairs, ScannedTimes,
    SegmentScrub, SliceEnd, SwapJob, TimeHit, TimeQuery, TimeScan, Truncation, Unchecked, Unsettled,
    WriteBack, batch_times, believable, may_delete, without_empty_in,
};
pub use names::{
    CLEAN_SHUTDOWN as CLEAN_SHUTDOWN_FILE, LEADER_EPOCHS as EPOCHS_FILE, PartitionName,
    REPAIRS as REPAIRS_FILE, TIER as TIER_FILE,
};
pub use scan::{Damage, is_untimed, marker_of};
pub use text::EpochStart;
