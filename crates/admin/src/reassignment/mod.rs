//! Reassignments: draining a broker, changing the replication factor, and moving replicas to chosen brokers.
//!
//! A plan follows from a [`Layout`] alone. It counts replicas, not bytes. [`cluster::placement`] chooses the racks.

mod apply;
mod layout;
#[cfg(test)]
mod tests;
pub mod throttle;

pub use apply::{
    BATCH_MAX, Options, Progress, cancel_drain, cancel_topic, drain_while_cordoned, set_cordon,
    until_uncordoned,
};
pub use layout::{Layout, is_cordoned, require_visible_topics};

use base::BrokerId;
use cluster::Image;
use cluster::placement::{Location, place, rack_count};
use layout::Partition;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The partitions that get other replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// In the order in which they start.
    pub moves: Vec<Move>,
    /// The broker that is drained. Earlier reassignments away from it count as part of the plan.
    drained: Option<i32>,
}

/// The reassignment of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its number.
    pub partition: i32,
    /// Its replicas, or the target of its reassignment in progress.
    pub now: Vec<i32>,
    /// Its new replicas, the preferred leader first.
    pub then: Vec<i32>,
    /// Replicas that a reassignment in progress removes. One of them may still be the leader.
    pub(crate) removing: Vec<i32>,
}

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The topic does not exist.
    #[error("there is no topic {0}")]
    UnknownTopic(String),
    /// The topic has no partition with this number.
    #[error("{0} has no partition {1}")]
    UnknownPartition(String, i32),
    /// The broker is not registered.
    #[error("there is no broker {0}")]
    UnknownBroker(i32),
    /// A chosen broker is fenced, cordoned or not registered.
    #[error("broker {0} is fenced, cordoned or not registered")]
    UnusableBroker(i32),
    /// No broker but this one takes replicas.
    #[error("no other broker can take the replicas of broker {0}")]
    NoOtherBroker(i32),
    /// A partition needs this many brokers.
    #[error("{0} replicas need {0} brokers that take new replicas")]
    TooFewBrokers(usize),
    /// A lower replication factor would have to drop an in-sync replica, or the replica of a rack because it lags.
    #[error(
        "{0}-{1} would be in fewer racks, because a replica is out of sync: try again when it has caught up, or drain its broker first"
    )]
    OutOfSync(String, i32),
}

/// The brokers that may get replicas, with the number that each has.
struct Candidates<'a> {
    layout: &'a Layout,
    counts: BTreeMap<i32, usize>,
}

impl Plan {
    /// Replaces each replica on a broker. A partition that all other brokers have already gets one replica less.
    ///
    /// # Errors
    /// If the broker does not exist, or no other one takes replicas.
    pub fn drain(layout: &Layout, broker: i32) -> Result<Self, PlanError> {
        if !layout.brokers.contains_key(&broker) {
            return Err(PlanError::UnknownBroker(broker));
        }
        let mut candidates = Candidates::new(layout, layout.usable().filter(|id| *id != broker));
        if candidates.counts.is_empty() {
            return Err(PlanError::NoOtherBroker(broker));
        }
        let affected = layout.partitions.iter().filter(|partition| partition.replicas.contains(&broker));
        let moves =
            affected.map(|partition| Move::new(partition, candidates.replace(partition, |id| id != broker)));
        Ok(Self { moves: moves.collect(), drained: Some(broker) })
    }

    /// Gives each partition of a topic `factor` replicas.
    ///
    /// # Errors
    /// If the topic does not exist, there are too few brokers, or a replica that has to stay lags.
    pub fn replication_factor(layout: &Layout, topic: &str, factor: usize) -> Result<Self, PlanError> {
        let mut candidates = Candidates::new(layout, layout.usable());
        Self::for_each(layout.partitions_of(topic)?, |partition| {
            if partition.replicas.len() > factor {
                return shrink(layout, partition, factor);
            }
            exactly(factor, candidates.fill(&partition.replicas, factor))
        })
    }

