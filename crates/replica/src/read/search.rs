//! Finds the offsets of timestamps, in the tier and in the local log.

use crate::read::{Isolation, Position, position, read_code};
use crate::{Inner, Replica};
use base::{EndOffset, Timestamp};
use seglog::TimeQuery;
use std::sync::MutexGuard;
use wire::ErrorCode;

impl Replica {
    /// The first record that is not older than `timestamp`.
    ///
    /// # Errors
    /// When the log cannot be read, or a new leader does not know the high watermark yet.
    pub fn offset_at(
        &self,
        timestamp: Timestamp,
        isolation: Isolation,
    ) -> Result<Option<Position>, ErrorCode> {
        let mut inner = loop {
            let searched_to = self.inner().remote_end();
            if let Some(remote) = self.remote_offset_at(timestamp)? {
                return self.inner().committed(Some(remote), isolation);
            }
            let inner = self.scan_times(self.inner(), TimeQuery::Lookup(timestamp), EndOffset::ZERO);
            // Otherwise records have left the local log that neither search has seen.
            if inner.remote_end() <= searched_to {
                break inner;
            }
        };
        let codec = inner.codec();
        let hit = inner.log.find_time(timestamp, &codec).map_err(|e| read_code(e).code)?;
        inner.committed(hit.map(position), isolation)
    }

    /// The first offsets of at most `count` segments, in descending order. With `until`, they begin with the newest
    /// segment that was not written to after that time. They may be above the high watermark.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn segment_starts(
        &self,
        until: Option<Timestamp>,
        count: usize,
    ) -> Result<Vec<EndOffset>, ErrorCode> {
        self.inner().log.segment_starts(until, count).map_err(|e| read_code(e).code)
    }

    /// The record with the greatest timestamp.
    ///
    /// # Errors
    /// When the log cannot be read, or a new leader does not know the high watermark yet.
    pub fn max_timestamp(&self, isolation: Isolation) -> Result<Option<Position>, ErrorCode> {
        let mut inner =
            self.scan_times(self.inner(), TimeQuery::Lookup(Timestamp(i64::MAX)), EndOffset::ZERO);
        let codec = inner.codec();
        let hit = inner.log.find_latest_time(&codec).map_err(|e| read_code(e).code)?;
        drop(inner);
        match self.remote_greatest(hit.map_or(Timestamp::NONE, |hit| hit.timestamp))? {
            Some(greatest) => self.offset_at(greatest, isolation),
            None => self.inner().committed(hit.map(position), isolation),
        }
    }

    /// Reads the timestamps that a query needs and the time index lacks. Releases the lock while it waits for the disk. A
    /// segment that cannot be read is left to the query.
    pub(crate) fn scan_times<'r>(
        &'r self,
        mut inner: MutexGuard<'r, Inner>,
        query: TimeQuery,
        mut from: EndOffset,
    ) -> MutexGuard<'r, Inner> {
        let codec = inner.codec();
        while !inner.role.is_gone()
            && let Ok(Some(scan)) = inner.log.time_scan(query, from)
        {
            drop(inner);
            let scanned = scan.run(&codec);
            inner = self.inner();
            let Some(next) = scanned.ok().and_then(|scanned| inner.log.times_scanned(scanned)) else { break };
            from = next;
        }
        inner
    }
}

impl Inner {
    /// A record that was found, if it is committed.
    fn committed(
        &self,
        found: Option<Position>,
        isolation: Isolation,
    ) -> Result<Option<Position>, ErrorCode> {
        let found =
            found.map(|found| Position { offset: found.offset.max(self.log_start().offset()), ..found });
        let committed = found.filter(|found| found.offset < self.readable_end(isolation));
        if committed.is_none() {
            self.check_end_known()?;
        }
        Ok(committed)
    }
}
