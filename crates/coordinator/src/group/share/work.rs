//! What a share group needs from share coordinators: its offsets are read, set and deleted there.

use super::Share;
use super::command::{ShareOffsets, ShareOffsetsRequest, StateAction, StateWork};
use super::live::PendingRequest;
use super::state_topics::StateTopics;
use crate::Token;
use crate::group::consumer::GroupEpoch;
use crate::group::event::Reason;
use crate::group::ids::GroupId;
use crate::group::reply::{DeleteError, Reply};
use crate::group::roster::{RosterKind, RosterRecord, Turn};
use crate::group::shard::Shard;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::{PartitionIndex, Span, TopicId};
use cluster::controller::{Outcome, Refusal};
use wire::ErrorCode;

/// Work without a result is given up after this time. The owner has stopped trying by then.
pub(super) const RETRY_AFTER: Span = Span::from_secs(12);
/// The pause after work that has failed.
const PAUSE: Span = Span::from_secs(1);

impl Shard<'_> {
    pub(in crate::group) fn share_offsets(
        &mut self,
        token: Token,
        id: &GroupId,
        request: ShareOffsetsRequest,
    ) {
        let is_read = matches!(request, ShareOffsetsRequest::Describe(_));
        let is_new = self.hard.group(id).is_none() && matches!(request, ShareOffsetsRequest::Alter(_));
        // As in Kafka, a group that does not exist has no offsets.
        let waits = self.with_roster::<Share, _>(id, is_new || is_read, |turn| turn.begin(token, request));
        if waits == Ok(true) {
            let groups = (!is_read).then(|| id.clone()).into_iter().collect();
            self.wait(token, groups, None);
        } else {
            self.add_reply(token, Reply::ShareOffsets(waits.map(|_| ShareOffsets::new())));
        }
    }

    /// Replies to DeleteGroups once the share groups among them have no state. Until then their results are
    /// [`DeleteError::NotCoordinator`].
    pub(in crate::group) fn delete_share_states(
        &mut self,
        token: Token,
        results: Vec<(GroupId, Result<(), DeleteError>)>,
    ) {
        let waiting = results.iter().filter(|(_, result)| *result == Err(DeleteError::NotCoordinator));
        let mut groups: BTreeSet<GroupId> = waiting.map(|(id, _)| id.clone()).collect();
        groups.retain(|id| {
            self.with_roster::<Share, _>(id, false, |turn| Ok(turn.delete(|_| true, Some(token)))) == Ok(true)
        });
        if groups.is_empty() {
            self.add_reply(token, Reply::Delete(results));
        } else {
            self.wait(token, groups, Some(results));
        }
    }

    fn wait(
        &mut self,
        token: Token,
        groups: BTreeSet<GroupId>,
        deletions: Option<Vec<(GroupId, Result<(), DeleteError>)>>,
    ) {
        let deadline = self.now.mono + RETRY_AFTER;
        self.soft.rosters.pending.insert(token, PendingRequest { deadline, groups, deletions });
    }

    /// Deletes the states of topics that are gone, and continues deletions that have failed.
    pub(in crate::group) fn sweep_share_states(&mut self) {
        let hard = self.hard;
        for id in hard.share_groups() {
            if self.soft.rosters.pending.values().any(|pending| pending.groups.contains(id)) {
                continue;
            }
            let _without_metadata = self.with_roster::<Share, _>(id, false, |turn| {
                let (image, topics) = (turn.image, turn.group.state_topics());
                let is_idle = turn.group.members.is_empty();
                let unread = turn.read_deleted();
                Ok(turn.delete(
                    |id| {
                        (image.topic_by_id(id).is_none() && !unread.contains(&id))
                            || (is_idle && topics[&id].is_deleting)
                    },
                    None,
                ))
            });
        }
    }

    pub(in crate::group) fn state_work_done(&mut self, work: &StateWork, results: ShareOffsets) {
        if work.action == StateAction::Retain {
            return self.retain_start_offsets(&work.group, &results);
        }
        let mut spent = Vec::new();
        let pending = work.request.and_then(|token| self.soft.rosters.pending.remove_entry(&token));
        let deletes_group = pending.as_ref().is_some_and(|(_, pending)| pending.deletions.is_some());
        let is_deleted = self.with_roster::<Share, _>(&work.group, false, |turn| {
            turn.take_results(work.action, &results);
            let is_bare = turn.group.members.is_empty() && turn.group.state_topics().is_empty();
            spent = turn.settle_retained(work, deletes_group && is_bare);
            if deletes_group && is_bare {
                turn.group.tombstones().into_iter().for_each(|record| turn.write(record));
            }
            Ok(is_bare)
        });
        self.out.records.extend(spent.into_iter().filter(|_| is_deleted.is_ok()));
        let Some((token, mut pending)) = pending else { return };
        let Some(deletions) = &mut pending.deletions else {
            return self.add_reply(token, Reply::ShareOffsets(Ok(results)));
        };
        let is_gone =
            is_deleted.unwrap_or_else(|_| self.hard.group(&work.group).and_then(Share::of).is_none());
        deletions
            .iter_mut()
            .filter(|(id, _)| *id == work.group && is_gone)
            .for_each(|(_, result)| *result = Ok(()));
        pending.groups.remove(&work.group);
        if pending.groups.is_empty() {
            self.add_reply(token, pending.into_reply());
        } else {
            self.soft.rosters.pending.insert(token, pending);
        }
    }

    pub(in crate::group) fn expire_share_requests(&mut self) {
        let now = self.now.mono;
        let overdue = self.soft.rosters.pending.extract_if(.., |_, pending| pending.deadline <= now);
        self.out.replies.extend(overdue.map(|(token, pending)| (token, pending.into_reply())));
    }
}

