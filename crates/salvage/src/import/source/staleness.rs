//! Decides whether the sources of an import prove that a partition is current (`docs/internals/design/backup.md`).
//! A note names all others.

use super::Source;
use crate::import::directories::data_dir::{DataDir, Run};
use crate::import::directories::replica::Replica;
use crate::import::tiers::report::TieredPartition;
use backup::listed;
use base::{BrokerId, TopicId};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Why a partition may not be current, in ascending order of certainty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Staleness {
    NoMajority,
    Unclosed,
    NotGiven,
    OutOfSync,
    Outdated,
    BehindStore,
}

/// The partitions of a topic that may not be current.
pub(crate) type Stale = BTreeMap<i32, Staleness>;

impl Staleness {
    const fn of(run: Run) -> Option<Self> {
        match run {
            Run::Closed => None,
            Run::Unclosed => Some(Self::Unclosed),
            Run::Earlier | Run::Later => Some(Self::Outdated),
        }
    }

    fn note(self, partitions: &str) -> String {
        const OTHERS: &str = "add the missing data directories";
        const LATEST: &str = "use copies of all directories from after the last shutdown";
        let (cause, remedy) = match self {
            Self::NoMajority => {
                return format!(
                    "without a majority of the controllers' directories from a clean shutdown, later elections, deletions and settings of {partitions} are unknown: add those directories, or copy them after their nodes have stopped"
                );
            }
            Self::Unclosed => (
                format!("some directories of {partitions} are not from a clean shutdown"),
                "that is expected after a crash, but if they were copied from a running broker, stop it and copy them again",
            ),
            Self::NotGiven => (
                format!("the data directories of some in-sync replicas of {partitions} are not given"),
                OTHERS,
            ),
            Self::OutOfSync => (
                format!(
                    "no directory of {partitions} is of an in-sync replica according to the latest metadata"
                ),
                OTHERS,
            ),
            Self::Outdated => (
                format!(
                    "some directories of {partitions} or their metadata are outdated copies, or were offline"
                ),
                LATEST,
            ),
            Self::BehindStore => (
                format!("the directories of {partitions} are older than the last commit in the store"),
                LATEST,
            ),
        };
        format!(
            "{cause}, so later records and deletions may be missing, an election may have discarded the last records, and segments that another copy has left in the folder may be imported: {remedy}"
        )
    }
}

/// One note for each cause.
pub(crate) fn notes(topics: &BTreeMap<String, Stale>) -> Vec<String> {
    let mut names: BTreeMap<Staleness, Vec<String>> = BTreeMap::new();
    for (topic, stale) in topics {
        let stale = Vec::from_iter(stale);
        for range in stale.chunk_by(|(a, one), (b, other)| **a + 1 == **b && one == other) {
            let names = names.entry(*range[0].1).or_default();
            match range {
                [(first, _), _, _, .., (last, _)] => names.push(format!("{topic}-{first} to {topic}-{last}")),
                _ => names.extend(range.iter().map(|(index, _)| format!("{topic}-{index}"))),
            }
        }
    }
    names.into_iter().rev().map(|(cause, names)| cause.note(&listed(names))).collect()
}

impl Source {
    /// Finds the clusters whose latest metadata may not be their last ones. Takes all that the store has.
    pub(crate) fn stale_clusters(&self, tiered: &[TieredPartition]) -> BTreeMap<PathBuf, Staleness> {
        let of = |latest: &DataDir| {
            let given = || self.dirs.values().filter(|dir| dir.is_of_cluster_of(latest));
            let mut known = tiered.iter().filter(|it| latest.topic_of(it.tier).is_some());
            if known.any(|it| !latest.has_commit(it.place(), it.commit)) {
                return Some(Staleness::BehindStore);
            }
            if given().any(|dir| dir.run == Run::Later) {
                return Some(Staleness::Outdated);
            }
            let closed = given().filter(|dir| dir.run == Run::Closed && dir.metadata_position.is_some());
            (!latest.has_majority(closed)).then_some(Staleness::NoMajority)
        };
        let latest = self.dirs.iter().filter(|(_, dir)| {
            self.latest_beside(dir, |_| true).is_some_and(|latest| std::ptr::eq(latest, *dir))
        });
        latest.filter_map(|(path, dir)| Some((path.clone(), of(dir)?))).collect()
    }

