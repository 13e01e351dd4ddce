//! The role of a replica: leader, follower, neither yet, or closed. The controller decides it.

use crate::effects::Effects;
use crate::{Inner, Notice, Replica, Waiter, rules};
use base::{BrokerId, EndOffset, Instant, LeaderEpoch, hit};
use cluster::partition::Follower;
use cluster::{Leader, PartitionState, Progress};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The current role of a replica.
#[derive(Debug)]
pub(super) enum Role {
    /// It is the leader.
    Leads(Box<Leads>),
    /// It copies the leader's log.
    Follows(Follows),
    /// There is no leader, or it is not known yet. The log does not change.
    StandsBy { epoch: LeaderEpoch, high_watermark: EndOffset },
    /// The replica is closed, or a truncation of its log has failed. It does not serve requests any more.
    Gone,
}

/// A leader and its followers.
#[derive(Debug)]
pub(super) struct Leads {
    pub(super) leader: Leader,
    pub(super) lags: BTreeMap<BrokerId, Lag>,
    /// The durable starts of the followers' logs.
    pub(super) starts: BTreeMap<BrokerId, EndOffset>,
    /// DeleteRecords has deleted everything before it. In-sync replicas have to do the same.
    pub(super) start_min: EndOffset,
    /// [`crate::Event::Progress`] has been sent because the in-sync replicas may have to change.
    pub(super) is_noted: bool,
    /// That of the metadata. The controller's responses to ISR changes lack it.
    pub(super) unclean_epoch: LeaderEpoch,
}

/// When a follower had caught up last.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lag {
    caught_up_at: Instant,
    /// The end of the leader's log at an earlier time. The follower has not reached it yet.
    target: EndOffset,
    target_at: Instant,
}

/// A follower.
#[derive(Debug)]
pub(super) struct Follows {
    pub(super) leader: BrokerId,
    pub(super) follower: Follower,
    /// The flushed offset that was reported to the leader last.
    pub(super) reported: Option<EndOffset>,
    /// Records before it were deleted, and must not come back.
    pub(super) start_min: EndOffset,
    /// It was in the ISR or eligible when the epoch began.
    pub(super) was_electable: bool,
    /// It is the elected leader, and `leader` is only its donor.
    pub(super) recovery: Option<Box<TailRecovery>>,
}

/// Whether the end of a log can be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tail {
    /// The replica has neither led nor caught up with a leader since it was opened.
    Unconfirmed,
    /// It has asked all donors.
    Recovered,
    /// It has begun to lead after that, in this epoch and at this offset.
    Leading(LeaderEpoch, EndOffset),
    Confirmed,
}

/// The progress of a tail recovery. The current donor is [`Follows::leader`].
#[derive(Debug)]
pub(super) struct TailRecovery {
    pub(super) later_donors: Vec<BrokerId>,
    /// The end of the log at the election.
    pub(super) floor: EndOffset,
    /// The end of the log, and since when the current donor has not changed it.
    pub(super) progress: (EndOffset, Instant),
}

impl Lag {
    pub(super) const fn new(now: Instant, end: EndOffset) -> Self {
        Self { caught_up_at: now, target: end, target_at: now }
    }

    /// The follower has everything before `has`, and the leader's log ends at `end`.
    pub(super) fn note(&mut self, has: EndOffset, end: EndOffset, now: Instant) {
        if has >= self.target {
            self.caught_up_at = if has >= end { now } else { self.target_at };
            (self.target, self.target_at) = (end, now);
        }
    }

    pub(super) const fn caught_up_at(&self) -> Instant {
        self.caught_up_at
    }
}

impl Leads {
    fn new(leader: Leader, start_min: EndOffset, now: Instant) -> Self {
        let end = leader.own().log_end;
        let in_sync = leader.state().isr.iter();
        let lags = in_sync.map(|id| (*id, Lag::new(now, end))).collect();
        Self {
            unclean_epoch: leader.state().unclean_epoch,
            leader,
            lags,
            starts: BTreeMap::new(),
            start_min,
            is_noted: false,
        }
    }

    /// A new in-sync replica has all committed records, but perhaps not the end of the log. It gets as much time for the rest as
    /// the others.
    fn decided(&mut self, state: &PartitionState, now: Instant) -> bool {
        let before = self.leader.state().isr.clone();
        let moved = self.leader.decided(state);
        let end = self.leader.own().log_end;
        for id in self.leader.state().isr.iter().filter(|id| !before.contains(id)) {
            self.lags.insert(*id, Lag::new(now, end));
        }
        moved
    }
}

impl Role {
    pub(super) const fn is_gone(&self) -> bool {
        matches!(self, Self::Gone)
    }

    pub(super) fn leader(&self) -> Option<&Leader> {
        match self {
            Self::Leads(leads) => Some(&leads.leader),
            Self::Follows(_) | Self::StandsBy { .. } | Self::Gone => None,
        }
    }

    pub(super) fn leader_mut(&mut self) -> Option<&mut Leader> {
        match self {
            Self::Leads(leads) => Some(&mut leads.leader),
            Self::Follows(_) | Self::StandsBy { .. } | Self::Gone => None,
        }
    }

