//! Deletes local files whose records the store has.

pub(crate) mod retained;
pub(crate) mod retention;
