//! The end of a lock: acknowledgements, expiry and closed sessions.

use super::SharePartition;
use super::runs::{Cause, RecordState, Run};
use crate::group::MemberId;
use crate::share::deliveries::Delivery;
use crate::share::ranges::length;
use base::{Instant, planted};
use core::ops::Range;
use wire::ErrorCode;

/// What a member says about records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The offsets have no records.
    Gap,
    /// They are processed.
    Accept,
    /// They are to be delivered again.
    Release,
    /// They cannot be processed.
    Reject,
    /// It needs more time.
    Renew,
}

impl Acknowledgement {
    /// The acknowledgement with Kafka's number.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew]
            .get(usize::try_from(code).ok()?)
            .copied()
    }
}

impl SharePartition {
    /// Applies acknowledgements for disjoint ranges. Those below the start offset have no effect.
    ///
    /// # Errors
    /// When the member does not have one of the records. None is applied then.
    pub fn acknowledge(
        &mut self,
        member: &MemberId,
        acknowledgements: &[(Range<i64>, Acknowledgement)],
        now: Instant,
    ) -> Result<(), ErrorCode> {
        self.tick(now);
        for (range, acknowledgement) in acknowledgements.iter().filter(|(range, _)| range.end > self.start) {
            if range.end > self.unread() && self.unread() > self.start {
                return Err(ErrorCode::InvalidRequest);
            }
            let is_own = |run: &Run| matches!(&run.state, RecordState::Locked(by, _) if by == member);
            let has_all =
                range.end <= self.unread() && self.runs.within(range.clone()).all(|(_, run)| is_own(run));
            if !has_all || (*acknowledgement == Acknowledgement::Renew && !self.config.allows_renewal) {
                return Err(ErrorCode::InvalidRecordState);
            }
        }
        for (range, acknowledgement) in acknowledgements {
            for (range, run) in self.runs_in(range.clone()) {
                self.apply(range, run.count, (member, *acknowledgement), now);
            }
        }
        Ok(())
    }

    fn apply(
        &mut self,
        range: Range<i64>,
        count: i16,
        (member, what): (&MemberId, Acknowledgement),
        now: Instant,
    ) {
        match what {
            Acknowledgement::Gap => self.finish(range),
            Acknowledgement::Accept => {
                self.tally.accepted += length(&range);
                self.finish(range);
            }
            Acknowledgement::Release => {
                self.tally.released += length(&range);
                self.unlock(range, count, Some(now));
            }
            Acknowledgement::Reject => {
                self.tally.rejected += length(&range);
                self.give_up(range, count, Cause::Rejected);
            }
            Acknowledgement::Renew if planted!(H3) => {}
            Acknowledgement::Renew => {
                let state = RecordState::Locked(member.clone(), now + self.config.lock_duration);
                self.runs.set(range, Run { state, count });
            }
        }
    }

    /// Releases the records of a member whose session has ended. After a clean close there is no back-off.
    pub fn release_all(&mut self, member: &MemberId, backoff_from: Option<Instant>) {
        let timed = self.runs.index().timers.iter().filter_map(|(_, start)| self.runs.at(*start));
        let own = timed.filter(|(_, run)| matches!(&run.state, RecordState::Locked(by, _) if by == member));
        let own: alloc::vec::Vec<_> = own.map(|(range, run)| (range, run.count)).collect();
        for (range, count) in own {
            self.tally.released += length(&range);
            self.unlock(range, count, backoff_from);
        }
    }

    pub(super) fn unlock(&mut self, range: Range<i64>, count: i16, backoff_from: Option<Instant>) {
        self.store(range.clone(), Delivery::Available(count));
        self.retry(range, count, backoff_from);
    }
}
