//! The watermark of a dataflow, from those of its partitions.

use crate::{END, START};
use std::collections::{BTreeMap, BTreeSet};

/// The most time that one observation stands for. A process that was frozen has seen nothing meanwhile.
const OBSERVED_MILLIS_MAX: i64 = 1_000;
/// When input resumes, the other partitions get this long for their part of the burst.
const WAKE_MILLIS: i64 = 5_000;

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

/// How long the partitions of a source have to be seen at their end before they are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Idleness {
    /// For one that has had records. [`END`] means never.
    pub millis: i64,
    /// For one that has had none, unless its whole source is still empty beside another.
    pub empty_millis: i64,
}

impl Idleness {
    /// For record timestamps, which follow the clock.
    pub const SHORT: Self = Self { millis: 5_000, empty_millis: 5_000 };
    /// For a declared watermark. It outlasts the retries of a producer.
    pub const LONG: Self = Self { millis: 300_000, ..Self::SHORT };
}

#[derive(Clone, Copy)]
struct Partition {
    watermark: i64,
    /// For how long it has been at its end.
    quiet_millis: i64,
    /// For how long it stays active although it is quiet.
    awake_millis: i64,
    is_idle: bool,
}

/// The lowest watermark of the partitions that are not idle. It never goes back.
pub struct Watermarks {
    current: i64,
    /// What the partitions alone would give.
    unlimited: i64,
    /// What the jobs that write the inputs allow.
    limit: i64,
    /// Whether it stays where it is, whatever the partitions and the limit allow.
    is_held: bool,
    /// Whether all partitions were idle since the last records. One can look busy before its records are read (G31).
    has_been_idle: bool,
    idleness: BTreeMap<usize, Idleness>,
    lanes: BTreeMap<Lane, Partition>,
    /// The lowest watermark that the partitions of a source count with.
    floors: BTreeMap<usize, i64>,
    /// Whether it advances by the time that passes while all partitions are idle.
    advances_when_idle: bool,
}

