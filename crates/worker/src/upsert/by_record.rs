//! Rows that the bytes of their record key identify, within a partition: those of captured tables and of undeclared change events.
//! In state format 2, so are those of all tables without a primary key.

use super::stored::{Target, Write, batch, decode, deletion, encode};
use crate::record::Record;
use dataflow::encoding::{bounded, digest};
use dataflow::{Space, State};
use sql::{Error, Reading, Result, Table};

/// In place of the partition at the start of a row's key, if [its content](super::by_content) identifies it. The key then ends
/// with the partition.
pub(super) const ANY_PARTITION: i32 = -1;
/// What follows the partition: a record key, or in earlier formats a whole row, or a record key with several rows.
const BY_KEY: u8 = 0;
const BY_ROW: u8 = 1;
const BY_SHARED_KEY: u8 = 3;

pub(super) const NO_KEY: &str = "a record of an upsert table without a PRIMARY KEY needs a key";

pub(crate) struct ByRecord {
    pub(super) space: Space,
    has_primary_key: bool,
    reading: Reading,
}

impl ByRecord {
    /// Those of the source with a number.
    pub(super) fn new(number: u16, table: &Table, reading: Reading) -> Self {
        Self { space: Space::of_caller(number + 1, 0), has_primary_key: !table.key.is_empty(), reading }
    }

    /// Adds the deletion and the insertion that a write means, or returns why it is rejected.
    pub(super) fn apply(&self, write: Write, to: &mut Target<'_>) -> Result<Option<Error>> {
        let Some(key) = &write.record.key else { return Ok(Some(Error::new(NO_KEY))) };
        let (place, old) = (self.place(write.record.partition, key), self.row_of(&write.record, to.state)?);
        let mut new = match write.completed(old.as_ref().and_then(|old| old.value.as_deref())) {
            Ok(new) => new,
            Err(rejection) => return Ok(Some(rejection)),
        };
        new.value.take_if(|_| new.is_filtered);
        match new.value {
            Some(_) => to.state.set(place, encode(&new), old.is_some()),
            None if old.is_some() => to.state.delete(place),
            None => {}
        }
        // An update may change the columns that a temporal join compares, unless they are the primary key.
        let is_deleted = self.reading != Reading::Versions || !self.has_primary_key || new.value.is_none();
        to.changes.extend(old.filter(|_| is_deleted).map(|old| deletion(old, &new, self.reading)));
        to.changes.extend(new.value.is_some().then_some(new));
        Ok(None)
    }

    fn place(&self, partition: i32, key: &[u8]) -> Vec<u8> {
        self.space.key(&[&partition.to_be_bytes(), &[BY_KEY], &bounded(key)])
    }

    /// The stored row with the key of a record.
    pub(super) fn row_of(
        &self,
        Record { key, partition, .. }: &Record,
        state: &State,
    ) -> Result<Option<Record>> {
        let stored = state.get(&self.place(*partition, key.as_deref().unwrap_or_default()))?;
        stored.map(|stored| decode(*partition, &stored)).transpose()
    }

    /// Whether release 0.2.0 has stored several rows with the key of a record.
    pub(super) fn is_shared(&self, Record { key, partition, .. }: &Record, state: &State) -> bool {
        let key = digest(key.as_deref().unwrap_or_default());
        state.prefixed(&self.space.key(&[&partition.to_be_bytes(), &[BY_SHARED_KEY], &key])).next().is_some()
    }

    /// Whether a place in the state is that of a record key.
    pub(super) fn is_keyed(&self, place: &[u8]) -> bool {
        let rest = place[self.space.key(&[]).len()..].split_first_chunk();
        rest.is_some_and(|(partition, rest)| {
            i32::from_be_bytes(*partition) != ANY_PARTITION && rest.first() != Some(&BY_ROW)
        })
    }

    fn partition_of(&self, place: &[u8]) -> i32 {
        let number = |bytes: Option<&[u8; 4]>| bytes.map_or(0, |bytes| i32::from_be_bytes(*bytes));
        match number(place[self.space.key(&[]).len()..].first_chunk()) {
            ANY_PARTITION => number(place.last_chunk()),
            partition => partition,
        }
    }

    /// The latest record with a key in the first partition.
    pub(crate) fn latest(&self, key: &[u8], state: &State) -> Result<Option<Record>> {
        state.get(&self.place(0, key))?.map(|stored| decode(0, &stored)).transpose()
    }

    /// Some of the latest records, each with its place in the state, from such a place on.
    pub(crate) fn latest_from(&self, from: &[u8], state: &State) -> Result<Vec<(Vec<u8>, Record)>> {
        let read = |(key, stored): (Vec<u8>, Vec<u8>)| {
            let record = Record { is_insert: true, ..decode(self.partition_of(&key), &stored)? };
            Ok((key, record))
        };
        batch(self.space, from, state)?.into_iter().map(read).collect()
    }

    /// Removes some of the latest records, and returns them.
    pub(super) fn take_latest(&self, state: &mut State) -> Result<Vec<Record>> {
        let (keys, records): (Vec<_>, _) = self.latest_from(&[], state)?.into_iter().unzip();
        keys.into_iter().for_each(|key| state.delete(key));
        Ok(records)
    }
}
