//! A job whose input contradicts its inferred columns replaces itself by one with wider columns.
//!
//! Nothing of the contradicting record is committed, so the next worker reads it again.

use crate::cluster::Cluster;
use crate::format::untyped;
use crate::script::manage;
use crate::stop::Stop;
use jobs::protocol::Task;
use jobs::{Action, AlterSqlJobRequest, REVISION_LEVEL};
use sql::{Definition, Job, Secrets, Table, Widening};

/// What a job needs to replace itself.
pub(super) struct JobWidener<'a> {
    pub(super) task: &'a Task,
    pub(super) cluster: &'a Cluster,
    pub(super) definition: Definition,
    pub(super) secrets: Secrets,
    /// Whether it has rejected any record before this worker.
    pub(super) has_rejected: bool,
}

impl JobWidener<'_> {
    /// Returns only if the query cannot use the wider columns. Then a value that does not fit is a bad record.
    pub(super) fn widen(&self, table: &Table, inferred: Table) -> Result<(), Stop> {
        let wider = self.declared_by_writer(table, &inferred)?.unwrap_or(inferred);
        let (old, mut definition) = (self.definition.plan(&self.secrets)?, self.definition.clone());
        definition.topics.insert(wider.name.clone(), wider.pinned());
        if self.task.level >= REVISION_LEVEL {
            definition.untyped.insert(wider.name.clone(), wider.untyped.clone());
            definition.untyped.retain(|_, fields| !fields.is_empty());
        }
        let new = match definition.plan(&self.secrets) {
            _ if definition == self.definition => return Ok(()),
            Ok(new) if !new.query.parses_more_text(&old.query)? => new,
            // A field that has had a value keeps its stand-in type for good.
            Ok(_) | Err(_) => {
                definition = self.definition.clone();
                if let Some(fields) = definition.untyped.get_mut(&wider.name) {
                    fields.retain(|path| wider.untyped.contains(path));
                }
                return if definition == self.definition { Ok(()) } else { self.replace(&old, &definition) };
            }
        };
        // The state has the latest record of each key. One that was rejected would be retracted although it has never counted.
        let may_retract_rejected = self.has_rejected && table.is_updating() && old.is_stateful();
        let Some(Widening { converts, restates }) = new.widening(&old)?.filter(|_| !may_retract_rejected)
        else {
            return Err(Stop::fail(format!(
                "{0} has a record that needs wider columns, and the state or the rows of the job cannot be converted to them. \
                 To recompute them, put this before its statement, and run that with --rebuild: {1}; \
                 To keep them, and leave out what does not fit, run it with this instead: {2};",
                table.topic,
                wider.declaration(),
                table.declaration()
            )));
        };
        if (converts || restates) && self.task.level < REVISION_LEVEL {
            return Err(Stop::Retry(format!(
                "{} has a record that needs wider columns, for which the job needs ottla.version {REVISION_LEVEL}: {}",
                table.topic,
                crate::cluster::FINALIZE
            )));
        }
        if converts {
            definition.narrower = Some(self.definition.topics.clone());
        }
        if restates {
            definition.restate();
        }
        self.replace(&new, &definition)
    }

    /// The job that has created a topic knows its types better than its JSON shows them.
    fn declared_by_writer(&self, table: &Table, inferred: &Table) -> Result<Option<Table>, Stop> {
        let Some(output) = self.cluster.ask(jobs::outputs)?.remove(&table.topic) else { return Ok(None) };
        let mut wider = untyped::as_declared(table, &sql::published(&table.name, &output.declaration)?);
        let has_value = |path: &&Vec<String>| !inferred.untyped.contains(path);
        wider.untyped.retain(|path| !table.untyped.iter().filter(has_value).any(|set| path.starts_with(set)));
        Ok(Some(wider))
    }

    /// Stores a definition, and ends the worker.
    fn replace(&self, job: &Job, definition: &Definition) -> Result<(), Stop> {
        let name = &self.task.name;
        let stored = self.cluster.ask(async |admin| jobs::describe(admin, Some(name)).await)?.pop();
        let Some(stored) = stored.filter(|stored| stored.definition == self.task.definition) else {
            return Err(Stop::Retry("it has been replaced".to_owned()));
        };
        let request = AlterSqlJobRequest {
            revision: stored.revision,
            definition: serde_json::json!(definition).to_string().into(),
            ..manage::request(name, job, &self.secrets)?
        };
        let replaced = self.cluster.ask(async |admin| jobs::alter(admin, Action::Replace, request).await);
        replaced.map_err(|error| Stop::Retry(format!("it cannot store wider columns: {error}")))?;
        Err(Stop::Retry("it has widened its inferred columns".to_owned()))
    }
}
