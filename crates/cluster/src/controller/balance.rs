//! Balances replicas and leaders among the brokers.
//!
//! It evens out the numbers of replicas as far as the disks have room, and relieves brokers that run out of space. It makes one step at a time: the command is
//! repeated when the step is done.

use super::leaders::partition_rates;
use super::settings::{Settings, min_isr_of};
use super::{Reply, VolatileState};
use crate::health::Demotions;
use crate::image::{Image, Topic};
use crate::load::Loads;
use crate::partition::{PartitionState, Preference};
use crate::placement::{Location, place, rack_count};
use crate::record::{FactorSource, Record};
use crate::traffic::Key;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use base::{BrokerId, Now, PartitionIndex, TopicId, hit};

/// Partitions that the plan moves at a time: copies share the network with clients.
const MOVING_MAX: usize = 20;
/// Leaders that one decision changes.
const ELECTIONS_MAX: usize = 1_000;
/// A broker may have this share of the mean more than another: `1 / SKEW`.
const SKEW: usize = 10;

/// First, topics without an explicit replication factor get missing replicas. Then replicas are moved away from brokers
/// that have more than others, and preferred leaders are spread. If `leaders` is set, preferred replicas that have been
/// unfenced for a while are elected. Returns whether there is more to do afterwards.
pub(super) fn balance(
    image: &Image,
    soft: &VolatileState,
    now: Now,
    leaders: bool,
    records: &mut Vec<Record>,
) -> Reply {
    let mut plan = Plan::new(image, soft);
    plan.grow_all(soft, records);
    if !records.is_empty() || plan.is_more {
        // It changes what is even.
        plan.is_more = true;
    } else if Settings::new(image, soft).is_balancer_on() {
        plan.spare_degraded();
        match plan.relieve(soft) {
            Some(record) => records.push(record),
            None => plan.even_out_all(soft, records),
        }
    }
    let has_moved = !records.is_empty();
    if leaders {
        let demotions = Demotions::of(image);
        prefer_all(image, |id| soft.is_settled(id, now.mono) && !demotions.contains(id), records);
    }
    Reply::Balanced { is_more: plan.is_more, has_moved }
}

/// Preferred replicas lead where nothing else happens at the same time, if they have served for a while.
fn prefer_all(image: &Image, is_settled: impl Fn(BrokerId) -> bool, records: &mut Vec<Record>) {
    let placed = |record: &Record| {
        if let Record::Partition { topic, index, .. } = record { Some((*topic, *index)) } else { None }
    };
    let taken: BTreeSet<_> = records.iter().filter_map(placed).collect();
    for topic in image.topics() {
        for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            if records.len() >= ELECTIONS_MAX {
                return;
            }
            let next = state.prefer(|id| image.serves(id) && is_settled(id));
            let next = next.filter(|_| !taken.contains(&(topic.id, index)));
            records.extend(next.map(|state| Record::Partition { topic: topic.id, index, state }));
        }
    }
}

/// True for a partition that can be moved now: all its replicas are in sync, and none is being moved.
pub(super) fn is_whole(state: &PartitionState) -> bool {
    !state.is_moving() && state.isr.len() == state.replicas.len() && state.leader.is_some()
}

/// How many of something each broker has.
#[derive(Debug, Default)]
struct Counts(BTreeMap<BrokerId, usize>);

impl Counts {
    fn of(&self, id: BrokerId) -> usize {
        self.0.get(&id).copied().unwrap_or(0)
    }

    fn add(&mut self, id: BrokerId) {
        *self.0.entry(id).or_default() += 1;
    }

    /// One of them goes from one broker to another.
    fn shift(&mut self, from: BrokerId, to: BrokerId) {
        if let Some(count) = self.0.get_mut(&from) {
            *count = count.saturating_sub(1);
        }
        self.add(to);
    }
}

/// The same for the brokers that may get more, ordered by count.
#[derive(Debug)]
struct Ranking {
    counts: Counts,
    by_count: BTreeSet<(usize, BrokerId)>,
    /// By how much two may differ.
    tolerance: usize,
}

impl Ranking {
    fn new(counts: &Counts, brokers: &[BrokerId]) -> Self {
        let counts = Counts(brokers.iter().map(|id| (*id, counts.of(*id))).collect());
        let by_count = counts.0.iter().map(|(id, count)| (*count, *id)).collect();
        let mean = counts.0.values().sum::<usize>() / counts.0.len().max(1);
        Self { counts, by_count, tolerance: (mean / SKEW).max(1) }
    }

    fn of(&self, id: BrokerId) -> usize {
        self.counts.of(id)
    }

