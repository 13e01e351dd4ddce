//! The script with which Apache Flink takes over a job.

mod differences;
mod handover;
mod source;

pub use handover::{Export, TopicFacts};

use crate::definition::{Definition, Secrets};
use crate::encoding::Format;
use crate::parser::{self, Kind, Relation, Rewriting, Write, create_table, literal, primary_key, quote};
use crate::plan::{Job, Key};
use crate::settings::Settings;
use crate::table::{Connector, Hidden, RecordKey, Table};
use crate::{Error, Result, text, types};
use arrow::datatypes::{Field, TimeUnit};
use handover::Handover;
use source::{METADATA, Source, owned, readable, stored_type, topic_options, with_key};
use std::collections::BTreeMap;

/// What precedes the names of the columns that carry a record's key, timestamp and headers through a stateless query.
const CARRIED: &str = "$record.";

/// The result of an export.
pub struct Exported {
    /// For Flink's SQL client.
    pub script: String,
    /// The cut-over, in order.
    pub steps: Vec<String>,
    /// Input that is gone, and what Flink does differently.
    pub warnings: Vec<String>,
}

impl Export<'_> {
    /// Exports a job.
    ///
    /// # Errors
    /// If it uses something that Flink lacks, or for which Flink gives other rows.
    pub fn script(&self, definition: &Definition) -> Result<Exported> {
        let (job, (relations, write)) = (definition.plan(&Secrets::new())?, definition.parse()?);
        let text = definition.relations.concat() + &definition.statement;
        differences::check_constructs(&job, &text)?;
        let different = differences::in_rows(self, &job, &relations)?;
        let (handover, tables) = (self.handover(&job), self.inputs(&job)?);
        let (target, carried) = self.target(&job, &handover, &tables)?;
        let (mut statements, undeclared) = (self.settings(definition, &job), parser::Definition::default());
        for (name, table) in &tables {
            let (declared, statement) = match relations.get(*name) {
                Some((Relation::Table(declared), statement)) => (declared, statement.as_str()),
                Some((Relation::View(..), _)) => {
                    return Err(Error::new(format!(
                        "Flink cannot have a view and a table named `{name}`: rename the view"
                    )));
                }
                None => (&undeclared, ""),
            };
            let rowtime_delay_millis = Settings::restored(&definition.settings)?.rowtime_delay_millis();
            statements.extend(
                Source {
                    export: self,
                    job: &job,
                    handover: &handover,
                    table,
                    declared,
                    statement,
                    rowtime_delay_millis,
                }
                .statements(&carried)?,
            );
        }
        let rewriting = |view: Option<&str>| Rewriting {
            carried: carried.iter().map(|(name, _)| quote(name) + ", ").collect(),
            edits: job
                .wildcards
                .iter()
                .filter(|one| one.0.as_deref() == view)
                .map(|(_, span, columns)| (*span, columns.clone()))
                .collect(),
            ..Rewriting::default()
        };
        for statement in &definition.relations {
            if let Kind::Create { name, definition: Relation::View(..), .. } =
                parser::parse_one(statement)?.kind
            {
                statements.push(rewriting(Some(&name.value)).apply(statement, None)?);
            }
        }
        statements.push(create_table(
            &target.name,
            &sink_elements(&job, &target, &carried),
            self.sink_options(&target, &handover)?.iter(),
        ));
        statements.push(insert(
            &job,
            &write,
            &handover,
            &carried,
            &rewriting(None).apply(&definition.statement, Some(write.query_span))?,
        ));
        let gaps = self.gaps(&job).into_iter().filter(|_| handover != Handover::Continue);
        Ok(Exported {
            script: statements.join(";\n\n") + ";\n",
            steps: self.steps(&job, &handover),
            warnings: gaps.chain(different).chain(differences::warnings(&job, &target)).collect(),
        })
    }

    fn inputs<'a>(&self, job: &'a Job) -> Result<BTreeMap<&'a str, Table>> {
        let mut tables = BTreeMap::new();
        for table in job.inputs() {
            if job.inputs().any(|other| {
                other.name == table.name && (&other.topic, &other.value) != (&table.topic, &table.value)
            }) {
                return Err(Error::new(format!(
                    "the job cannot be exported: it reads `{}` with several topics or hints. Declare a table for each",
                    table.name
                )));
            }
            tables.insert(table.name.as_str(), readable(table, &self.facts(&table.topic), keeps_keys(job))?);
        }
        Ok(tables)
    }

    /// The table that Flink writes, and the carried columns, each with the column of an input that it repeats.
    fn target(
        &self,
        job: &Job,
        handover: &Handover,
        inputs: &BTreeMap<&str, Table>,
    ) -> Result<(Table, Vec<(String, String)>)> {
        let (mut target, mut carried) = (job.target.clone(), Vec::new());
        if let Handover::NewTopic(_) = handover {
            target.topic = self.new_topic();
            target.value.options.remove("subject");
            if !target.connector.is_topic() {
                target.connector =
                    if target.key.is_empty() { Connector::Kafka } else { Connector::UpsertKafka };
            }
        }
        if let Some(first) = inputs.values().next().filter(|_| keeps_keys(job)) {
            if inputs.values().any(|other| {
                (&other.record_key, other.key_fields()) != (&first.record_key, first.key_fields())
            }) {
                return Err(Error::new(
                    "the job cannot be exported: its inputs declare different keys. Give its target 'key.fields'",
                ));
            }
            let fields: Vec<_> = first
                .key_fields()
                .iter()
                .map(|field| {
                    Field::new(format!("{CARRIED}{}", field.name()), field.data_type().clone(), true)
                })
                .collect();
            let names: Vec<_> = fields.iter().map(|field| field.name().clone()).collect();
            carried.extend(names.iter().cloned().zip(first.key_names().iter().cloned()));
            target = with_key(
                &target,
                fields,
                RecordKey {
                    fields: names,
                    prefix: CARRIED.to_owned(),
                    is_exclusive: true,
                    ..first.record_key.clone()
                },
            );
        }
        if differences::carries_headers(job) {
            let kept = [Hidden::Rowtime, Hidden::Headers]
                .map(Hidden::name)
                .into_iter()
                .filter(|name| job.query.schema.index_of(name).is_err());
            carried.extend(kept.map(|name| (format!("{CARRIED}{name}"), name.to_owned())));
        }
        Ok((target, carried))
    }

    fn settings(&self, definition: &Definition, job: &Job) -> Vec<String> {
        let (ttl, zone) = (definition.ttl_millis.map(|millis| format!("{millis} ms")), job.zone.to_string());
        let all = [
            ("pipeline.name", Some(self.name)),
            ("table.local-time-zone", Some(&zone)),
            ("table.exec.state.ttl", ttl.as_deref()),
            ("table.exec.source.cdc-events-duplicate", differences::normalizes_events(job).then_some("true")),
            ("execution.checkpointing.interval", Some("10 s")),
        ];
        all.into_iter()
            .filter_map(|(key, value)| Some(format!("SET {} = {}", literal(key), literal(value?))))
            .collect()
    }

    fn sink_options(&self, table: &Table, handover: &Handover) -> Result<BTreeMap<String, String>> {
        if !table.connector.is_topic() {
            let name = if table.connector == Connector::OpenSearch {
                "opensearch-2"
            } else {
                table.connector.name()
            };
            let format = (table.connector == Connector::Http).then(|| owned(("format", "json")));
            return Ok([owned(("connector", name))]
                .into_iter()
                .chain(table.options.clone().into_iter().filter(|(key, _)| key != crate::DELIVERY_OPTION))
                .chain(format)
                .collect());
        }
        let mut options = topic_options(self, table);
        options.extend(
            [
                ("sink.delivery-guarantee", "exactly-once"),
                ("sink.transactional-id-prefix", &format!("flink.{}", self.name)),
                ("properties.transaction.timeout.ms", "900000"),
            ]
            .map(owned),
        );
        options.extend(
            (table.writes_one_partition && table.connector == Connector::Kafka)
                .then_some([("sink.partitioner", "fixed"), ("sink.parallelism", "1")])
                .into_iter()
                .flatten()
                .map(owned),
        );
        // Flink would write 10 as 1E+1.
        for part in ["key", "value"] {
            let format =
                options.get(&format!("{part}.format")).filter(|format| format.ends_with("json")).cloned();
            options.extend(format.map(|format| {
                (format!("{part}.{format}.encode.decimal-as-plain-number"), "true".to_owned())
            }));
        }
        if table.value.format == Format::Avro && !matches!(handover, Handover::NewTopic(_)) {
            let fields: Vec<_> = table
                .value_fields()
                .iter()
                .map(|field| Field::clone(field).with_nullable(true).into())
                .collect();
            options
                .entry("value.avro-confluent.schema".to_owned())
                .or_insert(crate::avro::avro_schema(&fields)?);
        }
        Ok(options)
    }
}

