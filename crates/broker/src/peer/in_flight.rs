//! Requests to other nodes that have no response yet.

use super::Links;
use crate::owner::effects::Effects;
use base::{BrokerId, Instant, Span};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Requests by node and correlation number, each with what its response is for.
#[derive(Debug)]
pub(crate) struct InFlight<T, K = BrokerId> {
    requests: BTreeMap<(K, u64), T>,
    /// When the link of each request is given up, in this order. Requests that have been answered are skipped.
    deadlines: VecDeque<(Instant, (K, u64))>,
    timeout: Span,
}

impl<T, K: Copy + Ord + std::fmt::Debug> InFlight<T, K> {
    /// Nodes have to respond within `timeout`.
    pub(crate) const fn new(timeout: Span) -> Self {
        Self { requests: BTreeMap::new(), deadlines: VecDeque::new(), timeout }
    }

    pub(crate) fn add(&mut self, to: K, number: i32, request: T, now: Instant) {
        let key = (to, u64::from(number.unsigned_abs()));
        self.requests.insert(key, request);
        self.deadlines.push_back((now + self.timeout, key));
    }

    pub(crate) fn contains(&self, to: K, number: u64) -> bool {
        self.requests.contains_key(&(to, number))
    }

    /// The request that a node has responded to.
    pub(crate) fn remove(&mut self, to: K, number: u64) -> Option<T> {
        self.requests.remove(&(to, number))
    }

    /// The requests to a node whose link is gone: they will have no response.
    pub(crate) fn remove_all(&mut self, to: K) -> Vec<T> {
        self.requests.extract_if((to, 0)..=(to, u64::MAX), |_, _| true).map(|(_, request)| request).collect()
    }

    /// Gives the selected requests an earlier deadline.
    pub(crate) fn expire_by(&mut self, deadline: Instant, is_selected: impl Fn(K, &T) -> bool) {
        for (at, key) in &mut self.deadlines {
            if self.requests.get(key).is_some_and(|request| is_selected(key.0, request)) {
                *at = deadline.min(*at);
            }
        }
        self.deadlines.make_contiguous().sort_unstable();
    }

    /// Closes the links of nodes that do not respond in time. Their requests are to be removed.
    pub(crate) fn expire(&mut self, now: Instant, links: &mut Links<K>, fx: &mut Effects) -> BTreeSet<K> {
        let mut unresponsive = BTreeSet::new();
        while let Some((at, key)) = self.deadlines.front().copied()
            && (at <= now || !self.requests.contains_key(&key))
        {
            self.deadlines.pop_front();
            if self.requests.contains_key(&key) && unresponsive.insert(key.0) {
                let _down = links.reconnect(now, key.0, fx);
            }
        }
        if let Some((at, _)) = self.deadlines.front() {
            fx.wake(*at);
        }
        unresponsive
    }
}
