//! What keeps Flink from continuing a job: constructs that it lacks, and those for which it gives other rows.

use super::Export;
use crate::encoding::{Envelope, Format};
use crate::parser::{Origin, Relation};
use crate::plan::{Job, Key, Reading, Relations};
use crate::table::{Connector, Hidden, Table};
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, TimeUnit};

/// Fails if Flink could not run the job. `text` has its statements.
pub(super) fn check_constructs(job: &Job, text: &str) -> Result<()> {
    if job.inputs().any(|table| table.connector == Connector::PostgresCdc) {
        return Err(Error::new(
            "a job with postgres-cdc cannot be exported: copy the table to a topic, and export a job that reads that",
        ));
    }
    let lacks = [
        (tables(job, Reading::Lookup).next().is_some(), "FOR SYSTEM_TIME AS OF PROCTIME() on a topic"),
        (text.contains(Hidden::Key.name()) || text.contains(Hidden::Value.name()), "$key and $value"),
        (
            job.target.connector == Connector::UpsertKafka
                && job.target.key.is_empty()
                && job.key != Key::OfRecord,
            "an updating result without a PRIMARY KEY",
        ),
        (
            tables(job, Reading::Versions).any(|table| table.key.is_empty()),
            "FOR SYSTEM_TIME AS OF on a table without a PRIMARY KEY",
        ),
        (
            [&job.target.value, &job.target.record_key.encoding]
                .iter()
                .any(|one| [Format::Protobuf, Format::JsonSchema].contains(&one.format)),
            "the formats proto-registry and json-registry",
        ),
    ];
    let lacked = lacks.into_iter().find_map(|(is_used, what)| is_used.then_some(what)).or(job.unportable);
    lacked.map_or(Ok(()), |what| Err(Error::new(format!("the job cannot be exported: Flink lacks {what}"))))
}

/// Whether Flink is to keep the latest row of each primary key, as the job does. That removes duplicate change events, but gives
/// a deletion the time of the deleted row, which a versioned table must not have.
pub(super) fn normalizes_events(job: &Job) -> bool {
    let has_events = |table: &Table| table.envelope().is_some();
    job.inputs().filter(|table| has_events(table)).all(|table| !table.key.is_empty())
        && tables(job, Reading::Changes).any(has_events)
}

/// Where valid input that is in time gives other rows in Flink. Fails if there are any, unless the export allows them.
pub(super) fn in_rows(export: &Export<'_>, job: &Job, relations: &Relations) -> Result<Vec<String>> {
    let is_normalized = normalizes_events(job);
    let has_exact_deletions = |table: &Table| {
        table.envelope().is_some() && !is_normalized && is_timed_by_metadata(table, relations)
    };
    let versioned =
        tables(job, Reading::Versions).filter(|table| table.is_updating() && !has_exact_deletions(table));
    let versioned = versioned.map(|table| {
        format!(
            "Flink ignores a deletion in the versioned table `{}`, or also applies it to earlier rows",
            table.name
        )
    });
    let with_metadata = tables(job, Reading::Changes).filter(|table| {
        !is_normalized && table.envelope().is_some() && job.metadata_readers.contains(&table.name)
    });
    let with_metadata = with_metadata.map(|table| {
        format!(
            "Flink gives an old row of `{}` the METADATA of the event that changes it, and keeps deleted rows, unless all change events have a PRIMARY KEY",
            table.name
        )
    });
    let resolved = job.inputs().filter(|table| export.facts(&table.topic).has_defaults).map(|table| {
        format!("Flink does not apply the defaults and aliases of the Avro schema of `{}`", table.name)
    });
    let mut all: Vec<_> = versioned.chain(with_metadata).chain(resolved).chain(in_times(job)).collect();
    all.extend(job.inputs().filter_map(|table| in_events(export, table)));
    all.extend(export.facts(&job.target.topic).null_key.map(|column| {
        format!("Flink stops at a row whose key `{column}` is NULL: give it a value with COALESCE, or filter it out")
    }));
    let repeating =
        job.inputs().filter(|table| carries_headers(job) && export.facts(&table.topic).repeats_headers);
    all.extend(repeating.map(|table| {
        format!("Flink keeps only the last header with a name, and `{}` repeats one", table.name)
    }));
    all.extend(job.divergences.iter().map(|&text| text.to_owned()));
    all.dedup();
    if all.is_empty() || export.allows_differences {
        return Ok(all);
    }
    Err(Error::new(format!(
        "the job is not exported, because its result could change: {}. --allow-differences exports it all the same",
        all.join("; ")
    )))
}

