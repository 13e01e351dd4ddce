//! Describes the repair of a tiered log. Damage below the tier end loses nothing: the node reads those records from the store.

use super::StoppedNode;
use base::EndOffset;
use cluster::Image;
use cluster::tier::TierPoint;
use seglog::stopped::Verified;

/// `None` if the log has no tier.
pub(super) fn tier_of(image: &Image, log: &Verified) -> Option<TierPoint> {
    let point = image.tiers.point(image.tiers.active(log.topic?)?.id, log.name.partition());
    Some(point.copied().unwrap_or(TierPoint::at(EndOffset::ZERO)))
}

/// A gap at the tier end hides which transactions were open there. The leader writes their markers at the end of the log, which is
/// too late for producers that have written since.
pub(super) fn marker_warning(log: &Verified, EndOffset(end): EndOffset) -> Option<String> {
    let gap = log.losses.iter().find(|loss| loss.offsets.start < end && end < loss.offsets.end)?;
    (log.has_transactions && gap.offsets.end < log.offsets.end).then(|| {
        format!(
            "in {}, transactions that span offset {end} may have lost their markers. Consumers get their outcomes from the tier, but new mirrors, backups and imports may get those of the producers' next transactions",
            log.name
        )
    })
}

impl StoppedNode {
    /// The losses that remain with a tier that ends at an offset.
    pub(super) fn losses_above(
        &self,
        (log, at): (&Verified, usize),
        EndOffset(end): EndOffset,
    ) -> Vec<String> {
        let mut lost = log.clone();
        lost.losses.retain(|loss| loss.offsets.end > end);
        lost.losses.iter_mut().for_each(|loss| loss.offsets.start = loss.offsets.start.max(end));
        let is_replaced = log.losses.iter().any(|loss| loss.offsets.start < end);
        let replaced = is_replaced
            .then(|| format!("{} reads the damaged records before offset {end} from its tier", log.name));
        replaced.into_iter().chain(self.losses(&lost, at)).collect()
    }
}
