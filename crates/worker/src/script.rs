//! Runs the statements of a script.

use crate::catalog::Tables;
use crate::cluster::Cluster;
use crate::manage::Manager;
use crate::parent::Parent;
use crate::{clock, query};
use jobs::protocol::{Column, Event, Request};
use sql::{Error, IfExists, Mode, NewJob, Outcome, Result, Session};
use std::collections::BTreeSet;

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
    let (mut started, mut set) = (BTreeSet::new(), None::<Vec<NewJob>>);
    let mut start = |job: NewJob| start(&manager(job.waits)?, job, &mut started);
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
                None => start(job).map(|()| None)?,
            },
            Outcome::InSet(is_open) => std::mem::replace(&mut set, is_open.then(Vec::new))
                .into_iter()
                .flatten()
                .try_for_each(&mut start)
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
    set.into_iter().flatten().try_for_each(start)?;
    if (request.wait || request.rebuild) && started.is_empty() {
        parent.warn_once("--wait and --rebuild apply only to statements that start a job".to_owned())?;
    }
    Ok(())
}

/// A further `INSERT INTO` with the same name in one script is another job, with a number.
fn start(manager: &Manager<'_>, mut job: NewJob, started: &mut BTreeSet<String>) -> Result<()> {
    let planned = job.definition.plan(&job.secrets)?;
    if planned.inputs().next().is_none() {
        return manager.insert(planned);
    }
    let mut numbered = (2..).map(|number| format!("{}-{number}", job.name));
    if started.contains(&job.name)
        && job.if_exists == IfExists::Fail
        && !(planned.creates_target && job.name == planned.target.name)
    {
        job.name = numbered.find(|name| !started.contains(name)).unwrap_or_default();
    }
    started.insert(job.name.clone());
    manager.start(job)
}

fn list(parent: &Parent, columns: &[&str], rows: &[Vec<String>]) -> Result<u64> {
    let columns = columns.iter().map(|name| Column { name: (*name).to_owned(), r#type: "STRING".to_owned() });
    parent.send(&Event::Result { columns: columns.collect(), updating: false })?;
    rows.iter().try_for_each(|row| parent.send_row(true, &serde_json::json!(row).to_string()))?;
    Ok(rows.len() as u64)
}
