//! A topic with updates as a table: a record replaces the previous one with its key in its partition, and a tombstone deletes
//! it. The latest records are in the state of the dataflow.

use super::debezium::{self, Event};
use super::{BATCH_BYTES, BATCH_RECORDS, Record};
use crate::schemas::Schemas;
use bytes::Bytes;
use client::Header;
use dataflow::encoding::{Reader, bounded, put_bytes, put_int};
use dataflow::{Space, State};
use sql::{Error, Format, Reading, Result, Table};

/// After the partition in a key of the state: a record's key or a primary key, or the row of a change event that has neither.
const BY_KEY: &[u8] = &[0];
const BY_ROW: &[u8] = &[1];

const NO_KEY: &str = "a record of an upsert table needs a key; only with one partition can the PRIMARY KEY of its value stand in";

pub(crate) struct Upserts {
    space: Space,
    is_debezium: bool,
    /// The primary key, which stands in for the key of a record that has none.
    key: Vec<String>,
    reading: Reading,
}

/// The keys in the state that a record replaces and writes, and its row.
type Change = (Option<Vec<u8>>, Option<Vec<u8>>, Option<Bytes>);

/// Why a record is not applied.
pub(crate) type Rejection = Error;

impl Upserts {
    /// Those of the source with a number.
    pub(crate) fn new(number: u16, table: &Table, reading: Reading) -> Self {
        Self {
            space: Space::of_caller(number + 1, 0),
            is_debezium: table.format == Format::Debezium,
            key: table.key.clone(),
            reading,
        }
    }

    /// Adds the deletions and insertions that a record means.
    pub(crate) fn apply(
        &self,
        record: &Record,
        schemas: &Schemas<'_>,
        state: &mut State,
        changes: &mut Vec<Record>,
    ) -> Result<Option<Rejection>> {
        let (old_key, new_key, value) = match self.change(record, schemas, state)? {
            Ok(change) => change,
            Err(rejection) => return Ok(Some(rejection)),
        };
        let old = old_key
            .as_ref()
            .map_or(Ok(None), |key| state.get(key))?
            .map(|stored| decode(record.partition, &stored))
            .transpose()?;
        let (mut new, has_other_key) = (Record { value, ..record.clone() }, old_key != new_key);
        if self.is_debezium {
            new.headers.retain(|header| header.key != Schemas::HEADER);
            match new
                .value
                .as_deref()
                .map(|row| debezium::with_unchanged(row, old.as_ref().and_then(|old| old.value.as_deref())))
            {
                Some(Err(error)) => return Ok(Some(error)),
                Some(Ok(Some(whole))) => new.value = Some(whole.into()),
                Some(Ok(None)) | None => {}
            }
        }
        old_key.filter(|_| old.is_some()).into_iter().for_each(|key| state.delete(key));
        new_key
            .filter(|_| new.value.is_some())
            .into_iter()
            .for_each(|key| state.set(key, encode(&new), false));
        // An update may change the columns that a temporal join compares, unless they are the primary key.
        let may_move = self.reading == Reading::Lookup || self.key.is_empty() || has_other_key;
        let deleted = match self.reading {
            Reading::Changes => old,
            Reading::Versions | Reading::Lookup => old
                .filter(|_| new.value.is_none() || may_move)
                .map(|old| Record { timestamp: new.timestamp, offset: new.offset, ..old }),
        };
        changes.extend(deleted.into_iter().chain(new.value.is_some().then_some(new)));
        Ok(None)
    }

