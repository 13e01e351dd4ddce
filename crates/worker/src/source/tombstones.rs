//! Notices that a job may have missed a tombstone: compaction has removed records that it had not read, and it was last at the
//! end of the topic longer ago than tombstones are kept (G40). It has no clock and no I/O.

use crate::cluster::Offsets;

/// The time is stored with a precision of this share of the retention, so that an idle job rarely commits.
const STEPS: i64 = 16;
const STEP_MILLIS_MIN: i64 = 1_000;

pub(super) struct Tombstones {
    /// `delete.retention.ms`.
    pub(super) retention_millis: i64,
    /// By partition, the end of the last gap in its offsets.
    gaps: Offsets,
}

impl Tombstones {
    pub(super) const fn new(retention_millis: i64) -> Self {
        Self { retention_millis, gaps: Offsets::new() }
    }

    /// Takes the gaps after a poll, and when the job was last at the end. Returns whether it may have missed a tombstone.
    pub(super) fn are_missed(&mut self, gaps: Offsets, current_ms: Option<i64>, now_ms: i64) -> bool {
        let has_new_gap = gaps.iter().any(|(index, end)| self.gaps.get(index) != Some(end));
        self.gaps.extend(gaps);
        has_new_gap
            && current_ms.is_some_and(|at| now_ms - at > self.retention_millis)
            && !base::planted!(G40)
    }

    /// Notes that the job is at the end.
    pub(super) fn note_current(&self, current_ms: &mut Option<i64>, now_ms: i64) {
        if current_ms.is_none_or(|at| now_ms - at >= (self.retention_millis / STEPS).max(STEP_MILLIS_MIN)) {
            *current_ms = Some(now_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_gap_after_a_long_absence_can_hide_a_tombstone() {
        let (mut tombstones, mut current_ms, gap) =
            (Tombstones::new(60_000), None, |end| Offsets::from([(0, end)]));
        assert!(!tombstones.are_missed(gap(5), current_ms, 90_000), "that is the initial backlog");
        tombstones.note_current(&mut current_ms, 100_000);
        assert!(!tombstones.are_missed(gap(9), current_ms, 160_000));
        assert!(!tombstones.are_missed(gap(9), current_ms, 200_000));
        assert!(tombstones.are_missed(gap(12), current_ms, 200_000));
    }

    #[test]
    fn its_planted_bug_is_caught() {
        base::plant::assert_caught(
            base::plant::Bug::G40,
            only_a_new_gap_after_a_long_absence_can_hide_a_tombstone,
        );
    }
}
