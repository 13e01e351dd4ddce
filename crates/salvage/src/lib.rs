//! Gets records out of files that no running node serves.
//!
//! [`node`] verifies and repairs the directories of a stopped node in place. [`import`] changes nothing: it turns directories and
//! tiered storage into the manifest of a backup, which a running cluster then restores.
#![forbid(unsafe_code)]

mod decision;
pub mod import;
pub mod node;

pub use decision::{Decision, Verdict};
