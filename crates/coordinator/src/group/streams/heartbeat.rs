//! StreamsGroupHeartbeat: joining with a topology, reporting tasks, receiving them, and leaving.

use super::command::StreamsHeartbeat;
use super::plan::{self, MISSING_INTERNAL_TOPICS, Plan, topology_topics};
use super::reconcile::{self, Reported, UNREVOKED};
use super::tasks::{self, task_ids};
use super::{Streams, assignor};
use crate::group::consumer::TopicFilter;
use crate::group::event::Reason;
use crate::group::hard::HardGroup;
use crate::group::ids::{Epoch, GroupId, MemberId, TopicName};
use crate::group::record::Record;
use crate::group::reply::Reply;
use crate::group::roster::{RosterRecord, Turn};
use crate::group::shard::Shard;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Span;
use cluster::controller::{Outcome, Refusal};
use wire::ErrorCode;
use wire::stored::streams_group as stored;
use wire::streams_group_heartbeat::{
    RequestTaskIds, Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse as Response, TaskIds,
};

/// Kafka's status codes.
const STALE_TOPOLOGY: i8 = 0;
const SHUTDOWN_APPLICATION: i8 = 4;
const ASSIGNMENT_DELAYED: i8 = 5;
/// How often members report their changelog offsets, and the lag at which they count as caught up: Kafka's defaults.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;
const ACCEPTABLE_RECOVERY_LAG: i32 = 10_000;
/// The pause between two attempts to create the internal topics, and to get the description of the topology.
const CREATION_PAUSE: Span = Span::from_secs(1);
const DESCRIPTION_PAUSE: Span = Span::from_secs(60);

impl Shard<'_> {
    pub(in crate::group) fn streams_heartbeat(&mut self, beat: &StreamsHeartbeat) -> Outcome<Response> {
        let (id, member) = (GroupId::from(&*beat.request.group_id), MemberId::from(&*beat.request.member_id));
        beat.topology.as_deref().map_or(Ok(()), plan::check)?;
        // An empty classic group becomes a streams group, and keeps its offsets.
        let known = self.hard.group(&id);
        let is_free = known.is_none_or(HardGroup::is_classic) && self.soft.live(&id).is_none();
        let before = self.out.records.len();
        let response =
            self.with_roster::<Streams, _>(&id, is_free && beat.request.member_epoch == 0, |turn| {
                if beat.request.member_epoch < 0 {
                    turn.leave(&member, &beat.request)
                } else {
                    turn.heartbeat(&member, beat)
                }
            })?;
        if known.is_some_and(|group| group.metadata.is_some()) {
            self.out.records.insert(before, Record::GroupMetadata { group: id, metadata: None });
        }
        Ok(Response { member_id: member.as_str().into(), ..response })
    }

    pub(in crate::group) fn internal_topics_refused(&mut self, id: &GroupId, message: String) {
        if let Some(live) = self.soft.rosters.streams.groups.get_mut(id) {
            live.extra.creation_error = Some(message);
        }
    }
}

