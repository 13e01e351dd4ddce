//! The replicas and the leader of a partition, as the controller has decided.
//!
//! A leader can be elected without data loss from two sets: the in-sync replicas and the eligible ones (KIP-966).
//! Replicas become eligible when they leave the in-sync replicas and fewer than `min.insync.replicas` remain. From then
//! on no record is committed, so they still have all committed records.

use alloc::vec::Vec;
use base::{BrokerId, LeaderEpoch};

/// The state of a partition in the metadata.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionState {
    /// All replicas, the preferred leader first. Those that a reassignment removes are last.
    pub replicas: Vec<BrokerId>,
    /// The replicas that a reassignment adds (KIP-455). It ends when all of them are in sync.
    pub adding: Vec<BrokerId>,
    /// The replicas that it removes then.
    pub removing: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas outside of `isr` that have all committed records. Empty unless `isr` is smaller than the minimum.
    pub elr: Vec<BrokerId>,
    /// The leader; `None` while no replica can lead.
    pub leader: Option<BrokerId>,
    /// The replica that becomes the leader once the current one has confirmed the handover.
    pub successor: Option<BrokerId>,
    /// Counts leaders.
    pub leader_epoch: LeaderEpoch,
    /// Counts changes of this state.
    pub partition_epoch: i32,
    /// Why the first replica is the preferred leader.
    pub preference: Preference,
    /// The leader epoch that began with the last unclean election; 0 if none is recorded.
    pub unclean_epoch: LeaderEpoch,
}

/// The origin of a partition's preferred leader, which tells the balancers whether they may change it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Preference {
    /// The placement, or the balancer by counts.
    #[default]
    Count = 0,
    /// An explicit assignment.
    Manual = 1,
    /// The balancer by traffic.
    Traffic = 2,
}

/// A leader's request to change the in-sync replicas.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IsrChange {
    /// The leader.
    pub from: BrokerId,
    /// Its leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on.
    pub partition_epoch: i32,
    /// The new in-sync replicas, each with the broker epoch that the leader knows (KIP-903).
    pub isr: Vec<(BrokerId, i64)>,
    /// The in-sync replicas have all acknowledged records, so the successor can lead.
    pub confirms_handover: bool,
}

/// Why an [`IsrChange`] is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsrChangeError {
    /// There was an election since: FENCED_LEADER_EPOCH.
    Fenced,
    /// The leader has newer metadata than this controller: NOT_CONTROLLER.
    Ahead,
    /// The leader has an earlier state: INVALID_UPDATE_VERSION.
    Outdated,
    /// A replica that may not be in sync: fenced, about to stop, or started anew since: INELIGIBLE_REPLICA.
    Ineligible(BrokerId),
    /// Not a set of replicas with the leader in it: INVALID_REQUEST.
    Invalid,
}

impl PartitionState {
    /// A new partition on `replicas`, led by the first, all in sync.
    #[must_use]
    pub fn new(replicas: Vec<BrokerId>) -> Self {
        let leader = replicas.first().copied();
        Self {
            isr: replicas.clone(),
            replicas,
            adding: Vec::new(),
            removing: Vec::new(),
            elr: Vec::new(),
            leader,
            successor: None,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
            preference: Preference::Count,
            unclean_epoch: LeaderEpoch(0),
        }
    }

    /// True when `broker` holds a replica.
    #[must_use]
    pub fn is_on(&self, broker: BrokerId) -> bool {
        self.replicas.contains(&broker)
    }

    /// The state after a leader's change of the in-sync replicas. `is_eligible` knows which brokers are unfenced, not
    /// about to stop, and registered with the given epoch (A9, A10).
    ///
    /// # Errors
    /// Any [`IsrChangeError`].
    pub fn change_isr(
        &self,
        change: &IsrChange,
        min_isr: usize,
        is_eligible: impl Fn(BrokerId, i64) -> bool,
    ) -> Result<Self, IsrChangeError> {
        if change.leader_epoch < self.leader_epoch {
            return Err(IsrChangeError::Fenced);
        }
        if change.leader_epoch > self.leader_epoch || change.partition_epoch > self.partition_epoch {
            return Err(IsrChangeError::Ahead);
        }
        if self.leader != Some(change.from) {
            return Err(IsrChangeError::Invalid);
        }
        if change.partition_epoch < self.partition_epoch {
            return Err(IsrChangeError::Outdated);
        }
        let named = |id: BrokerId| change.isr.iter().filter(|(other, _)| *other == id).count() == 1;
        if !named(change.from) || !change.isr.iter().all(|(id, _)| self.is_on(*id) && named(*id)) {
            return Err(IsrChangeError::Invalid);
        }
        if let Some((id, _)) = change.isr.iter().find(|(id, epoch)| !is_eligible(*id, *epoch)) {
            return Err(IsrChangeError::Ineligible(*id));
        }
        let isr: Vec<_> = change.isr.iter().map(|(id, _)| *id).collect();
        let is_alive = |id: BrokerId| is_eligible(id, -1);
        let next = self.with_isr(&isr, min_isr);
        let next = if change.confirms_handover { next.with_successor_leading() } else { next };
        Ok(next.moved_if_done(min_isr, is_alive).counted(self))
    }

