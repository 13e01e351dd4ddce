//! Records that are removed from a topic because the other cluster, from which it is copied again, never had them.
//!
//! A cut holds for records of earlier leader epochs. So each partition with a cut gets a new epoch together with it: no
//! replica takes a role in that epoch with a log that is not cut, and records that are copied later stay.

use super::{Outcome, Refusal};
use crate::config::{Cut, Cuts, MIRROR_CUTS_KEY, Mirroring, Overrides, ResourceKind};
use crate::image::Image;
use crate::partition::PartitionState;
use crate::record::{Record, Resource};
use crate::topic_names::is_internal;
use alloc::format;
use alloc::vec::Vec;
use wire::ErrorCode;

/// The new epochs of the partitions whose cuts change, and the new points of their tiers.
pub(super) fn begin_epochs(
    image: &Image,
    resource: &Resource,
    (before, after): (&Overrides, &Overrides),
) -> Outcome<Vec<Record>> {
    if resource.kind != ResourceKind::Topic || before.get(MIRROR_CUTS_KEY) == after.get(MIRROR_CUTS_KEY) {
        return Ok(Vec::new());
    }
    let invalid = |message| Refusal::new(ErrorCode::InvalidRequest, message);
    let cuts = Cuts::of(after);
    let known = Cuts::of(before);
    let new: Vec<&Cut> = cuts.iter().filter(|cut| known.get(cut.partition) != Some(**cut)).collect();
    if new.is_empty() {
        return Ok(Vec::new());
    }
    let name = &resource.name;
    let topic =
        image.topic(name).filter(|_| !is_internal(name) && Mirroring::of(before) == Mirroring::Stopped);
    let topic = topic.ok_or_else(|| {
        invalid(format!(
            "Records are only removed from {name} while nobody writes to it: use ottla mirror failback."
        ))
    })?;
    let epoch_of = |cut: &Cut| {
        let state = topic.partition(cut.partition);
        let state = state.ok_or_else(|| invalid(format!("{name} has no partition {}.", cut.partition)))?;
        if state.leader_epoch.0 + 1 != cut.epoch.0 {
            let message = format!("{name}-{} has another leader since: try again.", cut.partition);
            return Err(Refusal::new(ErrorCode::FencedLeaderEpoch, message));
        }
        let partition_epoch = state.partition_epoch + 1;
        let state = PartitionState { leader_epoch: cut.epoch, partition_epoch, ..state.clone() };
        Ok(Record::Partition { topic: topic.id, index: cut.partition, state })
    };
    let mut records = Vec::new();
    for cut in new {
        records.push(epoch_of(cut)?);
        records.extend(super::tiers::cut(image, topic, cut)?);
    }
    Ok(records)
}
