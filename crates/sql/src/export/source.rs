//! An input of a job in Flink: a table of the topic, and over it a view with the columns that the query expects.
//!
//! Flink's JSON format reads one style of timestamps, and either fails at a bad value or takes it for NULL. So the table
//! has scalar fields as text, and the view converts them and leaves out the records that the job rejects.

use super::handover::{Export, Handover, TopicFacts};
use crate::encoding::{Envelope, Format, IGNORE_RECORD_KEY, TIMESTAMP_FORMAT};
use crate::parser::{Definition, Origin, Rewriting, create_table, literal, primary_key, quote};
use crate::plan::Job;
use crate::table::{Connector, Hidden, RecordKey, Table};
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, Field, Schema};
use dataflow::END;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The hidden columns that Flink has as metadata, with their keys.
pub(super) const METADATA: [(Hidden, &str); 4] = [
    (Hidden::Rowtime, "timestamp"),
    (Hidden::Partition, "partition"),
    (Hidden::Offset, "offset"),
    (Hidden::Headers, "headers"),
];
/// The column with the bytes of a key that has no columns.
pub(super) const RAW_KEY: &str = "$bytes";
const TIME: &str = "`$time`";

pub(super) struct Source<'a> {
    pub(super) export: &'a Export<'a>,
    pub(super) job: &'a Job,
    pub(super) handover: &'a Handover,
    /// As [`readable`] returns it.
    pub(super) table: &'a Table,
    /// Its definition and the text of that. Both are empty for a topic.
    pub(super) declared: &'a Definition,
    pub(super) statement: &'a str,
    pub(super) rowtime_delay_millis: i64,
}

/// The table as Flink has to declare it to read what the topic has.
pub(super) fn readable(table: &Table, facts: &TopicFacts, needs_key: bool) -> Result<Table> {
    let (mut table, is_upsert) = (table.clone(), table.connector == Connector::UpsertKafka);
    if [Format::Json, Format::Avro].contains(&table.value.format)
        && let Some(format) = facts.format.filter(|format| *format != table.value.format)
    {
        (table.value.format, table.value.options) = (format, BTreeMap::new());
    }
    if [Format::Protobuf, Format::JsonSchema].contains(&table.value.format)
        || (facts.format == Some(Format::Avro) && table.envelope() == Some(Envelope::Debezium))
    {
        return Err(Error::new(format!(
            "the job cannot be exported: Flink lacks the format of {}. Copy it to a JSON topic with a job",
            table.topic
        )));
    }
    if let Some(column) =
        facts.encoded_column.as_ref().filter(|_| table.envelope() == Some(Envelope::Debezium))
    {
        return Err(Error::new(format!(
            "the job cannot be exported: Flink does not decode `{column}` of {} by Debezium's schema. Copy it to a JSON topic with a job",
            table.topic
        )));
    }
    let is_text = table.value.format.name().ends_with("json") || table.value.format == Format::Csv;
    // Flink would also skip a valid update that has no `before`.
    let skips =
        is_text && !table.value.is("fail-on-missing-field") && !super::differences::needs_before(&table);
    let options = [
        (skips, "ignore-parse-errors", "true"),
        (facts.has_iso_times, TIMESTAMP_FORMAT, "ISO-8601"),
        (facts.has_wrapped_events && table.envelope() == Some(Envelope::Debezium), "schema-include", "true"),
    ];
    table.value.options.extend(
        options.into_iter().filter(|one| one.0).map(|(_, name, value)| (name.to_owned(), value.to_owned())),
    );
    let is_opaque = is_upsert && facts.has_opaque_keys && table.record_key.encoding.format == Format::Json;
    let raw = crate::encoding::Encoding { format: Format::Raw, ..Default::default() };
    if is_opaque && matches!(&table.key_fields()[..], [only] if *only.data_type() == DataType::Utf8) {
        table.record_key.encoding = raw;
    } else if is_opaque || (table.key_names().is_empty() && (is_upsert || needs_key)) {
        let key = RecordKey {
            encoding: raw,
            fields: vec![RAW_KEY.to_owned()],
            prefix: String::new(),
            is_exclusive: true,
        };
        table = with_key(&table, vec![Field::new(RAW_KEY, DataType::Binary, true)], key);
    }
    Ok(table)
}

