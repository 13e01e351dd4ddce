//! Membership by the consumer protocol (KIP-848): heartbeats carry the subscription and the owned partitions to the
//! coordinator, and the assignment back.
//!
//! Every heartbeat has all fields, so a lost response needs no special handling. The member revokes before it adds, and
//! acknowledges each change at once.

use super::{GroupMetadata, GroupSettings, Membership, News, TopicPartition};
use crate::core::CallId;
use crate::core::cluster::{Cluster, Completion, Target, millis};
use crate::core::coordinator::Coordinator;
use crate::core::error::code_of;
use base::{Instant, Now, Rng, Span, Uuid};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use wire::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestTopicPartitions,
};
use wire::{ErrorCode, Str};

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const LEAVE_STATIC_EPOCH: i32 = -2;
/// How long a member tries to leave.
const LEAVE_TIMEOUT: Span = Span::from_secs(5);

/// A partition as assignments name it.
type Assigned = (Uuid, i32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Out,
    /// Joining, or a member.
    In,
    /// Leaves after the heartbeat in flight and the last commit.
    Leave,
    Leaving,
}

pub(super) struct Member {
    settings: GroupSettings,
    assignor: Option<Str>,
    coordinator: Coordinator,
    id: Str,
    epoch: i32,
    phase: Phase,
    topics: Vec<Str>,
    /// The latest assignment.
    target: BTreeSet<Assigned>,
    owned: BTreeMap<Assigned, TopicPartition>,
    /// What the consumer has been told to revoke.
    revoking: BTreeSet<Assigned>,
    heartbeat: Option<CallId>,
    heartbeat_at: Instant,
    /// The subscription or the owned partitions have changed since the last heartbeat was sent.
    has_changed: bool,
    /// No heartbeat is sent meanwhile, because it may give up the partitions of a commit that has to be retried.
    is_committing: bool,
    /// When a member that leaves stops trying, and lets its session expire.
    leave_by: Instant,
    news: VecDeque<News>,
}

impl Member {
    pub(super) fn new(settings: GroupSettings, assignor: Option<String>, seed: u64) -> Self {
        Self {
            assignor: assignor.as_ref().map(Str::from),
            coordinator: Coordinator::of_group(&settings.id),
            id: Str::from(&Rng::new(seed).fork(2).uuid().to_string()),
            epoch: JOIN_EPOCH,
            phase: Phase::Out,
            topics: Vec::new(),
            target: BTreeSet::new(),
            owned: BTreeMap::new(),
            revoking: BTreeSet::new(),
            heartbeat: None,
            heartbeat_at: Instant::ZERO,
            has_changed: false,
            is_committing: false,
            leave_by: Instant::ZERO,
            news: VecDeque::new(),
            settings,
        }
    }

    /// Moves the owned partitions towards the assignment.
    fn reconcile(&mut self, cluster: &mut Cluster) {
        if !self.revoking.is_empty() {
            return;
        }
        self.revoking = self.owned.keys().filter(|one| !self.target.contains(one)).copied().collect();
        if !self.revoking.is_empty() {
            let revoked = self.revoking.iter().map(|one| self.owned[one].clone());
            return self.news.push_back(News::Revoke(revoked.collect()));
        }
        let mut added = Vec::new();
        for &(topic_id, partition) in &self.target {
            if self.owned.contains_key(&(topic_id, partition)) {
                continue;
            }
            match cluster.metadata().name(topic_id).cloned() {
                Some(topic) => added.push(((topic_id, partition), TopicPartition { topic, partition })),
                None => cluster.request_refresh(),
            }
        }
        if !added.is_empty() {
            self.news.push_back(News::Assign(added.iter().map(|(_, named)| named.clone()).collect()));
            self.owned.extend(added);
            self.has_changed = true;
        }
    }

    fn heartbeat_due(&self) -> Option<Instant> {
        let at = match self.phase {
            _ if self.heartbeat.is_some() || self.is_committing => return None,
            Phase::Out | Phase::Leaving => return None,
            Phase::Leave => return Some(Instant::ZERO),
            Phase::In if self.has_changed => Instant::ZERO,
            Phase::In => self.heartbeat_at,
        };
        Some(at.max(self.coordinator.not_before()))
    }

    fn send_heartbeat(&mut self, now: Now, cluster: &mut Cluster, coordinator: i32) {
        let GroupMetadata { group, instance_id, .. } =
            GroupMetadata::of_member(&self.settings, &self.id, self.epoch);
        let mut request = ConsumerGroupHeartbeatRequest {
            group_id: group,
            member_id: self.id.clone(),
            member_epoch: if instance_id.is_some() { LEAVE_STATIC_EPOCH } else { LEAVE_EPOCH },
            instance_id,
            ..Default::default()
        };
        if self.phase == Phase::Leave {
            (self.phase, self.epoch) = (Phase::Leaving, JOIN_EPOCH);
        } else {
            request.member_epoch = self.epoch;
            request.rebalance_timeout_ms = millis(self.settings.rebalance_timeout);
            request.subscribed_topic_names = Some(self.topics.clone());
            request.server_assignor.clone_from(&self.assignor);
            request.topic_partitions = Some(self.owned_by_topic());
        }
        self.has_changed = false;
        let timeout = cluster.settings().request_timeout;
        self.heartbeat = Some(cluster.call(now, Target::Coordinator(coordinator), 1..=1, request, timeout));
    }

