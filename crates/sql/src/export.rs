//! The script with which Apache Flink runs a job.

use crate::connector::{Connector, Format};
use crate::definition::{Definition, Secrets};
use crate::parser::{self, Kind, Relation, literal, quote, with_quoted_names};
use crate::plan::{DEFAULT_WATERMARK, Job, Reading, declared_table, published};
use crate::{Error, Hidden, Result, Table};
use arrow::datatypes::{DataType, FieldRef};
use datafusion_sql::sqlparser::ast::Ident;
use std::collections::BTreeMap;

/// What the script needs besides the definition.
pub struct Export<'a> {
    /// The name of the job.
    pub name: &'a str,
    /// The bootstrap servers.
    pub servers: &'a str,
    /// The job's positions, by topic and partition. A job without state continues there.
    pub positions: BTreeMap<(String, i32), i64>,
}

/// The hidden columns that Flink has as metadata, with their keys and types.
const METADATA: [(Hidden, &str, &str); 4] = [
    (Hidden::Rowtime, "timestamp", "TIMESTAMP_LTZ(3)"),
    (Hidden::Partition, "partition", "INT"),
    (Hidden::Offset, "offset", "BIGINT"),
    (Hidden::Headers, "headers", "MAP<STRING, BYTES>"),
];

impl Export<'_> {
    /// The script, and warnings about it.
    ///
    /// # Errors
    /// If the job uses something that Flink lacks.
    pub fn script(&self, definition: &Definition) -> Result<(String, Vec<String>)> {
        let (job, (relations, write)) = (definition.plan(&Secrets::new())?, definition.parse()?);
        let text = definition.relations.iter().chain([&definition.statement]).cloned().collect::<String>();
        refuse(&job, &text)?;
        let mut statements = self.settings(definition);
        for (name, declaration) in &definition.topics {
            if relations.contains_key(name) {
                return Err(Error::new(format!(
                    "Flink cannot have a view and a table named `{name}`: rename the view"
                )));
            }
            statements.extend(self.source(
                &job,
                &published(name, declaration)?,
                (&parser::Definition::default(), ""),
                &text,
            )?);
        }
        for statement in &definition.relations {
            let Kind::Create { name, definition: Relation::Table(table), .. } =
                parser::parse_one(statement)?.kind
            else {
                statements.push(with_quoted_names(statement, None)?);
                continue;
            };
            if name.value != write.target.value {
                statements.extend(self.source(
                    &job,
                    &declared_table(&name.value, &table, None)?.0,
                    (&table, statement),
                    &text,
                )?);
            }
        }
        statements.push(create(&job.target.name, job.target.elements(), self.sink_options(&job.target)));
        let query = with_quoted_names(&definition.statement, Some(write.query_span))?;
        statements.push(format!("INSERT INTO {}{}\n{query}", quote(&job.target.name), list(&write.columns)));
        Ok((statements.join(";\n\n") + ";\n", self.warnings(&job)))
    }

    fn settings(&self, definition: &Definition) -> Vec<String> {
        let ttl = definition.ttl_millis.map(|millis| format!("{millis} ms"));
        let all = [
            ("pipeline.name", Some(self.name)),
            ("table.local-time-zone", Some("UTC")),
            ("table.column-expansion-strategy", Some("EXCLUDE_ALIASED_VIRTUAL_METADATA_COLUMNS")),
            ("table.exec.source.idle-timeout", Some("5 s")),
            ("table.exec.state.ttl", ttl.as_deref()),
            ("execution.checkpointing.interval", Some("10 s")),
        ];
        all.into_iter()
            .filter_map(|(key, value)| Some(format!("SET {} = {}", literal(key), literal(value?))))
            .collect()
    }

    fn continues(&self, job: &Job) -> bool {
        !job.is_stateful() && !job.query.is_updating && !self.positions.is_empty()
    }

    fn warnings(&self, job: &Job) -> Vec<String> {
        let has_schemas = job.inputs().chain([&job.target]).any(|table| table.format == Format::Avro);
        let sources = || job.inputs();
        let times = |table: &Table| {
            let is_time = |field: &&FieldRef| matches!(field.data_type(), DataType::Timestamp(..));
            table.fields().iter().filter(is_time).map(|field| field.name().clone()).collect::<Vec<_>>()
        };
        let all = [
            (
                !self.continues(job)
                    && (job.target.format == Format::Debezium
                        || times(&job.target).iter().any(|time| job.target.key.contains(time))),
                "Flink's rows would not replace those that the job has written: give the sink an empty topic",
            ),
            (
                sources().any(|table| !table.has_iso_times && !times(table).is_empty()),
                "for timestamps with a T, Flink's sources need 'value.json.timestamp-format.standard' = 'ISO-8601'",
            ),
            (
                sources().any(|table| table.connector == Connector::UpsertKafka && !table.key.is_empty()),
                "for record keys that are not JSON objects, Flink's sources need 'key.format' = 'raw'",
            ),
            (
                job.query.sources.iter().any(|source| source.is_timed),
                "Flink does not close the last window of a quiet topic",
            ),
            (!self.continues(job), "Flink reads the inputs from their start, and writes all results again"),
            (
                !job.target.connector.is_topic(),
                "fill in the secrets of the sink, and add its connector to Flink",
            ),
            (has_schemas, "fill in the URL of the schema registry; Flink reads only Avro with it"),
            (
                true,
                "Flink stops at a record that it cannot decode, and drops late ones; add this cluster's security settings as 'properties.…'",
            ),
        ];
        all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }

    /// An upsert table needs a key in Flink. Without a declared one it gets the record's, and a view that hides it.
    fn source(
        &self,
        job: &Job,
        table: &Table,
        (declared, statement): (&parser::Definition, &str),
        text: &str,
    ) -> Result<Vec<String>> {
        let is_timed =
            job.query.sources.iter().any(|source| {
                source.is_timed && source.table.as_ref().is_some_and(|own| own.name == table.name)
            });
        let written = |span: &_| with_quoted_names(statement, Some(*span));
        let mut elements: Vec<String> =
            declared.columns.iter().map(|column| written(&column.span)).collect::<Result<_>>()?;
        let mut names: Vec<String> =
            declared.columns.iter().map(|column| quote(&column.name.value)).collect();
        if elements.is_empty() {
            elements = table.elements().into_iter().take(table.field_count()).collect();
            names = table.fields().iter().map(|field| quote(field.name())).collect();
        }
        let has_default_watermark = is_timed && declared.watermark.is_none();
        for (hidden, key, of) in METADATA {
            if text.contains(hidden.name()) || (hidden == Hidden::Rowtime && has_default_watermark) {
                elements.push(format!(
                    "{} {of} METADATA FROM {} VIRTUAL",
                    quote(hidden.name()),
                    literal(key)
                ));
                names.push(quote(hidden.name()));
            }
        }
        let (mut options, lacks_key) = (
            self.source_options(job, table),
            table.connector == Connector::UpsertKafka && table.key.is_empty(),
        );
        elements.extend(table.elements().into_iter().skip(table.field_count()));
        elements.extend(
            has_default_watermark.then(|| format!("WATERMARK FOR `$rowtime` AS {DEFAULT_WATERMARK}")),
        );
        elements.extend(declared.watermark_span.as_ref().map(written).transpose()?);
        if !lacks_key {
            return Ok(vec![create(&table.name, elements, options)]);
        }
        elements.splice(..0, ["`$key` STRING".to_owned()]);
        elements.push("PRIMARY KEY (`$key`) NOT ENFORCED".to_owned());
        options.retain(|(key, _)| key != "key.format");
        options.extend([("key.format", "raw"), ("value.fields-include", "EXCEPT_KEY")].map(option));
        let keyed = format!("{}$keyed", table.name);
        Ok(vec![
            create(&keyed, elements, options),
            format!(
                "CREATE VIEW {} AS SELECT {} FROM {}",
                quote(&table.name),
                names.join(", "),
                quote(&keyed)
            ),
        ])
    }

    fn topic_options(&self, table: &Table) -> Vec<(String, String)> {
        let format = table.format.name();
        let mut options = [
            ("connector", table.connector.name()),
            ("topic", &table.topic),
            ("properties.bootstrap.servers", self.servers),
        ]
        .map(option)
        .to_vec();
        options.extend((table.connector == Connector::UpsertKafka).then(|| option(("key.format", "json"))));
        options.push(option(("value.format", format)));
        options.extend(
            table
                .has_iso_times
                .then(|| (format!("value.{format}.timestamp-format.standard"), "ISO-8601".to_owned())),
        );
        options.extend(
            (table.format == Format::Avro)
                .then(|| option(("value.avro-confluent.url", "http://REGISTRY:8081"))),
        );
        options
    }

    fn source_options(&self, job: &Job, table: &Table) -> Vec<(String, String)> {
        let mut options = self.topic_options(table);
        options.push(option(("properties.isolation.level", "read_committed")));
        options.extend(table.is_bounded.then(|| option(("scan.bounded.mode", "latest-offset"))));
        let own = self.positions.iter().filter(|((topic, _), _)| *topic == table.topic);
        let offsets: Vec<_> =
            own.map(|((_, partition), offset)| format!("partition:{partition},offset:{offset}")).collect();
        if self.continues(job) {
            options.extend(
                [
                    ("scan.startup.mode", "specific-offsets"),
                    ("scan.startup.specific-offsets", &offsets.join(";")),
                ]
                .map(option),
            );
        } else if table.connector == Connector::Kafka {
            options.push(option((
                "scan.startup.mode",
                if table.starts_at_end { "latest-offset" } else { "earliest-offset" },
            )));
        }
        options
    }

    fn sink_options(&self, table: &Table) -> Vec<(String, String)> {
        if !table.connector.is_topic() {
            let name = if table.connector == Connector::OpenSearch {
                "opensearch-2"
            } else {
                table.connector.name()
            };
            let format = (table.connector == Connector::Http).then(|| option(("format", "json")));
            return [option(("connector", name))]
                .into_iter()
                .chain(table.options.clone())
                .chain(format)
                .collect();
        }
        let transactions = [
            ("sink.delivery-guarantee", "exactly-once"),
            ("sink.transactional-id-prefix", &format!("flink.{}", self.name)),
            ("properties.transaction.timeout.ms", "900000"),
        ];
        // Keys are compared as bytes, and Flink would write 10 as 1E+1.
        let plain = (table.connector == Connector::UpsertKafka)
            .then_some(("key.json.encode.decimal-as-plain-number", "true"));
        self.topic_options(table)
            .into_iter()
            .chain(transactions.into_iter().chain(plain).map(option))
            .collect()
    }
}

