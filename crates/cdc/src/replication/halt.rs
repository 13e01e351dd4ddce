//! Why an attempt of a replication ends, by what happens next.

use super::shape::Name;
use jobs::Blocked;
use worker_base::stop::Stop;

pub(super) enum Halt {
    /// The worker ends.
    Stop(Stop),
    /// A database is unavailable, or an operator has to change something. The next attempt follows after a pause.
    Wait(String),
    /// The same, but an operator can skip the change that is the cause.
    Blocked {
        cause: String,
        change: Blocked,
        /// That of its transaction. The next attempt commits the earlier ones.
        commit_lsn: u64,
    },
    /// The changes of a table have a shape that no catalog has shown, so the next attempt copies it.
    Mismatch(Name),
}

/// The failure of a replication that has lost changes.
pub(super) fn lost(cause: &str) -> Stop {
    Stop::fail(format!("{cause}. To copy all tables again, run its statement with --rebuild"))
}

impl Halt {
    /// Changes are lost.
    pub(super) fn lost(cause: &str) -> Self {
        Self::Stop(lost(cause))
    }

    /// A database has no trace of the job, as when its address leads to another server for a while.
    pub(super) fn elsewhere(cause: &str) -> Self {
        Self::Wait(format!(
            "{cause}, so its address may lead to another database. If this is the right one, run the job's statement with --rebuild"
        ))
    }

    /// A failure for which the worker need not end.
    pub(super) fn waiting(stop: Stop) -> Self {
        if let Stop::Retry(cause) = stop { Self::Wait(cause) } else { Self::Stop(stop) }
    }

    /// Says what a failed statement was for.
    pub(super) fn during(self, what: &str) -> Self {
        if let Self::Wait(cause) = self { Self::Wait(format!("{what}: {cause}")) } else { self }
    }
}

impl<T: Into<Stop>> From<T> for Halt {
    fn from(stop: T) -> Self {
        Self::Stop(stop.into())
    }
}
