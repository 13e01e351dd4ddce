//! Change events without a primary key. Each retracts its `before` as it stands: a row with the same values, in any partition.
//!
//! Partitions have no common order, so a retraction can be read before its insertion. It is then *pending*, and cancels that
//! insertion. One whose row is absent is ambiguous: at once if the topic has one partition (G32), and otherwise when it is
//! [overdue](super::overdue).

use super::by_record::ANY_PARTITION;
use super::content::{Content, Undeclared};
use super::overdue::Overdue;
use super::stored::{Retention, Target, decode, deletion, encode};
use crate::clock;
use crate::format::changelog::Event;
use crate::record::Record;
use arrow::datatypes::FieldRef;
use bytes::Bytes;
use dataflow::encoding::digest;
use dataflow::{Entry, Space, State};
use sql::{Reading, Result, Table};

/// The most rows with equal declared columns that are compared after the source has added or dropped a column.
const SCAN_MAX: usize = 1_000;
/// In place of the shape of all rows.
const SEVERAL_SHAPES: &[u8] = &[0];

pub(super) struct ByContent {
    /// What the places of rows and of pending retractions begin with.
    rows: Vec<u8>,
    pending: Vec<u8>,
    /// It is set from the first pending retraction on, and spares other topics the search for one.
    has_pending: Vec<u8>,
    /// It has the [shape](Undeclared::shape) of all rows. While there is only one, a search needs no scan.
    shape: Vec<u8>,
    columns: Vec<FieldRef>,
    /// Whether its events can have placeholders, so that their undeclared columns are part of a row's place.
    has_tags: bool,
    reading: Reading,
    pub(super) overdue: Overdue,
}

/// A row of an event.
struct Row {
    content: Content,
    undeclared: Option<Undeclared>,
}

impl Row {
    /// What the places of the rows with the same declared values begin with.
    fn prefix(&self, scope: &[u8]) -> Vec<u8> {
        [scope, &self.content.digests()].concat()
    }

    /// The same for those with the same members and values.
    fn exact_prefix(&self, scope: &[u8]) -> Vec<u8> {
        let tag = self.undeclared.as_ref().map(Undeclared::digest).unwrap_or_default();
        [&self.prefix(scope)[..], &digest(&self.content.absences()), &tag].concat()
    }
}

impl ByContent {
    /// Those of the source with a number.
    pub(super) fn new(number: u16, rows: Space, table: &Table, reading: Reading) -> Self {
        let pending = Space::of_caller(number + 1, 5);
        Self {
            rows: rows.key(&[&ANY_PARTITION.to_be_bytes()]),
            pending: pending.key(&[&[1]]),
            has_pending: pending.key(&[&[0]]),
            shape: pending.key(&[&[2]]),
            columns: table.fields().to_vec(),
            has_tags: super::is_debezium(table),
            reading,
            overdue: Overdue::new(number),
        }
    }

    fn row(&self, text: &str) -> Row {
        let undeclared = self.has_tags.then(|| Undeclared::of(text, &self.columns));
        Row { content: Content::of(text, &self.columns), undeclared }
    }

    /// Applies an event whose new row is the value of `new`. False if its old row is absent, and then nothing has changed.
    pub(super) fn apply(&mut self, event: &Event, new: Record, to: &mut Target<'_>) -> Result<bool> {
        if let Some(before) = &event.before {
            let row = self.row(before);
            if let Some((place, stored)) = self.find(&self.rows, &row, event, to.state)? {
                let partition = place.last_chunk().map_or(0, |partition| i32::from_be_bytes(*partition));
                to.changes.push(deletion(decode(partition, &stored)?, &new, self.reading));
                to.state.delete(place);
            } else if to.retention == Retention::None && !base::planted!(G32) {
                return Ok(false);
            } else {
                let retraction = Record { value: Some(Bytes::from(before.clone())), ..new.clone() };
                let place = self.store(&self.pending, &row, &retraction, to.state)?;
                self.overdue.add(&place, &retraction, clock::now_millis(), to.state);
                to.state.put(self.has_pending.clone(), vec![1]);
            }
        }
        if new.value.is_some() {
            let row = self.row(&new.text());
            if to.state.get(&self.has_pending)?.is_some()
                && let Some((place, _)) = self.find(&self.pending, &row, event, to.state)?
            {
                to.state.delete(place);
                // The deletion before it is no longer half of an update.
                to.changes.last_mut().into_iter().for_each(|last| last.is_updated = false);
            } else {
                self.store(&self.rows, &row, &new, to.state)?;
                to.changes.push(new);
            }
        }
        Ok(true)
    }

