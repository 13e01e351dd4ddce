//! What queries and jobs know about the topics of a replication: the index that describes them.

use crate::clock;
use crate::cluster::Cluster;
use crate::source::{Extent, Reader as _, Topic};
use crate::stop::Stop;
use client::ErrorCode;
use jobs::{Warning, WarningKind};
use serde::{Deserialize, Serialize};
use sql::{Job, Source, types};
use std::time::{Duration, Instant};

const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The value of a topic's record in the index.
#[derive(Serialize, Deserialize)]
pub(crate) struct Description {
    pub(crate) schema: String,
    pub(crate) table: String,
    pub(crate) columns: Vec<Column>,
    pub(crate) key: Vec<String>,
    /// The `CREATE TABLE` with which SQL reads it.
    pub(crate) declaration: String,
    /// What follows "the topic" in a warning, if it does not have all rows of its table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) caveat: Option<String>,
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// In PostgreSQL.
    pub(crate) r#type: String,
    pub(crate) sql_type: String,
}

/// Notices when DDL has made the columns that a job was created with obsolete.
pub(crate) struct Drift {
    inputs: Vec<Input>,
    checked_at: Option<Instant>,
    pub(crate) warnings: Vec<Warning>,
}

struct Input {
    topic: String,
    key: Vec<String>,
    /// The names and types of those that the query needs.
    columns: Vec<(String, String)>,
}

/// The compacted topic that describes those with a prefix.
pub(crate) fn index_topic(prefix: &str) -> String {
    format!("{prefix}._tables")
}

/// `None` unless a replication has written the topic, and the user may read its index.
pub(crate) fn description(cluster: &Cluster, topic: &str) -> Result<Option<Description>, Stop> {
    let Some(index) = topic.rsplitn(3, '.').nth(2).map(index_topic) else { return Ok(None) };
    if cluster.describe(&index).is_err_and(|error| error.code() == ErrorCode::TopicAuthorizationFailed)
        || cluster.find(topic)?.is_none()
    {
        return Ok(None);
    }
    let (mut records, mut latest) =
        (Topic::open(cluster, &index, Extent { catches_up: true, ..Extent::default() })?, None);
    while let Some(batch) = records.as_mut().map_or(Ok(None), Topic::next)? {
        latest = batch.into_iter().rfind(|record| record.key.as_deref() == Some(topic.as_bytes())).or(latest);
    }
    Ok(latest.and_then(|record| serde_json::from_slice(&record.value?).ok()))
}

impl Drift {
    pub(crate) fn new(job: &Job) -> Self {
        let input = |Source { table, schema, .. }: &Source| {
            let table = table.as_ref().filter(|table| !table.is_declared && table.envelope().is_some())?;
            let needed = table.fields().iter().filter(|field| schema.index_of(field.name()).is_ok());
            let columns =
                needed.map(|field| (field.name().clone(), types::name(field.data_type()))).collect();
            Some(Input { topic: table.topic.clone(), key: table.key.clone(), columns })
        };
        Self {
            inputs: job.query.sources.iter().filter_map(input).collect(),
            checked_at: None,
            warnings: Vec::new(),
        }
    }

    /// Reads the indexes again, if that is due. The warnings stay while one is unavailable.
    pub(crate) fn refresh(&mut self, cluster: &Cluster) {
        if self.checked_at.is_some_and(|at| clock::now() - at < CHECK_EVERY) {
            return;
        }
        let check =
            |input: &Input| description(cluster, &input.topic).map(|now| input.change(&now?)).transpose();
        if let Ok(warnings) = self.inputs.iter().filter_map(check).collect() {
            self.warnings = warnings;
        }
        self.checked_at = Some(clock::now());
    }
}

impl Input {
    fn change(&self, now: &Description) -> Option<Warning> {
        if let Some(caveat) = &now.caveat {
            let (cause, remedy) = (
                format!("the topic {} {caveat}", self.topic),
                "Let the job read the right topics, or delete it".to_owned(),
            );
            return Some(Warning { kind: WarningKind::SchemaChange, cause, remedy });
        }
        let of_column = |(name, sql_type): &(String, String)| match now
            .columns
            .iter()
            .find(|column| column.name == *name)
        {
            None => Some(format!("has lost the column `{name}`, which is NULL in new rows")),
            Some(column) if column.sql_type != *sql_type => {
                Some(format!("has `{name}` as {} now, and the job reads {sql_type}", column.sql_type))
            }
            Some(_) => None,
        };
        let of_key = (now.key != self.key)
            .then(|| "has another primary key now, so the job merges or repeats its rows".to_owned());
        let cause = format!(
            "the table of {} {}",
            self.topic,
            of_key.or_else(|| self.columns.iter().find_map(of_column))?
        );
        Some(Warning {
            kind: WarningKind::SchemaChange,
            cause,
            remedy: "Adapt the job's statement, and run it with --rebuild".to_owned(),
        })
    }
}
