//! Requests to a store, their answers and their failures.

pub(crate) mod failure;
pub(crate) mod memory;
pub(crate) mod request;
pub(crate) mod retry;
