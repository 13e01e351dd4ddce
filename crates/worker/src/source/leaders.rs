//! Finds the partitions that have lost their leader. Producers can take minutes to give up on an unresponsive broker, and
//! then deliver old records, so such a partition is not idle until they do (G11).

use base::planted;
use client::core::PartitionMetadata;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// It is part of a checkpoint, because the job may fail over with the same broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Leaders {
    known: BTreeMap<i32, i32>,
    lost: BTreeMap<i32, Loss>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Loss {
    until_ms: i64,
    /// Whether the records that the old leader had replicated are read. Only later ones show that producers are back.
    is_drained: bool,
}

impl Leaders {
    /// After a planned handover, the old leader is still in sync or is no replica.
    pub(super) fn update(&mut self, partitions: &[PartitionMetadata], now_ms: i64) {
        self.lost.retain(|_, loss| now_ms < loss.until_ms);
        for PartitionMetadata { index, leader, replicas, isr, .. } in partitions {
            let is_lost = |old: &i32| leader.is_none() || (replicas.contains(old) && !isr.contains(old));
            if self.known.get(index).is_some_and(is_lost) {
                self.lost.insert(
                    *index,
                    Loss { until_ms: now_ms + dataflow::Idleness::LONG.millis, is_drained: false },
                );
            }
            self.known.extend(leader.map(|leader| (*index, leader)));
        }
    }

    pub(super) fn note_end(&mut self, index: i32) {
        self.lost.entry(index).and_modify(|loss| loss.is_drained = true);
    }

    pub(super) fn note_records(&mut self, index: i32) {
        self.lost.retain(|own, loss| *own != index || !loss.is_drained);
    }

    pub(crate) fn awaits_producers(&self, index: i32) -> bool {
        self.lost.contains_key(&index) && !planted!(G11)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn led(leader: i32, isr: &[i32]) -> [PartitionMetadata; 1] {
        [PartitionMetadata {
            index: 0,
            leader: Some(leader),
            leader_epoch: 0,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            offline: Vec::new(),
        }]
    }

    #[test]
    fn a_partition_waits_for_its_producers_only_after_an_unplanned_failover() {
        let mut leaders = Leaders::default();
        [1, 2].into_iter().for_each(|leader| leaders.update(&led(leader, &[1, 2, 3]), 0));
        assert!(!leaders.awaits_producers(0));
        leaders.update(&led(3, &[1, 3]), 0);
        leaders.note_records(0);
        leaders.note_end(0);
        leaders.update(&led(3, &[1, 2, 3]), 299_999);
        assert!(leaders.awaits_producers(0));
        let mut quiet = leaders.clone();
        quiet.update(&led(3, &[1, 2, 3]), 300_000);
        leaders.note_records(0);
        assert!(!leaders.awaits_producers(0) && !quiet.awaits_producers(0));
    }

    #[test]
    fn its_planted_bug_is_caught() {
        base::plant::assert_caught(
            base::plant::Bug::G11,
            a_partition_waits_for_its_producers_only_after_an_unplanned_failover,
        );
    }
}
