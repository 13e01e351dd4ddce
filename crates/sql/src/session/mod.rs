//! Runs statements, and remembers the tables, views and settings that they define.

mod outline;

pub use outline::{Naming, Outline, OutlinedJob};

use crate::catalog::{Catalog, Mode};
use crate::definition::{Definition, Secrets};
use crate::parser::{
    self, DEFAULT_CATALOG, DEFAULT_DATABASE, IfExists, Kind, Listing, Relation, Setting, Statement, Write,
};
use crate::plan::{Planner, Query, Relations};
use crate::settings::{OnError, Settings};
use crate::{Error, Replication, Result, Table, functions, types};
use datafusion_sql::sqlparser::ast::{self, Ident};
use input::sql_options::is_secret;
use std::collections::BTreeSet;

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
    /// Start a job, or write the rows of a query that reads no table.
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
    /// Begin or end a statement set, whose jobs start only if all of them can be planned.
    InSet(bool),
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
    /// Whether its statement waits for the present input.
    pub waits: bool,
    /// Whether the rows of a job that it replaces may stay in the target.
    pub keeps_old_rows: bool,
}

/// `None` while a statement is only repeated.
type Context<'a> = Option<(&'a dyn Catalog, Mode)>;

/// The state that the statements of a script or a shell share.
#[derive(Default)]
pub struct Session {
    /// Without a cluster, the statement of a job is a query, and `CREATE TABLE … AS` also defines a view.
    has_cluster: bool,
    relations: Relations,
    settings: Settings,
    databases: BTreeSet<String>,
    /// `None` is the default database.
    database: Option<String>,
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
        self.settings.on_error
    }

    /// The warnings since the last call.
    pub fn take_warnings(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Runs a statement, or plans it if it has a query.
    ///
    /// # Errors
    /// If it is invalid or not supported. The session stays as it was.
    pub fn run(&mut self, statement: Statement, catalog: &dyn Catalog, mode: Mode) -> Result<Outcome> {
        let span = statement.span;
        kernels::zone::within(self.settings.zone, || self.execute(statement, Some((catalog, mode))))
            .map_err(|error| error.at(span))
    }

    /// Whether a statement has defined a table or a view.
    #[must_use]
    pub fn defines(&self, name: &str) -> bool {
        self.relations.contains_key(name)
    }

    /// Plans one of its queries again, with other columns for an inferred table.
    ///
    /// # Errors
    /// If the query is invalid with those.
    pub fn plan_again(
        &self,
        query: &Query,
        table: Table,
        catalog: &dyn Catalog,
        mode: Mode,
    ) -> Result<Query> {
        let (syntax, topics) =
            query.origin.clone().ok_or_else(|| Error::new("the query is that of a job"))?;
        let mut planner = Planner::new(&self.relations, catalog, mode, &self.settings);
        planner.topics = topics.into_iter().chain([(table.name.clone(), table)]).collect();
        kernels::zone::within(self.settings.zone, || self.query(&mut planner, syntax))
    }

    /// Repeats a statement that has succeeded in an earlier process, if it has changed the session. Nothing is looked up.
    pub fn restore(&mut self, statement: Statement) {
        let _succeeded = self.execute(statement, None);
        self.warnings.clear();
    }

    fn execute(&mut self, mut statement: Statement, context: Context<'_>) -> Result<Outcome> {
        statement.qualify(self.database.as_deref(), &|name| self.relations.contains_key(name))?;
        self.warnings.extend(statement.warnings);
        match statement.kind {
            Kind::Create { name, if_exists: if_exists @ (IfExists::Fail | IfExists::Keep), .. }
                if self.relations.contains_key(&name.value) =>
            {
                if if_exists == IfExists::Fail {
                    return Err(defined_already(&name));
                }
            }
            Kind::Create {
                name, definition: Relation::Table(own), like: Some((other, excluded)), ..
            } => {
                let mut table = self.declared(&other)?;
                excluded.into_iter().for_each(|part| table.exclude(part));
                table.merge(own);
                self.derive(&name, &table, context)?;
            }
            Kind::Create { name, definition, .. } => {
                self.define(&name, definition, statement.text, context)?
            }
            Kind::Alter { name, if_exists: true, .. } if !self.relations.contains_key(&name.value) => {}
            Kind::Alter { name, alteration, .. } => {
                let (mut table, mut new) = (self.declared(&name)?, name.clone());
                table.alter(&mut new, alteration)?;
                if new.value != name.value && self.relations.contains_key(&new.value) {
                    return Err(defined_already(&new));
                }
                self.derive(&new, &table, context)?;
                self.relations.retain(|own, _| *own != name.value || *own == new.value);
            }
            Kind::Drop { name, if_exists } => return Ok(self.drop(name, if_exists)),
            Kind::Set(setting) => self.warnings.extend(self.settings.set(&setting, false)?),
            Kind::Reset(setting) => self.warnings.extend(self.settings.set(&setting, true)?),
            Kind::Use(name) => self.database = Some(name.value).filter(|name| name != DEFAULT_DATABASE),
            Kind::CreateDatabase(name) => self.databases.extend([name.value]),
            Kind::DropDatabase(Ident { value: name, .. }) => {
                self.relations.retain(|own, _| !own.starts_with(&format!("{name}.")));
                self.databases.remove(&name);
            }
            Kind::Ignored(warning) => self.warnings.extend(warning.map(str::to_owned)),
            Kind::BeginSet => return Ok(Outcome::InSet(true)),
            Kind::EndSet => return Ok(Outcome::InSet(false)),
            Kind::Show(what) => {
                return context.map_or(Ok(Outcome::Defined), |(catalog, _)| self.show(what, catalog));
            }
            Kind::ShowCreate(name) => {
                return Ok(listing(
                    &["result"],
                    self.relation(&name)?.1.lines().map(|line| vec![line.to_owned()]),
                ));
            }
            Kind::Query(query) => {
                return self
                    .plan(context, |session, planner| session.query(planner, query).map(Outcome::Query));
            }
            Kind::Explain(query) => return self.plan(context, |_, planner| explain(planner, *query)),
            Kind::Describe(name) => return self.plan(context, |_, planner| describe(planner, &name)),
            Kind::Replicate { name, if_exists, options } => {
                return self.replication((&name, statement.text), if_exists, &options).map(Outcome::Job);
            }
            Kind::Write(write, if_exists) => return self.write(&write, (if_exists, statement.text), context),
        }
        Ok(Outcome::Defined)
    }

    fn plan(
        &mut self,
        context: Context<'_>,
        plan: impl FnOnce(&Self, &mut Planner<'_>) -> Result<Outcome>,
    ) -> Result<Outcome> {
        let Some((catalog, mode)) = context else { return Ok(Outcome::Defined) };
        let mut planner = Planner::new(&self.relations, catalog, mode, &self.settings);
        let outcome = plan(self, &mut planner);
        self.warnings.extend(planner.warnings);
        outcome
    }

    fn query(&self, planner: &mut Planner<'_>, syntax: Box<ast::Query>) -> Result<Query> {
        planner.warnings.extend(
            self.settings.ttl_millis.map(|_| "'table.exec.state.ttl' applies only to jobs".to_owned()),
        );
        let query = planner.plan(*syntax.clone()).and_then(|plan| planner.build(&plan, false))?;
        Ok(Query { origin: Some((syntax, planner.topics.clone())), ..query })
    }

    fn show(&self, what: Listing, catalog: &dyn Catalog) -> Result<Outcome> {
        let names: BTreeSet<String> = match what {
            Listing::Jobs => return Ok(Outcome::ShowJobs),
            Listing::Tables => catalog.names()?.into_iter().chain(self.relations.keys().cloned()).collect(),
            Listing::Views => self
                .relations
                .iter()
                .filter(|(_, (one, _))| matches!(one, Relation::View(..)))
                .map(|(name, _)| name.clone())
                .collect(),
            Listing::Functions => functions::names().into_iter().map(str::to_owned).collect(),
            Listing::Databases => {
                self.databases.iter().cloned().chain([DEFAULT_DATABASE.to_owned()]).collect()
            }
            Listing::Catalogs => [DEFAULT_CATALOG.to_owned()].into(),
            Listing::CurrentDatabase => {
                [self.database.as_deref().unwrap_or(DEFAULT_DATABASE).to_owned()].into()
            }
            Listing::Extensions => BTreeSet::new(),
            Listing::Modules => ["core".to_owned()].into(),
        };
        Ok(listing(&["name"], names.into_iter().map(|name| vec![name])))
    }

    /// The statement of a job. Without a cluster it is a query.
    fn write(
        &mut self,
        write @ Write { target, created, query, .. }: &Write,
        (if_exists, text): (IfExists, String),
        context: Context<'_>,
    ) -> Result<Outcome> {
        if self.has_cluster {
            let context = context.map(|(catalog, _)| (catalog, Mode::Follow));
            return self.plan(context, |session, planner| {
                session.job(planner, (write, text), if_exists).map(Outcome::Job)
            });
        }
        let mut query = query.clone();
        if created.is_some() {
            match (self.defines(&target.value), if_exists) {
                (true, IfExists::Fail) => return Err(defined_already(target)),
                (true, IfExists::Keep) => return Ok(Outcome::Defined),
                _ => self.define(target, Relation::View(query, Vec::new()), text, context)?,
            }
            let all = parser::parse_one(&format!("SELECT * FROM {}", parser::quote(&target.value)))?;
            let Kind::Query(all) = all.kind else { unreachable!("the text is a query") };
            query = all;
        }
        self.plan(context, |session, planner| session.query(planner, query).map(Outcome::Query))
    }

    fn job(
        &self,
        planner: &mut Planner<'_>,
        (write, statement): (&Write, String),
        if_exists: IfExists,
    ) -> Result<NewJob> {
        let mut job = planner.job(write)?;
        let Settings { on_error, ttl_millis, waits, keeps_old_rows, ref job_name, .. } = self.settings;
        planner
            .warnings
            .extend((job.query.is_unbounded && ttl_millis.is_none()).then(|| UNBOUNDED.to_owned()));
        planner
            .warnings
            .extend((job.query.ignores_ttl && ttl_millis.is_some()).then(|| IGNORES_TTL.to_owned()));
        let definition = Definition {
            statement,
            relations: planner
                .used
                .iter()
                .filter_map(|name| Some(self.relations.get(name)?.1.clone()))
                .collect(),
            topics: planner.topics.iter().map(|(name, table)| (name.clone(), table.pinned())).collect(),
            on_error,
            ttl_millis,
            settings: self.settings.stored(),
            readers: planner
                .topics
                .iter()
                .filter_map(|(name, table)| Some((name.clone(), table.value.reader_id?)))
                .collect(),
            untyped: (planner.topics.iter().filter(|(_, table)| !table.untyped.is_empty()))
                .map(|(name, table)| (name.clone(), table.untyped.clone()))
                .collect(),
            ..Definition::latest()
        };
        let secrets = job.secrets().map(|(key, value)| (key, value.clone())).collect();
        Ok(NewJob {
            name: plain_name(job_name.as_ref().unwrap_or(&write.target.value)),
            waits,
            keeps_old_rows,
            definition,
            secrets,
            if_exists,
        })
    }

    fn replication(
        &self,
        (name, statement): (&Ident, String),
        if_exists: IfExists,
        options: &[Setting],
    ) -> Result<NewJob> {
        Replication::new(options)?;
        let secrets = options.iter().filter(|option| is_secret(&option.key));
        Ok(NewJob {
            name: plain_name(&name.value),
            definition: Definition { statement, is_replication: true, ..Definition::latest() },
            secrets: secrets.map(|option| (option.key.clone(), option.value.clone())).collect(),
            if_exists,
            waits: self.settings.waits,
            keeps_old_rows: self.settings.keeps_old_rows,
        })
    }

    fn define(
        &mut self,
        name: &Ident,
        definition: Relation,
        text: String,
        context: Context<'_>,
    ) -> Result<()> {
        self.plan(context, |_, planner| planner.check(name, &definition).map(|()| Outcome::Defined))?;
        self.relations.insert(name.value.clone(), (definition, text));
        Ok(())
    }

    /// Defines a table that is put together from several statements, so positions in its text mean nothing to the user.
    fn derive(&mut self, name: &Ident, table: &parser::Definition, context: Context<'_>) -> Result<()> {
        let defined =
            parser::parse_one(&table.statement(&name.value)).and_then(|Statement { kind, text, .. }| {
                let Kind::Create { definition, .. } = kind else {
                    unreachable!("the text is a CREATE TABLE")
                };
                self.define(name, definition, text, context)
            });
        defined.map_err(|error| Error::new(error.message).at(name.span))
    }

    fn relation(&self, name: &Ident) -> Result<&(Relation, String)> {
        self.relations.get(&name.value).ok_or_else(|| {
            Error::new(format!(
                "`{}` is not defined in this session: declare it with CREATE TABLE",
                name.value
            ))
            .at(name.span)
        })
    }

    fn declared(&self, name: &Ident) -> Result<parser::Definition> {
        match &self.relation(name)?.0 {
            Relation::Table(table) => Ok(table.clone()),
            Relation::View(..) => {
                Err(Error::new(format!("`{}` is a view: expected a table", name.value)).at(name.span))
            }
        }
    }

    fn drop(&mut self, Ident { value: table, span, .. }: Ident, if_exists: bool) -> Outcome {
        if self.relations.remove(&table).is_some() {
            return Outcome::Defined;
        }
        let message =
            format!("`{table}` is not defined in this session or by a job; DROP never deletes a topic");
        Outcome::DropJob { table, missing: (!if_exists).then(|| Error::new(message).at(span)) }
    }
}

const UNBOUNDED: &str = "the job keeps state for each key for ever. If keys keep coming, group by window_start and window_end, \
    bound joins by time, or SET 'table.exec.state.ttl'";

fn listing(columns: &'static [&'static str], rows: impl Iterator<Item = Vec<String>>) -> Outcome {
    Outcome::Listing { columns, rows: rows.collect() }
}

const IGNORES_TTL: &str = "'table.exec.state.ttl' does not apply to LAG, to bounded ROWS frames, and to a temporal join of rows that can change: the job keeps their rows";

fn explain(planner: &mut Planner<'_>, query: ast::Query) -> Result<Outcome> {
    Ok(listing(
        &["plan"],
        planner.plan(query)?.display_indent().to_string().lines().map(|line| vec![line.to_owned()]),
    ))
}

fn describe(planner: &mut Planner<'_>, name: &Ident) -> Result<Outcome> {
    Ok(listing(
        &["name", "type"],
        planner.columns(name)?.iter().map(|one| vec![one.name().clone(), types::name(one.data_type())]),
    ))
}

fn defined_already(name: &Ident) -> Error {
    Error::new(format!("`{}` is defined already: drop it first", name.value)).at(name.span)
}

/// A job's name is part of topic names. A hash keeps names apart that differ only in other characters.
fn plain_name(name: &str) -> String {
    let words = name
        .split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c))
        .filter(|word| !word.is_empty());
    let hash = (!name.is_ascii()).then(|| format!("{:08x}", dataflow::encoding::hash(name) >> 32));
    words.chain(hash.as_deref()).collect::<Vec<_>>().join("-")
}
