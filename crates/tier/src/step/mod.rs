//! The input and the output of one step of a partition's machines.

pub(crate) mod action;
pub(crate) mod compaction;
pub(crate) mod context;