    /// Records the partitions of a topic that may not be current, or notes that it was deleted. Returns whether all are current.
    pub(crate) fn check_current(
        &mut self,
        (name, topic): (&str, Option<TopicId>),
        replicas: &[Replica],
        tiered: &[TieredPartition],
    ) -> bool {
        let stale = self.stale_partitions(topic, replicas).unwrap_or_else(|| {
            let deleted = self.note_of_deleted(name, topic, replicas);
            // The note on unknown settings covers an untiered topic without metadata.
            let bare =
                replicas.iter().filter(|it| !it.is_retained && !tiered.is_empty() && deleted.is_none());
            let stale = bare.map(|it| (it.name.partition().0, Staleness::NotGiven)).collect();
            self.notes.extend(deleted);
            self.without_metadata.insert(name.to_owned());
            stale
        });
        self.stale.insert(name.to_owned(), stale);
        self.stale[name].is_empty() && !self.without_metadata.contains(name)
    }

    /// Whether the directories prove that a partition has had no later records or deletions.
    #[must_use]
    pub fn is_current(&self, topic: &str, index: i32) -> bool {
        !self.without_metadata.contains(topic)
            && self.stale.get(topic).is_some_and(|it| !it.contains_key(&index))
    }

    /// `None` unless the latest metadata have the topic.
    fn stale_partitions(&self, topic: Option<TopicId>, replicas: &[Replica]) -> Option<Stale> {
        let latest =
            self.latest_dir(topic?, |_| true).filter(|dir| topic.is_some_and(|id| dir.has_topic(id)))?;
        let of_cluster =
            self.stale_clusters.iter().find(|(path, _)| self.dirs[*path].is_of_cluster_of(latest));
        let mut given: BTreeMap<i32, Vec<_>> = BTreeMap::new();
        for replica in replicas.iter().filter(|it| !it.is_retained) {
            let dir = self.dir_of(replica).filter(|dir| dir.is_of_cluster_of(latest));
            let dir = dir.map(|dir| (dir, latest.in_sync_epoch(dir, replica).is_some()));
            given.entry(replica.name.partition().0).or_default().extend(dir);
        }
        let stale = (0..).zip(latest.electable(topic?)).filter_map(|(index, members)| {
            let own = of_partition(&members, given.get(&index).map_or(&[], Vec::as_slice));
            Some((index, own.max(of_cluster.map(|(_, cause)| *cause))?))
        });
        Some(stale.collect())
    }
}

/// Each of its electable `members` needs a closed directory. `given` says of each directory whether its replica is in sync.
fn of_partition(members: &[BrokerId], given: &[(&DataDir, bool)]) -> Option<Staleness> {
    if !given.is_empty() && given.iter().all(|(_, is_in_sync)| !is_in_sync) {
        return Some(Staleness::OutOfSync);
    }
    let of_member = |member: &BrokerId| {
        let copies = given.iter().filter(|(dir, is_in_sync)| *is_in_sync && dir.node() == Some(*member));
        copies.map(|(dir, _)| Staleness::of(dir.run)).min().unwrap_or(Some(Staleness::NotGiven))
    };
    members.iter().filter_map(of_member).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_lists_the_partitions_of_one_cause_in_ranges() {
        let causes = (0..8).filter(|index| *index != 4).map(|index| (index, Staleness::Unclosed));
        let stale = Stale::from_iter(causes.chain([(7, Staleness::Outdated)]));
        let [outdated, unclosed] = &notes(&[("t".to_owned(), stale)].into())[..] else { panic!() };
        assert!(outdated.starts_with("some directories of t-7 or"), "{outdated}");
        assert!(unclosed.starts_with("some directories of t-0 to t-3, t-5, t-6 are"), "{unclosed}");
    }
}
