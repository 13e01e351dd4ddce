//! Whether a member of a streams group may commit or read offsets now.

use super::plan::inputs;
use super::{Streams, tasks};
use crate::group::ids::{Epoch, MemberId, TopicName};
use crate::group::offsets::{Commit, CommitError, FetchOffsetsError};
use crate::group::roster::Roster;
use wire::Str;

impl Roster<Streams> {
    /// A member may commit in its epoch, and in an earlier one for tasks that it already had then (KIP-1251).
    pub(in crate::group) fn check_commit(&self, commit: Commit<'_>) -> Result<(), CommitError> {
        if commit.needs_no_member(self.members.is_empty()) {
            return Ok(());
        }
        let Commit { request, .. } = commit;
        let id = request.member.as_ref().filter(|id| self.members.contains_key(*id));
        let (member, epoch) =
            (self.assignment(id.ok_or(CommitError::UnknownMemberId)?), request.generation.0);
        let had_all = || {
            let mut had = tasks::load(&member.active_tasks, member.member_epoch);
            had.extend(tasks::load(&member.active_tasks_pending_revocation, member.member_epoch));
            request.topics.iter().all(|topic| {
                let since = |partition: i32| had.get(&(self.reader_of(&topic.name)?.clone(), partition));
                topic
                    .partitions
                    .iter()
                    .all(|entry| since(entry.partition.0).is_some_and(|since| *since <= epoch))
            })
        };
        if epoch == member.member_epoch || (epoch < member.member_epoch && had_all()) {
            return Ok(());
        }
        Err(CommitError::StaleMemberEpoch)
    }

    pub(in crate::group) fn check_fetch(&self, id: &MemberId, epoch: Epoch) -> Result<(), FetchOffsetsError> {
        if !self.members.contains_key(id) {
            return Err(FetchOffsetsError::UnknownMemberId);
        }
        if self.assignment(id).member_epoch == epoch.0 {
            Ok(())
        } else {
            Err(FetchOffsetsError::StaleMemberEpoch)
        }
    }

    pub(in crate::group) fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        !self.members.is_empty() && self.reader_of(topic).is_some()
    }

    /// The subtopology that reads a topic.
    fn reader_of(&self, topic: &TopicName) -> Option<&Str> {
        let mut parts = self.topics.iter().flat_map(|topology| &topology.subtopologies);
        parts.find(|part| inputs(part).any(|name| name == topic.as_str())).map(|part| &part.subtopology_id)
    }
}
