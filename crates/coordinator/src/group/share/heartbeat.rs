//! ShareGroupHeartbeat and ShareGroupDescribe.

use super::command::{ShareHeartbeat, StateAction};
use super::work::RETRY_AFTER;
use super::{Share, assignor};
use crate::group::event::Reason;
use crate::group::ids::{Epoch, GroupId, MemberId, TopicName};
use crate::group::roster::{RosterRecord, Turn};
use crate::group::shard::Shard;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId};
use cluster::controller::Outcome;
use wire::share_group_describe::{self as described, DescribedGroup};
use wire::share_group_heartbeat::{Assignment, ShareGroupHeartbeatResponse, TopicPartitions};
use wire::stored::share_group as stored;

impl Shard<'_> {
    pub(in crate::group) fn share_heartbeat(
        &mut self,
        request: &ShareHeartbeat,
    ) -> Outcome<ShareGroupHeartbeatResponse> {
        let creates = request.epoch == Epoch::JOINING && self.hard.group(&request.group).is_none();
        let is_busy =
            self.soft.rosters.pending.values().any(|pending| pending.groups.contains(&request.group));
        self.with_roster::<Share, _>(&request.group, creates, |turn| {
            let response = if request.epoch == Epoch::LEAVING {
                turn.check_known(&request.member)?;
                turn.remove_members(core::slice::from_ref(&request.member), Reason::Left { client: None });
                ShareGroupHeartbeatResponse { member_epoch: request.epoch.0, ..Default::default() }
            } else {
                turn.heartbeat(request, is_busy)?
            };
            Ok(ShareGroupHeartbeatResponse { member_id: Some(request.member.as_str().into()), ..response })
        })
    }

    pub(in crate::group) fn describe_share_group(&mut self, id: &GroupId) -> Outcome<DescribedGroup> {
        self.with_roster::<Share, _>(id, false, |turn| {
            Ok(DescribedGroup {
                group_state: turn.group.state().name().into(),
                group_epoch: turn.group.epoch().epoch.0,
                assignment_epoch: turn.group.target_epoch().epoch.0,
                assignor_name: "simple".into(),
                members: turn.group.members.iter().map(|(id, member)| turn.describe(id, member)).collect(),
                ..DescribedGroup::default()
            })
        })
    }
}

