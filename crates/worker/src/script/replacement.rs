//! Decides whether a statement may replace or rebuild a job. Neither may leave an old row behind, or write one twice.

use crate::cluster::Cluster;
use crate::definition::definition;
use crate::parent::Parent;
use crate::source::{Extent, Reader as _, Topic};
use crate::stop::Stop;
use sql::{Definition, Error, Job, Key, Result, Secrets, Table};

const KEEP: &str = "SET 'ottla.old-rows' = 'keep'";

pub(crate) struct Replacement<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) parent: &'a Parent,
    pub(crate) old: &'a jobs::Job,
    pub(crate) keeps_old_rows: bool,
}

/// Whether the target of a job may have its rows.
pub(crate) fn has_results(cluster: &Cluster, job: &jobs::Job) -> Result<bool, Stop> {
    Ok(job.is_connector || (cluster.find(&job.output)?.is_some() && cluster.has_records(&job.output)?))
}

/// A job that does not exist yet cannot tell its earlier rows from those of others, so `--rebuild` would remove none.
pub(crate) fn check_first_build(cluster: &Cluster, Job { target, .. }: &Job) -> Result<(), Stop> {
    let topic = &target.topic;
    if !target.connector.is_topic() || cluster.find(topic)?.is_none() || !cluster.has_records(topic)? {
        return Ok(());
    }
    if cluster
        .ask(async |admin| jobs::describe(admin, None).await)?
        .iter()
        .any(|other| other.output == *topic)
    {
        return Ok(());
    }
    Err(Stop::fail(format!(
        "there is no job to rebuild, so the rows that {topic} has would stay: delete the topic first, or add to them without --rebuild"
    )))
}

/// A job has widened its inferred columns by all that it has read, so they hold over a new sample if the query is valid with them.
pub(crate) fn keep_columns(new: &mut Definition, before: &Definition) {
    let kind = |name: &str, of: &Definition| {
        let table =
            sql::published(name, of.topics.get(name)?).ok().filter(|table| table.envelope().is_none())?;
        Some((table.connector, table.key))
    };
    let is_alike = |name: &str| kind(name, new).is_some_and(|own| kind(name, before) == Some(own));
    let mut kept = new.clone();
    for (name, columns) in before.topics.iter().filter(|(name, _)| is_alike(name)) {
        kept.topics.insert(name.clone(), columns.clone());
        kept.untyped.remove(name);
        kept.untyped.extend(before.untyped.get(name).map(|fields| (name.clone(), fields.clone())));
        kept.readers.extend(before.readers.get(name).map(|id| (name.clone(), *id)));
    }
    if kept.plan(&Secrets::new()).is_ok() {
        *new = kept;
    }
}

/// The plan of a definition, as if it had declared the inferred tables that a new job declares. That changes a plan, but not its state.
fn comparable(mut before: Definition, new: &Job) -> Option<Job> {
    let old = before.plan(&Secrets::new()).ok()?;
    let is_declared = |name: &str| new.inputs().any(|table| table.is_declared && table.name == name);
    // A declared table reads stored Avro and change events in another way.
    let is_alike = |table: &Table| {
        !table.is_updating() || (table.value.reader_id.is_none() && table.envelope().is_none())
    };
    for table in
        old.inputs().filter(|table| !table.is_declared && is_declared(&table.name) && is_alike(table))
    {
        before.relations.insert(0, table.pinned());
    }
    before.plan(&Secrets::new()).ok().filter(|declared| declared.query.layout == old.query.layout)
}

impl Replacement<'_> {
    /// Completes the definition of a job that keeps its state, and returns what that does.
    pub(crate) fn replace(&self, new: &mut Definition) -> Result<&'static str> {
        let (before, name) = (definition(&self.old.definition)?, &self.old.name);
        (new.generation, new.edition, new.narrower) =
            (before.generation, before.edition, before.narrower.clone());
        new.began_in_format_2 = before.began_in_format_2;
        // Stored rows have to be decoded as they were.
        if new.topics == before.topics && new.plan(&Secrets::new())?.inputs().any(Table::is_updating) {
            new.readers.clone_from(&before.readers);
        }
        let job = new.plan(&Secrets::new())?;
        let Some(old) = comparable(before, &job).filter(|old| job.continues(old)) else {
            return Err(Error::new(format!(
                "the state of the job {name} does not fit the new query, which differs in its inputs or the types of their stored rows, its key, the rows that it deletes, the names of a connector's columns, or before its last stateful step: --rebuild recomputes it"
            )));
        };
        if !job.has_rows_of(&old) && !self.keeps_old_rows {
            if !job.can_restate() || self.cluster.level()? < jobs::REVISION_LEVEL {
                return Err(Error::new(format!(
                    "the rows that the job {name} has written would stay as its old query gave them: --rebuild recomputes them. To apply the new query only to later records, {KEEP}"
                )));
            }
            new.restate();
            return Ok("replaced; it keeps its state and positions, and writes its rows again");
        }
        Ok(if job.creates_target {
            "replaced; it keeps its state and positions"
        } else {
            "replaced; it keeps its state and positions. For a second job with this target, SET 'pipeline.name'"
        })
    }

    /// The same for a job that starts over.
    pub(crate) fn rebuild(&self, job: &Job, new: &mut Definition) -> Result<&'static str> {
        new.generation = definition(&self.old.definition)?.generation + 1;
        let jobs::Job { name, output, .. } = self.old;
        let (stays, remedy) = match (&job.key, job.target.connector.is_topic()) {
            (Key::OfRecord | Key::Columns(_), true) => {
                return Ok(self.check_rebuilt_target(&job.target.topic).map(|()| "rebuilt")?);
            }
            _ if *output != crate::definition::output(&job.target)?
                || !has_results(self.cluster, self.old)? =>
            {
                return Ok("rebuilt");
            }
            (Key::None, true) => (
                format!("{output} has no key, so it gets the rows of the job {name} a second time"),
                format!(
                    "write to a new topic, or run `ottla job delete {name}`, `ottla topic delete {output}` and then the statement. To write them all the same, {KEEP}"
                ),
            ),
            (key, false) => (
                if *key == Key::None {
                    format!("the target has no key, so it gets the rows of the job {name} a second time")
                } else {
                    format!("the rows of the job {name} that the new result lacks stay in the target")
                },
                format!(
                    "pause the job, empty the target, run the statement with {KEEP} before it, and resume the job"
                ),
            ),
        };
        if !self.keeps_old_rows {
            return Err(Error::new(format!("a rebuild is refused, because {stays}: {remedy}")));
        }
        self.parent.warn_once(format!("unless you have removed the old rows, {stays}")).map(|()| "rebuilt")
    }

    /// A rebuild reads the keys of its target, and deletes those that it does not write again.
    fn check_rebuilt_target(&self, topic: &str) -> Result<(), Stop> {
        let is_other_writer =
            |other: &jobs::Job| other.name != self.old.name && !other.is_connector && other.output == topic;
        let all = self.cluster.ask(async |admin| jobs::describe(admin, None).await)?;
        if let Some(other) = all.into_iter().find(is_other_writer) {
            return Err(Stop::fail(format!(
                "a rebuild would delete the rows that the job {} writes to {topic}: delete this job, and create it again",
                other.name
            )));
        }
        let last = Extent { last: Some(1), ..Extent::default() };
        let read = Topic::open(self.cluster, topic, last)
            .and_then(|found| found.map(|mut own| own.take(1)).transpose());
        read.map(drop)
            .map_err(|stop| Stop::fail(format!("a rebuild has to read {topic}: {}", Error::from(stop))))
    }
}
