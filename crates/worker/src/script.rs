//! Runs the statements of a script.

use crate::catalog::Tables;
use crate::cluster::Cluster;
use crate::manage::Manager;
use crate::names::Names;
use crate::parent::Parent;
use crate::{clock, query};
use jobs::protocol::{Column, Event, Request};
use sql::{Connector, Error, Mode, NewJob, Outcome, Replication, Result, Session};

/// Runs the statements until one fails. A syntax error anywhere runs none.
pub(crate) fn run(request: &Request, cluster: Option<&Cluster>, parent: &Parent) -> Result<()> {
    let mut session = Session::new(cluster.is_some());
    for earlier in &request.session {
        sql::parse(&earlier.sql)?
            .into_iter()
            .take(earlier.succeeded)
            .for_each(|statement| session.restore(statement));
    }
    let (statements, tables) = (sql::parse(&request.sql)?, Tables::new(request, cluster, parent));
    let manager = |waits: bool| {
        cluster
            .map(|cluster| Manager { cluster, parent, request, waits: waits || request.wait })
            .ok_or_else(|| Error::new("jobs need a cluster"))
    };
    let (mut names, mut set) = (Names::default(), None::<Vec<NewJob>>);
    let mut awaited = Vec::new();
    names.statements.extend(statements.iter().map(|statement| statement.text.clone()));
    let mut start = |jobs: Vec<NewJob>| {
        names.statements.extend(jobs.iter().map(|job| job.definition.statement.clone()));
        jobs.into_iter().try_for_each(|job| start(manager(job.waits)?, job, &mut names, &mut awaited))
    };
    for statement in statements {
        let mode = if request.follow { Mode::Follow } else { Mode::Snapshot { now: clock::now_millis() } };
        let outcome = session.run(statement, &tables, mode);
        session.take_warnings().into_iter().try_for_each(|warning| parent.warn_once(warning))?;
        let rows = match outcome? {
            Outcome::Defined => None,
            Outcome::Listing { columns, rows } => Some(list(parent, columns, &rows)?),
            Outcome::Query(query) => Some(query::run(query, &tables, parent, mode, session.on_error())?),
            Outcome::Job(job) => match &mut set {
                Some(set) => {
                    set.push(job);
                    None
                }
                None => start(vec![job]).map(|()| None)?,
            },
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
    awaited.iter().try_for_each(|name| manager(true)?.await_input(name))?;
    names.left_over().try_for_each(|warning| parent.warn_once(warning))?;
    if (request.wait || request.rebuild) && names.started.is_empty() {
        parent.warn_once("--wait and --rebuild apply only to statements that start a job".to_owned())?;
    }
    Ok(())
}

/// `awaited` gets the jobs that the end of the script waits for: their rows may need the parents that a later job writes.
fn start(
    mut manager: Manager<'_>,
    mut job: NewJob,
    names: &mut Names,
    awaited: &mut Vec<String>,
) -> Result<()> {
    if let Some(options) = Replication::of(&job.definition, &job.secrets)? {
        names.started.insert(job.name.clone());
        return manager.replicate(job, &options);
    }
    let planned = job.definition.plan(&job.secrets)?;
    if planned.inputs().next().is_none() {
        return manager.insert(planned);
    }
    job.name = names.choose(&job, &planned, &manager)?;
    if planned.target.connector == Connector::Jdbc && std::mem::take(&mut manager.waits) {
        awaited.push(job.name.clone());
    }
    manager.start(job)
}

fn list(parent: &Parent, columns: &[&str], rows: &[Vec<String>]) -> Result<u64> {
    let columns = columns.iter().map(|name| Column { name: (*name).to_owned(), r#type: "STRING".to_owned() });
    parent.send(&Event::Result { columns: columns.collect(), updating: false })?;
    rows.iter().try_for_each(|row| parent.send_row(true, &serde_json::json!(row).to_string()))?;
    Ok(rows.len() as u64)
}
