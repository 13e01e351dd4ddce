//! A table with updates: turns its records into deletions and insertions. The latest records are in the dataflow's state.

mod ambiguity;
mod by_content;
mod by_key;
mod by_record;
mod content;
mod homes;
mod identity;
mod lost_columns;
mod migration;
mod overdue;
mod point;
mod repeats;
mod snapshots;
pub(crate) mod stand_in;
mod stored;
mod versions;

pub(crate) use by_record::ByRecord;
pub(crate) use migration::Migrated;
pub(crate) use stored::Retention;

use crate::cluster::{FINALIZE, Offsets};
use crate::format::changelog::{Changelog, Event, Snapshot};
use crate::format::{Schemas, VALUE_HEADER};
use crate::record::Record;
use crate::stop::Stop;
use ambiguity::Ambiguity;
use arrow::datatypes::Schema;
use by_content::ByContent;
use by_key::ByKey;
use dataflow::State;
use jobs::{Warning, WarningKind};
use lost_columns::LostColumns;
use point::Point;
use repeats::Repeats;
use snapshots::Snapshots;
use sql::{Envelope, Error, IGNORE_RECORD_KEY, Reading, Result, Table};
use std::collections::BTreeMap;
use std::sync::Arc;
use stored::{Target, Write};

pub(crate) struct Upserts {
    number: u16,
    pub(crate) by_record: ByRecord,
    /// It takes the place of `by_record`, once that is migrated.
    by_key: Option<ByKey>,
    /// For change events without a primary key.
    by_content: Option<ByContent>,
    record_keys: RecordKeys,
    changelog: Option<Changelog>,
    reading: Reading,
    table: String,
    pub(crate) retention: Retention,
    lost_columns: LostColumns,
    snapshots: Snapshots,
    repeats: Repeats,
    /// By subject.
    pub(crate) findings: BTreeMap<String, Option<Warning>>,
}

/// What the record keys of change events mean in a table without a primary key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RecordKeys {
    Nothing,
    /// They identify the rows, because a replication has written them.
    Identity,
    /// State format 2 stores rows under them, so an event that they do not suffice for waits for format 3.
    Places,
}

/// What some records mean.
#[derive(Default)]
pub(crate) struct Applied {
    pub(crate) changes: Vec<Record>,
    /// The positions of the records that are rejected, and why.
    pub(crate) rejected: Vec<(usize, Error)>,
    /// The same for the events that need a primary key.
    pub(crate) ambiguous: Vec<(usize, String)>,
}

enum Refusal {
    Rejected(Error),
    Ambiguous(Ambiguity),
}

fn is_debezium(table: &Table) -> bool {
    matches!(table.envelope(), Some(Envelope::Debezium | Envelope::DebeziumAvro))
}

impl Upserts {
    /// Those of the source with a number, which needs some of the table's columns.
    pub(crate) fn new(
        number: u16,
        table: &Table,
        needed: &Schema,
        reading: Reading,
        has_format_2: bool,
    ) -> Result<Self> {
        let (by_record, has_events) = (ByRecord::new(number, table, reading), table.envelope().is_some());
        let has_keys = table.connector.is_topic() && (!table.key.is_empty() || !(has_events || has_format_2));
        let record_keys = match is_debezium(table) && !table.value.is(IGNORE_RECORD_KEY) {
            true if !table.is_declared_by_user && table.key_names().is_empty() => RecordKeys::Identity,
            true if has_format_2 => RecordKeys::Places,
            _ => RecordKeys::Nothing,
        };
        Ok(Self {
            number,
            by_key: has_keys.then(|| ByKey::new(number, table, reading)).transpose()?,
            by_content: (has_events && !has_keys)
                .then(|| ByContent::new(number, by_record.space, table, reading)),
            by_record,
            record_keys,
            changelog: Changelog::of(table)?,
            reading,
            table: table.name.clone(),
            retention: Retention::Expiring,
            lost_columns: LostColumns::new(table, needed),
            snapshots: Snapshots::new(number),
            repeats: Repeats::new(number),
            findings: BTreeMap::new(),
        })
    }

