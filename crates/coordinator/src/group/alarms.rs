//! When groups need a tick.

use super::ids::GroupId;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::{Instant, Span};

/// One entry per group that has a deadline: no deadline of it is earlier.
#[derive(Debug, Default)]
pub(super) struct Alarms(BTreeSet<(Instant, GroupId)>);

impl Alarms {
    /// Moves the alarm of a group from `alarm` to `due`.
    pub(super) fn set(&mut self, id: &GroupId, alarm: &mut Option<Instant>, due: Option<Instant>) {
        let old = core::mem::replace(alarm, due);
        if old != due {
            self.remove(id, old);
            self.0.extend(due.map(|at| (at, id.clone())));
        }
    }

    /// Removes the alarm of a group.
    pub(super) fn remove(&mut self, id: &GroupId, alarm: Option<Instant>) {
        if let Some(at) = alarm {
            self.0.remove(&(at, id.clone()));
        }
    }

    /// The groups whose alarms have passed.
    pub(super) fn due(&self, now: Instant) -> Vec<GroupId> {
        let later = (now + Span::from_nanos(1), GroupId::from(""));
        self.0.range(..later).map(|(_, id)| id.clone()).collect()
    }

    pub(super) fn first(&self) -> Option<Instant> {
        self.0.first().map(|(at, _)| *at)
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
