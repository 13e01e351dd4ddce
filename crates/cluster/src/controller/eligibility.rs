//! Completes every decision with what the settings imply for elections.
//!
//! A partition without a leader gets an unclean election if its settings allow one. Eligible replicas (KIP-966) are
//! dropped as soon as the leader commits without them: after `min.insync.replicas` was lowered, or under a leader with a
//! lower value than other brokers.

use super::VolatileState;
use super::settings::Settings;
use crate::config::{ResourceKind, affects_elections};
use crate::image::{Delta, Image, Topic};
use crate::partition::PartitionState;
use crate::record::Record;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use base::{PartitionIndex, TopicId};

/// Appends the changes of partitions that follow from the records of a decision.
pub(super) fn reconcile(before: &Image, soft: &VolatileState, records: &mut Vec<Record>) {
    let affected = affected(before, records);
    if affected.is_empty() {
        return;
    }
    let mut image = before.clone();
    for record in &*records {
        image.replay(record, &mut Delta::default());
    }
    let changes = affected.into_iter().filter_map(|(id, index)| {
        let topic = image.topic_by_id(id)?;
        let state = topic.partition(index)?;
        let settings = Settings::new(&image, soft).topic(topic);
        let state = match state.leader {
            Some(leader) => state.without_stale_eligible(settings.min_isr_on(leader, state)),
            None => state
                .before_unclean_election()
                .elect_unclean(|id| image.serves(id))
                .filter(|_| settings.allows_unclean_election(state)),
        }?;
        Some(Record::Partition { topic: id, index, state })
    });
    records.extend(changes);
}

/// The degraded partitions whose state, settings or brokers the records change.
fn affected(image: &Image, records: &[Record]) -> BTreeSet<(TopicId, PartitionIndex)> {
    let mut affected = BTreeSet::new();
    let mut affects_all = false;
    for record in records {
        affects_all |=
            matches!(record, Record::RegisterBroker(_) | Record::BrokerFence { fenced: false, .. });
        if let Record::Partition { topic, index, state } = record
            && is_degraded(state)
        {
            affected.insert((*topic, *index));
        } else if let Record::Config { resource, key, .. } = record
            && affects_elections(key)
        {
            affects_all |= resource.kind == ResourceKind::Broker;
            affected.extend(image.topic(&resource.name).into_iter().flat_map(|topic| degraded(topic)));
        }
    }
    if affects_all {
        affected.extend(image.topics().flat_map(|topic| degraded(topic)));
    }
    affected
}

fn degraded(topic: &Topic) -> impl Iterator<Item = (TopicId, PartitionIndex)> {
    let all = (0..).map(PartitionIndex).zip(&topic.partitions);
    all.filter(|(_, state)| is_degraded(state)).map(|(index, _)| (topic.id, index))
}

const fn is_degraded(state: &PartitionState) -> bool {
    state.leader.is_none() || !state.elr.is_empty()
}
