//! Keeps the positions of groups in deleted topics, and gives them back when a topic is restored
//! (`docs/internals/design/coordinators.md`).
//!
//! Before the tombstone, the log gets a commit of the offset −1, which means "no offset" to clients and to earlier releases.
//! Its metadata has the real offset, and its key has the topic's id as the name, so commits in a new topic do not replace it.
//! Retained offsets belong to no group's state, so no request or metric shows them.

use super::delete::tombstone;
use crate::group::command::MetadataChange;
use crate::group::hard::{Hard, HardGroup};
use crate::group::ids::{GroupId, TopicName};
use crate::group::record::{CommittedOffset, OffsetKey, Record};
use crate::group::shard::Shard;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{EndOffset, PartitionIndex, Timestamp};
use cluster::config::EPOCH_MARGIN;
use cluster::{Image, Topic};
use wire::limits::STRING_BYTES_MAX;

const PREFIX: &str = "ottla.deleted:";
const NO_OFFSET: EndOffset = EndOffset(-1);

impl CommittedOffset {
    /// The record that retains this offset from `now` on.
    pub(in crate::group) fn retain(
        &self,
        group: &GroupId,
        partition: PartitionIndex,
        now: Timestamp,
    ) -> Record {
        let topic = format!("{}", self.topic_id.0).as_str().into();
        let key = OffsetKey { group: group.clone(), topic, partition };
        let metadata = format!("{PREFIX}{}:{}", self.offset.0, self.metadata.as_str());
        let value = (metadata.len() <= STRING_BYTES_MAX).then(|| Self {
            offset: NO_OFFSET,
            metadata: metadata.as_str().into(),
            commit_timestamp: now,
            expire_timestamp: None,
            ..self.clone()
        });
        Record::OffsetCommit { key, value }
    }

    /// The offset that a stored value retains, if it is no ordinary commit.
    pub(in crate::group) fn retained(&self) -> Option<Self> {
        let rest = self.metadata.as_str().strip_prefix(PREFIX).filter(|_| self.offset == NO_OFFSET)?;
        let (offset, metadata) = rest.split_once(':')?;
        Some(Self { offset: EndOffset(offset.parse().ok()?), metadata: metadata.into(), ..self.clone() })
    }
}

impl Hard {
    pub(in crate::group) fn retained_by<'a>(
        &'a self,
        group: &'a GroupId,
    ) -> impl Iterator<Item = (&'a OffsetKey, &'a CommittedOffset)> {
        let first = OffsetKey { group: group.clone(), topic: "".into(), partition: PartitionIndex(i32::MIN) };
        self.retained().range(first..).take_while(move |(key, _)| key.group == *group)
    }
}

/// Whether an offset in a deleted topic applies to a restored one. A partition with a low epoch was restored empty.
pub(in crate::group) fn continues(topic: &Topic, index: PartitionIndex, offset: &CommittedOffset) -> bool {
    topic.restored_from == Some(offset.topic_id)
        && topic.partition(index).is_some_and(|state| state.leader_epoch.0 >= EPOCH_MARGIN)
}

/// The restored topics that are new since `before`.
pub(in crate::group) fn newly_restored(
    before: Option<&Arc<Image>>,
    change: &MetadataChange,
) -> Vec<Arc<Topic>> {
    let is_new = |topic: &&Arc<Topic>| {
        topic.restored_from.is_some() && before.is_none_or(|before| before.topic_by_id(topic.id).is_none())
    };
    match before {
        None => change.image.topics().filter(is_new).cloned().collect(),
        Some(_) => change
            .topics
            .iter()
            .filter_map(|name| change.image.topic(name.as_str()))
            .filter(is_new)
            .cloned()
            .collect(),
    }
}

impl Shard<'_> {
    /// Commits the offsets that consumer and streams groups had in the deleted topic, unless they have newer ones.
    pub(in crate::group) fn restore_offsets(&mut self, topic: &Topic) {
        let (hard, name) = (self.hard, TopicName::from(&*topic.name));
        let retained =
            hard.retained().iter().map(|(key, offset)| (&key.group, &key.topic, key.partition, offset));
        // A shard that had no leader during the deletion still has ordinary offsets.
        let stale = hard.groups().flat_map(|(id, group)| {
            group
                .offsets()
                .iter()
                .flat_map(move |(old, all)| all.iter().map(move |(index, offset)| (id, old, *index, offset)))
        });
        for (id, old, partition, offset) in
            retained.chain(stale).filter(|(_, _, index, offset)| continues(topic, *index, offset))
        {
            let group = hard.group(id);
            let has_newer = group
                .and_then(|group| group.offset(&name, partition))
                .is_some_and(|own| own.topic_id == topic.id);
            if has_newer || group.and_then(HardGroup::share_group).is_some() {
                continue;
            }
            let value =
                CommittedOffset { topic_id: topic.id, commit_timestamp: self.now.wall, ..offset.clone() };
            let key = OffsetKey { group: id.clone(), topic: name.clone(), partition };
            self.out.record(Record::OffsetCommit { key, value: Some(value) });
            self.out.records.extend((*old != name).then(|| tombstone(id, old, partition)));
        }
    }

    /// Removes the offsets of topics that were deleted more than `offsets.retention.minutes` ago.
    pub(in crate::group) fn expire_retained_offsets(&mut self) {
        let retention = self.soft.config().offsets_retention;
        let expired = self
            .hard
            .retained()
            .iter()
            .filter(|(_, offset)| offset.commit_timestamp.plus(retention) <= self.now.wall);
        self.out
            .records
            .extend(expired.map(|(key, _)| Record::OffsetCommit { key: key.clone(), value: None }));
    }
}
