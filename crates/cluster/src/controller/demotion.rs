//! Completes every decision with what demotions imply. Because this runs last, no election, balancer or
//! reassignment can leave a demoted broker as the leader while a better replica is in sync.

use super::VolatileState;
use super::settings::min_isr_of;
use crate::config::{DEGRADED_KEY, DEMOTED_KEY, ResourceKind, affects_elections};
use crate::health::Demotions;
use crate::image::{Delta, Image};
use crate::partition::PartitionState;
use crate::record::{Record, Resource};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, TopicId, planted};

/// Appends the changes of leaders and ISRs that follow from the records of a decision.
pub(super) fn reconcile(before: &Image, soft: &VolatileState, records: &mut Vec<Record>) {
    if records.is_empty() || planted!(I1) {
        return;
    }
    let sets = |is_meant: fn(&str) -> bool| {
        records.iter().any(|record| matches!(record, Record::Config { key, .. } if is_meant(key)))
    };
    let (earlier, has_changed) =
        (Demotions::of(before), sets(|key| [DEMOTED_KEY, DEGRADED_KEY].contains(&key)));
    if earlier.0.is_empty() && !has_changed {
        return;
    }
    let mut image = before.clone();
    records.iter().for_each(|record| image.replay(record, &mut Delta::default()));
    let demotions = Demotions::of(&image);
    let is_reinstated = |id: BrokerId| {
        earlier.0.get(&id).is_some_and(|it| it.is_manual) && !demotions.contains(id) && image.serves(id)
    };
    let affected = if has_changed || sets(affects_elections) { all(&image) } else { changed(records) };
    records.extend(affected.into_iter().filter_map(|(id, index)| {
        let topic = image.topic_by_id(id)?;
        let state = topic.partition(index)?;
        let state = state.prefer(is_reinstated).or_else(|| {
            state.isr.iter().find(|id| demotions.contains(**id))?;
            demotions.steer(state, min_isr_of(&image, soft, topic, state), |id| image.serves(id))
        })?;
        Some(Record::Partition { topic: id, index, state })
    }));
}

fn all(image: &Image) -> BTreeSet<(TopicId, PartitionIndex)> {
    let indexes = |count| (0..).map(PartitionIndex).take(count);
    image.topics().flat_map(|topic| indexes(topic.partitions.len()).map(|index| (topic.id, index))).collect()
}

fn changed(records: &[Record]) -> BTreeSet<(TopicId, PartitionIndex)> {
    let key = |record: &Record| {
        if let Record::Partition { topic, index, .. } = record { Some((*topic, *index)) } else { None }
    };
    records.iter().filter_map(key).collect()
}

/// The state in place of `shrunk`, if that leaves the leader alone because its followers cannot reach it. The
/// controller still gets their heartbeats, so one of them takes over before anything has a single copy (I3).
pub(super) fn hand_over(
    (image, soft): (&Image, &VolatileState),
    state: &PartitionState,
    shrunk: &PartitionState,
    min_isr: usize,
) -> Option<PartitionState> {
    let leader = state.leader.filter(|leader| shrunk.isr == [*leader] && !planted!(I3))?;
    let demotions = Demotions::of(image);
    let can_take_over = |id: BrokerId| {
        soft.broken_links.contains(&(id, leader)) && image.serves(id) && demotions.cause(id).is_none()
    };
    state
        .isr
        .iter()
        .any(|id| can_take_over(*id))
        .then(|| state.remove_from_isr(leader, min_isr, can_take_over))
}

/// Whether a broker is to be fenced because it cannot apply metadata, which takes it out of clients' broker
/// lists. Not while it is in an ISR: fencing could then shrink one too far, or cause an unclean election.
pub(super) fn is_dispensable(image: &Image, soft: &VolatileState, id: BrokerId) -> bool {
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    soft.superseded.contains(&id) && !partitions.any(|state| state.isr.contains(&id))
}

/// Drops the diagnosis of a broker that has restarted, perhaps with another disk or with a release that
/// reports no vitals.
pub(super) fn forget_diagnosis(image: &Image, id: BrokerId) -> Option<Record> {
    Demotions::of(image).cause(id)?;
    let resource = Resource { kind: ResourceKind::Broker, name: format!("{id}").into() };
    Some(Record::Config { resource, key: DEGRADED_KEY.into(), value: None })
}
