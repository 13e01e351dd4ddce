//! The target assignment: which partitions each member shall have.

use super::partitions::Partitions;
use super::record::{ConsumerRecord, TargetEpoch};
use super::turn::Turn;
use crate::group::assignor::{Partition, Rack, Spec, Subscription};
use crate::group::event::Event;
use crate::group::ids::{Generation, MemberId, RackId, TopicName, TopicPattern};
use crate::group::topics::racks_of;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{PartitionIndex, Timestamp, TopicId};
use cluster::{Image, Topic};

/// The number of the subscription with these names and this regular expression.
type Subscriptions<'g> = Vec<(&'g Arc<[TopicName]>, Option<&'g TopicPattern>)>;

impl Turn<'_> {
    /// Computes the assignment of the group's epoch, unless it is there or the last one is too recent.
    pub(super) fn renew_target(&mut self) {
        let epoch = self.group.epoch().epoch;
        let is_early = |at| self.now.mono < at + self.config.assignment_interval.span;
        if self.group.target_epoch().epoch >= epoch || self.live.assigned_at.is_some_and(is_early) {
            return;
        }
        let Some(image) = self.topics.image().cloned() else { return };
        for (id, target) in self.compute_target(&image) {
            if self.group.target(&id).is_none_or(|old| **old != target) {
                self.write(ConsumerRecord::Target(id, Some(Arc::new(target))));
            }
        }
        let timestamp = Some(self.now.wall.max(Timestamp(0)));
        self.write(ConsumerRecord::TargetEpoch(Some(TargetEpoch { epoch, timestamp })));
        self.has_new_target = true;
        self.events.push(Event::Formed {
            group: self.id.clone(),
            generation: Generation(epoch.0),
            members: self.group.members().len(),
        });
    }

    /// True if the target is that of the group's epoch, and the assignor would not change it.
    pub(super) fn is_target_current(&self) -> bool {
        let is_same =
            |(id, target): &(MemberId, Partitions)| self.group.target(id).is_some_and(|old| **old == *target);
        self.group.target_epoch().epoch == self.group.epoch().epoch
            && self.topics.image().is_some_and(|image| self.compute_target(image).iter().all(is_same))
    }

    fn compute_target(&self, image: &Image) -> Vec<(MemberId, Partitions)> {
        let (mut spec, topics) = self.spec(image);
        self.assignor().assign(&mut spec);
        let mut targets = alloc::vec![Partitions::default(); spec.members.len()];
        for (topic, partitions) in topics.iter().zip(&spec.topics) {
            for (index, partition) in (0..).map(PartitionIndex).zip(&spec.partitions[partitions.clone()]) {
                if let Some(member) = partition.member {
                    targets[member].insert(topic.id, index, ());
                }
            }
        }
        self.group.members().map(|(id, _)| id.clone()).zip(targets).collect()
    }

    /// The group and its topics as the assignors see them.
    fn spec<'i>(&self, image: &'i Image) -> (Spec, Vec<&'i Arc<Topic>>) {
        let mut spec = Spec::default();
        let (known, members) = self.subscriptions();
        let mut racks = BTreeMap::new();
        for (_, member) in self.group.members() {
            spec.members.push(member.rack.as_ref().map(|rack| number(&mut racks, rack.as_str())));
        }
        let selected: Vec<_> =
            known.iter().map(|(names, pattern)| self.selected(image, names, *pattern)).collect();
        let all: BTreeSet<TopicId> = selected.iter().flatten().copied().collect();
        let topics: Vec<_> = all.iter().filter_map(|id| image.topic_by_id(*id)).collect();
        let numbers: BTreeMap<_, _> =
            topics.iter().enumerate().map(|(number, topic)| (topic.id, number)).collect();
        for (members, topics) in members.into_iter().zip(selected) {
            let mut topics: Vec<_> = topics.iter().filter_map(|id| numbers.get(id).copied()).collect();
            topics.sort_unstable();
            topics.dedup();
            spec.subscriptions.push(Subscription { members, topics });
        }
        for topic in &topics {
            let start = spec.partitions.len();
            spec.partitions.extend(topic.partitions.iter().map(|partition| Partition {
                member: None,
                // Racks without members make no difference.
                racks: racks_of(image, partition).filter_map(|rack| racks.get(rack).copied()).collect(),
            }));
            spec.topics.push(start..spec.partitions.len());
        }
        self.add_owners(&mut spec, &numbers);
        (spec, topics)
    }

    /// The distinct subscriptions, and the members that have each.
    fn subscriptions(&self) -> (Subscriptions<'_>, Vec<Vec<usize>>) {
        let (mut known, mut members) = (Subscriptions::new(), Vec::<Vec<usize>>::new());
        for (number, (_, member)) in self.group.members().enumerate() {
            let pattern = member.pattern.as_ref();
            // Equal lists are the same one, so this compares no names.
            let same = known
                .iter()
                .position(|(names, other)| Arc::ptr_eq(names, &member.topics) && *other == pattern);
            let same = same.unwrap_or_else(|| {
                known.push((&member.topics, pattern));
                members.push(Vec::new());
                known.len() - 1
            });
            members[same].push(number);
        }
        (known, members)
    }

    /// The topics that a subscription selects, as far as they exist.
    fn selected(&self, image: &Image, names: &[TopicName], pattern: Option<&TopicPattern>) -> Vec<TopicId> {
        let selected = pattern.and_then(|pattern| self.group.pattern(pattern));
        let names = names.iter().chain(selected.into_iter().flat_map(|selected| &selected.topics));
        names.filter_map(|name| image.topic(name.as_str())).map(|topic| topic.id).collect()
    }

    /// Adds who shall have each partition now.
    fn add_owners(&self, spec: &mut Spec, topics: &BTreeMap<TopicId, usize>) {
        for (member, (id, _)) in self.group.members().enumerate() {
            for (topic, partitions) in self.group.target(id).into_iter().flat_map(|target| target.topics()) {
                let Some(range) = topics.get(&topic).map(|number| spec.topics[*number].clone()) else {
                    continue;
                };
                for index in partitions.keys() {
                    let at = usize::try_from(index.0).ok().and_then(|index| range.clone().nth(index));
                    at.into_iter().for_each(|at| spec.partitions[at].member = Some(member));
                }
            }
        }
    }
}

fn number(racks: &mut BTreeMap<RackId, Rack>, rack: &str) -> Rack {
    if let Some(known) = racks.get(rack) {
        return *known;
    }
    let new = Rack(racks.len());
    racks.insert(RackId::from(rack), new);
    new
}
