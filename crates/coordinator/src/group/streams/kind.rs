//! Streams groups as a type of roster, and their state.

use super::format::Streams;
use super::live::LiveStreams;
use super::reconcile;
use crate::group::hard::HardGroup;
use crate::group::ids::GroupId;
use crate::group::record::Record;
use crate::group::roster::{Live, LiveRosters, Roster, RosterKind, RosterRecord, Rosters};
use crate::group::status::GroupState;
use cluster::config::{MembershipConfig, RosterConfig};

impl RosterKind for Streams {
    const NAME: &'static str = "streams";
    type Extra = LiveStreams;

    fn of(group: &HardGroup) -> Option<&Roster<Self>> {
        group.streams_group()
    }

    fn live(rosters: &mut Rosters) -> &mut LiveRosters<LiveStreams> {
        &mut rosters.streams
    }

    fn record(group: GroupId, record: RosterRecord<Self>) -> Record {
        Record::Streams { group, record }
    }

    fn config(config: &RosterConfig) -> MembershipConfig {
        config.streams
    }

    fn epochs(assignment: &Self::Assignment) -> (i32, i32) {
        (assignment.member_epoch, assignment.previous_member_epoch)
    }
}

impl Roster<Streams> {
    pub(in crate::group) fn state(&self, live: Option<&Live<LiveStreams>>) -> GroupState {
        let target = self.target_epoch().epoch;
        if self.members.is_empty() {
            GroupState::Empty
        } else if live.and_then(|live| live.extra.plan.as_ref()).is_some_and(|plan| plan.problem.is_some()) {
            GroupState::NotReady
        } else if self.epoch().epoch > target {
            GroupState::Assigning
        } else if self.members.keys().all(|id| reconcile::is_done(&self.assignment(id), target)) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }
}
