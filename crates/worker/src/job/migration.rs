//! Migrates state from format 1 to format 2, without reading the input again.
//!
//! Only the rows of tables with a primary key move. Each commit moves some, and the job reads nothing until the old
//! collections are empty, so a crash continues where it was. Duplicate rows are retracted on the way.

use super::checkpoint::{Checkpoint, FORMAT};
use crate::output::Output;
use crate::pipeline::Pipeline;
use crate::stop::Stop;
use crate::upsert::{Migrated, has_decoded_keys};
use jobs::{Warning, WarningKind, Writer};
use sql::{Definition, Format, Hidden, Job, Reading};
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Migration {
    input: usize,
    from: Vec<u8>,
}

impl Migration {
    /// Moves a batch of rows. False if none was left.
    pub(super) fn step(
        &mut self,
        pipeline: &mut Pipeline<'_>,
        output: &mut Output,
        doubts: &mut BTreeSet<String>,
    ) -> Result<bool, Stop> {
        while let Some(input) = pipeline.inputs.get_mut(self.input) {
            let step = input.upserts.as_mut().map(|upserts| {
                upserts.migrate(&mut self.from, pipeline.schemas, &mut pipeline.dataflow.state)
            });
            let Some(Migrated { corrections, is_doubtful }) = step.transpose()?.flatten() else {
                *self = Self { input: self.input + 1, from: Vec::new() };
                continue;
            };
            let topic = input.table.topic.clone();
            doubts.extend(is_doubtful.then(|| format!("took the record keys of {topic} for primary keys, and they differ, so it may have lost rows or missed deletions")));
            input.decoder.fetch(corrections.iter(), pipeline.schemas)?;
            pipeline.push(self.input, (&corrections, &topic), output)?;
            return Ok(true);
        }
        Ok(false)
    }
}

/// The faults of earlier releases that can have affected a job, and that left no trace to correct.
pub(super) fn doubts(job: &Job, checkpoint: &Checkpoint) -> Vec<String> {
    let (sources, counts) = (&job.query.sources, checkpoint.counts);
    let all = [
        (
            counts.dead_letters > 0 && sources.iter().any(|source| source.is_timed),
            "may have rejected valid records as late or as too far ahead",
        ),
        (
            sources.iter().any(|source| source.reading == Reading::Versions),
            "may have joined outdated versions, or lost those of deleted keys",
        ),
        (
            job.inputs().any(|table| !table.is_declared && table.value.format == Format::Avro),
            "ignored Avro's defaults and aliases",
        ),
        (
            job.inputs().any(has_decoded_keys),
            "ignored any tombstone whose key had another spelling or partition than its row",
        ),
    ];
    all.into_iter()
        .filter(|(applies, _)| *applies && checkpoint.format < FORMAT && counts.records_in > 0)
        .map(|(_, doubt)| doubt.to_owned())
        .collect()
}

/// A job whose results stay wrong in format 1 says so.
pub(super) fn pending(job: &Job, checkpoint: &Checkpoint) -> Option<Warning> {
    let table = job.inputs().find(|table| has_decoded_keys(table) && checkpoint.format < FORMAT)?;
    let cause = format!(
        "it identifies the rows of `{}` by the bytes and the partition of their record keys, not by their PRIMARY KEY",
        table.name
    );
    Some(Warning {
        kind: WarningKind::NeedsUpgrade,
        cause,
        remedy: "`ottla cluster upgrade --finalize` migrates its state".to_owned(),
    })
}

/// Storing the definition again accepts the result as it is.
pub(super) fn warnings(definition: &Definition, checkpoint: &Checkpoint) -> impl Iterator<Item = Warning> {
    checkpoint.extension.doubts.iter().filter(|_| definition.format.is_none()).map(|doubt| Warning { kind: WarningKind::NeedsRebuild, cause: format!("an earlier release {doubt}"), remedy: "Once the upgrade is finalized, run the job's statement with --rebuild, or replace the job without that to accept its result".to_owned() })
}

/// The reader reports it, because it matters only if `$rowtime` is its event time.
pub(super) fn lost_event_time(pipeline: &Pipeline<'_>, writers: &[Writer]) -> Option<Warning> {
    let inputs = || {
        pipeline.inputs.iter().filter(|input| {
            input.is_timed && input.table.event_time.as_deref() == Some(Hidden::Rowtime.name())
        })
    };
    let Writer { job, topic, .. } = writers.iter().find(|writer| {
        writer.frontier.drops_event_time && inputs().any(|input| input.table.topic == writer.topic)
    })?;
    Some(Warning {
        kind: WarningKind::NeedsRebuild,
        cause: format!(
            "the $rowtime of {topic} is the time of writing, not the event time, because the job {job} predates ottla.version 9"
        ),
        remedy: format!(
            "Once the upgrade is finalized, create both jobs again with new targets, or replace {job} to accept that"
        ),
    })
}
