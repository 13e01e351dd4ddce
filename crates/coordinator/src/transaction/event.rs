//! Events for the log of the node. They belong to one decision; the next decision drops them if they were not taken.

use super::TransactionalId;
use core::fmt;

/// Something happened to a transactional id that an operator wants to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A transaction was open for longer than its timeout and is aborted.
    TimedOut(TransactionalId),
    /// A new producer took over, and the open transaction of the old one is aborted.
    TakenOver(TransactionalId),
    /// Transactional ids were not used for long and were removed.
    Expired(usize),
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimedOut(id) => {
                write!(
                    f,
                    "Transactional id {id}: transaction aborted, because it was open for longer than its timeout"
                )
            }
            Self::TakenOver(id) => {
                write!(
                    f,
                    "Transactional id {id}: transaction aborted, because a new producer was initialized"
                )
            }
            Self::Expired(count) => write!(f, "{count} transactional ids expired"),
        }
    }
}
