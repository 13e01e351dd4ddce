//! Collects what a job writes in its next commit: the rows of its result, and its dead letters.

use super::letter::DeadLetter;
use crate::format::{Encoder, KEY_HEADER, Objects, Style, VALUE_HEADER, Writer, changelog};
use crate::parent::Parent;
use crate::pipeline::{Reason, Receiver, Rejected, Subject};
use crate::record::Record;
use crate::stop::Stop;
use arrow::array::{Array as _, AsArray as _};
use arrow::datatypes::TimestampMillisecondType;
use bytes::Bytes;
use client::Header;
use dataflow::encoding::identities;
use dataflow::{Changes, Zone};
use foldhash::fast::RandomState;
use sql::{Envelope, Error, Hidden, Job, Key, OnError, Result};
use std::collections::HashMap;
use std::rc::Rc;

/// A row of the result, or the deletion of a key.
#[derive(Clone, Default)]
pub(crate) struct Row {
    pub(crate) key: Option<Bytes>,
    /// `None` deletes the key.
    pub(crate) value: Option<Bytes>,
    pub(crate) origin: Option<Origin>,
    /// Its event time. `None` is the time of the commit.
    pub(crate) timestamp: Option<i64>,
    pub(crate) headers: Vec<Header>,
}

/// The record that a row comes from.
#[derive(Clone)]
pub(crate) struct Origin {
    /// The position of its topic among the inputs.
    pub(crate) topic: usize,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
}

/// The changes of one key since the last commit: how much more often each row was inserted than deleted, by what its
/// deletion has in common with it. At most one is positive once the dataflow is flushed.
type Pending = Vec<(Bytes, i64, Row)>;

/// How the rows of a job become records.
struct Layout {
    keys: Encoder,
    values: Encoder,
    key: Key,
    envelope: Option<Envelope>,
    /// Whether the key has columns. Otherwise it is that of the input record.
    has_key_columns: bool,
    /// The primary key, if the record's key may not have it.
    primary_key: Vec<usize>,
    /// The columns in which a deletion equals its row, unless those are all.
    stable: Option<Vec<usize>>,
    keeps_headers: bool,
    /// The zone in which the timestamps of rows are local.
    zone: Zone,
}

/// Rejections since the last commit.
pub(crate) struct Losses {
    pub(crate) count: u64,
    pub(crate) last: String,
    /// Whether any was left out. A late record that is still processed is no dead letter.
    pub(crate) has_left_out: bool,
}

pub(crate) struct Output {
    layout: Rc<Layout>,
    is_updating: bool,
    /// Whether the changes of a key within a commit are merged.
    merges: bool,
    pub(crate) invalid: Option<Losses>,
    pub(crate) late: Option<Losses>,
    pub(crate) on_error: OnError,
    /// The names of the input topics.
    topics: Vec<String>,
    rows: Vec<Row>,
    /// In the order of their first change.
    keyed: Vec<Pending>,
    /// By key, by partition for the keys of records, and by primary key.
    positions: HashMap<(Option<Bytes>, i32, Vec<u8>), usize, RandomState>,
    /// If the target needs each version: the changes in their order, each with its position in `keyed`.
    pub(crate) versions: Option<Vec<(usize, Row)>>,
    pub(crate) dead_letters: Vec<DeadLetter>,
    /// How many were rejected since the last commit, also without a dead letter.
    pub(crate) rejected: u64,
    /// About the size of all that.
    pub(crate) bytes: usize,
}

