//! The nodes, clients and tools that lanes and benchmarks share.

pub(crate) mod kafka;
pub(crate) mod load;
pub(crate) mod members;
pub(crate) mod needs;
pub(crate) mod node;
pub(crate) mod packages;
pub(crate) mod ports;
pub(crate) mod releases;
pub(crate) mod seeds;
pub(crate) mod threads;
