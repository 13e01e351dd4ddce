//! The follower's side of replication: from where it fetches, how it stores the response, and what it reports.

use super::lead::Written;
use crate::background::Need;
use crate::role::Role;
use crate::{Inner, Notice, Replica, Waiter};
use base::{BrokerId, EndOffset, LeaderEpoch, Now, hit, planted};
use cluster::config::Durability;
use cluster::partition::{EpochEnd, Follower, LeaderResponse, Position, Step};
use seglog::{AppendError, DeleteJob, OpenLogError, Repairs};
use wire::record::{BatchError, CheckedBatches};

/// What a follower puts into its next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerPosition {
    /// From where it fetches.
    pub position: Position,
    /// The durable start of its log.
    pub log_start: EndOffset,
    /// Its high watermark.
    pub high_watermark: EndOffset,
}

/// The leader's response for a partition.
#[derive(Clone, Copy, Debug)]
pub struct Fetched<'a> {
    /// The position in the request.
    pub requested: Position,
    /// Where the leader's log differs from the follower's.
    pub diverging: Option<EpochEnd>,
    /// The leader's high watermark.
    pub high_watermark: EndOffset,
    /// The start of the leader's log.
    pub log_start: EndOffset,
    /// The gaps that repairs have left in it.
    pub repairs: Repairs,
    /// Record batches.
    pub records: &'a [u8],
}

/// What a follower has done with a response.
#[derive(Debug)]
pub enum Stored {
    /// Nothing: the log has changed since the request.
    Nothing,
    /// Nothing yet: the log has to be truncated first ([`Replica::truncate`]).
    Truncate(Truncation),
    /// It has appended the records.
    Copied(Copied),
    /// Nothing: the response is from a donor whose log does not continue this one ([`Replica::leave_donor`]).
    DonorUnfit,
}

/// Records were copied from the leader. Has to be passed to [`crate::DataDir::copied`].
#[derive(Debug)]
pub struct Copied {
    /// Bytes written.
    pub bytes: u64,
    /// The flushed offset has to be reported to the leader.
    pub reports: bool,
    pub(crate) needs_flush: bool,
    pub(crate) maintenance: Need,
    pub(crate) notices: Vec<(Waiter, Notice)>,
    /// Segments that the leader has deleted.
    pub(crate) deleted: Option<Box<DeleteJob>>,
    pub(crate) lost_tail: Option<Box<crate::Loss>>,
}

/// Why a response was not stored.
#[derive(Debug)]
pub enum FetchedError {
    /// The batches are damaged, and have to be fetched again (B9).
    Damaged(BatchError),
    /// A repair has changed one of the two logs at offsets that the follower has, so it has to be copied again (A26).
    Repaired,
    /// The append failed.
    Append(AppendError),
}

/// How a log is truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    /// Everything from this offset on is removed.
    To(EndOffset),
    /// Everything is removed, and the log continues at this offset.
    StartOver(EndOffset),
}

impl Fetched<'_> {
    pub(crate) const fn response(&self) -> LeaderResponse {
        LeaderResponse {
            request_epoch: self.requested.leader_epoch,
            diverging: self.diverging,
            high_watermark: self.high_watermark,
        }
    }
}

impl Replica {
    /// From where the replica fetches, if it follows that leader.
    #[must_use]
    pub fn follower_position(&self, leader: BrokerId) -> Option<FollowerPosition> {
        let inner = self.inner();
        let Role::Follows(follows) = &inner.role else { return None };
        let position = follows.follower.position(&Written::of(&inner.log));
        let high_watermark = follows.follower.high_watermark();
        let next = FollowerPosition { position, log_start: inner.durable_start, high_watermark };
        (follows.leader == leader).then_some(next)
    }