    fn owned_by_topic(&self) -> Vec<RequestTopicPartitions> {
        let owned: Vec<Assigned> = self.owned.keys().copied().collect();
        let topic = |some: &[Assigned]| RequestTopicPartitions {
            topic_id: some[0].0,
            partitions: some.iter().map(|(_, partition)| *partition).collect(),
            ..Default::default()
        };
        owned.chunk_by(|a, b| a.0 == b.0).map(topic).collect()
    }

    fn settle_heartbeat(&mut self, now: Now, response: &ConsumerGroupHeartbeatResponse) {
        self.coordinator.succeeded();
        self.epoch = response.member_epoch;
        self.heartbeat_at =
            now.mono + Span::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
        if let Some(assignment) = &response.assignment {
            let topics = assignment.topic_partitions.iter();
            self.target = topics
                .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)))
                .collect();
        }
    }

    /// Gives up the membership with all partitions, which others may be reading already.
    fn lose(&mut self) {
        if !self.owned.is_empty() {
            self.news.push_back(News::Lost(std::mem::take(&mut self.owned).into_values().collect()));
        }
        self.target.clear();
        self.revoking.clear();
        self.epoch = JOIN_EPOCH;
        self.heartbeat = None;
    }
}

impl Membership for Member {
    fn settings(&self) -> &GroupSettings {
        &self.settings
    }

    /// A heartbeat in flight may change the member epoch, and a commit with the old one would be rejected.
    fn coordinator(&self) -> Option<i32> {
        self.coordinator.id().filter(|_| self.heartbeat.is_none())
    }

    fn metadata(&self) -> GroupMetadata {
        if self.phase == Phase::Out {
            GroupMetadata::new(&self.settings.id)
        } else {
            GroupMetadata::of_member(&self.settings, &self.id, self.epoch)
        }
    }

    fn poll_news(&mut self) -> Option<News> {
        self.news.pop_front()
    }

    fn is_out(&self) -> bool {
        self.phase == Phase::Out
    }

    fn subscribe(&mut self, _: Now, topics: &[Str]) {
        self.topics = topics.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
        if self.phase == Phase::Leaving {
            self.lose();
        }
        (self.phase, self.has_changed) = (Phase::In, true);
    }

    fn let_go(&mut self, _: Now, _: &[TopicPartition]) {
        let revoked = std::mem::take(&mut self.revoking);
        self.owned.retain(|one, _| !revoked.contains(one));
        self.has_changed = true;
    }

    fn leave(&mut self, now: Now, cluster: &mut Cluster) {
        self.owned.clear();
        self.target.clear();
        self.revoking.clear();
        if self.phase == Phase::In {
            (self.phase, self.leave_by) =
                (Phase::Leave, now.mono + LEAVE_TIMEOUT.min(cluster.settings().request_timeout));
        }
    }

    fn advance(&mut self, now: Now, cluster: &mut Cluster, needed: bool) {
        if self.phase == Phase::In {
            self.reconcile(cluster);
        }
        if self.phase == Phase::Leave && now.mono >= self.leave_by {
            self.lose();
            self.phase = Phase::Out;
        }
        match self.coordinator.id() {
            Some(id) if self.heartbeat_due().is_some_and(|at| at <= now.mono) => {
                self.send_heartbeat(now, cluster, id)
            }
            Some(_) => {}
            None if needed || !self.is_out() => self.coordinator.find(now, cluster),
            None => {}
        }
    }

    fn wake_at(&self, needed: bool) -> Option<Instant> {
        let next = match self.coordinator.id() {
            Some(_) => self.heartbeat_due(),
            None => self.coordinator.find_at().filter(|_| needed || !self.is_out()),
        };
        next.into_iter().chain((self.phase == Phase::Leave).then_some(self.leave_by)).min()
    }

    fn note_commit(&mut self, is_in_flight: bool) {
        self.is_committing = is_in_flight;
    }

    fn retries_commit(&self, code: ErrorCode) -> bool {
        let passing = [
            ErrorCode::NotCoordinator,
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::NetworkException,
            ErrorCode::RequestTimedOut,
        ];
        matches!(self.phase, Phase::In | Phase::Leave) && passing.contains(&code)
    }

    fn settle(&mut self, now: Now, done: &Completion, cluster: &mut Cluster) {
        if let Some(code) = self.coordinator.settle(now, done, cluster) {
            if !code.is_retriable() {
                self.settle_refusal(now, code, cluster);
            }
            return;
        }
        if self.heartbeat.take_if(|call| *call == done.call).is_none() {
            return;
        }
        match done.decode::<ConsumerGroupHeartbeatRequest>() {
            Err(error) if self.phase == Phase::Leaving && error.is_retriable() => {
                self.phase = Phase::Leave;
                self.coordinator.failed(now, error.retry_code(), cluster);
            }
            _ if self.phase == Phase::Leaving => self.phase = Phase::Out,
            Ok(response) if response.error_code == 0 => self.settle_heartbeat(now, &response),
            Ok(response) => self.settle_refusal(now, code_of(response.error_code), cluster),
            Err(error) => self.settle_refusal(now, error.retry_code(), cluster),
        }
    }

    fn settle_refusal(&mut self, now: Now, code: ErrorCode, cluster: &mut Cluster) {
        if code == ErrorCode::None {
            return;
        }
        self.has_changed = true;
        if [ErrorCode::UnknownMemberId, ErrorCode::FencedMemberEpoch].contains(&code) {
            self.lose();
        } else if code.is_retriable() {
            self.coordinator.failed(now, code, cluster);
        } else if code != ErrorCode::StaleMemberEpoch {
            self.lose();
            self.phase = Phase::Out;
            self.news.push_back(News::Refused(code));
        }
    }
}