    pub(crate) fn apply(
        &mut self,
        records: &[Record],
        schemas: &Schemas<'_>,
        state: &mut State,
    ) -> Result<Applied, Stop> {
        self.by_key.iter().try_for_each(|own| own.identifier.decoder.fetch(records.iter(), schemas))?;
        let (mut applied, mut writes, mut origins) = (Applied::default(), Vec::new(), Vec::new());
        for (at, record) in records.iter().enumerate() {
            applied
                .rejected
                .extend(self.add_writes(record, schemas, &mut writes).err().map(|error| (at, error)));
            origins.resize(writes.len(), at);
        }
        self.findings.extend(self.lost_columns.check(&writes));
        let mut names = self
            .by_key
            .iter()
            .flat_map(|own| own.identifier.names(&writes, schemas))
            .collect::<Vec<_>>()
            .into_iter();
        let mut to = Target { state, schemas, changes: &mut applied.changes, retention: self.retention };
        for (write, at) in writes.into_iter().zip(origins) {
            let is_second = self.note_snapshot(&write, to.state)?;
            let refusal = match self.by_key.as_mut().zip(names.next()) {
                Some((by_key, names)) => by_key.apply(write, names, &mut to)?.map(Refusal::Rejected),
                None => self.apply_without_key(write, is_second, &mut to)?,
            };
            match refusal {
                Some(Refusal::Rejected(error)) => applied.rejected.push((at, error)),
                Some(Refusal::Ambiguous(why)) => {
                    applied.ambiguous.push((at, why.explain(&self.table, &records[at], schemas)))
                }
                None => {}
            }
        }
        applied.rejected.dedup_by_key(|(at, _)| *at);
        Ok(applied)
    }

    fn apply_without_key(
        &mut self,
        mut write: Write,
        is_second: bool,
        to: &mut Target<'_>,
    ) -> Result<Option<Refusal>, Stop> {
        let has_key = write.record.key.as_ref().is_some_and(|key| !key.is_empty());
        let Some(by_content) =
            self.by_content.as_mut().filter(|_| !has_key || self.record_keys != RecordKeys::Identity)
        else {
            return Ok(self.by_record.apply(write, to)?.map(Refusal::Rejected));
        };
        // A tombstone only repeats the deletion before it.
        let Some(event) = write.event.take() else { return Ok(None) };
        if event.has_predecessor && event.before.is_none() {
            return Ok(Some(Refusal::Ambiguous(Ambiguity::NoBefore)));
        } else if is_second || event.snapshot == Some(Snapshot::Incremental) {
            return Ok(Some(Refusal::Ambiguous(Ambiguity::SecondSnapshot)));
        } else if self.repeats.has(&event, to.state)? {
            return Ok(Some(Refusal::Ambiguous(Ambiguity::Repeated)));
        }
        let new = match stored::completed(write.record, event.before.as_deref().map(str::as_bytes)) {
            Ok(new) => new,
            Err(rejection) => return Ok(Some(Refusal::Rejected(rejection))),
        };
        if has_key && self.record_keys == RecordKeys::Places {
            let is_plain = match (&event.before, self.by_record.row_of(&new, to.state)?) {
                (Some(before), Some(stored)) => by_content.matches(&event, before, &stored),
                (None, None) => !self.by_record.is_shared(&new, to.state),
                (Some(_), None) | (None, Some(_)) => false,
            };
            if !is_plain {
                return Err(Stop::Retry(format!(
                    "an event of `{}` does not fit the row of its record key, for which the job needs ottla.version {}: {FINALIZE}",
                    self.table,
                    jobs::REVISION_LEVEL
                )));
            }
            self.by_record.apply(Write { record: new, event: None }, to)?;
        } else if !by_content.apply(&event, new, to)? {
            return Ok(Some(Refusal::Ambiguous(Ambiguity::AbsentRow)));
        }
        Ok(self.repeats.note(&event, to.state).map(|()| None)?)
    }

