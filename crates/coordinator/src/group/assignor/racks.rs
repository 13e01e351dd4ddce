//! Brings items to members in the racks of their replicas, while all loads stay even.
//!
//! An item without a replica in the rack of its member is *far*. It moves to a member nearby that has fewer items, or changes
//! places with an item that is near there, or with two in a ring. Either way one more item is near, so it ends, and nothing moves to and fro from
//! one assignment to the next.

use super::Rack;
use super::spread::Spread;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// An exchange can make others possible. Few groups need more than two passes.
const PASSES_MAX: usize = 4;

/// With more racks, exchanges between three of them are not tried.
const RACKS_MAX: usize = 32;

/// Seats and items by rack. Members without a rack are a rack of their own, which is near to every replica.
#[derive(Default)]
struct Places {
    /// The seats of each rack by their load.
    seats: BTreeMap<Option<Rack>, BTreeSet<(usize, usize)>>,
    /// Items by the rack of their member, and a rack in which it could be as well. An item may have moved since.
    exchangeable: BTreeMap<(Option<Rack>, Rack), Vec<usize>>,
}

impl Spread<'_> {
    /// `before` has the owners before this assignment. Items that are new to their member are exchanged first.
    pub(super) fn move_near_members(&mut self, before: &[Option<usize>]) {
        for _ in 0..PASSES_MAX {
            let count_far: Vec<_> = (0..self.owners.len()).filter(|item| self.is_far(*item)).collect();
            if count_far.is_empty() || !self.move_near_once(&count_far, before) {
                return;
            }
        }
    }

    fn move_near_once(&mut self, count_far: &[usize], before: &[Option<usize>]) -> bool {
        let mut places = Places::default();
        for (number, seat) in self.seats.iter().enumerate() {
            places.seats.entry(seat.rack).or_default().insert((seat.load(), number));
        }
        let (settled, moved): (Vec<_>, Vec<_>) =
            (0..self.owners.len()).partition(|item| self.owners[*item] == before[*item]);
        settled.into_iter().chain(moved).for_each(|item| self.offer(item, &mut places));
        let mut has_changed = false;
        for item in count_far.iter().copied() {
            has_changed |= self.is_far(item)
                && (self.move_near(item, &mut places)
                    || self.exchange(item, &mut places)
                    || self.exchange_three(item, &mut places));
        }
        has_changed
    }

    fn is_far(&self, item: usize) -> bool {
        self.owners[item].is_some_and(|seat| !self.is_near(item, seat))
    }

    fn rack_of(&self, item: usize) -> Option<Rack> {
        self.seats[self.owners[item]?].rack
    }

    /// The racks where an item would be near.
    fn near(&self, item: usize) -> impl Iterator<Item = Option<Rack>> {
        self.pool.items[item].racks.iter().copied().map(Some).chain([None])
    }

    /// Notes where an item could be instead.
    fn offer(&self, item: usize, places: &mut Places) {
        let home = self.rack_of(item);
        for rack in self.pool.items[item].racks.iter().filter(|rack| Some(**rack) != home) {
            places.exchangeable.entry((home, *rack)).or_default().push(item);
        }
    }

    /// Gives an item to a member nearby that has fewer items.
    fn move_near(&mut self, item: usize, places: &mut Places) -> bool {
        let Some(from) = self.owners[item] else { return false };
        let lowest = self.near(item).filter_map(|rack| places.seats.get(&rack)?.first().copied()).min();
        let Some((_, to)) = lowest.filter(|(load, _)| *load < self.seats[from].load()) else { return false };
        self.owners[item] = Some(to);
        for (seat, change) in [(from, -1), (to, 1)] {
            let seats = places.seats.entry(self.seats[seat].rack).or_default();
            seats.remove(&(self.seats[seat].load(), seat));
            self.seats[seat].held = self.seats[seat].held.saturating_add_signed(change);
            seats.insert((self.seats[seat].load(), seat));
        }
        self.offer(item, places);
        true
    }

    /// Exchanges an item for one that is near to its member.
    fn exchange(&mut self, item: usize, places: &mut Places) -> bool {
        let Some(home) = self.rack_of(item) else { return false };
        let near: Vec<_> = self.near(item).collect();
        let Some(other) = near.into_iter().find_map(|rack| self.take(places, (rack, home))) else {
            return false;
        };
        self.owners.swap(item, other);
        [item, other].into_iter().for_each(|item| self.offer(item, places));
        true
    }

    /// As above, but the other item goes to a third rack, and one from there comes.
    fn exchange_three(&mut self, item: usize, places: &mut Places) -> bool {
        let Some(home) = self.rack_of(item).filter(|_| places.seats.len() <= RACKS_MAX) else { return false };
        let racks: Vec<Rack> = places.seats.keys().copied().flatten().collect();
        let near: Vec<_> = self.near(item).collect();
        for (second, third) in near.iter().flat_map(|second| racks.iter().map(move |third| (*second, *third)))
        {
            let Some(other) = self.take(places, (second, third)) else { continue };
            let Some(last) = self.take(places, (Some(third), home)) else {
                self.offer(other, places);
                continue;
            };
            self.owners.swap(item, other);
            self.owners.swap(item, last);
            self.owners.swap(item, other);
            [item, other, last].into_iter().for_each(|item| self.offer(item, places));
            return true;
        }
        false
    }

    /// Finds an item of a member in one rack that would be near in the other.
    fn take(&self, places: &mut Places, key: (Option<Rack>, Rack)) -> Option<usize> {
        let items = places.exchangeable.get_mut(&key)?;
        core::iter::from_fn(|| items.pop()).find(|other| self.rack_of(*other) == key.0)
    }
}
