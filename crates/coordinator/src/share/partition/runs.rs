//! The state of the records that a share partition has read.

use crate::group::MemberId;
use crate::share::ranges::{Index, length};
use alloc::collections::BTreeSet;
use base::Instant;
use core::ops::Range;

/// Why a record is not delivered again although no member has accepted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A member has rejected it.
    Rejected,
    /// It has reached the delivery limit.
    DeliveryLimit,
    /// Retention or DeleteRecords has removed it.
    Deleted,
}

/// The state of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordState {
    /// It can be acquired.
    Available,
    /// It is available at this time.
    BackingOff(Instant),
    /// An earlier record with its key is not finished.
    Blocked,
    /// This member has it until this time.
    Locked(MemberId, Instant),
    /// Its dead letter has to be written.
    Archiving(Cause),
    /// It is accepted or archived, or the offset has no record.
    Finished,
}

/// The state of adjacent records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// What they wait for.
    pub state: RecordState,
    /// How often they were delivered.
    pub count: i16,
}

impl Run {
    pub(super) const NEW: Self = Self { state: RecordState::Available, count: 0 };
    pub(super) const FINISHED: Self = Self { state: RecordState::Finished, count: 0 };
}

/// Counts of records, and the first offsets of the runs that need an action.
#[derive(Debug, Default)]
pub(super) struct RunIndex {
    pub(super) available: BTreeSet<i64>,
    pub(super) archiving: BTreeSet<i64>,
    /// The ends of locks and back-offs.
    pub(super) timers: BTreeSet<(Instant, i64)>,
    pub(super) locked: u64,
    /// Records that are neither locked nor finished.
    pub(super) waiting: u64,
}

impl RunIndex {
    fn count_of(&mut self, state: &RecordState) -> Option<&mut u64> {
        match state {
            RecordState::Locked(..) => Some(&mut self.locked),
            RecordState::Finished => None,
            RecordState::Available
            | RecordState::BackingOff(_)
            | RecordState::Blocked
            | RecordState::Archiving(_) => Some(&mut self.waiting),
        }
    }
}

impl Index<Run> for RunIndex {
    fn add(&mut self, range: &Range<i64>, run: &Run) {
        self.count_of(&run.state).into_iter().for_each(|count| *count += length(range));
        match run.state {
            RecordState::Available => self.available.insert(range.start),
            RecordState::Archiving(_) => self.archiving.insert(range.start),
            RecordState::BackingOff(at) | RecordState::Locked(_, at) => self.timers.insert((at, range.start)),
            RecordState::Blocked | RecordState::Finished => false,
        };
    }

    fn remove(&mut self, range: &Range<i64>, run: &Run) {
        self.count_of(&run.state).into_iter().for_each(|count| *count -= length(range));
        match run.state {
            RecordState::Available => self.available.remove(&range.start),
            RecordState::Archiving(_) => self.archiving.remove(&range.start),
            RecordState::BackingOff(at) | RecordState::Locked(_, at) => {
                self.timers.remove(&(at, range.start))
            }
            RecordState::Blocked | RecordState::Finished => false,
        };
    }
}
