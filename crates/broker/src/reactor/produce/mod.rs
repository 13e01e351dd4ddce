//! Produce requests: their checks, the append, and the wait for the commit.

pub(crate) mod append;
pub(crate) mod delayed;
pub(crate) mod new_producers;
mod schema_checks;
mod validation;
pub(crate) mod verification;
