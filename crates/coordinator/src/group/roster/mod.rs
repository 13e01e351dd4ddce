//! What share groups and streams groups have in common: members with epochs, a target assignment, and sessions.
//!
//! Their epochs advance as those of [consumer groups](super::consumer) do. The values of members and assignments are kept in
//! their stored form.

mod kind;
mod live;
mod state;
mod turn;

pub(super) use kind::{RosterKind, tombstones};
pub(super) use live::{Live, LiveRosters, Rosters};
pub use state::{Roster, RosterFormat, RosterRecord};
pub(super) use turn::Turn;
