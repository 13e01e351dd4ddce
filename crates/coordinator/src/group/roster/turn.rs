//! The context in which a command is applied to one share group or streams group.

use super::{Live, Roster, RosterKind, RosterRecord};
use crate::Token;
use crate::group::consumer::{GroupEpoch, TargetEpoch};
use crate::group::deadlines::heartbeat_interval;
use crate::group::event::{Event, Reason};
use crate::group::hard::Hard;
use crate::group::ids::{Epoch, Generation, GroupId, MemberId};
use crate::group::reply::Reply;
use crate::group::shard::Shard;
use crate::group::topics::Topics;
use alloc::borrow::Cow;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Now;
use cluster::Image;
use cluster::config::{MembershipConfig, Overrides, ResourceKind, RosterConfig};
use cluster::controller::{Outcome, Refusal};
use wire::ErrorCode;

/// A step writes records and sees their effect in `group` at once. If it is refused, its records are dropped.
pub(in crate::group) struct Turn<'a, K: RosterKind> {
    pub(in crate::group) id: &'a GroupId,
    /// The whole shard, before the step.
    pub(in crate::group) hard: &'a Hard,
    pub(in crate::group) group: Cow<'a, Roster<K>>,
    pub(in crate::group) live: &'a mut Live<K::Extra>,
    pub(in crate::group) node: RosterConfig,
    pub(in crate::group) overrides: &'a Overrides,
    pub(in crate::group) image: &'a Image,
    pub(in crate::group) topics: &'a mut Topics,
    pub(in crate::group) now: Now,
    /// What the owner of the machine has to do once the records are committed.
    pub(in crate::group) for_owner: Vec<Reply>,
    /// True if the metadata may have changed since the group was last compared with them.
    pub(in crate::group) is_stale: bool,
    records: Vec<RosterRecord<K>>,
    events: Vec<Event>,
    config: MembershipConfig,
    members_of_shard: usize,
    /// The members whose sessions begin again, or end, if the step succeeds.
    sessions: Vec<(MemberId, bool)>,
}