    /// Returns whether a write is of a second snapshot.
    fn note_snapshot(&mut self, Write { record, event }: &Write, state: &mut State) -> Result<bool> {
        let is_second = event
            .as_ref()
            .map_or(Ok(false), |event| self.snapshots.shows_second(event, Point::of(record), state))?;
        if is_second {
            let table = &self.table;
            let warning = Warning {
                kind: WarningKind::DroppedFields,
                cause: format!(
                    "in `{table}`, a second snapshot does not report the rows that were deleted before it, so they stay"
                ),
                remedy:
                    "If the connector has missed deletions, capture the table into a new topic, and read that"
                        .to_owned(),
            };
            self.findings.insert(format!("{table} snapshots"), Some(warning));
        }
        Ok(is_second)
    }

    fn add_writes(&self, record: &Record, schemas: &Schemas<'_>, writes: &mut Vec<Write>) -> Result<()> {
        let mut own = Record { fills_key: self.by_key.is_some(), ..record.clone() };
        let Some(changelog) = self.changelog.as_ref().filter(|_| record.value.is_some()) else {
            let names_row =
                self.changelog.as_ref().is_none_or(|format| format.has_row_keys() && own.key.is_some());
            writes.extend(names_row.then_some(Write { record: own, event: None }));
            return Ok(());
        };
        let mut events = changelog.parse(record, schemas)?;
        own.headers.retain(|header| header.key != VALUE_HEADER);
        for event in std::mem::take(&mut events.all) {
            let deleted =
                events.millis.filter(|_| event.after.is_none() && changelog.has_metadata()).map(|at| (at, 0));
            writes.push(Write {
                record: Record {
                    value: event.after.as_deref().map(|row| events.value(row)),
                    deleted,
                    order: self.order(&event),
                    ..own.clone()
                },
                event: Some(event),
            });
        }
        Ok(())
    }

    /// `None` unless its row can meet one from another partition. A snapshot precedes all changes.
    fn order(&self, event: &Event) -> Option<Arc<[u8]>> {
        let position =
            event.position.as_ref().filter(|_| self.by_key.is_some() && self.retention != Retention::None)?;
        Some(
            std::iter::once(u8::from(event.snapshot.is_none()))
                .chain(position.order.iter().copied())
                .chain(position.processed.into_iter().flat_map(u64::to_be_bytes))
                .collect(),
        )
    }

    /// All partitions are read up to this wall-clock time.
    pub(crate) fn expire(&mut self, complete_ms: i64, state: &mut State) -> Result<()> {
        match &mut self.by_key {
            Some(by_key) => by_key.expire(complete_ms, state),
            None => self.repeats.expire(complete_ms, state),
        }
    }

    /// See [`Overdue::settled`](overdue::Overdue::settled).
    pub(crate) fn settled(&mut self, complete_ms: i64, positions: &Offsets, ends: Offsets) -> Option<i64> {
        self.by_content.as_mut()?.overdue.settled(complete_ms, positions, ends)
    }

    /// Some of the events whose old row has not come by a wall-clock time, each with its cause. `None` if all are checked.
    pub(crate) fn take_overdue(
        &mut self,
        time: i64,
        schemas: &Schemas<'_>,
        state: &mut State,
    ) -> Result<Option<Vec<(Record, String)>>> {
        let overdue = self.by_content.as_mut().map_or(Ok(None), |own| own.overdue.take(time, state))?;
        let explained = |record| {
            let cause = Ambiguity::AbsentRow.explain(&self.table, &record, schemas);
            (record, cause)
        };
        Ok(overdue.map(|all| all.into_iter().map(explained).collect()))
    }

    /// Removes some of the latest records, and returns them.
    pub(crate) fn take_latest(&self, state: &mut State) -> Result<Vec<Record>> {
        match &self.by_key {
            Some(by_key) => by_key.take_latest(state),
            None => self.by_record.take_latest(state),
        }
    }
}
