//! Decides the outcomes of transactions whose markers a repair finds lost.

use super::tiered::{Tier, TierAccess};
use super::{Repair, StoppedNode};
use crate::ServerError;
use seglog::PartitionName;
use seglog::stopped::{LostMarker, Verified};
use wire::record::EndTxn;

/// What a repair does about the lost markers of a log.
#[derive(Default)]
pub(super) struct Markers {
    pub(super) restored: Vec<LostMarker>,
    /// The first offset for a marker that is left to the leader, because only the tier has its outcome.
    pub(super) deferred_from: Option<i64>,
    /// The producers whose transactions `--commit` has decided.
    pub(super) committed: Vec<i64>,
    /// Only the tier has an outcome, and the leader's marker would come after the producer's next transaction.
    pub(super) needs_tier: bool,
    pub(super) warnings: Vec<String>,
}

impl StoppedNode {
    pub(super) fn decide_markers(
        &self,
        (log, at): (&Verified, usize),
        tier: Option<Tier>,
        how: Repair<'_>,
    ) -> Result<Markers, ServerError> {
        let (dir, tier) = (self.nth(at).1, tier.filter(|tier| tier.point.has_records()));
        let (tier_end, mut markers) = (tier.map_or(0, |tier| tier.point.end.0), Markers::default());
        let mut above = log.losses.iter().filter(|loss| loss.offsets.end > tier_end).peekable();
        let is_lost_locally = above.peek().is_some();
        let (lost, has_asked) = match (tier, how.tier) {
            (Some(tier), TierAccess::Store(store)) if is_lost_locally && dir.may_have_transactions(log) => {
                let open =
                    store.transactions_at_end(&self.dir.identity().cluster_id, tier).map_err(|cause| {
                        self.failure(format!("the tier of {} cannot be read: {cause}", log.name))
                    })?;
                (dir.lost_markers_after(log, tier_end, open.into_iter()), true)
            }
            _ => (dir.lost_markers(log), false),
        };
        // A loss below the tier end can hide which transactions are open there.
        markers.needs_tier = log.has_transactions
            && log.losses.iter().any(|loss| loss.offsets.start < tier_end)
            && above.any(|loss| loss.offsets.end < log.offsets.end);
        for mut marker in lost.map_err(|error| self.failure(error))? {
            let is_in_tier = marker.first < tier_end && !has_asked;
            match (marker.offset, marker.end) {
                (Some(offset), _) if offset < tier_end => {}
                (None, _) if !is_lost_locally => {}
                (offset, None) if is_in_tier && !marker.is_followed => {
                    markers.deferred_from = markers.deferred_from.into_iter().chain(offset).min();
                    continue;
                }
                (Some(_), None) if how.commits.contains(&marker.producer) => {
                    marker.end = Some(EndTxn::Commit);
                    markers.committed.push(marker.producer);
                    markers.needs_tier |= is_in_tier;
                    markers
                        .warnings
                        .push(format!("{} is committed, as --commit says", subject(&log.name, &marker)));
                }
                (_, None) => {
                    markers.needs_tier |= is_in_tier;
                    markers.warnings.push(doubt(&log.name, &marker));
                }
                (_, Some(_)) => {}
            }
            markers.restored.push(marker);
        }
        markers.needs_tier &= !has_asked;
        Ok(markers)
    }
}

fn subject(name: &PartitionName, marker: &LostMarker) -> String {
    format!("in {name}, the transaction of producer {} from offset {}", marker.producer, marker.first)
}

fn doubt(name: &PartitionName, marker: &LostMarker) -> String {
    let subject = subject(name, marker);
    if marker.offset.is_none() {
        return format!(
            "{subject} may have lost its marker. It then gets the outcome of the producer's next transaction, or appears in `ottla txn list --hanging`"
        );
    }
    format!(
        "{subject} has lost its marker, and its outcome is unknown. It is aborted, so read_committed consumers skip its records; --commit {} commits it instead",
        marker.producer
    )
}
