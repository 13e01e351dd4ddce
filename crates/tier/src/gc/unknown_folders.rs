//! Finds the folders in a cluster's store that its metadata do not know. They are reported, and never deleted.

use crate::format::names::{TierPartition, parse_partition_path, parse_tier_folder, tier_folder};
use crate::store::request::Task;
use base::{Instant, Span};
use cluster::tier::{Phase, TierId, Tiers};
use std::collections::BTreeSet;

/// A return to a snapshot can leave unknown folders at any time.
const LIST_INTERVAL_PER_PARTITION: Span = Span::from_secs(2);
const LIST_INTERVAL_MAX: Span = Span::from_secs(3_600);
pub(crate) const LIST_SOON: Span = Span::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct UnknownFolders {
    pub(crate) list_at: Instant,
    /// When the folders of the tiers were last listed.
    pub(crate) listed_at: Instant,
    pub(crate) tiers: Vec<String>,
    /// The active tiers whose folders are yet to be listed.
    unlisted: Vec<TierId>,
    /// When all active tiers are listed again.
    next_round: Instant,
    /// The partitions that have a folder in an active tier, and no point.
    pub(crate) partitions: BTreeSet<TierPartition>,
}

/// It grows with the cost of the listings.
fn list_interval(tiers: &Tiers) -> Span {
    let partitions = tiers.iter().flat_map(|tier| tiers.partitions(tier.id)).count();
    (LIST_INTERVAL_PER_PARTITION * partitions as u64).clamp(LIST_SOON, LIST_INTERVAL_MAX)
}

fn is_active(tiers: &Tiers, id: TierId) -> bool {
    tiers.get(id).is_some_and(|tier| tier.phase == Phase::Active)
}

impl UnknownFolders {
    /// A listing can show a new tier before this broker's metadata do.
    pub(crate) fn forget_known(&mut self, tiers: &Tiers) {
        self.tiers.retain(|name| parse_tier_folder(name).is_none_or(|id| !is_active(tiers, id)));
    }

    /// The folders of the tiers are listed again no later than this.
    pub(crate) fn list_by(&mut self, at: Instant) {
        self.list_at = self.list_at.min(at);
    }

    /// The listing that is due.
    pub(crate) fn request(&self, tiers: &Tiers, now: Instant) -> Option<(TierPartition, Task)> {
        if let Some(id) = self.unlisted.last() {
            let known = tiers.partitions(*id).map(|index| index.to_string());
            return Some((
                TierPartition { tier: *id, ..TierPartition::NONE },
                Task::ListPartitions(known.collect()),
            ));
        }
        let known = tiers.iter().filter(|tier| tier.phase == Phase::Active).map(|tier| tier_folder(tier.id));
        (now >= self.list_at).then(|| (TierPartition::NONE, Task::ListTiers(known.collect())))
    }

    /// The tier whose partitions the last request has listed. `None` if it has listed the tiers.
    pub(crate) fn take_listed_tier(&mut self) -> Option<TierId> {
        self.unlisted.pop()
    }

    /// Replaces the unknown folders of tiers, and plans the next listings.
    pub(crate) fn note_tiers(&mut self, unknown: Vec<String>, tiers: &Tiers, now: Instant) {
        let usual = list_interval(tiers);
        self.list_at = now + if unknown.is_empty() { usual } else { LIST_SOON };
        (self.tiers, self.listed_at) = (unknown, now);
        self.unlisted = self.partitions.iter().map(|place| place.tier).collect();
        self.unlisted.dedup();
        if now >= self.next_round {
            self.unlisted = tiers.iter().map(|tier| tier.id).filter(|id| is_active(tiers, *id)).collect();
            self.next_round = now + usual;
            self.partitions.retain(|place| is_active(tiers, place.tier));
        }
    }

    /// A snapshot lacks the partitions that were added after it, and no leader checks their folders.
    pub(crate) fn note_partitions(
        &mut self,
        tier: TierId,
        paths: impl Iterator<Item = String>,
        tiers: &Tiers,
        now: Instant,
    ) {
        let found = paths.filter_map(|path| parse_partition_path(&path));
        let unknown = found.filter(|index| tiers.point(tier, *index).is_none());
        self.partitions.retain(|place| place.tier != tier);
        self.partitions.extend(unknown.map(|partition| TierPartition { tier, partition }));
        if !self.partitions.is_empty() {
            self.list_by(now + LIST_SOON);
        }
    }
}
