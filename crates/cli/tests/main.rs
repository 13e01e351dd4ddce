//! Tests of the program `ottla` with real nodes.
//!
//! Two module names select the lane. Tests in `with_worker` need `ottla-sql`, and tests in `with_deadlines`
//! cannot run at a low priority.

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
