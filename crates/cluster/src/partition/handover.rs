//! The two steps of a planned change of the leader (rule A29).
//!
//! With `acks=1`, a leader acknowledges records that its followers do not have yet. So the controller first only names a
//! successor. The leader then refuses such writes, waits until its in-sync followers have what it has acknowledged, and
//! confirms. Only then does the successor lead.

use super::PartitionState;
use base::BrokerId;

impl PartitionState {
    /// Whether `next` replaces the leader although it has not failed: it stays in sync, or a reassignment removes it.
    pub(crate) fn is_handed_over_by(&self, next: &Self) -> bool {
        let is_confirmed = self.successor.is_some() && next.successor.is_none();
        let is_healthy = |leader: BrokerId| next.isr.contains(&leader) || !next.is_on(leader);
        self.leader.is_some_and(is_healthy)
            && next.leader.is_some()
            && next.leader != self.leader
            && !is_confirmed
    }

    /// The state `next`, except that its leader is only the successor. The current leader stays an in-sync replica.
    pub(crate) fn awaiting(&self, next: &Self) -> Self {
        let mut state = Self {
            leader: self.leader,
            leader_epoch: self.leader_epoch,
            successor: next.leader,
            ..next.clone()
        };
        if let Some(leader) = self.leader.filter(|leader| !next.is_on(*leader)) {
            state.replicas.push(leader);
            state.removing.push(leader);
            state.isr.push(leader);
        }
        state
    }

    /// The state with the successor as the leader, if it is still in sync. The change is not counted yet.
    pub(super) fn with_successor_leading(mut self) -> Self {
        self.leader = self.successor.take().filter(|id| self.isr.contains(id)).or(self.leader);
        self
    }

    /// The state after a handover that the leader has not confirmed in time.
    pub(crate) fn after_forced_handover(&self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        self.clone().with_successor_leading().moved_if_done(min_isr, is_alive).counted(self)
    }

    /// The state without its handover, whose leader has failed. A reassignment may have waited only for that handover.
    pub(crate) fn without_handover(&self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        Self { successor: None, ..self.clone() }.moved_if_done(min_isr, is_alive).counted(self)
    }
}
