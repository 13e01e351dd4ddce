//! Deletes objects from the store, and compares the store with the manifests.
//!
//! A data object is deleted only if a committed manifest has dropped it, if it is a proven duplicate, or with the folder of a
//! deleted topic. Everything else stays and is reported.

pub(crate) mod collector;
pub(crate) mod duplicate;
pub(crate) mod orphans;
pub(crate) mod purger;
pub(crate) mod suspects;
pub(crate) mod sweep;
pub(crate) mod unknown_folders;
