//! The follower of a partition: where its log diverges from the leader's, and the flushed offset that it may report.

use base::{EndOffset, LeaderEpoch, planted};

/// The end of an epoch in some log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EpochEnd {
    /// The largest epoch of the log that is not above the requested one.
    pub epoch: LeaderEpoch,
    /// The end offset of that epoch.
    pub end: EndOffset,
}

/// The leader epochs in a log.
pub trait Epochs {
    /// The latest epoch in the log.
    fn latest(&self) -> Option<LeaderEpoch>;

    /// The largest epoch not above `epoch` and its end; `None` if there is none.
    fn end_of(&self, epoch: LeaderEpoch) -> Option<EpochEnd>;
}

/// The position of a follower, which is in every fetch (A3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The epoch in which it follows.
    pub leader_epoch: LeaderEpoch,
    /// The end of its log.
    pub offset: EndOffset,
    /// The epoch of its last record.
    pub last_epoch: Option<LeaderEpoch>,
}

impl Position {
    /// Where the follower's log diverges from the leader's; `None` if it is a prefix of the leader's log. A fetch with
    /// a diverging log does not show the follower's progress (A6).
    #[must_use]
    pub fn divergence(&self, leader: &impl Epochs) -> Option<EpochEnd> {
        let last = self.last_epoch?;
        let bottom = EpochEnd { epoch: LeaderEpoch::UNKNOWN, end: EndOffset::ZERO };
        let own = leader.end_of(last).unwrap_or(bottom);
        ((own.epoch < last && !planted!(A2)) || own.end < self.offset).then_some(own)
    }
}

/// The leader's response to a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderResponse {
    /// The leader epoch of the request.
    pub request_epoch: LeaderEpoch,
    /// Present if the logs diverge; the other fields are then invalid (A5).
    pub diverging: Option<EpochEnd>,
    /// The leader's high watermark.
    pub high_watermark: EndOffset,
}

/// What a follower has to do after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing: the response belongs to an earlier epoch.
    Drop,
    /// Truncate the log to this offset, then call [`Follower::truncated`].
    Truncate(EndOffset),
    /// Append the records, then call [`Follower::appended`].
    Append,
}

/// The state of a partition on a follower.
///
/// Invariant: `flushed <= log_end` and `high_watermark <= log_end`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Follower {
    epoch: LeaderEpoch,
    /// The leader has confirmed in this epoch that the log is a prefix of its own: there is nothing left to truncate.
    is_aligned: bool,
    log_end: EndOffset,
    flushed: EndOffset,
    high_watermark: EndOffset,
}

impl Follower {
    /// A follower with its current log.
    #[must_use]
    pub fn new(
        epoch: LeaderEpoch,
        log_end: EndOffset,
        flushed: EndOffset,
        high_watermark: EndOffset,
    ) -> Self {
        assert!(flushed <= log_end, "flushed beyond the log's end");
        Self { epoch, is_aligned: false, log_end, flushed, high_watermark: high_watermark.min(log_end) }
    }

    /// The epoch in which it follows.
    #[must_use]
    pub const fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The high watermark, up to which its consumers can read.
    #[must_use]
    pub const fn high_watermark(&self) -> EndOffset {
        self.high_watermark
    }

    /// The position for the next fetch.
    #[must_use]
    pub fn position(&self, log: &impl Epochs) -> Position {
        Position { leader_epoch: self.epoch, offset: self.log_end, last_epoch: log.latest() }
    }

    /// Handles a response.
    #[must_use]
    pub fn handle_response(&mut self, response: &LeaderResponse, log: &impl Epochs) -> Step {
        // A late response of an earlier epoch could truncate records that this one has confirmed (A4).
        if response.request_epoch != self.epoch && !planted!(A4) {
            return Step::Drop;
        }
        if planted!(A1) && !self.is_aligned {
            self.is_aligned = true;
            return Step::Truncate(self.high_watermark);
        }
        match response.diverging {
            None => {
                self.is_aligned = true;
                Step::Append
            }
            Some(theirs) => {
                if planted!(A5) {
                    self.high_watermark = self.high_watermark.max(response.high_watermark.min(self.log_end));
                }
                Step::Truncate(self.truncation_point(theirs, log))
            }
        }
    }

    /// Where to truncate the log: at the end of the largest epoch that both logs have, which may be below the requested
    /// one on either side (A2). The high watermark does not matter (A1).
    fn truncation_point(&self, theirs: EpochEnd, log: &impl Epochs) -> EndOffset {
        let own = log.end_of(theirs.epoch);
        // The log has no epoch as old as that, so the logs have nothing in common. If only that epoch is missing, the
        // next fetch compares the one before it.
        own.map_or(EndOffset::ZERO, |own| own.end.min(theirs.end).min(self.log_end))
    }

    /// The log now ends at `end`. The flushed offset and the high watermark are lowered with it (A15).
    pub fn truncated(&mut self, end: EndOffset) {
        self.log_end = self.log_end.min(end);
        if planted!(A15) {
            return;
        }
        self.flushed = self.flushed.min(self.log_end);
        self.high_watermark = self.high_watermark.min(self.log_end);
    }

    /// The records of a response are in the log, which now ends at `end`.
    pub fn appended(&mut self, end: EndOffset, response: &LeaderResponse) {
        assert!(self.is_aligned && end >= self.log_end, "records of a log that is not the leader's");
        self.log_end = end;
        self.high_watermark = self.high_watermark.max(response.high_watermark.min(end));
    }

