//! Compares the producers of a node's replicas with [its limit](crate::limits::producer_limit).

use super::shared::Shared;
use super::view::Replicas;
use crate::limits::producer_limit::IDLE_MIN;
use crate::monitoring::health::Finding;
use base::{Instant, Now};
use seglog::producer::CROWDED_FROM;
use std::sync::atomic::Ordering;

impl Shared {
    /// The producers that the replicas of this node track. Each counts once per partition.
    pub fn producer_count(&self) -> usize {
        self.directories.online().map(|dir| dir.producers().count()).sum()
    }

    /// Whether the node has this percentage of its limit, or a partition is close to its own.
    pub(crate) fn has_producers_over(&self, percent: usize) -> bool {
        self.is_count_over(percent) || self.directories.online().any(|dir| dir.producers().has_crowded())
    }

    fn is_count_over(&self, percent: usize) -> bool {
        self.producer_count() * 100 >= self.producer_limit.max.load(Ordering::Relaxed).saturating_mul(percent)
    }

    /// Evicts the producers that have been idle longest, until a tenth of the limit is free.
    pub(crate) fn evict_producers(&self, replicas: &Replicas, now: Now) {
        for doublings in (0..7).rev() {
            let count_min = if self.is_count_over(90) { 0 } else { CROWDED_FROM / 10 * 9 };
            for replica in replicas.values() {
                let count = replica.evict_producers(now, IDLE_MIN * (1 << doublings), count_min);
                self.producer_limit.evicted.fetch_add(count as u64, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn producer_finding(&self, now: Instant) -> Option<Finding> {
        let (churning, is_full) = (self.producer_limit.churning(now), self.has_producers_over(100));
        if !is_full && (churning.is_empty() || !self.has_producers_over(50)) {
            return None;
        }
        let (count, max) = (self.producer_count(), self.producer_limit.max.load(Ordering::Relaxed));
        let mut what = format!("It tracks {count} producer ids (ottla.producer.ids.max is {max})");
        if is_full && count < max {
            what += &format!(", {CROWDED_FROM} or more of them in one partition");
        }
        if !churning.is_empty() {
            let named = churning.iter().map(|(client, count)| format!("{client} ({count} ids)"));
            let verb =
                if is_full { "It throttles the new producers of" } else { "New ones keep coming from" };
            what += &format!(". {verb} {}", Vec::from_iter(named).join(", "));
        }
        let remedy =
            "Reuse producers instead of creating one per request or task. If all are needed, raise that key";
        Some(Finding::warning(what, remedy))
    }
}
