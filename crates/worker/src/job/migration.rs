//! Migrates state from an earlier format, without reading the input again.
//!
//! Only the rows of tables with updates move. Each commit moves some, and the job reads nothing until all have moved, so a crash
//! continues where it was. Duplicate rows are retracted on the way. Format 3 is stored at the end.

use super::checkpoint::{Checkpoint, FORMAT};
use crate::format::{Payload, minified};
use crate::output::Output;
use crate::pipeline::Pipeline;
use crate::pipeline::inputs::Input;
use crate::record::Record;
use crate::stop::Stop;
use crate::upsert::Migrated;
use arrow::datatypes::DataType;
use formats::json_text::JsonText;
use jobs::{Warning, WarningKind};
use sql::{Connector, Definition, Format, Hidden, Job, Reading, Table};

pub(super) struct Migration {
    /// The one at its end.
    format: u32,
    input: usize,
    from: Vec<u8>,
}

impl Migration {
    pub(super) const fn new(format: u32) -> Self {
        Self { format, input: 0, from: Vec::new() }
    }

    /// Moves a batch of rows. False if none was left.
    pub(super) fn step(
        &mut self,
        pipeline: &mut Pipeline<'_>,
        output: &mut Output,
        next: &mut Checkpoint,
    ) -> Result<bool, Stop> {
        while next.format < FORMAT
            && let Some(input) = pipeline.inputs.get_mut(self.input)
        {
            let (state, topic) = (&mut pipeline.dataflow.state, input.table.topic.clone());
            if let Some(upserts) = &mut input.upserts {
                if let Some(Migrated { corrections, is_doubtful }) =
                    upserts.migrate(&mut self.from, pipeline.schemas, state)?
                {
                    next.extension.doubts.extend(is_doubtful.then(|| format!("took the record keys of {topic} for primary keys, and they differ, so it may have lost rows or missed deletions")));
                    input.decoder.fetch(corrections.iter(), pipeline.schemas)?;
                    pipeline.push(self.input, (&corrections, &topic), output)?;
                    return Ok(true);
                } else if self.format == FORMAT && upserts.delete_obsolete(state)? {
                    return Ok(true);
                }
            }
            (self.input, self.from) = (self.input + 1, Vec::new());
        }
        next.format = next.format.max(self.format);
        Ok(false)
    }
}

/// Notes the faults of earlier releases that can have affected a job, and that left no trace to correct.
pub(super) fn begin(job: &Job, definition: &Definition, checkpoint: &mut Checkpoint, format: u32) {
    let (sources, counts) = (&job.query.sources, checkpoint.counts);
    let has_grown = |table: &Table| {
        checkpoint.topics.get(&table.topic).is_some_and(|own| own.positions.len() > own.starts.len().max(1))
    };
    let writes_event_time = job.is_stateful()
        && job.event_times.iter().any(|column| column == Hidden::Rowtime.name())
        && job.query.schema.index_of(Hidden::Rowtime.name()).is_err();
    // Each with the first format that is free of it.
    let all = [
        (
            2,
            counts.dead_letters > 0 && sources.iter().any(|source| source.is_timed),
            "may have rejected valid records as late or as too far ahead",
        ),
        (
            2,
            sources.iter().any(|source| source.reading == Reading::Versions),
            "may have joined outdated versions, or lost those of deleted keys",
        ),
        (
            2,
            job.inputs().any(|table| !table.is_declared && table.value.format == Format::Avro),
            "ignored Avro's defaults and aliases",
        ),
        (
            2,
            job.inputs().any(|table| table.connector.is_topic() && !table.key.is_empty()),
            "ignored any tombstone whose key had another spelling or partition than its row",
        ),
        (
            3,
            job.inputs().any(|table| {
                table.connector == Connector::UpsertKafka && table.key.is_empty() && has_grown(table)
            }),
            "ignored any tombstone in another partition than its row",
        ),
        (
            3,
            !definition.began_in_format_2 && writes_event_time,
            "gave its records the clock instead of their event time, so jobs that read their $rowtime may find the next ones late",
        ),
    ];
    if checkpoint.format < format && definition.format == Some(checkpoint.format) {
        checkpoint.extension.doubts.clear();
    }
    let applies = |(free, holds, _): &(u32, bool, &str)| {
        *holds && (checkpoint.format + 1..=format).contains(free) && counts.records_in > 0
    };
    checkpoint.extension.doubts.extend(all.into_iter().filter(applies).map(|(.., doubt)| doubt.to_owned()));
    checkpoint.format = checkpoint.format.max(2);
}

/// Storing the definition again accepts the result as it is.
pub(super) fn warnings(definition: &Definition, checkpoint: &Checkpoint) -> impl Iterator<Item = Warning> {
    let doubts = checkpoint.extension.doubts.iter().filter(|_| definition.format < Some(checkpoint.format));
    doubts.map(|doubt| needs_rebuild(doubt, ", or replace the job without that to accept its result"))
}

fn needs_rebuild(doubt: &str, alternative: &str) -> Warning {
    Warning {
        kind: WarningKind::NeedsRebuild,
        cause: format!("an earlier release {doubt}"),
        remedy: format!("Run the job's statement with --rebuild{alternative}"),
    }
}

/// A stored row is decoded again when it is retracted. Release 0.1.0 has decoded some values differently, and a job that it
/// began went on doing so. No migration can correct what those have contributed to the state.
pub(super) fn obstacle(
    pipeline: &Pipeline<'_>,
    definition: &Definition,
    checkpoint: &Checkpoint,
) -> Result<Option<Warning>, Stop> {
    for Input { table, upserts, .. } in
        pipeline.inputs.iter().filter(|_| !definition.began_in_format_2 && checkpoint.format < FORMAT)
    {
        if let Some(upserts) = upserts
            && (checkpoint.counts.dead_letters > 0
                || upserts.has_row(|row| is_read_differently(row, table), &pipeline.dataflow.state)?)
        {
            return Ok(Some(needs_rebuild(
                &format!("has read rows of `{}` that this one could not retract", table.name),
                "",
            )));
        }
    }
    Ok(None)
}

/// Whether a row may have a FLOAT of Avro for a DOUBLE, invalid UTF-8, or nested JSON with whitespace for a STRING.
fn is_read_differently(row: &Record, table: &Table) -> bool {
    let named = |name: &str| table.fields().iter().find(|field| field.name() == name);
    let has = |of: &DataType, name: &str| sql::types::name(of).contains(name);
    if Payload::value(row).framed().is_some() {
        return table.is_declared && table.fields().iter().any(|field| has(field.data_type(), "DOUBLE"));
    }
    let Ok(text) = str::from_utf8(row.value.as_deref().unwrap_or_default()) else { return true };
    JsonText::parse(text).ok().and_then(JsonText::members).into_iter().flatten().any(|(name, value)| {
        value.raw().starts_with(['{', '['])
            && minified(value.raw()) != value.raw()
            && name
                .string()
                .and_then(|name| named(&name))
                .is_some_and(|field| has(field.data_type(), "STRING"))
    })
}