/// A table with more columns, which are its record key.
pub(super) fn with_key(table: &Table, fields: Vec<Field>, record_key: RecordKey) -> Table {
    let key = if table.connector == Connector::UpsertKafka { record_key.fields.clone() } else { Vec::new() };
    let (field_count, all) = (
        table.field_count + fields.len(),
        fields.into_iter().map(Arc::new).chain(table.schema.fields().iter().cloned()),
    );
    Table {
        key,
        record_key,
        field_count,
        schema: Arc::new(Schema::new(all.collect::<Vec<_>>())),
        ..table.clone()
    }
}

/// The options that every table of a topic has.
pub(super) fn topic_options(export: &Export<'_>, table: &Table) -> BTreeMap<String, String> {
    let mut options = table.layout_options();
    options.retain(|key, _| !key.ends_with(IGNORE_RECORD_KEY));
    for part in ["key", "value"] {
        let format =
            options.get(&format!("{part}.format")).filter(|format| format.ends_with("-confluent")).cloned();
        options.extend(format.map(|format| (format!("{part}.{format}.url"), export.registry.to_owned())));
    }
    options.extend(
        [
            ("connector", table.connector.name()),
            ("topic", &table.topic),
            ("properties.bootstrap.servers", export.servers),
        ]
        .map(owned),
    );
    options
}

pub(super) fn owned((key, value): (&str, &str)) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

/// The type with which Flink's format has a field. Its Avro formats lack `TIMESTAMP_LTZ`.
pub(super) fn stored_type(table: &Table, field: &Field) -> String {
    let name = types::name(field.data_type());
    match table.value.format {
        Format::Avro => name.replace("TIMESTAMP_LTZ(", "TIMESTAMP("),
        Format::PlainAvro if table.required.contains(field.name()) => name + " NOT NULL",
        Format::Json
        | Format::Protobuf
        | Format::JsonSchema
        | Format::PlainAvro
        | Format::Csv
        | Format::Raw
        | Format::Changelog(_) => name,
    }
}

/// Whether the job leaves out a record with a bad value in a field.
fn rejects_invalid(source: &crate::Source, field: &Field) -> bool {
    source.schema.index_of(field.name()).is_ok()
        && source.table.as_ref().is_some_and(|table| !table.value.is("ignore-parse-errors"))
}

