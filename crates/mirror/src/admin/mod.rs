//! What operators do with links and mirror topics, as a client of the cluster. The command line, the console and the
//! simulation of two clusters use it. Promotion is in the crate `admin`.

mod failback;
mod state;
mod target;
mod verify;

pub use crate::configs::{Rejected, TOPICS_MAX, altered, rejected, restored_settings};
pub use crate::link::copier::{PLACEHOLDER_PRODUCER, placeholder};
pub use broker::CopyState;
pub use failback::{Failback, Found, Step};
pub use state::{Compared, LinkState, MirrorTopic, Status, Totals};
pub use target::{is_copy, link, links, status};
pub use verify::{Verified, Verifier};

use client::{AdminError, CallError, ProduceError, SendError};
use std::fmt;
use std::time::Duration;

/// How often the state is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Why something was not done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorError {
    /// There is no such link or topic.
    NotFound(String),
    /// It cannot be done.
    Refused(String),
    /// It could not be done in time.
    Unready(String),
    /// A request has failed.
    Admin(AdminError),
    /// A record could not be written.
    Produce(ProduceError),
}

/// The result of something that can fail.
pub type Outcome<T = ()> = Result<T, MirrorError>;

impl fmt::Display for MirrorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound(text) | Self::Refused(text) | Self::Unready(text) => f.write_str(text),
            Self::Admin(error) => error.fmt(f),
            Self::Produce(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for MirrorError {}

impl From<AdminError> for MirrorError {
    fn from(error: AdminError) -> Self {
        Self::Admin(error)
    }
}

impl From<CallError> for MirrorError {
    fn from(error: CallError) -> Self {
        Self::Admin(AdminError::Call(error))
    }
}

impl From<ProduceError> for MirrorError {
    fn from(error: ProduceError) -> Self {
        Self::Produce(error)
    }
}

impl From<SendError> for MirrorError {
    fn from(error: SendError) -> Self {
        Self::Refused(error.to_string())
    }
}
