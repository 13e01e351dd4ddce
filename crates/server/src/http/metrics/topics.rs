//! Bytes by topic. The sums are kept here, because a counter must not fall when a replica leaves the node.

use super::page::Page;
use crate::http::State;
use broker::Transfer;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError};

/// The topics that get series: those with the most traffic in the latest scrapes.
const TOPICS_MAX: usize = 1_000;

/// The topics that have a replica on this node.
#[derive(Debug, Default)]
pub(crate) struct TopicBytes(BTreeMap<Arc<str>, Sums>);

#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    total: Transfer,
    /// It loses an eighth with each scrape, so that topics do not come and go.
    recent: u64,
}

pub(super) fn write(state: &State, page: &mut Page<'_>) -> fmt::Result {
    let (view, now) = (state.view(), state.clock.now().mono);
    let mut topics = state.topic_bytes.lock().unwrap_or_else(PoisonError::into_inner);
    topics.add(view.replicas.values().map(|replica| (replica.name.clone(), replica.meter.collect(now))));
    let listed = topics.busiest();
    let rows =
        |of: fn(Transfer) -> u64| listed.iter().map(move |(name, sums)| ([("topic", *name)], of(sums.total)));
    page.counters("ottla_topic_bytes_in", "Bytes of records from producers", rows(|sum| sum.written))?;
    page.counters("ottla_topic_bytes_out", "Bytes of records to consumers", rows(|sum| sum.read))?;
    let left_out = (topics.0.len() - listed.len()) as u64;
    page.gauge(
        "ottla_topic_bytes_left_out",
        "Topics without these series, because others are busier",
        left_out,
    )
}

impl TopicBytes {
    fn add(&mut self, replicas: impl Iterator<Item = (Arc<str>, Transfer)>) {
        let earlier = std::mem::take(&mut self.0);
        for (name, new) in replicas {
            let Sums { total, recent } = earlier.get(&name).copied().unwrap_or_default();
            let sums = self.0.entry(name).or_insert(Sums { total, recent: recent - recent / 8 });
            sums.total.written += new.written;
            sums.total.read += new.read;
            sums.recent += new.written + new.read;
        }
    }

    fn busiest(&self) -> Vec<(&str, Sums)> {
        let mut all: Vec<_> = self.0.iter().map(|(name, sums)| (&**name, *sums)).collect();
        all.sort_by_key(|(_, sums)| std::cmp::Reverse(sums.recent));
        all.truncate(TOPICS_MAX);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_topic_is_listed_among_many_and_keeps_its_sum_when_a_replica_leaves() {
        let replica = |name: &str, written| (Arc::from(name), Transfer { written, read: 0 });
        let others = || (0..2 * TOPICS_MAX).map(|number| replica(&format!("a{number}"), 1));
        let mut topics = TopicBytes::default();
        topics.add(others().chain([replica("hot", 50), replica("hot", 20), replica("gone", 99)]));
        topics.add(others().chain([replica("hot", 5)]));
        let listed = topics.busiest();
        assert_eq!((listed.len(), listed[0].0, listed[0].1.total.written), (TOPICS_MAX, "hot", 75));
    }
}
