//! Runs statements, and remembers the tables, views and settings that they define.

use crate::connector::Format;
use crate::definition::{Definition, Secrets};
use crate::parser::{IfExists, Kind, Relation, Setting, Statement, Write};
use crate::plan::{Planner, Query, Relations};
use crate::{Error, Result, functions, types};
use arrow::datatypes::Field;
use datafusion_sql::sqlparser::ast::Ident;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The tables that exist without being declared.
pub trait Catalog {
    /// Their names.
    ///
    /// # Errors
    /// If they cannot be listed.
    fn names(&self) -> Result<Vec<String>>;

    /// `None` if there is no such table.
    ///
    /// # Errors
    /// If it cannot be read.
    fn topic(&self, name: &str) -> Result<Option<Topic>>;
}

/// What is known about a topic or a file.
pub enum Topic {
    /// What a sample has shown.
    Inferred {
        /// The fields of its values.
        columns: Vec<Field>,
        /// Whether it is an upsert table.
        is_compacted: bool,
        /// [`Format::Avro`] if its values have a schema.
        format: Format,
    },
    /// A [declaration](crate::Table::declaration).
    Declared(String),
}

/// How long a query runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It ends with the input that exists at its start.
    Snapshot {
        /// The value of `NOW()`, in milliseconds since 1970.
        now: i64,
    },
    /// It continues, and emits changes.
    Follow,
}

/// `ottla.on-error`: what happens to a record that cannot be decoded, fails in an expression, or is late.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnError {
    /// A job writes it to its dead-letter topic. A query fails, unless the record is only late.
    #[default]
    DeadLetter,
    /// It is counted and left out.
    Skip,
    /// The job or the query fails.
    Fail,
}

/// What a statement asks of its caller.
pub enum Outcome {
    /// Nothing.
    Defined,
    /// Show a table of text.
    Listing {
        /// The names of its columns.
        columns: &'static [&'static str],
        /// Its rows.
        rows: Vec<Vec<String>>,
    },
    /// Run a query.
    Query(Query),
    /// Start a job.
    Job(NewJob),
    /// Delete the job that has created a table, and fail without one unless the statement has `IF EXISTS`.
    DropJob {
        /// The name of the table.
        table: String,
        /// The error without such a job.
        missing: Option<Error>,
    },
    /// List the jobs.
    ShowJobs,
}

/// A job that a statement defines.
pub struct NewJob {
    /// Its name.
    pub name: String,
    /// What the cluster stores.
    pub definition: Definition,
    /// What it stores encrypted.
    pub secrets: Secrets,
    /// What happens if a job has the name.
    pub if_exists: IfExists,
}

/// The state that the statements of a script or a shell share.
#[derive(Default)]
pub struct Session {
    /// Without a cluster, `CREATE TABLE … AS` defines a view, and `INSERT INTO` is a query.
    has_cluster: bool,
    relations: Relations,
    on_error: OnError,
    job_name: Option<String>,
    ttl_millis: Option<i64>,
    warnings: BTreeSet<String>,
}

impl Session {
    /// A session on a cluster, or on files.
    #[must_use]
    pub fn new(has_cluster: bool) -> Self {
        Self { has_cluster, ..Self::default() }
    }

    /// What happens to bad records.
    #[must_use]
    pub const fn on_error(&self) -> OnError {
        self.on_error
    }