impl Turn<'_, Streams> {
    fn leave(&mut self, id: &MemberId, request: &StreamsGroupHeartbeatRequest) -> Outcome<Response> {
        self.check_instance(id, request)?;
        self.check_known(id)?;
        if request.member_epoch == Epoch::AWAY.0 {
            // It keeps its tasks until its session ends.
            let present = self.group.assignment(id);
            let away = stored::StreamsGroupCurrentMemberAssignmentValue {
                member_epoch: Epoch::AWAY.0,
                active_tasks: present.active_tasks.clone(),
                standby_tasks: present.standby_tasks.clone(),
                ..Default::default()
            };
            self.write(RosterRecord::Assignment(id.clone(), Some(Arc::new(away))));
            self.live.members.set_task(id, None);
        } else {
            self.remove_members(core::slice::from_ref(id), Reason::Left { client: None });
        }
        if request.shutdown_application {
            self.live.extra.shutdown_by = Some(id.clone());
        }
        Ok(Response { member_epoch: request.member_epoch, status: Some(Vec::new()), ..Response::default() })
    }

    fn heartbeat(&mut self, id: &MemberId, beat: &StreamsHeartbeat) -> Outcome<Response> {
        let request = &*beat.request;
        let was_empty = self.group.members.is_empty();
        let is_replaced = self.replace_static(id, request)?;
        self.admit(id, Epoch(request.member_epoch))?;
        self.renew_topology(beat, was_empty)?;
        let reason = self.renew_member(id, beat).filter(|_| !is_replaced);
        if was_empty {
            self.live.extra.delayed_until =
                Some(self.now.mono + self.node.initial_rebalance_delay(self.overrides));
        }
        self.take_reports(id, request);
        let plan = self.renew_plan(reason);
        let is_delayed = self.live.extra.delayed_until.is_some_and(|until| until > self.now.mono);
        if !is_delayed && self.is_target_due() {
            let standbys = self.node.standby_replicas(self.overrides);
            self.write_targets(assignor::assign(&self.group, &self.live.extra, &plan.tasks, standbys));
            // The group should not wait for its first tasks once the topics exist.
            self.live.assigned_at.take_if(|_| plan.problem.is_some());
        }
        let mut response = self.reconcile(id, request);
        response.status = Some(self.statuses(id, &plan, beat, is_delayed));
        let is_waiting = !reconcile::is_done(&self.group.assignment(id), self.group.target_epoch().epoch);
        let is_creating = !plan.missing.is_empty() && self.live.extra.creation_error.is_none();
        response.heartbeat_interval_ms = self.heartbeat_interval(is_waiting || is_creating);
        self.add_endpoints(&plan, request.endpoint_information_epoch, &mut response);
        let extra = &mut self.live.extra;
        if beat.can_describe
            && extra.description.is_none()
            && extra.asks_at.is_none_or(|at| at <= self.now.mono)
        {
            (response.topology_description_required, extra.asks_at) =
                (true, Some(self.now.mono + DESCRIPTION_PAUSE));
        }
        Ok(response)
    }

    // --- who sends it ---

    /// The member with the request's `group.instance.id`.
    fn holder(&self, request: &StreamsGroupHeartbeatRequest) -> Option<MemberId> {
        let mut members = self.group.members.iter().filter(|_| request.instance_id.is_some());
        members.find(|(_, member)| member.instance_id == request.instance_id).map(|(id, _)| id.clone())
    }

    fn check_instance(&self, id: &MemberId, request: &StreamsGroupHeartbeatRequest) -> Outcome<()> {
        if self.holder(request).is_some_and(|holder| holder != *id) {
            return Err(Refusal::new(
                ErrorCode::FencedInstanceId,
                "Another member has the same group.instance.id.",
            ));
        }
        Ok(())
    }

    /// A static member that comes back under another id gets what it had. Returns true if its process is the same.
    fn replace_static(&mut self, id: &MemberId, request: &StreamsGroupHeartbeatRequest) -> Outcome<bool> {
        let Some(old) = self.holder(request).filter(|old| old != id && request.member_epoch == 0) else {
            return self.check_instance(id, request).map(|()| false);
        };
        let mut assignment = (*self.group.assignment(&old)).clone();
        if assignment.member_epoch != Epoch::AWAY.0 {
            let message =
                "Another member has the same group.instance.id. It has to leave, or its session has to end.";
            return Err(Refusal::new(ErrorCode::UnreleasedInstanceId, message));
        }
        let (member, target) = (self.group.members.get(&old).cloned(), self.group.targets.get(&old).cloned());
        let is_same =
            member.as_ref().is_some_and(|member| Some(&member.process_id) == request.process_id.as_ref());
        assignment.member_epoch = Epoch::JOINING.0;
        self.write_removal(&old);
        self.write(RosterRecord::Member(id.clone(), member));
        self.write(RosterRecord::Target(id.clone(), target));
        self.write(RosterRecord::Assignment(id.clone(), Some(Arc::new(assignment))));
        Ok(is_same)
    }

    /// Writes what is new about the member. Returns why the assignment has to change, if it has to.
    fn renew_member(&mut self, id: &MemberId, beat: &StreamsHeartbeat) -> Option<Reason> {
        let (request, known) = (&*beat.request, self.group.members.get(id).cloned());
        let mut new = known.as_deref().cloned().unwrap_or_else(|| stored::StreamsGroupMemberMetadataValue {
            instance_id: None,
            rack_id: None,
            ..Default::default()
        });
        (new.client_id, new.client_host) = (beat.client_id.as_str().into(), beat.client_host.as_str().into());
        new.instance_id = request.instance_id.as_ref().map(wire::Str::detached).or(new.instance_id);
        new.rack_id = request.rack_id.as_ref().map(wire::Str::detached).or(new.rack_id);
        new.process_id = request.process_id.as_ref().map_or(new.process_id, wire::Str::detached);
        new.topology_epoch = beat.topology.as_ref().map_or(new.topology_epoch, |topology| topology.epoch);
        if request.rebalance_timeout_ms != -1 {
            new.rebalance_timeout_ms = request.rebalance_timeout_ms;
        }
        if request.user_endpoint.is_some() || request.member_epoch == 0 {
            let endpoint = request.user_endpoint.as_ref();
            new.user_endpoint = endpoint.map(|it| stored::Endpoint {
                host: it.host.detached(),
                port: it.port,
                ..Default::default()
            });
        }
        if let Some(tags) = &request.client_tags {
            let tags = tags.iter().map(|it| stored::KeyValue {
                key: it.key.detached(),
                value: it.value.detached(),
                ..Default::default()
            });
            new.client_tags = tags.collect();
        }
        if known.as_deref() == Some(&new) {
            return None;
        }
        self.write(RosterRecord::Member(id.clone(), Some(Arc::new(new))));
        let member = id.clone();
        Some(if known.is_some() {
            Reason::Rejoined { member, client: None }
        } else {
            Reason::Joined { member, client: None }
        })
    }

    fn take_reports(&mut self, id: &MemberId, request: &StreamsGroupHeartbeatRequest) {
        let extra = &mut self.live.extra;
        for (at, offsets) in [&request.task_offsets, &request.task_end_offsets].into_iter().enumerate() {
            if let Some(offsets) = offsets {
                let mut offsets = offsets.clone();
                offsets.iter_mut().for_each(|it| it.subtopology_id = it.subtopology_id.detached());
                extra.offsets.entry(id.clone()).or_default()[at] = offsets;
            }
        }
        if request.shutdown_application {
            extra.shutdown_by = Some(id.clone());
        }
    }

    // --- the topology ---

    /// The topology changes only while the group is empty.
    fn renew_topology(&mut self, beat: &StreamsHeartbeat, was_empty: bool) -> Outcome<()> {
        let Some(new) = beat.topology.as_ref().filter(|new| self.group.topics.as_ref() != Some(new)) else {
            return Ok(());
        };
        match &self.group.topics {
            Some(old) if new.epoch < old.epoch && !was_empty => return Ok(()),
            Some(_) if !was_empty => {
                let message = "The group's members run another topology. Stop all of them before you start the new one.";
                return Err(Refusal::new(ErrorCode::InvalidRequest, message));
            }
            Some(_) | None => self.write(RosterRecord::Topics(Some(new.clone()))),
        }
        self.is_stale = true;
        Ok(())
    }

    /// The plan for the present metadata. Gives the group a new epoch if there is a reason, or the plan may be another.
    fn renew_plan(&mut self, reason: Option<Reason>) -> Arc<Plan> {
        if let Some(plan) = self.live.extra.plan.clone().filter(|_| !self.is_stale) {
            self.renew_epoch(reason, self.group.epoch().metadata_hash);
            return plan;
        }
        let topology = self.group.topics.clone().unwrap_or_default();
        let names: Vec<_> =
            topology_topics(&topology).into_iter().map(|name| TopicName::from(name.as_str())).collect();
        let hash = self.topics.hash(names.iter()) ^ self.node.standby_replicas(self.overrides).cast_signed();
        self.renew_epoch(reason, hash);
        self.is_stale = false;
        let (extra, members) = (&mut self.live.extra, &self.group.members);
        extra.offsets.retain(|id, _| members.contains_key(id));
        extra.endpoints = None;
        extra.plan.insert(Arc::new(Plan::new(&topology, self.image))).clone()
    }

    fn statuses(
        &mut self,
        id: &MemberId,
        plan: &Plan,
        beat: &StreamsHeartbeat,
        is_delayed: bool,
    ) -> Vec<Status> {
        let mut statuses: Vec<(i8, String)> = Vec::new();
        let own = self.group.members.get(id).map_or(0, |member| member.topology_epoch);
        if self.group.topics.as_ref().is_some_and(|topology| own < topology.epoch) {
            statuses.push((STALE_TOPOLOGY, "The group runs a newer topology than this member.".into()));
        }
        if is_delayed {
            statuses.push((
                ASSIGNMENT_DELAYED,
                "The group waits for more members before it assigns tasks.".into(),
            ));
        }
        match plan.problem.clone() {
            Some((MISSING_INTERNAL_TOPICS, text)) => {
                let why = self.create_topics(plan, &beat.may_create).map(|why| format!("; {why}"));
                statuses.push((MISSING_INTERNAL_TOPICS, text + &why.unwrap_or_default()));
            }
            problem => statuses.extend(problem),
        }
        if let Some(by) = &self.live.extra.shutdown_by {
            statuses.push((
                SHUTDOWN_APPLICATION,
                format!("The member {by} has asked the application to shut down."),
            ));
        }
        let status = |(status_code, text): (i8, String)| Status {
            status_code,
            status_detail: text.into(),
            ..Status::default()
        };
        statuses.into_iter().map(status).collect()
    }

    /// Asks the owner for the missing topics. Returns what stands in the way.
    fn create_topics(&mut self, plan: &Plan, may_create: &TopicFilter) -> Option<String> {
        if let Some(topic) = plan.missing.iter().find(|topic| !may_create.allows(&topic.name)) {
            let why = format!("the client lacks the permission Create on the topic {}", topic.name);
            return Some(self.live.extra.creation_error.insert(why).clone());
        }
        if self.live.extra.creates_at.is_none_or(|at| at <= self.now.mono) {
            self.live.extra.creates_at = Some(self.now.mono + CREATION_PAUSE);
            self.for_owner.push(Reply::InternalTopics(self.id.clone(), plan.missing.clone()));
        }
        self.live.extra.creation_error.clone()
    }

    // --- tasks ---

    /// Brings the member a step closer to its target. The response has its tasks unless it is known to have them.
    fn reconcile(&mut self, id: &MemberId, request: &StreamsGroupHeartbeatRequest) -> Response {
        let (before, reported) = (self.group.assignment(id), reported(request));
        if !reconcile::is_done(&before, self.group.target_epoch().epoch) {
            let after = reconcile::next(&self.group, id, reported.as_ref());
            let is_new = after != *before;
            if after.state != UNREVOKED {
                self.live.members.set_task(id, None);
            } else if is_new || !self.live.members.has_task(id) {
                let patience = self.group.members.get(id).map_or(0, |member| member.rebalance_timeout_ms);
                self.live.members.set_task(id, Some(self.now.mono + Span::from_wire_millis(patience.into())));
            }
            if is_new {
                self.write(RosterRecord::Assignment(id.clone(), Some(Arc::new(after))));
            }
        }
        let after = self.group.assignment(id);
        let differs = |[active, standby]: &Reported| {
            !tasks::load(&after.active_tasks, 0).keys().eq(active)
                || !tasks::load(&after.standby_tasks, 0).keys().eq(standby)
        };
        let is_sent = request.member_epoch == 0
            || request.member_epoch != before.member_epoch
            || (&before.active_tasks, &before.standby_tasks) != (&after.active_tasks, &after.standby_tasks)
            || reported.as_ref().is_some_and(differs);
        Response {
            member_epoch: after.member_epoch,
            acceptable_recovery_lag: ACCEPTABLE_RECOVERY_LAG.into(),
            task_offset_interval_ms: TASK_OFFSET_INTERVAL_MS,
            active_tasks: is_sent.then(|| task_ids!(after.active_tasks, TaskIds)),
            standby_tasks: is_sent.then(|| task_ids!(after.standby_tasks, TaskIds)),
            warmup_tasks: is_sent.then(Vec::new),
            ..Response::default()
        }
    }
}

fn reported(request: &StreamsGroupHeartbeatRequest) -> Option<Reported> {
    let each = |lists: &[&Option<Vec<RequestTaskIds>>]| {
        let ids = lists.iter().flat_map(|list| list.iter().flatten());
        ids.flat_map(|ids| ids.partitions.iter().map(|at| (ids.subtopology_id.clone(), *at))).collect()
    };
    request
        .active_tasks
        .is_some()
        .then(|| [each(&[&request.active_tasks]), each(&[&request.standby_tasks, &request.warmup_tasks])])
}
