//! Reads the data directories of stopped brokers, and the replicas in them.

pub(crate) mod data_dir;
pub(crate) mod divergence;
pub(crate) mod leftovers;
pub(crate) mod lineage;
pub(crate) mod log;
pub(crate) mod log_start;
pub(crate) mod replica;
pub(crate) mod segment_walk;
mod text;