    /// Puts some partitions of a topic, or all, on these brokers only. Replicas that are on one of them stay.
    ///
    /// # Errors
    /// If the topic or a partition does not exist, a broker takes no replicas, or there are too few of them.
    pub fn to_brokers(
        layout: &Layout,
        topic: &str,
        partitions: Option<&BTreeSet<i32>>,
        brokers: &BTreeSet<i32>,
    ) -> Result<Self, PlanError> {
        let known: BTreeSet<i32> = layout.partitions_of(topic)?.map(|one| one.index).collect();
        if let Some(index) = partitions.and_then(|some| some.difference(&known).next()) {
            return Err(PlanError::UnknownPartition(topic.to_owned(), *index));
        }
        let chosen = layout
            .partitions_of(topic)?
            .filter(|one| partitions.is_none_or(|some| some.contains(&one.index)));
        if let Some(id) = brokers.difference(&layout.usable().collect()).next() {
            return Err(PlanError::UnusableBroker(*id));
        }
        let mut candidates = Candidates::new(layout, brokers.iter().copied());
        Self::for_each(chosen, |partition| {
            exactly(partition.replicas.len(), candidates.replace(partition, |id| brokers.contains(&id)))
        })
    }

    /// A plan that was shown earlier, from the partition, the replicas and the new replicas of each move. `None` if a
    /// partition has other replicas by now.
    #[must_use]
    pub fn confirm(
        layout: &Layout,
        topic: &str,
        moves: impl IntoIterator<Item = (i32, Vec<i32>, Vec<i32>)>,
    ) -> Option<Self> {
        let partitions: BTreeMap<i32, &Partition> =
            layout.partitions_of(topic).ok()?.map(|one| (one.index, one)).collect();
        let moves = moves.into_iter().map(|(index, now, then)| {
            partitions
                .get(&index)
                .filter(|partition| partition.replicas == now)
                .map(|partition| Move::new(partition, then))
        });
        Some(Self { moves: moves.collect::<Option<_>>()?, drained: None })
    }

    /// The number of partitions in a later layout that lack their planned replicas, or are still on the drained broker.
    #[must_use]
    pub fn unfinished(&self, layout: &Layout) -> usize {
        let planned: BTreeMap<_, _> =
            self.moves.iter().map(|one| ((&one.topic, one.partition), &one.then)).collect();
        // As soon as a reassignment is complete, the balancer may reorder the replicas to spread the preferred leaders.
        let is_unfinished = |one: &&Partition| {
            planned
                .get(&(&one.topic, one.index))
                .is_some_and(|then| BTreeSet::from_iter(*then) != BTreeSet::from_iter(&one.replicas))
                || self.drained.is_some_and(|id| one.replicas.contains(&id) || one.removing.contains(&id))
        };
        layout.partitions.iter().filter(is_unfinished).count()
    }

    /// The number of partitions that are in fewer racks afterwards.
    #[must_use]
    pub fn fewer_racks(&self, layout: &Layout) -> usize {
        self.moves.iter().filter(|one| one.loses_rack(layout)).count()
    }

    /// The number of new replicas on each broker.
    #[must_use]
    pub fn added_by_broker(&self) -> BTreeMap<i32, usize> {
        let mut counts = BTreeMap::new();
        for id in self.moves.iter().flat_map(Move::added) {
            *counts.entry(id).or_default() += 1;
        }
        counts
    }

    fn for_each<'a>(
        partitions: impl Iterator<Item = &'a Partition>,
        mut replicas: impl FnMut(&Partition) -> Result<Vec<i32>, PlanError>,
    ) -> Result<Self, PlanError> {
        let mut moves = Vec::new();
        for partition in partitions {
            let then = replicas(partition)?;
            if then != partition.replicas {
                moves.push(Move::new(partition, then));
            }
        }
        Ok(Self { moves, drained: None })
    }
}