    /// The current leader epoch; `None` for a closed replica.
    pub(super) fn epoch(&self) -> Option<LeaderEpoch> {
        match self {
            Self::Leads(leads) => Some(leads.leader.epoch),
            Self::Follows(follows) => Some(follows.follower.epoch()),
            Self::StandsBy { epoch, .. } => Some(*epoch),
            Self::Gone => None,
        }
    }

    pub(super) fn high_watermark(&self) -> EndOffset {
        match self {
            Self::Leads(leads) => leads.leader.high_watermark(),
            Self::Follows(follows) => follows.follower.high_watermark(),
            Self::StandsBy { high_watermark, .. } => *high_watermark,
            Self::Gone => EndOffset::ZERO,
        }
    }
}

impl Replica {
    /// Applies the partition's state in the metadata, unless the replica knows a newer one.
    pub fn apply_state(&self, own: BrokerId, state: &PartitionState, now: Instant, fx: &mut Effects) {
        let notices = self.inner().apply_state(own, state, now);
        self.report_lost_tail(fx);
        fx.notify(notices);
    }

    /// The leader epoch of its role; `None` once it is closed.
    #[must_use]
    pub fn epoch(&self) -> Option<LeaderEpoch> {
        self.inner().role.epoch()
    }

    /// True if the replica is the leader in that epoch.
    #[must_use]
    pub fn leads_in(&self, epoch: LeaderEpoch) -> bool {
        self.inner().role.leader().is_some_and(|leader| leader.epoch == epoch)
    }

    /// The leader that the replica follows, and its epoch.
    #[must_use]
    pub fn followed(&self) -> Option<(BrokerId, LeaderEpoch)> {
        match &self.inner().role {
            Role::Follows(follows) => {
                follows.recovery.is_none().then(|| (follows.leader, follows.follower.epoch()))
            }
            Role::Leads(_) | Role::StandsBy { .. } | Role::Gone => None,
        }
    }
}

impl Inner {
    pub(super) fn apply_state(
        &mut self,
        own: BrokerId,
        state: &PartitionState,
        now: Instant,
    ) -> Vec<(Waiter, Notice)> {
        let Some(known) = self.role.epoch() else { return Vec::new() };
        match known.cmp(&state.leader_epoch) {
            Ordering::Less => self.change_role(own, state, now),
            Ordering::Equal => self.apply_isr(state, now),
            Ordering::Greater => Vec::new(),
        }
    }

    /// A new leader epoch. Waiting requests fail, unless this replica was the leader and stays it.
    fn change_role(&mut self, own: BrokerId, state: &PartitionState, now: Instant) -> Vec<(Waiter, Notice)> {
        let led = self.role.leader().is_some();
        let epoch = state.leader_epoch;
        let high_watermark = self.role.high_watermark();
        let progress = Progress { log_end: self.log.end(), flushed: self.log.flushed() };
        self.held = None;
        self.begin_duty();
        match state.leader {
            Some(leader) if leader == own && self.hold().is_some() => {
                hit!(tier_holds_leader);
                self.log.forget_unwritten_epoch();
                // In the epoch before, so that it takes this state again.
                self.role = Role::StandsBy { epoch: LeaderEpoch(epoch.0 - 1), high_watermark };
                self.held = Some(Box::new((own, state.clone())));
            }
            Some(leader) if leader == own => {
                if let Some(role) = self.recovery_role(own, state, now) {
                    self.log.forget_unwritten_epoch();
                    self.role = role;
                    return self.waiters.drain();
                }
                self.lead_with_tail(epoch);
                if self.log.epochs().latest().is_some() {
                    hit!(partition_led_anew);
                }
                self.log.begin_epoch(epoch);
                self.unwritten.begin_leader_epoch(now);
                let leader = Leader::after(
                    self.role.leader(),
                    own,
                    state,
                    rules(&self.config),
                    progress,
                    high_watermark,
                );
                self.role = Role::Leads(Box::new(Leads::new(leader, self.log_start().offset(), now)));
                return self.notices_if(true);
            }
            Some(leader) if state.is_on(own) => {
                self.log.forget_unwritten_epoch();
                let follower = Follower::new(epoch, progress.log_end, progress.flushed, high_watermark);
                let start_min = self.log.start();
                if self.tail == Tail::Unconfirmed && state.isr.contains(&own) {
                    self.tail = Tail::Confirmed;
                }
                let was_electable = state.isr.contains(&own) || state.elr.contains(&own);
                self.role = Role::Follows(Follows {
                    leader,
                    follower,
                    reported: None,
                    start_min,
                    was_electable,
                    recovery: None,
                });
            }
            Some(_) | None => {
                self.log.forget_unwritten_epoch();
                self.role = Role::StandsBy { epoch, high_watermark };
            }
        }
        if led {
            hit!(leadership_lost);
        }
        self.waiters.drain()
    }

    /// The leader is the same, but the in-sync replicas may have changed.
    pub(super) fn apply_isr(&mut self, state: &PartitionState, now: Instant) -> Vec<(Waiter, Notice)> {
        let Role::Leads(leads) = &mut self.role else { return Vec::new() };
        let moved = leads.decided(state, now);
        let mut notices = self.notices_if(moved);
        notices.extend(self.deletion_notices());
        notices
    }
}
