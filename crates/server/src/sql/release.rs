//! Drops the replication slots of inputs that a job no longer has, because PostgreSQL would retain WAL for ever.

use super::job::Runner;
use super::worker::Node;
use broker::loggers::NODE;
use cluster::config::SqlJob;
use jobs::protocol::{Event, Task};
use jobs::{Action, AlterSqlJobRequest, State, Status, Warning, WarningKind};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// For how long the attempts for a deleted job go on.
const DELETED_MAX: Duration = Duration::from_secs(300);
const ATTEMPT_MAX: Duration = Duration::from_secs(120);
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(10);
const DROPPING: &str = "dropping its replication slots";

/// The warnings of the slots that are not dropped yet, by their job and its former revision.
pub(crate) type Leftovers = Arc<Mutex<BTreeMap<(String, i64), Warning>>>;

/// Releases the inputs of all revisions of a deleted job. From this call until the future ends, the job has a status, by
/// which the client that has deleted it learns the outcome.
pub(super) fn of_deleted(node: Node, name: String, mut left: Vec<Runner>) -> impl Future<Output = ()> {
    let last = node.shared.sql_jobs.get(&name).as_deref().and_then(Status::from_json);
    let has_committed = last.is_some_and(|status| status.records_in > Some(0));
    publish(&node, &name, Some((State::Waiting, DROPPING)));
    async move {
        let (deadline, mut pause) = (Instant::now() + DELETED_MAX, PAUSE_MIN);
        loop {
            let mut causes = Vec::new();
            for runner in std::mem::take(&mut left) {
                if let Err(cause) = attempt(&runner, has_committed).await {
                    causes.push(cause);
                    left.push(runner);
                }
            }
            let cause = causes.join("; ");
            if left.is_empty() {
                break;
            } else if Instant::now() >= deadline {
                tracing::error!(target: NODE, job = name, cause, "a replication slot may stay, and retain WAL: drop it in PostgreSQL");
                break;
            }
            publish(&node, &name, Some((State::Failed, &cause)));
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
        publish(&node, &name, None);
    }
}

/// Releases the inputs of a former revision, and then removes it from the metadata. From this call until the future is
/// dropped, the job has a warning.
pub(super) fn of_former(runner: Runner) -> impl Future<Output = ()> {
    let leftover = Leftover(runner);
    leftover.warn(DROPPING);
    async move {
        let (runner @ Runner { node, job, .. }, mut pause) = (&leftover.0, PAUSE_MIN);
        while let Err(cause) = attempt(runner, job.committed_generation.is_some()).await {
            leftover.warn(&cause);
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
        let request = AlterSqlJobRequest {
            name: job.name.as_str().into(),
            revision: job.revision,
            ..AlterSqlJobRequest::default()
        };
        let is_stored = || {
            SqlJob::of(&node.view().image, &job.name)
                .is_some_and(|new| new.former.iter().any(|former| former.revision == job.revision))
        };
        while is_stored() && jobs::alter(&node.admin(), Action::ForgetFormer, request.clone()).await.is_err()
        {
            sleep(PAUSE_MAX).await;
        }
    }
}

/// The warning of a former revision.
struct Leftover(Runner);

impl Leftover {
    fn warn(&self, detail: &str) {
        let SqlJob { name, inputs, .. } = &self.0.job;
        self.set(Some(Warning {
            kind: WarningKind::SlotLeft,
            cause: format!("its former source {} may still have its slot, which retains WAL ({detail})", inputs.join(" and ")),
            remedy: format!(
                "The job keeps trying to drop that. If it cannot succeed, run `ottla job forget-sources {name}`. If the job \
                 reads the same database at a new address, that is all. Otherwise drop the inactive slot there with \
                 pg_drop_replication_slot, and the publications whose names begin with it"
            ),
        }));
    }

    /// Also changes the status of a job that has no worker.
    fn set(&self, warning: Option<Warning>) {
        let Runner { node, job, .. } = &self.0;
        let (mut all, key) =
            (node.leftovers.lock().unwrap_or_else(PoisonError::into_inner), (job.name.clone(), job.revision));
        all.remove(&key);
        all.extend(warning.map(|warning| (key, warning)));
        drop(all);
        if let Some(status) = node.shared.sql_jobs.get(&job.name).as_deref().and_then(Status::from_json) {
            show(node, &job.name, status);
        }
    }
}

impl Drop for Leftover {
    fn drop(&mut self) {
        self.set(None);
    }
}

/// Publishes the status of a job, with the warnings of its former sources.
pub(super) fn show(node: &Node, job: &str, mut status: Status) {
    let all = node.leftovers.lock().unwrap_or_else(PoisonError::into_inner);
    status.warnings.retain(|warning| warning.kind != WarningKind::SlotLeft);
    status
        .warnings
        .extend(all.iter().filter(|((name, _), _)| name == job).map(|(_, warning)| warning.clone()));
    node.shared.sql_jobs.set(job, status.to_json());
}

async fn attempt(runner: &Runner, has_committed: bool) -> Result<(), String> {
    let run = async {
        let released = runner.job.inputs.clone();
        let (mut worker, mut said) =
            (runner.start(|task| Task { released, has_committed, ..task }).await?, None);
        while let Some(line) = worker.next().await {
            if let Some(Event::Retry(message) | Event::Error { message, .. }) = Event::parse(&line) {
                said = Some(message);
            }
        }
        worker.finish().await.map_err(|crash| said.unwrap_or(crash))
    };
    timeout(ATTEMPT_MAX, run).await.unwrap_or_else(|_| Err("PostgreSQL does not respond".to_owned()))
}

/// Leaves the status of an existing job with the same name alone.
fn publish(node: &Node, job: &str, state: Option<(State, &str)>) {
    let statuses = &node.shared.sql_jobs;
    let stored = statuses.get(job).as_deref().and_then(Status::from_json);
    let is_own = stored.is_some_and(|status| status.revision == Status::DELETED);
    match state {
        Some((state, detail)) if SqlJob::of(&node.view().image, job).is_none() => {
            let status = Status {
                state,
                detail: Some(detail.to_owned()),
                revision: Status::DELETED,
                ..Status::default()
            };
            statuses.set(job, status.to_json());
        }
        Some(_) | None if is_own => statuses.remove(job),
        Some(_) | None => {}
    }
}
