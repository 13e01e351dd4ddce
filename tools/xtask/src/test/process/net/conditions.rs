//! Network conditions between two ends: none, blocked, delayed, slowed down, or connections closed in the middle of a
//! frame. Each direction has its own, so that data may be blocked one way while responses arrive.
//!
//! Bytes that a cut holds up are not lost: when it heals they arrive late, as what TCP sends again, or their connection
//! ends, as one that was silent for too long.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum End {
    Node(i32),
    /// All clients are one.
    Clients,
}

/// From one end to another.
pub(crate) type Direction = (End, End);

/// The conditions in one direction.
#[derive(Clone, Copy, Default)]
pub(crate) struct LinkConditions {
    pub(crate) is_cut: bool,
    /// From at least to at most so long.
    pub(crate) delay: (Duration, Duration),
    /// On each connection.
    pub(crate) bytes_per_second: Option<u64>,
}

/// The conditions of the whole network.
#[derive(Default)]
pub(super) struct NetworkState {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    directions: BTreeMap<Direction, LinkConditions>,
    /// How often the connections of a way were ended.
    torn: BTreeMap<Direction, u64>,
    is_over: bool,
}

impl State {
    fn at(&self, direction: Direction) -> LinkConditions {
        self.directions.get(&direction).copied().unwrap_or_default()
    }

    fn torn(&self, direction: Direction) -> u64 {
        self.torn.get(&direction).copied().unwrap_or(0)
    }
}

/// What the proxy does with received data.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    /// At most so many of them a second.
    Go(Option<u64>),
    /// Half of them arrive, and the connection ends.
    Torn,
}

impl NetworkState {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set(&self, direction: Direction, conditions: LinkConditions) {
        self.state().directions.insert(direction, conditions);
        self.changed.notify_all();
    }

    /// Ends what connections there are on a way with their next bytes.
    pub(super) fn tear(&self, direction: Direction) {
        *self.state().torn.entry(direction).or_default() += 1;
        self.changed.notify_all();
    }

    /// Fair everywhere. What a cut has held up arrives now, or its connection ends.
    pub(super) fn heal(&self, ends_connections: bool) {
        let mut state = self.state();
        let directions = std::mem::take(&mut state.directions);
        let cut = directions.iter().filter(|(_, conditions)| conditions.is_cut && ends_connections);
        for (direction, _) in cut {
            *state.torn.entry(*direction).or_default() += 1;
        }
        drop(state);
        self.changed.notify_all();
    }

    /// Ends all connections.
    pub(super) fn end(&self) {
        self.state().is_over = true;
        self.changed.notify_all();
    }

    pub(super) fn is_over(&self) -> bool {
        self.state().is_over
    }

    pub(super) fn delay(&self, direction: Direction) -> (Duration, Duration) {
        self.state().at(direction).delay
    }

    /// How often connections of a way were ended: a new one is not meant by any of those.
    pub(super) fn torn(&self, direction: Direction) -> u64 {
        self.state().torn(direction)
    }

    /// Waits out a cut. `torn` is what it was when the connection began.
    pub(super) fn pass(&self, direction: Direction, torn: u64) -> Delivery {
        let mut state = self.state();
        loop {
            if state.is_over || state.torn(direction) != torn {
                return Delivery::Torn;
            }
            let conditions = state.at(direction);
            if !conditions.is_cut {
                return Delivery::Go(conditions.bytes_per_second);
            }
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Waits until no way is cut; true if none was.
    pub(super) fn is_open(&self, directions: [Direction; 2]) -> bool {
        let mut state = self.state();
        let is_cut =
            |state: &State| directions.iter().any(|direction| state.at(*direction).is_cut) && !state.is_over;
        let was_open = !is_cut(&state);
        while is_cut(&state) {
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        was_open
    }
}

/// Draws from a seed (SplitMix64).
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) const fn new(seed: u64) -> Self {
        Self(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Below a bound that is not zero.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        let bound = u64::try_from(bound).unwrap_or(u64::MAX);
        usize::try_from(self.next() % bound).unwrap_or(0)
    }

    pub(crate) fn between(&mut self, (least, most): (Duration, Duration)) -> Duration {
        let span = usize::try_from(most.saturating_sub(least).as_micros()).unwrap_or(0);
        least + Duration::from_micros(u64::try_from(self.below(span + 1)).unwrap_or(0))
    }
}

/// Shared by all threads of the proxy.
pub(super) type Shared = Arc<NetworkState>;

#[cfg(test)]
mod tests {
    use super::*;

    const WAY: Direction = (End::Node(1), End::Node(2));
    const BACK: Direction = (End::Node(2), End::Node(1));

    fn cut() -> LinkConditions {
        LinkConditions { is_cut: true, ..LinkConditions::default() }
    }

    #[test]
    fn a_cut_holds_one_way_only_and_until_it_heals() {
        let network = Shared::default();
        network.set(WAY, cut());
        assert_eq!(network.pass(BACK, 0), Delivery::Go(None));
        std::thread::scope(|scope| {
            let held = scope.spawn(|| network.pass(WAY, 0));
            assert!(!held.is_finished());
            network.heal(false);
            assert_eq!(held.join().unwrap(), Delivery::Go(None));
        });
    }

    #[test]
    fn connections_that_were_there_end_and_new_ones_do_not() {
        let network = Shared::default();
        network.set(WAY, cut());
        network.heal(true);
        assert_eq!(network.pass(WAY, 0), Delivery::Torn);
        assert_eq!(network.pass(WAY, network.torn(WAY)), Delivery::Go(None));
        assert_eq!(network.pass(BACK, 0), Delivery::Go(None));
    }

    #[test]
    fn a_seed_draws_the_same_again() {
        let draw = |seed| (0..8).map(|_| 1).scan(Rng::new(seed), |rng, _: i32| Some(rng.below(100)));
        assert!(draw(7).eq(draw(7)) && !draw(7).eq(draw(8)));
    }
}
