//! One plain function per fuzz target. The fuzzers in `tests/fuzz` call them, and so do the smoke tests of this crate.

pub mod batches;
pub mod certificates;
pub mod codecs;
pub mod logins;
pub mod messages;
pub mod schemas;
pub mod tokens;