impl Source<'_> {
    /// `carried` are further columns of the view: their names, and the columns that they repeat.
    pub(super) fn statements(&self, carried: &[(String, String)]) -> Result<[String; 2]> {
        let (table, mut rewriting) = (self.table, Rewriting::default());
        let sources = || {
            self.job
                .query
                .sources
                .iter()
                .filter(|source| source.table.as_ref().is_some_and(|own| own.name == table.name))
        };
        let (mut elements, mut names, mut conditions) = (Vec::new(), Vec::new(), Vec::new());
        for field in table.fields() {
            let (name, converted) = (quote(field.name()), self.converted(field));
            elements.push(format!(
                "{name} {}",
                if converted.is_some() { "STRING".to_owned() } else { stored_type(table, field) }
            ));
            let is_checked = sources().any(|source| rejects_invalid(source, field));
            let condition = |value| format!("({} IS NULL OR {value} IS NOT NULL)", self.text(field));
            conditions.extend(converted.as_ref().filter(|_| is_checked).map(condition));
            rewriting.columns.extend(converted.map(|value| (field.name().clone(), value)));
            names.push(field.name().clone());
        }
        for (hidden, key) in METADATA {
            elements.push(format!(
                "{} {} METADATA FROM {} VIRTUAL",
                quote(hidden.name()),
                types::name(hidden.field().data_type()),
                literal(key)
            ));
            names.push(hidden.name().to_owned());
        }
        elements.extend(self.derived(&mut rewriting)?);
        names.extend(
            self.declared
                .columns
                .iter()
                .filter(|column| !matches!(column.origin, Origin::Field(_)))
                .map(|column| column.name.value.clone()),
        );
        if sources().any(|source| source.is_timed) {
            elements.extend(self.watermark(&mut rewriting, &mut conditions)?);
        }
        elements.extend(primary_key(table.key.iter()));
        let column = |(name, of): (&String, &String)| match rewriting.columns.get(of) {
            None if name == of => quote(name),
            value => format!("{} AS {}", value.cloned().unwrap_or_else(|| quote(of)), quote(name)),
        };
        let columns: Vec<_> =
            carried.iter().map(|(name, of)| (name, of)).chain(names.iter().zip(&names)).map(column).collect();
        let (base, filter) =
            (format!("{}$topic", table.name), if conditions.is_empty() { "" } else { "\nWHERE " });
        let view = format!(
            "CREATE VIEW {} AS SELECT\n  {}\nFROM {}{filter}{}",
            quote(&table.name),
            columns.join(",\n  "),
            quote(&base),
            conditions.join("\n  AND ")
        );
        Ok([create_table(&base, &elements, self.options().iter()), view])
    }

    /// Adds the values of metadata and computed columns to the rewriting, and returns the elements that they need.
    fn derived(&self, rewriting: &mut Rewriting) -> Result<Vec<String>> {
        let mut elements = Vec::new();
        for column in &self.declared.columns {
            let Origin::Metadata(of, key, _) = &column.origin else { continue };
            let (name, of) = (&column.name.value, types::name(of));
            // Flink allows one column for each key.
            match Hidden::of_metadata(key) {
                Ok(hidden) => rewriting
                    .columns
                    .extend([(name.clone(), format!("CAST({} AS {of})", quote(hidden.name())))]),
                Err(_) => {
                    elements.push(format!("{} {of} METADATA FROM {} VIRTUAL", quote(name), literal(key)))
                }
            }
        }
        for column in
            self.declared.columns.iter().filter(|column| matches!(column.origin, Origin::Computed(_)))
        {
            let origin = rewriting.apply(self.statement, Some(column.span))?;
            rewriting
                .columns
                .insert(column.name.value.clone(), format!("({})", origin["AS".len()..].trim_start()));
        }
        Ok(elements)
    }

    /// The text of a field, which is NULL for an empty cell.
    fn text(&self, field: &Field) -> String {
        let name = quote(field.name());
        if self.table.value.format == Format::Csv { format!("NULLIF(TRIM({name}), '')") } else { name }
    }

    /// The value of a field that the table has as text. It is NULL if the text is invalid.
    fn converted(&self, field: &Field) -> Option<String> {
        let (name, of, table) = (self.text(field), field.data_type(), self.table);
        if ![Format::Json, Format::Csv].contains(&table.value.format)
            || table.key_names().contains(field.name())
            || table.is_updating()
        {
            return None;
        }
        let DataType::Timestamp(unit, zone) = of else {
            let text = if of.is_integer() {
                format!(r"REGEXP_EXTRACT({name}, '^([-+]?\d+)(\.0*)?$', 1)")
            } else {
                name
            };
            return (of.is_numeric() || [DataType::Boolean, DataType::Date32].contains(of))
                .then(|| format!("TRY_CAST({text} AS {})", types::name(of)));
        };
        let part =
            |group| format!(r"REGEXP_EXTRACT({name}, '^(.{{10}}.*?)(?:Z|([-+])(\d\d):?(\d\d))?$', {group})");
        let minutes = format!(
            "COALESCE(TRY_CAST({0} || {1} AS INT) * 60 + TRY_CAST({0} || {2} AS INT), 0)",
            part(2),
            part(3),
            part(4)
        );
        let digits = if *unit == arrow::datatypes::TimeUnit::Nanosecond { 9 } else { 6 };
        let utc = format!(
            "TIMESTAMPADD(MINUTE, -{minutes}, TRY_CAST(REPLACE({}, 'T', ' ') AS TIMESTAMP({digits})))",
            part(1)
        );
        let is_shifted = zone.is_some() && self.job.zone != dataflow::Zone::UTC;
        let time = if is_shifted {
            format!(
                "TO_TIMESTAMP_LTZ(DATE_FORMAT({utc}, 'yyyy-MM-dd HH:mm:ss.SSS'), 'yyyy-MM-dd HH:mm:ss.SSS', 'UTC')"
            )
        } else {
            utc
        };
        Some(format!("CAST({time} AS {})", types::name(of)))
    }

    /// Flink fails at an event time that is NULL, and one far ahead would make all later records late. Records that
    /// the job rejects must not advance the watermark either, and Flink computes it before the view leaves them out.
    fn watermark(&self, rewriting: &mut Rewriting, conditions: &mut Vec<String>) -> Result<Vec<String>> {
        let declared = self.declared.watermark.as_ref();
        if declared.is_none() && self.table.is_updating() {
            return Ok(vec![format!(
                "WATERMARK FOR `$rowtime` AS {}",
                self.with_ties(&self.delayed("`$rowtime`"))
            )]);
        }
        let name =
            &declared.map_or_else(|| Hidden::Rowtime.name().to_owned(), |own| own.column.value.clone());
        let time = rewriting.columns.insert(name.clone(), TIME.to_owned()).unwrap_or_else(|| quote(name));
        let is_local = declared.is_some()
            && (self.job.query.has_local_times
                || (self.table.value.format == Format::Avro
                    && !self.table.positions(std::slice::from_ref(name)).is_empty()));
        let (now, hours, of) = if is_local {
            ("LOCALTIMESTAMP", 15, "TIMESTAMP")
        } else {
            ("CURRENT_TIMESTAMP", 1, "TIMESTAMP_LTZ")
        };
        let is_valid = if self.table.is_updating() {
            format!("{time} IS NOT NULL")
        } else {
            format!("{time} <= {now} + INTERVAL '{hours}' HOUR")
        };
        let counts = [conditions.as_slice(), std::slice::from_ref(&is_valid)].concat().join("\n    AND ");
        conditions.extend((!self.table.is_updating()).then_some(is_valid));
        let watermark = match declared {
            Some(declared) => rewriting.apply(self.statement, Some(declared.span))?,
            None => self.delayed(TIME),
        };
        Ok(vec![
            format!(
                "{TIME} AS CAST(CASE WHEN {counts} THEN {time} ELSE CAST('1970-01-01 00:00:00' AS {of}(3)) END AS {of}(3))"
            ),
            format!("WATERMARK FOR {TIME} AS {}", self.with_ties(&watermark)),
        ])
    }

    /// A time less the delay of `$rowtime`. Flink allows at most three digits in the first field of an interval.
    fn delayed(&self, time: &str) -> String {
        let (seconds, millis) = (self.rowtime_delay_millis / 1_000, self.rowtime_delay_millis % 1_000);
        let [days, hours, minutes, seconds] =
            [seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60];
        format!(
            "{time} - INTERVAL '{days} {hours:02}:{minutes:02}:{seconds:02}.{millis:03}' DAY(3) TO SECOND"
        )
    }

    /// Flink emits the rows at its watermark, and drops later rows with their time. A job that waits for such ties behaves
    /// as Flink does with a watermark that is a millisecond lower.
    fn with_ties(&self, watermark: &str) -> String {
        if self.job.query.awaits_ties {
            format!("({watermark}) - INTERVAL '0.001' SECOND")
        } else {
            watermark.to_owned()
        }
    }

    fn options(&self) -> BTreeMap<String, String> {
        let (table, TopicFacts { log_starts, starts, positions, .. }) =
            (self.table, self.export.facts(&self.table.topic));
        let mut options = topic_options(self.export, table);
        // The rows of change events have their primary key.
        options.retain(|key, _| {
            !key.starts_with("key.") || table.envelope().is_none() || table.record_key.is_exclusive
        });
        options.extend([("properties.isolation.level", "read_committed")].map(owned));
        options.extend(table.is_bounded.then(|| owned(("scan.bounded.mode", "latest-offset"))));
        if self.job.query.sources.iter().any(|source| source.is_timed) {
            let idle = Some(table.idleness().millis).filter(|millis| *millis < END);
            options
                .extend(idle.map(|millis| owned(("scan.watermark.idle-timeout", &format!("{millis} ms")))));
            options.extend([("scan.watermark.emit.strategy", "on-event")].map(owned));
        }
        let first = |(partition, log_start): (i32, i64)| {
            (partition, starts.get(&partition).map_or(log_start, |start| log_start.max(*start)))
        };
        let offsets = if *self.handover == Handover::Continue {
            positions
        } else {
            log_starts.into_iter().map(first).collect()
        };
        let offsets: Vec<_> = offsets
            .iter()
            .map(|(partition, offset)| format!("partition:{partition},offset:{offset}"))
            .collect();
        if table.connector == Connector::Kafka {
            options.extend(
                [
                    ("scan.startup.mode", "specific-offsets"),
                    ("scan.startup.specific-offsets", &offsets.join(";")),
                ]
                .map(owned),
            );
        }
        options
    }
}
