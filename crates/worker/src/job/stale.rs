//! The keys that a target had before a rebuild. Those that are not written again are deleted at its end.

use super::checkpoint::STALE;
use crate::output::{Row, TopicTarget};
use crate::record::{CLEANUP_MILLIS, Record};
use crate::stop::Stop;
use bytes::Bytes;
use client::ProducerRecord;
use dataflow::State;
use dataflow::encoding::{Reader, bounded, put_int};

/// Notes a record that the target had before a rebuild. Its key is deleted afterwards, unless it is written again.
pub(super) fn mark_stale(record: &Record, state: &mut State) {
    let Some(key) = &record.key else { return };
    let mut value = Vec::new();
    put_int(&mut value, record.partition);
    value.extend_from_slice(key);
    if record.value.is_some() {
        state.put(stale_key(key, record.partition), value)
    } else {
        state.delete(stale_key(key, record.partition))
    }
}

pub(super) fn mark_fresh(record: &ProducerRecord, state: &mut State) {
    if let (Some(key), Some(partition)) = (&record.key, record.partition) {
        state.delete(stale_key(key, partition));
    }
}

fn stale_key(key: &[u8], partition: i32) -> Vec<u8> {
    STALE.key(&[&partition.to_be_bytes(), &bounded(key)])
}

/// Removes some of the stale keys from the state, and returns their tombstones.
pub(super) fn take_stale(
    topic: &TopicTarget,
    state: &mut State,
    count: usize,
) -> Result<Vec<ProducerRecord>, Stop> {
    let entries: Vec<_> = state.prefixed(&STALE.key(&[])).take(count).collect::<Result<_, _>>()?;
    let tombstone = |(entry, value): (Vec<u8>, Vec<u8>)| {
        let mut reader = Reader(&value);
        state.delete(entry);
        let (partition, key) = (Some(reader.int()?), Some(Bytes::copy_from_slice(reader.0)));
        let row = Row { key, timestamp: Some(CLEANUP_MILLIS), ..Row::default() };
        Ok(ProducerRecord { partition, ..topic.record(row, 0) })
    };
    entries.into_iter().map(tombstone).collect()
}
