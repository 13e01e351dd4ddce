//! Pools: topics with the same subscribers, whose partitions can be exchanged freely among these.

use super::{Assignor, Rack, Spec};
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The partitions of some topics, and the members that subscribe to all of these topics.
#[derive(Debug)]
pub(super) struct Pool {
    /// In ascending order.
    pub(super) members: Vec<usize>,
    pub(super) items: Vec<Item>,
}

/// What is assigned as a whole: a partition, or the partitions with the same number of several topics.
#[derive(Debug)]
pub(super) struct Item {
    /// Items with the same number here follow each other. A member keeps a part of each.
    pub(super) topic: usize,
    pub(super) partitions: Vec<usize>,
    /// Where most of the partitions have a replica.
    pub(super) racks: Vec<Rack>,
}

/// The pools of a group, those with the fewest members first: they have the least choice. Takes partitions away from members
/// that do not subscribe to them.
pub(super) fn pools(assignor: Assignor, spec: &mut Spec) -> Vec<Pool> {
    let mut subscribers = vec![Vec::new(); spec.topics.len()];
    for (number, subscription) in spec.subscriptions.iter().enumerate() {
        subscription.topics.iter().for_each(|topic| subscribers[*topic].push(number));
    }
    let mut alike = BTreeMap::<_, Vec<usize>>::new();
    for (topic, subscriptions) in subscribers.into_iter().enumerate() {
        let size = match assignor {
            Assignor::Uniform => 0,
            Assignor::Range => spec.topics[topic].len(),
        };
        alike.entry((subscriptions, size)).or_default().push(topic);
    }
    let mut pools = Vec::new();
    for ((subscriptions, _), topics) in alike {
        let subscriptions = subscriptions.iter().map(|number| &spec.subscriptions[*number]);
        let mut members: Vec<_> = subscriptions.flat_map(|same| same.members.iter().copied()).collect();
        members.sort_unstable();
        for partition in topics.iter().flat_map(|topic| spec.topics[*topic].clone()) {
            let member = &mut spec.partitions[partition].member;
            *member = member.filter(|member| members.binary_search(member).is_ok());
        }
        if !members.is_empty() {
            pools.push(Pool { members, items: items(assignor, spec, &topics) });
        }
    }
    pools.sort_by_key(|pool| pool.members.len());
    pools
}

fn items(assignor: Assignor, spec: &Spec, topics: &[usize]) -> Vec<Item> {
    let item =
        |topic, partitions: Vec<usize>| Item { topic, racks: common_racks(spec, &partitions), partitions };
    match assignor {
        Assignor::Uniform => {
            let partitions = topics
                .iter()
                .flat_map(|topic| spec.topics[*topic].clone().map(|partition| (*topic, partition)));
            partitions.map(|(topic, partition)| item(topic, vec![partition])).collect()
        }
        Assignor::Range => {
            let size = topics.first().map_or(0, |topic| spec.topics[*topic].len());
            let numbered = |index| topics.iter().map(|topic| spec.topics[*topic].start + index).collect();
            (0..size).map(|index| item(0, numbered(index))).collect()
        }
    }
}

/// The racks in which the most of these partitions have a replica.
fn common_racks(spec: &Spec, partitions: &[usize]) -> Vec<Rack> {
    let mut counts = BTreeMap::<Rack, usize>::new();
    for partition in partitions {
        let mut racks = spec.partitions[*partition].racks.clone();
        racks.sort_unstable();
        racks.dedup();
        racks.into_iter().for_each(|rack| *counts.entry(rack).or_default() += 1);
    }
    let most = counts.values().copied().max();
    let mut racks: Vec<_> = counts.into_iter().filter(|(_, count)| Some(*count) == most).collect();
    racks.sort_by_key(|(rack, count)| (Reverse(*count), *rack));
    racks.into_iter().map(|(rack, _)| rack).collect()
}
