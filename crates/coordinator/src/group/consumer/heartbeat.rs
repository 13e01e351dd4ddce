//! ConsumerGroupHeartbeat: joining, reporting partitions, receiving the assignment.

use super::command::ConsumerHeartbeat;
use super::error::{ConsumerHeartbeatError, ConsumerRefused};
use super::partitions::Partitions;
use super::reconcile::Reconciliation;
use super::record::{ConsumerMember, ConsumerRecord, MemberAssignment, MemberState};
use super::reply::ConsumerBeat;
use super::turn::Turn;
use crate::group::deadlines::heartbeat_interval;
use crate::group::event::Reason;
use crate::group::ids::{Epoch, MemberId};
use crate::group::record::Record;
use alloc::borrow::Cow;
use alloc::sync::Arc;
use base::{Span, TopicId, hit};

impl Turn<'_> {
    /// A heartbeat of a member that joins or stays.
    pub(super) fn heartbeat(&mut self, request: &ConsumerHeartbeat) -> Result<ConsumerBeat, ConsumerRefused> {
        self.check_room(request)?;
        let replaced = self.admit(request)?;
        let before = self.group.assignment(&request.member);
        self.renew_subscription(request)?;
        self.renew_target();
        let after = self.reconcile(&request.member, request.owned.as_ref());
        self.check_size()?;

        // From here on nothing is refused.
        self.live.is_stale = false;
        self.note_matched();
        if self.has_new_target {
            self.live.assigned_at = Some(self.now.mono);
        }
        replaced.into_iter().for_each(|old| self.live.members.forget(&old));
        self.renew_deadlines(&request.member, &before, &after);
        let is_asked = request.epoch == Epoch::JOINING || request.epoch != before.epoch || is_full(request);
        // The assignment of a member changes without a heartbeat only if offsets are reset.
        let is_new = before.assigned != after.assigned || after.has_resets();
        let assignment = (is_asked || is_new).then(|| {
            let partitions = after.assigned.iter();
            partitions.map(|(topic, partition, _)| (topic, partition, ())).collect()
        });
        let (member, heartbeat_interval) = (request.member.clone(), self.heartbeat_interval(&after));
        Ok(ConsumerBeat { member, epoch: after.epoch, heartbeat_interval, assignment })
    }

    // --- who sends it ---

    /// A member that is known, or replaces a static one, needs no further place.
    fn check_room(&self, request: &ConsumerHeartbeat) -> Result<(), ConsumerRefused> {
        let is_known = self.group.member(&request.member).is_some()
            || request.instance.as_ref().is_some_and(|name| self.group.of_instance(name).is_some());
        if !is_known && self.group.members().len() >= self.config.size_max {
            hit!(consumer_group_full);
            return Err(ConsumerHeartbeatError::GroupMaxSizeReached.into());
        }
        Ok(())
    }

    /// Checks that the member may send this heartbeat. If it takes the place of a static member, returns the old id.
    fn admit(&mut self, request: &ConsumerHeartbeat) -> Result<Option<MemberId>, ConsumerRefused> {
        let is_joining = request.epoch == Epoch::JOINING;
        let holder = request.instance.as_ref().map(|name| self.group.of_instance(name).cloned());
        match holder {
            None if is_joining => return Ok(None),
            None if self.group.member(&request.member).is_none() => {
                return Err(ConsumerHeartbeatError::UnknownMemberId.into());
            }
            None => {}
            Some(None) if is_joining => return Ok(None),
            Some(None) => return Err(ConsumerHeartbeatError::UnknownMemberId.into()),
            // A member that did not receive the response to its first heartbeat sends it again.
            Some(Some(holder)) if holder == request.member => {}
            Some(Some(holder)) if is_joining => {
                self.replace_static(&holder, request)?;
                return Ok(Some(holder));
            }
            Some(Some(_)) => return Err(ConsumerHeartbeatError::FencedInstanceId.into()),
        }
        self.check_epoch(request)?;
        Ok(None)
    }

    fn check_epoch(&self, request: &ConsumerHeartbeat) -> Result<(), ConsumerRefused> {
        let known = self.group.assignment(&request.member);
        let has_missed_response = || {
            request.epoch == known.previous_epoch
                && request.owned.as_ref().is_some_and(|owned| owned.is_subset_of(&known.assigned))
        };
        if request.epoch == Epoch::JOINING || request.epoch == known.epoch || has_missed_response() {
            return Ok(());
        }
        Err(ConsumerHeartbeatError::FencedMemberEpoch.into())
    }

    /// A static member comes back under another id. It gets what it had, so that no other member has to move.
    fn replace_static(&mut self, old: &MemberId, request: &ConsumerHeartbeat) -> Result<(), ConsumerRefused> {
        let new = &request.member;
        let assignment = self.group.assignment(old);
        let member = self.group.member(old).cloned().unwrap_or_default();
        // The classic protocol has no way to say that a member comes back.
        let is_classic = member.classic.is_some() || request.classic.is_some();
        if assignment.epoch != Epoch::AWAY && !is_classic {
            return Err(ConsumerHeartbeatError::UnreleasedInstanceId.into());
        }
        hit!(static_consumer_replaced);
        let target = self.group.target(old).cloned().unwrap_or_default();
        self.write_removal(old);
        self.write(ConsumerRecord::Member(new.clone(), Some(member)));
        self.write(ConsumerRecord::Target(new.clone(), Some(target)));
        let joining = MemberAssignment {
            epoch: Epoch::JOINING,
            previous_epoch: Epoch::JOINING,
            ..(*assignment).clone()
        };
        self.write(ConsumerRecord::Assignment(new.clone(), Some(Arc::new(joining))));
        Ok(())
    }

    // --- what it subscribes to ---

    /// Writes what is new about the member, and gives the group a new epoch if that changes the assignment.
    fn renew_subscription(&mut self, request: &ConsumerHeartbeat) -> Result<(), ConsumerRefused> {
        let id = &request.member;
        let has_others = self.refresh_patterns(&request.visible);
        let known = self.group.member(id).cloned();
        let old = known.clone().unwrap_or_default();
        let new = updated(&old, request);
        let assignor = self.assignor();
        let mut is_other = old.topics != new.topics;
        if known.is_none() || *old != new {
            self.write(ConsumerRecord::Member(id.clone(), Some(Arc::new(new.clone()))));
            is_other |= self.change_pattern(&old, &new, &request.visible)?;
            is_other |= self.assignor() != assignor && !self.is_target_current();
        }
        let reason = match (is_other, known) {
            (true, None) => Some(Reason::Joined { member: id.clone(), client: None }),
            (true, Some(_)) => Some(Reason::Rejoined { member: id.clone(), client: None }),
            (false, _) => has_others.then_some(Reason::TopicsChanged),
        };
        self.renew_epoch(reason);
        Ok(())
    }

    // --- what it gets ---

    /// Brings the member a step closer to its target, and writes the step.
    pub(super) fn reconcile(
        &mut self,
        id: &MemberId,
        reported: Option<&Partitions>,
    ) -> Arc<MemberAssignment> {
        let target_epoch = self.group.target_epoch().epoch;
        let present = self.group.assignment(id);
        // Nothing has changed for most heartbeats.
        if self.records.is_empty() && present.is_reconciled(target_epoch) {
            return present;
        }
        let none = Arc::default();
        let after = {
            let member = self.group.member(id).cloned().unwrap_or_default();
            let is_own = |topic, partition| {
                present.assigned.contains(topic, partition)
                    || present.pending_revocation.contains(topic, partition)
            };
            Reconciliation {
                epoch: target_epoch,
                target: self.group.target(id).unwrap_or(&none),
                reported,
                is_subscribed: &|topic| self.is_subscribed(&member, topic),
                is_taken: &|topic, partition| {
                    self.group.owners(topic, partition) > usize::from(is_own(topic, partition))
                },
            }
            .next(&present)
        };
        if after == *present {
            return present;
        }
        let after = Arc::new(after);
        let record = ConsumerRecord::Assignment(id.clone(), Some(after.clone()));
        // This is the last record of the decision, so the group is not copied for it. Only a downgrade reads its effect.
        if let Cow::Owned(group) = &mut self.group {
            group.replay(&record);
        }
        self.records.push(Record::Consumer { group: self.id.clone(), record });
        after
    }

    /// True if a member subscribes to a topic that exists.
    fn is_subscribed(&self, member: &ConsumerMember, topic: TopicId) -> bool {
        let Some(topic) = self.topics.image().and_then(|image| image.topic_by_id(topic)) else {
            return false;
        };
        let name = &*topic.name;
        let selected = member.pattern.as_ref().and_then(|pattern| self.group.pattern(pattern));
        member.topics.binary_search_by(|known| known.as_str().cmp(name)).is_ok()
            || selected.is_some_and(|selected| selected.topics.contains(name))
    }

    /// A record that does not fit into the log would end the coordinator of all groups in the shard.
    fn check_size(&self) -> Result<(), ConsumerRefused> {
        if self.records.iter().any(|record| record.size_bound() > self.record_bytes_max) {
            hit!(consumer_record_too_large);
            return Err(ConsumerHeartbeatError::UnknownServerError.into());
        }
        Ok(())
    }

    /// Starts the session of a member again. Members of the classic protocol choose how long it is.
    pub(super) fn renew_session(&mut self, id: &MemberId) {
        let timeout = self.group.member(id).and_then(|member| member.session_timeout());
        self.live
            .members
            .renew_session(id, self.now.mono + timeout.unwrap_or(self.config.session_timeout.span));
    }

    fn renew_deadlines(&mut self, id: &MemberId, before: &MemberAssignment, after: &MemberAssignment) {
        self.renew_session(id);
        if after.state != MemberState::UnrevokedPartitions {
            self.live.members.set_task(id, None);
        } else if before != after || !self.live.members.has_task(id) {
            let patience = self.group.member(id).map_or(Span::ZERO, |member| member.rebalance_timeout);
            self.live.members.set_task(id, Some(self.now.mono + patience));
        }
    }

    fn heartbeat_interval(&self, after: &MemberAssignment) -> Span {
        let target = self.group.target_epoch().epoch;
        let is_waiting = !after.is_reconciled(target) || self.group.epoch().epoch > target;
        heartbeat_interval(is_waiting, self.members_of_shard, self.config.heartbeat_interval.span)
    }
}

/// True for a heartbeat that leaves nothing out. A client sends it if it may have missed a response.
fn is_full(request: &ConsumerHeartbeat) -> bool {
    request.rebalance_timeout.is_some()
        && (request.topics.is_some() || request.pattern.is_some())
        && request.owned.is_some()
}

fn updated(old: &ConsumerMember, request: &ConsumerHeartbeat) -> ConsumerMember {
    let topics = request.topics.as_ref().map(|topics| {
        let mut topics = topics.clone();
        topics.sort_unstable();
        topics.dedup();
        Arc::from(topics)
    });
    let pattern = request
        .pattern
        .as_ref()
        .map(|pattern| Some(pattern.clone()).filter(|text| !text.as_str().is_empty()));
    ConsumerMember {
        instance: request.instance.clone().or_else(|| old.instance.clone()),
        rack: request.rack.clone().or_else(|| old.rack.clone()),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topics: topics.unwrap_or_else(|| old.topics.clone()),
        pattern: pattern.unwrap_or_else(|| old.pattern.clone()),
        rebalance_timeout: request.rebalance_timeout.unwrap_or(old.rebalance_timeout),
        assignor: request.assignor.clone().or_else(|| old.assignor.clone()),
        classic: request.classic.clone(),
    }
}
