//! Names the jobs of a script, before it changes any. Further statements with the same name get a number, and
//! the jobs of that name, with or without a number, are a family.
//!
//! A job has positions, so the name decides which input a statement skips. When a script runs again, an
//! unchanged statement keeps its job, whatever its position. A changed one continues a job only if that cannot
//! belong to another statement. Otherwise the script is refused: a guess would lose rows or repeat them.

use crate::definition::{definition, output};
use sql::{Error, IfExists, Naming, Outline, OutlinedJob, Result};
use std::collections::BTreeSet;

#[derive(Default)]
pub(crate) struct Names {
    entries: Vec<Entry>,
    /// The jobs that were there before the script.
    existing: Vec<Existing>,
}

/// A statement, and its job once that is chosen.
struct Entry {
    job: OutlinedJob,
    output: String,
    chosen: Option<String>,
    is_unchanged: bool,
}

struct Existing {
    job: jobs::Job,
    statement: Option<String>,
}

impl Names {
    /// `find` returns all jobs. A rebuild keeps no positions, so any job can be given to any statement.
    pub(crate) fn choose(
        Outline { jobs, is_partial }: Outline,
        is_rebuild: bool,
        find: impl FnOnce() -> Result<Vec<jobs::Job>>,
    ) -> Result<Self> {
        let entries: Vec<_> = jobs.into_iter().map(Entry::new).collect();
        refuse_shared_names(&entries)?;
        let are_named = entries.iter().all(|entry| entry.chosen.is_some());
        let mut all = if are_named && !is_rebuild { Vec::new() } else { find()? };
        // The numbers are then in their order.
        all.sort_by_key(|job| (job.name.len(), job.name.clone()));
        let existing = all.into_iter().map(|job| Existing {
            statement: definition(&job.definition).ok().map(|definition| definition.statement),
            job,
        });
        let mut names = Self { entries, existing: existing.collect() };
        names.assign(|names, entry| Ok(names.unchanged(entry)))?;
        names.entries.iter_mut().for_each(|entry| entry.is_unchanged = entry.chosen.is_some());
        names.assign(|names, entry| Ok(names.named(entry)))?;
        names.assign(|names, entry| names.continued(entry, is_rebuild, is_partial))?;
        names.assign(|names, entry| Ok(names.unused(entry)))?;
        Ok(names)
    }

    /// The job of the statement at a position of the script.
    pub(crate) fn of(&self, position: usize) -> Option<&String> {
        self.entries.iter().find(|entry| entry.job.position == Some(position))?.chosen.as_ref()
    }

    /// The jobs of the unchanged statements, if the script also edits one.
    pub(crate) fn beside_edits(&self) -> Vec<&jobs::Job> {
        let continued = self.entries.iter().filter_map(|entry| {
            let old = self.existing.iter().find(|old| entry.chosen.as_ref() == Some(&old.job.name))?;
            Some((&old.job, old.statement.as_ref() == Some(&entry.job.statement)))
        });
        let (unchanged, edited): (Vec<_>, Vec<_>) = continued.partition(|(_, is_same)| *is_same);
        unchanged.into_iter().filter(|_| !edited.is_empty()).map(|(job, _)| job).collect()
    }

    /// The jobs whose statements the script no longer has.
    pub(crate) fn left_over(&self) -> BTreeSet<&str> {
        let numbered = self.entries.iter().filter(|entry| !entry.is_fixed());
        numbered.flat_map(|entry| self.unclaimed(entry)).map(|old| old.job.name.as_str()).collect()
    }

    /// Applies a rule to each statement that has no job yet.
    fn assign(&mut self, rule: impl Fn(&Self, &Entry) -> Result<Option<String>>) -> Result<()> {
        for at in 0..self.entries.len() {
            if self.entries[at].chosen.is_none() {
                self.entries[at].chosen = rule(self, &self.entries[at])?;
            }
        }
        Ok(())
    }

    fn is_claimed(&self, name: &str) -> bool {
        self.entries.iter().any(|entry| entry.chosen.as_deref() == Some(name))
    }

    fn exists(&self, name: &str) -> bool {
        self.existing.iter().any(|old| old.job.name == name)
    }

    /// The jobs of a statement's family that no statement has so far.
    fn unclaimed(&self, entry: &Entry) -> impl Iterator<Item = &Existing> {
        self.existing.iter().filter(|old| entry.is_related(&old.job) && !self.is_claimed(&old.job.name))
    }

    fn unchanged(&self, entry: &Entry) -> Option<String> {
        let is_same = |old: &&Existing| {
            old.statement.as_ref() == Some(&entry.job.statement)
                && (old.job.is_connector || old.job.output == entry.output)
        };
        let same = || self.unclaimed(entry).filter(is_same);
        let old = same().find(|old| old.job.output == entry.output).or_else(|| same().next())?;
        Some(old.job.name.clone())
    }

    /// The job that a statement's own `pipeline.name` names.
    fn named(&self, entry: &Entry) -> Option<String> {
        let name = &entry.job.name;
        let fits = self.existing.iter().all(|old| old.job.name != *name || entry.can_continue(&old.job));
        (entry.job.naming == Naming::Own && fits && !self.is_claimed(name)).then(|| name.clone())
    }

