//! Gives the dependencies of `ottla` and `ottla-sql` the same Cargo features, however the two are selected.
//!
//! They are then compiled once, and the tested broker behaves like one that is built alone. `cargo xtask tidy`
//! names the features that are missing from the manifest.

/// True if this run of Cargo also builds `ottla-sql` for its tests.
pub const TESTS_WORKER: bool = cfg!(feature = "worker-tests");