    /// Everything before `end` is on this broker's disk.
    pub fn flushed_to(&mut self, end: EndOffset) {
        self.flushed = self.flushed.max(end.min(self.log_end));
    }

    /// The flushed offset to report to the leader. There is none before the leader has confirmed the log: records that
    /// are truncated and written again are not flushed, though their offsets once were (A13).
    #[must_use]
    pub fn report(&self) -> Option<EndOffset> {
        (self.is_aligned || planted!(A3)).then_some(self.flushed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use base::plant::{self, Bug};

    /// The epoch of each record.
    struct Written(Vec<i32>);

    impl Epochs for Written {
        fn latest(&self) -> Option<LeaderEpoch> {
            self.0.last().copied().map(LeaderEpoch)
        }

        fn end_of(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
            let end = self.0.partition_point(|written| *written <= epoch.0);
            let last = self.0.get(end.checked_sub(1)?)?;
            Some(end_at(*last, i64::try_from(end).ok()?))
        }
    }

    fn end_at(epoch: i32, end: i64) -> EpochEnd {
        EpochEnd { epoch: LeaderEpoch(epoch), end: EndOffset(end) }
    }

    /// Lets a follower fetch from a leader until nothing is cut any more; says where it was cut.
    fn truncations(mut log: Vec<i32>, leader: &[i32]) -> Vec<i64> {
        let leader = Written(leader.to_vec());
        let end = EndOffset(i64::try_from(log.len()).unwrap());
        let mut follower = Follower::new(LeaderEpoch(9), end, end, EndOffset::ZERO);
        let mut truncations = Vec::new();
        loop {
            let own = Written(log.clone());
            let diverging = follower.position(&own).divergence(&leader);
            let high_watermark = EndOffset::ZERO;
            let response = LeaderResponse { request_epoch: LeaderEpoch(9), diverging, high_watermark };
            match follower.handle_response(&response, &own) {
                Step::Truncate(end) => {
                    truncations.push(end.0);
                    log.truncate(usize::try_from(end.0).unwrap());
                    follower.truncated(end);
                }
                Step::Append | Step::Drop => break,
            }
        }
        assert!(leader.0.starts_with(&log), "{log:?} is not the beginning of {:?}", leader.0);
        truncations
    }

    #[test]
    fn a_log_is_truncated_exactly_where_it_diverges_from_the_leaders() {
        assert_eq!(truncations([1, 1].to_vec(), &[1, 1, 2]), [0; 0]);
        assert_eq!(truncations([1, 1, 1].to_vec(), &[1, 1, 2]), [2]);
        assert_eq!(truncations([1, 3].to_vec(), &[1, 2, 2]), [1]);
        assert_eq!(truncations([5, 5].to_vec(), &[6]), [0]);
        assert_eq!(truncations([].to_vec(), &[1]), [0; 0]);
    }

    #[test]
    fn epochs_in_only_one_of_the_logs_are_skipped() {
        // Three fast changes of the leader: neither side knows the other's last epochs (KIP-279).
        assert_eq!(truncations([1, 2, 4, 4].to_vec(), &[1, 2, 3, 3, 5]), [2]);
        assert_eq!(truncations([1, 4, 6].to_vec(), &[1, 3, 5, 7]), [2, 1]);
    }

    #[test]
    fn a_diverging_fetch_response_has_no_other_effect() {
        let log = Written([1, 1, 1].to_vec());
        let mut follower = Follower::new(LeaderEpoch(2), EndOffset(3), EndOffset(3), EndOffset(1));
        let request_epoch = LeaderEpoch(2);
        let response =
            LeaderResponse { request_epoch, diverging: Some(end_at(1, 2)), high_watermark: EndOffset(3) };
        assert_eq!(follower.handle_response(&response, &log), Step::Truncate(EndOffset(2)));
        // Until the log is cut readers here see no more than before.
        assert_eq!(follower.high_watermark(), EndOffset(1));
    }

    #[test]
    fn without_the_rule_the_high_watermark_of_a_diverging_log_would_be_used() {
        extern crate std;
        plant::arm(Some(Bug::A5));
        let caught = std::panic::catch_unwind(a_diverging_fetch_response_has_no_other_effect).is_err();
        plant::arm(None);
        assert!(caught);
    }

    #[test]
    fn no_flushed_offset_is_reported_before_the_leader_has_confirmed_the_log() {
        let mut follower = Follower::new(LeaderEpoch(2), EndOffset(3), EndOffset(3), EndOffset(1));
        assert_eq!(follower.report(), None);
        let log = Written([1, 1, 1].to_vec());
        let late =
            LeaderResponse { request_epoch: LeaderEpoch(1), diverging: None, high_watermark: EndOffset(3) };
        assert_eq!(follower.handle_response(&late, &log), Step::Drop);
        assert_eq!(follower.report(), None);
        let response = LeaderResponse { request_epoch: LeaderEpoch(2), ..late };
        assert_eq!(follower.handle_response(&response, &log), Step::Append);
        follower.appended(EndOffset(5), &response);
        assert_eq!((follower.report(), follower.high_watermark()), (Some(EndOffset(3)), EndOffset(3)));
        follower.truncated(EndOffset(2));
        assert_eq!((follower.report(), follower.high_watermark()), (Some(EndOffset(2)), EndOffset(2)));
    }
}
