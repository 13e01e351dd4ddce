//! Carries the start offsets of a share group from a deleted topic to the restored one.
//!
//! The start offsets are read and [retained](crate::group::offsets) before the state of a deleted topic is deleted. The state of the
//! restored topic is initialized with them, and then they are removed. Until then no member is assigned its partitions.

use super::{Share, ShareOffsets, StateAction, StateWork};
use crate::group::ids::GroupId;
use crate::group::offsets::continues;
use crate::group::record::{CommittedOffset, OffsetKey, Record};
use crate::group::roster::Turn;
use crate::group::shard::Shard;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{EndOffset, TopicId};
use cluster::Topic;
use wire::ErrorCode;

impl Shard<'_> {
    /// Initializes the states in restored topics, also for groups without members.
    pub(in crate::group) fn restore_share_states(&mut self) {
        let (hard, restored) = (self.hard, core::mem::take(&mut self.soft.restored));
        let groups = hard.groups().take_while(|_| !restored.is_empty());
        for (id, _) in groups.filter(|(_, group)| group.share_group().is_some()) {
            let _without_metadata = self.with_roster::<Share, _>(id, false, |turn| {
                turn.restore_states(&restored);
                Ok(())
            });
        }
    }

    /// Takes the start offsets that [`Turn::read_deleted`] has asked for, and deletes the states.
    pub(super) fn retain_start_offsets(&mut self, id: &GroupId, results: &ShareOffsets) {
        // A share coordinator of an earlier release does not report the state of a deleted topic.
        let failed = results
            .iter()
            .filter(|(_, result)| result.is_err_and(|code| code != ErrorCode::UnknownTopicOrPartition));
        let failed: BTreeSet<TopicId> = failed.map(|((topic, _), _)| *topic).collect();
        let Some(group) = self.hard.group(id).and_then(|group| group.share_group()) else { return };
        let (topics, mut read) = (group.state_topics(), BTreeSet::new());
        for (&(topic_id, partition), result) in
            results.iter().filter(|((topic, _), _)| !failed.contains(topic))
        {
            if topics.get(&topic_id).is_none_or(|topic| topic.is_deleting) {
                continue;
            }
            read.insert(topic_id);
            let Some(found) = result.ok().filter(|found| found.start >= 0) else { continue };
            let offset = CommittedOffset {
                offset: EndOffset(found.start),
                leader_epoch: None,
                metadata: "".into(),
                commit_timestamp: self.now.wall,
                expire_timestamp: None,
                topic_id,
            };
            self.out.record(offset.retain(id, partition, self.now.wall));
        }
        let _without_metadata = self
            .with_roster::<Share, _>(id, false, |turn| Ok(turn.delete(|topic| read.contains(&topic), None)));
    }
}

impl Turn<'_, Share> {
    /// Asks for the start offsets in deleted topics, and returns these topics. Their states have to stay until the reply.
    pub(super) fn read_deleted(&mut self) -> BTreeSet<TopicId> {
        let mut topics = self.group.state_topics();
        topics.retain(|id, topic| !topic.is_deleting && self.image.topic_by_id(*id).is_none());
        self.ask(StateAction::Retain, topics.iter().flat_map(|(id, topic)| topic.all(*id)).collect(), None);
        topics.into_keys().collect()
    }

    /// Whether a topic is restored, and the start offsets in the deleted one are not retained yet.
    pub(super) fn awaits_start_offsets(&self, topic: &Topic) -> bool {
        topic.restored_from.is_some_and(|deleted| {
            self.image.topic_by_id(deleted).is_none()
                && self.group.state_topics().get(&deleted).is_some_and(|old| !old.is_deleting)
        })
    }

    pub(super) fn retained_start(&self, topic: &Topic, index: i32) -> Option<i64> {
        topic.restored_from?;
        let mut all = self.hard.retained_by(self.id);
        all.find(|(key, offset)| key.partition.0 == index && continues(topic, key.partition, offset))
            .map(|(_, start)| start.offset.0)
    }

    /// Continues after other work. Returns the tombstones of the retained offsets that are no longer needed.
    pub(super) fn settle_retained(&mut self, work: &StateWork, is_group_deleted: bool) -> Vec<Record> {
        let (hard, id, image) = (self.hard, self.id, self.image);
        if work.action == StateAction::Describe || hard.retained_by(id).next().is_none() {
            return Vec::new();
        }
        let restored: Vec<_> =
            image.topics().filter(|topic| topic.restored_from.is_some()).cloned().collect();
        // The topic may have been restored before its start offsets were read.
        if work.action == StateAction::Delete && work.request.is_none() {
            self.restore_states(&restored);
        }
        let states = self.group.state_topics();
        let is_used = |key: &OffsetKey, offset| {
            let successors = restored.iter().filter(|topic| continues(topic, key.partition, offset));
            successors
                .filter_map(|topic| states.get(&topic.id))
                .any(|state| state.partitions.get(&key.partition.0) == Some(&true))
        };
        let spent = hard.retained_by(id).filter(|(key, offset)| is_group_deleted || is_used(key, offset));
        spent.map(|(key, _)| Record::OffsetCommit { key: key.clone(), value: None }).collect()
    }

    fn restore_states(&mut self, restored: &[Arc<Topic>]) {
        if restored.iter().any(|topic| self.awaits_start_offsets(topic)) {
            self.read_deleted();
        }
        let (mut topics, mut missing) = (self.group.state_topics(), Vec::new());
        for (key, start) in self.hard.retained_by(self.id) {
            let Some(topic) = restored.iter().find(|topic| continues(topic, key.partition, start)) else {
                continue;
            };
            let known = topics.entry(topic.id).or_default();
            known.name = (&*topic.name).into();
            if !known.is_deleting && !*known.partitions.entry(key.partition.0).or_insert(false) {
                missing.push((topic.id, key.partition, start.offset.0));
            }
        }
        self.write_state_topics(&topics);
        self.ask(StateAction::Initialize(self.group.epoch().epoch.0), missing, None);
    }
}
