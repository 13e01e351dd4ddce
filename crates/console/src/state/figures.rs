//! The latest offsets and sizes of all partitions and groups, and the users whose changes they lack.

use super::groups::Groups;
use super::load::Load;
use super::{Missing, User};
use base::Instant;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Partitions and groups at the same time, so that their difference is the lag.
#[derive(Clone, Debug)]
pub(crate) struct Figures {
    pub(crate) load: Arc<Load>,
    pub(crate) groups: Arc<Groups>,
}

/// The latest figures of the whole cluster.
#[derive(Debug, Default)]
pub(crate) struct LatestFigures {
    state: Mutex<State>,
    /// Held while new figures are requested.
    pub(crate) renewal: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The figures, and when they were complete.
    latest: Option<(Figures, Instant)>,
    /// How many changes users have made.
    changes: u64,
    /// The users whose last change the figures may lack, with its number. Each renewal removes those before it.
    changed: HashMap<User, u64>,
}

impl Figures {
    /// The brokers that have not responded.
    pub(crate) fn missing(&self) -> Missing {
        self.groups.missing.union(&self.load.missing).copied().collect()
    }
}

impl LatestFigures {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The user's next page waits for new figures. The pages of other users do not.
    pub(crate) fn outdate(&self, user: User) {
        let state = &mut *self.lock();
        state.changes += 1;
        state.changed.insert(user, state.changes);
    }

    pub(crate) fn forget(&self) {
        self.lock().latest = None;
    }

    /// The figures and when they were complete, unless they may lack a change of the user.
    pub(crate) fn for_user(&self, user: &User) -> Option<(Figures, Instant)> {
        let state = self.lock();
        state.latest.as_ref().filter(|_| !state.changed.contains_key(user)).cloned()
    }

    /// How many changes users have made.
    pub(crate) fn change_count(&self) -> u64 {
        self.lock().changes
    }

    /// Stores figures that were requested after the first `change_count` changes.
    pub(crate) fn replace(&self, figures: Figures, at: Instant, change_count: u64) {
        let mut state = self.lock();
        state.latest = Some((figures, at));
        state.changed.retain(|_, number| *number > change_count);
    }

    /// The figures, however old they are.
    pub(crate) fn any(&self) -> Option<Figures> {
        self.lock().latest.as_ref().map(|(figures, _)| figures.clone())
    }
}
