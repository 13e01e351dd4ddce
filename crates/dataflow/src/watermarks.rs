//! The watermark of a dataflow, from those of its partitions.

use crate::{END, START};
use std::collections::BTreeMap;

/// How long a partition has to be seen at its end before it is left out.
const IDLE_AFTER_MILLIS: i64 = 5_000;
/// The most time that one observation stands for. A process that was frozen has seen nothing meanwhile.
const OBSERVED_MILLIS_MAX: i64 = 1_000;

/// The number of a source, and a partition of it.
pub type Lane = (usize, i32);

/// What is known about a partition at this moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observed {
    /// Records may be waiting: it has lag or an open transaction, it is unreachable or paused, or its writer is behind.
    Busy,
    /// A recent fetch has shown that all of it is read.
    AtEnd,
    /// It is read to its bound.
    Finished,
}

#[derive(Clone, Copy)]
struct Partition {
    watermark: i64,
    /// For how long it has been at its end.
    quiet_millis: i64,
}

/// The lowest watermark of the partitions that are not idle. It never goes back.
pub struct Watermarks {
    current: i64,
    lanes: BTreeMap<Lane, Partition>,
    /// Whether it advances by the time that passes while all partitions are idle.
    advances_when_idle: bool,
}

impl Watermarks {
    /// Continues at a watermark, without any partition so far.
    #[must_use]
    pub const fn new(current: i64, advances_when_idle: bool) -> Self {
        Self { current, lanes: BTreeMap::new(), advances_when_idle }
    }

    /// The watermark of the dataflow.
    #[must_use]
    pub const fn current(&self) -> i64 {
        self.current
    }

    /// The watermark for the next record of a partition. It is what the dataflow's would be if records always came from the
    /// partition that is furthest behind, so whether one is late does not depend on the order of fetches.
    #[must_use]
    pub fn of(&self, lane: Lane) -> i64 {
        self.lanes.get(&lane).map_or(START, |partition| partition.watermark).max(self.current)
    }

    /// The watermark of each partition.
    pub fn lanes(&self) -> impl Iterator<Item = (Lane, i64)> {
        self.lanes.iter().map(|(lane, partition)| (*lane, partition.watermark))
    }

    /// Adds a partition, or notes that records of it have arrived.
    pub fn advance(&mut self, lane: Lane, watermark: i64) {
        let before = self.lanes.get(&lane).map_or(START, |partition| partition.watermark);
        self.lanes.insert(lane, Partition { watermark: watermark.max(before), quiet_millis: 0 });
    }

    /// Advances the dataflow's watermark after some time has passed.
    pub fn observe(&mut self, elapsed_millis: i64, observe: impl Fn(Lane) -> Observed) {
        let elapsed = elapsed_millis.clamp(0, OBSERVED_MILLIS_MAX);
        let was_idle = self.lanes.values().all(|partition| partition.quiet_millis >= IDLE_AFTER_MILLIS);
        let mut are_finished = !self.lanes.is_empty();
        for (lane, partition) in &mut self.lanes {
            let observed = observe(*lane);
            are_finished &= observed == Observed::Finished;
            partition.quiet_millis = match observed {
                Observed::Busy => 0,
                Observed::AtEnd => (partition.quiet_millis + elapsed).min(IDLE_AFTER_MILLIS),
                Observed::Finished => IDLE_AFTER_MILLIS,
            };
        }
        let active = self.lanes.values().filter(|partition| partition.quiet_millis < IDLE_AFTER_MILLIS);
        let latest = || self.lanes.values().map(|partition| partition.watermark).fold(self.current, i64::max);
        self.current = match active.map(|partition| partition.watermark).min() {
            _ if are_finished => END,
            Some(lowest) => self.current.max(lowest),
            None if was_idle && self.advances_when_idle && self.current > START => {
                latest().saturating_add(elapsed)
            }
            // Whichever partition became idle last, the result is the same.
            None => latest(),
        };
    }
}