impl Turn<'_, Share> {
    /// Returns false if there is nothing to do.
    pub(super) fn ask(
        &mut self,
        action: StateAction,
        partitions: Vec<(TopicId, PartitionIndex, i64)>,
        request: Option<Token>,
    ) -> bool {
        let has_work = !partitions.is_empty();
        if has_work {
            self.for_owner.push(Reply::StateWork(StateWork {
                group: self.id.clone(),
                action,
                partitions,
                request,
            }));
        }
        has_work
    }

    /// Returns true if the request has to wait.
    fn begin(&mut self, token: Token, request: ShareOffsetsRequest) -> Outcome<bool> {
        let mut topics = self.group.state_topics();
        match request {
            ShareOffsetsRequest::Describe(named) => {
                let named: Option<BTreeSet<_>> = named.map(BTreeSet::from_iter);
                let known = topics
                    .iter()
                    .flat_map(|(id, topic)| topic.usable().map(|index| (*id, PartitionIndex(index))));
                let asked = known.filter(|part| named.as_ref().is_none_or(|named| named.contains(part)));
                Ok(self.ask(
                    StateAction::Describe,
                    asked.map(|(id, index)| (id, index, -1)).collect(),
                    Some(token),
                ))
            }
            ShareOffsetsRequest::Alter(_) | ShareOffsetsRequest::Delete(_)
                if !self.group.members.is_empty() =>
            {
                Err(Refusal::new(ErrorCode::NonEmptyGroup, "The group has members. Stop them first."))
            }
            ShareOffsetsRequest::Alter(offsets) => {
                for (id, index, _) in &offsets {
                    let topic = topics.entry(*id).or_default();
                    if topic.is_deleting {
                        let message =
                            "The offsets of a topic are being deleted. Delete them again, and then set them.";
                        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
                    }
                    topic.name = self.image.topic_by_id(*id).map_or("", |known| &known.name).into();
                    topic.partitions.entry(index.0).or_insert(false);
                }
                // The new epoch fences the leaders that have the earlier state.
                let before = self.group.epoch();
                self.write(RosterRecord::Epoch(Some(GroupEpoch { epoch: before.epoch.next(), ..before })));
                self.write_state_topics(&topics);
                Ok(self.ask(StateAction::Initialize(self.group.epoch().epoch.0), offsets, Some(token)))
            }
            ShareOffsetsRequest::Delete(ids) => Ok(self.delete(|id| ids.contains(&id), Some(token))),
        }
    }

    /// Begins to delete the state of topics. Returns false if they have none.
    pub(super) fn delete(&mut self, is_meant: impl Fn(TopicId) -> bool, request: Option<Token>) -> bool {
        let mut topics = self.group.state_topics();
        let mut partitions = Vec::new();
        for (id, topic) in topics.iter_mut().filter(|(id, _)| is_meant(**id)) {
            topic.is_deleting = true;
            if topic.partitions.is_empty() {
                // Kafka does not list the partitions of a topic whose state it deletes.
                let count = self.image.topic_by_id(*id).map_or(1, |known| known.partitions.len());
                topic.partitions.extend((0..).take(count).map(|index| (index, false)));
            }
            partitions.extend(topic.all(*id));
        }
        self.write_state_topics(&topics);
        self.ask(StateAction::Delete, partitions, request)
    }

    fn take_results(&mut self, action: StateAction, results: &ShareOffsets) {
        let mut topics: StateTopics = self.group.state_topics();
        let failed: BTreeSet<TopicId> =
            results.iter().filter(|(_, it)| it.is_err()).map(|((id, _), _)| *id).collect();
        for ((id, index), _) in results.iter().filter(|(_, result)| result.is_ok()) {
            let Some(topic) = topics.get_mut(id) else { continue };
            match action {
                StateAction::Initialize(_) => {
                    topic.partitions.entry(index.0).and_modify(|exists| *exists = true);
                }
                StateAction::Delete if topic.is_deleting && !failed.contains(id) => drop(topics.remove(id)),
                StateAction::Delete => {}
                StateAction::Describe | StateAction::Retain => return,
            }
        }
        if self.write_state_topics(&topics) && !self.group.members.is_empty() {
            self.renew_epoch(Some(Reason::TopicsChanged), self.group.epoch().metadata_hash);
            self.live.assigned_at = None;
        }
        if let Some(at) = self.live.extra.retry_at.as_mut().filter(|_| action != StateAction::Describe) {
            *at = self.now.mono + if failed.is_empty() { Span::ZERO } else { PAUSE };
        }
    }
}
