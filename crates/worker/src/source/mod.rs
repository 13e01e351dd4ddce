//! Where the records of a table come from.

mod capture;
mod debezium;
mod file;
mod poller;
mod streams;
mod topic;
mod upserts;
mod watch;

pub(crate) use capture::{Capture, Stored};
pub(crate) use file::File;
pub(crate) use streams::{Progress, Streams};
pub(crate) use topic::{Extent, Topic, records_at, stable_ends};
pub(crate) use upserts::Upserts;

use crate::stop::Stop;
use bytes::Bytes;
use client::Header;

/// The most records in a batch.
const BATCH_RECORDS: usize = 4_096;
/// About the most bytes in a batch.
const BATCH_BYTES: usize = 1 << 20;

/// A record of a topic, or a line of a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<Header>,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp: Option<i64>,
    /// In a file, from 1.
    pub(crate) line: Option<u64>,
    /// Otherwise a later record with its key has replaced it.
    pub(crate) is_insert: bool,
}

/// Reads one table once.
pub(crate) trait Reader {
    /// The next records, or `None` at the end. There are none if none arrive for a moment.
    fn next(&mut self) -> Result<Option<Vec<Record>>, Stop>;

    /// The topic or the file.
    fn name(&self) -> &str;

    /// The first records.
    fn take(&mut self, count: usize) -> Result<Vec<Record>, Stop> {
        let mut records = Vec::new();
        while records.len() < count
            && let Some(more) = self.next()?
        {
            records.extend(more);
        }
        records.truncate(count);
        Ok(records)
    }
}

impl Record {
    /// Where it is in the topic or the file with this name.
    pub(crate) fn place(&self, name: &str) -> String {
        match self.line {
            Some(line) => format!("{name}, line {line}"),
            None => format!("{name}, partition {}, offset {}", self.partition, self.offset),
        }
    }
}
