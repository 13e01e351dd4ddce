//! A replica that a crash may have cost committed records copies them back before it leads
//! (`docs/internals/design/replication.md`, rule A27).
//!
//! It follows each of the other replicas in turn, its donors, and ends with the log of the latest leader epoch, and then the
//! longest. Meanwhile it serves no client and no follower, so no donor truncates. It only appends: the records with which it was
//! elected always stay.

use super::follow::{Fetched, FetchedError, Stored, Truncation};
use super::lead::{Written, position_of};
use crate::effects::{Effects, Loss};
use crate::read::{Read, ReadError, ReadRequest, read_code};
use crate::role::{Follows, Role, Tail, TailRecovery};
use crate::{Event, Inner, Replica};
use base::{BrokerId, Instant, LeaderEpoch, Now, Span, planted};
use cluster::PartitionState;
use cluster::config::Durability;
use cluster::partition::{Epochs as _, Follower, Step};
use std::sync::Arc;
use wire::ErrorCode;
use wire::record::{BatchError, CheckedBatches};

/// How long a donor may send nothing. Its broker may still be opening its logs.
const PATIENCE: Span = Span::from_secs(10);
/// The same while there is no connection to its broker.
const PATIENCE_UNREACHABLE: Span = Span::from_secs(2);
const REMEDY: &str = "They may never have been acknowledged: produce only those again that the topic lacks, and check \
    `ottla txn list --hanging`. Unless the machine has lost power, check its disk. With flush.messages=1, records are \
    flushed before they are acknowledged";

impl Replica {
    /// The replica that this one recovers its tail from, and the epoch in which it is about to lead.
    #[must_use]
    pub fn donor(&self) -> Option<(BrokerId, LeaderEpoch)> {
        self.inner().recovering().map(|follows| (follows.leader, follows.follower.epoch()))
    }

    /// Whether the donor has sent nothing for too long. Has to be called periodically.
    #[must_use]
    pub fn is_donor_overdue(&self, now: Instant, is_reachable: bool) -> bool {
        let Inner { role, log, .. } = &mut *self.inner();
        let Role::Follows(Follows { recovery: Some(recovery), .. }) = role else { return false };
        if recovery.progress.0 != log.end() {
            recovery.progress = (log.end(), now);
        }
        now.since(recovery.progress.1) >= if is_reachable { PATIENCE } else { PATIENCE_UNREACHABLE }
    }

    /// Turns from this donor to the next. After the last one, it returns how many offsets were recovered, and the replica leads
    /// as soon as its state is applied again.
    #[must_use]
    pub fn leave_donor(&self, donor: (BrokerId, LeaderEpoch), now: Instant) -> Option<i64> {
        let Inner { role, log, tail, .. } = &mut *self.inner();
        let Role::Follows(Follows { leader, follower, recovery: Some(recovery), .. }) = role else {
            return None;
        };
        if (*leader, follower.epoch()) != donor {
            return None;
        }
        if let Some(next) = recovery.later_donors.pop() {
            (*leader, recovery.progress) = (next, (log.end(), now));
            return None;
        }
        let (recovered, high_watermark) = (log.end().0 - recovery.floor.0, follower.high_watermark());
        // In the epoch before, so that it takes this state again.
        (*role, *tail) =
            (Role::StandsBy { epoch: LeaderEpoch(donor.1.0 - 1), high_watermark }, Tail::Recovered);
        Some(recovered)
    }

    pub(crate) fn report_lost_tail(&self, fx: &mut Effects) {
        fx.events.extend(self.inner().lost_tail.take().map(Event::RecordsLost));
    }

    /// Has a recovery driven that begins without a change of the partition's state.
    pub(crate) fn announce_recovery(self: &Arc<Self>, fx: &mut Effects) {
        fx.events.extend(self.donor().map(|_| Event::Progress(vec![self.clone()])));
        self.report_lost_tail(fx);
    }
}

impl Inner {
    pub(crate) fn recovering(&self) -> Option<&Follows> {
        let Role::Follows(follows) = &self.role else { return None };
        follows.recovery.is_some().then_some(follows)
    }

    /// The role of an elected replica, if it has to ask donors first.
    pub(crate) fn recovery_role(&self, own: BrokerId, state: &PartitionState, now: Instant) -> Option<Role> {
        // A restarted replica is elected alone, and never in a partition's first epoch.
        if self.tail != Tail::Unconfirmed || state.isr != [own] || state.leader_epoch.0 == 0 || planted!(A27)
        {
            return None;
        }
        let donors = match self.config.durability {
            Durability::Replicated if !self.log.dir().was_clean() => &state.replicas,
            // A flush can complete without its flush point, so the cut may have taken committed records.
            Durability::Flushed if self.log.cut_tail().is_some_and(|cut| !cut.is_torn) => &state.elr,
            Durability::Replicated | Durability::Flushed => return None,
        };
        let mut later_donors: Vec<_> = donors.iter().rev().copied().filter(|id| *id != own).collect();
        let end = self.log.end();
        Some(Role::Follows(Follows {
            leader: later_donors.pop()?,
            follower: Follower::new(state.leader_epoch, end, self.log.flushed(), self.high_watermark()),
            reported: None,
            start_min: self.log.start(),
            was_electable: true,
            recovery: Some(Box::new(TailRecovery { later_donors, floor: end, progress: (end, now) })),
        }))
    }

