//! Simulated participants of the group protocol: members that share partitions and commit what they have read,
//! committers that need no group, and auditors that read at the end what was promised.

mod calls;

use super::frames::{body, encode, version};
use crate::clients::route::Route;
use crate::history::promises::{KnownOffset, NONE, Promises};
use base::{Rng, hit};
use bytes::Bytes;
use calls::Call;
use std::collections::BTreeMap;
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::delete_groups::DeleteGroupsRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::heartbeat::HeartbeatRequest;
use wire::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use wire::leave_group::{LeaveGroupRequest, MemberIdentity};
use wire::list_groups::ListGroupsRequest;
use wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use wire::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    OffsetFetchResponse,
};
use wire::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use wire::{ErrorCode, Reader, Str};

/// The topic whose offsets are committed. No client writes to it.
const TOPIC: &str = "held";
const PARTITIONS: i32 = 4;

/// A participant and its state.
#[derive(Clone, Debug)]
pub(crate) struct Participant {
    group: String,
    kind: Kind,
    /// The request under way.
    sent: SentRequest,
    /// The coordinator from the latest response: the node's id, host and port.
    coordinator: Option<(i32, Str, i32)>,
    /// The last node was not the coordinator.
    is_lost: bool,
    /// In a cluster more may go wrong.
    pub(crate) is_in_cluster: bool,
    /// The number of replicas of the topic whose offsets are committed.
    pub(crate) replicas: i16,
}

#[derive(Clone, Debug)]
enum Kind {
    Member(Member),
    Committer { is_ready: bool, next: i64 },
    Auditor { is_done: bool },
}

#[derive(Clone, Debug)]
struct Member {
    /// For static members, which keep it for the run.
    instance: Option<Str>,
    slowness: i32,
    member_id: Str,
    generation: i32,
    /// The leader of this generation, which computes the assignment.
    leader: Str,
    phase: Phase,
}

#[derive(Clone, Debug)]
enum Phase {
    /// The coordinator is to be found; that makes the offsets topic, too.
    Lost,
    /// The topic is to be created.
    Bare,
    Joining,
    /// In a generation, without an assignment; the leader knows the members.
    Syncing {
        members: Vec<Str>,
    },
    /// Has partitions; the next offset of each once it was read.
    Stable {
        owned: Vec<i32>,
        next: BTreeMap<i32, i64>,
    },
}

#[derive(Clone, Debug)]
enum SentRequest {
    None,
    Coordinator,
    Topic,
    Join,
    Sync,
    Heartbeat,
    Leave,
    Commit { offsets: Vec<(i32, i64)> },
    Fetch(SentFetch),
    List { must_exist: bool },
    Delete,
}

#[derive(Clone, Debug)]
struct SentFetch {
    known: Vec<(i32, KnownOffset)>,
    /// It has reached a coordinator that was replaced and does not have that metadata yet. The offsets in the response
    /// may be outdated ("Consumer groups" in `docs/reference/semantics.md`).
    is_at_replaced_coordinator: bool,
}

/// A request on its way: its version and its frame.
type Frame = (i16, Bytes);

impl Participant {
    /// A member that sends heartbeats within `slowness` times the usual interval.
    pub(crate) fn member(group: &str, instance: Option<String>, slowness: u32) -> Self {
        let instance = instance.map(|name| name.as_str().into());
        let slowness = i32::try_from(slowness).unwrap_or(1);
        let member = Member {
            instance,
            slowness,
            member_id: Str::EMPTY,
            generation: -1,
            leader: Str::EMPTY,
            phase: Phase::Lost,
        };
        Self::new(group, Kind::Member(member))
    }

    pub(crate) fn committer(group: &str) -> Self {
        Self::new(group, Kind::Committer { is_ready: false, next: 0 })
    }

    pub(crate) fn auditor(group: &str) -> Self {
        Self::new(group, Kind::Auditor { is_done: false })
    }

    fn new(group: &str, kind: Kind) -> Self {
        let group = group.to_owned();
        let (is_lost, is_in_cluster, replicas) = (false, false, 1);
        Self { group, kind, sent: SentRequest::None, coordinator: None, is_lost, is_in_cluster, replicas }
    }

    /// Tells where to go, if it has learned that.
    pub(crate) fn find_way(&mut self, route: &mut Route) -> Result<(), String> {
        if std::mem::take(&mut self.is_lost) {
            route.lose();
        }
        match self.coordinator.take() {
            Some((id, host, port)) if route.is_in_cluster() => route.found(id, &host, port),
            Some(_) | None => Ok(()),
        }
    }

    /// True once an auditor has its response.
    pub(crate) const fn is_done(&self) -> bool {
        matches!(self.kind, Kind::Auditor { is_done: true })
    }

