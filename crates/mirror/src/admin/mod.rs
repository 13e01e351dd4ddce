//! What operators do with links and mirror topics, as a client of the cluster. The command line, the console and the
//! simulation of two clusters use it. Promotion is in the crate `admin`.

mod failback;
mod state;
mod target;
mod verify;

pub use crate::configs::{Rejected, TOPICS_MAX, altered, rejected, restored_settings};
pub use crate::link::copier::{PLACEHOLDER_PRODUCER, placeholder};
pub use cluster::mirror_link::CopyState;
pub use failback::{Failback, Found, Step};
pub use state::{Compared, LinkState, MirrorTopic, Status, Totals};
pub use target::{is_copy, link, links, status};
pub use verify::{Verified, Verifier};

use client::{AdminError, CallError, ProduceError, SendError};
use std::time::Duration;

/// How often the state is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Why something was not done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MirrorError {
    /// There is no such link or topic.
    #[error("{0}")]
    NotFound(String),
    /// It cannot be done.
    #[error("{0}")]
    Refused(String),
    /// It could not be done in time.
    #[error("{0}")]
    Unready(String),
    /// A request has failed.
    #[error(transparent)]
    Admin(AdminError),
    /// A record could not be written.
    #[error(transparent)]
    Produce(ProduceError),
}

/// The result of something that can fail.
pub type Outcome<T = ()> = Result<T, MirrorError>;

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
