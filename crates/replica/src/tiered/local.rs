//! Changes of the local log that rely on the store. The caller has found the manifest there.

use super::Hold;
use crate::effects::Effects;
use crate::role::Role;
use crate::{Inner, Replica, Truncation};
use base::{EndOffset, Now, Span, hit, planted};
use cluster::partition::Follower;
use seglog::OpenLogError;
use seglog::disk::DiskError;
use std::sync::Arc;
use tier::{Manifest, Tail, TierPartition};

impl Replica {
    /// Deletes the local records before an offset, and returns whether that has removed the last known damage. Waits for the disk.
    ///
    /// # Errors
    /// As the disk.
    pub fn drop_local(
        &self,
        place: TierPartition,
        (to, manifest): (EndOffset, &Manifest),
        now: Now,
    ) -> Result<bool, DiskError> {
        let mut inner = self.inner();
        let high_watermark = inner.high_watermark();
        let to = to.min(high_watermark).min(inner.tier_end());
        // A follower with another history needs its epochs to find that out.
        let last = EndOffset(to.0 - 1);
        let epochs = inner.log.epochs().epoch_of(last).zip(manifest.tail.epoch_cache().epoch_of(last));
        let diverges = inner.role.leader().is_none() && epochs.is_some_and(|(own, uploaded)| own != uploaded);
        if inner.place() != Some(place) || to <= inner.log.start() || diverges {
            return Ok(false);
        }
        let is_damaged = |inner: &Inner| inner.log.flawed_to(EndOffset(i64::MAX)).is_some();
        let was_damaged = is_damaged(&inner);
        inner.log.rely_on(place.tier.0)?;
        if to == inner.log.end() {
            let _stays_until_the_next_roll = inner.log.roll(now);
        }
        let segments = inner.log.delete_records(to, high_watermark).ok().flatten();
        let is_repaired = was_damaged && !is_damaged(&inner);
        drop(inner);
        hit!(tier_local_dropped);
        segments
            .map_or(Ok(()), |segments| self.delete_segments_after(segments, Span::ZERO))
            .map(|()| is_repaired)
    }

    /// Whether the log has to start over, and has records that are not deleted.
    #[must_use]
    pub fn restart_discards_records(&self) -> bool {
        let mut inner = self.inner();
        inner.log.end() > inner.log.start().max(inner.log_start().offset()) && inner.must_restart()
    }

    /// The tier end, if a truncation empties a log that has uploaded records. A leader asks for that when it has
    /// no local records whose epochs it could compare (A25).
    #[must_use]
    pub fn truncation_discards_uploads(&self, truncation: Truncation) -> Option<EndOffset> {
        let inner = self.inner();
        let (point, start) = (inner.point()?, inner.log.start());
        let empties = matches!(truncation, Truncation::To(end) if end <= start);
        (empties && start.max(point.start) < inner.log.end().min(point.end) && !planted!(T27))
            .then_some(point.end)
    }

    /// Starts the log over at the tier end, if it still has to. Waits for the disk with the lock held.
    ///
    /// # Errors
    /// When the disk fails. The log then has to be opened again.
    pub fn restart_at_tier(
        self: &Arc<Self>,
        place: Option<TierPartition>,
        tail: &Tail,
        now: Now,
        fx: &mut Effects,
    ) -> Result<(), OpenLogError> {
        let mut inner = self.inner();
        let is_current = if inner.held.is_some() {
            tail.end == inner.tier_end()
        } else {
            tail.end > inner.log.end() && tail.end <= inner.tier_end()
        };
        if inner.place() != place || !inner.must_restart() || !is_current {
            return Ok(());
        }
        hit!(tier_continued);
        let (at, epoch) =
            (tail.end, tail.epoch_cache().latest().max(inner.role.epoch()).filter(|epoch| epoch.0 >= 0));
        let relied = place
            .filter(|_| at > inner.log_start().offset())
            .map_or(Ok(()), |place| inner.log.rely_on(place.tier.0));
        let done = relied
            .map_err(OpenLogError::from)
            .and_then(|()| inner.log.continue_at(at, (&tail.producer_states(), epoch), now));
        done.inspect_err(|_| inner.role = Role::Gone)?;
        match &mut inner.role {
            Role::Follows(follows) => {
                (follows.follower, follows.reported) =
                    (Follower::new(follows.follower.epoch(), at, at, at), None)
            }
            Role::StandsBy { high_watermark, .. } => *high_watermark = at,
            Role::Leads(_) | Role::Gone => {}
        }
        (inner.committed_to, inner.committed_bytes, inner.durable_start) = (at, inner.bytes, at);
        inner.tier.iter_mut().for_each(|tier| tier.duty.is_sent_to_tier = false);
        inner.count_producers();
        let notices = inner.release_hold(now.mono);
        drop(inner);
        self.announce_recovery(fx);
        fx.notify(notices);
        Ok(())
    }
}

impl Inner {
    pub(super) fn must_restart(&mut self) -> bool {
        match self.role {
            Role::Follows(_) => {
                self.tier.as_ref().is_some_and(|tier| tier.duty.is_sent_to_tier)
                    && self.log.end() < self.tier_end()
            }
            Role::StandsBy { .. } => self.held.is_some() && self.hold() == Some(Hold::Behind),
            Role::Leads(_) | Role::Gone => false,
        }
    }
}
