//! Reads the index of a replication's topics, and detects when DDL has changed the inputs of a job.

use crate::clock;
use crate::cluster::{Cluster, Offsets};
use crate::source::{Extent, Reader as _, Topic};
use crate::stop::Stop;
use cdc::replication::index::{Description, index_of};
use client::{ErrorCode, OffsetSpec};
use jobs::{Warning, WarningKind};
use sql::{Job, Source, types};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const CHECK_EVERY: Duration = Duration::from_secs(5);
const REMEDY: &str = "Adapt the job's statement, and run it with --rebuild";

/// Notices when DDL has made the columns that a job was created with obsolete.
pub(crate) struct Drift {
    inputs: Vec<Input>,
    checked_at: Option<Instant>,
}

struct Input {
    topic: String,
    key: Vec<String>,
    /// The names and types of those that the query needs.
    columns: Vec<(String, String)>,
    /// The high watermarks of the index when it was last read.
    read_to: Option<Offsets>,
    warning: Option<Warning>,
}

/// `None` unless it exists, and the user may see it.
fn visible_index(cluster: &Cluster, topic: &str) -> Result<Option<String>, Stop> {
    let Some(index) = index_of(topic) else { return Ok(None) };
    match cluster.describe(&index) {
        Err(error)
            if error.is_not_found()
                || matches!(
                    error.code(),
                    ErrorCode::TopicAuthorizationFailed | ErrorCode::InvalidTopicException
                ) =>
        {
            Ok(None)
        }
        described => Ok(described.map(|_| Some(index))?),
    }
}

/// `None` unless a replication has written the topic, and the user may read its index.
pub(crate) fn description(cluster: &Cluster, topic: &str) -> Result<Option<Description>, Stop> {
    let Some(index) = visible_index(cluster, topic)? else { return Ok(None) };
    if cluster.find(topic)?.is_none() {
        return Ok(None);
    }
    Ok(descriptions(cluster, &index, |own| own == topic)?.remove(topic))
}

/// The latest records of an index for some topics.
pub(crate) fn descriptions(
    cluster: &Cluster,
    index: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, Description>, Stop> {
    let (mut records, mut latest) =
        (Topic::open(cluster, index, Extent { catches_up: true, ..Extent::default() })?, BTreeMap::new());
    while let Some(batch) = records.as_mut().map_or(Ok(None), Topic::next)? {
        let named = batch
            .into_iter()
            .filter_map(|record| Some((String::from_utf8(record.key?.into()).ok()?, record.value)));
        latest.extend(named.filter(|(topic, _)| is_wanted(topic)));
    }
    Ok(latest
        .into_iter()
        .filter_map(|(topic, json)| Some((topic, serde_json::from_slice(&json?).ok()?)))
        .collect())
}

impl Drift {
    pub(crate) fn new(job: &Job) -> Self {
        let input = |Source { table, schema, .. }: &Source| {
            let table = table.as_ref().filter(|table| !table.is_declared && table.envelope().is_some())?;
            let needed = table.fields().iter().filter(|field| schema.index_of(field.name()).is_ok());
            let columns =
                needed.map(|field| (field.name().clone(), types::name(field.data_type()))).collect();
            Some(Input {
                topic: table.topic.clone(),
                key: table.key.clone(),
                columns,
                read_to: None,
                warning: None,
            })
        };
        Self { inputs: job.query.sources.iter().filter_map(input).collect(), checked_at: None }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = Warning> {
        self.inputs.iter().filter_map(|input| input.warning.clone())
    }

    /// Fails if the records that the job has read may have another key than it uses. A replication commits a description before
    /// the events that need it, so no wrong row is committed after this check.
    pub(crate) fn check(&mut self, cluster: &Cluster) -> Result<(), Stop> {
        self.checked_at = Some(clock::now());
        self.inputs.iter_mut().try_for_each(|input| {
            input.check(cluster).map_err(|stop| match stop {
                Stop::Retry(cause) => {
                    Stop::Retry(format!("it cannot check the key of {}: {cause}", input.topic))
                }
                Stop::Fail(_) => stop,
            })
        })
    }

    /// The same from time to time, for a job without new records.
    pub(crate) fn refresh(&mut self, cluster: &Cluster) -> Result<(), Stop> {
        if self.checked_at.is_some_and(|at| clock::now() - at < CHECK_EVERY) {
            Ok(())
        } else {
            self.check(cluster)
        }
    }
}

impl Input {
    fn check(&mut self, cluster: &Cluster) -> Result<(), Stop> {
        let Some(index) = visible_index(cluster, &self.topic)? else { return Ok(()) };
        // The marker that commits a description moves these too.
        let ends = Some(cluster.offsets(&index, OffsetSpec::Latest)?);
        if ends == self.read_to {
            return Ok(());
        }
        let now = description(cluster, &self.topic)?;
        // Without a primary key, a job follows the keys of the records.
        if now.as_ref().is_some_and(|now| !self.key.is_empty() && now.key != self.key) {
            return Err(Stop::fail(format!(
                "the table of {} has another primary key now, so the job would merge or repeat its rows. {REMEDY}",
                self.topic
            )));
        }
        (self.warning, self.read_to) = (now.and_then(|now| self.change(&now)), ends);
        Ok(())
    }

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
        let cause = format!("the table of {} {}", self.topic, self.columns.iter().find_map(of_column)?);
        Some(Warning { kind: WarningKind::SchemaChange, cause, remedy: REMEDY.to_owned() })
    }
}
