//! `ottla job export`: collects the offsets of a job, and samples its topics for what Flink has to be told about them.

use crate::cluster::Cluster;
use crate::definition::definition;
use crate::format::{Payload, Schemas, encoded_column};
use crate::parent::Parent;
use crate::record::Record;
use crate::script::catalog;
use crate::source::{Extent, Reader as _, Topic};
use crate::stop::Stop;
use arrow::datatypes::DataType;
use client::OffsetSpec;
use client::core::partitioner::partition_of_key;
use jobs::protocol::{Event, Request};
use jobs::{Position, State, Status};
use serde_json::Value;
use sql::{Export, Exported, Format, Hidden, Secrets, Table, TopicFacts};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn run(name: &str, request: &Request, cluster: &Cluster, parent: &Parent) -> Result<(), Stop> {
    let jobs::Job { definition: json, status, .. } =
        cluster.ask(async |admin| jobs::describe_one(admin, name).await)?;
    let (definition, schemas) = (definition(&json)?, Schemas::new(parent));
    let (job, servers): (_, Vec<_>) = (
        definition.plan(&Secrets::new())?,
        cluster.settings.bootstrap.iter().map(ToString::to_string).collect(),
    );
    let watermark = status
        .watermark_ms
        .and(status.frontier.as_ref())
        .and_then(|own| own.watermarks.get(Hidden::Rowtime.name()).copied());
    let (registry, allows_differences) =
        (request.registry.as_deref().unwrap_or_default(), request.allows_differences);
    let mut export = Export {
        name,
        servers: &servers.join(","),
        registry,
        watermark,
        allows_differences,
        ..Export::default()
    };
    for table in job.inputs().chain([&job.target]).filter(|table| table.connector.is_topic()) {
        let sample =
            catalog::sample(cluster, &table.topic).and_then(|sample| {
                let sample = sample.unwrap_or_default();
                schemas
                    .fetch(sample.iter().map(Payload::value).filter(|_| {
                        ![Format::Raw, Format::Csv, Format::PlainAvro].contains(&table.value.format)
                    }))
                    .map(|()| sample)
            });
        let sample = sample.or_else(|stop| {
            parent
                .warn_once(format!(
                    "the keys and the format of {} are unchecked: {}",
                    table.topic,
                    sql::Error::from(stop)
                ))
                .map(|()| Vec::new())
        })?;
        let mut facts = facts(table, &status, &sample, &schemas, cluster)?;
        if table.topic == job.target.topic && !table.key.is_empty() && !sample.is_empty() {
            facts.null_key = null_key(table, &schemas, cluster)?;
        }
        export.topics.insert(table.topic.clone(), facts);
    }
    let Exported { script, steps, warnings } = export.script(&definition)?;
    let is_running = !matches!(status.state, State::Paused | State::Finished);
    let running = is_running.then(|| format!("the job is not paused, so Flink would repeat its results: ottla job pause {name}, and export it again"));
    running.into_iter().chain(warnings).try_for_each(|warning| parent.warn_once(warning))?;
    let steps = (1..).zip(steps).map(|(number, step): (u8, _)| format!("step {number}: {step}"));
    Ok([script].into_iter().chain(steps).try_for_each(|text| parent.send(&Event::Notice(text)))?)
}

fn facts(
    table: &Table,
    status: &Status,
    sample: &[Record],
    schemas: &Schemas<'_>,
    cluster: &Cluster,
) -> Result<TopicFacts, Stop> {
    let own = |all: &[Position]| {
        all.iter().filter(|at| at.topic == table.topic).map(|at| (at.partition, at.offset)).collect()
    };
    let log_starts = cluster.offsets(&table.topic, OffsetSpec::Earliest)?;
    let (partitions, json) = (i32::try_from(log_starts.len()).unwrap_or(1), |bytes: &[u8]| {
        serde_json::from_slice::<Value>(bytes).ok()
    });
    let (values, keys) =
        (Vec::from_iter(sample.iter().filter_map(|record| json(record.value.as_deref()?))), || {
            sample.iter().filter_map(|record| Some((record.key.as_deref()?, record.partition)))
        });
    let (row, key_fields) = (DataType::Struct(table.fields().into()), table.key_fields());
    let mut rows = values.iter().flat_map(|value| {
        [value, &value["after"], &value["payload"]["after"], &value["data"], &value["data"][0]]
    });
    Ok(TopicFacts {
        log_starts,
        starts: own(&status.starts),
        positions: own(&status.positions),
        format: sample
            .iter()
            .rev()
            .find_map(|record| schemas.format_of(Payload::value(record)))
            .or(values.first().and(Some(Format::Json))),
        has_iso_times: rows.any(|value| has_iso_time(value, &row)),
        has_wrapped_events: values.iter().any(|value| value["payload"]["op"].is_string()),
        lacks_before: sample.iter().any(|record| {
            let text = schemas.json(Payload::value(record)).unwrap_or_default();
            json(text.as_bytes()).is_some_and(|event| lacks_before(event.get("payload").unwrap_or(&event)))
        }),
        encoded_column: sample.iter().find_map(|record| encoded_column(record.value.as_deref()?, table)),
        has_defaults: table.value.reader_id.map_or(Ok(false), |id| schemas.fills_fields(id))?,
        has_opaque_keys: keys().any(|(key, _)| {
            json(key).is_none_or(|key| key_fields.iter().any(|field| key.get(field.name()).is_none()))
        }),
        null_key: None,
        repeats_headers: sample.iter().any(|record| {
            BTreeSet::from_iter(record.headers.iter().map(|header| &header.key)).len() < record.headers.len()
        }),
        has_misplaced_keys: keys().any(|(key, partition)| partition_of_key(key, partitions) != partition),
    })
}

/// It reads all keys, because a sample would miss the only such row.
fn null_key(target: &Table, schemas: &Schemas<'_>, cluster: &Cluster) -> Result<Option<String>, Stop> {
    let Some(mut topic) = Topic::open(cluster, &target.topic, Extent::default())? else { return Ok(None) };
    while let Some(records) = topic.next()? {
        let keys = records.iter().filter_map(|record| schemas.json(Payload::key(record)).ok());
        for key in keys.filter(|key| key.contains("null")) {
            let members: BTreeMap<String, Value> = serde_json::from_str(&key).unwrap_or_default();
            if let Some((name, _)) = members.into_iter().find(|(_, value)| value.is_null()) {
                return Ok(Some(name));
            }
        }
    }
    Ok(None)
}

fn lacks_before(event: &Value) -> bool {
    matches!(event["op"].as_str().or(event["op_type"].as_str()), Some("u" | "d" | "U" | "D"))
        && event["before"].is_null()
}

fn has_iso_time(value: &Value, data_type: &DataType) -> bool {
    match (value, data_type) {
        (Value::String(text), DataType::Timestamp(..)) => text.contains('T'),
        (Value::Array(items), DataType::List(of)) => {
            items.iter().any(|item| has_iso_time(item, of.data_type()))
        }
        (Value::Object(_), DataType::Struct(fields)) => {
            fields.iter().any(|field| has_iso_time(&value[field.name()], field.data_type()))
        }
        _ => false,
    }
}
