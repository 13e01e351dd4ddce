//! A replica of a tiered partition has two starts. Its local start is that of its files, and its log start is in the metadata.

mod inspection;
mod local;
mod markers;
mod reads;
mod survey;
mod upload;

pub use reads::AWAITS_STORE;
pub use survey::Pressure;
pub use upload::{UploadError, rebuild_object};

use crate::effects::Effects;
use crate::jobs::Job;
use crate::role::Role;
use crate::{Inner, LogStart, Notice, Replica, Waiter};
use base::{EndOffset, Instant, LeaderEpoch, planted};
use cluster::tier::{TierId, TierPoint};
use std::sync::{Arc, Mutex};
use tier::{Cache, Manifest, TierPartition};

/// The downloads of a node. Its lock is taken after that of a replica.
pub type Downloads = Mutex<Cache<Waiter>>;

/// What the metadata say about the tiers of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TierState {
    /// The tier that its topic uses.
    pub place: Option<TierPartition>,
    /// What is committed of it.
    pub point: Option<TierPoint>,
    /// The records before this offset were deleted with former tiers.
    pub floor: EndOffset,
    /// The present and former tiers of the topic.
    pub known: Vec<TierId>,
}

/// Why the replica that the metadata name as the leader does not serve yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// A recovery may have lost commits of the tier, or a failback has cut it.
    Unverified,
    /// Its log ends or diverges below the tier end.
    Behind,
    /// It has deleted records in reliance on a tier that the metadata do not know.
    UnknownTier,
}

#[derive(Debug)]
pub(crate) struct Tiered {
    state: TierState,
    downloads: Arc<Downloads>,
    /// A committed manifest, which the leader keeps in memory.
    manifest: Option<Arc<Manifest>>,
    /// What the last survey has measured.
    lag_bytes: Option<u64>,
    duty: Duty,
}

/// What holds for one leader epoch.
#[derive(Debug, Default)]
struct Duty {
    /// DeleteRecords waits for this log start offset.
    wanted_start: EndOffset,
    /// The log start offset of the leader, whose metadata may be newer.
    leader_start: EndOffset,
    /// The leader has sent this follower to the tier.
    is_sent_to_tier: bool,
    /// The end of the log when the leader had written the markers that it lacked.
    settled_at: Option<EndOffset>,
    /// Records before this offset may be uploaded.
    stable_end: EndOffset,
    /// A last stable offset, which counts once the high watermark beside it is flushed.
    unflushed: Option<(EndOffset, EndOffset)>,
}

impl Replica {
    /// Applies the metadata of the partition's tiers. That has to precede a role from the same metadata.
    pub fn set_tiers(
        self: &Arc<Self>,
        state: TierState,
        downloads: &Arc<Downloads>,
        now: Instant,
        fx: &mut Effects,
    ) {
        let mut inner = self.inner();
        if inner.role.is_gone()
            || inner.tier.as_ref().map_or(state.known.is_empty(), |tier| tier.state == state)
        {
            return;
        }
        let before = inner.log_start();
        match inner.tier.as_mut().filter(|tier| tier.state.place == state.place) {
            Some(tier) => tier.state = state,
            None => {
                inner.tier = Some(Box::new(Tiered {
                    state,
                    downloads: downloads.clone(),
                    manifest: None,
                    lag_bytes: None,
                    duty: Duty::default(),
                }))
            }
        }
        let mut notices = inner.release_hold(now);
        if inner.log_start() > before {
            notices.extend(inner.waiters.all_readers());
            notices.extend(inner.deletion_notices());
            let segments = inner.delete_below_log_start();
            fx.jobs.extend(segments.map(|segments| Job::Delete { replica: self.clone(), segments }));
        }
        drop(inner);
        self.announce_recovery(fx);
        fx.notify(notices);
    }

    /// Keeps the committed manifest in memory, so that epochs and recent timestamps need no store.
    pub fn hold_manifest(&self, place: TierPartition, manifest: Option<Arc<Manifest>>) {
        if let Some(tier) = self.inner().tier.as_mut().filter(|tier| tier.state.place == Some(place)) {
            tier.manifest = manifest;
        }
    }

    /// The leader of this epoch wants the follower to continue at the tier end.
    pub fn send_to_tier(&self, epoch: LeaderEpoch) {
        let mut inner = self.inner();
        let follows = matches!(&inner.role, Role::Follows(follows) if follows.follower.epoch() == epoch);
        if let Some(tier) = inner.tier.as_mut().filter(|_| follows) {
            tier.duty.is_sent_to_tier = true;
        }
    }

    /// The tier that has records which the replica has deleted.
    #[must_use]
    pub fn relied_tier(&self) -> Option<TierId> {
        self.inner().log.tier().map(TierId)
    }

    /// Whether the store has a copy of all batches that are known to be damaged, and there are any. Advancing the local start then
    /// repairs the replica.
    #[must_use]
    pub fn is_repaired_by_tier(&self) -> bool {
        let inner = self.inner();
        let last = inner.log.flawed_to(EndOffset(i64::MAX));
        last.zip(inner.point()).is_some_and(|(last, point)| last <= point.end)
    }

    /// Whether the topic uses a tier.
    #[must_use]
    pub fn is_tiered(&self) -> bool {
        self.inner().is_tiered()
    }
}

impl Inner {
    pub(crate) fn is_tiered(&self) -> bool {
        self.place().is_some()
    }

    fn place(&self) -> Option<TierPartition> {
        self.tier.as_ref()?.state.place
    }

