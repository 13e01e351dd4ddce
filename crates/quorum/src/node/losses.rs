//! Messages that are impossible unless a disk has lost durable entries. The `raft` crate would panic, or let the logs diverge.

use super::Quorum;
use crate::types::QuorumError;
use raft::StateRole;
use raft::eraftpb::{self, MessageType};

impl Quorum {
    /// A leader never sends a commit index beyond what this member has confirmed.
    pub(super) fn check_not_lost(&self, message: &eraftpb::Message) -> Result<(), QuorumError> {
        let last = self.last_index();
        let is_heartbeat = message.get_msg_type() == MessageType::MsgHeartbeat && message.term >= self.term();
        if is_heartbeat && message.commit > last {
            return Err(QuorumError::Invalid(format!(
                "this member's log ends at {last}, but it had confirmed {} to the leader: its disk has lost data. \
                 Remove it from the quorum if it votes, and let it join again with an empty directory. \
                 Keep the old one: `ottla storage import` reads the partitions that have no other replica.",
                message.commit
            )));
        }
        Ok(())
    }

    /// A leader has every committed entry. If its log is shorter than a member's, it is the one that stops, so that the brokers go
    /// on serving.
    pub(super) fn check_not_reverted(&self, message: &eraftpb::Message) -> Result<(), QuorumError> {
        let (raft, kind) = (&self.node.raft, message.get_msg_type());
        let (last, committed) = (self.last_index(), self.committed());
        let is_confirmation = kind == MessageType::MsgAppendResponse && !message.reject;
        if is_confirmation
            && raft.state == StateRole::Leader
            && message.term == self.term()
            && message.index > last
        {
            return Err(QuorumError::Split(format!(
                "this controller's metadata end at entry {last}, but another node has committed {}",
                message.index
            )));
        }
        let entries = message.entries.iter().map(|entry| (entry.index, entry.term));
        let mut positions = std::iter::once((message.index, message.log_term)).chain(entries);
        let differs =
            |(index, term)| index == committed && raft.raft_log.term(index).is_ok_and(|own| own != term);
        if kind == MessageType::MsgAppend && message.term >= self.term() && positions.any(differs) {
            return Err(QuorumError::Split(format!(
                "the controller's log conflicts with this node's committed entry {committed}"
            )));
        }
        Ok(())
    }
}
