//! The records that sources read and formats decode.

use bytes::Bytes;
use client::Header;

/// The header with the event time of a result, in milliseconds, where its topic would not keep that as the timestamp.
pub(crate) const ROWTIME_HEADER: &str = "ottla.rowtime";
/// The header with the reason why a captured row cannot be read.
pub(crate) const REJECTED_HEADER: &str = "ottla.rejected";
/// The event time of a tombstone that only removes a superseded copy of a row: the one with its bytes, in its partition.
pub(crate) const CLEANUP_MILLIS: i64 = 0;

/// The most records in a batch.
pub(crate) const BATCH_RECORDS: usize = 4_096;

/// About the most bytes in a batch.
pub(crate) const BATCH_BYTES: usize = 1 << 20;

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
    /// For a deletion: when the row was deleted, and how long it had existed.
    pub(crate) deleted: Option<(i64, i64)>,
    /// For a deletion: whether the next change is the row's new version.
    pub(crate) is_updated: bool,
    /// Whether its timestamp comes from [`ROWTIME_HEADER`].
    pub(crate) is_restamped: bool,
    /// Whether the query's filter drops it, so that it only has to replace its predecessor.
    pub(crate) is_filtered: bool,
    /// Whether a primary key that its value lacks comes from its key. State format 1 has counted that as NULL.
    pub(crate) fills_key: bool,
    /// For a change event: it orders those of a row that have the same timestamp.
    pub(crate) order: Option<std::sync::Arc<[u8]>>,
    /// The original partition and record key of its row, if an update has changed either.
    pub(crate) home: Option<Box<(i32, Bytes)>>,
}

impl Record {
    /// Its value, which is the row of a change event.
    pub(crate) fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(self.value.as_deref().unwrap_or_default())
    }

    /// Where it is in the topic or the file with this name.
    pub(crate) fn place(&self, name: &str) -> String {
        match self.line {
            Some(line) => format!("{name}, line {line}"),
            None => format!("{name}, partition {}, offset {}", self.partition, self.offset),
        }
    }
}
