//! Requests and responses apart from their subjects: routes, queries, errors, event streams and static files.

pub(crate) mod addresses;
pub(crate) mod assets;
pub(crate) mod events;
pub(crate) mod message;
pub(crate) mod problem;
pub(crate) mod query;
pub(crate) mod trust;
