//! The stored values of streams groups.

use crate::group::roster::RosterFormat;
use wire::stored::streams_group as stored;

/// The type of streams groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Streams;

impl RosterFormat for Streams {
    const EPOCH: i16 = 17;
    const TARGET_EPOCH: i16 = 20;
    type Member = stored::StreamsGroupMemberMetadataValue;
    type Target = stored::StreamsGroupTargetAssignmentMemberValue;
    type Assignment = stored::StreamsGroupCurrentMemberAssignmentValue;
    type Topics = stored::StreamsGroupTopologyValue;
}
