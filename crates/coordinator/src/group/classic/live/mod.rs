//! One group with members, as the current rebalance knows it.
//!
//! This is soft state: members that wait, deadlines, and the generation that a rebalance is about to form. If it is lost,
//! it is built again from the last generation in the log, at the cost of a rebalance. A group without members has no live
//! state.

mod member;
mod roster;

pub(in crate::group) use member::{Member, Waiting};
pub(in crate::group) use roster::Roster;

use super::subscription::subscribed_topics;
use crate::group::classic::command::Protocol;
use crate::group::ids::{Generation, MemberId, ProtocolName, ProtocolType, TopicName};
use crate::group::record::{GroupMetadata, MemberMetadata};
use crate::group::status::GroupState;
use alloc::collections::{BTreeMap, BTreeSet};
use base::{Instant, PartitionIndex, Span, Timestamp};

/// A group that has members, or is about to.
#[derive(Clone, Debug, Default)]
pub(in crate::group) struct LiveGroup {
    pub(in crate::group) generation: Generation,
    pub(in crate::group) protocol_type: Option<ProtocolType>,
    pub(in crate::group) protocol: Option<ProtocolName>,
    /// The topics of all subscriptions of the current generation; none if they cannot be read.
    pub(in crate::group) subscribed: Option<BTreeSet<TopicName>>,
    pub(in crate::group) roster: Roster,
    /// Ids that were handed out and not used yet, with the time at which they expire.
    pub(in crate::group) pending: BTreeMap<MemberId, Instant>,
    pub(in crate::group) phase: Phase,
    /// Partitions whose offsets were reset, and that a member may still have. Its commits for them do not count.
    pub(in crate::group) resets: BTreeSet<(TopicName, PartitionIndex)>,
    /// No deadline of this group is earlier. It may be early: heartbeats only ever move deadlines back.
    due: Option<Instant>,
    /// The deadline under which the shard has filed this group.
    pub(in crate::group) alarm: Option<Instant>,
}

/// The phase of the group, by Kafka's names for the states.
#[derive(Clone, Debug, Default)]
pub(in crate::group) enum Phase {
    /// The group has no members. Ids may have been handed out.
    #[default]
    Empty,
    /// The coordinator waits until `deadline` for members to join.
    PreparingRebalance { deadline: Instant, first: Option<FirstRebalance> },
    /// The coordinator waits for the assignment of the leader.
    CompletingRebalance { sync: SyncWatch },
    /// The assignment is known. `sync` is set until all members have fetched it.
    Stable { sync: Option<SyncWatch> },
}

/// The rebalance of a group that was empty waits for more members, and longer each time one has joined.
#[derive(Clone, Copy, Debug)]
pub(in crate::group) struct FirstRebalance {
    pub(in crate::group) delay: Span,
    pub(in crate::group) remaining: Span,
    pub(in crate::group) has_grown: bool,
}

/// The members that have not asked for their assignment yet, and the deadline for it.
#[derive(Clone, Debug)]
pub(in crate::group) struct SyncWatch {
    pub(in crate::group) deadline: Instant,
    pub(in crate::group) missing: BTreeSet<MemberId>,
}

/// A deadline that has passed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::group) enum Due {
    Phase,
    Session(MemberId),
    Pending(MemberId),
}

impl LiveGroup {
    /// Builds a group from the log. Each member has a whole session timeout to send a request.
    pub(in crate::group) fn load(saved: &GroupMetadata, now: Instant) -> Self {
        let mut live = Self {
            generation: saved.generation,
            protocol_type: saved.protocol_type.clone(),
            protocol: saved.protocol.clone(),
            ..Self::default()
        };
        for member in &saved.members {
            live.load_member(member, now);
        }
        if let Some(leader) = &saved.leader {
            live.roster.set_leader(leader);
        }
        if !live.roster.is_empty() {
            live.phase = Phase::Stable { sync: None };
        }
        live.read_subscriptions();
        live
    }

    /// A group of consumers that has an assignment.
    pub(in crate::group) fn stable(
        generation: Generation,
        members: impl Iterator<Item = (MemberId, Member)>,
    ) -> Self {
        let mut live = Self {
            generation,
            protocol_type: Some(ProtocolType::from(ProtocolType::CONSUMER)),
            ..Self::default()
        };
        for (id, member) in members {
            member.deadline.into_iter().for_each(|at| live.arm(at));
            live.roster.add(id, member);
        }
        live.protocol = live.roster.vote();
        live.phase = Phase::Stable { sync: None };
        live.read_subscriptions();
        live
    }

