//! Lists the jobs of a script before it runs, so that they can be matched with existing jobs as a whole.
//!
//! It plans no job, because a statement may read a topic that an earlier one creates. It reports no errors
//! either: the script fails when it reaches an invalid statement.

use super::{Session, plain_name};
use crate::parser::{IfExists, Kind, Statement, Write};
use crate::plan::Planner;
use crate::settings::JOB_NAME;
use crate::{Definition, Error, Mode, Table};
use datafusion_sql::sqlparser::ast::SetExpr;
use datafusion_sql::sqlparser::tokenizer::Span;

/// The statements of a script that start the job of a query.
#[derive(Default)]
pub struct Outline {
    /// In their order.
    pub jobs: Vec<OutlinedJob>,
    /// Whether the script ends within a statement set, which a shell sends statement by statement.
    pub is_partial: bool,
}

/// A statement that starts a job.
pub struct OutlinedJob {
    /// Its index in the script. `None` if a shell has sent it earlier, in the same statement set.
    pub position: Option<usize>,
    /// The name of its job, before that gets a number.
    pub name: String,
    /// Where that comes from.
    pub naming: Naming,
    /// As the job's definition has it.
    pub statement: String,
    /// The table that it writes. Only its options are reliable.
    pub target: Table,
    /// Whether it is a `CREATE TABLE … AS`.
    pub creates_target: bool,
    /// What happens if a job has the name.
    pub if_exists: IfExists,
    span: Span,
}

/// Where the name of a job comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// Its target.
    Target,
    /// A `pipeline.name` that may be meant for several statements.
    Shared,
    /// A `SET 'pipeline.name'` directly before the statement, which applies to no other.
    Own,
}

impl Outline {
    /// That of a script on a cluster, which follows the `earlier` statements of a shell.
    #[must_use]
    pub fn new(earlier: impl Iterator<Item = Statement>, script: Vec<Statement>) -> Self {
        let (mut outline, mut session) = (Self::default(), Session::new(true));
        // The statements and the jobs since `pipeline.name` was set.
        let (mut statements_since, mut jobs_since) = (0, 0);
        let own = script.into_iter().enumerate().map(|(position, one)| (Some(position), one));
        for (position, mut statement) in earlier.map(|one| (None, one)).chain(own) {
            statements_since += 1;
            if matches!(statement.kind, Kind::BeginSet | Kind::EndSet) {
                outline.is_partial = matches!(statement.kind, Kind::BeginSet);
                if position.is_none() {
                    outline.jobs.clear();
                }
            }
            if matches!(&statement.kind, Kind::Set(setting) if setting.key == JOB_NAME) {
                (statements_since, jobs_since) = (0, 0);
            }
            if !statement.writes() {
                session.restore(statement);
            } else if (position.is_some() || outline.is_partial)
                && let Some(mut job) = session.outline(&mut statement, position)
            {
                if job.naming == Naming::Shared {
                    if statements_since == 1 {
                        job.naming = Naming::Own;
                    } else if let Some(previous) = outline.jobs.last_mut().filter(|_| jobs_since == 1) {
                        previous.naming = Naming::Shared;
                    }
                    jobs_since += 1;
                }
                outline.jobs.push(job);
            }
        }
        outline
    }
}

impl OutlinedJob {
    /// An error at the statement.
    #[must_use]
    pub fn error(&self, message: String) -> Error {
        Error::new(message).at(self.span)
    }
}

impl Session {
    fn outline(&self, statement: &mut Statement, position: Option<usize>) -> Option<OutlinedJob> {
        statement.qualify(self.database.as_deref(), &|name| self.relations.contains_key(name)).ok()?;
        let Kind::Write(write, if_exists) = &statement.kind else { return None };
        let no_topics = Definition::default();
        let mut planner = Planner::new(&self.relations, &no_topics, Mode::Follow, &self.settings);
        if is_constant(write, &mut planner) {
            return None;
        }
        let given = self.settings.job_name.as_ref();
        Some(OutlinedJob {
            position,
            name: plain_name(given.unwrap_or(&write.target.value)),
            naming: if given.is_some() { Naming::Shared } else { Naming::Target },
            statement: statement.text.clone(),
            target: planner.unplanned_target(write)?,
            creates_target: write.created.is_some(),
            if_exists: *if_exists,
            span: statement.span,
        })
    }
}

/// Whether its query reads no table, so that its rows are written without a job.
fn is_constant(write: &Write, planner: &mut Planner<'_>) -> bool {
    matches!(*write.query.body, SetExpr::Values(_))
        || planner
            .plan(*write.query.clone())
            .and_then(|plan| planner.build(&plan, false))
            .is_ok_and(|query| query.sources.iter().all(|source| source.table.is_none()))
}
