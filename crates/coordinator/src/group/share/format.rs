//! The stored values of share groups.

use crate::group::roster::RosterFormat;
use wire::stored::share_group as stored;

/// The type of share groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Share;

impl RosterFormat for Share {
    const EPOCH: i16 = 11;
    const TARGET_EPOCH: i16 = 12;
    type Member = stored::ShareGroupMemberMetadataValue;
    type Target = stored::ShareGroupTargetAssignmentMemberValue;
    type Assignment = stored::ShareGroupCurrentMemberAssignmentValue;
    type Topics = stored::ShareGroupStatePartitionMetadataValue;
}
