//! What all owners share: the immutable [`view`] of the metadata, the mutable state in [`shared`], and requests.

pub(crate) mod anonymous;
pub(crate) mod census;
pub(crate) mod departures;
pub(crate) mod identity;
mod key_stores;
pub(crate) mod mirrors;
mod producer_count;
pub(crate) mod refusals;
pub(crate) mod request;
pub(crate) mod routes;
pub(crate) mod shared;
pub(crate) mod sql_jobs;
pub(crate) mod view;
pub(crate) mod wall_clock;