    /// A row with the same declared values. An old row may have placeholders, and only its undeclared columns may tell it from a
    /// row that has those as values. So they have to agree too (G33), unless the source has added or dropped them.
    fn find(&self, scope: &[u8], row: &Row, event: &Event, state: &State) -> Result<Option<Entry>> {
        let first = |prefix: Vec<u8>| Ok(state.prefixed(&prefix).next().transpose()?);
        let Some(undeclared) =
            row.undeclared.as_ref().filter(|_| event.may_have_placeholders && !base::planted!(G33))
        else {
            return first(row.prefix(scope));
        };
        let exact = first(row.exact_prefix(scope))?;
        if exact.is_some() || state.get(&self.shape)? == Some(undeclared.shape(&row.content)) {
            return Ok(exact);
        }
        for entry in state.prefixed(&row.prefix(scope)).take(SCAN_MAX) {
            let entry = entry?;
            if undeclared.agrees(&decode(0, &entry.1)?.text()) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Whether the old row of an event is a stored one.
    pub(super) fn matches(&self, event: &Event, before: &str, stored: &Record) -> bool {
        let Row { content, undeclared } = self.row(before);
        content.digests() == Content::of(&stored.text(), &self.columns).digests()
            && undeclared.is_none_or(|own| !event.may_have_placeholders || own.agrees(&stored.text()))
    }

    /// Moves a row that an earlier release has stored to the place of its content.
    pub(super) fn adopt(&self, place: Vec<u8>, record: &Record, state: &mut State) -> Result<()> {
        let row = self.row(&record.text());
        if !place.starts_with(&row.prefix(&self.rows)) {
            state.delete(place);
            self.store(&self.rows, &row, record, state)?;
        }
        Ok(())
    }

    /// Returns its place. Equal rows are sorted so that an event meets the nearest in time first.
    fn store(&self, scope: &[u8], row: &Row, record: &Record, state: &mut State) -> Result<Vec<u8>> {
        row.undeclared.iter().try_for_each(|own| self.note_shape(own.shape(&row.content), state))?;
        let (mut start, time) = (row.exact_prefix(scope), record.timestamp.unwrap_or(0).max(0));
        let order = if scope == self.pending { time } else { !time };
        start.extend([order, record.offset].into_iter().flat_map(i64::to_be_bytes));
        // One record can have several equal rows.
        loop {
            let place = [&start[..], &record.partition.to_be_bytes()].concat();
            if state.get(&place)?.is_none() {
                state.set(place.clone(), encode(record), false);
                return Ok(place);
            }
            start.push(0);
        }
    }

    /// Rows from before the first tagged one count as another shape.
    fn note_shape(&self, shape: Vec<u8>, state: &mut State) -> Result<()> {
        let is_empty = |scope| state.prefixed(scope).next().is_none();
        let shape = match state.get(&self.shape)? {
            Some(known) if known == shape || known == SEVERAL_SHAPES => return Ok(()),
            None if is_empty(&self.rows) && is_empty(&self.pending) => shape,
            _ => SEVERAL_SHAPES.to_vec(),
        };
        state.put(self.shape.clone(), shape);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Schemas;
    use crate::parent::Parent;
    use base::plant::{Bug, assert_caught};

    /// A row before and after.
    type Step = (Option<String>, Option<String>);

    /// The sum of `v` that some events with possible placeholders leave in a table, and the number of absent rows.
    fn apply(columns: &str, steps: impl IntoIterator<Item = Step>) -> (i32, usize) {
        let table =
            sql::published("t", &format!("CREATE TABLE t ({columns}) WITH ('format' = 'debezium-json')"))
                .unwrap();
        let (mut state, mut changes, mut absent, parent) = (State::default(), Vec::new(), 0, Parent::new());
        let (mut rows, schemas) =
            (ByContent::new(0, Space::of_caller(1, 0), &table, Reading::Changes), Schemas::new(&parent));
        let mut to = Target {
            state: &mut state,
            schemas: &schemas,
            changes: &mut changes,
            retention: Retention::None,
        };
        for (offset, (before, after)) in (0..).zip(steps) {
            let record =
                Record { value: after.map(Into::into), offset, is_insert: true, ..Record::default() };
            let event = Event { before, may_have_placeholders: true, ..Event::default() };
            absent += usize::from(!rows.apply(&event, record, &mut to).unwrap());
        }
        let value = |row: &Record| {
            let v =
                serde_json::from_str::<std::collections::BTreeMap<String, i32>>(&row.text()).unwrap()["v"];
            if row.is_insert { v } else { -v }
        };
        (changes.iter().map(value).sum(), absent)
    }

    fn row(id: i32, v: i32) -> String {
        format!(r#"{{"id":{id},"v":{v}}}"#)
    }

    fn insert(id: i32, v: i32) -> Step {
        (None, Some(row(id, v)))
    }

    fn delete(id: i32, v: i32) -> Step {
        (Some(row(id, v)), None)
    }

    /// The default of `v` is 7.
    #[test]
    fn an_old_row_that_may_have_placeholders_has_to_match_in_all_columns() {
        for columns in ["v INT", "id INT, v INT", "v INT, id INT"] {
            assert_eq!(apply(columns, [insert(1, 5), delete(1, 7)]), (5, 1));
            assert_eq!(apply(columns, [insert(1, 7), insert(2, 5), delete(1, 7)]), (5, 0));
            assert_eq!(apply(columns, [insert(1, 7), insert(2, 5), delete(2, 7)]), (12, 1));
            assert_eq!(apply(columns, [insert(1, 5), (Some(row(1, 7)), Some(row(2, 5)))]), (5, 1));
            assert_eq!(apply(columns, [insert(1, 5), insert(2, 5), delete(1, 5), delete(2, 7)]), (5, 1));
            let with_new_column = (Some(r#"{"id":1,"v":5,"w":0}"#.into()), None);
            assert_eq!(apply(columns, [insert(1, 5), insert(2, 5), with_new_column]), (5, 0));
        }
    }

    #[test]
    fn undeclared_columns_find_a_row_among_many_equal_ones() {
        let (rows, deletions) =
            ((0..3_000).map(|id| insert(id, 1)), [0, 1_500, 2_999, 3_000].map(|id| delete(id, 1)));
        assert_eq!(apply("v INT", rows.chain(deletions)), (2_997, 1));
    }

    #[test]
    fn its_planted_bugs_are_caught() {
        for bug in [Bug::G32, Bug::G33] {
            assert_caught(bug, an_old_row_that_may_have_placeholders_has_to_match_in_all_columns);
        }
    }
}