impl Output {
    /// Registers the schemas of the target.
    pub(crate) fn new(
        job: &Job,
        on_error: OnError,
        topics: Vec<String>,
        parent: &Parent,
    ) -> Result<Self, Stop> {
        let (mut target, is_updating) = (job.target.clone(), job.query.is_updating);
        if crate::connector::of(&target).is_some_and(|connector| connector.has_iso_times()) {
            (target.value, target.record_key.encoding) =
                (sql::Encoding::iso_json(), sql::Encoding::iso_json());
        }
        let is_local = job.query.has_local_times && job.is_stateful();
        let layout = Layout {
            keys: Encoder::of_keys(&target)?.registered(parent)?,
            values: Encoder::of_values(&target)?.registered(parent)?,
            key: job.key.clone(),
            envelope: target.envelope(),
            has_key_columns: matches!(job.key, Key::Columns(_)) || !target.key_names().is_empty(),
            primary_key: if job.key == Key::OfRecord || target.key_names() != target.key {
                target.positions(&target.key)
            } else {
                Vec::new()
            },
            stable: (job.volatile.contains(&true) || job.volatile.len() > target.field_count())
                .then(|| (0..job.volatile.len()).filter(|at| !job.volatile[*at]).collect()),
            keeps_headers: !job.is_stateful() && target.connector.is_topic(),
            zone: if is_local { job.zone } else { Zone::UTC },
        };
        // In a topic, each row of a query without updates is a version that a temporal join may need.
        let merges = job.key != Key::None && (is_updating || !target.connector.is_topic());
        let (rows, keyed, positions, dead_letters) = Default::default();
        Ok(Self {
            layout: layout.into(),
            is_updating,
            merges,
            invalid: None,
            versions: None,
            late: None,
            on_error,
            topics,
            rows,
            keyed,
            positions,
            dead_letters,
            rejected: 0,
            bytes: 0,
        })
    }

    /// Deletions come first, because a reader may take two record keys for one primary key.
    pub(crate) fn take_rows(&mut self) -> Vec<Row> {
        (self.bytes, self.positions) = (0, HashMap::default());
        if self.merges
            && let Some(versions) = self.versions.as_mut().map(std::mem::take)
        {
            return self.take_versions(versions);
        }
        let (mut rows, mut inserted) = (std::mem::take(&mut self.rows), Vec::new());
        for mut pending in std::mem::take(&mut self.keyed) {
            let new = pending.iter().rposition(|(_, count, _)| *count > 0).map(|at| pending.remove(at).2);
            let old = pending.pop().filter(|_| new.is_none() || self.layout.envelope.is_some());
            rows.extend(old.map(|(.., row)| self.layout.change(row, false)));
            inserted.extend(new.map(|row| self.layout.change(row, true)));
        }
        rows.extend(inserted);
        rows
    }

    /// The last version of each key is its merged change. A key without one is left out, unless it has returned to its row.
    fn take_versions(&mut self, versions: Vec<(usize, Row)>) -> Vec<Row> {
        let (mut keyed, mut counts) = (std::mem::take(&mut self.keyed), HashMap::<_, usize>::new());
        versions.iter().for_each(|(position, _)| *counts.entry(*position).or_default() += 1);
        let (mut is_sent, mut rows) = (vec![None; keyed.len()], Vec::with_capacity(versions.len()));
        for (position, mut row) in versions.into_iter().rev() {
            let is_sent = *is_sent[position].get_or_insert_with(|| {
                match std::mem::take(&mut keyed[position]).into_iter().max_by_key(|(_, count, _)| *count > 0)
                {
                    Some((_, count, merged)) => {
                        row = self.layout.change(merged, count > 0);
                        true
                    }
                    None => row.value.is_some() && counts[&position] > 1,
                }
            });
            rows.extend(is_sent.then_some(row));
        }
        rows.reverse();
        rows
    }

    /// Adds the dead letter of a row that the job keeps for a redrive. Such rows have a warning of their own.
    pub(crate) fn note_kept(&mut self, Row { key, value, .. }: Row, cause: String) {
        self.rejected += 1;
        self.dead_letters.push(DeadLetter {
            topic: None,
            record: Record { key, value, ..Record::default() },
            cause,
            is_kept: true,
            input: None,
        });
    }

    /// Counts a row that the job no longer keeps for a redrive.
    pub(crate) fn note_expired(&mut self) {
        note(&mut self.invalid, "a row that its target has not taken within seven days".to_owned(), true);
    }

    /// Rejects a row that the target does not take.
    pub(crate) fn reject_row(&mut self, row: Row, cause: String) -> Result<()> {
        let record = Record { key: row.key, value: row.value, ..Record::default() };
        let described = format!(
            "the row {}: {cause}",
            String::from_utf8_lossy(record.value.as_deref().or(record.key.as_deref()).unwrap_or_default())
                .chars()
                .take(200)
                .collect::<String>()
        );
        note(&mut self.invalid, format!("a row of the result: {cause}"), true);
        self.add_dead_letter(
            DeadLetter { topic: None, record, cause, is_kept: false, input: None },
            self.on_error,
            || described,
        )
    }

