//! Collects what a job writes in its next commit: the rows of its result, and its dead letters.

use crate::encode::{Objects, Style};
use crate::pipeline::{Receiver, Rejected, Subject};
use crate::source::Record;
use arrow::array::{Array as _, AsArray as _};
use bytes::Bytes;
use client::Header;
use dataflow::Changes;
use foldhash::fast::RandomState;
use sql::{Connector, Error, Format, Job, Key, OnError, Result, Table};
use std::collections::HashMap;

/// A row of the result, or the deletion of a key.
#[derive(Clone, Default)]
pub(crate) struct Row {
    pub(crate) key: Option<Bytes>,
    /// `None` deletes the key.
    pub(crate) value: Option<Bytes>,
    pub(crate) origin: Option<Origin>,
}

/// The record that a row comes from.
#[derive(Clone)]
pub(crate) struct Origin {
    /// The position of its topic among the inputs.
    pub(crate) topic: usize,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: Option<i64>,
}

/// What was rejected, and why.
pub(super) struct DeadLetter {
    /// Its topic, if it is a record of an input.
    pub(super) topic: Option<String>,
    pub(super) record: Record,
    pub(super) cause: String,
}

/// The changes of one key since the last commit.
struct Pending {
    row: Row,
    /// How much more often each value was inserted than deleted. At most one is positive once the dataflow is flushed.
    balance: Vec<(Bytes, i64)>,
}

pub(super) struct Output {
    target: Table,
    key: Key,
    /// The primary key of the target.
    key_columns: Vec<usize>,
    is_updating: bool,
    on_error: OnError,
    /// The names of the input topics.
    topics: Vec<String>,
    rows: Vec<Row>,
    /// In the order of their first change.
    keyed: Vec<Pending>,
    /// By key, and by partition for the keys of records.
    positions: HashMap<(Option<Bytes>, i32), usize, RandomState>,
    pub(super) dead_letters: Vec<DeadLetter>,
    /// How many were rejected since the last commit, also without a dead letter.
    pub(super) rejected: u64,
    /// About the size of all that.
    pub(super) bytes: usize,
}

impl Output {
    pub(super) fn new(job: &Job, on_error: OnError, topics: Vec<String>) -> Self {
        let (rows, keyed, positions, dead_letters) = Default::default();
        let (target, key, is_updating) = (job.target.clone(), job.key.clone(), job.query.is_updating);
        let position = |name| target.fields().iter().position(|field| field.name() == name);
        Self {
            key_columns: target.key.iter().filter_map(position).collect(),
            target,
            key,
            is_updating,
            on_error,
            topics,
            rows,
            keyed,
            positions,
            dead_letters,
            rejected: 0,
            bytes: 0,
        }
    }

    /// At most one for each key.
    pub(super) fn take_rows(&mut self) -> Vec<Row> {
        (self.bytes, self.positions) = (0, HashMap::default());
        let keyed = std::mem::take(&mut self.keyed).into_iter().filter(|pending| !pending.balance.is_empty());
        let net = |Pending { row, balance }| Row {
            value: balance.into_iter().rfind(|(_, count)| *count > 0).map(|(value, _)| value),
            ..row
        };
        std::mem::take(&mut self.rows).into_iter().chain(keyed.map(net)).collect()
    }

    pub(super) fn is_keyed(&self) -> bool {
        self.key != Key::None
    }

    /// Rejects a row that the target does not take.
    pub(super) fn reject_row(&mut self, row: Row, cause: String) -> Result<()> {
        let record = Record { key: row.key, value: row.value, ..Record::default() };
        let described = format!(
            "the row {}: {cause}",
            String::from_utf8_lossy(record.value.as_deref().or(record.key.as_deref()).unwrap_or_default())
                .chars()
                .take(200)
                .collect::<String>()
        );
        self.add_dead_letter(DeadLetter { topic: None, record, cause }, || described)
    }

    fn add_dead_letter(&mut self, letter: DeadLetter, describe: impl FnOnce() -> String) -> Result<()> {
        self.rejected += 1;
        self.bytes += size_of::<DeadLetter>() + letter.record.value.as_ref().map_or(0, Bytes::len);
        match self.on_error {
            OnError::DeadLetter => self.dead_letters.push(letter),
            OnError::Skip => {}
            OnError::Fail => return Err(Error::new(format!("{} ('ottla.on-error' is 'fail')", describe()))),
        }
        Ok(())
    }

    fn add_keyed(&mut self, mut row: Row, sign: i64) {
        let partition =
            row.origin.as_ref().filter(|_| self.key == Key::OfRecord).map_or(0, |origin| origin.partition);
        let value = row.value.take().unwrap_or_default();
        let position = *self.positions.entry((row.key.clone(), partition)).or_insert(self.keyed.len());
        if position == self.keyed.len() {
            self.keyed.push(Pending { row: row.clone(), balance: Vec::new() });
        }
        let pending = &mut self.keyed[position];
        // A deleted row has the place and the time of an earlier record.
        pending.row = Row {
            origin: row
                .origin
                .map(|origin| Origin { timestamp: origin.timestamp.filter(|_| sign > 0), ..origin }),
            ..row
        };
        if !self.is_updating {
            pending.balance.clear();
        }
        match pending.balance.iter().position(|(known, _)| *known == value) {
            Some(at) if pending.balance[at].1 + sign == 0 => drop(pending.balance.remove(at)),
            Some(at) => pending.balance[at].1 += sign,
            None => pending.balance.push((value, sign)),
        }
    }
}

