//! Turns symptoms into diagnoses. A symptom has to last before it counts, and to stay away before the node has
//! recovered, for twice as long after each relapse, so that leaders do not flap (I6).
//!
//! Every voter keeps this state up to date, so a new controller does not start from scratch.

use super::symptoms::Nodes;
use crate::config::Cause;
use alloc::collections::{BTreeMap, BTreeSet};
use base::{BrokerId, Instant, Span, planted};

/// How long a node has to be free of its symptom the first time.
const PROBATION: Span = Span::from_secs(15);
/// The probation doubles at most this often.
const DOUBLINGS_MAX: u32 = 6;
/// Relapses are forgotten this long after a recovery.
const FORGIVEN_AFTER: Span = Span::from_secs(3_600);

/// The history of the symptoms of a set of nodes.
#[derive(Debug, Default)]
pub struct Diagnosis {
    /// Whether each symptom is present, and since when. Unknown symptoms have no entry.
    symptoms: BTreeMap<(BrokerId, Cause), (bool, Instant)>,
    episodes: BTreeMap<BrokerId, Episodes>,
}

#[derive(Debug)]
struct Episodes {
    relapses: u32,
    /// `None` while the node is degraded.
    recovered_at: Option<Instant>,
}

impl Diagnosis {
    /// Takes the latest vitals, and returns the diagnoses that should be in force.
    pub fn update(&mut self, now: Instant, nodes: &Nodes<'_>) -> BTreeMap<BrokerId, Cause> {
        self.count_relapses(now, nodes);
        let ids: BTreeSet<BrokerId> = nodes.live.iter().chain(nodes.degraded.keys()).copied().collect();
        let (before, blamed) = (core::mem::take(&mut self.symptoms), nodes.blame_links());
        for key in ids.iter().flat_map(|id| Cause::ALL.map(|cause| (*id, cause))) {
            let Some(is_present) = nodes.shows(key.0, key.1, &blamed) else { continue };
            let unchanged = before.get(&key).filter(|(was_present, _)| *was_present == is_present);
            self.symptoms.insert(key, unchanged.copied().unwrap_or((is_present, now)));
        }
        let verdict = |id| Some((id, self.verdict(now, id, nodes.degraded.get(&id).copied())?));
        ids.into_iter().filter_map(verdict).collect()
    }

    fn count_relapses(&mut self, now: Instant, nodes: &Nodes<'_>) {
        for id in nodes.degraded.keys() {
            let episodes = self.episodes.entry(*id).or_insert(Episodes { relapses: 0, recovered_at: None });
            episodes.relapses += u32::from(episodes.recovered_at.take().is_some());
        }
        self.episodes.retain(|id, episodes| {
            nodes.degraded.contains_key(id)
                || now.since(*episodes.recovered_at.get_or_insert(now)) < FORGIVEN_AFTER
        });
    }

    fn verdict(&self, now: Instant, id: BrokerId, current: Option<Cause>) -> Option<Cause> {
        let has_been = |cause: Cause, is_present: bool, span: Span| {
            let known = self.symptoms.get(&(id, cause));
            known.is_some_and(|(state, since)| *state == is_present && now.since(*since) >= span)
        };
        let relapses = self.episodes.get(&id).map_or(0, |episodes| episodes.relapses);
        let probation =
            if planted!(I6) { Span::ZERO } else { PROBATION * (1 << relapses.min(DOUBLINGS_MAX)) };
        let confirmed =
            Cause::ALL.into_iter().filter(|cause| has_been(*cause, true, confirmed_after(*cause)));
        confirmed.chain(current.filter(|cause| !has_been(*cause, false, probation))).max()
    }
}

/// How long a symptom has to last. Broken links outlast a broker session, because fencing handles a dead node.
const fn confirmed_after(cause: Cause) -> Span {
    match cause {
        Cause::Pauses => Span::ZERO,
        Cause::FullDisk | Cause::StalledDisk | Cause::Clock => Span::from_secs(2),
        Cause::SlowDisk | Cause::Unreachable | Cause::Partitioned => Span::from_secs(10),
    }
}