impl Watermarks {
    /// Continues at a watermark, without any partition so far.
    #[must_use]
    pub const fn new(current: i64, advances_when_idle: bool) -> Self {
        Self {
            current,
            unlimited: current,
            limit: END,
            is_held: false,
            has_been_idle: false,
            idleness: BTreeMap::new(),
            lanes: BTreeMap::new(),
            floors: BTreeMap::new(),
            advances_when_idle,
        }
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

    /// The highest watermark that a record can be late by.
    #[must_use]
    pub fn limit(&self) -> i64 {
        if self.is_held { self.current } else { self.limit.max(self.current) }
    }

    /// Replaces [`Idleness::SHORT`] for a source.
    pub fn set_idleness(&mut self, source: usize, idleness: Idleness) {
        self.idleness.insert(source, idleness);
    }

    /// The watermark does not advance beyond this, until all input has ended.
    pub const fn set_limit(&mut self, limit: i64) {
        self.limit = limit;
    }

    /// While it is held, the watermark does not advance, and newer records make no record of their partition late.
    pub const fn set_held(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Advances all partitions of a source without records, because the jobs that write it have advanced.
    pub fn set_floor(&mut self, source: usize, watermark: i64) {
        self.floors.insert(source, watermark);
    }

    /// The partition that is furthest behind among those that are not idle, and its watermark.
    fn lowest(&self) -> Option<(Lane, i64)> {
        let active = self.lanes.iter().filter(|(_, partition)| !partition.is_idle);
        active
            .map(|(lane, partition)| {
                (*lane, partition.watermark.max(*self.floors.get(&lane.0).unwrap_or(&START)))
            })
            .min_by_key(|(_, watermark)| *watermark)
    }

    /// What the watermark would be without its limit.
    #[must_use]
    pub const fn unlimited(&self) -> i64 {
        self.unlimited
    }

    /// The highest watermark of any partition.
    #[must_use]
    pub fn highest(&self) -> i64 {
        self.lanes
            .values()
            .map(|partition| partition.watermark)
            .chain(self.floors.values().copied())
            .fold(self.unlimited, i64::max)
    }

    /// Whether all partitions are idle.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.lanes.values().all(|partition| partition.is_idle)
    }

    /// The partition without which the watermark would advance.
    #[must_use]
    pub fn holder(&self) -> Option<Lane> {
        let (lane, _) = self.lowest()?;
        (self.advances_when_idle || self.highest() > self.unlimited).then_some(lane)
    }

    /// The watermark of each partition.
    pub fn lanes(&self) -> impl Iterator<Item = (Lane, i64)> {
        self.lanes.iter().map(|(lane, partition)| (*lane, partition.watermark))
    }

    /// Adds a partition, or notes that records of it have arrived.
    pub fn advance(&mut self, lane: Lane, watermark: i64) {
        let before = self.lanes.get(&lane).map_or(START, |partition| partition.watermark);
        // While partitions get their first records, the empty ones are likely to be next.
        let was_idle = std::mem::take(&mut self.has_been_idle) || self.is_idle();
        let is_first = before == START && watermark > START;
        if (was_idle || is_first) && !base::planted!(G16) {
            let woken = self.lanes.values_mut().filter(|partition| was_idle || partition.watermark == START);
            woken.for_each(|partition| partition.awake_millis = WAKE_MILLIS);
        }
        self.lanes.insert(
            lane,
            Partition { watermark: watermark.max(before), quiet_millis: 0, awake_millis: 0, is_idle: false },
        );
    }

    /// Counts a time without observations as idle. False while a partition is active or the watermark is held.
    pub fn pass_idle_time(&mut self, millis: i64) -> bool {
        let is_due = !self.lanes.is_empty() && self.is_idle() && !self.is_held;
        if is_due && self.advances_when_idle && self.unlimited > START {
            self.unlimited = self.highest().saturating_add(millis);
        }
        is_due
    }

    /// Advances the dataflow's watermark after some time has passed.
    pub fn observe(&mut self, elapsed_millis: i64, observe: impl Fn(Lane) -> Observed) {
        let (elapsed, was_idle) = (elapsed_millis.clamp(0, OBSERVED_MILLIS_MAX), self.is_idle());
        let mut are_finished = !self.lanes.is_empty();
        self.has_been_idle |= was_idle && !base::planted!(G31);
        let begun = self.lanes.iter().filter(|(_, partition)| partition.watermark > START);
        let begun = BTreeSet::from_iter(begun.map(|((source, _), _)| *source));
        let has_one_source =
            self.lanes.keys().next().map(|lane| lane.0) == self.lanes.keys().next_back().map(|lane| lane.0);
        for (lane, partition) in &mut self.lanes {
            let (observed, idleness) =
                (observe(*lane), self.idleness.get(&lane.0).unwrap_or(&Idleness::SHORT));
            are_finished &= observed == Observed::Finished;
            partition.quiet_millis = match observed {
                Observed::Busy => 0,
                Observed::AtEnd => partition.quiet_millis.saturating_add(elapsed),
                Observed::Finished => END,
            };
            // An input without any record may only start later than the others (G25).
            let is_unused = partition.watermark == START
                && (has_one_source || begun.contains(&lane.0) || base::planted!(G25));
            let timeout = if is_unused { idleness.empty_millis } else { idleness.millis };
            partition.awake_millis = (partition.awake_millis.min(timeout) - elapsed).max(0);
            partition.is_idle = partition.quiet_millis >= timeout && partition.awake_millis == 0;
        }
        self.unlimited = match self.lowest() {
            _ if are_finished => END,
            Some((_, lowest)) => self.unlimited.max(lowest),
            None if was_idle && self.advances_when_idle && self.unlimited > START => {
                self.highest().saturating_add(elapsed)
            }
            // Whichever partition became idle last, the result is the same.
            None => self.highest(),
        };
        self.current = if are_finished { END } else { self.current.max(self.unlimited.min(self.limit())) };
    }
}
