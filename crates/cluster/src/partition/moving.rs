//! Reassignment of replicas, and elections on request (KIP-455, KIP-460).
//!
//! While a partition is reassigned it has the old and the new replicas. When all new ones are in sync the old ones are
//! removed, as soon as enough of the remaining ones have all committed records. Until then the reassignment can be cancelled.

use super::state::PartitionState;
use alloc::vec::Vec;
use base::BrokerId;

impl PartitionState {
    /// True while a reassignment is in progress.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas before the reassignment.
    #[must_use]
    pub fn settled_replicas(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect()
    }

    /// The replicas after the reassignment.
    #[must_use]
    pub fn target_replicas(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }

    /// The state with a reassignment to `target`, which replaces one in progress.
    #[must_use]
    pub fn move_to(&self, target: &[BrokerId], min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        let old = self.settled_replicas();
        let removing: Vec<_> = old.iter().copied().filter(|id| !target.contains(id)).collect();
        let adding = target.iter().copied().filter(|id| !old.contains(id)).collect();
        let replicas: Vec<_> = target.iter().chain(&removing).copied().collect();
        let next = Self { replicas, adding, removing, ..self.clone() };
        next.within_replicas(min_isr, &is_alive).moved_if_done(min_isr, is_alive).counted(self)
    }

