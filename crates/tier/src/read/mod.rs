//! Reads the records of a tier.

pub(crate) mod cache;
pub(crate) mod failed_reads;
pub(crate) mod lookup;
pub(crate) mod outcomes;
