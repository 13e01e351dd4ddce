//! Repairs a tiered log. Damage below the tier end loses nothing: the node reads those records from the store.

use super::missing::loss_of_files;
use super::repair::marker_warning;
use super::{Repair, Step, StoppedNode};
use crate::ServerError;
use base::EndOffset;
use cluster::Image;
use cluster::tier::TierPoint;
use seglog::dir::PartitionKey;
use seglog::stopped::Verified;

/// `None` if the log has no tier.
pub(super) fn tier_of(image: &Image, log: &Verified) -> Option<(PartitionKey, TierPoint)> {
    let key = PartitionKey { topic: log.topic?, partition: log.name.partition() };
    let point = image.tiers.point(image.tiers.active(key.topic)?.id, key.partition);
    Some((key, point.copied().unwrap_or(TierPoint::at(EndOffset::ZERO))))
}

impl StoppedNode {
    pub(super) fn repair_tiered(
        &mut self,
        (log, at): (&Verified, usize),
        (image, (key, point)): (&Image, (PartitionKey, TierPoint)),
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        let (name, end) = (log.name.to_string(), point.end.0);
        let has_transactions = self.nth(at).1.may_have_transactions(log);
        let mut lost = log.clone();
        lost.losses.retain(|loss| loss.offsets.end > end);
        lost.losses.iter_mut().for_each(|loss| loss.offsets.start = loss.offsets.start.max(end));
        // Only the manifest has the transactions that lose their markers, and only a log that ends below the tier end adopts it.
        let starts_over =
            has_transactions && log.bytes == 0 && point.has_records() && !lost.losses.is_empty();
        let is_replaced = log.losses.iter().any(|loss| loss.offsets.start < end);
        let replaced = is_replaced
            .then(|| format!("{name} reads the damaged records before offset {end} from its tier"));
        tell(Step::Repairs(match starts_over {
            true => loss_of_files(image, &name, key, ""),
            false => Vec::from_iter(replaced.into_iter().chain(self.losses(&lost, at))).join("\n"),
        }));
        if has_transactions {
            tell(Step::Warning(marker_warning(&log.name)));
        }
        let repaired = match (how.is_dry_run, starts_over) {
            (true, _) => Ok(()),
            (false, true) => self.nth_mut(at).discard(&log.name, key.topic),
            (false, false) => self.nth_mut(at).repair_tiered(log, (point.end, point.last_epoch)),
        };
        repaired.map_err(|error| self.failure(error))
    }
}
