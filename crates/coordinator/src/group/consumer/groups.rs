//! The consumer groups of a shard, as far as the log does not describe them.

use super::live::LiveConsumerGroup;
use super::pattern::NEW_TOPICS_MAX;
use super::readers::Readers;
use super::state::ConsumerGroup;
use super::turn::Turn;
use crate::group::alarms::Alarms;
use crate::group::classic::LiveGroup;
use crate::group::command::MetadataChange;
use crate::group::config::{ConsumerConfig, GroupConfig};
use crate::group::event::Event;
use crate::group::hard::{Hard, HardGroup};
use crate::group::ids::GroupId;
use crate::group::outcome::Outcome;
use crate::group::record::Record;
use crate::group::topics::{AffectedGroups, Topics};
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{Instant, Now, hit};
use cluster::config::{ConsumerGroupOverrides, ResourceKind};

/// All consumer groups with members, and the topics to which they subscribe.
#[derive(Debug, Default)]
pub(in crate::group) struct ConsumerGroups {
    groups: BTreeMap<GroupId, LiveConsumerGroup>,
    /// The members of all groups.
    members: usize,
    alarms: Alarms,
    topics: Topics,
    readers: Readers,
}

/// A group on which a command acts.
pub(in crate::group) struct TargetGroup<'a> {
    pub(in crate::group) id: &'a GroupId,
    /// The group as the log has it, and with `records`, which precede those of the command.
    pub(in crate::group) group: Cow<'a, ConsumerGroup>,
    pub(in crate::group) records: Vec<Record>,
}

/// A consumer group that has become a classic one.
pub(in crate::group) struct Downgraded {
    pub(in crate::group) live: LiveGroup,
    /// False if all members have their final partitions, in the same generation.
    pub(in crate::group) needs_rebalance: bool,
}

/// What every command needs.
pub(in crate::group) struct CommandContext<'a> {
    pub(in crate::group) hard: &'a Hard,
    pub(in crate::group) config: &'a GroupConfig,
    pub(in crate::group) now: Now,
    pub(in crate::group) events: &'a mut Vec<Event>,
    pub(in crate::group) out: &'a mut Outcome,
}

impl ConsumerGroups {
    /// Starts the sessions of all members that the log has.
    pub(in crate::group) fn load(&mut self, hard: &Hard, config: &GroupConfig, now: Instant) {
        for (id, group) in hard.groups() {
            let Some(group) = group.consumer_group() else { continue };
            self.readers.update(id, None, Some(group));
            let config = self.config_of(id, config);
            let live = self.groups.entry(id.clone()).or_insert_with(LiveConsumerGroup::loaded);
            live.load(group, config.session_timeout.span, now);
            self.settle(id, 0);
        }
    }

    /// The cluster's topics.
    pub(in crate::group) fn topics(&self) -> &Topics {
        &self.topics
    }

    /// The same, for hashes that groups of other types need.
    pub(in crate::group) fn topics_mut(&mut self) -> &mut Topics {
        &mut self.topics
    }