    fn change(
        &self,
        record: &Record,
        schemas: &Schemas<'_>,
        state: &State,
    ) -> Result<Result<Change, Rejection>> {
        let event = match record.value.as_ref().filter(|_| self.is_debezium) {
            Some(_) => match schemas.json(record).and_then(|json| debezium::parse(&json)) {
                Ok(event) => Some(event),
                Err(error) => return Ok(Err(error)),
            },
            None => None,
        };
        let partition = record.partition.to_be_bytes();
        let key =
            |kind: &[u8], rest: &[u8], last: &[u8]| self.space.key(&[&partition, kind, &bounded(rest), last]);
        Ok(Ok(match (event, &record.key) {
            (Some(Event { before, after, .. }), None) if !self.key.is_empty() => {
                let [old, new] = [&before, &after].map(|row| {
                    Some(key(BY_KEY, debezium::key_of(row.as_ref()?, &self.key)?.as_bytes(), &[]))
                });
                if new.is_none() && (after.is_some() || old.is_none()) {
                    return Ok(Err(Error::new(
                        "the event has no key, and lacks a column of the PRIMARY KEY",
                    )));
                }
                (old.or_else(|| new.clone()), new, after.map(Bytes::from))
            }
            (Some(Event { before: None, has_predecessor: true, .. }), None) => {
                return Ok(Err(Error::new(
                    "the event has neither a key nor `before`: declare a PRIMARY KEY",
                )));
            }
            (Some(Event { before, after, .. }), None) => {
                let stored = before
                    .map(|row| state.prefixed(&key(BY_ROW, row.as_bytes(), &[])).next().transpose())
                    .transpose()?;
                if stored.as_ref().is_some_and(Option::is_none) {
                    return Ok(Err(Error::new(
                        "the event has no key, and changes a row that no earlier event has inserted",
                    )));
                }
                (
                    stored.flatten().map(|(key, _)| key),
                    after.as_ref().map(|row| key(BY_ROW, row.as_bytes(), &record.offset.to_be_bytes())),
                    after.map(Bytes::from),
                )
            }
            (None, None) => {
                // In other partitions, records with the same primary key would not meet.
                let row = schemas.json(record).ok().filter(|_| record.partition == 0 && !self.key.is_empty());
                let Some(own) = row.and_then(|row| debezium::key_of(&row, &self.key)) else {
                    return Ok(Err(Error::new(NO_KEY)));
                };
                let own = key(BY_KEY, own.as_bytes(), &[]);
                (Some(own.clone()), Some(own), record.value.clone())
            }
            (event, Some(own)) => {
                let own = key(BY_KEY, own, &[]);
                (
                    Some(own.clone()),
                    Some(own),
                    event.map_or_else(|| record.value.clone(), |event| event.after.map(Bytes::from)),
                )
            }
        }))
    }

    /// The latest record with a key in the first partition.
    pub(crate) fn latest(&self, key: &[u8], state: &State) -> Result<Option<Record>> {
        let stored = state.get(&self.space.key(&[&0i32.to_be_bytes(), BY_KEY, &bounded(key)]))?;
        stored.map(|stored| decode(0, &stored)).transpose()
    }

    /// Some of the latest records, each with its place in the state, from such a place on.
    pub(crate) fn latest_from(&self, from: &[u8], state: &State) -> Result<Vec<(Vec<u8>, Record)>> {
        let (prefix, mut bytes) = (self.space.key(&[]), 0);
        let entries = state.prefixed_from(&prefix, from).take(BATCH_RECORDS).take_while(|entry| {
            let has_room = bytes < BATCH_BYTES;
            bytes += entry.as_ref().map_or(0, |(_, stored)| stored.len());
            has_room
        });
        let read = |(key, stored): (Vec<u8>, Vec<u8>)| {
            let partition = key[prefix.len()..].first_chunk().map_or(0, |bytes| i32::from_be_bytes(*bytes));
            Ok((key, Record { is_insert: true, ..decode(partition, &stored)? }))
        };
        entries.map(|entry| read(entry?)).collect()
    }

    /// Removes some of the latest records, and returns them.
    pub(crate) fn take_latest(&self, state: &mut State) -> Result<Vec<Record>> {
        let (keys, records): (Vec<_>, _) = self.latest_from(&[], state)?.into_iter().unzip();
        keys.into_iter().for_each(|key| state.delete(key));
        Ok(records)
    }
}

fn encode(Record { key, value, headers, offset, timestamp, line, .. }: &Record) -> Vec<u8> {
    let mut out = Vec::with_capacity(value.as_ref().map_or(0, Bytes::len) + 64);
    [*offset, timestamp.unwrap_or(-1), line.unwrap_or(0).cast_signed()]
        .into_iter()
        .for_each(|number| put_int(&mut out, number));
    let parts = [key.as_ref(), value.as_ref()]
        .into_iter()
        .chain(headers.iter().flat_map(|header| [Some(&header.key), header.value.as_ref()]));
    for part in parts {
        put_int(&mut out, part.is_some());
        part.into_iter().for_each(|bytes| put_bytes(&mut out, bytes));
    }
    out
}

/// The deletion of a stored record.
fn decode(partition: i32, stored: &[u8]) -> Result<Record> {
    let (mut reader, mut parts) = (Reader(stored), Vec::new());
    let (offset, timestamp, line): (i64, i64, u64) = (reader.int()?, reader.int()?, reader.int()?);
    while !reader.0.is_empty() {
        parts.push(
            (reader.int::<u8>()? == 1).then(|| reader.bytes().map(Bytes::copy_from_slice)).transpose()?,
        );
    }
    let mut parts = parts.into_iter();
    let (key, value) = (parts.next().flatten(), parts.next().flatten());
    let headers = std::iter::from_fn(|| Some(Header { key: parts.next()??, value: parts.next()? })).collect();
    let (timestamp, line) = ((timestamp != -1).then_some(timestamp), (line > 0).then_some(line));
    Ok(Record { key, value, headers, partition, offset, timestamp, line, is_insert: false })
}
