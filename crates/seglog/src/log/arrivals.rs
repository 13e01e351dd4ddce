//! When the records of a log arrived on this replica, segment by segment. Retention needs that for records with old
//! timestamps, as a backfill has them (B50).
//!
//! Wherever a time is uncertain, a later one is taken. So a copy of a log keeps its records at least as long as the source.

use super::Log;
use crate::dir::StoredArrival;
use base::{EndOffset, Timestamp, planted};

/// Entries in the order of their offsets. The last one reaches the end of the log, unless the log is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals(Vec<Arrival>);

/// The time by which the records before `end` had arrived.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    end: i64,
    time: Timestamp,
    /// When retention first found `time` in the future. The clock was ahead then, or is behind now, so this is never stored.
    doubted_at: Option<Timestamp>,
}

impl Arrival {
    /// A time in the future counts from when it was first seen. `now` is zero until the node has compared its clock.
    fn as_of(&mut self, now: Timestamp) -> Timestamp {
        if now.0 > 0 && self.time > now { *self.doubted_at.get_or_insert(now) } else { self.time }
    }
}

impl Arrivals {
    /// The segment at `base` has grown to `end`. That also replaces the entries of truncated records.
    pub(super) fn note(&mut self, base: i64, end: i64, time: Timestamp) {
        while self.0.pop_if(|last| last.end > base).is_some() {}
        self.0.push(Arrival { end, time, doubted_at: None });
    }

    /// The entry for the record before `end`.
    fn before(&mut self, end: i64) -> Option<&mut Arrival> {
        let index = self.0.partition_point(|arrival| arrival.end < end);
        self.0.get_mut(index)
    }
}

impl Log {
    /// The time by which the records before an offset had arrived. [`Timestamp::NONE`] if an earlier release wrote them.
    pub fn arrival_before(&mut self, end: EndOffset) -> Timestamp {
        self.arrivals.before(end.0).map_or(Timestamp::NONE, |arrival| arrival.time)
    }

    /// The same for retention, whose clock has `now`.
    pub(super) fn arrival_as_of(&mut self, end: i64, now: Timestamp) -> Timestamp {
        self.arrivals.before(end).map_or(Timestamp::NONE, |arrival| arrival.as_of(now))
    }

    /// Passes the arrival times to the directory, for [`crate::dir::LogDir::save_arrivals`], and drops those that no segment needs.
    pub fn report_arrivals(&mut self, now: Timestamp) {
        let ends = self.closed.keys().copied().chain([self.active.base, self.end.0]);
        let mut kept: Vec<Arrival> = Vec::new();
        for end in ends.filter(|end| *end > self.start.0) {
            let Some(arrival) = self.arrivals.before(end) else { break };
            // All segments from a clock that was ahead begin to age now, not each when it becomes the first.
            arrival.as_of(now);
            kept.pop_if(|last| last.time == arrival.time);
            kept.push(Arrival { end, ..*arrival });
        }
        let stored = kept.iter().map(|arrival| StoredArrival {
            end: EndOffset(arrival.end),
            epoch: self.epochs.epoch_of(EndOffset(arrival.end - 1)),
            time: arrival.time,
        });
        self.dir.set_arrivals(self.key, stored.collect());
        self.arrivals = Arrivals(kept);
    }

    /// Takes the stored times of the records that the log still has. All others arrive now (B51).
    pub(super) fn load_arrivals(&mut self, now: Timestamp) {
        let is_current = |stored: &StoredArrival| {
            let epoch = self.epochs.epoch_of(EndOffset(stored.end.0 - 1));
            stored.end <= self.end && stored.epoch.is_none_or(|stored| Some(stored) == epoch)
        };
        let stored = self.dir.arrivals_of(self.key).into_iter().filter(|stored| stored.end > self.start);
        let arrival =
            |stored: StoredArrival| Arrival { end: stored.end.0, time: stored.time, doubted_at: None };
        self.arrivals = Arrivals(stored.take_while(is_current).map(arrival).collect());
        let covered = self.arrivals.0.last().map_or(self.start.0, |last| last.end);
        if covered < self.end.0 && !planted!(B51) {
            self.arrivals.note(covered, self.end.0, now);
        }
    }
}
