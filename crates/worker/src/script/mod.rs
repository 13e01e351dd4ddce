//! Runs the statements of a script.

pub(crate) mod catalog;
mod goal;
mod lookup;
pub(crate) mod manage;
mod names;
mod query;
mod replacement;

use crate::clock;
use crate::cluster::Cluster;
use crate::definition::definition;
use crate::parent::{Parent, row_line};
use catalog::Tables;
use jobs::protocol::{Column, Event, Request};
use manage::Manager;
use names::Names;
use sql::{
    Connector, Definition, Error, Job, Key, Mode, NewJob, Outcome, Outline, Replication, Result, Session,
    Statement,
};

#[derive(Default)]
struct Started {
    has_jobs: bool,
    /// The jobs that the end of the script waits for: their rows may need the parents that a later job writes.
    awaited: Vec<String>,
    /// The jobs with results that the script does not edit, although it edits another.
    spared: Vec<jobs::Job>,
    /// Those of them that are not rebuilt, although that would change their results.
    incomplete: Vec<String>,
}

/// Runs the statements until one fails. A syntax error anywhere runs none.
pub(crate) fn run(request: &Request, cluster: Option<&Cluster>, parent: &Parent) -> Result<()> {
    let mut session = Session::new(cluster.is_some());
    earlier(request)?.into_iter().for_each(|statement| session.restore(statement));
    let (statements, tables) = (sql::parse(&request.sql)?, Tables::new(request, cluster, parent));
    let manager = |waits: bool| {
        cluster
            .map(|cluster| Manager {
                cluster,
                parent,
                request,
                waits: waits || request.wait,
                rebuilds: request.rebuild,
            })
            .ok_or_else(|| Error::new("jobs need a cluster"))
    };
    let names = if cluster.is_some() && statements.iter().any(Statement::writes) {
        let outline = Outline::new(earlier(request)?.into_iter(), sql::parse(&request.sql)?);
        Names::choose(outline, request.rebuild, || Ok(manager(false)?.find(None)?))?
    } else {
        Names::default()
    };
    let (mut set, mut started) = (None::<Vec<NewJob>>, Started::default());
    // This precedes the rebuilds, which write to the targets.
    for job in names.beside_edits().into_iter().filter(|_| request.rebuild) {
        started.spared.extend(replacement::has_results(manager(false)?.cluster, job)?.then(|| job.clone()));
    }
    let mut start = |jobs: Vec<NewJob>| {
        jobs.into_iter().try_for_each(|job| start(manager(job.waits)?, job, &tables, &mut started))
    };
    for (position, statement) in statements.into_iter().enumerate() {
        let mode = if request.follow { Mode::Follow } else { Mode::Snapshot { now: clock::now_millis() } };
        let outcome = session.run(statement, &tables, mode);
        session.take_warnings().into_iter().try_for_each(|warning| parent.warn_once(warning))?;
        let rows = match outcome? {
            Outcome::Defined => None,
            Outcome::Listing { columns, rows } => Some(list(parent, columns, &rows)?),
            Outcome::Query(query) => Some(query::run(query, &session, &tables, parent, mode)?),
            Outcome::Job(job) => {
                let job = NewJob { name: names.of(position).cloned().unwrap_or(job.name), ..job };
                match &mut set {
                    Some(set) => set.push(job),
                    None => start(vec![job])?,
                }
                None
            }
            Outcome::InSet(is_open) => std::mem::replace(&mut set, is_open.then(Vec::new))
                .map_or(Ok(()), &mut start)
                .map(|()| None)?,
            Outcome::DropJob { table, missing } => {
                let is_dropped = cluster.is_some() && manager(false)?.drop_table(&table)?;
                missing.filter(|_| !is_dropped).map_or(Ok(None), Err)?
            }
            Outcome::ShowJobs => {
                Some(list(parent, &["name", "state", "output", "detail"], &manager(false)?.list()?)?)
            }
        };
        parent.send(&Event::Done { rows })?;
        parent.flush()?;
    }
    // A shell sends the statements of a set one by one.
    set.map_or(Ok(()), start)?;
    started.awaited.iter().try_for_each(|name| manager(true)?.await_input(name))?;
    for name in names.left_over() {
        // The script may have dropped it.
        if !manager(false)?.find(Some(name))?.is_empty() {
            parent.warn_once(format!(
                "the job {name} is not in this script, and continues: `ottla job delete {name}` ends it"
            ))?;
        }
    }
    conclude(&started, request, parent)
}

/// Reports the flags that have not had their effect.
fn conclude(started: &Started, request: &Request, parent: &Parent) -> Result<()> {
    if (request.wait || request.rebuild) && !started.has_jobs {
        parent.warn_once("--wait and --rebuild apply only to statements that start a job".to_owned())?;
    }
    if started.incomplete.is_empty() {
        return Ok(());
    }
    Err(Error::new(format!(
        "the rest of the script has run, but these jobs may have left out records, and are not rebuilt: {}. Give them a new target",
        started.incomplete.join(", ")
    )))
}

/// The statements that have succeeded in the earlier scripts of a shell.
fn earlier(request: &Request) -> Result<Vec<Statement>> {
    let mut all = Vec::new();
    for script in &request.session {
        all.extend(sql::parse(&script.sql)?.into_iter().take(script.succeeded));
    }
    Ok(all)
}

fn start(mut manager: Manager<'_>, job: NewJob, tables: &Tables<'_>, started: &mut Started) -> Result<()> {
    if let Some(options) = Replication::of(&job.definition, &job.secrets)? {
        started.has_jobs = true;
        return manager.replicate(job, &options);
    }
    let planned = job.definition.plan(&job.secrets)?;
    if planned.inputs().next().is_none() {
        return manager.insert(planned);
    }
    planned.query.sources.iter().try_for_each(|source| tables.check_spelling(source))?;
    started.has_jobs = true;
    if planned.target.connector == Connector::Jdbc && std::mem::take(&mut manager.waits) {
        started.awaited.push(job.name.clone());
    }
    let is_spared = |old: &&jobs::Job| old.name == job.name && would_repeat(&planned, &job.definition, old);
    if let Some(jobs::Job { status, .. }) = started.spared.iter().find(is_spared) {
        let is_whole =
            status.dead_letters == Some(0) && !status.warnings.iter().any(|own| own.kind.may_need_rebuild());
        started.incomplete.extend((!is_whole).then(|| job.name.clone()));
        manager.notice(format!(
            "job {} is unchanged, and is not rebuilt, because its target would get each row twice",
            job.name
        ))?;
        manager.rebuilds = false;
    }
    manager.start(job)
}

/// Whether a rebuild would only append the rows again that a job has written.
fn would_repeat(planned: &Job, new: &Definition, old: &jobs::Job) -> bool {
    let is_same = |old: Definition| (&old.relations, &old.settings) == (&new.relations, &new.settings);
    planned.key == Key::None && definition(&old.definition).is_ok_and(is_same)
}

fn list(parent: &Parent, columns: &[&str], rows: &[Vec<String>]) -> Result<u64> {
    let columns = columns.iter().map(|name| Column { name: (*name).to_owned(), r#type: "STRING".to_owned() });
    parent.send(&Event::Result { columns: columns.collect(), updating: false })?;
    for row in rows {
        parent.send_lines(&row_line(true, |line| line.push_str(&serde_json::json!(row).to_string())))?;
    }
    Ok(rows.len() as u64)
}
