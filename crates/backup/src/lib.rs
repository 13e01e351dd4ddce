//! Backs up a running cluster to a directory or a bucket, and restores topics from there.
//!
//! All of it is the work of a client. A backup is a [`Manifest`] and the segment files that it names. A restore writes mirror
//! topics and promotes them, so batches keep their offsets, and the producers of the source are forgotten as after a failover.
//! The crate `salvage` makes manifests of other sources.
#![forbid(unsafe_code)]

mod bucket;
mod create;
mod directory;
mod error;
mod generations;
mod index;
mod layout;
mod location;
mod manifest;
mod restore;
mod run;
mod schema_ids;
mod sealed;
mod segment;
pub mod tier_object;

pub use create::originals::describe_originals;
pub use create::{Create, create};
pub use directory::{entries, name_of};
pub use error::{BackupError, Outcome, at};
pub use generations::Backup;
pub use location::Location;
pub use manifest::{Manifest, Partition, Segment, Topic};
pub use restore::{Restore, restore};
pub use run::{Part, Progress, Report, Selection, TopicReport, blocking, each, is_job_state, listed};
pub use segment::{CHUNK_BYTES, read_batches};
