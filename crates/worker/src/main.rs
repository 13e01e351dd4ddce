//! `ottla-sql`: runs one SQL script or one job, in a process of its own so that it can exhaust only its own memory and stack.
//!
//! `ottla` starts it, and the two exchange JSON lines ([`jobs::protocol`]).
#![forbid(unsafe_code)]

mod connector;
mod definition;
mod editor;
mod export;
mod format;
mod job;
mod output;
mod parent;
mod pipeline;
mod replicated;
mod script;
mod source;
mod upsert;

use cluster::Cluster;
use features as _;
use jobs::protocol::{Event, Request};
use parent::Parent;
use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};
use std::process::ExitCode;
use stop::Stop;
use worker_base::{clock, cluster, record, stop};

/// Planning recurses into expressions and subqueries. The parser's limits keep it well within this.
const STACK_BYTES: usize = 64 << 20;
/// How much less CPU a node's worker gets than the node.
const NICENESS: i32 = 10;

fn main() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|mode| mode == "--edit") {
        return editor::run().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let thread = std::thread::Builder::new().name("sql".to_owned()).stack_size(STACK_BYTES).spawn(|| {
        if features::TESTS_WORKER {
            plant_bug();
        }
        let parent = Parent::new();
        let outcome = parent.request().map_err(Stop::from).and_then(|request| run(&parent, &request));
        let has_succeeded = outcome.map_err(|stop| parent.send(&Event::from(stop))).is_ok();
        parent.flush().is_ok() && has_succeeded
    });
    if thread.is_ok_and(|thread| thread.join().unwrap_or(false)) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// The variable names a bug of `tests/sim/planted.md`.
#[expect(clippy::disallowed_methods, reason = "a test sets it")]
fn plant_bug() {
    base::plant::arm_by_name(&std::env::var("OTTLA_PLANTED").unwrap_or_default());
}

fn run(parent: &Parent, request: &Request) -> Result<(), Stop> {
    confine(request)
        .map_err(|error| Stop::fail(format!("cannot limit the resources of the worker: {error}")))?;
    let cluster = request.cluster.as_ref().map(Cluster::new).transpose()?;
    match (&cluster, &request.job, &request.export) {
        (Some(cluster), Some(task), _) => job::run(task, cluster, parent, request.memory_bytes),
        (Some(cluster), None, Some(job)) => {
            // Nothing would retry an export.
            let exported = export::run(job, request, cluster, parent);
            Ok(exported.map_err(sql::Error::from)?)
        }
        _ => {
            let mut next = Some(request.clone());
            while let Some(request) = next.take() {
                script::run(&request, cluster.as_ref(), parent)?;
                if request.stays {
                    parent.send(&Event::Ready {}).and_then(|()| parent.flush())?;
                    next = Some(parent.request()?);
                }
            }
            Ok(())
        }
    }
}

/// An allocation beyond the limit ends this process, and so does the end of its parent. If the machine of a node runs out of
/// memory, the kernel ends workers first.
fn confine(request: &Request) -> std::io::Result<()> {
    let limit = |bytes| Rlimit { current: Some(bytes), maximum: Some(bytes) };
    let hard = rustix::process::getrlimit(Resource::Data).maximum.unwrap_or(u64::MAX);
    setrlimit(Resource::Data, limit(request.memory_bytes.saturating_add(STACK_BYTES as u64).min(hard)))?;
    setrlimit(Resource::Core, limit(0))?;
    if request.cluster.as_ref().is_some_and(|cluster| cluster.socket.is_some()) {
        // A sandbox may forbid these, and the memory limit holds without them.
        let _forbidden =
            (rustix::process::nice(NICENESS), std::fs::write("/proc/self/oom_score_adj", "1000"));
    }
    if request.job.as_ref().is_some_and(|task| task.secrets.is_some()) {
        rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    }
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}