impl Receiver for Output {
    fn changes(&mut self, changes: &Changes, (records, topic): (&[Record], &str)) -> Result<()> {
        let is_iso = self.target.has_iso_times
            || matches!(self.target.connector, Connector::Http | Connector::OpenSearch);
        let key_style = if is_iso { Style::Iso } else { Style::Sql };
        let objects = Objects::new(
            changes.rows.schema_ref().fields(),
            changes.rows.columns(),
            if self.target.format == Format::Avro { Style::Avro } else { key_style },
        )?;
        // Keys are JSON in every format.
        let plain = (self.target.format == Format::Avro && self.key != Key::None)
            .then(|| Objects::new(changes.rows.schema_ref().fields(), changes.rows.columns(), key_style))
            .transpose()?;
        let keys = plain.as_ref().unwrap_or(&objects);
        let raw = (self.target.format == Format::Raw).then(|| changes.rows.column(0).as_string::<i32>());
        let topic = self.topics.iter().position(|one| one == topic).unwrap_or_default();
        let mut json = String::new();
        let mut written = |write: &dyn Fn(&mut String)| {
            json.clear();
            write(&mut json);
            Bytes::copy_from_slice(json.as_bytes())
        };
        for (index, sign) in changes.signs.values().iter().map(|sign| i64::from(*sign)).enumerate() {
            let record = changes.origin(index).and_then(|at| records.get(at));
            let (before, after) = match self.target.format {
                Format::Debezium if sign > 0 => (r#"{"before":null,"after":"#, r#","op":"c"}"#),
                Format::Debezium => (r#"{"before":"#, r#","after":null,"op":"d"}"#),
                Format::Json | Format::Avro | Format::Raw => ("", ""),
            };
            let value = match raw {
                Some(text) => text.is_valid(index).then(|| written(&|out| out.push_str(text.value(index)))),
                None => Some(written(&|out| {
                    out.push_str(before);
                    objects.write(index, out);
                    out.push_str(after);
                })),
            };
            let columns = match (&self.key, record.and_then(|record| record.key.as_ref())) {
                (Key::Columns(columns), _) => Some(columns),
                (Key::OfRecord, None) if self.key_columns.is_empty() => {
                    return Err(Error::new(
                        "a record has no key: select the columns of its table's PRIMARY KEY",
                    ));
                }
                // The primary key stands in, as it does in the input.
                (Key::OfRecord, None) => Some(&self.key_columns),
                (Key::OfRecord | Key::None, _) => None,
            };
            let key = match columns {
                Some(columns) => Some(written(&|out| keys.write_part(index, columns.iter().copied(), out))),
                None if self.target.format == Format::Debezium => None,
                None => record.and_then(|record| record.key.as_deref()).map(Bytes::copy_from_slice),
            };
            let origin = record.map(|record| Origin {
                topic,
                partition: record.partition,
                offset: record.offset,
                timestamp: record.timestamp,
            });
            self.bytes += size_of::<Pending>() + value.as_ref().map_or(0, Bytes::len);
            let row = Row { key, value, origin };
            if self.key == Key::None { self.rows.push(row) } else { self.add_keyed(row, sign) }
        }
        Ok(())
    }

    fn reject(&mut self, rejected: Rejected<'_>) -> Result<()> {
        let (topic, record) = match rejected.subject {
            Subject::Record(record, topic) => (Some(topic.to_owned()), record.clone()),
            Subject::Row(row) => {
                let mut value = String::new();
                Objects::new(row.rows.schema_ref().fields(), row.rows.columns(), Style::Sql)?
                    .write(0, &mut value);
                (None, Record { value: Some(value.into()), ..Record::default() })
            }
        };
        self.add_dead_letter(DeadLetter { topic, record, cause: rejected.cause.clone() }, || {
            rejected.describe()
        })
    }
}

impl DeadLetter {
    /// Those of the record, and then those of Kafka's dead-letter queues (KIP-1191).
    pub(super) fn headers(&self, job: &str) -> Vec<Header> {
        let place = self.topic.iter().flat_map(|topic| {
            [
                ("topic", topic.clone()),
                ("partition", self.record.partition.to_string()),
                ("offset", self.record.offset.to_string()),
            ]
        });
        let added = place.chain([("job", job.to_owned()), ("message", self.cause.clone())]);
        let added = added.map(|(name, value)| Header {
            key: format!("__dlq.errors.{name}").into(),
            value: Some(value.into()),
        });
        self.record.headers.iter().cloned().chain(added).collect()
    }
}
