//! The error of a request or of one of its items, as the controller and the coordinators return it.

use alloc::string::String;
use wire::ErrorCode;

/// Why something was refused: Kafka's error code and a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Kafka's error.
    pub code: ErrorCode,
    /// The reason and what to do.
    pub message: String,
}

impl Refusal {
    /// A refusal with its own message.
    #[must_use]
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

/// A refusal with Kafka's message for the code.
impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Self {
        Self::new(code, code.message())
    }
}

/// The outcome for one item of a request.
pub type Outcome<T> = Result<T, Refusal>;
