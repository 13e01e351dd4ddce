//! Balances leaders by traffic (`docs/internals/design/cluster.md`).
//!
//! A move reorders the replicas of a partition and elects the first, so it copies no data, keeps the racks, and
//! agrees with later preferred elections. A broker starts to give up leaders at a larger imbalance than it stops
//! at, so steady traffic moves nothing twice.

use super::{Outcome, Refusal, VolatileState};
use crate::health::Demotions;
use crate::image::{Image, Topic};
use crate::partition::{PartitionState, Preference};
use crate::record::Record;
use crate::traffic::{Key, LeaderMove, Options, Plan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, planted};
use core::cmp::Reverse;
use wire::ErrorCode;

/// After a move, its target has at least so many percent less traffic than its source had: for a broker's first
/// move of a plan, and for its further ones.
const START_MARGIN: u64 = 25;
const STOP_MARGIN: u64 = 10;
/// Smaller gains, in bytes per second, move nothing.
const GAIN_MIN: u64 = 4 << 10;
const MOVES_MAX: usize = 1_000;

/// A busy partition that can move.
struct Busy<'a> {
    topic: &'a Topic,
    index: PartitionIndex,
    state: &'a PartitionState,
    rate: u64,
}

/// The cluster as the plan has changed it so far.
struct Layout<'a> {
    rates: BTreeMap<BrokerId, u64>,
    by_leader: BTreeMap<BrokerId, Vec<Busy<'a>>>,
    /// The brokers that may get more leaders.
    targets: BTreeSet<BrokerId>,
}

/// Plans the moves, and makes them unless it is a dry run.
pub(super) fn balance(
    image: &Image,
    soft: &VolatileState,
    options: Options,
    records: &mut Vec<Record>,
) -> Outcome<Plan> {
    if image.brokers().nth(1).is_none() {
        return Ok(Plan::default());
    }
    let (demotions, mut plan, mut before) =
        (Demotions::of(image), Plan::default(), unlisted_rates(image, soft)?);
    let targets = image.brokers().filter(|it| image.takes_replicas(it) && !demotions.contains(it.id));
    let targets = targets.map(|broker| broker.id).filter(|id| image.serves(*id)).collect();
    let mut layout = Layout { rates: before.clone(), by_leader: BTreeMap::new(), targets };
    for ((id, index), rate) in partition_rates(image, soft) {
        let Some(topic) = image.topic_by_id(id) else { continue };
        let Some(state @ PartitionState { leader: Some(leader), .. }) = topic.partition(index) else {
            continue;
        };
        *before.entry(*leader).or_default() += rate;
        let mut holder = *leader;
        if !super::balance::is_whole(state)
            || state.replicas.len() == 1
            || demotions.contains(state.replicas[0])
            || (state.replicas[0] != *leader && !layout.targets.contains(&state.replicas[0]))
        {
            plan.immovable += 1;
        } else if state.preference == Preference::Manual && !options.includes_manual {
            plan.manual += 1;
        } else {
            // The next preferred election would do that anyway.
            holder = state.replicas[0];
            layout.by_leader.entry(holder).or_default().push(Busy { topic, index, state, rate });
        }
        *layout.rates.entry(holder).or_default() += rate;
    }
    layout.even_out();
    plan.brokers = layout
        .rates
        .iter()
        .map(|(id, after)| (*id, [before.get(id).copied().unwrap_or(0), *after]))
        .collect();
    for (to, all) in layout.by_leader {
        for Busy { topic, index, state, rate } in all {
            let from = state.leader.filter(|from| *from != to);
            plan.moves.extend(from.map(|from| LeaderMove {
                topic: (*topic.name).into(),
                index,
                from,
                to,
                rate,
            }));
            let next = Some(led_by(state, to)).filter(|next| next != state && !options.is_dry_run);
            records.extend(next.map(|state| Record::Partition { topic: topic.id, index, state }));
        }
    }
    plan.moves.sort_by_key(|one| Reverse(one.rate));
    Ok(plan)
}

/// The rates of the busy partitions. After a leader change, both leaders report a part of one.
pub(super) fn partition_rates(image: &Image, soft: &VolatileState) -> BTreeMap<Key, u64> {
    let reports = soft.traffic.iter().filter(|(id, _)| image.serves(**id));
    let mut rates = BTreeMap::new();
    for (key, rate) in reports.flat_map(|(_, traffic)| &traffic.busiest) {
        *rates.entry(*key).or_default() += rate;
    }
    rates
}

/// A broker without a report would pass for idle.
fn unlisted_rates(image: &Image, soft: &VolatileState) -> Outcome<BTreeMap<BrokerId, u64>> {
    let rest = |id: BrokerId| {
        soft.traffic.get(&id).map(|traffic| (id, traffic.rest)).ok_or_else(|| {
            let message = format!("Broker {id} has not reported its traffic yet: try again in ten seconds.");
            Refusal::new(ErrorCode::BrokerNotAvailable, message)
        })
    };
    image.brokers().map(|broker| broker.id).filter(|id| image.serves(*id)).map(rest).collect()
}

fn led_by(state: &PartitionState, leader: BrokerId) -> PartitionState {
    let mut next = PartitionState { leader: Some(leader), ..state.clone() };
    if state.replicas[0] != leader {
        next.replicas.sort_by_key(|id| *id != leader);
        next.preference = Preference::Traffic;
    }
    next.counted(state)
}

impl Layout<'_> {
    /// Each move lowers the sum of the squared rates, so this ends.
    fn even_out(&mut self) {
        let (mut involved, mut moves) = (BTreeSet::new(), 0);
        while moves < MOVES_MAX {
            let (mut brokers, before) = (Vec::from_iter(self.by_leader.keys().copied()), moves);
            brokers.sort_by_key(|id| Reverse(self.rates[id]));
            for from in brokers.into_iter().take(MOVES_MAX - moves) {
                let margin = if involved.contains(&from) { STOP_MARGIN } else { START_MARGIN };
                if let Some((at, to)) = self.best_move(from, margin) {
                    self.shift(at, from, to);
                    involved.extend([from, to]);
                    moves += 1;
                }
            }
            if moves == before {
                return;
            }
        }
    }

    /// The position of a partition among those of a broker, and its new leader.
    fn best_move(&self, from: BrokerId, margin: u64) -> Option<(usize, BrokerId)> {
        let own = self.rates[&from];
        let gain_min = if planted!(I22) { 1 } else { (own / 100 * margin).max(GAIN_MIN) };
        let moves = self.by_leader[&from].iter().enumerate().flat_map(|(at, busy)| {
            busy.state.replicas.iter().filter(|to| self.targets.contains(to)).filter_map(move |to| {
                let gain =
                    own.checked_sub(self.rates.get(to)? + busy.rate).filter(|gain| *gain >= gain_min)?;
                Some((u128::from(gain) * u128::from(busy.rate), at, *to))
            })
        });
        moves.max().map(|(_, at, to)| (at, to))
    }

    fn shift(&mut self, at: usize, from: BrokerId, to: BrokerId) {
        let busy = self.by_leader.entry(from).or_default().swap_remove(at);
        *self.rates.entry(from).or_default() -= busy.rate;
        *self.rates.entry(to).or_default() += busy.rate;
        self.by_leader.entry(to).or_default().push(busy);
    }
}