    fn knows(&self, id: BrokerId) -> bool {
        self.counts.0.contains_key(&id)
    }

    fn all(&self) -> impl Iterator<Item = (BrokerId, usize)> {
        self.counts.0.iter().map(|(id, count)| (*id, *count))
    }

    /// Other brokers are ignored.
    fn change(&mut self, id: BrokerId, change: impl FnOnce(usize) -> usize) {
        if let Some(count) = self.counts.0.get_mut(&id) {
            self.by_count.remove(&(*count, id));
            *count = change(*count);
            self.by_count.insert((*count, id));
        }
    }

    fn add(&mut self, id: BrokerId) {
        self.change(id, |count| count + 1);
    }

    fn remove(&mut self, id: BrokerId) {
        self.change(id, |count| count.saturating_sub(1));
    }

    fn shift(&mut self, from: BrokerId, to: BrokerId) {
        self.remove(from);
        self.add(to);
    }

    fn is_uneven(&self) -> bool {
        self.by_count.last().is_some_and(|(most, _)| self.is_too_many(*most))
    }

    /// True if the count is too high in comparison with the lowest one.
    fn is_too_many(&self, count: usize) -> bool {
        count > self.by_count.first().map_or(0, |(least, _)| *least) + self.tolerance
    }
}

/// The replicas and preferred leaders of one topic.
#[derive(Debug, Default)]
struct TopicCounts {
    replicas: Counts,
    preferred: Counts,
}

/// The counts of replicas and preferred leaders by broker.
struct Plan<'a> {
    image: &'a Image,
    /// Replicas of the brokers that may get more. Those that are being moved count at their target.
    replicas: Ranking,
    preferred: Ranking,
    loads: Loads,
    /// The busy partitions, if any leader was placed by traffic.
    busy: Option<BTreeMap<Key, u64>>,
    /// Whether a broker has not reported its traffic, so that any partition may be busy.
    lacks_report: bool,
    moving: usize,
    reordered: usize,
    is_more: bool,
}

impl<'a> Plan<'a> {
    fn new(image: &'a Image, soft: &VolatileState) -> Self {
        let available = image.brokers().filter(|broker| image.takes_replicas(broker));
        let available: Vec<_> = available.map(|broker| broker.id).collect();
        let (mut replicas, mut preferred) = (Counts::default(), Counts::default());
        let (mut moving, mut follows_traffic) = (0, false);
        for state in image.topics().flat_map(|topic| &topic.partitions) {
            let stays = |id: &&BrokerId| !state.removing.contains(id);
            state.replicas.iter().filter(stays).for_each(|id| replicas.add(*id));
            state.replicas.iter().take(1).for_each(|id| preferred.add(*id));
            moving += usize::from(state.is_moving());
            follows_traffic |= state.preference == Preference::Traffic;
        }
        let [replicas, preferred] = [&replicas, &preferred].map(|counts| Ranking::new(counts, &available));
        let (loads, busy) = (soft.loads.clone(), follows_traffic.then(|| partition_rates(image, soft)));
        let lacks_report =
            image.brokers().any(|it| image.serves(it.id) && !soft.traffic.contains_key(&it.id));
        Self { image, replicas, preferred, loads, busy, lacks_report, moving, reordered: 0, is_more: false }
    }

    /// Once leaders follow the traffic, only idle partitions without a chosen leader even out the counts.
    fn keeps_leader(&self, key: Key, state: &PartitionState) -> bool {
        self.busy.as_ref().filter(|_| !base::planted!(I21)).is_some_and(|busy| {
            self.lacks_report || state.preference != Preference::Count || busy.contains_key(&key)
        })
    }

