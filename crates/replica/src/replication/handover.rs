//! The leader's side of a planned change of the leader: it refuses writes with `acks=1` (rule A31), and reports when its
//! followers have all that it has acknowledged.

use crate::{Acks, Inner, ProduceError, Replica};
use base::planted;
use wire::ErrorCode;

impl Replica {
    /// Refuses writes with `acks=1` from now on, because the node is about to stop. Returns whether any in-sync replica can
    /// take over without losing an acknowledged record.
    #[must_use]
    pub fn prepare_for_shutdown(&self) -> bool {
        let mut inner = self.inner();
        inner.is_stopping = true;
        inner.are_acknowledged_records_replicated()
    }
}

impl Inner {
    pub(crate) fn is_handing_over(&self) -> bool {
        self.is_stopping || self.role.leader().is_some_and(|leader| leader.state().successor.is_some())
    }

    /// The client retries at the next leader. It gets no duplicate, since nothing is written.
    pub(crate) fn check_no_handover(&self, acks: Acks) -> Result<(), ProduceError> {
        if acks == Acks::Leader && self.is_handing_over() && !planted!(A31) {
            return Err(ProduceError::new(
                ErrorCode::NotLeaderOrFollower,
                "the leadership is being handed over",
            ));
        }
        Ok(())
    }

    /// This includes the records from before this leader's epoch, which its predecessor may have acknowledged.
    pub(crate) fn are_acknowledged_records_replicated(&self) -> bool {
        self.role.leader().is_none_or(|leader| {
            leader.is_on_in_sync_followers(self.acknowledged_to.min(self.log.end()).max(leader.epoch_start()))
        })
    }

    /// Whether the controller waits for a confirmation that this leader can give now.
    pub(crate) fn can_confirm_handover(&self) -> bool {
        self.role.leader().is_some_and(|leader| leader.state().successor.is_some())
            && self.are_acknowledged_records_replicated()
    }
}