    fn add_dead_letter(
        &mut self,
        letter: DeadLetter,
        on_error: OnError,
        describe: impl FnOnce() -> String,
    ) -> Result<()> {
        self.rejected += 1;
        self.bytes += size_of::<DeadLetter>() + letter.record.value.as_ref().map_or(0, Bytes::len);
        match on_error {
            OnError::DeadLetter => self.dead_letters.push(letter),
            OnError::Skip => {}
            OnError::Fail => return Err(Error::new(format!("{} ('ottla.on-error' is 'fail')", describe()))),
        }
        Ok(())
    }

    fn merge(&mut self, row: Row, sign: i64, primary_key: Vec<u8>, identity: Bytes) {
        let partition = row
            .origin
            .as_ref()
            .filter(|_| self.layout.key == Key::OfRecord)
            .map_or(0, |origin| origin.partition);
        let position =
            *self.positions.entry((row.key.clone(), partition, primary_key)).or_insert(self.keyed.len());
        self.keyed.extend((position == self.keyed.len()).then(|| Vec::with_capacity(2)));
        if let Some(versions) = &mut self.versions {
            versions.pop_if(|(own, last)| *own == position && last.value.is_none());
            versions.push((position, self.layout.change(row.clone(), sign > 0)));
        }
        let pending = &mut self.keyed[position];
        if !self.is_updating {
            pending.clear();
        }
        match pending.iter().position(|(known, ..)| *known == identity) {
            Some(at) if pending[at].1 + sign == 0 => drop(pending.remove(at)),
            Some(at) => pending[at].1 += sign,
            None => pending.push((identity, sign, row)),
        }
    }
}

fn note(losses: &mut Option<Losses>, last: String, is_left_out: bool) {
    let (count, has_left_out) = losses.as_ref().map_or((0, false), |all| (all.count, all.has_left_out));
    *losses = Some(Losses { count: count + 1, last, has_left_out: has_left_out || is_left_out });
}

impl Layout {
    fn change(&self, row: Row, is_insert: bool) -> Row {
        let value = match self.envelope {
            Some(envelope) => row.value.map(|row| changelog::wrapped(envelope, &row, is_insert)),
            None => row.value.filter(|_| is_insert),
        };
        Row { value, ..row }
    }

    /// The partition and the key that a row takes from its record.
    fn place<'a>(&self, record: &'a Record) -> (i32, Option<&'a [u8]>) {
        let home = record.home.as_deref().filter(|_| self.key == Key::OfRecord);
        home.map_or((record.partition, record.key.as_deref()), |(partition, key)| {
            (*partition, Some(&key[..]))
        })
    }

    /// The key of a row, and the headers of its record that still apply.
    fn key(
        &self,
        keys: &mut Writer<'_>,
        index: usize,
        record: Option<&Record>,
    ) -> Result<(Option<Bytes>, Vec<Header>)> {
        let own = record
            .and_then(|record| self.place(record).1)
            .filter(|_| self.key == Key::OfRecord || (!self.has_key_columns && self.envelope.is_none()));
        let key = match own {
            Some(key) => Some(Bytes::copy_from_slice(key)),
            None if self.has_key_columns => keys(index)?.map(Bytes::from),
            None => None,
        };
        if key.is_none() && self.key != Key::None {
            return Err(Error::new(
                "it has no key: select the columns of its table's PRIMARY KEY, which the format raw needs without NULL",
            ));
        }
        let applies =
            |header: &&Header| header.key != VALUE_HEADER && (header.key != KEY_HEADER || own.is_some());
        let headers =
            record.iter().filter(|_| self.keeps_headers).flat_map(|record| &record.headers).filter(applies);
        Ok((key, headers.map(|one| header(&one.key, one.value.as_deref())).collect()))
    }
}

/// It copies, so that a few rows do not keep whole fetch responses in memory.
fn header(key: &[u8], value: Option<&[u8]>) -> Header {
    Header { key: Bytes::copy_from_slice(key), value: value.map(Bytes::copy_from_slice) }
}

fn written_headers(maps: &arrow::array::MapArray, row: usize) -> Vec<Header> {
    let entries = maps.value(row);
    let all = entries
        .column(0)
        .as_string::<i32>()
        .iter()
        .zip(entries.column(1).as_binary::<i32>())
        .filter(|_| maps.is_valid(row));
    all.map(|(key, value)| header(key.unwrap_or_default().as_bytes(), value)).collect()
}