    /// The replica begins to lead with the log that it has.
    pub(crate) fn lead_with_tail(&mut self, epoch: LeaderEpoch) {
        self.tail = match self.tail {
            Tail::Unconfirmed => Tail::Confirmed,
            Tail::Recovered => Tail::Leading(epoch, self.log.end()),
            Tail::Leading(..) | Tail::Confirmed => return,
        };
        if let Some(cut) = self.log.cut_tail().filter(|cut| self.bytes < cut.bytes) {
            self.note_cut(cut);
        }
    }

    /// A follower has stored a response. Once it has caught up, it knows whether its leader had anything of what it has cut off.
    pub(crate) fn confirm_tail(&mut self, fetched: &Fetched<'_>) {
        // The high watermark of a leader that has crashed too begins lower.
        let has_caught_up = || {
            (self.log.end() == fetched.high_watermark && fetched.high_watermark > fetched.log_start)
                || Written::of(&self.log).latest() == Some(fetched.requested.leader_epoch)
        };
        if self.tail != Tail::Unconfirmed || !has_caught_up() {
            return;
        }
        self.tail = Tail::Confirmed;
        let is_replaced = |end| self.log.epochs().epoch_of(end) == Some(fetched.requested.leader_epoch);
        if let Some(cut) = self.log.cut_tail().filter(|cut| cut.end >= self.log.end() || is_replaced(cut.end))
        {
            self.note_cut(cut);
        }
    }

    /// Reports a possible loss if a diverging follower has records beyond this leader's recovered log end offset.
    pub(crate) fn note_divergence(&mut self, follower: BrokerId, request: &ReadRequest) {
        if let Tail::Leading(epoch, end) = self.tail
            && request.last_epoch.is_some_and(|last| last < epoch)
            && request.from > end
        {
            let last = request.from.0 - 1;
            self.note_loss(format!(
                "its leader has continued at offset {end} after a crash, and broker {follower} had records up to offset {last}"
            ));
        }
    }

    fn note_cut(&mut self, seglog::Truncation { end, cause, bytes, is_torn }: seglog::Truncation) {
        if !is_torn {
            self.note_loss(format!(
                "{bytes} unflushed bytes from offset {end} on were truncated after a crash ({cause}), and no other replica has supplied all of them"
            ));
        }
    }

    fn note_loss(&mut self, cause: String) {
        if self.config.durability == Durability::Replicated {
            self.lost_tail = Some(Box::new(Loss { name: self.log.name().clone(), cause, remedy: REMEDY }));
        }
    }

    /// Stores a donor's response. A truncation may only take back what an earlier donor has sent.
    pub(crate) fn store_donated(
        &mut self,
        step: Step,
        fetched: &Fetched<'_>,
        batches: Result<Option<CheckedBatches<'_>>, BatchError>,
        now: Now,
    ) -> Result<Stored, FetchedError> {
        let floor = self.recovering().and_then(|follows| follows.recovery.as_ref()).map(|it| it.floor);
        match (step, batches) {
            (Step::Drop, _) => Ok(Stored::Nothing),
            _ if fetched.requested.offset != self.log.end() => Ok(Stored::Nothing),
            (Step::Truncate(end), _) if Some(end) >= floor => Ok(Stored::Truncate(Truncation::To(end))),
            (Step::Append, Ok(batches)) if fetched.repairs == self.log.repairs() => {
                self.copy(batches.as_ref(), &fetched.response(), now).map(Stored::Copied)
            }
            (Step::Truncate(_) | Step::Append, _) => Ok(Stored::DonorUnfit),
        }
    }

    /// Whether a fetch is from the leader that this replica follows.
    pub(crate) fn is_donor_for(&self, broker: BrokerId, epoch: LeaderEpoch) -> bool {
        matches!(&self.role, Role::Follows(Follows { leader, follower, recovery: None, .. })
            if (*leader, follower.epoch()) == (broker, epoch))
    }

    /// Reads for that leader. OFFSET_OUT_OF_RANGE means that this log has nothing to add.
    pub(crate) fn read_as_donor(&mut self, request: &ReadRequest) -> Result<Read, ReadError> {
        let (written, end) = (Written::of(&self.log), self.log.end());
        // Nothing is written in the current epoch yet, so a batch that has it is corrupt.
        let is_ahead = (written.latest(), end) > (request.last_epoch, request.from)
            && written.latest() < Some(request.epoch);
        let diverges = position_of(request).divergence(&written).map(|found| (found.epoch, found.end));
        // An empty log has no epoch to compare.
        let is_comparable = request.last_epoch.is_some()
            || request.from == self.log.start()
            || (self.is_within_tier(request.from) && self.hold().is_none());
        let continues = (self.log.start()..end).contains(&request.from);
        if !is_ahead || !is_comparable || !(continues || diverges.is_some()) {
            return Err(ReadError { code: ErrorCode::OffsetOutOfRange });
        }
        let mut read = self.empty_replica_read(diverges);
        if diverges.is_none() {
            read.has_new_offsets = true;
            read.look_up = self.look_up(request);
            if read.look_up.is_none() {
                let max = request.bytes_max.min(u64::from(u32::MAX));
                read.slice = self.log.read(request.from, max, end, request.whole_batch).map_err(read_code)?;
            }
        }
        Ok(read)
    }
}
