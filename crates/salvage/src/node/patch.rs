//! Takes the damaged or missing batches of partitions from other copies of their directories.

use super::{Examination, Repair, Step, StoppedNode};
use seglog::PartitionName;
use seglog::disk::RealDisk;
use seglog::stopped::Lineage;
use server::ServerError;
use std::cmp::Reverse;
use std::fmt::Display;
use std::ops::Range;
use std::path::Path;

/// A copy of a partition's directory.
struct Source<'a> {
    path: &'a Path,
    disk: RealDisk,
    /// The index of its partition in the examination.
    log: usize,
    lineage: Lineage,
}

impl StoppedNode {
    /// Patches what the copies have of the losses of their partitions, and removes those from `found`.
    pub(super) fn patch_from_copies(
        &mut self,
        found: &mut Examination,
        how: Repair<'_>,
        mut tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        let mut sources =
            how.copies.iter().map(|copy| self.compare(found, copy)).collect::<Result<Vec<_>, _>>()?;
        // The best confirmed copy goes first, so that a stale one supplies only what no other has.
        sources
            .sort_by_key(|Source { log, lineage, .. }| (*log, !lineage.has_end, Reverse(lineage.shared_to)));
        for of_log in sources.chunk_by(|one, next| one.log == next.log) {
            of_log.iter().try_for_each(|source| self.patch(found, source, how, &mut tell))?;
            let log = &found.logs[of_log[0].log];
            if !log.losses.is_empty() {
                return Err(of_log[0].why_insufficient(&log.name));
            }
        }
        Ok(())
    }

    fn compare<'a>(&self, found: &Examination, path: &'a Path) -> Result<Source<'a>, ServerError> {
        let disk = RealDisk::open_root(path).map_err(|error| ServerError(error.to_string()))?;
        let name = partition_of(path)
            .ok_or_else(|| failure(path, "it is not named as a partition: rename it to TOPIC-N"))?;
        let Some(log) = found.logs.iter().position(|log| log.name == name) else {
            return Err(failure(
                path,
                format!(
                    "the node has no partition {name}. If its directory is missing, put the copy of an in-sync replica in its place, and run `ottla storage verify`"
                ),
            ));
        };
        let lineage = self.nth(found.places[log]).1.lineage(&found.logs[log], &disk);
        Ok(Source { path, disk, log, lineage: lineage.map_err(|error| failure(path, error))? })
    }

    fn patch(
        &mut self,
        found: &mut Examination,
        source: &Source<'_>,
        how: Repair<'_>,
        tell: impl FnMut(Step),
    ) -> Result<(), ServerError> {
        let (log, at) = (&mut found.logs[source.log], found.places[source.log]);
        let (path, disk, lineage) = (source.path, &source.disk, source.lineage);
        let mut taken = Vec::new();
        for mut loss in std::mem::take(&mut log.losses) {
            if let Some(batches) = self
                .nth(at)
                .1
                .find_in_copy(log, &loss, disk, lineage)
                .map_err(|error| failure(path, error))?
            {
                let dir = self.nth(at).1;
                let left = dir.left_by_patch(log, &loss, &batches).map_err(|error| self.failure(error))?;
                taken.push(
                    loss.offsets.start..left.as_ref().map_or(loss.offsets.end, |left| left.offsets.start),
                );
                if !how.is_dry_run {
                    dir.patch(log, &loss, &batches).map_err(|error| self.failure(error))?;
                }
                let Some(left) = left else { continue };
                loss = left;
            }
            let refills = self
                .nth(at)
                .1
                .find_refills(log, &loss, disk, lineage)
                .map_err(|error| failure(path, error))?;
            if refills.is_empty() {
                log.losses.push(loss);
                continue;
            }
            taken.extend(refills.iter().map(|refill| refill.offsets.clone()));
            if !how.is_dry_run {
                self.nth_mut(at).refill(log, &loss, &refills, disk).map_err(|error| self.failure(error))?;
            }
            log.losses.extend(loss.without(&refills));
        }
        steps(&log.name, path, &taken, lineage).into_iter().for_each(tell);
        Ok(())
    }
}

impl Source<'_> {
    fn why_insufficient(&self, name: &PartitionName) -> ServerError {
        let why = match self.lineage.diverges_at {
            Some(offset) => format!(
                "it diverges from {name} at offset {offset}, and has no more of the lost records. Try the next copy"
            ),
            None => format!(
                "it does not have all that {name} has lost, is of another topic, or cannot be joined with it because of compaction. \
                 Try the next copy. For a compacted log, put the whole copy in place of the directory, and repair with --from the former one"
            ),
        };
        failure(self.path, format!("{why}. Or leave out --from to give up the rest"))
    }
}

fn failure(copy: &Path, error: impl Display) -> ServerError {
    ServerError(format!("{}: {error}", copy.display()))
}

/// What the operator has to know about the offsets that were taken from a copy.
fn steps(name: &PartitionName, copy: &Path, taken: &[Range<i64>], lineage: Lineage) -> Vec<Step> {
    let (copy, mut steps) = (copy.display(), Vec::new());
    if !taken.is_empty() {
        let runs = taken.chunk_by(|one, next| one.end == next.start);
        let runs =
            Vec::from_iter(runs.map(|run| format!("{} to {}", run[0].start, run[run.len() - 1].end - 1)));
        steps.push(Step::Repairs(format!("{name} gets the offsets {} from {copy}", runs.join(", "))));
    }
    if let Some(offset) = lineage.diverges_at {
        steps.push(Step::Warning(format!(
            "{name} and {copy} have different leader epochs from offset {offset} on: one of them has records that were never committed. None of those is copied"
        )));
    } else if let Some(unproven) = taken.iter().find(|offsets| offsets.end > lineage.shared_to) {
        steps.push(Step::Warning(format!(
            "The leader epochs of {name} cannot confirm {copy} from offset {} on. If that replica was out of sync, these records may never have been committed",
            unproven.start.max(lineage.shared_to)
        )));
    }
    steps
}

/// Also for a directory that its node has renamed, as to `orders-0.ID.0-replaced`.
fn partition_of(directory: &Path) -> Option<PartitionName> {
    let name = directory.file_name()?.to_str()?;
    PartitionName::parse(name).or_else(|| PartitionName::parse(name.rsplitn(3, '.').nth(2)?))
}