    /// Stores the leader's response.
    ///
    /// # Errors
    /// When the records are damaged or cannot be appended.
    pub fn store_fetched(&self, fetched: &Fetched<'_>, now: Now) -> Result<Stored, FetchedError> {
        let records =
            crate::scan::with_sound_offsets(fetched.records, None).map_err(FetchedError::Damaged)?;
        // The CRC is checked without the lock (B9).
        let batches = CheckedBatches::from_leader(records, fetched.requested.offset);
        let mut inner = self.inner();
        let response = fetched.response();
        let Inner { role, log, .. } = &mut *inner;
        let Role::Follows(follows) = role else { return Ok(Stored::Nothing) };
        match follows.follower.handle_response(&response, &Written::of(log)) {
            step if follows.recovery.is_some() => inner.store_donated(step, fetched, batches, now),
            Step::Drop => {
                hit!(late_response_dropped);
                Ok(Stored::Nothing)
            }
            Step::Truncate(end) => Ok(Stored::Truncate(Truncation::To(end))),
            Step::Append if fetched.requested.offset != log.end() => {
                hit!(repeated_response_dropped);
                Ok(Stored::Nothing)
            }
            Step::Append => {
                inner.compare_repairs(fetched)?;
                let log = &inner.log;
                let batches = match batches {
                    // The leader's log starts within a batch, which the follower has to copy as a whole. Its own records are not
                    // needed any more: there are none, or the leader has deleted them.
                    Err(BatchError::OffsetsNotIncreasing { found, .. })
                        if (log.start() == log.end() || fetched.log_start >= log.end())
                            && found < fetched.requested.offset.0 =>
                    {
                        hit!(follower_begins_with_the_batch);
                        return Ok(Stored::Truncate(Truncation::StartOver(EndOffset(found))));
                    }
                    other => other.map_err(FetchedError::Damaged)?,
                };
                let mut copied = inner.copy(batches.as_ref(), &response, now)?;
                inner.confirm_tail(fetched);
                copied.lost_tail = inner.lost_tail.take();
                inner.note_leader_start(fetched.log_start);
                copied.deleted = inner.follow_start(fetched.log_start).map(Box::new);
                Ok(Stored::Copied(copied))
            }
        }
    }

    /// Whether a follower has to be copied again instead of being truncated (rule A23). Compaction may have removed earlier values
    /// in favour of the committed ones that an unclean election has discarded.
    #[must_use]
    pub fn needs_new_copy(&self, truncation: Truncation) -> bool {
        let Inner { role, log, .. } = &*self.inner();
        let (Role::Follows(follows), Truncation::To(end)) = (role, truncation) else { return false };
        let may_lack_values =
            end < log.cleaned_to() || (log.config().compacts && end < follows.follower.high_watermark());
        may_lack_values && end > log.start() && !follows.was_electable && !planted!(A23)
    }

    /// Truncates the log of a follower, if it still follows in that epoch. Waits for the disk with the lock held, because
    /// the log cannot be used meanwhile.
    ///
    /// # Errors
    /// When the disk fails. The log then has to be opened again.
    pub fn truncate(&self, epoch: LeaderEpoch, truncation: Truncation, now: Now) -> Result<(), OpenLogError> {
        let mut inner = self.inner();
        let Inner { role, log, .. } = &mut *inner;
        let Role::Follows(follows) = role else { return Ok(()) };
        if follows.follower.epoch() != epoch {
            return Ok(());
        }
        hit!(follower_truncated);
        let done = match truncation {
            Truncation::To(end) => {
                // The records that replace the truncated ones were never deleted.
                if !planted!(A22) {
                    follows.start_min = follows.start_min.min(end);
                }
                log.truncate_to(end, now).map(|end| follows.follower.truncated(end))
            }
            Truncation::StartOver(at) => {
                follows.start_min = follows.start_min.max(log.start());
                log.start_over_in(Some(epoch), at, now).map(|at| {
                    follows.follower = Follower::new(epoch, at, at, at);
                })
            }
        };
        follows.reported = None;
        if done.is_err() {
            inner.role = Role::Gone;
        }
        let high_watermark = inner.high_watermark();
        inner.committed_to = inner.committed_to.min(high_watermark);
        let start = inner.log.start();
        inner.durable_start = match truncation {
            Truncation::To(_) => inner.durable_start.min(start),
            Truncation::StartOver(_) => start,
        };
        done
    }

