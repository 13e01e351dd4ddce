//! Tiered storage without I/O: the objects in a store, and the machines that write, read and delete them
//! (docs/internals/design/tiered-storage.md).
//!
//! A machine returns [`Request`]s. The server sends them to a store, and the simulator to a [`MemoryStore`]. All work follows
//! from the metadata, the local log and the store, so a machine can be dropped at any time.

#![forbid(unsafe_code)]

mod action;
mod buffers;
mod cache;
mod catalog;
mod catalog_writer;
mod checkpoint;
mod cleaner;
mod collector;
mod compaction_step;
mod digest;
mod duplicate;
mod failed_reads;
mod failure;
mod fingerprint;
mod garbage_list;
mod keeper;
mod line;
mod lineage;
mod lookup;
mod manifest;
mod memory;
mod names;
mod object;
mod orphans;
mod partition;
mod purger;
mod request;
mod retained;
mod scan;
mod scrubber;
mod settler;
mod situation;
mod suspects;
mod sweep;
mod unknown_folders;
mod unlisted;
mod writer;

pub use action::{Action, Asker, Built, Inspection, Outcome, UploadPlan};
pub use buffers::{Buffer, Buffers};
pub use cache::{Cache, Stop};
pub use catalog::{Catalog, CatalogEntry, Commit};
pub use catalog_writer::CatalogWriter;
pub use checkpoint::Checkpoint;
pub use compaction_step::{CompactionDone, CompactionStep};
pub use digest::Digest;
pub use duplicate::{DuplicateCheck, Verdict};
pub use failure::{Failure, FailureKind};
pub use fingerprint::have_same_content;
pub use garbage_list::GarbageList;
pub use lineage::{may_follow, reused_terms};
pub use lookup::{Found, Lookup, block_times, retry_failed_reads};
pub use manifest::{Description, Entry, Manifest, Tail};
pub use memory::MemoryStore;
pub use names::{
    CATALOG, MARKER, Place, cluster_folder, data_objects, is_mutable, parse_data_path, parse_manifest_path,
    parse_object_path, parse_tier_folder, tier_folder,
};
pub use object::{Block, Downloaded, Footer, Object};
pub use partition::Partition;
pub use purger::Purger;
pub use request::{Answer, Operation, Request, Response, Task};
pub use retained::RetainedLog;
pub use scan::Scan;
pub use settler::read_outcomes;
pub use situation::{Facts, Settings, Situation, Sizes};
pub use unlisted::{Replay, Replayed, cover};
pub use writer::Rebuild;
