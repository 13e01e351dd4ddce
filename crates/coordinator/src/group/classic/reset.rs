//! Members of a classic group give up partitions whose offsets were reset, and get them again.
//!
//! Most members give up everything before they join a rebalance, so one rebalance is enough. Cooperative members keep what they
//! have. The coordinator leaves the partitions out of the assignment of the member that has them. The member revokes them and
//! joins again, and the next rebalance assigns them as partitions without an owner.

use super::live::{LiveGroup, Phase};
use super::subscription::{read_assignment_and_data, read_subscription, write_assignment_and_data};
use super::turn::Turn;
use crate::group::event::Reason;
use crate::group::ids::{MemberId, TopicName};
use crate::group::reset::ResetPartition;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use base::{PartitionIndex, hit};
use bytes::Bytes;

/// The assignors of Kafka's clients. librdkafka adds data to assignments, but does not read it.
const PLAIN: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

impl LiveGroup {
    /// True for consumers whose assignments the coordinator can change. Those of Kafka Streams have data about the partitions.
    pub(in crate::group) fn can_reset(&self) -> bool {
        let is_plain = self.protocol.as_ref().is_some_and(|name| PLAIN.contains(&name.as_str()));
        let can_change = |assignment: &Bytes| {
            read_assignment_and_data(assignment.clone()).is_some_and(|(_, data)| is_plain || data.is_empty())
        };
        let mut members = self.roster.iter();
        self.is_consumer()
            && !self.roster.is_empty()
            && members.all(|(_, member)| can_change(&member.assignment))
    }
}

impl Turn<'_> {
    pub(in crate::group) fn take_back(&mut self, set: Vec<ResetPartition>) {
        self.live.resets.extend(set.into_iter().map(|(name, _, partition)| (name, partition)));
        if !matches!(self.live.phase, Phase::PreparingRebalance { .. }) {
            self.prepare_rebalance(Reason::OffsetsReset);
        }
    }

    /// Leaves partitions whose offsets were reset out of the assignments of members that still have them. The others have been
    /// given up by everybody.
    pub(super) fn withhold_resets(&mut self, assignments: &mut BTreeMap<MemberId, Bytes>) {
        let resets = core::mem::take(&mut self.live.resets);
        if resets.is_empty() {
            return;
        }
        let protocol = self.live.protocol.as_ref();
        for (id, assignment) in assignments {
            let metadata = self.live.roster.get(id).map(|member| member.metadata(protocol));
            let Some(subscription) = metadata.and_then(read_subscription) else { continue };
            let Some((partitions, data)) = read_assignment_and_data(assignment.clone()) else { continue };
            let kept: BTreeSet<_> =
                subscription.owned.into_iter().filter(|owned| resets.contains(owned)).collect();
            let (withheld, rest): (Vec<_>, Vec<_>) =
                partitions.into_iter().partition(|partition| kept.contains(partition));
            if !withheld.is_empty() {
                hit!(reset_partition_withheld);
                *assignment = write_assignment_and_data(subscription.version, &by_topic(rest), &data);
                self.live.resets.extend(withheld);
            }
        }
    }
}

fn by_topic(partitions: Vec<(TopicName, PartitionIndex)>) -> Vec<(TopicName, Vec<PartitionIndex>)> {
    let mut topics: BTreeMap<TopicName, Vec<PartitionIndex>> = BTreeMap::new();
    for (name, partition) in partitions {
        topics.entry(name).or_default().push(partition);
    }
    topics.into_iter().collect()
}