fn keeps_keys(job: &Job) -> bool {
    let target = &job.target;
    job.key == Key::OfRecord
        || (!job.is_stateful()
            && target.connector == Connector::Kafka
            && target.key_names().is_empty()
            && target.envelope().is_none())
}

fn sink_elements(job: &Job, target: &Table, carried: &[(String, String)]) -> Vec<String> {
    let fields =
        target.fields().iter().map(|field| format!("{} {}", quote(field.name()), stored_type(target, field)));
    let metadata = |(name, of): (&String, &String)| {
        let (hidden, key) = METADATA.into_iter().find(|(hidden, _)| hidden.name() == of)?;
        let declared = job
            .written
            .iter()
            .find(|(own, _)| own == name)
            .map_or_else(|| hidden.field().into(), |(_, field)| field.clone());
        Some(format!("{} {} METADATA FROM {}", quote(name), types::name(declared.data_type()), literal(key)))
    };
    let all = job
        .written
        .iter()
        .map(|(name, field)| (name, field.name()))
        .chain(carried.iter().map(|(name, of)| (name, of)));
    fields.chain(all.filter_map(metadata)).chain(primary_key(target.key.iter())).collect()
}

fn insert(
    job: &Job,
    write: &Write,
    handover: &Handover,
    carried: &[(String, String)],
    query: &str,
) -> String {
    let all = job.written.iter().map(|(name, _)| name).filter(|_| write.columns.is_empty());
    let names =
        carried.iter().map(|(name, _)| name).chain(all).chain(write.columns.iter().map(|name| &name.value));
    let columns = names.map(|name| quote(name)).collect::<Vec<_>>().join(", ");
    let head = format!("INSERT INTO {} ({columns})", quote(&job.target.name));
    let Handover::LaterWindows(column, end) = *handover else { return format!("{head}\n{query}") };
    let end = text::timestamp(
        text::from_ticks(end, TimeUnit::Millisecond).unwrap_or_default(),
        TimeUnit::Millisecond,
    );
    let column = quote(job.query.schema.field(column).name());
    format!("{head}\nSELECT * FROM (\n{query}\n) AS `result` ({columns})\nWHERE {column} > TIMESTAMP '{end}'")
}
