//! ConsumerGroupDescribe.

use super::partitions::{PartitionMap, Partitions};
use super::reply::{DescribedConsumer, DescribedConsumerGroup, DescribedPartitions};
use super::state::ConsumerGroup;
use super::turn::Turn;
use crate::group::ids::{GroupId, MemberId, TopicName};
use alloc::vec::Vec;
use cluster::Image;

impl Turn<'_> {
    /// All about the group. Topics that are deleted are left out.
    pub(super) fn describe(&self) -> DescribedConsumerGroup {
        let image = self.topics.image();
        DescribedConsumerGroup {
            group: GroupId::clone(self.id),
            state: self.group.state(),
            epoch: self.group.epoch().epoch,
            assignment_epoch: self.group.target_epoch().epoch,
            assignor: self.assignor().name(),
            members: self
                .group
                .members()
                .map(|(id, _)| describe_member(&self.group, id, image.map(|i| &**i)))
                .collect(),
        }
    }
}

fn describe_member(group: &ConsumerGroup, id: &MemberId, image: Option<&Image>) -> DescribedConsumer {
    let assignment = group.assignment(id);
    let owned: Partitions = assignment.owned().map(|(topic, partition)| (topic, partition, ())).collect();
    DescribedConsumer {
        id: id.clone(),
        member: group.member(id).cloned().unwrap_or_default(),
        epoch: assignment.epoch,
        assignment: named(&owned, image),
        target: group.target(id).map(|target| named(target, image)).unwrap_or_default(),
    }
}

fn named<V>(partitions: &PartitionMap<V>, image: Option<&Image>) -> Vec<DescribedPartitions> {
    let known = partitions.topics().filter_map(|(id, partitions)| {
        let name = TopicName::from(&*image?.topic_by_id(id)?.name);
        Some(DescribedPartitions { id, name, partitions: partitions.keys().copied().collect() })
    });
    known.collect()
}
