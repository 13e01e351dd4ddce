//! Where the records of a table come from.

mod file;
mod leaders;
mod log_ends;
mod poller;
mod stalls;
mod start;
mod streams;
mod tombstones;
mod topic;
mod watch;
mod withheld;

pub(crate) use file::File;
pub(crate) use leaders::RETRY_MILLIS;
pub(crate) use streams::{HoldCause, Progress, Streams};
pub(crate) use topic::{Extent, Topic, records_at, stable_ends};

pub(crate) use crate::record::Record;
use crate::record::{BATCH_BYTES, BATCH_RECORDS};
use crate::stop::Stop;
pub(crate) use start::start_offsets;

/// Reads one table once.
pub(crate) trait Reader {
    /// The next records, or `None` at the end. There are none if none arrive for a moment.
    fn next(&mut self) -> Result<Option<Vec<Record>>, Stop>;

    /// The topic or the file.
    fn name(&self) -> &str;

    /// Whether its records can be in several partitions.
    fn is_partitioned(&self) -> bool;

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
