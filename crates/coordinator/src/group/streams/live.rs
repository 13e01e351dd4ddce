//! The state of a streams group that is not in the log.

use super::plan::Plan;
use crate::group::ids::MemberId;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Instant;
use wire::streams_group_describe::TopologyDescription;
use wire::streams_group_heartbeat::{EndpointToPartitions, TaskOffset};

/// What a streams group with members needs besides the log.
#[derive(Debug, Default)]
pub(in crate::group) struct LiveStreams {
    pub(super) plan: Option<Arc<Plan>>,
    /// A group that was empty assigns nothing before this time.
    pub(super) delayed_until: Option<Instant>,
    /// The member that has asked all to stop.
    pub(super) shutdown_by: Option<MemberId>,
    /// When the internal topics may be requested again.
    pub(super) creates_at: Option<Instant>,
    /// Why they could not be created.
    pub(super) creation_error: Option<String>,
    /// The changelog offsets and end offsets that members have reported.
    pub(super) offsets: BTreeMap<MemberId, [Vec<TaskOffset>; 2]>,
    /// The partitions behind the members' endpoints, and their hash; `None` after a change.
    pub(super) endpoints: Option<(i32, Vec<EndpointToPartitions>)>,
    /// The nodes of the topology, for operators. A new coordinator asks for them again.
    pub(super) description: Option<TopologyDescription>,
    /// When a member may be asked for them again.
    pub(super) asks_at: Option<Instant>,
}
