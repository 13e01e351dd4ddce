//! What share groups and streams groups need besides the log.

use crate::Token;
use crate::group::alarms::Alarms;
use crate::group::deadlines::MemberDeadlines;
use crate::group::ids::GroupId;
use crate::group::share::{LiveShare, PendingRequest};
use crate::group::streams::LiveStreams;
use alloc::collections::BTreeMap;
use base::Instant;

/// The share groups and streams groups of a shard.
#[derive(Debug, Default)]
pub(in crate::group) struct Rosters {
    pub(in crate::group) share: LiveRosters<LiveShare>,
    pub(in crate::group) streams: LiveRosters<LiveStreams>,
    /// Counts the changes of the cluster's metadata.
    pub(in crate::group) metadata_version: u64,
    /// Requests that wait for share coordinators, the oldest first.
    pub(in crate::group) pending: BTreeMap<Token, PendingRequest>,
}

/// The groups of one type that have members.
#[derive(Debug, Default)]
pub(in crate::group) struct LiveRosters<E> {
    pub(in crate::group) groups: BTreeMap<GroupId, Live<E>>,
    /// The members of all of them.
    pub(super) members: usize,
    pub(super) alarms: Alarms,
}

/// A group with members.
#[derive(Debug, Default)]
pub(in crate::group) struct Live<E> {
    pub(in crate::group) members: MemberDeadlines,
    /// When the target assignment was computed; none if the next one need not wait.
    pub(in crate::group) assigned_at: Option<Instant>,
    /// The version of the metadata with which the group was last compared.
    pub(in crate::group) compared_at: Option<u64>,
    pub(in crate::group) extra: E,
    alarm: Option<Instant>,
}

impl Rosters {
    pub(in crate::group) fn wake_at(&self) -> Option<Instant> {
        let pending = self.pending.values().next().map(|request| request.deadline);
        [self.share.alarms.first(), self.streams.alarms.first(), pending].into_iter().flatten().min()
    }
}

impl<E> LiveRosters<E> {
    /// Updates the alarm of a group after a step, before which it had so many members.
    pub(super) fn settle(&mut self, id: &GroupId, members: usize) {
        let Some(live) = self.groups.get_mut(id) else { return };
        self.members = self.members - members + live.members.len();
        let due = live.members.due().filter(|_| !live.members.is_idle());
        self.alarms.set(id, &mut live.alarm, due);
        if live.members.is_idle() {
            self.groups.remove(id);
        }
    }
}
