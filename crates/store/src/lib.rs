//! The objects below one prefix of a bucket, on the crate `object_store`.
//!
//! It adds what that leaves to its caller: deadlines, the outcome of a conditional write whose response is lost, errors that have a
//! remedy and no credentials, and no request to an instance metadata service unless that is allowed.
#![forbid(unsafe_code)]

mod checksums;
mod codes;
mod deadlines;
mod directory;
mod error;
mod location;
#[cfg(test)]
mod mock_tests;
mod objects;
mod providers;
mod resumption;
mod scan;
mod tiers;

pub use error::{ErrorKind, StoreError};
pub use location::Location;
pub use objects::{Download, Store, Version, unique_token};
pub use providers::{CA_FILE_VARIABLE, Settings};
