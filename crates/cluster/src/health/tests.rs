use super::*;
use crate::PartitionState;
use crate::config::{Cause, Demotion};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{BrokerId, Instant, Span};

/// Live nodes from 1 on, whose diagnoses take effect at once.
#[derive(Default)]
struct Cluster {
    diagnosis: Diagnosis,
    degraded: BTreeMap<BrokerId, Cause>,
    now: Instant,
}

impl Cluster {
    fn after(&mut self, seconds: u64, vitals: &[Option<Vitals>]) -> Vec<(i32, Cause)> {
        for _ in 0..seconds {
            let all = (1..).map(BrokerId).zip(vitals);
            let nodes = Nodes {
                live: all.clone().map(|(id, _)| id).collect(),
                vitals: all.filter_map(|(id, vitals)| Some((id, vitals.as_ref()?))).collect(),
                degraded: self.degraded.clone(),
            };
            self.now += Span::from_secs(1);
            self.degraded = self.diagnosis.update(self.now, &nodes);
        }
        self.degraded.iter().map(|(id, cause)| (id.0, *cause)).collect()
    }
}

fn flushes(millis: u64) -> Option<Vitals> {
    Some(Vitals { flush_latency: Some(Span::from_millis(millis)), ..Vitals::default() })
}

fn stalled(seconds: u64) -> Option<Vitals> {
    Some(Vitals { flush_age: Span::from_secs(seconds), ..flushes(1)? })
}

fn misses(ids: &[i32]) -> Option<Vitals> {
    Some(Vitals { unreachable: ids.iter().copied().map(BrokerId).collect(), ..flushes(1)? })
}

fn diagnosed(vitals: &[Option<Vitals>]) -> Vec<(i32, Cause)> {
    Cluster::default().after(60, vitals)
}

#[test]
fn only_a_node_that_is_much_slower_than_most_is_degraded() {
    assert_eq!(diagnosed(&[flushes(500), flushes(5), flushes(40)]), [(1, Cause::SlowDisk)]);
    assert_eq!(diagnosed(&[flushes(500), stalled(6), flushes(400)]), [(2, Cause::StalledDisk)]);
    assert_eq!(diagnosed(&[flushes(200), flushes(1), flushes(1)]), []);
    assert_eq!(diagnosed(&[flushes(500), flushes(500), flushes(1)]), []);
    assert_eq!(diagnosed(&[stalled(18), flushes(3_000), flushes(3_000)]), []);
    assert_eq!(diagnosed(&[stalled(60), stalled(58), stalled(59)]), []);
    assert_eq!(diagnosed(&[stalled(60)]), []);
}

#[test]
fn a_full_disk_counts_while_another_broker_has_space() {
    let full = || Some(Vitals { is_disk_full: true, ..flushes(1)? });
    assert_eq!(diagnosed(&[full(), full(), flushes(1)]), [(1, Cause::FullDisk), (2, Cause::FullDisk)]);
    assert_eq!(diagnosed(&[full(), full(), full()]), []);
    assert_eq!(diagnosed(&[full(), None]), []);
}

#[test]
fn a_node_without_vitals_is_neither_slow_nor_fast_nor_recovered() {
    assert_eq!(diagnosed(&[None, flushes(1), flushes(1)]), []);
    assert_eq!(diagnosed(&[flushes(900), None, None]), []);
    let mut cluster = Cluster::default();
    assert_eq!(cluster.after(20, &[flushes(900), None, flushes(1)]), [(1, Cause::SlowDisk)]);
    assert_eq!(cluster.after(600, &[None, None, flushes(1)]), [(1, Cause::SlowDisk)]);
}

#[test]
fn broken_links_are_blamed_on_the_node_that_they_have_in_common() {
    assert_eq!(diagnosed(&[misses(&[]), misses(&[1]), misses(&[1])]), [(1, Cause::Unreachable)]);
    assert_eq!(diagnosed(&[misses(&[2, 3]), misses(&[]), misses(&[])]), [(1, Cause::Partitioned)]);
    assert_eq!(diagnosed(&[misses(&[2]), misses(&[1]), misses(&[])]), [(2, Cause::Partitioned)]);
    assert_eq!(diagnosed(&[misses(&[2, 3]), misses(&[1, 3]), misses(&[1, 2])]), []);
    assert_eq!(diagnosed(&[misses(&[3]), misses(&[3])]), [], "node 3 is fenced");
}

#[test]
fn a_short_episode_is_ignored_and_each_relapse_doubles_the_probation() {
    let (slow, fast) = ([flushes(500), flushes(1), flushes(1)], [flushes(1), flushes(1), flushes(1)]);
    let mut cluster = Cluster::default();
    assert_eq!((cluster.after(9, &slow).len(), cluster.after(1, &fast).len()), (0, 0));
    for probation in [15, 30, 60] {
        assert_eq!(cluster.after(11, &slow).len(), 1);
        assert_eq!((cluster.after(probation, &fast).len(), cluster.after(2, &fast).len()), (1, 0));
    }
}

#[test]
fn a_demotion_keeps_two_replicas_and_the_minimum_in_sync() {
    let steered = |isr: &[i32], min_isr, causes: &[(i32, Option<Cause>)]| {
        let demotion = |cause: Option<Cause>| Demotion { cause, is_manual: cause.is_none() };
        let demotions = Demotions(causes.iter().map(|(id, it)| (BrokerId(*id), demotion(*it))).collect());
        let isr = isr.iter().copied().map(BrokerId).collect();
        let state = PartitionState { isr, ..PartitionState::new([1, 2, 3].map(BrokerId).into()) };
        let next = demotions.steer(&state, min_isr, |_| true).unwrap_or(state);
        assert_eq!(demotions.steer(&next, min_isr, |_| true), None, "the result is stable");
        (next.leader.unwrap().0, next.isr.iter().map(|id| id.0).collect::<Vec<_>>())
    };
    let (slow, hung) = (Some(Cause::SlowDisk), Some(Cause::StalledDisk));
    assert_eq!(steered(&[1, 2, 3], 1, &[(1, slow)]), (2, [2, 3].into()));
    assert_eq!(steered(&[1, 2, 3], 3, &[(1, slow)]), (2, [1, 2, 3].into()));
    assert_eq!(steered(&[1, 2], 1, &[(1, slow)]), (2, [1, 2].into()));
    let full = Some(Cause::FullDisk);
    assert_eq!(steered(&[1, 2], 1, &[(1, full)]), (2, [2].into()));
    assert_eq!(steered(&[1, 2], 2, &[(1, full)]), (2, [1, 2].into()));
    assert_eq!(steered(&[1, 2], 1, &[(1, full), (2, full)]), (1, [1, 2].into()));
    assert_eq!(steered(&[1], 1, &[(1, hung)]), (1, [1].into()));
    assert_eq!(steered(&[1, 2, 3], 1, &[(1, hung), (2, slow)]), (3, [2, 3].into()));
    assert_eq!(steered(&[1, 2, 3], 1, &[(1, None)]), (2, [1, 2, 3].into()));
    assert_eq!(steered(&[1, 2], 1, &[(1, None), (2, slow)]), (1, [1, 2].into()));
}