    fn grow_all(&mut self, soft: &VolatileState, records: &mut Vec<Record>) {
        let settings = Settings::new(self.image, soft);
        let [usual, former] =
            [FactorSource::Default, FactorSource::FormerDefault].map(|it| settings.target_factor("", it));
        for topic in self.image.topics() {
            let target = match topic.factor_source {
                FactorSource::Explicit => continue,
                // The names of all topics with a key of their own begin with an underscore.
                source if topic.name.starts_with('_') => settings.target_factor(&topic.name, source),
                FactorSource::Default => usual,
                FactorSource::FormerDefault => former,
            };
            let target = usize::try_from(target).unwrap_or(1);
            let target = target.min(self.replicas.all().count());
            for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                if !state.is_moving() && state.replicas.len() < target {
                    let to = self.grow((topic.id, index), state, target);
                    records.extend(to.map(|to| self.placed(soft, topic, (index, state), &to)));
                }
            }
        }
    }

    fn even_out_all(&mut self, soft: &VolatileState, records: &mut Vec<Record>) {
        for topic in self.image.topics() {
            let Some(mut here) = self.uneven_part_of(topic) else { return };
            for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                if is_whole(state) {
                    let to = self.even_out((topic.id, index), state, &mut here);
                    let to = to.or_else(|| self.spread_leaders((topic.id, index), state, &mut here));
                    records.extend(to.map(|to| self.placed(soft, topic, (index, state), &to)));
                }
            }
        }
    }

    fn placed(
        &self,
        soft: &VolatileState,
        topic: &Topic,
        (index, state): (PartitionIndex, &PartitionState),
        to: &[BrokerId],
    ) -> Record {
        let min_isr = min_isr_of(self.image, soft, topic, state);
        let state = state.move_to(to, min_isr, |id| self.image.serves(id));
        Record::Partition { topic: topic.id, index, state }
    }

    /// Adds replicas up to `target`, each on the broker with the fewest, in a new rack if possible. `None` if enough
    /// partitions are being moved already.
    fn grow(&mut self, key: Key, state: &PartitionState, target: usize) -> Option<Vec<BrokerId>> {
        if self.moving >= MOVING_MAX {
            self.is_more = true;
            return None;
        }
        let all: Vec<_> = self.replicas.by_count.iter().map(|(_, id)| *id).collect();
        let (crowded, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|id| self.loads.is_avoided(**id, &all));
        let candidates = others.iter().chain(&crowded).map(|id| Location::of(self.image, *id));
        let placed = place(self.locations(&state.replicas), target, candidates);
        let mut to: Vec<BrokerId> = placed.iter().map(|replica| replica.id).collect();
        to[state.replicas.len()..].iter().for_each(|id| self.replicas.add(*id));
        self.moving += 1;
        if !self.keeps_leader(key, state) {
            self.prefer_broker_with_fewest_leaders(&mut to);
        }
        Some(to)
    }

    /// Makes the broker with the fewest preferred partitions the preferred leader.
    fn prefer_broker_with_fewest_leaders(&mut self, to: &mut [BrokerId]) {
        let led = |id: &BrokerId| self.preferred.of(*id);
        let before = to.first().copied();
        // The first one counts itself already.
        let key = |(at, id): &(usize, &BrokerId)| (led(id) - usize::from(*at == 0).min(led(id)), *at);
        let Some((at, first)) = to.iter().enumerate().min_by_key(key).map(|(at, id)| (at, *id)) else {
            return;
        };
        to[..=at].rotate_right(1);
        before.into_iter().for_each(|id| self.preferred.remove(id));
        self.preferred.add(first);
    }

    fn locations(&self, ids: &[BrokerId]) -> Vec<Location<'a>> {
        ids.iter().map(|id| Location::of(self.image, *id)).collect()
    }
}

