//! Damage below the tier end loses nothing: the log begins after it, and the node reads those records from the store.

use base::EndOffset;
use cluster::Image;
use cluster::tier::TierId;
use seglog::stopped::Verified;

/// How a tier replaces the damaged records of a log.
pub(super) struct Replacement {
    pub(super) tier: TierId,
    /// The new local start.
    pub(super) start: EndOffset,
}

impl Replacement {
    /// `None` if the tier has none of them.
    pub(super) fn of(image: &Image, log: &Verified) -> Option<Self> {
        let tier = image.tiers.active(log.topic?)?.id;
        let end = image.tiers.point(tier, log.name.partition()).filter(|point| point.has_records())?.end.0;
        let uploaded = log.losses.iter().filter(|loss| !loss.offsets.is_empty() && loss.offsets.start < end);
        uploaded.map(|loss| EndOffset(loss.offsets.end.min(end))).max().map(|start| Self { tier, start })
    }

    /// The log with the losses that are left.
    pub(super) fn rest(&self, log: &Verified) -> Verified {
        let mut rest = log.clone();
        rest.losses.retain(|loss| loss.offsets.end > self.start.0);
        rest.losses.iter_mut().for_each(|loss| loss.offsets.start = loss.offsets.start.max(self.start.0));
        rest
    }
}
