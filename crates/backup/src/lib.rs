//! Backs up a running cluster to a directory or a bucket, and restores topics from there, from partition directories or
//! from tiered storage.
//!
//! All of it is the work of a client. A backup is a [`Manifest`] and the segment files that it names. An import makes a manifest
//! from the files of a stopped broker, and is a restore from then on. A restore writes mirror topics and promotes them, so
//! batches keep their offsets, and the producers of the source are forgotten as after a failover.
#![forbid(unsafe_code)]

mod bucket;
mod create;
mod directory;
mod error;
mod generations;
mod import;
mod index;
mod layout;
mod manifest;
mod place;
mod restore;
mod run;
mod schema_ids;
mod sealed;
mod segment;

pub use create::{Create, create};
pub use error::{BackupError, Outcome};
pub use generations::Backup;
pub use import::markers::Decision;
pub use import::originals::describe_originals;
pub use import::orphan_run::{OrphanRun, OrphanStatus};
pub use import::orphans::Orphans;
pub use import::tier_report::{TierReport, TieredPartition};
pub use import::tiers::Tiers;
pub use import::unverified::Unverified;
pub use import::{DeletedSegments, Import, Source};
pub use manifest::Manifest;
pub use place::Place;
pub use restore::{Restore, restore};
pub use run::{Part, Progress, Report, Selection, TopicReport};
