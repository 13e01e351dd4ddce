//! Notices that an undeclared input is no longer the table that a job was planned with. The job takes wider columns, or stops.
//!
//! A job that writes the input is replaced before it writes other rows, so a check before each commit lets none of those pass.

use crate::clock;
use crate::cluster::Cluster;
use crate::format::untyped;
use crate::pipeline::widening::Widener;
use crate::stop::Stop;
use arrow::datatypes::DataType;
use sql::{Connector, Job, Source, Table, types};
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
    pub(super) fn check(&mut self, cluster: &Cluster, widener: &mut Option<Widener<'_>>) -> Result<(), Stop> {
        let (is_first, is_due) = (self.checked_at.is_none(), self.is_due());
        for input in &mut self.inputs {
            // Looking for a writer describes all jobs.
            if is_first || input.writer.is_some() || (is_due && input.has_other_policy(cluster)) {
                input.check(cluster, widener)?;
            }
        }
        if is_due {
            self.checked_at = Some(clock::now());
        }
        Ok(())
    }

    /// The same for a job without new records.
    pub(super) fn refresh(
        &mut self,
        cluster: &Cluster,
        widener: &mut Option<Widener<'_>>,
    ) -> Result<(), Stop> {
        if self.is_due() { self.check(cluster, widener) } else { Ok(()) }
    }

    fn is_due(&self) -> bool {
        self.checked_at.is_none_or(|at| clock::now() - at >= CHECK_EVERY)
    }
}

impl Input {
    fn check(&mut self, cluster: &Cluster, widener: &mut Option<Widener<'_>>) -> Result<(), Stop> {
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
        let now = sql::published(&self.table.name, &declaration)?;
        if let Some(change) = self.change(&now) {
            if let Some(widener) = widener.as_mut().filter(|_| self.only_widens_to(&now)) {
                widener.follow(&self.table)?;
            }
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
        if !self.has_key_of(now) {
            return Some("with another key".to_owned());
        }
        self.needed.iter().find_map(|name| match type_of(now, name) {
            None => Some(format!("without the column `{name}`")),
            new if new == type_of(&self.table, name) => None,
            Some(new) => Some(format!("with `{name}` as {new}")),
        })
    }

    /// Without a primary key, a job follows the keys of the records.
    fn has_key_of(&self, now: &Table) -> bool {
        let own = &self.table;
        (now.connector, now.envelope().is_some()) == (own.connector, own.envelope().is_some())
            && (own.key.is_empty() || now.key == own.key)
    }

    /// A FLOAT would be another number if its text were read as a DOUBLE.
    fn only_widens_to(&self, now: &Table) -> bool {
        let (wider, float) = (untyped::as_declared(&self.table, now), types::name(&DataType::Float32));
        let widens = |name: &String| {
            let [own, wider, now] = [&self.table, &wider, now].map(|table| type_of(table, name));
            wider == now && (own == now || own.as_ref() != Some(&float))
        };
        self.table.envelope().is_none() && self.has_key_of(now) && self.needed.iter().all(widens)
    }
}

fn type_of(table: &Table, column: &str) -> Option<String> {
    table.fields().iter().find(|field| field.name() == column).map(|field| types::name(field.data_type()))
}
