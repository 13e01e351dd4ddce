//! The state of a partition after a forced recovery of the quorum (ADR 0024).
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
    #[must_use]
    pub fn recovered(&self, lost: &[BrokerId], min_isr: usize) -> (Self, Outlook) {
        let only = |ids: &[BrokerId], keeps: &dyn Fn(&BrokerId) -> bool| -> Vec<BrokerId> {
            ids.iter().copied().filter(keeps).collect()
        };
        let is_complete = |id: &BrokerId| self.isr.contains(id) || self.elr.contains(id);
        let survivors = only(&self.replicas, &|id| !lost.contains(id));
        let complete = only(&survivors, &|id| is_complete(id) || planted!(E18));
        let (elr, outlook) = match (complete.is_empty(), survivors.is_empty()) {
            (false, _) => (complete, Outlook::Complete),
            (true, false) => (survivors.clone(), Outlook::OutOfSync),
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
            let (next, outlook) = state.recovered(&ids(lost), 1);
            assert_eq!((next.leader, next.isr, next.replicas), (None, ids(&[]), ids(&[2, 1, 3])));
            (next.elr, outlook)
        };
        assert_eq!(eligible(&[2]), (ids(&[3]), Outlook::Complete));
        assert_eq!(eligible(&[2, 3]), (ids(&[1]), Outlook::OutOfSync));
        assert_eq!(eligible(&[1, 2, 3]), (ids(&[2, 3]), Outlook::Offline));
    }

    #[test]
    fn lost_replicas_are_dropped_only_if_the_survivors_could_not_commit_records() {
        let moving = PartitionState::new(ids(&[1, 2, 3])).move_to(&ids(&[2, 3, 4]), 2, |_| true);
        let replicas = |lost: &[i32]| {
            let (next, _) = moving.recovered(&ids(lost), 2);
            (next.is_moving(), next.replicas)
        };
        assert_eq!(replicas(&[2, 3]), (true, ids(&[2, 3, 4, 1])));
        assert_eq!(replicas(&[2, 3, 4]), (false, ids(&[1])));
        assert_eq!(replicas(&[1, 2, 3, 4]), (true, ids(&[2, 3, 4, 1])));
    }
}
