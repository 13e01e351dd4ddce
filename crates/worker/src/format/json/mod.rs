//! JSON objects.

pub(super) mod read;
pub(super) mod write;
