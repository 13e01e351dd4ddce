//! The assignor `simple`: each partition has a member, and each member has a partition of each of its topics.

use super::Share;
use crate::group::assignor::distribute;
use crate::group::roster::Roster;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use cluster::Image;
use wire::stored::share_group::{ShareGroupTargetAssignmentMemberValue as Target, TopicPartitions};

/// The targets of all members, in their order.
pub(super) fn assign(group: &Roster<Share>, image: &Image) -> Vec<Target> {
    let mut targets = alloc::vec![Target::default(); group.members.len()];
    let mut slots = 0;
    for (id, topic) in group.state_topics().into_iter().filter(|(id, _)| image.topic_by_id(*id).is_some()) {
        let partitions: Vec<i32> = topic.usable().collect();
        let members = group.members.iter().enumerate();
        let members = members.filter(|(_, (_, member))| member.subscribed_topic_names.contains(&topic.name));
        // Each subscriber's number, and the positions of the partitions that it has.
        let members: Vec<(usize, Vec<usize>)> = members
            .map(|(number, (member, _))| {
                let topics =
                    group.targets.get(member).into_iter().flat_map(|target| &target.topic_partitions);
                let had = topics.filter(|it| it.topic_id == id.0).flat_map(|it| &it.partitions);
                (number, had.filter_map(|index| partitions.binary_search(index).ok()).collect())
            })
            .collect();
        if members.is_empty() || partitions.is_empty() {
            continue;
        }
        let mut shares = BTreeMap::<usize, Vec<i32>>::new();
        for (member, partition) in pairs(&members, partitions.len(), slots) {
            shares.entry(members[member].0).or_default().push(partitions[partition]);
        }
        slots += partitions.len();
        for (member, partitions) in shares {
            let share = TopicPartitions { topic_id: id.0, partitions, ..TopicPartitions::default() };
            targets[member].topic_partitions.push(share);
        }
    }
    targets
}

/// The positions of members and their partitions. `first` rotates the members that get one more.
fn pairs(members: &[(usize, Vec<usize>)], partitions: usize, first: usize) -> Vec<(usize, usize)> {
    if members.len() >= partitions {
        let chosen = distribute(members.len(), (partitions, 0), &[&|member| members[member].1.clone()]);
        return chosen.into_iter().enumerate().collect();
    }
    let mut owners = alloc::vec![Vec::new(); partitions];
    for (member, (_, had)) in members.iter().enumerate() {
        had.iter().for_each(|partition| owners[*partition].push(member));
    }
    let chosen = distribute(partitions, (members.len(), first), &[&|partition| owners[partition].clone()]);
    chosen.into_iter().zip(0..).collect()
}
