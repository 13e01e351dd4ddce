//! Requests of members: the checks that come before the group is loaded.

use super::command::{Heartbeat, JoinGroup, LeaveGroup, SyncGroup};
use super::error::{HeartbeatError, JoinError, LeaveError, SyncError};
use super::reply::{JoinRefused, Left};
use crate::Token;
use crate::group::hard::HardGroup;
use crate::group::reply::Reply;
use crate::group::shard::Shard;

impl Shard<'_> {
    pub(in crate::group) fn join(&mut self, token: Token, request: JoinGroup) {
        match self.check_join(&request) {
            Ok(_) if self.has_consumers(&request.group) => self.join_consumers(token, &request),
            Ok(is_written) => {
                let id = request.group.clone();
                let before = self.out.records.len();
                self.soft.with(self.hard, &id, self.now, &mut self.out, |turn| {
                    turn.join(token, request, is_written)
                });
                self.replace_empty_group(&id, before);
            }
            Err(error) => {
                self.add_reply(token, Reply::Join(Err(JoinRefused { member: request.member, error })))
            }
        }
    }

    /// Checks a request. The result is true if the log has metadata of the group.
    fn check_join(&self, request: &JoinGroup) -> Result<bool, JoinError> {
        let config = self.soft.config();
        if request.group.as_str().is_empty() {
            return Err(JoinError::InvalidGroupId);
        }
        if request.session_timeout < config.session_timeout_min
            || request.session_timeout > config.session_timeout_max
        {
            return Err(JoinError::InvalidSessionTimeout);
        }
        let group = self.hard.group(&request.group);
        if group.is_none() && request.member.is_some() {
            return Err(JoinError::UnknownMemberId);
        }
        let has_streams = |group: &HardGroup| group.streams_group().is_some_and(|it| !it.members.is_empty());
        if group.is_some_and(|group| group.share_group().is_some() || has_streams(group)) {
            return Err(JoinError::InconsistentGroupProtocol);
        }
        Ok(group.is_some_and(|group| group.metadata.is_some()))
    }

    pub(in crate::group) fn sync(&mut self, token: Token, request: SyncGroup) {
        let id = request.group.clone();
        if id.as_str().is_empty() {
            self.add_reply(token, Reply::Sync(Err(SyncError::InvalidGroupId)));
        } else if self.has_consumers(&id) {
            self.sync_consumers(token, &request);
        } else if self.soft.live(&id).is_none() {
            self.add_reply(token, Reply::Sync(Err(SyncError::UnknownMemberId)));
        } else {
            self.soft.with(self.hard, &id, self.now, &mut self.out, |turn| turn.sync(token, request));
        }
    }

    pub(in crate::group) fn heartbeat(&mut self, request: &Heartbeat) -> Result<(), HeartbeatError> {
        if request.group.as_str().is_empty() {
            return Err(HeartbeatError::InvalidGroupId);
        }
        if self.has_consumers(&request.group) {
            return self.classic_heartbeat_to_consumers(request);
        }
        if self.soft.live(&request.group).is_none() {
            return Err(HeartbeatError::UnknownMemberId);
        }
        self.soft.with(self.hard, &request.group, self.now, &mut self.out, |turn| turn.heartbeat(request))
    }

    pub(in crate::group) fn leave(&mut self, token: Token, request: LeaveGroup) {
        if request.group.as_str().is_empty() {
            return self.add_reply(token, Reply::Leave(Err(LeaveError::InvalidGroupId)));
        }
        if self.has_consumers(&request.group) {
            return self.leave_consumers(token, request);
        }
        if self.soft.live(&request.group).is_some() {
            let members = request.members;
            return self
                .soft
                .with(self.hard, &request.group, self.now, &mut self.out, |turn| turn.leave(token, members));
        }
        let unknown = request.members.into_iter().map(|leaver| Left {
            member: leaver.member,
            instance: leaver.instance,
            error: Some(LeaveError::UnknownMemberId),
        });
        self.out.add_reply(token, Reply::Leave(Ok(unknown.collect())));
    }
}
