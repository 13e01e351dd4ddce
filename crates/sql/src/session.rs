//! Runs statements, and remembers the tables, views and settings that they define.

use crate::parser::{Kind, Relation, Setting, Statement};
use crate::plan::{Planner, Query};
use crate::{Error, Result, functions, types};
use arrow::datatypes::Field;
use datafusion_sql::sqlparser::ast::Ident;
use std::collections::{BTreeMap, BTreeSet};

/// The tables that exist without being declared.
pub trait Catalog {
    /// Their names.
    ///
    /// # Errors
    /// If they cannot be listed.
    fn names(&self) -> Result<Vec<String>>;

    /// The inferred columns of a table. `None` if there is no such table.
    ///
    /// # Errors
    /// If it cannot be read.
    fn columns(&self, name: &str) -> Result<Option<Vec<Field>>>;

    /// Whether the table of a topic has updates and deletions.
    ///
    /// # Errors
    /// If the topic cannot be described.
    fn is_upsert(&self, name: &str) -> Result<bool>;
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
}

/// The state that the statements of a script or a shell share.
#[derive(Default)]
pub struct Session {
    relations: BTreeMap<String, Relation>,
    skips_errors: bool,
    warnings: BTreeSet<String>,
}

impl Session {
    /// Whether `ottla.on-error` is `skip`: a record that cannot be decoded or fails in an expression is counted and left out.
    #[must_use]
    pub const fn skips_errors(&self) -> bool {
        self.skips_errors
    }

    /// The warnings since the last call.
    pub fn take_warnings(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Runs a statement, or plans it if it is a query.
    ///
    /// # Errors
    /// If it is invalid or not supported. The session stays as it was.
    pub fn run(&mut self, statement: Statement, catalog: &dyn Catalog, mode: Mode) -> Result<Outcome> {
        let mut planner = Planner::new(&self.relations, catalog, mode);
        let outcome = match statement.kind {
            Kind::Query(query) => {
                planner.plan(*query).and_then(|plan| planner.build(&plan)).map(Outcome::Query)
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
            Kind::Create { name, if_not_exists, definition } => {
                let checked = planner.check(&name, &definition);
                self.warnings.extend(planner.into_warnings());
                return checked
                    .and_then(|()| self.create(name, if_not_exists, definition))
                    .map_err(|error| error.at(statement.span));
            }
            Kind::Drop { name, if_exists } => return self.drop(&name, if_exists),
            Kind::Set(setting) => return self.set(&setting),
        };
        self.warnings.extend(planner.into_warnings());
        outcome.map_err(|error| error.at(statement.span))
    }

    /// Repeats a statement that has succeeded in an earlier process, if it has changed the session. Nothing is looked up.
    pub fn restore(&mut self, statement: Statement) {
        let _succeeded = match statement.kind {
            Kind::Create { name, if_not_exists, definition } => self.create(name, if_not_exists, definition),
            Kind::Drop { name, if_exists } => self.drop(&name, if_exists),
            Kind::Set(setting) => self.set(&setting),
            Kind::Query(_)
            | Kind::Explain(_)
            | Kind::Describe(_)
            | Kind::ShowTables
            | Kind::ShowFunctions => return,
        };
    }

    fn create(&mut self, name: Ident, if_not_exists: bool, definition: Relation) -> Result<Outcome> {
        if self.relations.contains_key(&name.value) && !if_not_exists {
            return Err(
                Error::new(format!("`{}` is defined already: drop it first", name.value)).at(name.span)
            );
        }
        self.relations.entry(name.value).or_insert(definition);
        Ok(Outcome::Defined)
    }

    fn drop(&mut self, name: &Ident, if_exists: bool) -> Result<Outcome> {
        if self.relations.remove(&name.value).is_none() && !if_exists {
            let message =
                format!("`{}` is not defined in this session; DROP never deletes a topic", name.value);
            return Err(Error::new(message).at(name.span));
        }
        Ok(Outcome::Defined)
    }

    fn set(&mut self, Setting { key, value, span }: &Setting) -> Result<Outcome> {
        match (key.as_str(), value.as_str()) {
            ("ottla.on-error", "fail" | "skip") => self.skips_errors = value == "skip",
            ("table.local-time-zone", "UTC") => {}
            _ => {
                let known = "'ottla.on-error' = 'fail' or 'skip', or 'table.local-time-zone' = 'UTC'";
                return Err(
                    Error::new(format!("'{key}' = '{value}' is not supported: expected {known}")).at(*span)
                );
            }
        }
        Ok(Outcome::Defined)
    }
}

fn listing(columns: &'static [&'static str], rows: impl Iterator<Item = Vec<String>>) -> Outcome {
    Outcome::Listing { columns, rows: rows.collect() }
}