/// Evening out.
impl Plan<'_> {
    /// A move to a degraded broker would not end while that broker is kept out of the ISRs.
    fn spare_degraded(&mut self) {
        let demotions = Demotions::of(self.image);
        let healthy = self.replicas.all().map(|(id, _)| id).filter(|id| demotions.cause(*id).is_none());
        self.replicas = Ranking::new(&self.replicas.counts, &healthy.collect::<Vec<_>>());
    }

    /// Moves the largest replica of a crowded broker that another one has room for. One at a time, because reports lag behind moves.
    fn relieve(&self, soft: &VolatileState) -> Option<Record> {
        let crowded =
            self.loads.0.iter().filter(|(id, load)| self.image.serves(**id) && load.room.is_crowded());
        let mut replicas = crowded.flat_map(|(id, load)| load.largest.iter().map(|replica| (*id, *replica)));
        replicas.find_map(|(from, ((topic, index), bytes))| {
            let topic = self.image.topic_by_id(topic).filter(|_| self.moving == 0)?;
            let state = topic.partition(index).filter(|state| is_whole(state) && state.is_on(from))?;
            let candidates = self.replicas.by_count.iter().map(|(_, id)| *id);
            let to =
                self.successor(from, state, candidates.filter(|id| self.loads.has_room_for(*id, bytes)))?;
            let replicas: Vec<_> =
                state.replicas.iter().map(|id| if *id == from { to } else { *id }).collect();
            Some(self.placed(soft, topic, (index, state), &replicas))
        })
    }

    /// The counts of a topic; `None` if everything is balanced.
    fn uneven_part_of(&self, topic: &Topic) -> Option<TopicCounts> {
        (self.replicas.is_uneven() || self.preferred.is_uneven()).then(|| {
            let mut here = TopicCounts::default();
            for state in &topic.partitions {
                let stays = |id: &&BrokerId| !state.removing.contains(id);
                state.replicas.iter().filter(stays).for_each(|id| here.replicas.add(*id));
                state.replicas.iter().take(1).for_each(|id| here.preferred.add(*id));
            }
            here
        })
    }

    /// Moves a replica from the broker with the most, if that improves the balance of the brokers, does not worsen that
    /// of the topic, and does not reduce the number of racks.
    fn even_out(
        &mut self,
        key: (TopicId, PartitionIndex),
        state: &PartitionState,
        here: &mut TopicCounts,
    ) -> Option<Vec<BrokerId>> {
        let known = state.replicas.iter().copied().filter(|id| self.replicas.knows(*id));
        let from = known.max_by_key(|id| (self.replicas.of(*id), *id))?;
        let is_kept = state.replicas[0] == from && self.keeps_leader(key, state);
        if is_kept || !self.replicas.is_too_many(self.replicas.of(from)) {
            return None;
        }
        if self.moving >= MOVING_MAX {
            // The target is searched for later, because the search is what this plan costs.
            self.is_more = true;
            return None;
        }
        let to = self.better_broker((key, from), state, here)?;
        self.loads.plan(key, from, to);
        hit!(replica_moved_to_even_out);
        self.replicas.shift(from, to);
        here.replicas.shift(from, to);
        self.moving += 1;
        let mut replicas = state.replicas.clone();
        replicas.iter_mut().filter(|id| **id == from).for_each(|id| *id = to);
        if state.replicas.first() == Some(&from) {
            self.preferred.shift(from, to);
            here.preferred.shift(from, to);
        }
        Some(replicas)
    }

    /// The best broker for a replica of `from`.
    fn better_broker(
        &self,
        (key, from): ((TopicId, PartitionIndex), BrokerId),
        state: &PartitionState,
        here: &TopicCounts,
    ) -> Option<BrokerId> {
        let (most, most_here) = (self.replicas.of(from), here.replicas.of(from));
        let fits = |id: &BrokerId, count: usize| {
            most > count + self.replicas.tolerance
                && here.replicas.of(*id) < most_here
                && self.loads.allows(key, from, *id)
        };
        let mut candidates: Vec<_> = self.replicas.all().filter(|(id, count)| fits(id, *count)).collect();
        candidates.sort_unstable_by_key(|(id, count)| (here.replicas.of(*id), *count, *id));
        self.successor(from, state, candidates.iter().map(|(id, _)| *id))
    }

    /// The first candidate that can take the place of a replica without reducing the number of racks.
    fn successor(
        &self,
        from: BrokerId,
        state: &PartitionState,
        candidates: impl Iterator<Item = BrokerId> + Clone,
    ) -> Option<BrokerId> {
        let before = self.locations(&state.replicas);
        let others = before.iter().copied().filter(|replica| replica.id != from).collect();
        let candidates = candidates.filter(|id| !state.is_on(*id)).map(|id| Location::of(self.image, id));
        let after = place(others, before.len(), candidates);
        let added = after.get(before.len() - 1)?;
        (rack_count(&after) >= rack_count(&before)).then_some(added.id)
    }

    /// Makes another replica the preferred one, if that improves the balance of preferred leaders, in the topic, too.
    fn spread_leaders(
        &mut self,
        key: Key,
        state: &PartitionState,
        here: &mut TopicCounts,
    ) -> Option<Vec<BrokerId>> {
        let first = *state.replicas.first()?;
        let (most, most_here) = (self.preferred.of(first), here.preferred.of(first));
        if !self.preferred.is_too_many(most)
            || self.reordered >= ELECTIONS_MAX
            || self.keeps_leader(key, state)
        {
            return None;
        }
        let fits = |id: &&BrokerId| {
            self.preferred.knows(**id)
                && most > self.preferred.of(**id) + self.preferred.tolerance
                && here.preferred.of(**id) <= most_here
        };
        let key = |id: &&BrokerId| (here.preferred.of(**id), self.preferred.of(**id), **id);
        let next = *state.replicas.iter().filter(fits).min_by_key(key)?;
        hit!(preferred_leader_moved_to_even_out);
        self.reordered += 1;
        self.preferred.shift(first, next);
        here.preferred.shift(first, next);
        let rest = state.replicas.iter().copied().filter(|id| *id != next);
        Some(core::iter::once(next).chain(rest).collect())
    }
}
