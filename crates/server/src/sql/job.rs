//! Keeps the worker of one job running, and publishes its status.

use super::worker::{Node, Worker};
use super::{first_commit, release, upstream};
use broker::loggers::NODE;
use broker::{Action, CLUSTER_NAME, Caller, Operation, Principal, ResourceType};
use cluster::config::{JobOwner, SqlJob};
use cluster::controller::OTTLA_VERSION;
use jobs::protocol::{Event, Request, Task};
use jobs::{State, Status, Upstream, Warning, WarningKind};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// After so many crashes without progress the job has failed.
const CRASHES_MAX: u32 = 5;
/// The pause before the first restart, which doubles up to the longest one.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// After this time without a status a worker is reported as silent, and after so many such times it is killed.
const SILENCE: Duration = Duration::from_secs(10);
const SILENCES_MAX: u32 = 12;
const UPSTREAM_EVERY: Duration = Duration::from_millis(500);
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);
/// In the error of a worker of another release, as during an upgrade. Released workers give no other sign of it.
const OTHER_VERSION: &str = "is started by `ottla` of the same version";

/// How a worker has ended.
enum End {
    /// The job is paused or finished.
    Done,
    Retry(String),
    Crash(String),
    Fail(String),
}

/// A job that runs on this node.
pub(super) struct Runner {
    pub(super) node: Node,
    pub(super) job: SqlJob,
    /// Where its local store is.
    pub(super) directory: PathBuf,
    status: Status,
    has_committed: bool,
    /// The cause of the last crash, until the job has caught up. A job that crashes between commits is mostly `running`.
    crash: Option<String>,
    /// The `ottla.version` when its worker was started.
    level: i16,
}

impl Runner {
    pub(super) fn new(node: Node, job: SqlJob, folder: &Path) -> Self {
        Self {
            node,
            directory: folder.join(&job.state_topic_id),
            job,
            status: Status::default(),
            has_committed: false,
            crash: None,
            level: 0,
        }
    }

    /// Returns when the job needs no worker any more.
    pub(super) async fn run(mut self, workers: Arc<Semaphore>) {
        self.run_until_stopped(workers).await;
        if !self.job.inputs.iter().all(|input| SqlJob::is_topic(input)) {
            while !self.guard().await {
                sleep(PAUSE_MAX).await;
            }
        }
    }

    /// The publications of a stopped job can still make the updates of its source fail. Returns whether that danger is over.
    async fn guard(&self) -> bool {
        let task = |task| Task { is_guard: true, is_paused: true, ..task };
        let Ok(mut worker) = self.start(task).await else { return false };
        while let Some(line) = worker.next().await {
            // The definition is invalid, or the worker is of an earlier release.
            if matches!(Event::parse(&line), Some(Event::Error { .. } | Event::Status(_))) {
                return true;
            }
        }
        worker.finish().await.is_ok()
    }

