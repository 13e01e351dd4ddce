//! `ottla-sql`: runs one SQL script, in a process of its own so that a query can exhaust only its own memory and stack.
//!
//! `ottla` starts it, and the two exchange JSON lines ([`protocol`]).
#![forbid(unsafe_code)]

mod catalog;
mod clock;
mod decode;
mod editor;
mod encode;
mod infer;
mod protocol;
mod query;
mod schemas;
mod source;

use catalog::Tables;
use protocol::{Event, Parent, Request};
use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};
use sql::{Error, Mode, Outcome, Result, Session};
use std::process::ExitCode;

/// Planning recurses into expressions and subqueries. The parser's limits keep it well within this.
const STACK_BYTES: usize = 64 << 20;

fn main() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|mode| mode == "--edit") {
        return editor::run().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let thread = std::thread::Builder::new().name("sql".to_owned()).stack_size(STACK_BYTES).spawn(|| {
        let parent = Parent::new();
        let outcome = parent.request().and_then(|request| run(&parent, &request));
        let reported = outcome.as_ref().err().map_or(Ok(()), |error| parent.send(&Event::from(error)));
        outcome.and(reported).and(parent.flush()).is_ok()
    });
    if thread.is_ok_and(|thread| thread.join().unwrap_or(false)) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs the statements until one fails. A syntax error anywhere runs none.
fn run(parent: &Parent, request: &Request) -> Result<()> {
    confine(request.memory_bytes)
        .map_err(|error| Error::new(format!("cannot limit the memory of the query: {error}")))?;
    let mut session = Session::default();
    for earlier in &request.session {
        sql::parse(&earlier.sql)?
            .into_iter()
            .take(earlier.succeeded)
            .for_each(|statement| session.restore(statement));
    }
    let statements = sql::parse(&request.sql)?;
    let tables = Tables::new(request, parent)?;
    for statement in statements {
        let mode = if request.follow { Mode::Follow } else { Mode::Snapshot { now: clock::now_millis() } };
        let outcome = session.run(statement, &tables, mode);
        session.take_warnings().into_iter().try_for_each(|warning| parent.warn_once(warning))?;
        let rows = match outcome? {
            Outcome::Defined => None,
            Outcome::Listing { columns, rows } => Some(list(parent, columns, &rows)?),
            Outcome::Query(query) => Some(query::run(query, &tables, parent, mode, session.skips_errors())?),
        };
        parent.send(&Event::Done { rows })?;
        parent.flush()?;
    }
    Ok(())
}

/// An allocation beyond the limit ends this process, and so does the end of its parent.
fn confine(memory_bytes: u64) -> std::io::Result<()> {
    let limit = |bytes| Rlimit { current: Some(bytes), maximum: Some(bytes) };
    let hard = rustix::process::getrlimit(Resource::Data).maximum.unwrap_or(u64::MAX);
    setrlimit(Resource::Data, limit(memory_bytes.saturating_add(STACK_BYTES as u64).min(hard)))?;
    setrlimit(Resource::Core, limit(0))?;
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}

fn list(parent: &Parent, columns: &[&str], rows: &[Vec<String>]) -> Result<u64> {
    let columns =
        columns.iter().map(|name| protocol::Column { name: (*name).to_owned(), r#type: "STRING".to_owned() });
    parent.send(&Event::Result { columns: columns.collect(), updating: false })?;
    rows.iter().try_for_each(|row| parent.send_row(true, &serde_json::json!(row).to_string()))?;
    Ok(rows.len() as u64)
}
