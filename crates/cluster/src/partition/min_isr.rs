//! The number of in-sync replicas that a commit needs.

use super::PartitionState;
use base::planted;

/// A topic's `min.insync.replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MinIsr {
    /// The value that the topic or its broker sets.
    Fixed(usize),
    /// Two for a partition with three or more replicas, and otherwise one (A28).
    ///
    /// A replica that a reassignment adds counts once that has ended, and so has been in sync. Failures do not change the
    /// assignment, so they cannot lower the minimum.
    Automatic,
}

impl MinIsr {
    /// The minimum for a partition in this state. It can exceed the number of replicas.
    #[must_use]
    pub fn of(self, state: &PartitionState) -> usize {
        self.for_replicas(state.replicas.len() - state.adding.len())
    }

    /// The minimum for a partition with this many replicas.
    #[must_use]
    pub fn for_replicas(self, replicas: usize) -> usize {
        match self {
            Self::Fixed(count) => count,
            Self::Automatic if replicas >= 3 && !planted!(A28) => 2,
            Self::Automatic => 1,
        }
    }

    /// The in-sync replicas that a commit needs, which are never more than the partition has replicas.
    #[must_use]
    pub fn required(self, state: &PartitionState) -> usize {
        self.of(state).min(state.replicas.len())
    }
}