    pub(crate) fn group(&self) -> &str {
        &self.group
    }

    /// The request under way has reached a coordinator that was replaced and does not have that metadata yet.
    pub(crate) const fn reached_replaced_coordinator(&mut self) {
        if let SentRequest::Fetch(fetch) = &mut self.sent {
            fetch.is_at_replaced_coordinator = true;
        }
    }

    /// The connection is closed, and the response is lost.
    pub(crate) fn disconnected(&mut self, promises: &mut Promises) {
        if matches!(core::mem::replace(&mut self.sent, SentRequest::None), SentRequest::Delete) {
            promises.deleted(&self.group, false);
        }
    }

    // --- requests ---

    pub(crate) fn next_request(
        &mut self,
        rng: &mut Rng,
        promises: &mut Promises,
        correlation: i32,
        is_lost: bool,
    ) -> Frame {
        let call = Call { group: self.group.clone(), correlation, replicas: self.replicas };
        if is_lost {
            let (frame, sent) = call.find(rng);
            self.sent = sent;
            return frame;
        }
        let ((version, frame), sent) = match &mut self.kind {
            Kind::Auditor { .. } => call.fetch(rng, promises, &(0..PARTITIONS).collect::<Vec<_>>()),
            Kind::Committer { is_ready: false, .. } => call.prepare(rng),
            Kind::Committer { is_ready: true, next } => match rng.below(20) {
                0 => call.delete(rng),
                1..=2 => call.list(rng, promises),
                3..=6 => call.fetch(rng, promises, &[0, 1]),
                _ => {
                    *next += 1;
                    let offsets = vec![(0, *next), (1, *next)];
                    call.commit(rng, promises, offsets, None)
                }
            },
            Kind::Member(member) => member.next_request(&call, rng, promises),
        };
        self.sent = sent;
        (version, frame)
    }

    // --- hearing ---

    pub(crate) fn handle_response(
        &mut self,
        reader: &mut Reader,
        (correlation, version): (i32, i16),
        promises: &mut Promises,
    ) -> Result<(), String> {
        let is_stable = matches!(&self.kind, Kind::Member(Member { phase: Phase::Stable { .. }, .. }));
        let is_in_cluster = self.is_in_cluster;
        let reply = Received { group: self.group.clone(), correlation, version, is_stable, is_in_cluster };
        let verdict = match core::mem::replace(&mut self.sent, SentRequest::None) {
            SentRequest::None => return Err(format!("group {}: an answer to nothing", self.group)),
            SentRequest::Coordinator => {
                let found = body::<FindCoordinatorRequest>(reader, correlation, version)?;
                let code = found.coordinators.first().map_or(found.error_code, |first| first.error_code);
                if code == 0 {
                    let found = match found.coordinators.into_iter().next() {
                        Some(first) => (first.node_id, first.host, first.port),
                        None => (found.node_id, found.host, found.port),
                    };
                    self.coordinator = Some(found);
                }
                reply.verdict(code)?
            }
            SentRequest::Topic => {
                let created = body::<CreateTopicsRequest>(reader, correlation, version)?;
                self.topic_created(created.topics[0].error_code)?
            }
            SentRequest::Join => {
                return self.joined(&reply, body::<JoinGroupRequest>(reader, correlation, version)?);
            }
            SentRequest::Sync => {
                let synced = body::<SyncGroupRequest>(reader, correlation, version)?;
                if synced.error_code == 0 {
                    return self.assigned(&synced.assignment, promises);
                }
                reply.verdict(synced.error_code)?
            }
            SentRequest::Heartbeat => {
                let alive = body::<HeartbeatRequest>(reader, correlation, version)?;
                reply.verdict(alive.error_code)?
            }
            SentRequest::Leave => {
                let left = body::<LeaveGroupRequest>(reader, correlation, version)?;
                let code = left.members.first().map_or(left.error_code, |member| member.error_code);
                let verdict = reply.verdict(code)?;
                if verdict == Verdict::Good { Verdict::Stranger } else { verdict }
            }
            SentRequest::Commit { offsets } => {
                let committed = body::<OffsetCommitRequest>(reader, correlation, version)?;
                reply.committed(&committed, &offsets, promises)?
            }
            SentRequest::Fetch(sent) => {
                let fetched = body::<OffsetFetchRequest>(reader, correlation, version)?;
                self.fetched(&reply, &fetched, &sent, promises)?
            }
            SentRequest::List { must_exist } => {
                let listed = body::<ListGroupsRequest>(reader, correlation, version)?;
                let is_there = listed.groups.iter().any(|group| *group.group_id == *self.group);
                if listed.error_code == 0 && must_exist && !is_there && !self.is_in_cluster {
                    return Err(format!("group {} has offsets and is not listed", self.group));
                }
                reply.verdict(listed.error_code)?
            }
            SentRequest::Delete => {
                let deleted = body::<DeleteGroupsRequest>(reader, correlation, version)?;
                let code = deleted.results[0].error_code;
                // Only a group that is known to exist must be found.
                let is_gone = code == ErrorCode::GroupIdNotFound.code() && !promises.must_exist(&self.group);
                // A coordinator that was lost meanwhile may have written the deletion.
                promises.deleted(&self.group, code == 0 || is_gone);
                if is_gone { Verdict::Good } else { reply.verdict(code)? }
            }
        };
        self.follow(verdict)
    }

