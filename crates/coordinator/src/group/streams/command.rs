//! The commands for streams groups.

use crate::group::consumer::TopicFilter;
use crate::group::ids::Label;
use alloc::sync::Arc;
use wire::stored::streams_group as stored;
use wire::streams_group_heartbeat::StreamsGroupHeartbeatRequest;

/// A heartbeat whose form is checked.
#[derive(Clone, Debug)]
pub struct StreamsHeartbeat {
    /// The request. The machine copies what it keeps.
    pub request: Arc<StreamsGroupHeartbeatRequest>,
    /// Its topology, in the stored form.
    pub topology: Option<Arc<stored::StreamsGroupTopologyValue>>,
    /// The client's own name.
    pub client_id: Label,
    /// The client's address.
    pub client_host: Label,
    /// The topics that the client may create.
    pub may_create: TopicFilter,
    /// Whether the client can be asked to describe its topology.
    pub can_describe: bool,
}
