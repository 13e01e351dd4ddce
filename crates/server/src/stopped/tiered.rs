//! Damage below the tier end loses nothing: the log begins after it, and the node reads those records from the store.

use base::{EndOffset, LeaderEpoch};
use cluster::Image;
use cluster::tier::TierId;
use seglog::stopped::Verified;

/// How a damaged log continues its tier.
pub(super) struct Tiered {
    pub(super) tier: TierId,
    /// The local start after the repair.
    pub(super) start: EndOffset,
    /// The leader epoch at the tier end.
    pub(super) epoch: LeaderEpoch,
}

impl Tiered {
    /// `None` if the log has no tier.
    pub(super) fn of(image: &Image, log: &Verified) -> Option<Self> {
        let tier = image.tiers.active(log.topic?)?.id;
        let point = image.tiers.point(tier, log.name.partition())?;
        let uploaded = log.losses.iter().map(|loss| loss.offsets.start..loss.offsets.end.min(point.end.0));
        let start = uploaded
            .filter(|offsets| !offsets.is_empty())
            .fold(log.offsets.start, |start, offsets| start.max(offsets.end));
        Some(Self { tier, start: EndOffset(start), epoch: point.last_epoch })
    }

    /// The log with the losses that the tier does not make up for.
    pub(super) fn rest(&self, log: &Verified) -> Verified {
        let mut rest = log.clone();
        rest.losses.retain(|loss| loss.offsets.end > self.start.0);
        rest.losses.iter_mut().for_each(|loss| loss.offsets.start = loss.offsets.start.max(self.start.0));
        rest
    }
}
