//! The differences between share groups and streams groups, for the code that serves both.

use super::live::{LiveRosters, Rosters};
use super::state::{Roster, RosterFormat, RosterRecord};
use crate::group::hard::HardGroup;
use crate::group::ids::GroupId;
use crate::group::record::Record;
use cluster::config::{MembershipConfig, RosterConfig};
use core::fmt::Debug;

/// Where the machine keeps the groups of a type.
pub(in crate::group) trait RosterKind: RosterFormat {
    /// The type, for messages.
    const NAME: &'static str;
    /// What a group with members needs besides their sessions.
    type Extra: Debug + Default;

    fn of(group: &HardGroup) -> Option<&Roster<Self>>;
    fn live(rosters: &mut Rosters) -> &mut LiveRosters<Self::Extra>;
    fn record(group: GroupId, record: RosterRecord<Self>) -> Record;
    fn config(config: &RosterConfig) -> MembershipConfig;
    /// The member's epoch and its previous one.
    fn epochs(assignment: &Self::Assignment) -> (i32, i32);
}

/// The records that delete a group.
pub(in crate::group) fn tombstones<K: RosterKind>(
    id: &GroupId,
    roster: &Roster<K>,
) -> impl Iterator<Item = Record> {
    roster.tombstones().into_iter().map(|record| K::record(id.clone(), record))
}
