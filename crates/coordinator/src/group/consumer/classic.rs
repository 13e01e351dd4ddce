//! Members that use the classic protocol in a consumer group.
//!
//! The coordinator assigns their partitions, too. Their generation is their epoch. A heartbeat tells such a member to join again
//! if it has to give up partitions or gets other ones. JoinGroup is answered at once, and no member leads.

use super::command::{ConsumerHeartbeat, TopicFilter};
use super::error::{ConsumerHeartbeatError, ConsumerRefused};
use super::partitions::{PartitionMap, Partitions};
use super::record::{ClassicSettings, ConsumerMember, MemberAssignment, MemberState};
use super::turn::Turn;
use crate::group::classic::{
    Heartbeat, HeartbeatError, JoinError, JoinGroup, JoinRefused, Joined, LeaveError, Leaver, Left,
    MemberError, SyncError, SyncGroup, Synced, read_subscription, write_assignment,
};
use crate::group::event::Reason;
use crate::group::ids::{Epoch, Generation, InstanceId, MemberId, ProtocolType, TopicName, TopicPattern};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::hit;
use bytes::Bytes;
use cluster::config::Migration;

impl Turn<'_> {
    // --- JoinGroup ---

    pub(super) fn classic_join(&mut self, request: &JoinGroup) -> Result<Joined, JoinRefused> {
        let prefix = request.instance.as_ref().map_or(request.client_id.as_str(), InstanceId::as_str);
        let new = || MemberId::generate(prefix, request.random);
        let id = request.member.clone().unwrap_or_else(new);
        match self.try_join(&id, request) {
            Ok(epoch) => Ok(Joined {
                member: id,
                generation: Generation(epoch.0),
                protocol_type: Some(ProtocolType::from(ProtocolType::CONSUMER)),
                protocol: request.protocols.first().map(|offer| offer.name.clone()),
                leader: None,
                members: Vec::new(),
                skip_assignment: false,
            }),
            Err(JoinError::MemberIdRequired) => {
                Err(JoinRefused { member: Some(id), error: JoinError::MemberIdRequired })
            }
            Err(error) => Err(JoinRefused { member: request.member.clone(), error }),
        }
    }

    fn try_join(&mut self, id: &MemberId, request: &JoinGroup) -> Result<Epoch, JoinError> {
        if self.topics.image().is_none() {
            return Err(JoinError::NotCoordinator);
        }
        let supports = |offer: &_| self.group.classic_support(offer) == self.group.classic_members();
        let is_supported = request.protocol_type.is_consumer()
            && self.config.migration != Migration::Disabled
            && request.protocols.iter().any(|offer| supports(&offer.name));
        let metadata = request.protocols.first().map(|offer| offer.metadata.clone());
        let subscription = metadata.filter(|_| is_supported).and_then(read_subscription);
        let subscription = subscription.ok_or(JoinError::InconsistentGroupProtocol)?;
        if request.member.is_none() && request.instance.is_none() && request.is_id_required {
            return Err(JoinError::MemberIdRequired);
        }
        if request.member.is_some() {
            self.check_instance(id, request.instance.as_ref())?;
        }
        let heartbeat = ConsumerHeartbeat {
            group: request.group.clone(),
            member: id.clone(),
            epoch: Epoch::JOINING,
            instance: request.instance.clone(),
            rack: subscription.rack,
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            rebalance_timeout: Some(request.rebalance_timeout),
            topics: Some(subscription.topics.into_iter().collect()),
            pattern: Some(TopicPattern::from("")),
            assignor: None,
            owned: Some(self.with_ids(&subscription.owned)),
            visible: TopicFilter::ALL,
            classic: Some(ClassicSettings {
                session_timeout: request.session_timeout,
                protocols: request.protocols.clone(),
            }),
        };
        let beat = self.heartbeat(&heartbeat)?;
        hit!(classic_member_joined_consumers);
        // It has to ask for its assignment.
        self.live.members.set_task(id, Some(self.now.mono + request.rebalance_timeout));
        Ok(beat.epoch)
    }

    // --- SyncGroup, Heartbeat ---

    pub(super) fn classic_sync(&mut self, request: &SyncGroup) -> Result<Synced, SyncError> {
        let id = &request.member;
        let (member, assignment) = self.classic_member(id, request.instance.as_ref())?;
        if request.generation.0 != assignment.epoch.0 {
            return Err(SyncError::IllegalGeneration);
        }
        let protocol =
            member.classic.iter().flat_map(|classic| &classic.protocols).map(|offer| &offer.name).next();
        let has_other_type = request.protocol_type.as_ref().is_some_and(|sent| !sent.is_consumer());
        if has_other_type || (request.protocol.is_some() && request.protocol.as_ref() != protocol) {
            return Err(SyncError::InconsistentGroupProtocol);
        }
        let has_new_target = self.group.target_epoch().epoch > assignment.epoch;
        if has_new_target && assignment.state != MemberState::UnrevokedPartitions {
            self.ask_to_join(id, &member);
            return Err(SyncError::RebalanceInProgress);
        }
        self.renew_session(id);
        self.live.members.set_task(id, None);
        Ok(Synced {
            protocol_type: request.protocol_type.clone(),
            protocol: request.protocol.clone(),
            assignment: self.classic_assignment(&member, &assignment.assigned),
        })
    }

    pub(super) fn classic_heartbeat(&mut self, request: &Heartbeat) -> Result<(), HeartbeatError> {
        let id = &request.member;
        let (member, assignment) = self.classic_member(id, request.instance.as_ref())?;
        if request.generation.0 != assignment.epoch.0 {
            return Err(HeartbeatError::IllegalGeneration);
        }
        self.renew_session(id);
        if !self.has_to_join(id, &assignment) {
            return Ok(());
        }
        hit!(classic_member_has_to_join_consumers);
        self.ask_to_join(id, &member);
        Err(HeartbeatError::RebalanceInProgress)
    }

    /// True if there is a new assignment, if the member has to give up partitions, or if all that it waits for are free.
    fn has_to_join(&self, id: &MemberId, assignment: &MemberAssignment) -> bool {
        let is_missing = |topic, partition| !assignment.assigned.contains(topic, partition);
        let is_waiting = || {
            let mut target = self.group.target(id).into_iter().flat_map(|target| target.iter());
            target.any(|(topic, partition, ())| {
                is_missing(topic, partition) && self.group.owners(topic, partition) > 0
            })
        };
        assignment.epoch < self.group.target_epoch().epoch
            || match assignment.state {
                MemberState::Stable => false,
                MemberState::UnrevokedPartitions => true,
                MemberState::UnreleasedPartitions | MemberState::Unknown(_) => !is_waiting(),
            }
    }

    /// The member has its rebalance timeout to join again.
    fn ask_to_join(&mut self, id: &MemberId, member: &ConsumerMember) {
        if !self.live.members.has_task(id) {
            self.live.members.set_task(id, Some(self.now.mono + member.rebalance_timeout));
        }
    }

    // --- LeaveGroup ---

    /// Removes members of either protocol: an operator may remove static members by their names.
    pub(super) fn classic_leave(&mut self, leavers: Vec<Leaver>) -> Vec<Left> {
        let client = leavers.iter().find_map(|leaver| leaver.reason.clone());
        let mut gone = Vec::new();
        let left = leavers.into_iter().map(|leaver| {
            let found = self.find_leaver(&leaver);
            let error = found.as_ref().err().copied();
            gone.extend(found);
            Left { member: leaver.member, instance: leaver.instance, error }
        });
        let left = left.collect();
        gone.sort_unstable();
        gone.dedup();
        self.remove_members(&gone, Reason::Left { client });
        left
    }

    fn find_leaver(&self, leaver: &Leaver) -> Result<MemberId, LeaveError> {
        let holder = leaver.instance.as_ref().and_then(|name| self.group.of_instance(name));
        let id = leaver.member.as_ref().or(holder).ok_or(LeaveError::UnknownMemberId)?;
        self.check_instance(id, leaver.instance.as_ref())?;
        if self.group.member(id).is_none() {
            return Err(LeaveError::UnknownMemberId);
        }
        Ok(id.clone())
    }

    // --- members and their payloads ---

    fn check_instance(&self, id: &MemberId, instance: Option<&InstanceId>) -> Result<(), MemberError> {
        match instance.map(|name| self.group.of_instance(name)) {
            None => Ok(()),
            Some(Some(holder)) if holder == id => Ok(()),
            Some(Some(_)) => Err(MemberError::Fenced),
            Some(None) => Err(MemberError::Unknown),
        }
    }

    fn classic_member(
        &self,
        id: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<(Arc<ConsumerMember>, Arc<MemberAssignment>), MemberError> {
        self.check_instance(id, instance)?;
        let member = self.group.member(id).filter(|member| member.classic.is_some());
        Ok((member.ok_or(MemberError::Unknown)?.clone(), self.group.assignment(id)))
    }

    /// The payload that tells a member of the classic protocol which partitions it has.
    pub(super) fn classic_assignment(
        &self,
        member: &ConsumerMember,
        assigned: &PartitionMap<Epoch>,
    ) -> Bytes {
        let metadata =
            member.classic.iter().flat_map(|classic| &classic.protocols).map(|offer| &offer.metadata);
        let subscription = metadata.take(1).find_map(|metadata| read_subscription(metadata.clone()));
        let topics = assigned.topics().filter_map(|(id, partitions)| {
            let topic = self.topics.image()?.topic_by_id(id)?;
            Some((TopicName::from(&*topic.name), partitions.keys().copied().collect()))
        });
        write_assignment(subscription.unwrap_or_default().version, &topics.collect::<Vec<_>>())
    }

    fn with_ids(&self, partitions: &[(TopicName, base::PartitionIndex)]) -> Partitions {
        let image = self.topics.image();
        let known =
            partitions.iter().filter_map(|(name, index)| Some((image?.topic(name.as_str())?.id, *index, ())));
        known.collect()
    }
}

impl From<ConsumerRefused> for JoinError {
    fn from(refused: ConsumerRefused) -> Self {
        match refused.error {
            ConsumerHeartbeatError::GroupIdNotFound
            | ConsumerHeartbeatError::UnknownMemberId
            | ConsumerHeartbeatError::FencedMemberEpoch => Self::UnknownMemberId,
            ConsumerHeartbeatError::FencedInstanceId | ConsumerHeartbeatError::UnreleasedInstanceId => {
                Self::FencedInstanceId
            }
            ConsumerHeartbeatError::GroupMaxSizeReached => Self::GroupMaxSizeReached,
            ConsumerHeartbeatError::CoordinatorLoadInProgress => Self::NotCoordinator,
            ConsumerHeartbeatError::UnsupportedAssignor
            | ConsumerHeartbeatError::InvalidRegularExpression
            | ConsumerHeartbeatError::UnknownServerError => Self::UnknownServerError,
        }
    }
}