    fn topic_created(&mut self, code: i16) -> Result<Verdict, String> {
        if code != 0 && code != ErrorCode::TopicAlreadyExists.code() {
            return Ok(Verdict::Lost);
        }
        match &mut self.kind {
            Kind::Committer { is_ready, .. } => *is_ready = true,
            Kind::Member(member) => member.phase = Phase::Joining,
            Kind::Auditor { .. } => return Err("an auditor creates nothing".into()),
        }
        Ok(Verdict::Good)
    }

    fn joined(&mut self, reply: &Received, joined: JoinGroupResponse) -> Result<(), String> {
        let code = joined.error_code;
        let verdict =
            if code == ErrorCode::MemberIdRequired.code() { Verdict::Good } else { reply.verdict(code)? };
        let Kind::Member(member) = &mut self.kind else { return Ok(()) };
        if verdict == Verdict::Good {
            member.member_id = joined.member_id;
        }
        if code == 0 {
            member.generation = joined.generation_id;
            member.leader = joined.leader.clone();
            let is_leader = joined.leader == member.member_id && !joined.skip_assignment;
            let members = if is_leader { joined.members } else { Vec::new() };
            let members = members.into_iter().map(|member| member.member_id).collect();
            member.phase = Phase::Syncing { members };
        }
        self.follow(verdict)
    }

    fn assigned(&mut self, assignment: &Bytes, promises: &mut Promises) -> Result<(), String> {
        let Kind::Member(member) = &mut self.kind else { return Ok(()) };
        let owned: Vec<i32> = assignment.iter().map(|byte| i32::from(*byte)).collect();
        let who = member.instance.as_ref().unwrap_or(&member.member_id);
        promises.owns(&self.group, (member.generation, &member.leader), &owned, who)?;
        member.phase = Phase::Stable { owned, next: BTreeMap::new() };
        Ok(())
    }

    fn fetched(
        &mut self,
        reply: &Received,
        fetched: &OffsetFetchResponse,
        sent: &SentFetch,
        promises: &mut Promises,
    ) -> Result<Verdict, String> {
        let code = fetched.groups.first().map_or(fetched.error_code, |group| group.error_code);
        let old = fetched.topics.iter().flat_map(|topic| &topic.partitions);
        let new = fetched.groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
        let old = old.map(|part| (part.partition_index, part.committed_offset, part.error_code));
        let new = new.map(|part| (part.partition_index, part.committed_offset, part.error_code));
        let all: Vec<_> = old.chain(new).collect();
        let code = all.iter().map(|(_, _, code)| *code).find(|code| *code != 0).unwrap_or(code);
        let verdict = reply.verdict(code)?;
        if verdict != Verdict::Good {
            return Ok(verdict);
        }
        for (partition, known) in &sent.known {
            let found = all.iter().find(|(index, _, _)| index == partition);
            let mut offset = found.ok_or("an offset was asked for and is not in the answer")?.1;
            if sent.is_at_replaced_coordinator {
                hit!(offset_from_replaced_coordinator);
                promises.check_sent((&self.group, *partition), offset)?;
                // The checks require that members never commit a lower offset.
                offset = known.at_least(offset);
            } else {
                promises.saw((&self.group, *partition), *known, offset)?;
            }
            match &mut self.kind {
                Kind::Member(Member { phase: Phase::Stable { next, .. }, .. }) => {
                    next.insert(*partition, offset.max(NONE) + 1);
                }
                Kind::Member(_) | Kind::Committer { .. } => {}
                Kind::Auditor { is_done } => *is_done = !sent.is_at_replaced_coordinator,
            }
        }
        Ok(Verdict::Good)
    }

