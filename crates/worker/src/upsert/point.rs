//! The order of the events of a topic with several partitions.

use crate::record::Record;
use dataflow::encoding::{Reader, put_int};
use sql::Result;

/// The place of an event in its topic.
#[derive(Clone, Copy)]
pub(super) struct Point {
    pub(super) timestamp: i64,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

impl Point {
    pub(super) fn of(record: &Record) -> Self {
        Self {
            timestamp: record.timestamp.unwrap_or(0).max(0),
            partition: record.partition,
            offset: record.offset,
        }
    }

    /// Whether it can be the earlier one. Offsets order the events of a partition, and timestamps those of different ones.
    pub(super) const fn may_precede(self, other: Self) -> bool {
        if self.partition == other.partition {
            self.offset <= other.offset
        } else {
            self.timestamp <= other.timestamp
        }
    }

    pub(super) fn encode(self, out: &mut Vec<u8>) {
        [self.timestamp, self.offset].into_iter().for_each(|number| put_int(out, number));
        put_int(out, self.partition);
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self> {
        Ok(Self { timestamp: reader.int()?, offset: reader.int()?, partition: reader.int()? })
    }
}