    /// The state without `broker` as leader and in-sync replica, because it is fenced or stops. Its log is complete, so
    /// it stays eligible while the others are too few.
    #[must_use]
    pub fn remove_from_isr(
        &self,
        broker: BrokerId,
        min_isr: usize,
        is_alive: impl Fn(BrokerId) -> bool,
    ) -> Self {
        let rest: Vec<_> = self.isr.iter().copied().filter(|id| *id != broker).collect();
        let mut next = self.with_isr(&rest, min_isr);
        if next.leader == Some(broker) {
            next.leader = None;
        }
        next.elect(min_isr, is_alive).counted(self)
    }

    /// The state after `broker` has restarted with a log that may lack committed records: it is neither in sync nor
    /// eligible.
    #[must_use]
    pub fn remove_copy(&self, broker: BrokerId, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        let mut next = self.remove_from_isr(broker, min_isr, is_alive);
        next.elr.retain(|id| *id != broker);
        (next.partition_epoch, next.leader_epoch) = (self.partition_epoch, self.leader_epoch);
        next.counted(self)
    }

    /// The state after a broker was unfenced: a partition without a leader may get one.
    #[must_use]
    pub fn elect_if_leaderless(&self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        self.clone().elect(min_isr, is_alive).counted(self)
    }

    /// The state without eligible replicas, if it has some although a leader with `min_isr` commits records.
    #[must_use]
    pub fn without_stale_eligible(&self, min_isr: usize) -> Option<Self> {
        let next = self.with_isr(&self.isr, min_isr);
        (next.elr.len() < self.elr.len()).then(|| next.counted(self))
    }

    /// Sets the in-sync replicas. Earlier in-sync and eligible replicas stay eligible while the new ones are too few.
    pub(super) fn with_isr(&self, isr: &[BrokerId], min_isr: usize) -> Self {
        let ordered = |set: &dyn Fn(&BrokerId) -> bool| self.replicas.iter().copied().filter(set).collect();
        let enough = isr.len() >= self.effective(min_isr);
        let was = |id: &BrokerId| (self.isr.contains(id) || self.elr.contains(id)) && self.is_on(*id);
        let elr = if enough { Vec::new() } else { ordered(&|id| was(id) && !isr.contains(id)) };
        Self { isr: ordered(&|id| isr.contains(id)), elr, ..self.clone() }
    }

    /// Elects a leader if there is none: first from the in-sync replicas, then from the eligible ones. The leader is in
    /// sync.
    pub(super) fn elect(mut self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        if self.leader.is_some() {
            return self;
        }
        let first =
            |set: &[BrokerId]| self.replicas.iter().copied().find(|id| set.contains(id) && is_alive(*id));
        if let Some(leader) = first(&self.isr).or_else(|| first(&self.elr)) {
            if !self.isr.contains(&leader) {
                let mut isr = self.isr.clone();
                isr.push(leader);
                self = self.with_isr(&isr, min_isr);
            }
            self.leader = Some(leader);
        }
        self
    }

    /// `min.insync.replicas`, or the number of replicas if that is lower.
    fn effective(&self, min_isr: usize) -> usize {
        min_isr.clamp(1, self.replicas.len().max(1))
    }

    /// Counts what differs from `before`: the leader, and the state.
    pub(crate) fn counted(mut self, before: &Self) -> Self {
        if self.leader != before.leader {
            self.leader_epoch = LeaderEpoch(before.leader_epoch.0 + 1);
        }
        if self != *before {
            self.partition_epoch = before.partition_epoch + 1;
        }
        self
    }
}