    /// The flushed offset to report, if the replica follows that leader.
    pub fn report(&self, leader: BrokerId) -> Option<(LeaderEpoch, EndOffset)> {
        let mut inner = self.inner();
        let Role::Follows(follows) = &mut inner.role else { return None };
        if follows.leader != leader || follows.recovery.is_some() {
            return None;
        }
        let flushed = follows.follower.report()?;
        follows.reported = Some(flushed);
        Some((follows.follower.epoch(), flushed))
    }

    /// Where the replica may start over when the leader has no records at the end of this log. The leader then has all
    /// records that are known to be committed here, or has deleted them.
    #[must_use]
    pub fn start_over_at(&self, leader_start: EndOffset) -> Option<(LeaderEpoch, EndOffset)> {
        let inner = self.inner();
        let Role::Follows(follows) = &inner.role else { return None };
        let has_committed = leader_start >= follows.follower.high_watermark();
        let epoch = follows.follower.epoch();
        (has_committed && leader_start != inner.log.end()).then_some((epoch, leader_start))
    }
}

impl Inner {
    /// Adopts the leader's record of repairs before the log reaches their gaps. That waits for the device, once for each repair.
    fn compare_repairs(&mut self, fetched: &Fetched<'_>) -> Result<(), FetchedError> {
        let (own, leaders, offsets) = (self.log.repairs(), fetched.repairs, self.log.start()..self.log.end());
        if own == leaders || planted!(A26) {
            return Ok(());
        }
        // A repair may have moved the start of this log past records that the leader has.
        if own.overlaps(&(fetched.log_start.min(offsets.start)..offsets.end)) || leaders.overlaps(&offsets) {
            return Err(FetchedError::Repaired);
        }
        self.log.adopt_repairs(leaders).map_err(|error| FetchedError::Append(error.into()))
    }

    pub(crate) fn copy(
        &mut self,
        batches: Option<&CheckedBatches<'_>>,
        response: &LeaderResponse,
        now: Now,
    ) -> Result<Copied, FetchedError> {
        let mut bytes = 0;
        if let Some(batches) = batches {
            bytes = self.log.append_as_follower(batches, now).map_err(FetchedError::Append)?.bytes;
        }
        let Role::Follows(follows) = &mut self.role else {
            return Ok(Copied {
                bytes,
                reports: false,
                needs_flush: false,
                maintenance: Need::Nothing,
                notices: Vec::new(),
                deleted: None,
                lost_tail: None,
            });
        };
        let known = follows.follower.high_watermark();
        follows.follower.appended(self.log.end(), response);
        let is_flushed =
            self.config.durability == Durability::Flushed || batches.is_some_and(crate::has_abort_marker);
        let reports = follows.follower.report() != follows.reported;
        self.bytes += bytes;
        let needs_flush = is_flushed && bytes > 0 && self.flush.request();
        let maintenance = if bytes > 0 { self.note_write() } else { Need::Nothing };
        let moved = self.high_watermark() > known;
        let notices = self.notices_if(moved);
        Ok(Copied { bytes, reports, needs_flush, maintenance, notices, deleted: None, lost_tail: None })
    }

    /// Deletes the records that the leader has deleted, up to the high watermark.
    fn follow_start(&mut self, leader_start: EndOffset) -> Option<DeleteJob> {
        let high_watermark = self.high_watermark();
        // Records that were deleted before the log started over must not come back (B15).
        let start_min = match &self.role {
            Role::Follows(follows) => follows.start_min,
            Role::Leads(_) | Role::StandsBy { .. } | Role::Gone => EndOffset::ZERO,
        };
        let start = leader_start.max(start_min).min(high_watermark);
        if start <= self.log.start() {
            return None;
        }
        hit!(follower_start_moved);
        self.log.delete_records(start, high_watermark).ok().flatten()
    }

    /// Updates the follower after a flush. True if the leader has to be informed.
    pub(crate) fn follower_flushed(&mut self, flushed: EndOffset) -> bool {
        let Role::Follows(follows) = &mut self.role else { return false };
        follows.follower.flushed_to(flushed);
        follows.follower.report() != follows.reported
    }
}
