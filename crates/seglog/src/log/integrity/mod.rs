//! Finds corrupt and missing data in an open log, keeps it from readers, and records its repair.

pub(crate) mod audit;
mod epochs;
mod gaps;
pub(crate) mod inventory;
pub(crate) mod quarantine;
pub(crate) mod repairs;
pub(crate) mod scrub;
pub(crate) mod unlinked;
