//! The context in which a command is applied to one group.

use super::error::{JoinError, SyncError};
use super::live::{LiveGroup, Waiting};
use super::reply::JoinRefused;
use crate::Token;
use crate::group::config::GroupConfig;
use crate::group::event::Event;
use crate::group::ids::{GroupId, MemberId};
use crate::group::outcome::Outcome;
use crate::group::record::{GroupMetadata, Record};
use crate::group::reply::Reply;
use alloc::vec::Vec;
use base::Now;

/// The context of one command. The steps of the protocol are its methods; there is one file per API.
pub(in crate::group) struct Turn<'a> {
    pub(in crate::group) id: &'a GroupId,
    pub(in crate::group) live: &'a mut LiveGroup,
    pub(in crate::group) config: &'a GroupConfig,
    pub(in crate::group) now: Now,
    pub(in crate::group) out: &'a mut Outcome,
    pub(in crate::group) events: &'a mut Vec<Event>,
}

impl Turn<'_> {
    pub(super) fn refuse_join(&mut self, token: Token, member: Option<MemberId>, error: JoinError) {
        self.out.add_reply(token, Reply::Join(Err(JoinRefused { member, error })));
    }

    pub(super) fn refuse_sync(&mut self, token: Token, error: SyncError) {
        self.out.add_reply(token, Reply::Sync(Err(error)));
    }

    /// Refuses the request that waited under `member`.
    pub(super) fn dismiss(
        &mut self,
        waited: Waiting,
        member: Option<MemberId>,
        join: JoinError,
        sync: SyncError,
    ) {
        match waited {
            Waiting::Nothing => {}
            Waiting::Join { token, .. } => self.refuse_join(token, member, join),
            Waiting::Sync { token } => self.refuse_sync(token, sync),
        }
    }

    /// Removes a member from the group, and refuses its request if one waits.
    pub(super) fn remove_member(&mut self, id: &MemberId) {
        if let Some(member) = self.live.roster.remove(id) {
            self.dismiss(member.waiting(), None, JoinError::UnknownMemberId, SyncError::UnknownMemberId);
        }
    }

    /// Removes a member that did not send a request in time.
    pub(super) fn lose_member(&mut self, id: &MemberId) {
        self.remove_member(id);
        self.events.push(Event::Lost { group: self.id.clone(), member: id.clone() });
    }

    pub(super) fn metadata_record(&self) -> Record {
        self.record_of(self.live.metadata(self.now.wall))
    }

    pub(super) fn record_of(&self, metadata: GroupMetadata) -> Record {
        Record::GroupMetadata { group: self.id.clone(), metadata: Some(metadata) }
    }
}

/// Refuses all requests that wait.
pub(in crate::group) fn dismiss_all(
    live: &LiveGroup,
    (join, sync): (JoinError, SyncError),
    out: &mut Outcome,
) {
    for (id, member) in live.roster.iter() {
        match member.waiting() {
            Waiting::Nothing => {}
            Waiting::Join { token, .. } => {
                out.add_reply(token, Reply::Join(Err(JoinRefused { member: Some(id.clone()), error: join })));
            }
            Waiting::Sync { token } => {
                out.add_reply(token, Reply::Sync(Err(sync)));
            }
        }
    }
}