    /// The job that a changed statement continues. `None` if it is an addition.
    fn continued(&self, entry: &Entry, is_rebuild: bool, is_partial: bool) -> Result<Option<String>> {
        let candidates: Vec<_> =
            self.unclaimed(entry).map(|old| &old.job).filter(|old| entry.can_continue(old)).collect();
        let Some(first) = candidates.first() else {
            // The only statement of a name gets that name. If its job has another target, starting it fails.
            let name = &entry.job.name;
            let is_alone = self.entries.iter().filter(|other| other.job.name == *name).count() == 1;
            return Ok((is_alone && !is_partial && !self.is_claimed(name)).then(|| name.clone()));
        };
        // If a job is left over, the statement may belong to that one, which would go on writing its rows.
        let are_all_taken = candidates.len()
            <= self
                .entries
                .iter()
                .filter(|other| {
                    other.chosen.is_none() && other.job.name == entry.job.name && other.output == entry.output
                })
                .count();
        if (is_rebuild && are_all_taken)
            || entry.job.creates_target
            || (!is_partial && self.is_edited_in_place(entry))
        {
            return Ok(Some(first.name.clone()));
        }
        Err(ambiguous(&entry.job, &candidates))
    }

    /// Whether all other statements of the family and the target are unchanged, and in the order of their jobs.
    fn is_edited_in_place(&self, entry: &Entry) -> bool {
        let jobs: Vec<_> = (self.existing.iter().map(|old| &old.job))
            .filter(|old| entry.is_related(old) && entry.can_continue(old))
            .collect();
        let is_sibling = |other: &&Entry| match &other.chosen {
            Some(name) if jobs.iter().any(|old| old.name == *name) => true,
            Some(_) | None => {
                other.job.name == entry.job.name && other.output == entry.output && !other.job.creates_target
            }
        };
        let siblings: Vec<_> = self.entries.iter().filter(is_sibling).collect();
        let is_in_place = |(other, old): (&&Entry, &&jobs::Job)| {
            std::ptr::eq(*other, entry) || (other.is_unchanged && other.chosen.as_ref() == Some(&old.name))
        };
        // The order of the last script is not stored. The numbers show the order of creation, and the revisions
        // that of the last run unless a job was paused since, so it is known only if they agree.
        siblings.len() == jobs.len()
            && jobs.is_sorted_by_key(|old| old.revision)
            && siblings.iter().zip(&jobs).all(is_in_place)
    }

    /// The first name of the family that no job has, and that no other statement asks for.
    fn unused(&self, entry: &Entry) -> Option<String> {
        let name = &entry.job.name;
        let numbered = (2..=u16::MAX)
            .map(|number| format!("{name}-{number}"))
            .filter(|numbered| self.entries.iter().all(|other| other.job.name != *numbered));
        std::iter::once(name.clone())
            .chain(numbered)
            .find(|name| !self.exists(name) && !self.is_claimed(name))
    }
}

impl Entry {
    fn new(job: OutlinedJob) -> Self {
        // A statement with an invalid target fails when it runs.
        let output = output(&job.target).unwrap_or_default();
        let entry = Self { job, output, chosen: None, is_unchanged: false };
        Self { chosen: entry.is_fixed().then(|| entry.job.name.clone()), ..entry }
    }

    /// Whether its job never gets a number.
    fn is_fixed(&self) -> bool {
        let job = &self.job;
        job.if_exists != IfExists::Fail || (job.creates_target && job.name == job.target.name)
    }

    /// Whether a job is of its family.
    fn is_related(&self, old: &jobs::Job) -> bool {
        let number = old.name.strip_prefix(&self.job.name).and_then(|rest| rest.strip_prefix('-'));
        old.name == self.job.name
            || (number.is_some_and(|number| number.parse::<u16>().is_ok()) && old.name != old.output)
    }

    fn can_continue(&self, old: &jobs::Job) -> bool {
        old.output == self.output && (self.job.creates_target || !old.is_creator) && !old.is_replication()
    }
}

/// The later statement would replace the job of the earlier one, or would start none.
fn refuse_shared_names(entries: &[Entry]) -> Result<()> {
    let is_taken = |(at, entry): &(usize, &Entry)| {
        entry.chosen.is_some()
            && entries[..*at]
                .iter()
                .any(|earlier| earlier.chosen == entry.chosen && earlier.output != entry.output)
    };
    entries.iter().enumerate().find(is_taken).map_or(Ok(()), |(_, Entry { job, .. })| {
        Err(job.error(format!(
            "an earlier statement has the job {} for another table: SET 'pipeline.name' to another name",
            job.name
        )))
    })
}

fn ambiguous(job: &OutlinedJob, candidates: &[&jobs::Job]) -> Error {
    let all = |each: fn(&str) -> String, separator| {
        Vec::from_iter(candidates.iter().map(|old| each(&old.name))).join(separator)
    };
    let restore = match job.naming {
        Naming::Target => "RESET 'pipeline.name'".to_owned(),
        Naming::Shared | Naming::Own => format!("SET 'pipeline.name' = '{}'", job.name),
    };
    job.error(format!(
        "this INSERT may be new, or an edit of the job {}, so no job was changed. \
         To continue a job at its positions, put {} directly before the statement, and {restore} after it; \
         an unused name there starts a new job. Or run {}, and the statement starts anew. \
         `ottla job describe` shows the statement of a job",
        all(str::to_owned, " or "),
        all(|name| format!("SET 'pipeline.name' = '{name}'"), " or "),
        all(|name| format!("`ottla job delete {name}`"), " and "),
    ))
}
