//! The process and its operating system: clocks, threads, signals, memory, open files and the log.

pub(crate) mod arenas;
pub(crate) mod audit;
pub(crate) mod clock;
pub(crate) mod descriptors;
pub(crate) mod free_memory;
pub(crate) mod lifecycle;
pub(crate) mod logging;
pub(crate) mod thread;
pub(crate) mod usage;