/// Whether the records that a job writes have the headers of those that it reads.
pub(super) fn carries_headers(job: &Job) -> bool {
    !job.is_stateful() && !job.query.is_updating && job.target.connector.is_topic()
}

/// Whether Flink rejects an update of the table without the old row, which a job finds by its key.
pub(super) fn needs_before(table: &Table) -> bool {
    matches!(table.envelope(), Some(Envelope::Debezium | Envelope::DebeziumAvro | Envelope::Ogg))
}

/// A job retracts the row that it has stored, and Flink the one in the event.
fn in_events(export: &Export<'_>, table: &Table) -> Option<String> {
    let (name, facts) = (&table.name, export.facts(&table.topic));
    if table.envelope().is_some() && table.key.is_empty() {
        Some(format!(
            "`{name}` has no PRIMARY KEY, so Flink counts wrongly where the job would stop: if its topic begins mid-stream, repeats events or changes columns"
        ))
    } else {
        (needs_before(table) && (facts.lacks_before || table.value.is("ignore-parse-errors"))).then(|| {
            format!(
                "Flink cannot apply an update of `{name}` without `before`: the source has to log whole rows"
            )
        })
    }
}

/// Flink's Avro formats lack `TIMESTAMP_LTZ`, and the script converts that of a text by way of milliseconds.
fn in_times(job: &Job) -> impl Iterator<Item = String> {
    let read = job
        .query
        .sources
        .iter()
        .filter_map(|source| Some((source.table.as_ref()?, source.schema.fields().to_vec(), true)));
    let written = (&job.target, job.target.fields().to_vec(), false);
    read.chain([written]).filter(|_| job.zone != dataflow::Zone::UTC).filter_map(
        move |(table, used, is_read)| {
            let is_avro = table.value.format == Format::Avro || (is_read && table.value.reader_id.is_some());
            let differs = |of: &DataType| {
                let is_converted = is_read
                    && !table.is_updating()
                    && [Format::Json, Format::Csv].contains(&table.value.format);
                if is_avro {
                    types::has_instant(of)
                } else {
                    is_converted
                        && matches!(
                            of,
                            DataType::Timestamp(TimeUnit::Microsecond | TimeUnit::Nanosecond, Some(_))
                        )
                }
            };
            let mut fields =
                table.fields().iter().filter(|field| used.iter().any(|one| one.name() == field.name()));
            let name = fields.find(|field| differs(field.data_type()))?.name();
            let effect = if is_avro { "takes it for a local time" } else { "cuts off its microseconds" };
            Some(format!(
                "`{name}` of `{}` is TIMESTAMP_LTZ, and in the time zone {} Flink {effect}",
                table.name, job.zone
            ))
        },
    )
}

/// What Flink does with bad and late input, and what the script leaves to its user.
pub(super) fn warnings(job: &Job, target: &Table) -> impl Iterator<Item = String> + use<> {
    let all = [
        (
            job.query.sources.iter().any(|source| source.is_timed),
            "Flink does not close the last window of a quiet topic, may find other records late, and stamps its records with the clock. \
             An empty partition, or a parallelism above the partition count, holds its watermark until the idle timeout",
        ),
        (
            job.inputs().any(Table::is_updating),
            "in a table with updates, Flink takes a bad value for NULL, and a replay lacks the versions that compaction has removed",
        ),
        (job.inputs().any(needs_before), "Flink stops at a change event that is malformed or lacks `before`"),
        (job.is_stateful() && !target.key.is_empty(), "Flink stops at a row whose key is NULL"),
        (carries_headers(job), "Flink keeps only the last header with a name"),
        (!target.connector.is_topic(), "fill in the secrets of the sink, and add its connector to Flink"),
        (
            true,
            "Flink writes no dead letters, and stops if an expression fails; add this cluster's security settings as 'properties.…'",
        ),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned())
}

fn tables(job: &Job, reading: Reading) -> impl Iterator<Item = &Table> {
    let sources = job.query.sources.iter().filter(move |source| source.reading == reading);
    sources.filter_map(|source| source.table.as_ref())
}

/// Whether the event time of a deletion is its own, and not a column of its old row.
fn is_timed_by_metadata(table: &Table, relations: &Relations) -> bool {
    let Some((Relation::Table(declared), _)) = relations.get(&table.name) else { return true };
    let time = declared.watermark.as_ref().map(|watermark| &watermark.column.value);
    let mut columns = declared.columns.iter().filter(|column| Some(&column.name.value) == time);
    columns.all(|column| matches!(column.origin, Origin::Metadata(..)))
}
