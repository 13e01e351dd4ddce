//! Detects that a disk has lost durable entries, as after a restore from a snapshot. The `raft` crate would panic, or let the logs
//! diverge.

use super::{InFlight, Quorum};
use crate::types::{Output, Persist, QuorumError};
use base::{Rng, planted};
use raft::StateRole;
use raft::eraftpb::{self, MessageType};

/// The most terms that a lone voter skips.
const SKIPPED_TERMS_MAX: u64 = 256;

impl Quorum {
    /// A learner stores its membership as of the last applied entry, at most once per tick. So it knows after a restart what was
    /// committed, and does not let a restored voter overwrite that (rule E25).
    pub(super) fn store_applied_index(&mut self, output: &mut Output) {
        let applied = self.node.raft.raft_log.applied;
        let is_due = self.is_applied_index_due && self.in_flight.is_none() && applied > self.membership_index;
        if !is_due || self.node.raft.promotable() || planted!(E25) || planted!(E10) {
            return;
        }
        (self.is_applied_index_due, self.membership_index) = (false, applied);
        let membership = Some((applied, self.membership().clone()));
        // The crate numbers its own writes from 1.
        self.in_flight = Some(InFlight { number: 0, waiting: Vec::new(), snapshot: None });
        output.persist =
            Some(Persist { number: 0, hard_state: None, snapshot: None, entries: Vec::new(), membership });
    }

    /// Raft takes entries with the same index and term for equal, and a restored voter would repeat its terms. So a lone voter
    /// with learners campaigns in a random one (rule E26).
    pub(super) fn skip_terms(&mut self) {
        if !self.is_alone() && !planted!(E26) {
            let skipped = Rng::new(self.seed ^ self.term()).below(SKIPPED_TERMS_MAX);
            self.node.raft.become_follower(self.term() + skipped, raft::INVALID_ID);
        }
    }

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
