//! Turns each planned change of a leader into a handover that the leader has to confirm (rule A29).
//!
//! This applies to the records of every decision, so no election, balancer, demotion or reassignment can bypass it. A leader
//! that is fenced, out of sync or diagnosed as degraded is replaced at once.

use super::VolatileState;
use super::settings::min_isr_of;
use crate::health::Demotions;
use crate::image::{Delta, Image};
use crate::record::Record;
use crate::traffic::Key;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{Instant, PartitionIndex, Span, hit, planted};
use core::cell::LazyCell;

/// How long a leader may take to confirm. By then it has removed a follower that does not catch up, at the default of
/// `replica.lag.time.max.ms`.
const TIMEOUT: Span = Span::from_secs(30);

/// When the controller stops waiting for each handover.
#[derive(Clone, Debug, Default)]
pub struct HandoverDeadlines {
    by_partition: BTreeMap<Key, Instant>,
    /// Whether the handovers that an earlier controller has begun are included.
    is_complete: bool,
}

impl HandoverDeadlines {
    pub(super) fn next(&self) -> Option<Instant> {
        self.by_partition.values().min().copied()
    }
}

/// Rewrites the records of a decision that replace a healthy leader. Returns whether there were any.
pub(super) fn defer(before: &Image, soft: &mut VolatileState, now: Instant, records: &mut [Record]) -> bool {
    if !before.has_level_17() || planted!(A29) {
        return false;
    }
    let settings: Vec<_> = records.iter().filter(|it| matches!(it, Record::Config { .. })).cloned().collect();
    let demotions = LazyCell::new(|| {
        let mut image = before.clone();
        settings.iter().for_each(|record| image.replay(record, &mut Delta::default()));
        Demotions::of(&image)
    });
    let mut has_deferred = false;
    for record in records {
        let Record::Partition { topic: id, index, state: next } = record else { continue };
        let Some(topic) = before.topic_by_id(*id) else { continue };
        let Some(state) = topic.partition(*index) else { continue };
        let is_healthy = |leader| before.serves(leader) && demotions.cause(leader).is_none();
        if state.is_handed_over_by(next) && state.leader.is_some_and(is_healthy) {
            hit!(handover_awaits_leader);
            *next = state.awaiting(next);
            soft.handovers.by_partition.entry((*id, *index)).or_insert(now + TIMEOUT);
            has_deferred = true;
        } else if next.successor.is_some() && next.leader != state.leader {
            let is_alive = |id| Some(id) != state.leader && before.serves(id);
            *next = next.without_handover(min_isr_of(before, soft, topic, next), is_alive);
        }
        if next.successor.is_none() {
            soft.handovers.by_partition.remove(&(*id, *index));
        }
    }
    has_deferred
}

/// Completes the handovers whose leaders have not confirmed in time.
pub(super) fn force_overdue(
    image: &Image,
    soft: &mut VolatileState,
    now: Instant,
    records: &mut Vec<Record>,
) {
    let HandoverDeadlines { by_partition, is_complete } = &mut soft.handovers;
    if !core::mem::replace(is_complete, true) {
        for topic in image.topics() {
            let states = (0..).map(PartitionIndex).zip(&topic.partitions);
            let pending = states.filter(|(_, state)| state.successor.is_some());
            by_partition.extend(pending.map(|(index, _)| ((topic.id, index), now + TIMEOUT)));
        }
    }
    let overdue: Vec<_> = by_partition.extract_if(.., |_, deadline| *deadline <= now).collect();
    records.extend(overdue.into_iter().filter_map(|((id, index), _)| {
        let topic = image.topic_by_id(id)?;
        let state = topic.partition(index).filter(|state| state.successor.is_some())?;
        let state = state.after_forced_handover(min_isr_of(image, soft, topic, state), |id| image.serves(id));
        Some(Record::Partition { topic: id, index, state })
    }));
}