    /// Acts on an error code.
    fn follow(&mut self, verdict: Verdict) -> Result<(), String> {
        self.is_lost = verdict == Verdict::Lost;
        let Kind::Member(member) = &mut self.kind else {
            let is_expected = matches!(verdict, Verdict::Good | Verdict::Lost);
            return if is_expected { Ok(()) } else { Err(format!("{}: {verdict:?}", self.group)) };
        };
        match verdict {
            Verdict::Good => {
                if matches!(member.phase, Phase::Lost) {
                    member.phase = Phase::Bare;
                }
            }
            Verdict::Again => member.phase = Phase::Joining,
            Verdict::Stranger => {
                member.member_id = Str::EMPTY;
                member.phase = Phase::Joining;
            }
            Verdict::Lost => {}
        }
        Ok(())
    }
}

impl Member {
    fn next_request(&mut self, call: &Call, rng: &mut Rng, promises: &mut Promises) -> (Frame, SentRequest) {
        match &mut self.phase {
            Phase::Lost => call.find(rng),
            Phase::Bare => call.prepare(rng),
            Phase::Joining => call.join(rng, self),
            Phase::Syncing { .. } => call.sync(rng, self),
            Phase::Stable { owned, next } => {
                let unread: Vec<i32> =
                    owned.iter().filter(|part| !next.contains_key(*part)).copied().collect();
                if !unread.is_empty() {
                    return call.fetch(rng, promises, &unread);
                }
                match rng.below(40) {
                    0 => call.leave(rng, self),
                    1 => {
                        // The process restarts. A static member keeps its instance id, any other gets a new member id.
                        self.member_id = Str::EMPTY;
                        self.phase = Phase::Joining;
                        call.join(rng, self)
                    }
                    // A slow client does not commit for longer than offsets are retained without members.
                    2..=20 if !next.is_empty() && (self.slowness < 100 || rng.chance(1, 10)) => {
                        let offsets: Vec<_> = next.iter().map(|(part, at)| (*part, *at)).collect();
                        next.values_mut().for_each(|at| *at += 1);
                        call.commit(rng, promises, offsets, Some(self))
                    }
                    _ => call.heartbeat(rng, self),
                }
            }
        }
    }
}

/// How a member reacts to a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Good,
    /// Join again.
    Again,
    /// The coordinator does not know the member.
    Stranger,
    /// The coordinator is not here, or not ready.
    Lost,
}

struct Received {
    group: String,
    correlation: i32,
    version: i16,
    /// The member had its assignment when it sent the request.
    is_stable: bool,
    is_in_cluster: bool,
}

impl Received {
    fn verdict(&self, code: i16) -> Result<Verdict, String> {
        let code = ErrorCode::from_code(code);
        if code == ErrorCode::None {
            return Ok(Verdict::Good);
        }
        if matches!(code, ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration) {
            return Ok(Verdict::Again);
        }
        if matches!(code, ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound) {
            return Ok(Verdict::Stranger);
        }
        if matches!(
            code,
            ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
        ) {
            return Ok(Verdict::Lost);
        }
        // The new controller may not be elected yet, or the broker may not have applied the creation of the topic.
        if self.is_in_cluster
            && matches!(
                code,
                ErrorCode::NotController
                    | ErrorCode::RequestTimedOut
                    | ErrorCode::InvalidReplicationFactor
                    | ErrorCode::UnknownTopicOrPartition
                    | ErrorCode::NotLeaderOrFollower
            )
        {
            return Ok(Verdict::Lost);
        }
        // A crash undoes a rebalance, including the new id of a static member. An id that already had an assignment
        // stays valid: it is never reused.
        if code == ErrorCode::FencedInstanceId && !self.is_stable {
            return Ok(Verdict::Stranger);
        }
        Err(format!(
            "group {}: request {} (v{}) refused with {code}",
            self.group, self.correlation, self.version
        ))
    }

    fn committed(
        &self,
        response: &OffsetCommitResponse,
        offsets: &[(i32, i64)],
        promises: &mut Promises,
    ) -> Result<Verdict, String> {
        let parts = || response.topics.iter().flat_map(|topic| &topic.partitions);
        if parts().count() != offsets.len() {
            return Err(format!(
                "group {}: {} partitions committed, {response:?}",
                self.group,
                offsets.len()
            ));
        }
        let mut worst = Verdict::Good;
        for part in parts() {
            let offset = offsets.iter().find(|(index, _)| *index == part.partition_index);
            let verdict = self.verdict(part.error_code)?;
            match (verdict, offset) {
                (Verdict::Good, Some((index, offset))) => promises.acked(&self.group, *index, *offset),
                (other, _) => worst = other,
            }
        }
        Ok(worst)
    }
}

impl Member {
    /// The lowest version with the fields that this member needs.
    const fn least(&self, dynamic: i16, of_static: i16) -> i16 {
        if self.instance.is_some() { of_static } else { dynamic }
    }
}
