//! Makes the manifest of a backup from the partition directories of stopped brokers, Ottla's or Apache Kafka's, and from tiered
//! storage. Changes none of their files.
//!
//! `directories` reads what a broker has left, `tiers` joins that with the objects of a store, and `source` chooses among them.

mod directories;
mod markers;
mod options;
mod source;
mod tiers;
mod unverified;

pub use options::{DeletedSegments, Import};
pub use source::Source;
pub use tiers::Tiers;
pub use tiers::orphan_run::{OrphanRun, OrphanStatus};
pub use tiers::orphans::Orphans;
pub use tiers::report::{TierReport, TieredPartition};
pub use unverified::Unverified;