impl Turn<'_, Share> {
    /// While an operator's request changes the group's state (`is_busy`), no other change begins.
    fn heartbeat(&mut self, request: &ShareHeartbeat, is_busy: bool) -> Outcome<ShareGroupHeartbeatResponse> {
        self.admit(&request.member, request.epoch)?;
        let reason = self.renew_member(request);
        if reason.is_some() || self.is_stale || self.live.extra.retry_at.is_some_and(|at| at <= self.now.mono)
        {
            let names = self.group.members.values().flat_map(|member| &member.subscribed_topic_names);
            let names: BTreeSet<&str> = names.map(|name| name.as_str()).collect();
            let names: Vec<TopicName> = names.into_iter().map(TopicName::from).collect();
            let hash = self.topics.hash(names.iter());
            self.renew_epoch(reason, hash);
            self.is_stale = is_busy || !self.ask_for_states(&names);
        }
        if self.is_target_due() {
            self.write_targets(assignor::assign(&self.group, self.image));
        }
        let (before, epoch) = (self.group.assignment(&request.member), self.group.target_epoch().epoch.0);
        if before.member_epoch != epoch {
            let target = self.group.targets.get(&request.member).cloned().unwrap_or_default();
            let after = stored::ShareGroupCurrentMemberAssignmentValue {
                member_epoch: epoch,
                previous_member_epoch: before.member_epoch,
                assigned_partitions: target.topic_partitions.clone(),
                ..Default::default()
            };
            self.write(RosterRecord::Assignment(request.member.clone(), Some(Arc::new(after))));
        }
        let after = self.group.assignment(&request.member);
        let is_asked = request.topics.is_some() || request.epoch.0 != before.member_epoch;
        let assignment = (is_asked || before.assigned_partitions != after.assigned_partitions).then(|| {
            let topic = |it: &stored::TopicPartitions| TopicPartitions {
                topic_id: it.topic_id,
                partitions: it.partitions.clone(),
                ..TopicPartitions::default()
            };
            Assignment {
                topic_partitions: after.assigned_partitions.iter().map(topic).collect(),
                ..Default::default()
            }
        });
        let heartbeat_interval_ms = self.heartbeat_interval(self.live.extra.retry_at.is_some());
        Ok(ShareGroupHeartbeatResponse {
            member_epoch: epoch,
            heartbeat_interval_ms,
            assignment,
            ..Default::default()
        })
    }

    /// Writes what is new about the member. Returns why the assignment has to change, if it has to.
    fn renew_member(&mut self, request: &ShareHeartbeat) -> Option<Reason> {
        let known = self.group.members.get(&request.member).cloned();
        let old = known.clone().unwrap_or_default();
        let topics = request.topics.as_ref().map(|names| {
            let names: BTreeSet<&str> = names.iter().map(TopicName::as_str).collect();
            names.into_iter().map(Into::into).collect()
        });
        let new = stored::ShareGroupMemberMetadataValue {
            rack_id: request
                .rack
                .as_ref()
                .map(|rack| rack.as_str().into())
                .or_else(|| known.as_ref()?.rack_id.clone()),
            client_id: request.client_id.as_str().into(),
            client_host: request.client_host.as_str().into(),
            subscribed_topic_names: topics.unwrap_or_else(|| old.subscribed_topic_names.clone()),
            ..Default::default()
        };
        let is_other = new.subscribed_topic_names != old.subscribed_topic_names;
        if known.is_none() || new != *old {
            self.write(RosterRecord::Member(request.member.clone(), Some(Arc::new(new))));
        }
        let member = request.member.clone();
        match known {
            None => Some(Reason::Joined { member, client: None }),
            Some(_) => is_other.then_some(Reason::Rejoined { member, client: None }),
        }
    }

    /// Asks for the states that the partitions of these topics lack. False if an earlier request is still in progress.
    fn ask_for_states(&mut self, names: &[TopicName]) -> bool {
        if self.live.extra.retry_at.is_some_and(|at| at > self.now.mono) {
            return false;
        }
        let mut topics = self.group.state_topics();
        let (mut missing, mut deleting) = (Vec::new(), Vec::new());
        let subscribed = names.iter().filter_map(|name| self.image.topic(name.as_str()));
        let (waiting, ready): (Vec<_>, Vec<_>) =
            subscribed.partition(|topic| self.awaits_start_offsets(topic));
        if !waiting.is_empty() {
            self.read_deleted();
        }
        for topic in ready {
            let known = topics.entry(topic.id).or_default();
            known.name = (&*topic.name).into();
            let last = known.usable().last();
            for index in (0..).take(topic.partitions.len()) {
                let exists = *known.partitions.entry(index).or_insert(false);
                // All records of a partition that was added to the group's topic are new.
                let is_added = last.is_some_and(|last| index > last);
                let retained = if exists { None } else { self.retained_start(topic, index) };
                let part = (
                    topic.id,
                    PartitionIndex(index),
                    retained.unwrap_or(if is_added { crate::share::FROM_THE_BEGINNING } else { -1 }),
                );
                if known.is_deleting {
                    deleting.push(part);
                } else if !exists || !self.live.extra.is_verified {
                    missing.push(part);
                }
            }
        }
        self.write_state_topics(&topics);
        self.live.extra.is_verified = true;
        self.live.extra.retry_at = (!missing.is_empty() || !deleting.is_empty() || !waiting.is_empty())
            .then_some(self.now.mono + RETRY_AFTER);
        if deleting.is_empty() {
            self.ask(StateAction::Initialize(self.group.epoch().epoch.0), missing, None);
        } else {
            self.ask(StateAction::Delete, deleting, None);
        }
        true
    }

    fn describe(&self, id: &MemberId, member: &stored::ShareGroupMemberMetadataValue) -> described::Member {
        let assignment = self.group.assignment(id);
        let topics = assignment.assigned_partitions.iter().filter_map(|it| {
            Some(described::TopicPartitions {
                topic_id: it.topic_id,
                topic_name: (&*self.image.topic_by_id(TopicId(it.topic_id))?.name).into(),
                partitions: it.partitions.clone(),
                ..Default::default()
            })
        });
        described::Member {
            member_id: id.as_str().into(),
            rack_id: member.rack_id.clone(),
            member_epoch: assignment.member_epoch,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.subscribed_topic_names.clone(),
            assignment: described::Assignment { topic_partitions: topics.collect(), ..Default::default() },
            ..described::Member::default()
        }
    }
}
