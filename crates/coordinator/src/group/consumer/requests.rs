//! Requests to consumer groups: what comes before the group is known to be one.

use super::command::ConsumerHeartbeat;
use super::error::{ConsumerHeartbeatError, ConsumerRefused};
use super::groups::{CommandContext, TargetGroup};
use super::migration::upgraded;
use super::record::ConsumerRecord;
use super::reply::ConsumerBeat;
use super::state::ConsumerGroup;
use super::turn::Turn;
use crate::Token;
use crate::group::admin::remove_group;
use crate::group::classic::{
    Heartbeat, HeartbeatError, JoinGroup, LeaveGroup, LiveGroup, SyncError, SyncGroup,
};
use crate::group::hard::{Hard, HardGroup};
use crate::group::ids::{AssignorName, Epoch, GroupId};
use crate::group::record::Record;
use crate::group::reply::Reply;
use crate::group::shard::Shard;
use crate::group::status::GroupState;
use alloc::borrow::Cow;
use alloc::vec::Vec;
use base::hit;
use core::convert::Infallible;

impl Shard<'_> {
    pub(in crate::group) fn consumer_heartbeat(&mut self, token: Token, request: &ConsumerHeartbeat) {
        let result = self.heartbeat_result(request);
        self.add_reply(token, Reply::ConsumerHeartbeat(result));
    }

    fn heartbeat_result(&mut self, request: &ConsumerHeartbeat) -> Result<ConsumerBeat, ConsumerRefused> {
        if self.soft.consumers.topics().image().is_none() {
            // Without topics, all members would have to give up their partitions.
            return Err(ConsumerHeartbeatError::CoordinatorLoadInProgress.into());
        }
        let is_known = |name: &AssignorName| {
            self.soft.config().consumer.assignors().any(|assignor| assignor.name() == name.as_str())
        };
        if !request.assignor.as_ref().is_none_or(is_known) {
            return Err(ConsumerHeartbeatError::UnsupportedAssignor.into());
        }
        let hard = self.hard;
        let known = open(hard, &request.group);
        let is_new = known.is_none();
        let target = match known {
            Some(target) => target,
            None if request.epoch == Epoch::JOINING
                && hard.group(&request.group).is_none_or(HardGroup::is_classic) =>
            {
                self.create_consumer_group(&request.group)?
            }
            None => return Err(ConsumerHeartbeatError::GroupIdNotFound.into()),
        };
        let was_stable =
            is_new && self.soft.live(&request.group).is_some_and(|live| live.state() == GroupState::Stable);
        let result = self.with_consumers(target, |turn| match request.epoch {
            Epoch::LEAVING | Epoch::AWAY => turn.leave(request),
            _ => {
                // Any other member changes the assignment anyway.
                if was_stable
                    && request.instance.as_ref().is_some_and(|name| turn.group.of_instance(name).is_some())
                {
                    turn.adopt_classic_assignment();
                }
                turn.heartbeat(request)
            }
        });
        if result.is_ok() && is_new {
            // If there was a classic group, it has become this one.
            self.soft.upgrade(&request.group, &mut self.out);
        }
        result
    }

    /// A new group, in place of one of the classic protocol if there is one. Its offsets stay, and so do its members.
    fn create_consumer_group<'r>(&self, id: &'r GroupId) -> Result<TargetGroup<'r>, ConsumerRefused> {
        let mut group = ConsumerGroup::default();
        let mut records = Vec::new();
        if self.hard.group(id).is_some_and(|group| group.metadata.is_some()) {
            records.push(Record::GroupMetadata { group: id.clone(), metadata: None });
        }
        if let Some(live) = self.soft.live(id).filter(|live| live.state() != GroupState::Empty) {
            let upgraded = self.upgraded(live).ok_or(ConsumerHeartbeatError::GroupIdNotFound)?;
            hit!(classic_group_upgraded);
            upgraded.iter().for_each(|record| group.replay(record));
            records.extend(upgraded.into_iter().map(|record| Record::Consumer { group: id.clone(), record }));
        }
        Ok(TargetGroup { id, group: Cow::Owned(group), records })
    }

    fn upgraded(&self, live: &LiveGroup) -> Option<Vec<ConsumerRecord>> {
        let config = &self.soft.config().consumer;
        let may_upgrade =
            config.migration.has_upgrade() && live.is_consumer() && live.roster.len() <= config.size_max;
        self.soft.consumers.topics().image().filter(|_| may_upgrade).and_then(|image| upgraded(live, image))
    }

    fn with_consumers<T, E>(
        &mut self,
        target: TargetGroup<'_>,
        step: impl FnOnce(&mut Turn<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let (consumers, config, events) = self.soft.parts();
        let context = CommandContext { hard: self.hard, config, now: self.now, events, out: &mut self.out };
        let id = target.id;
        let (value, classic) = consumers.run(target, context, step)?;
        if let Some(downgraded) = classic {
            self.soft.downgrade(self.hard, id, downgraded, self.now, &mut self.out);
        }
        Ok(value)
    }

    /// Runs a step that cannot fail on a group of the log.
    pub(in crate::group) fn on_consumers<T>(
        &mut self,
        id: &GroupId,
        step: impl FnOnce(&mut Turn<'_>) -> T,
    ) -> Option<T> {
        let target = open(self.hard, id)?;
        let result: Result<T, Infallible> = self.with_consumers(target, |turn| Ok(step(turn)));
        match result {
            Ok(value) => Some(value),
        }
    }

    pub(in crate::group) fn describe_consumers(&mut self, token: Token, ids: Vec<GroupId>) {
        let described = ids.into_iter().map(|id| {
            let described = self.on_consumers(&id, |turn| turn.describe());
            described.ok_or(id)
        });
        let described = described.collect();
        self.add_reply(token, Reply::DescribeConsumers(described));
    }

    // --- members that use the classic protocol ---

    /// True for a consumer group that has members. Those of the classic protocol are served by it.
    pub(in crate::group) fn has_consumers(&self, id: &GroupId) -> bool {
        let group = self.hard.group(id).and_then(HardGroup::consumer_group);
        group.is_some_and(|group| group.members().len() > 0)
    }

    pub(in crate::group) fn join_consumers(&mut self, token: Token, request: &JoinGroup) {
        let Some(target) = open(self.hard, &request.group) else { return };
        let mut result = self.with_consumers(target, |turn| turn.classic_join(request));
        let is_downgraded =
            self.soft.live(&request.group).is_some_and(|live| live.state() == GroupState::Stable);
        if let Ok(joined) = &mut result
            && is_downgraded
            && request.can_skip_assignment
        {
            *joined = self.soft.with(self.hard, &request.group, self.now, &mut self.out, |turn| {
                turn.appoint_leader(&joined.member)
            });
        }
        self.add_reply(token, Reply::Join(result));
    }

    pub(in crate::group) fn sync_consumers(&mut self, token: Token, request: &SyncGroup) {
        let result = self.on_consumers(&request.group, |turn| turn.classic_sync(request));
        self.add_reply(token, Reply::Sync(result.unwrap_or(Err(SyncError::UnknownMemberId))));
    }

    pub(in crate::group) fn classic_heartbeat_to_consumers(
        &mut self,
        request: &Heartbeat,
    ) -> Result<(), HeartbeatError> {
        let result = self.on_consumers(&request.group, |turn| turn.classic_heartbeat(request));
        result.unwrap_or(Err(HeartbeatError::UnknownMemberId))
    }

    pub(in crate::group) fn leave_consumers(&mut self, token: Token, request: LeaveGroup) {
        let left = self.on_consumers(&request.group, |turn| turn.classic_leave(request.members));
        self.add_reply(token, Reply::Leave(Ok(left.unwrap_or_default())));
    }

    /// An empty consumer group or streams group has become a classic one, whose records begin at `before`. Kafka refuses to
    /// load a log in which they precede the tombstones.
    pub(in crate::group) fn replace_empty_group(&mut self, id: &GroupId, before: usize) {
        if let Some(group) =
            self.hard.group(id).filter(|group| !group.is_classic() && self.out.records.len() > before)
        {
            let classic = self.out.records.split_off(before);
            remove_group(self.soft, id, group, &mut self.out);
            self.out.records.extend(classic);
        }
    }
}

/// A consumer group of the log.
fn open<'a>(hard: &'a Hard, id: &'a GroupId) -> Option<TargetGroup<'a>> {
    let group = Cow::Borrowed(hard.group(id)?.consumer_group()?);
    Some(TargetGroup { id, group, records: Vec::new() })
}
