//! Compares the vitals of nodes at one moment. Slowness is relative: it counts only if most other nodes are
//! known to be fast, because moving load between equally slow nodes helps no client (I4).

use super::vitals::{PAUSES_MIN, SLOW_FLUSH, STALLED_FLUSH, Vitals};
use crate::config::Cause;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use base::{BrokerId, Span, planted};

/// A slow node's flushes take this many times as long as the others'.
const SLOW_RATIO: u64 = 5;
/// The same for a stalled flush among nodes that are slow themselves. One round can flush many files.
const STALLED_RATIO: u64 = 30;

/// Nodes that do the same work, and so can be compared.
#[derive(Debug, Default)]
pub struct Nodes<'a> {
    /// The latest vitals. A node of an earlier release has none.
    pub vitals: BTreeMap<BrokerId, &'a Vitals>,
    /// The nodes that are not fenced.
    pub live: BTreeSet<BrokerId>,
    /// The diagnoses in force.
    pub degraded: BTreeMap<BrokerId, Cause>,
}

impl Nodes<'_> {
    /// Whether a node shows a symptom; `None` if that is unknown. `blamed` is [`Self::blame_links`].
    pub(super) fn shows(
        &self,
        id: BrokerId,
        cause: Cause,
        blamed: &BTreeMap<BrokerId, Cause>,
    ) -> Option<bool> {
        let (own, is_degraded) = (self.vitals.get(&id), self.degraded.contains_key(&id));
        Some(match cause {
            Cause::Clock => own?.has_wrong_clock()?,
            Cause::Unreachable => self.live.contains(&id).then(|| blamed.contains_key(&id))?,
            Cause::Partitioned => self.live.contains(&id).then(|| blamed.get(&id) == Some(&cause))?,
            Cause::Pauses => own?.pauses >= PAUSES_MIN && self.most_others(id, |it| Some(it.pauses <= 1)),
            Cause::SlowDisk => {
                // Hysteresis: a degraded node has recovered only well below the threshold.
                let delay = own?.flush_delay()? * if is_degraded { 2 } else { 1 };
                let is_fast = |other: Span| other < SLOW_FLUSH && other * SLOW_RATIO <= delay;
                delay >= SLOW_FLUSH && self.most_others(id, |it| it.flush_delay().map(is_fast))
            }
            Cause::FullDisk => {
                let has_space = |id| self.vitals.get(id).is_some_and(|it| !it.is_disk_full);
                own?.is_disk_full && self.live.iter().any(has_space) && !planted!(I20)
            }
            Cause::StalledDisk => {
                let age = own?.flush_age;
                let works = |other: Span| other * SLOW_RATIO < STALLED_FLUSH || other * STALLED_RATIO <= age;
                age >= STALLED_FLUSH
                    && (is_degraded || self.most_others(id, |it| it.flush_delay().map(works)))
            }
        })
    }

    /// Whether something holds for more than half of the other live nodes for which it is known.
    fn most_others(&self, id: BrokerId, holds: impl Fn(&Vitals) -> Option<bool>) -> bool {
        let others = self.vitals.iter().filter(|(other, _)| **other != id && self.live.contains(other));
        let known: Vec<bool> = others.filter_map(|(_, vitals)| holds(vitals)).collect();
        2 * known.iter().filter(|holds| **holds).count() > known.len() || planted!(I4)
    }

    /// A few nodes without which all others reach each other: a greedy vertex cover of the broken links. Empty
    /// if that takes more than half of the nodes, because the network as a whole is then at fault.
    pub(super) fn blame_links(&self) -> BTreeMap<BrokerId, Cause> {
        let all = self.vitals.iter().flat_map(|(from, it)| it.unreachable.iter().map(|to| (*from, *to)));
        let mut broken: Vec<_> =
            all.filter(|(from, to)| self.live.contains(from) && self.live.contains(to)).collect();
        let mut blamed = BTreeMap::new();
        loop {
            let mut ends: BTreeMap<BrokerId, (usize, usize)> = BTreeMap::new();
            for (from, to) in &broken {
                ends.entry(*from).or_default().0 += 1;
                ends.entry(*to).or_default().1 += 1;
            }
            // Of the two ends of one link, the one that is degraded already keeps the blame.
            let worst = ends.into_iter().max_by_key(|(id, (outgoing, incoming))| {
                (outgoing + incoming, self.degraded.contains_key(id), *incoming, *id)
            });
            let Some((id, (outgoing, _))) = worst else { return blamed };
            blamed.insert(id, if outgoing > 0 { Cause::Partitioned } else { Cause::Unreachable });
            if 2 * blamed.len() > self.live.len() {
                return BTreeMap::new();
            }
            broken.retain(|(from, to)| *from != id && *to != id);
        }
    }
}