    /// Returns when the job is paused, finished or failed.
    async fn run_until_stopped(&mut self, workers: Arc<Semaphore>) {
        let limit = self.node.view().node.config.sql.workers_max;
        let full = (workers.available_permits() == 0)
            .then(|| format!("this node runs at most {limit} jobs (ottla.sql.workers.max)"));
        self.stop(if full.is_some() { self.waiting() } else { State::Starting }, full);
        let _turn = workers.acquire().await;
        if self.has_unaware_readers() {
            sleep(3 * UPSTREAM_EVERY).await;
        }
        let (mut crashes, mut pause) = (0, PAUSE_MIN);
        loop {
            let (end, has_progressed) = self.attempt().await;
            if has_progressed {
                (crashes, pause) = (0, PAUSE_MIN);
            }
            let cause = match end {
                End::Done => return,
                End::Retry(cause) => cause,
                End::Crash(cause) if crashes + 1 < CRASHES_MAX => {
                    (crashes, self.crash) = (crashes + 1, Some(cause.clone()));
                    // The local store is only a cache, and may be the cause.
                    if crashes == CRASHES_MAX - 1 {
                        let directory = self.directory.clone();
                        let _missing =
                            tokio::task::spawn_blocking(|| std::fs::remove_dir_all(directory)).await;
                    }
                    cause
                }
                End::Crash(cause) | End::Fail(cause) => return self.fail(cause).await,
            };
            if pause == PAUSE_MIN {
                tracing::warn!(target: NODE, job = self.job.name, cause, "a SQL job restarts");
            }
            self.status.restarts += 1;
            self.stop(self.waiting(), Some(cause));
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    const fn waiting(&self) -> State {
        if self.job.is_paused { State::Paused } else { State::Waiting }
    }

    async fn fail(&mut self, cause: String) {
        tracing::error!(target: NODE, job = self.job.name, cause, "a SQL job has failed");
        self.stop(if self.job.is_paused { State::Paused } else { State::Failed }, Some(cause));
        end_transaction(&self.node, &self.job.name).await;
    }

    fn stop(&mut self, state: State, detail: Option<String>) {
        self.publish(self.status.clone().stopped(state, detail));
    }

    fn publish(&mut self, mut status: Status) {
        report_crash(&mut self.crash, &self.job.name, &mut status);
        if status.records_in > Some(0) && !std::mem::replace(&mut self.has_committed, true) {
            let node = self.node.clone();
            tokio::spawn(first_commit::record(node.admin(), move || node.view(), self.job.clone()));
        }
        self.status = Status {
            revision: self.job.revision,
            restarts: self.status.restarts,
            command: self.command().map(|command| command.id),
            ..status
        };
        release::show(&self.node, &self.job.name, self.status.clone());
    }

    /// Starts a worker with the permissions of the job's owner. `adapt` gives it another task than running the job.
    pub(super) async fn start(&self, adapt: impl FnOnce(Task) -> Task) -> Result<Worker, String> {
        let SqlJob { name, owner, .. } = &self.job;
        let caller = Arc::new(Caller::of_worker(principal(owner), owner.host, Some(name)));
        let task = adapt(self.task(&caller)?);
        self.node.start(caller, Request { job: Some(task), ..Request::default() }).await
    }

    /// Runs one worker. Also returns whether it has committed any input.
    async fn attempt(&mut self) -> (End, bool) {
        self.level = self.finalized_level();
        let worker = match self.start(|task| task).await {
            Ok(worker) => worker,
            Err(cause) => return (End::Retry(cause), false),
        };
        let (node, job) = (self.node.clone(), self.job.clone());
        let (behind, mut has_progressed) = (Mutex::new(upstream::unknown(&node.view(), &job)), false);
        let end = tokio::select! {
            end = self.converse(worker, &behind, &mut has_progressed) => end,
            never = watch_upstream(&node, &job, &behind) => match never {},
        };
        (end, has_progressed)
    }

    async fn converse(
        &mut self,
        mut worker: Worker,
        behind: &Mutex<Upstream>,
        has_progressed: &mut bool,
    ) -> End {
        let (mut end, mut first_read) = (None, None);
        let may_connect = self.has_connector() && self.may_connect(&worker.caller);
        while let Some(line) = self.next(&mut worker).await {
            let Ok(line) = line else { return End::Crash("its worker has stopped responding".to_owned()) };
            match Event::parse(&line) {
                Some(Event::Status(_)) if may_connect && !self.may_connect(&worker.caller) => {
                    return End::Retry("its owner has lost the permission Alter on the cluster".to_owned());
                }
                Some(Event::Status(_)) if self.level < self.finalized_level() => {
                    return End::Retry("the upgrade is finalized, so it migrates its state".to_owned());
                }
                Some(Event::Status(status)) => {
                    *has_progressed |=
                        status.records_in.is_some_and(|read| *first_read.get_or_insert(read) != read);
                    // Until a worker has restored its state, the cause of its restart and the last figures stay.
                    if status.records_in.is_some() || status.detail.is_some() {
                        self.publish(*status);
                    }
                    let behind = behind.lock().unwrap_or_else(PoisonError::into_inner).clone();
                    worker.process.send(&behind).await;
                }
                Some(Event::Retry(cause)) => end = Some(End::Retry(cause)),
                Some(Event::Error { message, .. })
                    if first_read.is_none() && message.contains(OTHER_VERSION) =>
                {
                    end = Some(End::Retry(format!("{message}, and restart the node if `ottla` has changed")));
                }
                Some(Event::Error { message, .. }) => end = Some(End::Fail(message)),
                Some(
                    Event::Result { .. }
                    | Event::Current {}
                    | Event::Done { .. }
                    | Event::Notice(_)
                    | Event::Warning(_)
                    | Event::Found(_)
                    | Event::Ready {}
                    | Event::Schema(_)
                    | Event::Register { .. },
                )
                | None => {}
            }
        }
        let finished = worker.finish().await;
        end.unwrap_or_else(|| finished.map_or_else(End::Crash, |()| End::Done))
    }

    /// The next line of a worker, or an error if it stays silent.
    async fn next(&mut self, worker: &mut Worker) -> Option<Result<Vec<u8>, ()>> {
        let mut next = std::pin::pin!(worker.next());
        for _ in 0..SILENCES_MAX {
            match timeout(SILENCE, &mut next).await {
                Ok(line) => return line.map(Ok),
                Err(_) => self.stop(
                    self.waiting(),
                    Some("its worker waits for its target or a topic, or is busy".to_owned()),
                ),
            }
        }
        Some(Err(()))
    }

    fn may_connect(&self, owner: &Caller) -> bool {
        let (view, mut may_alter) = (self.node.view(), [false]);
        let action =
            Action { operation: Operation::Alter, resource: ResourceType::Cluster, name: Some(CLUSTER_NAME) };
        view.node.authorizer.authorize(&view.image, owner, &[action], &mut may_alter);
        may_alter == [true]
    }

    /// The jobs that read a new job's output have to find it before its backlog can advance their watermarks.
    fn has_unaware_readers(&self) -> bool {
        let view = self.node.view();
        !first_commit::is_recorded(&view, &self.job)
            && SqlJob::all(&view.image).any(|other| other.inputs.contains(&self.job.output))
    }

    fn command(&self) -> Option<jobs::Command> {
        serde_json::from_str(self.job.command.as_deref()?).ok()
    }

    fn finalized_level(&self) -> i16 {
        self.node.view().image.feature_level(OTTLA_VERSION)
    }

    fn has_connector(&self) -> bool {
        self.job.is_connector || !self.job.inputs.iter().all(|input| SqlJob::is_topic(input))
    }

    fn task(&self, owner: &Caller) -> Result<Task, String> {
        let (view, job) = (self.node.view(), &self.job);
        let decrypt =
            |stored: &String| view.node.encryption.decrypt(&SqlJob::secrets_place(&job.name), stored);
        let secrets =
            job.secrets.as_ref().map(decrypt).transpose()?.map(|secrets| secrets.expose_text().to_owned());
        let config = &view.node.config.sql;
        let undeleted = |input: &String| {
            let topic = view.image.topic(input)?;
            Some((topic.restored_from?.0.to_string(), topic.id.0.to_string()))
        };
        Ok(Task {
            name: job.name.clone(),
            definition: job.definition.clone(),
            secrets,
            client_name: SqlJob::client_name(&job.name),
            state_topic: SqlJob::state_topic_name(&job.name),
            state_topic_id: job.state_topic_id.clone(),
            directory: self.directory.display().to_string(),
            state_bytes_max: config.state_bytes_max,
            allowed_targets: (self.has_connector() && self.may_connect(owner))
                .then(|| config.allowed_targets.clone()),
            is_paused: job.is_paused,
            released: Vec::new(),
            is_index: false,
            is_guard: false,
            level: self.level,
            command: self.command(),
            has_committed: first_commit::is_recorded(&view, job),
            undeleted: job
                .inputs
                .iter()
                .chain([&SqlJob::state_topic_name(&job.name)])
                .filter_map(undeleted)
                .collect(),
        })
    }
}

/// Adds the warning of a crash to a status, or forgets the crash. A waiting job has a cause of its own.
fn report_crash(crash: &mut Option<String>, job: &str, status: &mut Status) {
    let has_stopped = matches!(status.state, State::Paused | State::Finished | State::Failed);
    crash.take_if(|_| status.is_current || status.lag == Some(0) || has_stopped);
    status.warnings.retain(|warning| warning.kind != WarningKind::Crashed);
    status.warnings.extend(crash.iter().filter(|_| status.state != State::Waiting).map(|cause| Warning {
        kind: WarningKind::Crashed,
        cause: format!("its worker has crashed, and has not caught up since: {cause}"),
        remedy: format!(
            "No record is lost. If `ottla job describe {job}` shows further restarts, remove that cause"
        ),
    }));
}

async fn watch_upstream(node: &Node, job: &SqlJob, behind: &Mutex<Upstream>) -> Infallible {
    loop {
        let set = |topics| *behind.lock().unwrap_or_else(PoisonError::into_inner) = topics;
        let found = timeout(UPSTREAM_TIMEOUT, upstream::survey(node, job)).await;
        set(found.unwrap_or_else(|_| upstream::unknown(&node.view(), job)));
        sleep(UPSTREAM_EVERY).await;
    }
}

/// Aborts what a worker that gets no successor has left open. Until its timeout, that would hold back the readers of its output.
pub(super) async fn end_transaction(node: &Node, job: &str) {
    let _times_out = node.admin().fence_producer(&SqlJob::client_name(job)).await;
}

fn principal(JobOwner { principal, groups, .. }: &JobOwner) -> Principal {
    let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
    Principal { kind: kind.into(), ..Principal::with_groups(name, groups.clone()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_is_reported_until_the_job_has_caught_up() {
        use State::{Running, Starting, Waiting};
        let (mut crash, mut status) = (Some("out of memory".to_owned()), Status::default());
        let steps =
            [(Waiting, None), (Starting, None), (Running, Some(9)), (Running, Some(0)), (Running, Some(9))];
        let counts = steps.map(|step| {
            (status.state, status.lag) = step;
            report_crash(&mut crash, "j", &mut status);
            status.warnings.iter().filter(|warning| warning.cause.contains("out of memory")).count()
        });
        assert_eq!(counts, [0, 1, 1, 0, 0]);
    }
}
