//! Stops a job if an undeclared input is no longer the table that it was planned with, so that its query would now give other rows.
//!
//! A job that writes the input is replaced before it writes other rows, so a check before each commit lets none of those pass.

use crate::clock;
use crate::cluster::Cluster;
use crate::stop::Stop;
use sql::{Connector, Job, Source, Table};
use std::time::{Duration, Instant};

const CHECK_EVERY: Duration = Duration::from_secs(5);

pub(super) struct Pinned {
    inputs: Vec<Input>,
    checked_at: Option<Instant>,
}

struct Input {
    table: Table,
    /// The names of the columns that the query reads.
    needed: Vec<String>,
    /// The job that has created its topic.
    writer: Option<String>,
}

impl Pinned {
    pub(super) fn new(job: &Job) -> Self {
        let input = |Source { table, schema, .. }: &Source| {
            let table = table.clone().filter(|table| !table.is_declared)?;
            let names = table.fields().iter().map(|field| field.name().clone());
            Some(Input {
                needed: names.filter(|name| schema.index_of(name).is_ok()).collect(),
                table,
                writer: None,
            })
        };
        Self { inputs: job.query.sources.iter().filter_map(input).collect(), checked_at: None }
    }

    /// Checks the inputs that jobs write, and from time to time all.
    pub(super) fn check(&mut self, cluster: &Cluster) -> Result<(), Stop> {
        let (is_first, is_due) = (self.checked_at.is_none(), self.is_due());
        for input in &mut self.inputs {
            // Looking for a writer describes all jobs.
            if is_first || input.writer.is_some() || (is_due && input.has_other_policy(cluster)) {
                input.check(cluster)?;
            }
        }
        if is_due {
            self.checked_at = Some(clock::now());
        }
        Ok(())
    }

    /// The same for a job without new records.
    pub(super) fn refresh(&mut self, cluster: &Cluster) -> Result<(), Stop> {
        if self.is_due() { self.check(cluster) } else { Ok(()) }
    }

    fn is_due(&self) -> bool {
        self.checked_at.is_none_or(|at| clock::now() - at >= CHECK_EVERY)
    }
}

impl Input {
    fn check(&mut self, cluster: &Cluster) -> Result<(), Stop> {
        let (topic, known) = (&self.table.topic, self.writer.take());
        let output =
            cluster.ask(async |admin| jobs::outputs_of(admin, known.as_deref()).await)?.remove(topic);
        let Some(jobs::Output { declaration, job, .. }) = output else {
            if known.is_some() || !self.has_other_policy(cluster) {
                return Ok(());
            }
            return Err(Stop::fail(format!(
                "the cleanup.policy of {topic} has changed, so its query would now count other rows. Run the job's statement with \
                 --rebuild. To go on reading the topic as before, run it with this instead: {};",
                self.table.declaration()
            )));
        };
        if let Some(change) = self.change(&sql::published(&self.table.name, &declaration)?) {
            return Err(Stop::fail(format!(
                "the job {job} now writes {topic} {change}. Adapt this job's statement, and run it with --rebuild"
            )));
        }
        self.writer = Some(job);
        Ok(())
    }

    /// False while that is unknown.
    fn has_other_policy(&self, cluster: &Cluster) -> bool {
        let is_upsert = self.table.connector == Connector::UpsertKafka;
        self.table.envelope().is_none()
            && cluster.is_compacted(&self.table.topic).ok().flatten() == Some(!is_upsert)
    }

    fn change(&self, now: &Table) -> Option<String> {
        let own = &self.table;
        // Without a primary key, a job follows the keys of the records.
        if (now.connector, now.envelope().is_some()) != (own.connector, own.envelope().is_some())
            || (!own.key.is_empty() && now.key != own.key)
        {
            return Some("with another key".to_owned());
        }
        let is_lost = |name: &&String| now.fields().iter().all(|field| field.name() != *name);
        self.needed.iter().find(is_lost).map(|name| format!("without the column `{name}`"))
    }
}
