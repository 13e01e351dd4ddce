//! The lag of groups: one definition for the command line, the console and the metrics.
//!
//! A group's offsets have to be read before the log end offsets. Otherwise an active group seems to be beyond the end.

mod ages;
mod leaders;
mod risks;
mod shares;
mod survey;

pub use leaders::{Part, extents, fetch_request, offset_requests};
pub use survey::{PartitionLag, Survey, Surveyor, TopicLag};

use std::ops::Range;

/// Where a group is in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The committed offset, or the start offset of a share group.
    pub offset: i64,
    /// The lag that a share coordinator reports, which excludes the finished records after the start offset.
    pub unfinished: Option<i64>,
    /// From the log start offset to the high watermark.
    pub log: Range<i64>,
}

impl Position {
    /// The offsets in the log that the group has yet to process. A group beyond the log end has no defined lag.
    #[must_use]
    pub fn lag(&self) -> Option<i64> {
        let after = (self.log.end - self.next()).max(0);
        (!self.is_beyond_end()).then(|| self.unfinished.map_or(after, |unfinished| unfinished.min(after)))
    }

    /// The first offset that the group can still read.
    #[must_use]
    pub fn next(&self) -> i64 {
        self.offset.max(self.log.start)
    }

    /// The offsets that were deleted before the group had processed them.
    #[must_use]
    pub fn lost(&self) -> Option<Range<i64>> {
        (self.offset < self.log.start).then_some(self.offset..self.log.start)
    }

    /// Whether exactly one offset is lost. A consumer that has processed a transaction commits the offset of its marker, which
    /// cannot be distinguished from a record once it is deleted.
    #[must_use]
    pub const fn may_have_lost_only_a_marker(&self) -> bool {
        self.offset == self.log.start - 1
    }

    /// Whether the group would skip the next records that are appended.
    #[must_use]
    pub const fn is_beyond_end(&self) -> bool {
        self.offset > self.log.end
    }

    /// What is wrong with a position outside the log.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        if self.is_beyond_end() {
            return Some(format!("offset {} is beyond the log end offset {}", self.offset, self.log.end));
        }
        let lost = self.lost().filter(|_| !self.may_have_lost_only_a_marker())?;
        Some(format!(
            "offsets {} to {} were deleted before the group processed them",
            lost.start,
            lost.end - 1
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_counts_only_records_that_exist_and_are_unfinished() {
        let lag = |offset, unfinished| Position { offset, unfinished, log: 10..30 }.lag();
        assert_eq!([3, 10, 25, 30, 31].map(|at| lag(at, None)), [Some(20), Some(20), Some(5), Some(0), None]);
        assert_eq!([lag(12, Some(1)), lag(3, Some(27))], [Some(1), Some(20)]);
    }
}
