//! What demotions mean for a partition. Leadership only ever moves within the ISR, so no election is unclean.

use crate::config::{Cause, Demotion, ResourceKind};
use crate::image::Image;
use crate::partition::PartitionState;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use base::{BrokerId, planted};

/// Slowness leaves at least this many replicas in sync, even if `min.insync.replicas` is lower (I5).
pub const ISR_MIN: usize = 2;

/// The demoted brokers of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Demotions(pub BTreeMap<BrokerId, Demotion>);

impl Demotions {
    /// Reads them from the metadata.
    #[must_use]
    pub fn of(image: &Image) -> Self {
        let demoted = image
            .configs_of(ResourceKind::Broker)
            .filter_map(|(resource, set)| Some((BrokerId(resource.name.parse().ok()?), Demotion::of(set)?)));
        Self(demoted.collect())
    }

    /// Whether a broker should not lead, for any reason.
    #[must_use]
    pub fn contains(&self, id: BrokerId) -> bool {
        self.0.contains_key(&id)
    }

    /// The controller's diagnosis of a broker.
    #[must_use]
    pub fn cause(&self, id: BrokerId) -> Option<Cause> {
        self.0.get(&id)?.cause
    }

    /// Whether a replica that has caught up may join an ISR of `members`. A slow one does if it is needed.
    #[must_use]
    pub fn admits(&self, id: BrokerId, members: usize, min_isr: usize) -> bool {
        let can_append = !matches!(self.cause(id), Some(Cause::FullDisk | Cause::StalledDisk));
        (can_append && !self.excludes(id, members, min_isr)) || members < min_isr
    }

    /// Whether an ISR that has `others` members without a replica can spare it, and should.
    fn excludes(&self, id: BrokerId, others: usize, min_isr: usize) -> bool {
        self.cause(id).is_some_and(Cause::delays_replication)
            && (others >= min_isr.max(ISR_MIN) || planted!(I5))
    }

    /// The state with the best in-sync replica as the leader, and without the slow followers that the ISR can
    /// spare. `None` if nothing changes.
    pub(crate) fn steer(
        &self,
        state: &PartitionState,
        min_isr: usize,
        is_alive: impl Fn(BrokerId) -> bool,
    ) -> Option<PartitionState> {
        let current = state.leader?;
        let mut ranked: Vec<BrokerId> = state.isr.iter().copied().filter(|id| is_alive(*id)).collect();
        ranked.sort_by_key(|id| (self.0.get(id), *id != current));
        let leader = *ranked.first()?;
        let is_full = |id| self.cause(id) == Some(Cause::FullDisk);
        let mut isr = state.isr.clone();
        for (better, id) in ranked.iter().enumerate().skip(1) {
            // A full follower makes no second copy of anything new, so only the minimum keeps it.
            let only_blocks = is_full(*id) && !is_full(leader) && better >= min_isr;
            if only_blocks || self.excludes(*id, better, min_isr) {
                isr.retain(|other| other != id);
            }
        }
        let next = PartitionState { leader: Some(leader), isr, ..state.clone() };
        (next != *state).then(|| next.counted(state))
    }
}
