//! Decides the outcomes of transactions whose markers a repair finds lost, and tells the operator.

use super::{Repair, Step, StoppedNode};
use crate::ServerError;
use seglog::PartitionName;
use seglog::stopped::{LostMarker, Verified};
use wire::record::EndTxn;

/// What a repair does about the lost markers of a log.
pub(super) struct Markers {
    pub(super) restored: Vec<LostMarker>,
    /// The first offset for a marker that is left to the leader, because only the tier has its outcome.
    pub(super) deferred_from: Option<i64>,
    /// The producers whose transactions `--commit` has decided.
    pub(super) committed: Vec<i64>,
}

impl StoppedNode {
    /// `tier_end` is zero for a log without a tier.
    pub(super) fn decide_markers(
        &self,
        (log, at): (&Verified, usize),
        tier_end: i64,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<Markers, ServerError> {
        let lost = self.nth(at).1.lost_markers(log).map_err(|error| self.failure(error))?;
        let mut markers = Markers { restored: Vec::new(), deferred_from: None, committed: Vec::new() };
        let is_lost_locally = log.losses.last().is_some_and(|loss| loss.offsets.end > tier_end);
        for mut marker in lost {
            match (marker.offset, marker.end) {
                (Some(offset), _) if offset < tier_end => {}
                (None, _) if !is_lost_locally => {}
                (Some(offset), None) if marker.first < tier_end && !marker.is_followed => {
                    markers.deferred_from = markers.deferred_from.into_iter().chain([offset]).min();
                    continue;
                }
                (Some(_), None) if how.commits.contains(&marker.producer) => {
                    marker.end = Some(EndTxn::Commit);
                    markers.committed.push(marker.producer);
                    tell(Step::Warning(format!(
                        "{} is committed, as --commit says",
                        subject(&log.name, &marker)
                    )));
                }
                (Some(_), None) | (None, _) => tell(Step::Warning(doubt(&log.name, &marker, tier_end))),
                (Some(_), Some(_)) => {}
            }
            markers.restored.push(marker);
        }
        Ok(markers)
    }
}

fn subject(name: &PartitionName, marker: &LostMarker) -> String {
    format!("in {name}, the transaction of producer {} from offset {}", marker.producer, marker.first)
}

fn doubt(name: &PartitionName, marker: &LostMarker, tier_end: i64) -> String {
    let subject = subject(name, marker);
    if marker.offset.is_none() {
        return format!(
            "{subject} may have lost its marker. It then gets the outcome of the producer's next transaction, or appears in `ottla txn list --hanging`"
        );
    }
    let in_tier = match marker.first < tier_end {
        true => format!(". Its records before offset {tier_end} keep the outcome that they have in the tier"),
        false => String::new(),
    };
    format!(
        "{subject} has lost its marker, and its outcome is unknown. It is aborted, so read_committed consumers skip its records; --commit {} commits it instead{in_tier}",
        marker.producer
    )
}
