//! Tiered storage without I/O: the objects in a store, and the machines that write, read and delete them
//! (docs/internals/design/tiered-storage.md).
//!
//! A machine returns [`Request`]s. The server sends them to a store, and the simulator to a [`MemoryStore`]. All work follows
//! from the metadata, the local log and the store, so a machine can be dropped at any time.

#![forbid(unsafe_code)]

mod format;
mod gc;
mod local;
mod partition;
mod read;
mod step;
mod store;
mod write;

pub use format::catalog::{Catalog, CatalogEntry, Commit};
pub use format::checkpoint::Checkpoint;
pub use format::digest::Digest;
pub use format::fingerprint::have_same_content;
pub use format::garbage_list::GarbageList;
pub use format::lineage::{may_follow, reused_terms};
pub use format::manifest::{Description, Entry, Manifest, Tail};
pub use format::names::{
    CATALOG, MARKER, TierPartition, cluster_folder, data_objects, is_mutable, parse_data_path,
    parse_manifest_path, parse_object_path, parse_tier_folder, tier_folder,
};
pub use format::object::{Block, Downloaded, Footer, Object};
pub use format::replay::{Replay, Replayed, cover};
pub use format::scan::Scan;
pub use gc::duplicate::{DuplicateCheck, Verdict};
pub use gc::purger::Purger;
pub use local::retained::RetainedLog;
pub use partition::Partition;
pub use read::cache::{Cache, Stop};
pub use read::lookup::{Found, Lookup, block_times, retry_failed_reads};
pub use read::outcomes::read_outcomes;
pub use step::action::{Action, Built, Inspection, Outcome, Requester, UploadPlan};
pub use step::compaction::{CompactionDone, CompactionStep};
pub use step::context::{Facts, Settings, Sizes, StepContext};
pub use store::failure::{Failure, FailureKind};
pub use store::memory::MemoryStore;
pub use store::request::{Answer, Operation, Request, Response, Task};
pub use write::Rebuild;
pub use write::buffers::{Buffer, Buffers};
pub use write::catalog_writer::CatalogWriter;
