//! The records that sources read and formats decode.

use bytes::Bytes;
use client::{ConsumerRecord, Header};

/// The header with the event time of a result, in milliseconds, where its topic would not keep that as the timestamp.
pub const ROWTIME_HEADER: &str = "ottla.rowtime";
/// The header with the reason why a captured row cannot be read.
pub const REJECTED_HEADER: &str = "ottla.rejected";
/// The event time of a tombstone that only removes a superseded copy of a row: the one with its bytes, in its partition.
pub const CLEANUP_MILLIS: i64 = 0;

/// The largest record: the `max.message.bytes` of state topics and dead-letter topics.
pub const RECORD_BYTES_MAX: usize = 16 << 20;

/// The most records in a batch.
pub const BATCH_RECORDS: usize = 4_096;

/// About the most bytes in a batch.
pub const BATCH_BYTES: usize = 1 << 20;

/// A record of a topic, or a line of a file.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// `None` is a null key.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Its headers, without [`ROWTIME_HEADER`].
    pub headers: Vec<Header>,
    /// The partition that it was read from.
    pub partition: i32,
    /// Its offset in that partition.
    pub offset: i64,
    /// In milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// In a file, from 1.
    pub line: Option<u64>,
    /// Otherwise a later record with its key has replaced it.
    pub is_insert: bool,
    /// For a deletion: when the row was deleted, and how long it had existed.
    pub deleted: Option<(i64, i64)>,
    /// For a deletion: whether the next change is the row's new version.
    pub is_updated: bool,
    /// Whether its timestamp comes from [`ROWTIME_HEADER`].
    pub is_restamped: bool,
    /// Whether the query's filter drops it, so that it only has to replace its predecessor.
    pub is_filtered: bool,
    /// Whether a primary key that its value lacks comes from its key. State format 1 has counted that as NULL.
    pub fills_key: bool,
    /// For a change event: it orders those of a row that have the same timestamp.
    pub order: Option<std::sync::Arc<[u8]>>,
    /// The original partition and record key of its row, if an update has changed either.
    pub home: Option<Box<(i32, Bytes)>>,
}

impl Record {
    /// Its value, which is the row of a change event.
    pub fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(self.value.as_deref().unwrap_or_default())
    }

    /// Where it is in the topic or the file with this name.
    pub fn place(&self, name: &str) -> String {
        match self.line {
            Some(line) => format!("{name}, line {line}"),
            None => format!("{name}, partition {}, offset {}", self.partition, self.offset),
        }
    }
}

impl From<ConsumerRecord> for Record {
    fn from(
        ConsumerRecord { key, value, mut headers, partition, offset, timestamp, .. }: ConsumerRecord,
    ) -> Self {
        let header = headers.extract_if(.., |header| header.key == ROWTIME_HEADER).last();
        let rowtime = header.and_then(|header| std::str::from_utf8(&header.value?).ok()?.parse().ok());
        let timestamp = rowtime.or(Some(timestamp.0).filter(|millis| *millis != -1));
        Self {
            key,
            value,
            headers,
            partition,
            offset: offset.0,
            timestamp,
            is_insert: true,
            is_restamped: rowtime.is_some(),
            ..Self::default()
        }
    }
}
