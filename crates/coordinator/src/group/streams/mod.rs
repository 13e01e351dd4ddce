//! Streams groups (KIP-1071): the coordinator assigns the tasks of Kafka Streams, and creates its internal topics.
//!
//! The first member brings the topology. [`plan`] derives the tasks and the internal topics from it, [`assignor`] computes
//! the target, and [`reconcile`] takes each member there without an active task ever having two owners.

mod assignor;
mod describe;
mod heartbeat;
mod offsets;
mod plan;
mod reconcile;
mod tasks;

pub use heartbeat::StreamsHeartbeat;
pub use plan::topology_topics;

use super::hard::HardGroup;
use super::ids::{GroupId, MemberId};
use super::record::Record;
use super::reply::GroupState;
use super::roster::{Live, LiveRosters, Roster, RosterFormat, RosterKind, RosterRecord, Rosters};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Instant;
use cluster::config::{MembershipConfig, RosterConfig};
use wire::stored::streams_group as stored;
use wire::streams_group_describe::TopologyDescription;
use wire::streams_group_heartbeat::{EndpointToPartitions, TaskOffset};

/// The type of streams groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Streams;

/// What a streams group with members needs besides the log.
#[derive(Debug, Default)]
pub(super) struct LiveStreams {
    plan: Option<Arc<plan::Plan>>,
    /// A group that was empty assigns nothing before this time.
    delayed_until: Option<Instant>,
    /// The member that has asked all to stop.
    shutdown_by: Option<MemberId>,
    /// When the internal topics may be requested again.
    creates_at: Option<Instant>,
    /// Why they could not be created.
    creation_error: Option<String>,
    /// The changelog offsets and end offsets that members have reported.
    offsets: BTreeMap<MemberId, [Vec<TaskOffset>; 2]>,
    /// The partitions behind the members' endpoints, and their hash; `None` after a change.
    endpoints: Option<(i32, Vec<EndpointToPartitions>)>,
    /// The nodes of the topology, for operators. A new coordinator asks for them again.
    description: Option<TopologyDescription>,
    /// When a member may be asked for them again.
    asks_at: Option<Instant>,
}

impl RosterFormat for Streams {
    const EPOCH: i16 = 17;
    const TARGET_EPOCH: i16 = 20;
    type Member = stored::StreamsGroupMemberMetadataValue;
    type Target = stored::StreamsGroupTargetAssignmentMemberValue;
    type Assignment = stored::StreamsGroupCurrentMemberAssignmentValue;
    type Topics = stored::StreamsGroupTopologyValue;
}

impl RosterKind for Streams {
    const NAME: &'static str = "streams";
    type Extra = LiveStreams;

    fn of(group: &HardGroup) -> Option<&Roster<Self>> {
        group.streams_group()
    }

    fn live(rosters: &mut Rosters) -> &mut LiveRosters<Self> {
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
    pub(super) fn state(&self, live: Option<&Live<LiveStreams>>) -> GroupState {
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