    /// The state with the reassignment cancelled. `None` if no earlier replica has all committed records.
    #[must_use]
    pub fn cancel_move(&self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Option<Self> {
        let replicas = self.settled_replicas();
        let holds = |id: &BrokerId| self.isr.contains(id) || self.elr.contains(id);
        if !replicas.iter().any(holds) {
            return None;
        }
        let next = Self { replicas, adding: Vec::new(), removing: Vec::new(), ..self.clone() };
        Some(next.within_replicas(min_isr, &is_alive).counted(self))
    }

    /// Ends a reassignment whose new replicas are all in sync.
    pub(super) fn moved_if_done(self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        let in_sync = |id: &BrokerId| self.isr.contains(id);
        let stays = |id: &&BrokerId| !self.removing.contains(id);
        if !self.is_moving() || !self.adding.iter().all(in_sync) || !self.isr.iter().any(|id| stays(&id)) {
            return self;
        }
        let replicas = self.target_replicas();
        // Committed records must not be left with fewer copies than their acknowledgement has required.
        let holders = || self.isr.iter().chain(&self.elr);
        if holders().filter(stays).count() < min_isr.min(replicas.len()).min(holders().count()) {
            return self;
        }
        let next = Self { replicas, adding: Vec::new(), removing: Vec::new(), ..self };
        next.within_replicas(min_isr, is_alive)
    }

    /// Removes brokers that are not replicas any more from the other sets, and elects a leader if necessary.
    fn within_replicas(self, min_isr: usize, is_alive: impl Fn(BrokerId) -> bool) -> Self {
        let isr: Vec<_> = self.isr.iter().copied().filter(|id| self.is_on(*id)).collect();
        let mut next = self.with_isr(&isr, min_isr);
        if next.leader.is_some_and(|leader| !next.is_on(leader)) {
            next.leader = None;
        }
        next.elect(min_isr, is_alive)
    }

    /// The state with the preferred replica as the leader. `None` if it leads already or cannot.
    #[must_use]
    pub fn prefer(&self, is_alive: impl Fn(BrokerId) -> bool) -> Option<Self> {
        let preferred = *self.replicas.first()?;
        let may = self.leader != Some(preferred) && self.isr.contains(&preferred) && is_alive(preferred);
        may.then(|| Self { leader: Some(preferred), ..self.clone() }.counted(self))
    }

    /// The same state, which records that its next leader may lack committed records.
    #[must_use]
    pub fn before_unclean_election(&self) -> Self {
        Self { unclean_epoch: base::LeaderEpoch(self.leader_epoch.0.saturating_add(1)), ..self.clone() }
    }

    /// The state after an unclean election: committed records that the new leader lacks are lost. `None` if there is a
    /// leader, or no live replica.
    #[must_use]
    pub fn elect_unclean(&self, is_alive: impl Fn(BrokerId) -> bool) -> Option<Self> {
        if self.leader.is_some() {
            return None;
        }
        let leader = self.replicas.iter().copied().find(|id| is_alive(*id))?;
        let isr = alloc::vec![leader];
        Some(Self { leader: Some(leader), isr, elr: Vec::new(), ..self.clone() }.counted(self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::IsrChange;
    use alloc::vec;

    fn ids(numbers: &[i32]) -> Vec<BrokerId> {
        numbers.iter().copied().map(BrokerId).collect()
    }

    fn join(state: &PartitionState, isr: &[i32]) -> PartitionState {
        change_isr(state, isr, 1)
    }

    fn change_isr(state: &PartitionState, isr: &[i32], min_isr: usize) -> PartitionState {
        let change = IsrChange {
            from: state.leader.unwrap(),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            isr: isr.iter().map(|id| (BrokerId(*id), -1)).collect(),
            confirms_handover: false,
        };
        state.change_isr(&change, min_isr, |_, _| true).unwrap()
    }

    #[test]
    fn a_reassignment_ends_once_all_new_replicas_are_in_sync() {
        let before = PartitionState::new(ids(&[1, 2]));
        let moving = before.move_to(&ids(&[3, 4]), 1, |_| true);
        assert_eq!((moving.replicas.clone(), moving.leader), (ids(&[3, 4, 1, 2]), Some(BrokerId(1))));
        assert_eq!((&moving.adding, &moving.removing), (&ids(&[3, 4]), &ids(&[1, 2])));
        let half = join(&moving, &[1, 2, 3]);
        assert!(half.is_moving());
        let done = join(&half, &[1, 2, 3, 4]);
        assert_eq!(
            (done.replicas.clone(), done.isr.clone(), done.is_moving()),
            (ids(&[3, 4]), ids(&[3, 4]), false)
        );
        assert_eq!(done.leader, Some(BrokerId(3)));
        assert!(done.leader_epoch > before.leader_epoch);
    }

    #[test]
    fn a_reassignment_keeps_an_old_replica_until_enough_others_have_all_records() {
        let moving = PartitionState::new(ids(&[2, 1, 4])).move_to(&ids(&[1, 3, 4]), 2, |_| true);
        let alone = change_isr(&change_isr(&moving, &[1, 2], 2), &[2], 2);
        let copied = change_isr(&alone, &[2, 3], 2);
        assert_eq!(
            (&copied.isr, &copied.removing),
            (&ids(&[3, 2]), &ids(&[2])),
            "3 would have the only copy"
        );
        let done = change_isr(&copied, &[1, 2, 3], 2);
        assert_eq!((done.replicas, done.isr), (ids(&[1, 3, 4]), ids(&[1, 3])));
    }

    #[test]
    fn a_reassignment_replaces_one_of_two_failed_replicas() {
        let alone = change_isr(&PartitionState::new(ids(&[3, 1, 2])), &[3], 3);
        let done = change_isr(&alone.move_to(&ids(&[3, 1, 4]), 3, |_| true), &[3, 4], 3);
        assert_eq!((done.is_moving(), done.isr, done.elr), (false, ids(&[3, 4]), ids(&[1])));
    }

    #[test]
    fn a_cancelled_reassignment_restores_the_old_replicas() {
        let before = PartitionState::new(ids(&[1, 2]));
        let moving = before.move_to(&ids(&[2, 3]), 1, |_| true);
        let half = join(&moving, &[1, 2]);
        let back = half.cancel_move(1, |_| true).unwrap();
        assert_eq!((back.replicas, back.isr, back.leader), (ids(&[2, 1]), ids(&[2, 1]), Some(BrokerId(1))));
        let mut lost = moving;
        lost.isr = ids(&[3]);
        assert_eq!(lost.cancel_move(1, |_| true), None);
    }

    #[test]
    fn a_new_reassignment_replaces_the_first_one() {
        let before = PartitionState::new(ids(&[1]));
        let first = before.move_to(&ids(&[2]), 1, |_| true);
        let second = first.move_to(&ids(&[3]), 1, |_| true);
        assert_eq!((&second.replicas, &second.adding), (&ids(&[3, 1]), &ids(&[3])));
        let shrunk = PartitionState::new(ids(&[1, 2, 3])).move_to(&ids(&[3, 2]), 1, |_| true);
        assert_eq!(
            (shrunk.replicas, shrunk.leader),
            (ids(&[3, 2]), Some(BrokerId(3))),
            "nothing to wait for"
        );
    }

    #[test]
    fn the_preferred_replica_leads_only_if_it_is_in_sync_and_unfenced() {
        let mut state = PartitionState::new(ids(&[1, 2]));
        assert_eq!(state.prefer(|_| true), None);
        state.leader = Some(BrokerId(2));
        assert_eq!(state.prefer(|id| id != BrokerId(1)), None);
        assert_eq!(state.prefer(|_| true).unwrap().leader, Some(BrokerId(1)));
        state.isr = ids(&[2]);
        assert_eq!(state.prefer(|_| true), None);
        assert_eq!(state.elect_unclean(|_| true), None, "there is a leader");
        state.leader = None;
        let forced = state.elect_unclean(|id| id == BrokerId(1)).unwrap();
        assert_eq!((forced.leader, forced.isr), (Some(BrokerId(1)), vec![BrokerId(1)]));
    }
}
