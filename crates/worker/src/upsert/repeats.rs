//! Notices that an event of a table without a primary key is delivered twice, as after a crash of its connector (G36).
//!
//! Such a table can have equal rows, so only the position in the database's log tells a repeated event from a new one. Events are
//! remembered by their *subject*, which is the text of their row. They are kept while the table has that, and an hour longer.

use super::stored::DELETION_MILLIS;
use crate::clock;
use crate::format::changelog::Event;
use crate::format::position::Position;
use crate::record::BATCH_RECORDS;
use dataflow::encoding::{Reader, digest, put_int};
use dataflow::{Space, State, Timers};
use sql::Result;

pub(super) struct Repeats {
    /// By the digest of a subject: the number of its rows, and when it last changed. After that key come the digests of its events.
    rows: Space,
    /// The keys of the subjects whose number has fallen to zero.
    timers: Timers,
}

impl Repeats {
    /// Those of the source with a number.
    pub(super) fn new(number: u16) -> Self {
        Self { rows: Space::of_caller(number + 1, 14), timers: Timers::new(Space::of_caller(number + 1, 15)) }
    }

    /// Whether an event has been noted.
    pub(super) fn has(&self, event: &Event, state: &State) -> Result<bool> {
        let Some(key) = self.key(event).filter(|_| !base::planted!(G36)) else {
            return Ok(false);
        };
        Ok(state.get(&key)?.is_some())
    }

    /// Notes an event that is applied.
    pub(super) fn note(&mut self, event: &Event, state: &mut State) -> Result<()> {
        let Some(key) = self.key(event) else { return Ok(()) };
        state.set(key, vec![1], false);
        for (subject, change) in subjects(event).into_iter().zip([1, -1]) {
            let Some(key) = subject.map(|subject| self.rows.key(&[&digest(subject)])) else { continue };
            let (known, now, mut value) = (load(&key, state)?, clock::now_millis(), Vec::new());
            let count = known.map_or(0, |(count, _)| count) + change;
            if count <= 0 {
                self.timers.set(state, self.timers.key(now, &key), Vec::new(), true);
            }
            [count, now].into_iter().for_each(|number| put_int(&mut value, number));
            state.set(key, value, known.is_some());
        }
        Ok(())
    }

    /// Forgets some subjects without rows, given that all partitions are read up to a wall-clock time.
    pub(super) fn expire(&mut self, complete_ms: i64, state: &mut State) -> Result<()> {
        let mut budget = 8 * BATCH_RECORDS;
        for timer in self.timers.due(state, complete_ms.saturating_sub(DELETION_MILLIS), budget)? {
            if load(&timer.name, state)?.is_some_and(|(count, changed)| count <= 0 && changed <= timer.time) {
                let entries = state.prefixed(&timer.name).skip(1).take(budget);
                let events: Vec<_> = entries.collect::<Result<_, _>>()?;
                budget -= events.len();
                events.into_iter().for_each(|(key, _)| state.delete(key));
                if budget == 0 {
                    break;
                }
                state.delete(timer.name.clone());
            }
            state.delete(self.timers.key(timer.time, &timer.name));
        }
        Ok(())
    }

    /// `None` if it has no position or no subject.
    fn key(&self, event: &Event) -> Option<Vec<u8>> {
        let Position { table, identity, .. } = event.position.as_ref()?;
        let [before, after] = [&event.before, &event.after].map(|row| row.as_deref().unwrap_or("-"));
        let subject = subjects(event).into_iter().flatten().next()?;
        Some(
            self.rows.key(&[&digest(subject), &digest([table, identity, before, after].concat().as_bytes())]),
        )
    }
}

/// The subject that gains a row, and the one that loses one.
fn subjects(event: &Event) -> [Option<&[u8]>; 2] {
    [&event.after, &event.before].map(|row| row.as_deref().map(str::as_bytes))
}

/// The number of rows of a subject, and when it last changed.
fn load(key: &[u8], state: &State) -> Result<Option<(i64, i64)>> {
    let Some(stored) = state.get(key)? else { return Ok(None) };
    let mut reader = Reader(&stored);
    Ok(Some((reader.int()?, reader.int()?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::plant::{Bug, assert_caught};

    /// A dash stands for no row.
    fn event(position: u8, before: &str, after: &str) -> Event {
        let [before, after] = [before, after].map(|row| (row != "-").then(|| row.to_owned()));
        let position = Some(Position { identity: position.to_string(), ..Position::default() });
        Event { before, after, position, ..Event::default() }
    }

    #[test]
    fn the_events_of_a_row_are_known_until_an_hour_after_its_last_copy_is_deleted() {
        let (mut repeats, mut state) = (Repeats::new(0), State::default());
        let events = [
            event(1, "-", "a"),
            event(2, "-", "a"),
            event(3, "a", "-"),
            event(3, "-", "b"),
            event(4, "b", "c"),
        ];
        for event in &events {
            assert!(!repeats.has(event, &state).unwrap());
            repeats.note(event, &mut state).unwrap();
        }
        let mut known_after = |millis| {
            repeats.expire(clock::now_millis() + millis, &mut state).unwrap();
            events.each_ref().map(|event| repeats.has(event, &state).unwrap())
        };
        assert_eq!(known_after(0), [true; 5]);
        assert_eq!(known_after(2 * DELETION_MILLIS), [true, true, true, false, true]);
        [event(5, "a", "-"), event(6, "c", "-")]
            .iter()
            .for_each(|event| repeats.note(event, &mut state).unwrap());
        repeats.expire(clock::now_millis() + 2 * DELETION_MILLIS, &mut state).unwrap();
        assert_eq!(state.prefixed(&[]).count(), 0);
    }

    #[test]
    fn its_planted_bug_is_caught() {
        assert_caught(Bug::G36, the_events_of_a_row_are_known_until_an_hour_after_its_last_copy_is_deleted);
    }
}
