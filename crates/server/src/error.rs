//! The error of the server.

/// Why a node could not start, or had to stop.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ServerError(pub String);
