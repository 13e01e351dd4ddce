//! Records in the state, and what replacing one means for the dataflow.

use crate::format::Schemas;
use crate::record::{BATCH_BYTES, BATCH_RECORDS, Record};
use bytes::Bytes;
use client::Header;
use dataflow::encoding::{Reader, put_bytes, put_int};
use dataflow::{Entry, Space, State};
use sql::{Reading, Result};

/// How long a deletion is kept after all partitions are read up to it.
pub(super) const DELETION_MILLIS: i64 = 3_600_000;

pub(super) fn encode(Record { key, value, headers, offset, timestamp, line, .. }: &Record) -> Vec<u8> {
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
pub(super) fn decode(partition: i32, stored: &[u8]) -> Result<Record> {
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
    Ok(Record { key, value, headers, partition, offset, timestamp, line, ..Record::default() })
}

/// A batch of the entries in a space, from a key on.
pub(super) fn batch(space: Space, from: &[u8], state: &State) -> Result<Vec<Entry>> {
    let mut bytes = 0;
    let entries = state.prefixed_from(&space.key(&[]), from).take(BATCH_RECORDS).take_while(|entry| {
        let has_room = bytes < BATCH_BYTES;
        bytes += entry.as_ref().map_or(0, |(_, stored)| stored.len());
        has_room
    });
    Ok(entries.collect::<Result<_, _>>()?)
}

/// The deletion of a row by a later record. A temporal join gets the timestamp of that, and others the row as it was.
pub(super) fn deletion(old: Record, by: &Record, reading: Reading) -> Record {
    let lifetime = by.timestamp.zip(old.timestamp).map_or(0, |(end, start)| end.saturating_sub(start).max(0));
    let old = Record { is_insert: false, deleted: by.timestamp.map(|at| (at, lifetime)), ..old };
    match reading {
        Reading::Changes => Record { is_updated: by.value.is_some(), ..old },
        Reading::Versions | Reading::Lookup => {
            Record { timestamp: by.timestamp, offset: by.offset, deleted: by.deleted.or(old.deleted), ..old }
        }
    }
}

/// What a record, or one change event in it, writes.
pub(super) struct Write {
    /// Its value is the new row, or none.
    pub(super) record: Record,
    pub(super) event: Option<crate::format::changelog::Event>,
}

impl Write {
    /// Fills in the values that a change event has left out.
    pub(super) fn completed(self, old: Option<&[u8]>) -> Result<Record> {
        if self.event.is_some() { completed(self.record, old) } else { Ok(self.record) }
    }
}

/// The new row of a change event, with the unchanged values of the old one.
pub(super) fn completed(record: Record, old: Option<&[u8]>) -> Result<Record> {
    let whole = record.value.as_deref().map_or(Ok(None), |row| crate::format::with_unchanged(row, old))?;
    Ok(Record { value: whole.map(Bytes::from).or(record.value), ..record })
}

/// Where writes go.
pub(super) struct Target<'a> {
    pub(super) state: &'a mut State,
    pub(super) schemas: &'a Schemas<'a>,
    pub(super) changes: &'a mut Vec<Record>,
    pub(super) retention: Retention,
}

/// How long deletions are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retention {
    /// The topic has one partition.
    None,
    /// The query ends.
    ToEnd,
    Expiring,
}
