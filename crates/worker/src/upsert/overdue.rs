//! The change events whose old row waits for its insertion in another partition. Each is ambiguous if that does not come (G34).

use super::stored::{decode, encode};
use crate::cluster::Offsets;
use crate::record::{BATCH_RECORDS, Record};
use dataflow::encoding::{Reader, put_int};
use dataflow::{Space, State, Timers};
use sql::Result;

/// How long a producer can take to deliver the insertion: Kafka's default `delivery.timeout.ms`.
const WAIT_MILLIS: i64 = 120_000;

/// The records, by the time when they were read and the place of their pending retraction.
pub(crate) struct Overdue {
    timers: Timers,
    /// A wall-clock time, and the high watermarks after it, by partition.
    horizon: Option<(i64, Offsets)>,
}

impl Overdue {
    /// Those of the source with a number.
    pub(super) fn new(number: u16) -> Self {
        Self { timers: Timers::new(Space::of_caller(number + 1, 9)), horizon: None }
    }

    pub(super) fn add(&mut self, pending: &[u8], record: &Record, now_ms: i64, state: &mut State) {
        let mut value = Vec::new();
        put_int(&mut value, record.partition);
        value.extend(encode(record));
        self.timers.set(state, self.timers.key(now_ms, pending), value, true);
    }

    /// A wall-clock time up to which all partitions are read, including the transactions that were open then.
    pub(crate) fn settled(&mut self, complete_ms: i64, positions: &Offsets, ends: Offsets) -> Option<i64> {
        self.horizon.get_or_insert((complete_ms, ends));
        let (time, _) = self
            .horizon
            .take_if(|(_, ends)| ends.iter().all(|(index, end)| positions.get(index) >= Some(end)))?;
        Some(time)
    }

    /// Removes some of the records that are overdue if all partitions are read up to a wall-clock time. `None` if all are checked.
    pub(crate) fn take(&mut self, complete_ms: i64, state: &mut State) -> Result<Option<Vec<Record>>> {
        let due = self.timers.due(state, complete_ms.saturating_sub(WAIT_MILLIS), 8 * BATCH_RECORDS)?;
        let mut records = Vec::new();
        for timer in &due {
            state.delete(self.timers.key(timer.time, &timer.name));
            if state.get(&timer.name)?.is_some() && !base::planted!(G34) {
                let mut reader = Reader(&timer.value);
                records.push(Record { is_insert: true, ..decode(reader.int()?, reader.0)? });
            }
        }
        Ok((!due.is_empty()).then_some(records))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::plant::{Bug, assert_caught};

    #[test]
    fn an_event_is_overdue_once_if_its_retraction_is_still_pending_after_the_wait() {
        let (mut overdue, mut state) = (Overdue::new(0), State::default());
        let places = [b"a", b"b"].map(|name| Space::of_caller(1, 5).key(&[name]));
        for (offset, place) in (7..).zip(&places) {
            state.put(place.clone(), vec![1]);
            overdue.add(place, &Record { partition: 2, offset, ..Record::default() }, 1_000, &mut state);
        }
        state.delete(places[0].clone());
        let mut take = |time| {
            let records = overdue.take(time, &mut state).unwrap()?;
            Some(Vec::from_iter(records.iter().map(|record| (record.partition, record.offset))))
        };
        assert_eq!(take(999 + WAIT_MILLIS), None);
        assert_eq!(take(1_000 + WAIT_MILLIS), Some(vec![(2, 8)]));
        assert_eq!(take(i64::MAX), None);
    }

    #[test]
    fn an_open_transaction_holds_the_time_back() {
        let (mut overdue, at) = (Overdue::new(0), |offset| Offsets::from([(0, offset)]));
        let steps = [(10, 5, 7), (20, 5, 9), (30, 7, 9), (40, 9, 9)];
        let settled = steps.map(|(time, position, end)| overdue.settled(time, &at(position), at(end)));
        assert_eq!(settled, [None, None, Some(10), Some(40)]);
    }

    #[test]
    fn its_planted_bug_is_caught() {
        assert_caught(Bug::G34, an_event_is_overdue_once_if_its_retraction_is_still_pending_after_the_wait);
    }
}
