//! Notices a second snapshot in a topic. It repeats rows, and without a key nothing tells which (G38). It does not report deleted rows either.

use super::point::Point;
use crate::format::changelog::{Event, Snapshot};
use dataflow::encoding::{Reader, digest};
use dataflow::{Space, State};
use sql::Result;

/// What follows the key of a source table, which has the log position of its first snapshot.
const FIRST_CHANGE: u8 = 0;
const LAST_READ: u8 = 1;

pub(super) struct Snapshots(Space);

impl Snapshots {
    /// Those of the source with a number.
    pub(super) const fn new(number: u16) -> Self {
        Self(Space::of_caller(number + 1, 17))
    }

    /// Notes an event, and returns whether it shows a second whole snapshot: one at another position, or one after a change.
    pub(super) fn shows_second(&self, event: &Event, at: Point, state: &mut State) -> Result<bool> {
        if event.snapshot == Some(Snapshot::Incremental) || base::planted!(G38) {
            return Ok(false);
        }
        let table = event.position.as_ref().map_or("", |position| &position.table);
        let key = self.0.key(&[&digest(table.as_bytes())]);
        let follows = follows_change(&key, event.snapshot.is_some(), at, state)?;
        let Some(position) = event.position.as_ref().filter(|_| event.snapshot.is_some() && !follows) else {
            return Ok(follows);
        };
        let Some(first) = state.get(&key)? else {
            state.set(key, position.order.clone(), false);
            return Ok(false);
        };
        Ok(first != position.order)
    }
}

/// Notes a row of a snapshot or a change, and returns whether the former follows the latter. A change shows that at most once.
fn follows_change(table: &[u8], is_read: bool, at: Point, state: &mut State) -> Result<bool> {
    let [first_change, last_read] = [FIRST_CHANGE, LAST_READ].map(|name| [table, &[name]].concat());
    let load = |key| state.get(key)?.map(|stored| Point::decode(&mut Reader(&stored))).transpose();
    let (change, read) = (load(&first_change)?, load(&last_read)?);
    let is_second = |change: Option<Point>, read: Option<Point>| {
        change.zip(read).is_some_and(|(change, read)| !read.may_precede(change))
    };
    let (place, is_news, shows) = if is_read {
        (last_read, read.is_none_or(|read| read.timestamp < at.timestamp), is_second(change, Some(at)))
    } else {
        let is_news = change.is_none_or(|change| at.timestamp < change.timestamp);
        (first_change, is_news, is_second(Some(at), read) && !is_second(change, read))
    };
    if is_news || shows {
        let mut value = Vec::new();
        at.encode(&mut value);
        state.put(place, value);
    }
    Ok(shows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::plant::{Bug, assert_caught};

    #[test]
    fn a_snapshot_after_a_change_shows_in_any_order_of_partitions() {
        let shown = |events: &[(char, i32, i64)]| {
            let (snapshots, mut state) = (Snapshots::new(0), State::default());
            Vec::from_iter((0..).zip(events).map(|(offset, &(op, partition, timestamp))| {
                let event = Event { snapshot: (op == 'r').then_some(Snapshot::Whole), ..Event::default() };
                snapshots.shows_second(&event, Point { timestamp, partition, offset }, &mut state).unwrap()
            }))
        };
        assert_eq!(shown(&[('r', 0, 1), ('c', 0, 2), ('r', 1, 2), ('c', 1, 3)]), [false; 4]);
        assert_eq!(shown(&[('c', 0, 1), ('r', 0, 1), ('r', 1, 2)]), [false, true, true]);
        assert_eq!(shown(&[('r', 0, 5), ('c', 1, 1), ('c', 1, 2)]), [false, true, false]);
    }

    #[test]
    fn a_table_has_one_position_for_its_snapshot() {
        let (first, mut state) = (Snapshots::new(0), State::default());
        let differs = [("a", 1), ("b", 2), ("a", 1), ("a", 2)].map(|(table, order)| {
            let position = crate::format::position::Position {
                table: table.to_owned(),
                order: vec![order],
                ..Default::default()
            };
            let event =
                Event { snapshot: Some(Snapshot::Whole), position: Some(position), ..Event::default() };
            first.shows_second(&event, Point { timestamp: 0, partition: 0, offset: 0 }, &mut state).unwrap()
        });
        assert_eq!(differs, [false, false, false, true]);
    }

    #[test]
    fn its_planted_bug_is_caught() {
        assert_caught(Bug::G38, a_table_has_one_position_for_its_snapshot);
        assert_caught(Bug::G38, a_snapshot_after_a_change_shows_in_any_order_of_partitions);
    }
}