    /// The warnings since the last call.
    pub fn take_warnings(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Runs a statement, or plans it if it has a query.
    ///
    /// # Errors
    /// If it is invalid or not supported. The session stays as it was.
    pub fn run(
        &mut self,
        Statement { kind, span, text, .. }: Statement,
        catalog: &dyn Catalog,
        mode: Mode,
    ) -> Result<Outcome> {
        let kind = self.without_jobs(kind);
        let mode = if matches!(kind, Kind::Write(..)) { Mode::Follow } else { mode };
        let mut planner = Planner::new(&self.relations, catalog, mode);
        let outcome = match kind {
            Kind::Query(query) => {
                planner.warnings.extend(
                    self.ttl_millis.map(|_| "'table.exec.state.ttl' applies only to jobs".to_owned()),
                );
                planner.plan(*query).and_then(|plan| planner.build(&plan)).map(Outcome::Query)
            }
            Kind::Write(write, if_exists) => {
                self.job(&mut planner, (&write, text), if_exists).map(Outcome::Job)
            }
            Kind::Explain(query) => planner.plan(*query).map(|plan| {
                listing(
                    &["plan"],
                    plan.display_indent().to_string().lines().map(|line| vec![line.to_owned()]),
                )
            }),
            Kind::Describe(name) => planner.columns(&name).map(|columns| {
                listing(
                    &["name", "type"],
                    columns.iter().map(|one| vec![one.name().clone(), types::name(one.data_type())]),
                )
            }),
            Kind::ShowTables => catalog.names().map(|names| {
                let all: BTreeSet<String> = names.into_iter().chain(self.relations.keys().cloned()).collect();
                listing(&["name"], all.into_iter().map(|name| vec![name]))
            }),
            Kind::ShowFunctions => {
                Ok(listing(&["name"], functions::names().into_iter().map(|name| vec![name.to_owned()])))
            }
            Kind::ShowJobs => Ok(Outcome::ShowJobs),
            Kind::Create { name, if_not_exists, definition } => {
                let checked = planner.check(&name, &definition);
                self.warnings.extend(planner.warnings);
                return checked
                    .and_then(|()| self.create(name, if_not_exists, (definition, text)))
                    .map_err(|error| error.at(span));
            }
            Kind::Drop { name, if_exists } => return Ok(self.drop(name, if_exists)),
            Kind::Set(setting) => return self.set(&setting, false),
            Kind::Reset(setting) => return self.set(&setting, true),
        };
        self.warnings.extend(planner.warnings);
        outcome.map_err(|error| error.at(span))
    }

    /// Repeats a statement that has succeeded in an earlier process, if it has changed the session. Nothing is looked up.
    pub fn restore(&mut self, Statement { kind, text, .. }: Statement) {
        let _succeeded = match self.without_jobs(kind) {
            Kind::Create { name, if_not_exists, definition } => {
                self.create(name, if_not_exists, (definition, text))
            }
            Kind::Drop { name, if_exists } => Ok(self.drop(name, if_exists)),
            Kind::Set(setting) => self.set(&setting, false),
            Kind::Reset(setting) => self.set(&setting, true),
            Kind::Query(_)
            | Kind::Write(..)
            | Kind::Explain(_)
            | Kind::Describe(_)
            | Kind::ShowTables
            | Kind::ShowFunctions
            | Kind::ShowJobs => return,
        };
    }

    fn without_jobs(&self, kind: Kind) -> Kind {
        if let (Kind::Write(Write { target, created, query, .. }, if_exists), false) =
            (&kind, self.has_cluster)
        {
            let (name, if_not_exists) = (target.clone(), *if_exists == IfExists::Keep);
            return match created {
                Some(_) => Kind::Create {
                    name,
                    if_not_exists,
                    definition: Relation::View(query.clone(), Vec::new()),
                },
                None => Kind::Query(query.clone()),
            };
        }
        kind
    }

    fn job(
        &self,
        planner: &mut Planner<'_>,
        (write, statement): (&Write, String),
        if_exists: IfExists,
    ) -> Result<NewJob> {
        let mut job = planner.job(write)?;
        if job.query.is_unbounded && self.ttl_millis.is_none() {
            planner.warnings.push(UNBOUNDED.to_owned());
        }
        let definition = Definition {
            statement,
            relations: planner
                .used
                .iter()
                .filter_map(|name| Some(self.relations.get(name)?.1.clone()))
                .collect(),
            topics: planner.topics.iter().map(|(name, table)| (name.clone(), table.declaration())).collect(),
            on_error: self.on_error,
            ttl_millis: self.ttl_millis,
            generation: 0,
        };
        let secrets = job.secrets().map(|(key, value)| (key, value.clone())).collect();
        Ok(NewJob {
            name: self.job_name.clone().unwrap_or_else(|| write.target.value.clone()),
            definition,
            secrets,
            if_exists,
        })
    }

    fn create(
        &mut self,
        name: Ident,
        if_not_exists: bool,
        definition: (Relation, String),
    ) -> Result<Outcome> {
        if self.relations.contains_key(&name.value) && !if_not_exists {
            return Err(
                Error::new(format!("`{}` is defined already: drop it first", name.value)).at(name.span)
            );
        }
        self.relations.entry(name.value).or_insert(definition);
        Ok(Outcome::Defined)
    }

    fn drop(&mut self, Ident { value: table, span, .. }: Ident, if_exists: bool) -> Outcome {
        if self.relations.remove(&table).is_some() {
            return Outcome::Defined;
        }
        let message =
            format!("`{table}` is not defined in this session or by a job; DROP never deletes a topic");
        Outcome::DropJob { table, missing: (!if_exists).then(|| Error::new(message).at(span)) }
    }

    fn set(&mut self, Setting { key, value, span }: &Setting, is_reset: bool) -> Result<Outcome> {
        let wrong = |expected: &str| {
            Error::new(format!("'{key}' = '{value}' is not supported: expected {expected}")).at(*span)
        };
        match (key.as_str(), (!is_reset).then_some(value.as_str())) {
            ("ottla.on-error", None | Some("dead-letter")) => self.on_error = OnError::DeadLetter,
            ("ottla.on-error", Some("skip")) => self.on_error = OnError::Skip,
            ("ottla.on-error", Some("fail")) => self.on_error = OnError::Fail,
            ("ottla.on-error", Some(_)) => return Err(wrong("'dead-letter', 'skip' or 'fail'")),
            ("pipeline.name", name) => self.job_name = name.map(str::to_owned),
            ("table.exec.state.ttl", ttl) => {
                let ttl =
                    ttl.map(input::millis).transpose().map_err(|_| wrong("a duration such as '12 h'"))?;
                self.ttl_millis =
                    ttl.and_then(|ttl| i64::try_from(ttl.as_millis()).ok()).filter(|ttl| *ttl > 0);
            }
            ("table.local-time-zone", None | Some("UTC")) => {}
            ("table.local-time-zone", Some(_)) => return Err(wrong("'UTC'")),
            _ => {
                return Err(wrong(
                    "the key 'ottla.on-error', 'pipeline.name', 'table.exec.state.ttl' or 'table.local-time-zone'",
                ));
            }
        }
        Ok(Outcome::Defined)
    }
}

const UNBOUNDED: &str = "the job keeps state for each key for ever. If keys keep coming, group by window_start and window_end, \
    bound joins by time, or SET 'table.exec.state.ttl'";

fn listing(columns: &'static [&'static str], rows: impl Iterator<Item = Vec<String>>) -> Outcome {
    Outcome::Listing { columns, rows: rows.collect() }
}
