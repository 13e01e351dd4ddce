//! State that may be lost at any time: live groups, requests that wait, deadlines.

use super::alarms::Alarms;
use super::classic::{self, JoinError, LiveGroup, SyncError, Turn};
use super::config::GroupConfig;
use super::consumer::{ConsumerGroups, Downgraded};
use super::event::{Event, Reason};
use super::hard::{Hard, HardGroup};
use super::ids::GroupId;
use super::outcome::Outcome;
use super::roster::Rosters;
use super::status::GroupState;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{Instant, Now, hit, planted};

/// The state of a shard that is not in the log. A new one is filled from the log by the first command; every member then has
/// a whole session timeout to send a request.
#[derive(Debug, Default)]
pub struct Soft {
    /// Restored topics whose share states are still to be initialized.
    pub(super) restored: Vec<alloc::sync::Arc<cluster::Topic>>,
    config: GroupConfig,
    is_loaded: bool,
    /// Every classic group with members or with ids that were handed out. Invariant: each exists in the log.
    groups: BTreeMap<GroupId, LiveGroup>,
    alarms: Alarms,
    pub(super) consumers: ConsumerGroups,
    pub(super) rosters: Rosters,
    /// Where expiry continues if one decision could not finish it.
    pub(super) expire_from: Option<GroupId>,
    /// Of the last decision only.
    pub(super) events: Vec<Event>,
}

impl Soft {
    /// An empty state with these settings.
    #[must_use]
    pub fn new(config: GroupConfig) -> Self {
        Self { config, ..Self::default() }
    }

    /// The settings in force.
    #[must_use]
    pub fn config(&self) -> &GroupConfig {
        &self.config
    }

    /// Puts other settings in force. Running deadlines stay as they are.
    pub fn set_config(&mut self, config: GroupConfig) {
        self.config = config;
    }

    /// Takes the events of the last decision.
    pub fn take_events(&mut self) -> Vec<Event> {
        core::mem::take(&mut self.events)
    }

    /// The state of a classic group that the log knows, and how many members it has.
    #[must_use]
    pub fn summary(&self, group: &GroupId) -> (GroupState, usize) {
        let live = self.live(group);
        live.map_or((GroupState::Empty, 0), |live| (live.state(), live.roster.len()))
    }

    /// The state of a group of any type, and how many members it has.
    #[must_use]
    pub fn census(&self, id: &GroupId, group: &HardGroup) -> (GroupState, usize) {
        if let Some(consumers) = group.consumer_group() {
            (consumers.state(), consumers.members().len())
        } else if let Some(share) = group.share_group() {
            (share.state(), share.members.len())
        } else if let Some(streams) = group.streams_group() {
            (streams.state(self.rosters.streams.groups.get(id)), streams.members.len())
        } else {
            self.summary(id)
        }
    }

    /// What commands to consumer groups need.
    pub(super) fn parts(&mut self) -> (&mut ConsumerGroups, &GroupConfig, &mut Vec<Event>) {
        (&mut self.consumers, &self.config, &mut self.events)
    }

    pub(super) fn live(&self, group: &GroupId) -> Option<&LiveGroup> {
        self.groups.get(group)
    }

    /// Loads what the log says, once.
    pub(super) fn load(&mut self, hard: &Hard, now: Now, out: &mut Outcome) {
        if core::mem::replace(&mut self.is_loaded, true) || planted!(D5) {
            return;
        }
        self.consumers.load(hard, &self.config, now.mono);
        for (id, group) in hard.groups() {
            let has_members = group.metadata.as_ref().is_some_and(|metadata| !metadata.members.is_empty());
            if has_members {
                self.with(hard, id, now, out, |turn| turn.shrink_if_too_large());
            }
        }
    }

    /// Runs a step on one group. The group is loaded before the step if necessary, and dropped after it if it has no members.
    pub(super) fn with<T>(
        &mut self,
        hard: &Hard,
        id: &GroupId,
        now: Now,
        out: &mut Outcome,
        step: impl FnOnce(&mut Turn<'_>) -> T,
    ) -> T {
        let live = self.groups.entry(id.clone()).or_insert_with(|| load_group(hard, id, now.mono));
        let result = step(&mut Turn { id, live, config: &self.config, now, out, events: &mut self.events });
        self.settle(id);
        result
    }

    /// Updates the alarm of a group after a step. An alarm may be earlier than the deadline, but not later.
    fn settle(&mut self, id: &GroupId) {
        let Some(live) = self.groups.get_mut(id) else { return };
        let due = live.due().filter(|_| !live.is_idle());
        self.alarms.set(id, &mut live.alarm, due);
        if live.is_idle() {
            self.groups.remove(id);
        }
    }

    /// Acts on all deadlines of classic groups that have passed.
    pub(super) fn tick(&mut self, hard: &Hard, now: Now, out: &mut Outcome) {
        for id in self.alarms.due(now.mono) {
            self.with(hard, &id, now, out, |turn| turn.tick());
        }
    }

    /// Forgets a classic group that is deleted.
    pub(super) fn forget(&mut self, id: &GroupId) {
        if let Some(live) = self.groups.remove(id) {
            self.alarms.remove(id, live.alarm);
        }
    }

    /// Drops a classic group that has become a consumer group. Its members join again.
    pub(super) fn upgrade(&mut self, id: &GroupId, out: &mut Outcome) {
        if let Some(live) = self.live(id) {
            let again = (JoinError::RebalanceInProgress, SyncError::RebalanceInProgress);
            classic::dismiss_all(live, again, out);
            self.forget(id);
        }
    }

    /// Takes a consumer group that has become a classic one.
    pub(super) fn downgrade(
        &mut self,
        hard: &Hard,
        id: &GroupId,
        Downgraded { live, needs_rebalance }: Downgraded,
        now: Now,
        out: &mut Outcome,
    ) {
        self.groups.insert(id.clone(), live);
        self.with(hard, id, now, out, |turn| {
            if needs_rebalance {
                turn.prepare_rebalance(Reason::Downgraded);
            }
        });
    }

    /// Refuses all requests that wait, and drops all groups. The next command would load them from the log.
    pub(super) fn resign(&mut self, out: &mut Outcome) {
        hit!(shard_resigned);
        for live in core::mem::take(&mut self.groups).values_mut() {
            // Their clients look for the new coordinator.
            classic::dismiss_all(live, (JoinError::NotCoordinator, SyncError::NotCoordinator), out);
        }
        self.alarms.clear();
        self.consumers.clear();
        let pending = core::mem::take(&mut self.rosters).pending;
        out.replies.extend(pending.into_iter().map(|(token, request)| (token, request.into_reply())));
        self.is_loaded = false;
    }

    pub(super) fn wake_at(&self) -> Option<Instant> {
        self.alarms.first().into_iter().chain(self.consumers.wake_at()).chain(self.rosters.wake_at()).min()
    }
}

fn load_group(hard: &Hard, id: &GroupId, now: Instant) -> LiveGroup {
    let saved = hard.group(id).and_then(|group| group.metadata.as_ref());
    saved.map(|saved| LiveGroup::load(saved, now)).unwrap_or_default()
}