impl Receiver for Output {
    fn changes(&mut self, changes: &Changes, (records, topic): (&[Record], &str)) -> Result<()> {
        let (layout, rows) = (self.layout.clone(), &changes.rows);
        let (mut keys, mut values) = (layout.keys.writer(rows)?, layout.values.writer(rows)?);
        let ids = |columns: Option<&Vec<usize>>| {
            columns
                .filter(|_| self.merges)
                .map(|columns| identities(rows.project(columns)?.columns(), changes.len()))
                .transpose()
        };
        let (mut primary_keys, mut stable) = (
            ids(Some(&layout.primary_key))?.into_iter().flatten(),
            ids(layout.stable.as_ref())?.into_iter().flatten(),
        );
        let [times, maps] =
            [Hidden::Rowtime, Hidden::Headers].map(|hidden| rows.column_by_name(hidden.name()));
        let topic = self.topics.iter().position(|one| one == topic).unwrap_or_default();
        for (index, sign) in changes.signs.values().iter().map(|sign| i64::from(*sign)).enumerate() {
            let (record, primary_key, stable) =
                (changes.origin(index).and_then(|at| records.get(at)), primary_keys.next(), stable.next());
            let ((key, kept), value) = match layout
                .key(&mut keys, index, record)
                .and_then(|key| Ok((key, values(index)?.map(Bytes::from))))
            {
                Ok(encoded) => encoded,
                Err(_) if sign < 0 => continue,
                Err(error) => {
                    self.reject(Rejected {
                        subject: Subject::Row(&changes.slice(index, 1)),
                        cause: error.message,
                        reason: Reason::Invalid,
                    })?;
                    continue;
                }
            };
            let timestamp = match times.filter(|_| sign > 0) {
                Some(times) => times
                    .is_valid(index)
                    .then(|| times.as_primitive::<TimestampMillisecondType>().value(index)),
                None => changes.timestamp(index).map(|time| layout.zone.to_instants(time)[1]),
            };
            let headers = maps.map_or(kept, |maps| written_headers(maps.as_map(), index));
            self.bytes += size_of::<Row>()
                + headers
                    .iter()
                    .map(|header| &header.value)
                    .chain([&key, &value])
                    .flatten()
                    .map(Bytes::len)
                    .sum::<usize>();
            let origin = record.map(|record| Origin {
                topic,
                partition: layout.place(record).0,
                offset: record.offset,
            });
            let row = Row { key, value, origin, timestamp, headers };
            if self.merges {
                let identity = stable.map(Bytes::from).or_else(|| row.value.clone()).unwrap_or_default();
                self.merge(row, sign, primary_key.unwrap_or_default(), identity);
            } else {
                self.rows.push(layout.change(row, sign > 0));
            }
        }
        Ok(())
    }

    fn reject(&mut self, rejected: Rejected<'_>) -> Result<()> {
        note(
            if [Reason::Late, Reason::Incomplete].contains(&rejected.reason) {
                &mut self.late
            } else {
                &mut self.invalid
            },
            rejected.describe(),
            rejected.reason != Reason::Incomplete,
        );
        let on_error = match (rejected.reason, self.on_error) {
            (Reason::Incomplete, OnError::DeadLetter | OnError::Skip) => return Ok(()),
            (Reason::Ignored, OnError::Fail) => OnError::Skip,
            (Reason::Ambiguous, OnError::DeadLetter | OnError::Fail) => {
                return Err(Error::new(rejected.describe()));
            }
            (_, on_error) => on_error,
        };
        let input = if let Reason::Redrivable(input) = rejected.reason { Some(input) } else { None };
        let (topic, record) = match rejected.subject {
            Subject::Record(record, topic) => (Some(topic.to_owned()), record.clone()),
            Subject::Row(row) => {
                let mut value = String::new();
                Objects::new(row.rows.schema_ref().fields(), row.rows.columns(), Style::Sql)?
                    .write(0, &mut value);
                (None, Record { value: Some(value.into()), ..Record::default() })
            }
        };
        self.add_dead_letter(
            DeadLetter { topic, record, cause: rejected.cause.clone(), is_kept: false, input },
            on_error,
            || rejected.describe(),
        )
    }
}
