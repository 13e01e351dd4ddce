//! Why a job stops. A script fails for both kinds.

use client::AdminError;
use jobs::protocol::Event;
use sql::Error;

/// The end of a worker that has not finished.
pub enum Stop {
    /// It would happen again.
    Fail(Error),
    /// Something is unavailable, or a permission is missing. The node starts the job again.
    Retry(String),
}

impl Stop {
    /// A failure with a message.
    pub fn fail(message: impl Into<String>) -> Self {
        Self::Fail(Error::new(message))
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Fail(error)
    }
}

impl From<datafusion_common::DataFusionError> for Stop {
    fn from(error: datafusion_common::DataFusionError) -> Self {
        Self::Fail(error.into())
    }
}

impl From<AdminError> for Stop {
    fn from(error: AdminError) -> Self {
        Self::Retry(error.to_string())
    }
}

impl From<Stop> for Error {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Fail(error) => error,
            Stop::Retry(cause) => Self::new(cause),
        }
    }
}

impl From<Stop> for Event {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Fail(Error { message, position }) => Self::Error {
                message,
                line: position.map(|at| at.line),
                column: position.map(|at| at.column),
            },
            Stop::Retry(cause) => Self::Retry(cause),
        }
    }
}
