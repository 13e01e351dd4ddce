//! Share sessions: the partitions that a member fetches from this node. A session ends with its connection.

use crate::node::request::ConnId;
use base::{PartitionIndex, TopicId};
use coordinator::group::{GroupId, MemberId};
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;

/// A partition.
pub(crate) type Part = (TopicId, PartitionIndex);
/// Whose session.
pub(super) type SessionKey = (GroupId, MemberId);
/// A reactor and one of its connections.
pub(super) type Connection = (u16, ConnId);

/// The epochs that open and close a session.
pub(super) const OPENING: i32 = 0;
pub(super) const CLOSING: i32 = -1;

#[derive(Debug)]
pub(super) struct Session {
    /// The epoch of the next request.
    epoch: i32,
    connection: Connection,
    pub(super) partitions: BTreeSet<Part>,
}

/// The sessions on this node. Bounded by `group.share.max.share.sessions`.
#[derive(Debug, Default)]
pub(super) struct Sessions(BTreeMap<SessionKey, Session>);

impl Sessions {
    /// Opens a session, in place of the member's previous one.
    pub(super) fn open(
        &mut self,
        key: &SessionKey,
        connection: Connection,
        max: u64,
    ) -> Result<&mut Session, ErrorCode> {
        self.0.remove(key);
        if self.0.len() as u64 >= max {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        Ok(self.0.entry(key.clone()).or_insert(Session { epoch: 1, connection, partitions: BTreeSet::new() }))
    }

    /// The session of a request in this epoch. It moves to the request's connection.
    pub(super) fn next(
        &mut self,
        key: &SessionKey,
        connection: Connection,
        epoch: i32,
    ) -> Result<&mut Session, ErrorCode> {
        let session = self.0.get_mut(key).ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch != CLOSING && epoch != session.epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        (session.epoch, session.connection) = (session.epoch.checked_add(1).unwrap_or(1), connection);
        Ok(session)
    }

    pub(super) fn close(&mut self, key: &SessionKey) {
        self.0.remove(key);
    }

    pub(super) fn of_connection(&self, connection: Connection) -> Vec<SessionKey> {
        self.0
            .iter()
            .filter(|(_, session)| session.connection == connection)
            .map(|(key, _)| key.clone())
            .collect()
    }
}
