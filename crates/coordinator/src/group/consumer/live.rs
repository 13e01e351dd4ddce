//! What a consumer group needs besides the log: the sessions of its members, and what it has not considered yet.
//!
//! If it is lost, each member gets a new session, and the topics of the group are compared again.

use super::record::MemberState;
use super::state::ConsumerGroup;
use crate::group::ids::{MemberId, TopicName};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{Instant, Span};

/// A consumer group with members.
#[derive(Clone, Debug, Default)]
pub(in crate::group) struct LiveConsumerGroup {
    deadlines: BTreeMap<MemberId, Deadlines>,
    /// True if topics of the group may have changed since they were last compared with the log.
    pub(super) is_stale: bool,
    /// When the target assignment was computed; none if the next one need not wait.
    pub(super) assigned_at: Option<Instant>,
    /// When all topics were last matched against the regular expressions of the group.
    pub(super) matched_at: Option<Instant>,
    /// Topics that were created since.
    pub(super) new_topics: Vec<TopicName>,
    /// No deadline of this group is earlier. It may be early: heartbeats only move deadlines back.
    due: Option<Instant>,
    /// The deadline under which the shard has filed this group.
    pub(in crate::group) alarm: Option<Instant>,
}

/// The deadlines of a member.
#[derive(Clone, Copy, Debug)]
struct Deadlines {
    /// The next heartbeat.
    session: Instant,
    /// The end of what the member was asked to do.
    task: Option<Instant>,
}

impl LiveConsumerGroup {
    /// A group that was loaded: its topics have yet to be compared.
    pub(super) fn loaded() -> Self {
        Self { is_stale: true, ..Self::default() }
    }

    /// Starts the sessions of all members. Those that have to give up partitions get all of their time again.
    pub(super) fn load(&mut self, group: &ConsumerGroup, session_timeout: Span, now: Instant) {
        for (id, member) in group.members() {
            self.renew_session(id, now + member.session_timeout().unwrap_or(session_timeout));
            if group.assignment(id).state == MemberState::UnrevokedPartitions {
                self.set_task(id, Some(now + member.rebalance_timeout));
            }
        }
    }

    /// How many members there are.
    pub(super) fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// True if no member is left.
    pub(in crate::group) fn is_idle(&self) -> bool {
        self.deadlines.is_empty()
    }

    pub(in crate::group) fn due(&self) -> Option<Instant> {
        self.due
    }

    fn arm(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Starts the session of a member, which ends at `at` if no heartbeat arrives.
    pub(super) fn renew_session(&mut self, member: &MemberId, at: Instant) {
        match self.deadlines.get_mut(member) {
            Some(deadlines) => deadlines.session = at,
            None => drop(self.deadlines.insert(member.clone(), Deadlines { session: at, task: None })),
        }
        self.arm(at);
    }

    /// Sets until when the member has to have done what it was asked to do.
    pub(super) fn set_task(&mut self, member: &MemberId, at: Option<Instant>) {
        if let Some(deadlines) = self.deadlines.get_mut(member) {
            deadlines.task = at;
            at.into_iter().for_each(|at| self.arm(at));
        }
    }

    /// True if the member was asked to do something.
    pub(super) fn has_task(&self, member: &MemberId) -> bool {
        self.deadlines.get(member).is_some_and(|deadlines| deadlines.task.is_some())
    }

    pub(super) fn forget(&mut self, member: &MemberId) {
        self.deadlines.remove(member);
    }

    /// The members whose session or task is over at `now`.
    pub(super) fn overdue(&self, now: Instant) -> Vec<MemberId> {
        let is_over = |deadlines: &Deadlines| deadlines.first() <= now;
        self.deadlines.iter().filter(|(_, deadlines)| is_over(deadlines)).map(|(id, _)| id.clone()).collect()
    }

    /// Recomputes the earliest deadline exactly, which costs a walk over all members.
    pub(super) fn rearm(&mut self) {
        self.due = self.deadlines.values().map(Deadlines::first).min();
    }
}

impl Deadlines {
    fn first(&self) -> Instant {
        self.task.map_or(self.session, |task| task.min(self.session))
    }
}
