//! Follows the sections of `docs/operating/backup.md`, `docs/operating/tiered-storage.md`, `docs/learning/queues.md`
//! and `docs/operating/metrics.md` with real nodes.

mod backlogs;
mod buckets;
mod damage;
mod figures;
mod import;
mod increments;
mod interruptions;
mod leftovers;
mod minio;
mod mirrored;
mod namesakes;
pub(crate) mod node;
mod orphans;
mod queues;
mod remedies;
mod restore;
mod reverted;
mod salvage;
mod secure;
mod settings;
mod staleness;
mod tiers;
mod transactions;
mod unverified;