    fn load_member(&mut self, saved: &MemberMetadata, now: Instant) {
        let deadline = now + saved.session_timeout;
        // Neither Ottla nor Kafka writes an id or a static name twice. If a log has one twice, the first one counts.
        let is_taken = saved.instance.as_ref().is_some_and(|name| self.roster.of_instance(name).is_some());
        if !is_taken && !self.roster.contains(&saved.member) {
            let member = Member::load(saved, self.protocol.as_ref(), deadline);
            self.roster.add(saved.member.clone(), member);
            self.arm(deadline);
        }
    }

    pub(in crate::group) fn state(&self) -> GroupState {
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::PreparingRebalance { .. } => GroupState::PreparingRebalance,
            Phase::CompletingRebalance { .. } => GroupState::CompletingRebalance,
            Phase::Stable { .. } => GroupState::Stable,
        }
    }

    /// True if the log alone describes the group.
    pub(in crate::group) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Empty) && self.pending.is_empty()
    }

    /// True if all members have joined, and no id is pending.
    pub(in crate::group) fn has_all_joined(&self) -> bool {
        self.roster.joining() == self.roster.len() && self.pending.is_empty()
    }

    pub(in crate::group) fn supports(&self, protocol_type: &ProtocolType, protocols: &[Protocol]) -> bool {
        match self.phase {
            Phase::Empty => !protocol_type.as_str().is_empty() && !protocols.is_empty(),
            Phase::PreparingRebalance { .. } | Phase::CompletingRebalance { .. } | Phase::Stable { .. } => {
                self.protocol_type.as_ref() == Some(protocol_type) && self.roster.all_support_any(protocols)
            }
        }
    }

    pub(in crate::group) fn is_consumer(&self) -> bool {
        self.protocol_type.as_ref().is_some_and(ProtocolType::is_consumer)
    }

    /// True if some member may read `topic`. A consumer group whose subscriptions are unreadable reads all.
    pub(in crate::group) fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        self.subscribed.as_ref().map_or(self.is_consumer(), |topics| topics.contains(topic))
    }

    pub(in crate::group) fn read_subscriptions(&mut self) {
        let protocol = self.protocol.as_ref();
        self.subscribed = if !self.is_consumer() {
            None
        } else if self.roster.is_empty() {
            Some(BTreeSet::new())
        } else {
            protocol.and_then(|_| {
                subscribed_topics(self.roster.iter().map(|(_, member)| member.metadata(protocol)))
            })
        };
    }

    /// The record of the current generation.
    pub(in crate::group) fn metadata(&self, state_timestamp: Timestamp) -> GroupMetadata {
        let protocol = self.protocol.as_ref();
        let members = self.roster.iter().map(|(id, member)| MemberMetadata {
            member: id.clone(),
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout,
            session_timeout: member.session_timeout,
            subscription: member.metadata(protocol),
            assignment: member.assignment.clone(),
        });
        GroupMetadata {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.roster.leader().cloned(),
            state_timestamp: Some(state_timestamp),
            members: members.collect(),
        }
    }

    // --- deadlines ---

    /// Notes that something happens at `at`.
    pub(in crate::group) fn arm(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    pub(in crate::group) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Starts the session of a member again at `now`.
    pub(in crate::group) fn renew_session(&mut self, id: &MemberId, now: Instant) {
        let Some(member) = self.roster.get(id) else { return };
        let deadline = now + member.session_timeout;
        self.roster.set_deadline(id, Some(deadline));
        self.arm(deadline);
    }

    /// The deadlines that have passed at `now`, the oldest first.
    pub(in crate::group) fn overdue(&self, now: Instant) -> alloc::vec::Vec<Due> {
        let mut due: alloc::vec::Vec<_> = self.deadlines().filter(|(at, _)| *at <= now).collect();
        due.sort();
        due.into_iter().map(|(_, due)| due).collect()
    }

    /// Recomputes the earliest deadline exactly, which costs a walk over all members.
    pub(in crate::group) fn rearm(&mut self) {
        self.due = self.deadlines().map(|(at, _)| at).min();
    }

    fn deadlines(&self) -> impl Iterator<Item = (Instant, Due)> {
        let sessions =
            self.roster.iter().filter_map(|(id, member)| Some((member.deadline?, Due::Session(id.clone()))));
        let pending = self.pending.iter().map(|(id, at)| (*at, Due::Pending(id.clone())));
        self.phase.deadline().map(|at| (at, Due::Phase)).into_iter().chain(sessions).chain(pending)
    }
}

impl Phase {
    pub(in crate::group) fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Empty | Self::Stable { sync: None } => None,
            Self::PreparingRebalance { deadline, .. } => Some(*deadline),
            Self::CompletingRebalance { sync } | Self::Stable { sync: Some(sync) } => Some(sync.deadline),
        }
    }
}
