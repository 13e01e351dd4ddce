//! Share groups as a type of roster, and their state.

use super::format::Share;
use super::live::LiveShare;
use crate::group::hard::HardGroup;
use crate::group::ids::GroupId;
use crate::group::record::Record;
use crate::group::roster::{LiveRosters, Roster, RosterKind, RosterRecord, Rosters};
use crate::group::status::GroupState;
use cluster::config::{MembershipConfig, RosterConfig};

impl RosterKind for Share {
    const NAME: &'static str = "share";
    type Extra = LiveShare;

    fn of(group: &HardGroup) -> Option<&Roster<Self>> {
        group.share_group()
    }

    fn live(rosters: &mut Rosters) -> &mut LiveRosters<LiveShare> {
        &mut rosters.share
    }

    fn record(group: GroupId, record: RosterRecord<Self>) -> Record {
        Record::Share { group, record }
    }

    fn config(config: &RosterConfig) -> MembershipConfig {
        config.share
    }

    fn epochs(assignment: &Self::Assignment) -> (i32, i32) {
        (assignment.member_epoch, assignment.previous_member_epoch)
    }
}

impl Roster<Share> {
    pub(in crate::group) fn state(&self) -> GroupState {
        if self.members.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }
}