    /// Runs a step on one group, and writes its records unless it fails. Returns the group as well if it has become a classic
    /// one by that.
    pub(in crate::group) fn run<T, E>(
        &mut self,
        target: TargetGroup<'_>,
        context: CommandContext<'_>,
        step: impl FnOnce(&mut Turn<'_>) -> Result<T, E>,
    ) -> Result<(T, Option<Downgraded>), E> {
        let TargetGroup { id, group, records } = target;
        let CommandContext { hard, config, now, events, out } = context;
        let own = self.config_of(id, config);
        let known = hard.group(id).and_then(HardGroup::consumer_group);
        let live = self.groups.entry(id.clone()).or_default();
        let members = live.members.len();
        if known.is_none() {
            // The members of a group that was a classic one.
            *live = LiveConsumerGroup::loaded();
            live.load(&group, own.session_timeout.span, now.mono);
        }
        let mut turn = Turn {
            id,
            group,
            records,
            live,
            config: own,
            record_bytes_max: config.append_bytes_max,
            members_of_shard: self.members,
            topics: &mut self.topics,
            now,
            events,
            has_new_target: false,
        };
        let result = step(&mut turn);
        let classic = result.as_ref().ok().and_then(|_| turn.downgraded(config.size_max));
        let Turn { group, records, .. } = turn;
        let changed = if let Cow::Owned(group) = group { Some(group) } else { None };
        if result.is_err() && known.is_none() {
            *live = LiveConsumerGroup::default();
        }
        self.settle(id, members);
        let value = result?;
        if let Some((classic, known)) = classic.zip(known) {
            hit!(consumer_group_downgraded);
            out.records
                .extend(known.tombstones().map(|record| Record::Consumer { group: id.clone(), record }));
            let metadata = Some(classic.live.metadata(now.wall));
            out.record(Record::GroupMetadata { group: id.clone(), metadata });
            self.forget(id, known);
            return Ok((value, Some(classic)));
        }
        if let Some(group) = &changed {
            self.readers.update(id, known, Some(group));
        }
        out.records.extend(records);
        Ok((value, None))
    }

    fn config_of(&self, id: &GroupId, config: &GroupConfig) -> ConsumerConfig {
        config.consumer.with(self.overrides(id))
    }

    fn overrides(&self, id: &GroupId) -> ConsumerGroupOverrides {
        let set = self.topics.image().and_then(|image| image.overrides(ResourceKind::Group, id.as_str()));
        set.map(|set| ConsumerGroupOverrides::resolve(set)).unwrap_or_default()
    }

    /// True if offsets of the group can be set while it has members, whatever protocol they use.
    pub(in crate::group) fn has_live_resets(&self, id: &GroupId) -> bool {
        self.overrides(id).has_live_resets
    }

    /// Updates the alarm of a group after a step, before which it had so many members.
    fn settle(&mut self, id: &GroupId, members: usize) {
        let Some(live) = self.groups.get_mut(id) else { return };
        self.members = self.members - members + live.members.len();
        let due = live.members.due().filter(|_| !live.members.is_idle());
        self.alarms.set(id, &mut live.alarm, due);
        if live.members.is_idle() {
            self.groups.remove(id);
        }
    }

    /// Forgets a group that is deleted or becomes a group of another kind.
    pub(in crate::group) fn forget(&mut self, id: &GroupId, group: &ConsumerGroup) {
        self.readers.update(id, Some(group), None);
        if let Some(live) = self.groups.remove(id) {
            self.members -= live.members.len();
            self.alarms.remove(id, live.alarm);
        }
    }

    /// Forgets all groups, but not the topics.
    pub(in crate::group) fn clear(&mut self) {
        let topics = core::mem::take(&mut self.topics);
        *self = Self { topics, ..Self::default() };
    }

    // --- time ---

    pub(in crate::group) fn due(&self, now: Instant) -> Vec<GroupId> {
        self.alarms.due(now)
    }

    pub(in crate::group) fn wake_at(&self) -> Option<Instant> {
        self.alarms.first()
    }

    // --- metadata ---

    /// Takes newer metadata. Groups whose topics have changed compare them on the next heartbeat.
    pub(in crate::group) fn take_metadata(&mut self, change: &MetadataChange) {
        let old = self.topics.image().cloned();
        match self.topics.update(change) {
            AffectedGroups::All => self.groups.values_mut().for_each(|live| live.is_stale = true),
            AffectedGroups::Subscribers => {
                for id in change.topics.iter().flat_map(|topic| self.readers.of_topic(topic)) {
                    if let Some(live) = self.groups.get_mut(id) {
                        live.is_stale = true;
                    }
                }
            }
        }
        let exists = |topic: &&_| change.image.topic(AsRef::as_ref(*topic)).is_some();
        let is_new = |topic: &&_| old.as_ref().is_some_and(|old| old.topic(AsRef::as_ref(*topic)).is_none());
        let new: Vec<_> = change.topics.iter().filter(exists).filter(is_new).collect();
        if new.is_empty() {
            return;
        }
        for id in self.readers.of_patterns() {
            let Some(live) = self.groups.get_mut(id) else { continue };
            live.new_topics.extend(new.iter().map(|topic| (*topic).clone()));
            if live.new_topics.len() > NEW_TOPICS_MAX {
                live.new_topics.clear();
                live.matched_at = None;
            }
        }
    }
}
