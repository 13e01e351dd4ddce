//! The state of a partition after a forced recovery of the quorum (`docs/internals/design/cluster.md`).
//!
//! All brokers are stopped then, so no partition has a leader. The replicas that may lead become eligible, and the controller
//! elects the first of them that starts.

use super::state::PartitionState;
use alloc::vec::Vec;
use base::{BrokerId, planted};

/// What is left of a partition's committed records, as far as the metadata show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outlook {
    /// A surviving replica was in sync or eligible.
    Complete,
    /// The surviving replicas were out of sync. One of them leads, and the records that it lacks are lost.
    OutOfSync,
    /// No replica survives. The partition has no leader until one comes back, or until an unclean election.
    Offline,
}

impl PartitionState {
    /// The state without the data of the `lost` brokers. They remain replicas, so that their replacements copy the partition,
    /// unless the survivors are fewer than `min_isr`: then no record could be committed, and perhaps none be read.
    ///
    /// Of survivors that were out of sync, only one becomes eligible: the others may lack records that it commits as the leader.
    /// That is `own`, the recovering node, if possible, and a replica that was still being added only as a last resort.
    #[must_use]
    pub fn recovered(&self, own: BrokerId, lost: &[BrokerId], min_isr: usize) -> (Self, Outlook) {
        let only = |ids: &[BrokerId], keeps: &dyn Fn(&BrokerId) -> bool| -> Vec<BrokerId> {
            ids.iter().copied().filter(keeps).collect()
        };
        let is_complete = |id: &BrokerId| self.isr.contains(id) || self.elr.contains(id);
        let survivors = only(&self.replicas, &|id| !lost.contains(id));
        let complete = only(&survivors, &|id| is_complete(id) || planted!(E18));
        let (elr, outlook) = match (complete.is_empty(), survivors.is_empty()) {
            (false, _) => (complete, Outlook::Complete),
            (true, false) => {
                let chosen =
                    survivors.iter().copied().min_by_key(|id| (self.adding.contains(id), *id != own));
                (Vec::from_iter(chosen), Outlook::OutOfSync)
            }
            (true, true) => (only(&self.replicas, &is_complete), Outlook::Offline),
        };
        let mut next = Self { leader: None, isr: Vec::new(), elr, ..self.clone() };
        if (1..min_isr.min(self.replicas.len())).contains(&survivors.len()) && !planted!(E19) {
            (next.replicas, next.adding, next.removing) = (survivors, Vec::new(), Vec::new());
        }
        (next, outlook)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[i32]) -> Vec<BrokerId> {
        numbers.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn an_out_of_sync_survivor_is_eligible_only_if_no_complete_replica_survives() {
        let state = PartitionState { isr: ids(&[2, 3]), ..PartitionState::new(ids(&[2, 1, 3])) };
        let eligible = |lost: &[i32]| {
            let (next, outlook) = state.recovered(BrokerId(1), &ids(lost), 1);
            assert_eq!((next.leader, next.isr, next.replicas), (None, ids(&[]), ids(&[2, 1, 3])));
            (next.elr, outlook)
        };
        assert_eq!(eligible(&[2]), (ids(&[3]), Outlook::Complete));
        assert_eq!(eligible(&[2, 3]), (ids(&[1]), Outlook::OutOfSync));
        assert_eq!(eligible(&[1, 2, 3]), (ids(&[2, 3]), Outlook::Offline));
    }

    #[test]
    fn an_out_of_sync_survivor_cannot_take_over_from_the_one_that_has_led() {
        let state =
            PartitionState { isr: ids(&[2]), adding: ids(&[5]), ..PartitionState::new(ids(&[5, 3, 1, 2])) };
        for (own, leader) in [(1, 1), (3, 3), (5, 3)] {
            let led = state.recovered(BrokerId(own), &ids(&[2]), 2).0.elect_if_leaderless(2, |_| true);
            assert_eq!(led.leader, Some(BrokerId(leader)));
            assert_eq!(led.remove_from_isr(BrokerId(leader), 2, |id| id.0 != leader).leader, None);
        }
    }

    #[test]
    fn lost_replicas_are_dropped_only_if_the_survivors_could_not_commit_records() {
        let moving = PartitionState::new(ids(&[1, 2, 3])).move_to(&ids(&[2, 3, 4]), 2, |_| true);
        let replicas = |lost: &[i32]| {
            let (next, _) = moving.recovered(BrokerId(1), &ids(lost), 2);
            (next.is_moving(), next.replicas)
        };
        assert_eq!(replicas(&[2, 3]), (true, ids(&[2, 3, 4, 1])));
        assert_eq!(replicas(&[2, 3, 4]), (false, ids(&[1])));
        assert_eq!(replicas(&[1, 2, 3, 4]), (true, ids(&[2, 3, 4, 1])));
    }
}