impl Move {
    /// The brokers that have to copy the partition.
    pub fn added(&self) -> impl Iterator<Item = i32> {
        self.then.iter().copied().filter(|id| !self.now.contains(id) && !self.removing.contains(id))
    }

    /// Whether the partition has fewer replicas afterwards.
    #[must_use]
    pub fn shrinks(&self) -> bool {
        self.then.len() < self.now.len()
    }

    /// Whether the partition is in fewer racks afterwards.
    #[must_use]
    pub fn loses_rack(&self, layout: &Layout) -> bool {
        rack_count(&layout.locate(&self.then)) < rack_count(&layout.locate(&self.now))
    }

    /// The replicas that the partition has in an image once its reassignment is complete. `None` if it is deleted.
    #[must_use]
    pub fn target_in(&self, image: &Image) -> Option<Vec<i32>> {
        let state = image.topic(&self.topic)?.partition(base::PartitionIndex(self.partition))?;
        Some(layout::ids(&state.target_replicas()))
    }

    fn new(partition: &Partition, then: Vec<i32>) -> Self {
        let Partition { topic, index, replicas, removing, .. } = partition.clone();
        Self { topic, partition: index, now: replicas, then, removing }
    }
}

impl<'a> Candidates<'a> {
    fn new(layout: &'a Layout, brokers: impl Iterator<Item = i32>) -> Self {
        let mut counts: BTreeMap<i32, usize> = brokers.map(|id| (id, 0)).collect();
        for id in layout.partitions.iter().flat_map(|partition| &partition.replicas) {
            counts.entry(*id).and_modify(|count| *count += 1);
        }
        Self { layout, counts }
    }

    /// Appends replicas up to `count`. Among the brokers of suitable racks, the one with the fewest replicas is first.
    fn fill(&mut self, kept: &[i32], count: usize) -> Vec<i32> {
        let mut ranked: Vec<i32> = self.counts.keys().copied().collect();
        ranked.sort_by_key(|id| self.counts[id]);
        let replicas = ids(&place(self.layout.locate(kept), count, self.layout.locate(&ranked).into_iter()));
        for id in &replicas[kept.len()..] {
            *self.counts.entry(*id).or_default() += 1;
        }
        replicas
    }

    /// Replaces the replicas that do not stay, each at its position in the list, as far as there are candidates.
    fn replace(&mut self, partition: &Partition, stays: impl Fn(i32) -> bool) -> Vec<i32> {
        let kept: Vec<i32> = partition.replicas.iter().copied().filter(|id| stays(*id)).collect();
        let mut added = self.fill(&kept, partition.replicas.len()).into_iter().skip(kept.len());
        partition.replicas.iter().filter_map(|id| if stays(*id) { Some(*id) } else { added.next() }).collect()
    }
}

/// Keeps `factor` replicas, those in sync before the others.
fn shrink(layout: &Layout, partition: &Partition, factor: usize) -> Result<Vec<i32>, PlanError> {
    let those = |is_meant: &dyn Fn(i32) -> bool| {
        layout
            .locate(&partition.replicas)
            .into_iter()
            .filter(|one| is_meant(one.id.0))
            .collect::<Vec<_>>()
            .into_iter()
    };
    let in_sync = place(Vec::new(), factor, those(&|id| partition.isr.contains(&id)));
    let live = those(&|id| layout.serves(id));
    let all = those(&|_| true);
    let kept = place(place(in_sync, factor, live), factor, all.clone());
    if rack_count(&kept) < rack_count(&place(Vec::new(), factor, all)) {
        return Err(PlanError::OutOfSync(partition.topic.to_string(), partition.index));
    }
    Ok(ids(&kept))
}

fn exactly(count: usize, replicas: Vec<i32>) -> Result<Vec<i32>, PlanError> {
    if replicas.len() == count { Ok(replicas) } else { Err(PlanError::TooFewBrokers(count)) }
}

fn ids(replicas: &[Location<'_>]) -> Vec<i32> {
    replicas.iter().map(|Location { id: BrokerId(id), .. }| *id).collect()
}
