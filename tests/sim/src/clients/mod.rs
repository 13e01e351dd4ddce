//! The simulated clients. `client` runs one of them in any of its roles.

pub(crate) mod admin;
pub(crate) mod client;
pub(crate) mod frames;
pub(crate) mod group;
pub(crate) mod operator;
pub(crate) mod route;
pub(crate) mod share;
pub(crate) mod txn;
