//! A compacted topic as a table: a record replaces the previous one with its key in its partition, and a tombstone deletes it.

use super::{BATCH_RECORDS, Reader, Record};
use bytes::Bytes;
use client::Header;
use sql::Result;
use std::collections::BTreeMap;

pub(crate) struct Upserts<R> {
    topic: R,
    is_read: bool,
    /// Whether each change is passed on. Otherwise only the final records are.
    follows: bool,
    latest: BTreeMap<(i32, Option<Bytes>), Record>,
}

impl<R> Upserts<R> {
    pub(crate) const fn new(topic: R, follows: bool) -> Self {
        Self { topic, is_read: false, follows, latest: BTreeMap::new() }
    }
}

impl<R: Reader> Reader for Upserts<R> {
    fn next(&mut self) -> Result<Option<Vec<Record>>> {
        let Some(records) = (if self.is_read { None } else { self.topic.next()? }) else {
            self.is_read = true;
            let some: Vec<_> =
                std::iter::from_fn(|| Some(self.latest.pop_first()?.1)).take(BATCH_RECORDS).collect();
            return Ok((!some.is_empty()).then_some(some));
        };
        let mut changes = Vec::new();
        for record in records.iter().map(detached) {
            let key = (record.partition, record.key.clone());
            let old = if record.value.is_some() {
                self.latest.insert(key, record.clone())
            } else {
                self.latest.remove(&key)
            };
            if self.follows {
                changes.extend(old.map(|old| Record { is_insert: false, ..old }).into_iter().chain([record]));
            }
        }
        Ok(Some(changes))
    }

    fn take_warning(&mut self) -> Option<String> {
        self.topic.take_warning()
    }

    fn name(&self) -> &str {
        self.topic.name()
    }
}

/// A copy that does not keep the whole fetch response in memory.
fn detached(record: &Record) -> Record {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let header =
        |header: &Header| Header { key: Bytes::copy_from_slice(&header.key), value: copy(&header.value) };
    Record {
        key: copy(&record.key),
        value: copy(&record.value),
        headers: record.headers.iter().map(header).collect(),
        ..*record
    }
}