fn refuse(job: &Job, text: &str) -> Result<()> {
    if job.inputs().any(|table| table.connector == Connector::PostgresCdc) {
        return Err(Error::new(
            "a job with postgres-cdc cannot be exported: copy the table to a topic, and export a job that reads that",
        ));
    }
    let lacks = [
        (
            job.query.sources.iter().any(|source| source.reading == Reading::Lookup),
            "FOR SYSTEM_TIME AS OF PROCTIME() on a topic",
        ),
        (text.contains(Hidden::Key.name()) || text.contains(Hidden::Value.name()), "$key and $value"),
        (
            job.target.connector == Connector::UpsertKafka && job.target.key.is_empty(),
            "an updating result without a PRIMARY KEY",
        ),
    ];
    lacks.into_iter().find(|(is_used, _)| *is_used).map_or(Ok(()), |(_, what)| {
        Err(Error::new(format!("the job cannot be exported: Flink lacks {what}")))
    })
}

fn option((key, value): (&str, &str)) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

fn list(names: &[Ident]) -> String {
    if names.is_empty() {
        String::new()
    } else {
        format!(" ({})", names.iter().map(|name| quote(&name.value)).collect::<Vec<_>>().join(", "))
    }
}

fn create(name: &str, elements: Vec<String>, options: Vec<(String, String)>) -> String {
    let options: Vec<_> =
        options.iter().map(|(key, value)| format!("{} = {}", literal(key), literal(value))).collect();
    format!(
        "CREATE TABLE {} (\n  {}\n) WITH (\n  {}\n)",
        quote(name),
        elements.join(",\n  "),
        options.join(",\n  ")
    )
}
