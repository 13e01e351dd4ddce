//! Whether a member of a consumer group may commit or read offsets now.

use super::record::MemberAssignment;
use super::state::ConsumerGroup;
use crate::group::ids::{Epoch, MemberId};
use crate::group::offsets::{Commit, CommitError, CommitTopic, FetchOffsetsError};
use crate::group::topics::Topics;

impl ConsumerGroup {
    /// A member may commit in its epoch, and in an earlier one for partitions that it already had then: the commit may have
    /// been on its way while the member got a new epoch.
    pub(in crate::group) fn check_commit(
        &self,
        commit: Commit<'_>,
        topics: &Topics,
    ) -> Result<(), CommitError> {
        if commit.needs_no_member(self.members().len() == 0) {
            return Ok(());
        }
        let request = commit.request;
        let member = request.member.as_ref().and_then(|id| Some((id, self.member(id)?)));
        let (id, member) = member.ok_or(CommitError::UnknownMemberId)?;
        let assignment = self.assignment(id);
        let epoch = Epoch(request.generation.0);
        let is_current = epoch == assignment.epoch;
        let had_all = || request.topics.iter().all(|topic| had_partitions(&assignment, topic, epoch, topics));
        if is_current || (epoch < assignment.epoch && had_all()) {
            return Ok(());
        }
        Err(match member.classic {
            Some(_) => CommitError::IllegalGeneration,
            None => CommitError::StaleMemberEpoch,
        })
    }

    /// A member may read offsets only in its epoch, so that it does not begin where a later owner has ended.
    pub(in crate::group) fn check_fetch(&self, id: &MemberId, epoch: Epoch) -> Result<(), FetchOffsetsError> {
        let member = self.member(id).ok_or(FetchOffsetsError::UnknownMemberId)?;
        if self.assignment(id).epoch == epoch {
            return Ok(());
        }
        Err(match member.classic {
            Some(_) => FetchOffsetsError::IllegalGeneration,
            None => FetchOffsetsError::StaleMemberEpoch,
        })
    }
}

/// True if the member had all partitions of the commit in `epoch`, and still has them or has not given them up.
fn had_partitions(assignment: &MemberAssignment, topic: &CommitTopic, epoch: Epoch, topics: &Topics) -> bool {
    let id = topics.id_of(&topic.name, topic.id);
    topic.partitions.iter().all(|entry| {
        let assigned = assignment.assigned.get(id, entry.partition);
        let since = assigned.or_else(|| assignment.pending_revocation.get(id, entry.partition));
        since.is_some_and(|since| *since <= epoch || *since == Epoch::RESET)
    })
}