    pub(crate) fn point(&self) -> Option<&TierPoint> {
        self.tier.as_ref()?.state.point.as_ref()
    }

    pub(crate) fn log_start(&self) -> LogStart {
        let local = self.log.start();
        let Some(tier) = self.tier.as_ref().filter(|_| !planted!(T2)) else { return LogStart(local.0) };
        let own = tier.state.point.map_or(local.max(tier.state.floor), |point| point.start);
        LogStart(own.max(tier.duty.leader_start).0)
    }

    /// No log that ends before this offset may be continued.
    fn tier_end(&self) -> EndOffset {
        self.tier
            .as_ref()
            .map_or(EndOffset::ZERO, |tier| tier.state.point.map_or(tier.state.floor, |point| point.end))
    }

    /// The records before this offset are read from the store.
    pub(crate) fn remote_end(&self) -> EndOffset {
        self.point()
            .map_or(EndOffset::ZERO, |point| self.log.start().max(point.cleaned_to).max(self.repaired_end()))
    }

    /// Before this offset, the store has records that a repair may have removed from the log.
    pub(crate) fn repaired_end(&self) -> EndOffset {
        self.point().map_or(EndOffset::ZERO, |point| self.log.repairs().end.min(point.end))
    }

    /// Whether compaction must leave the local segments alone: it would drop a tombstone whose old value is in the store.
    pub(crate) fn is_compacted_remotely(&self) -> bool {
        (self.is_tiered() || self.has_unknown_tier()) && !planted!(T16)
    }

    fn has_unknown_tier(&self) -> bool {
        self.log
            .tier()
            .is_some_and(|id| self.tier.as_ref().is_none_or(|tier| !tier.state.known.contains(&TierId(id))))
    }

    fn relies(&self) -> bool {
        self.place().is_some_and(|place| self.log.tier() == Some(place.tier.0))
    }

    /// No checksum covers an epoch, so the batch and the file of epochs both have to contradict the tier.
    fn is_behind_tier(&mut self) -> bool {
        let Some(point) =
            self.point().copied().filter(|point| point.has_records() && self.log.end() >= point.end)
        else {
            return self.log.end() < self.tier_end();
        };
        let (last, expected) = (EndOffset(point.end.0 - 1), point.last_epoch);
        last >= self.log.start()
            && expected != LeaderEpoch::UNKNOWN
            && self.log.epochs().epoch_of(last).is_some_and(|own| own != expected)
            && self
                .log
                .header_at(last)
                .ok()
                .flatten()
                .is_some_and(|own| own.partition_leader_epoch != expected.0)
    }

    pub(crate) fn hold(&mut self) -> Option<Hold> {
        if self.has_unknown_tier() {
            Some(Hold::UnknownTier)
        } else if self.point().is_some_and(|point| point.is_unverified) {
            Some(Hold::Unverified)
        } else {
            (self.is_behind_tier() && !planted!(T15)).then_some(Hold::Behind)
        }
    }

    /// Tries again to become the leader.
    fn release_hold(&mut self, now: Instant) -> Vec<(Waiter, Notice)> {
        self.held.take().map(|held| self.apply_state(held.0, &held.1, now)).unwrap_or_default()
    }

    pub(crate) fn begin_duty(&mut self) {
        if let Some(tier) = &mut self.tier {
            tier.duty = Duty::default();
        }
    }

    pub(crate) fn note_leader_start(&mut self, start: EndOffset) {
        if let Some(tier) = &mut self.tier {
            tier.duty.leader_start = start;
        }
    }

    /// Leaves a deletion to a commit of the tier, and returns the log start offset after it.
    pub(crate) fn want_start(&mut self, start: EndOffset) -> Option<EndOffset> {
        let start = start.max(self.log_start().offset());
        let duty = &mut self.tier.as_mut().filter(|tier| tier.state.place.is_some())?.duty;
        duty.wanted_start = duty.wanted_start.max(start);
        Some(start)
    }

    /// Whether a follower has to continue at the tier end: it lacks records that only the store has, or it is new.
    pub(crate) fn is_moved_to_tier(&mut self, from: EndOffset, is_empty: bool) -> bool {
        let Some(point) = self.point().copied().filter(|point| point.has_records() && from < point.end)
        else {
            return false;
        };
        (is_empty && from <= point.start)
            || from < self.repaired_end()
            || (from < self.log.start() && from < self.first_batch())
    }

    /// The leader epoch of the last uploaded record, and the tier end.
    pub(crate) fn last_uploaded(&self) -> Option<(LeaderEpoch, EndOffset)> {
        self.point().filter(|point| point.has_records()).map(|point| (point.last_epoch, point.end))
    }

    /// Whether an empty follower at this offset has the tier's history.
    pub(crate) fn is_within_tier(&self, offset: EndOffset) -> bool {
        self.point().is_some_and(|point| offset <= point.end)
    }

    /// Deletes the local records before the log start, and completes a deletion that has failed.
    pub(crate) fn delete_below_log_start(&mut self) -> Option<seglog::DeleteJob> {
        let high_watermark = self.high_watermark();
        let start = self.log_start().offset().min(high_watermark);
        // Metadata from before this start may be from before a recovery or a failback.
        self.tier
            .as_ref()
            .filter(|_| !self.role.is_gone() && self.role.epoch() != Some(LeaderEpoch::UNKNOWN))?;
        self.log.delete_records(start, high_watermark).ok().flatten()
    }
}
