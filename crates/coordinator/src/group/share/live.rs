//! The state of share groups that is not in the log: retries, and requests that wait for share coordinators.

use crate::group::ids::GroupId;
use crate::group::reply::{DeleteError, Reply};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::Instant;
use wire::ErrorCode;

/// What a share group with members needs besides the log.
#[derive(Debug, Default)]
pub(in crate::group) struct LiveShare {
    /// While partitions lack their state: when to ask for it again.
    pub(super) retry_at: Option<Instant>,
    /// True once all partitions were initialized again, which restores a state that is lost.
    pub(super) is_verified: bool,
}

/// A request that waits for work.
#[derive(Debug)]
pub(in crate::group) struct PendingRequest {
    pub(in crate::group) deadline: Instant,
    /// The groups whose state it still changes.
    pub(super) groups: BTreeSet<GroupId>,
    /// The results so far, if it is DeleteGroups.
    pub(super) deletions: Option<Vec<(GroupId, Result<(), DeleteError>)>>,
}

impl PendingRequest {
    /// The reply as far as it is known. Clients repeat the rest.
    pub(in crate::group) fn into_reply(self) -> Reply {
        self.deletions
            .map_or_else(|| Reply::ShareOffsets(Err(ErrorCode::NotCoordinator.into())), Reply::Delete)
    }
}
