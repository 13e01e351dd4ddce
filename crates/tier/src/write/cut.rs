//! Removes the objects after the cut of a failback. The controller has lowered the tier end and marked the point as unverified,
//! so the manifest that the leader adopts is the first without them.

use super::Pages;
use crate::format::manifest::{Manifest, Tail, after, before};
use crate::store::failure::{Failure, FailureKind};
use base::{EndOffset, LeaderEpoch};
use cluster::config::{Cut, MIRROR_CUTS_KEY};
use cluster::tier::TierPoint;

/// The offset of a cut that an adopted manifest predates. Records of the cut's epoch or a later one were mirrored after it.
pub(super) fn pending(cut: Option<Cut>, manifest: &Manifest, point: &TierPoint) -> Option<EndOffset> {
    let cut = cut.filter(|cut| point.is_unverified && cut.offset < manifest.tail.end)?;
    let predates = manifest.tail.epochs.last().map_or(point.end <= cut.offset, |(last, _)| *last < cut.epoch);
    predates.then_some(cut.offset)
}

/// Whether a cut has removed the record before `end`, which has this leader epoch.
pub(super) fn discards(cut: Option<Cut>, end: EndOffset, epoch: Option<LeaderEpoch>) -> bool {
    cut.is_some_and(|cut| end > cut.offset && epoch < Some(cut.epoch))
}

/// The manifest up to an offset. `pages` has the page with that offset.
///
/// # Errors
/// If the offset lies within an object whose earlier records are committed.
pub(super) fn truncated(
    (old, pages): (&Manifest, &Pages),
    offset: EndOffset,
    point: &TierPoint,
) -> Result<Manifest, Failure> {
    let last_page = after(&old.pages, offset).first();
    let listed = last_page.map_or(&old.entries[..], |page| after(&pages[&page.name], old.start));
    let end = after(listed, offset).first().map_or(offset, |next| next.first.max(point.start).min(offset));
    if end < point.end {
        let text = format!(
            "the cut at offset {offset} lies within an object. Remove {MIRROR_CUTS_KEY}, and use `ottla mirror failback`"
        );
        return Err(Failure::new(FailureKind::Local, text));
    }
    let (mut tail, mut epochs) = (Tail::at(end), old.tail.epoch_cache());
    epochs.truncate_end(end);
    tail.set_epochs(&epochs);
    Ok(Manifest {
        start: old.start.min(end),
        cleaned_to: old.cleaned_to.min(end),
        pages: before(&old.pages, offset).to_vec(),
        entries: before(listed, offset).to_vec(),
        tail,
        ..old.clone()
    })
}
