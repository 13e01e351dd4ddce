//! Corrects the base offsets and leader epochs of batches that are otherwise whole, and single bytes of transaction markers. That loses nothing, so other replicas do not matter.

use super::{Examination, Repair, Step, StoppedNode};
use seglog::stopped::{StoppedDir, StoppedError, Verified};
use server::ServerError;

const PLAN_OUTDATED: &str =
    "the repair reads the metadata again after that correction, so it may lose less than this dry run shows";

impl StoppedNode {
    /// Removes the losses that it has corrected from `found`.
    pub(super) fn renumber(
        &self,
        found: &mut Examination,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        for (log, at) in found.logs.iter_mut().zip(&found.places) {
            renumber_log(self.nth(*at).1, log, how, &mut tell).map_err(|error| self.failure(error))?;
        }
        let Ok(metadata) = &mut found.metadata else { return Ok(()) };
        if !renumber_log(&self.dir, &mut metadata.log, how, &mut tell).map_err(|error| self.failure(error))? {
            return Ok(());
        }
        if how.is_dry_run {
            tell(Step::Warning(PLAN_OUTDATED.to_owned()));
        } else {
            *found = self.examine(|_| {})?;
        }
        Ok(())
    }
}

/// True if a loss was corrected.
fn renumber_log(
    dir: &StoppedDir,
    log: &mut Verified,
    how: Repair<'_>,
    mut tell: impl FnMut(Step),
) -> Result<bool, StoppedError> {
    let (mut has_corrected, found) = (false, log.clone());
    for loss in std::mem::take(&mut log.losses) {
        let renumbered = dir.renumbered(&found, &loss)?.map(|batches| (batches, "base offset"));
        let in_header = renumbered.or(dir.corrected_epoch(log, &loss)?.map(|batch| (batch, "leader epoch")));
        let Some((batches, what)) =
            in_header.or(dir.corrected_marker(log, &loss)?.map(|batch| (batch, "transaction marker")))
        else {
            log.losses.push(loss);
            continue;
        };
        let left = dir.left_by_patch(log, &loss, &batches)?;
        let end = left.as_ref().map_or(loss.offsets.end, |left| left.offsets.start);
        let (name, first, last) = (&log.name, loss.offsets.start, end - 1);
        tell(Step::Repairs(format!(
            "{name} keeps the offsets {first} to {last}: a corrupt {what} is corrected"
        )));
        if !how.is_dry_run {
            dir.patch(log, &loss, &batches)?;
        }
        log.losses.extend(left);
        has_corrected = true;
    }
    Ok(has_corrected)
}