impl Shard<'_> {
    /// Runs a step on a group of this type. With `creates`, it may be one that does not exist.
    pub(in crate::group) fn with_roster<K: RosterKind, T>(
        &mut self,
        id: &GroupId,
        creates: bool,
        step: impl FnOnce(&mut Turn<'_, K>) -> Outcome<T>,
    ) -> Outcome<T> {
        let group = match self.hard.group(id).and_then(K::of) {
            Some(roster) => Cow::Borrowed(roster),
            None if creates => Cow::Owned(Roster::default()),
            None => {
                return Err(Refusal::new(
                    ErrorCode::GroupIdNotFound,
                    format!("There is no {} group {id}.", K::NAME),
                ));
            }
        };
        let (node, bytes_max) = (self.soft.config().rosters, self.soft.config().append_bytes_max);
        let topics = self.soft.consumers.topics_mut();
        let image = topics.image().cloned().ok_or(ErrorCode::CoordinatorLoadInProgress)?;
        let none = Overrides::new();
        let overrides = image.overrides(ResourceKind::Group, id.as_str()).map_or(&none, |set| set);
        let version = self.soft.rosters.metadata_version;
        let all = K::live(&mut self.soft.rosters);
        let live = all.groups.entry(id.clone()).or_default();
        let (members, config) = (live.members.len(), K::config(&node).with(overrides));
        let session_end = self.now.mono + config.session_timeout.span;
        if members == 0 {
            group.members.keys().for_each(|member| live.members.renew_session(member, session_end));
        }
        let is_stale = live.compared_at != Some(version);
        let mut turn = Turn {
            id,
            hard: self.hard,
            group,
            live,
            node,
            overrides,
            image: &image,
            topics,
            now: self.now,
            for_owner: Vec::new(),
            is_stale,
            records: Vec::new(),
            events: Vec::new(),
            config,
            members_of_shard: all.members,
            sessions: Vec::new(),
        };
        let mut result = step(&mut turn);
        let records: Vec<_> = turn.records.into_iter().map(|record| K::record(id.clone(), record)).collect();
        if records.iter().any(|record| record.size_bound() > bytes_max) {
            let message = "The group does not fit into the records of __consumer_offsets: use shorter names, or more members.";
            result = Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        if result.is_ok() {
            turn.live.compared_at = (!turn.is_stale).then_some(version);
            for (member, stays) in &turn.sessions {
                if *stays {
                    turn.live.members.renew_session(member, session_end)
                } else {
                    turn.live.members.forget(member)
                }
            }
            self.out.records.extend(records);
            self.out.replies.extend(turn.for_owner.into_iter().map(|reply| (Token::OWNER, reply)));
            self.soft.events.extend(turn.events);
        } else {
            turn.live.compared_at = None;
        }
        all.settle(id, members);
        result
    }

    /// Starts the sessions of the members that the log has.
    pub(in crate::group) fn load_rosters<K: RosterKind>(&mut self) {
        let hard = self.hard;
        for (id, _) in
            hard.groups().filter(|(_, group)| K::of(group).is_some_and(|it| !it.members.is_empty()))
        {
            let _without_metadata = self.with_roster::<K, _>(id, false, |_| Ok(()));
        }
    }

    /// Removes the members whose deadlines have passed.
    pub(in crate::group) fn tick_rosters<K: RosterKind>(&mut self) {
        for id in K::live(&mut self.soft.rosters).alarms.due(self.now.mono) {
            let _never_refused = self.with_roster::<K, _>(&id, false, |turn| {
                let overdue = turn.live.members.overdue(turn.now.mono);
                for member in &overdue {
                    turn.events.push(Event::Lost { group: turn.id.clone(), member: member.clone() });
                    turn.live.members.forget(member);
                }
                if let Some(member) = overdue.first() {
                    turn.remove_members(&overdue, Reason::SessionEnded { member: member.clone() });
                }
                turn.live.members.rearm();
                Ok(())
            });
        }
    }
}

impl<K: RosterKind> Turn<'_, K> {
    pub(in crate::group) fn write(&mut self, record: RosterRecord<K>) {
        self.group.to_mut().replay(&record);
        self.records.push(record);
    }

    /// True if the step has written nothing so far.
    pub(in crate::group) const fn is_unchanged(&self) -> bool {
        self.records.is_empty()
    }

    // --- members ---

    pub(in crate::group) fn check_known(&self, member: &MemberId) -> Outcome<()> {
        if self.group.members.contains_key(member) {
            return Ok(());
        }
        Err(Refusal::new(
            ErrorCode::UnknownMemberId,
            format!("The group has no member {member}. Join again."),
        ))
    }

    /// Checks that a member may join, or is in this epoch. One that has missed a response is in the previous one.
    pub(in crate::group) fn admit(&mut self, member: &MemberId, epoch: Epoch) -> Outcome<()> {
        if epoch != Epoch::JOINING {
            self.check_known(member)?;
            let (current, previous) = K::epochs(&self.group.assignment(member));
            if epoch.0 != current && epoch.0 != previous {
                let message = format!("The member is in epoch {current}, not {epoch}. Join again.");
                return Err(Refusal::new(ErrorCode::FencedMemberEpoch, message));
            }
        } else if !self.group.members.contains_key(member)
            && self.group.members.len() as u64 >= self.config.size_max
        {
            let message = format!("The group has as many members as group.{}.max.size allows.", K::NAME);
            return Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message));
        }
        self.sessions.push((member.clone(), true));
        Ok(())
    }

    /// Removes a member without a new epoch.
    pub(in crate::group) fn write_removal(&mut self, id: &MemberId) {
        self.write(RosterRecord::Assignment(id.clone(), None));
        self.write(RosterRecord::Target(id.clone(), None));
        self.write(RosterRecord::Member(id.clone(), None));
        self.sessions.push((id.clone(), false));
    }

    pub(in crate::group) fn remove_members(&mut self, ids: &[MemberId], reason: Reason) {
        ids.iter().for_each(|id| self.write_removal(id));
        self.renew_epoch(Some(reason), self.group.epoch().metadata_hash);
        self.is_stale = true;
        if self.group.members.is_empty() {
            // From this time on the age of the group's offsets counts.
            self.write_targets(Vec::new());
        }
    }

    /// The milliseconds until a member's next heartbeat.
    pub(in crate::group) fn heartbeat_interval(&self, is_waiting: bool) -> i32 {
        let is_waiting = is_waiting || self.group.epoch().epoch > self.group.target_epoch().epoch;
        let interval =
            heartbeat_interval(is_waiting, self.members_of_shard, self.config.heartbeat_interval.span);
        i32::try_from(interval.as_millis()).unwrap_or(i32::MAX)
    }

    // --- epochs ---

    /// Gives the group a new epoch if there is a reason, or the hash of its topics has changed.
    pub(in crate::group) fn renew_epoch(&mut self, reason: Option<Reason>, metadata_hash: i64) {
        let before = self.group.epoch();
        if let Some(reason) =
            reason.or((before.metadata_hash != metadata_hash).then_some(Reason::TopicsChanged))
        {
            let generation = Generation(before.epoch.0);
            self.events.push(Event::Rebalancing { group: self.id.clone(), generation, reason });
            self.write(RosterRecord::Epoch(Some(GroupEpoch { epoch: before.epoch.next(), metadata_hash })));
        }
    }

    /// True if the group's epoch has no target assignment yet, and the last one is not too recent.
    pub(in crate::group) fn is_target_due(&self) -> bool {
        let is_early = |at| self.now.mono < at + self.config.assignment_interval.span;
        self.group.target_epoch().epoch < self.group.epoch().epoch
            && !self.live.assigned_at.is_some_and(is_early)
    }

    /// Writes the target assignment of the group's epoch, in the order of its members.
    pub(in crate::group) fn write_targets(&mut self, targets: Vec<K::Target>) {
        let ids: Vec<_> = self.group.members.keys().cloned().collect();
        for (id, target) in ids.into_iter().zip(targets) {
            if self.group.targets.get(&id).is_none_or(|old| **old != target) {
                self.write(RosterRecord::Target(id, Some(Arc::new(target))));
            }
        }
        let (epoch, members) = (self.group.epoch().epoch, self.group.members.len());
        self.write(RosterRecord::TargetEpoch(Some(TargetEpoch { epoch, timestamp: Some(self.now.wall) })));
        self.live.assigned_at = Some(self.now.mono);
        self.events.push(Event::Formed { group: self.id.clone(), generation: Generation(epoch.0), members });
    }
}
