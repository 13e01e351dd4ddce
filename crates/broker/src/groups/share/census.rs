//! Finds the share partitions that have lost records, are held up, or have work without a worker.

use super::Queues;
use super::partition::HostedSharePartition;
use crate::node::view::View;
use crate::owner::mail::{Blockage, LOSS_REPORTED_FOR, Loss, QueueCensus, QueueName};
use base::{Instant, Now, Span};
use coordinator::share::ShareKey;
use core::ops::Range;
use std::collections::BTreeMap;

/// The most share partitions whose losses are remembered. The log and the counter have all.
const LOSSES_MAX: usize = 10_000;
/// The clocks of producers may be ahead by this much without a finding.
const SKEW_MAX: Span = Span::from_secs(10);

/// Recent losses or dead letters, with the time of the last one. They outlast their share partitions.
#[derive(Debug, Default)]
pub(super) struct Losses(BTreeMap<ShareKey, (Loss, Instant)>);

impl Losses {
    pub(super) fn add(&mut self, key: &ShareKey, range: &Range<i64>, now: Instant) {
        if self.0.len() < LOSSES_MAX || self.0.contains_key(key) {
            let (loss, at) =
                self.0.entry(key.clone()).or_insert((Loss { count: 0, range: range.clone() }, now));
            loss.count += range.end.abs_diff(range.start);
            loss.range = loss.range.start.min(range.start)..loss.range.end.max(range.end);
            *at = now;
        }
    }
}

impl Queues {
    pub(in crate::groups) fn census(&mut self, view: &View, now: Now) -> QueueCensus {
        for recent in [&mut self.losses, &mut self.dead_letters] {
            recent.0.retain(|_, (_, at)| now.mono.since(*at) < LOSS_REPORTED_FOR);
        }
        let name = |key: &ShareKey| {
            let topic = view.image.topic_by_id(key.topic)?.name.to_string();
            Some(QueueName { group: key.group.to_string(), topic, partition: key.partition.0 })
        };
        let stored = self.state.states().flat_map(|(hard, ())| hard);
        let losses = self
            .losses
            .0
            .iter()
            .filter_map(|(key, (loss, at))| Some((name(key)?, loss.clone(), now.mono.since(*at))));
        let blocked = self.partitions.values().filter_map(|partition| {
            blockage(partition, now).and_then(|why| Some((name(&partition.key)?, why)))
        });
        QueueCensus {
            pending_letters: stored
                .filter(|(_, it)| it.has_pending_letters())
                .map(|(key, _)| key.clone())
                .collect(),
            losses: losses.collect(),
            dead_letters: self
                .dead_letters
                .0
                .iter()
                .filter_map(|(key, (it, _))| Some((name(key)?, it.count)))
                .collect(),
            blocked: blocked.collect(),
        }
    }
}

fn blockage(partition: &HostedSharePartition, now: Now) -> Option<Blockage> {
    let queue = partition.queue.as_ref()?;
    if let Some(problem) = &partition.letters.problem {
        return Some(Blockage::DeadLetters(problem.clone()));
    }
    if queue.has_too_many_waiting() {
        return Some(if queue.config().is_ordered_by_key { Blockage::HotKey } else { Blockage::Retries });
    }
    let (offset, timestamp) = queue.delayed_batch()?;
    let ahead = timestamp.since(now.wall);
    (ahead > SKEW_MAX).then_some(Blockage::FutureTimestamp(offset, ahead))
}
