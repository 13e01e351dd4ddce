//! The deadlines of the members of a group whose assignments the coordinator computes.

use super::ids::MemberId;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{Instant, Span};

/// The shortest heartbeat interval of a member that waits.
const WAITING_MIN: Span = Span::from_millis(100);
/// How much longer it is for each member of the shard: at most 2,000 heartbeats per second.
const WAITING_EACH: Span = Span::from_micros(500);
/// The shortest heartbeat interval of a member that does not wait.
const STABLE_MIN: Span = Span::from_millis(400);
/// How much longer it is for each member of the shard: at most 1,000 heartbeats per second.
const STABLE_EACH: Span = Span::from_millis(1);

/// The deadlines of all members of a group.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberDeadlines {
    deadlines: BTreeMap<MemberId, Deadlines>,
    /// No deadline of this group is earlier. It may be early: heartbeats only move deadlines back.
    due: Option<Instant>,
}

/// The deadlines of a member.
#[derive(Clone, Copy, Debug)]
struct Deadlines {
    /// The next heartbeat.
    session: Instant,
    /// The end of what the member was asked to do.
    task: Option<Instant>,
}

impl MemberDeadlines {
    /// How many members there are.
    pub(super) fn len(&self) -> usize {
        self.deadlines.len()
    }

    /// True if no member is left.
    pub(super) fn is_idle(&self) -> bool {
        self.deadlines.is_empty()
    }

    pub(super) fn due(&self) -> Option<Instant> {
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

/// Short while the member waits for other members or for the next target, so that it gets its partitions soon. Otherwise as
/// long as the shard has members, up to the configured interval: with few members, even short intervals cost nothing, and
/// each member learns soon that it has to give up partitions.
pub(super) fn heartbeat_interval(is_waiting: bool, members_of_shard: usize, configured: Span) -> Span {
    let (least, each) = if is_waiting { (WAITING_MIN, WAITING_EACH) } else { (STABLE_MIN, STABLE_EACH) };
    let mut interval = least;
    // Doubled, so that it rarely changes: clients log each change.
    while interval < each * members_of_shard as u64 {
        interval = interval * 2;
    }
    interval.min(configured)
}
