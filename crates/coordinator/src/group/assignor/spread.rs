//! Spreads the items of a pool evenly over its members, with as few moves as possible.

use super::pool::Pool;
use super::{Assignor, Rack, Spec};
use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Who has which item of a pool. A seat is the place of a member in the pool.
#[derive(Debug)]
pub(super) struct Spread<'a> {
    pub(super) pool: &'a Pool,
    pub(super) seats: Vec<Seat>,
    /// The seat that has an item.
    pub(super) owners: Vec<Option<usize>>,
}

/// A member in a pool.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seat {
    pub(super) rack: Option<Rack>,
    /// How many items of the pool it has.
    pub(super) held: usize,
    /// How many partitions of other pools count as a part of its load.
    base: usize,
    /// How many partitions of other pools it has.
    elsewhere: usize,
    /// Whether it gets all of its new items before the next seat gets one.
    is_filled_at_once: bool,
}

impl Seat {
    /// What has to be even.
    pub(super) fn load(&self) -> usize {
        self.base + self.held
    }
}

impl<'a> Spread<'a> {
    /// The present state.
    pub(super) fn new(assignor: Assignor, spec: &Spec, pool: &'a Pool, load: &[usize]) -> Self {
        let is_range = assignor == Assignor::Range;
        let seat = |member: &usize| Seat {
            rack: spec.members[*member],
            held: 0,
            base: 0,
            elsewhere: load[*member],
            is_filled_at_once: is_range,
        };
        let mut seats: Vec<_> = pool.members.iter().map(seat).collect();
        let mut owners = Vec::with_capacity(pool.items.len());
        for item in &pool.items {
            let members = item.partitions.iter().map(|partition| spec.partitions[*partition].member);
            for member in members.clone().flatten() {
                if let Ok(seat) = pool.members.binary_search(&member) {
                    seats[seat].elsewhere -= 1;
                }
            }
            let owner = members.flatten().next().and_then(|member| pool.members.binary_search(&member).ok());
            owner.into_iter().for_each(|seat| seats[seat].held += 1);
            owners.push(owner);
        }
        if !is_range {
            seats.iter_mut().for_each(|seat| seat.base = seat.elsewhere);
        }
        Self { pool, seats, owners }
    }

    /// Spreads the items evenly. True if a partition has another member than before.
    pub(super) fn level(mut self, spec: &mut Spec, load: &mut [usize]) -> bool {
        let before = self.owners.clone();
        let quotas = self.quotas();
        self.release(&quotas);
        self.fill(&quotas);
        self.move_near_members(&before);
        let mut has_changed = false;
        for (item, owner) in self.pool.items.iter().zip(&self.owners) {
            let member = owner.map(|seat| self.pool.members[seat]);
            for partition in &item.partitions {
                let old = core::mem::replace(&mut spec.partitions[*partition].member, member);
                old.into_iter().for_each(|member| load[member] -= 1);
                member.into_iter().for_each(|member| load[member] += 1);
                has_changed |= old != member;
            }
        }
        has_changed
    }

    /// How many items each seat gets, so that the loads differ by one at most, as far as the pool can achieve that. Where some
    /// get one more than others, these are the seats that have more already.
    fn quotas(&self) -> Vec<usize> {
        let mut order: Vec<_> = (0..self.seats.len()).collect();
        order.sort_by_key(|seat| self.seats[*seat].base);
        // The seats that get items, and their load from other pools.
        let (mut count, mut sum) = (0, 0);
        for seat in &order {
            let base = self.seats[*seat].base;
            if count > 0 && base * count - sum >= self.pool.items.len() {
                break;
            }
            (count, sum) = (count + 1, sum + base);
        }
        let total = self.pool.items.len() + sum;
        let (level, more) = (total / count, total % count);
        let mut near = vec![0; self.seats.len()];
        for (item, owner) in self.owners.iter().enumerate() {
            owner.filter(|seat| self.is_near(item, *seat)).into_iter().for_each(|seat| near[seat] += 1);
        }
        let mut quotas = vec![0; self.seats.len()];
        order.truncate(count);
        order.sort_by_key(|number| {
            let seat = self.seats[*number];
            let quota = level - seat.base;
            (Reverse(near[*number] > quota), Reverse(seat.held > quota), seat.elsewhere, *number)
        });
        for (rank, seat) in order.into_iter().enumerate() {
            quotas[seat] = level - self.seats[seat].base + usize::from(rank < more);
        }
        quotas
    }

    /// Takes away what exceeds the quotas: first items without a replica nearby, then as much of each topic as of the others.
    fn release(&mut self, quotas: &[usize]) {
        let mut held = vec![Vec::new(); self.seats.len()];
        for (item, owner) in self.owners.iter().enumerate() {
            owner.iter().for_each(|seat| held[*seat].push(item));
        }
        for (seat, items) in held.into_iter().enumerate().filter(|(seat, items)| items.len() > quotas[*seat])
        {
            let mut ranked = Vec::with_capacity(items.len());
            for topic in items.chunk_by(|a, b| self.pool.items[*a].topic == self.pool.items[*b].topic) {
                for (at, item) in topic.iter().enumerate() {
                    // How much of the topic precedes the item, in millionths.
                    let share = (2 * at + 1) * 1_000_000 / (2 * topic.len());
                    ranked.push((!self.is_near(*item, seat), share, *item));
                }
            }
            ranked.sort_unstable();
            for (_, _, item) in &ranked[quotas[seat]..] {
                self.owners[*item] = None;
            }
            self.seats[seat].held = quotas[seat];
        }
    }

    /// Hands out all free items, if possible to members in the racks of their replicas.
    fn fill(&mut self, quotas: &[usize]) {
        // The first one last, where it can be popped.
        let mut free: Vec<_> =
            (0..self.owners.len()).rev().filter(|item| self.owners[*item].is_none()).collect();
        let mut near = BTreeMap::<Rack, Vec<usize>>::new();
        if self.seats.iter().any(|seat| seat.rack.is_some()) {
            for item in &free {
                let racks = &self.pool.items[*item].racks;
                racks.iter().for_each(|rack| near.entry(*rack).or_default().push(*item));
            }
        }
        self.hand_out(quotas, |seat| near.get_mut(&seat.rack?)?.pop());
        self.hand_out(quotas, |_| free.pop());
    }

    /// Gives items to the seat with the lowest load, until no seat needs or finds any. `pick` may return items that are taken.
    fn hand_out(&mut self, quotas: &[usize], mut pick: impl FnMut(&Seat) -> Option<usize>) {
        let rank = |seat: &Seat| if seat.is_filled_at_once { 0 } else { seat.load() };
        let open = self.seats.iter().enumerate().filter(|(number, seat)| seat.held < quotas[*number]);
        let mut open: BinaryHeap<_> = open.map(|(number, seat)| Reverse((rank(seat), number))).collect();
        while let Some(Reverse((_, number))) = open.pop() {
            let seat = &mut self.seats[number];
            let item = core::iter::from_fn(|| pick(seat)).find(|item| self.owners[*item].is_none());
            let Some(item) = item else { continue };
            self.owners[item] = Some(number);
            seat.held += 1;
            if seat.held < quotas[number] {
                open.push(Reverse((rank(seat), number)));
            }
        }
    }

    /// True if a replica is in the rack of the member, or if one of the racks is not known.
    pub(super) fn is_near(&self, item: usize, seat: usize) -> bool {
        let racks = &self.pool.items[item].racks;
        racks.is_empty() || self.seats[seat].rack.is_none_or(|rack| racks.contains(&rack))
    }
}
