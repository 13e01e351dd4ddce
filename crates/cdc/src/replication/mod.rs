//! `CREATE REPLICATION`: copies the tables of a PostgreSQL database to a second one and to topics, and follows their
//! changes through one slot.
//!
//! Each destination stores its own position and the shapes of its tables, in the transaction that writes its rows. So a
//! worker can end at any point, and an attempt that fails is simply made again. The
//! [ledger](postgres::ledger) and `plan` have the rules that keep a destination equal to the source.

mod attempt;
mod catalog;
mod context;
mod cutover;
mod database;
mod feed;
mod halt;
pub mod index;
mod monitor;
mod plan;
mod preflight;
mod register;
mod release;
pub mod runtime;
mod shape;
mod source;
mod state;
mod target;
mod topics;
mod verify;
mod watch;

pub use state::BATCH_BYTES;

use attempt::{Attempt, Memory};
use context::Context;
use halt::Halt;
use jobs::Status;
use jobs::protocol::Task;
use postgres::guard;
use postgres::server::Server;
use runtime::Runtime;
use sql::{Login, Replication};
use std::time::Duration;
use worker_base::cluster::Cluster;
use worker_base::stop::Stop;

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// A job that is a replication.
pub struct Job<'a> {
    /// The node's order to the worker.
    pub task: &'a Task,
    /// The options of its statement.
    pub options: Replication,
    /// The generation of its definition, which a rebuild raises.
    pub generation: u32,
}

/// The server that a login names.
pub fn server(Login { side, url, user, password }: &Login) -> sql::Result<Server> {
    Server::of_url(&format!("{side}.url"), url, user, password)
}

/// The names of its publications and its temporary slots begin with it too.
fn slot_name(task: &Task) -> String {
    format!("ottla_{:016x}", dataflow::encoding::hash(&task.state_topic_id))
}

/// That of insertions, and that of updates and deletions.
fn publication_names(task: &Task) -> [String; 2] {
    ["inserts", "updates"].map(|name| format!("{}_{name}", slot_name(task)))
}

/// Runs a replication until it fails, or does what else its task says. Only a job that needs its state calls
/// `open_runtime`, because that fences the previous worker.
pub fn run<R: Runtime>(
    job: Job<'_>,
    cluster: &Cluster,
    open_runtime: impl FnOnce() -> Result<R, Stop>,
) -> Result<(), Stop> {
    let task = job.task;
    if !task.released.is_empty() {
        return release::run(&job, cluster);
    } else if task.is_guard {
        let [_, updates] = publication_names(task);
        guard::stand_by(vec![(server(&job.options.source)?.allowed_for(task)?, updates)]);
        return Ok(());
    }
    let (runtime, mut status) = (open_runtime()?, Status::default());
    let state = state::ReplicationState::open(&job, &runtime, &mut status)?;
    let mut monitor = monitor::Monitor::new(&runtime, status, slot_name(task), &state.head);
    if task.is_paused {
        return monitor.report_paused();
    }
    let (cx, mut memory) = (Context::new(job, cluster, &runtime, state, monitor)?, Memory::default());
    let mut pause = PAUSE_MIN;
    loop {
        let Err(halt) = Attempt::start(&cx, &mut memory).and_then(Attempt::run);
        let obstacle = match halt {
            Halt::Stop(stop) => return Err(stop),
            Halt::Wait(cause) => (cause, None),
            Halt::Blocked { cause, change, commit_lsn } => {
                memory.blocked_lsn = commit_lsn;
                (cause, Some(change))
            }
            Halt::Mismatch(table) => {
                let cause = format!("DDL has changed {table}, which is copied again");
                memory.copied.insert(table);
                (cause, None)
            }
        };
        let has_progressed = cx.monitor.borrow_mut().wait_for(obstacle);
        pause = if has_progressed { PAUSE_MIN } else { (pause * 2).min(PAUSE_MAX) };
        cx.sleep(pause)?;
    }
}
