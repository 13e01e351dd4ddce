//! Tests of the program `ottla` with real nodes.
//!
//! A test that needs more than Rust and a shell is ignored, with the reason. `cargo xtask test` installs what it needs, and runs it.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod harness;

mod accidents;
mod admin;
mod backups;
mod console;
mod deployments;
mod dev_defaults;
mod golden;
mod ingest;
mod kafka_tools;
mod lost_quorum;
mod mirrors;
mod nodes;
mod perf;
mod rust_client;
mod secure;
mod startup;
mod upgrade;
mod with_worker;
