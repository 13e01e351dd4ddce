//! The indexes by key of the topics that this node's jobs write. Each is a worker, which the first lookup starts and which ends
//! when lookups stop, so a job without lookups has no overhead.

use super::job::Runner;
use super::worker::{Node, Worker};
use broker::{Effects, KeyLookup};
use cluster::config::SqlJob;
use jobs::protocol::{Event, Task};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

/// How long a lookup waits for its index. Its query then reads the whole topic.
const WAIT_MAX: Duration = Duration::from_secs(1);
const WAITING_MAX: usize = 256;
/// How often an index reads new records between lookups.
const FOLLOW_EVERY: Duration = Duration::from_millis(250);
/// An index ends after this time without a lookup.
const IDLE_MAX: Duration = Duration::from_secs(3_600);
/// For how long lookups get the cause of a failure, before the index is built again.
const FAILED_FOR: Duration = Duration::from_secs(10);
const BUSY: &str = "its index is being built, or is busy";

type Found = Result<Vec<(i32, i64)>, String>;
type Question = (Vec<String>, oneshot::Sender<Found>);

/// Serves lookups until the node ends. `folder` has the files of the indexes.
pub(super) async fn serve(node: Node, folder: PathBuf) {
    let (sender, mut lookups) = mpsc::unbounded_channel();
    // Sending fails only if the node is ending.
    node.shared.sql_jobs.serve_lookups(move |lookup| drop(sender.send(lookup)));
    let _missing = std::fs::remove_dir_all(&folder);
    let mut indexes = Indexes { node, folder, open: BTreeMap::new(), started: 0 };
    while let Some(mut lookup) = lookups.recv().await {
        let asked = indexes.ask(&mut lookup);
        let router = indexes.node.router.clone();
        tokio::spawn(async move {
            let found = async { timeout(WAIT_MAX, asked?).await.ok().and_then(Result::ok).ok_or(BUSY)? };
            let mut effects = Effects::default();
            effects.respond_to_lookup(lookup, found.await);
            effects.mail.into_iter().for_each(|(owner, mail)| router.mail(owner, mail));
        });
    }
}

struct Indexes {
    node: Node,
    folder: PathBuf,
    /// By the name and the revision of their jobs.
    open: BTreeMap<(String, i64), mpsc::Sender<Question>>,
    started: u64,
}

impl Indexes {
    fn ask(
        &mut self,
        KeyLookup { job, keys, .. }: &mut KeyLookup,
    ) -> Result<oneshot::Receiver<Found>, String> {
        self.open.retain(|_, index| !index.is_closed());
        let (id, limit) = ((job.name.clone(), job.revision), self.node.view().node.config.sql.workers_max);
        if !self.open.contains_key(&id) {
            if self.open.len() >= limit {
                return Err(format!("its node keeps at most {limit} indexes (ottla.sql.workers.max)"));
            }
            self.started += 1;
            let mut runner = Runner::new(self.node.clone(), job.clone(), &self.folder);
            runner.directory.set_extension(self.started.to_string());
            let (sender, questions) = mpsc::channel(WAITING_MAX);
            tokio::spawn(run(runner, questions));
            self.open.insert(id.clone(), sender);
        }
        let (reply, found) = oneshot::channel();
        self.open[&id].try_send((std::mem::take(keys), reply)).map_err(|_| BUSY)?;
        Ok(found)
    }
}

async fn run(runner: Runner, mut questions: mpsc::Receiver<Question>) {
    let outcome = tokio::select! {
        outcome = answer(&runner, &mut questions) => outcome,
        () = outdated(&runner) => Ok(()),
    };
    let directory = runner.directory.clone();
    let remove = || tokio::task::spawn_blocking(move || std::fs::remove_dir_all(directory));
    let refuse = async {
        while let Err(cause) = &outcome
            && let Some((_, reply)) = questions.recv().await
        {
            let _gone = reply.send(Err(cause.clone()));
        }
    };
    let _elapsed = timeout(FAILED_FOR, refuse).await;
    drop(questions);
    // A worker that was just killed may still write.
    tokio::time::sleep(FOLLOW_EVERY).await;
    let _missing = remove().await;
}

/// Returns when the job has changed, or runs on another node.
async fn outdated(Runner { node, job, .. }: &Runner) {
    let is_current = || {
        let view = node.view();
        SqlJob::of(&view.image, &job.name).is_some_and(|now| {
            (now.revision, now.node(&view.image)) == (job.revision, Some(view.node.config.node_id))
        })
    };
    while is_current() {
        tokio::time::sleep(FOLLOW_EVERY).await;
    }
}

/// Returns when the index has been idle for long.
async fn answer(runner: &Runner, questions: &mut mpsc::Receiver<Question>) -> Result<(), String> {
    let mut worker = runner.start(|task| Task { is_index: true, secrets: None, ..task }).await?;
    let mut used_at = Instant::now();
    while used_at.elapsed() < IDLE_MAX {
        let question = timeout(FOLLOW_EVERY, questions.recv()).await.ok().flatten();
        match question {
            Some((_, reply)) if reply.is_closed() => used_at = Instant::now(),
            Some((keys, reply)) => {
                used_at = Instant::now();
                let found = find(&mut worker, &keys).await;
                let _gone = reply.send(found.clone());
                found?;
            }
            None => drop(find(&mut worker, &[]).await?),
        }
    }
    Ok(())
}

async fn find(worker: &mut Worker, keys: &[String]) -> Found {
    worker.process.send(&keys).await;
    match worker.next().await.as_deref().and_then(Event::parse) {
        Some(Event::Found(found)) => Ok(found),
        Some(Event::Retry(cause) | Event::Error { message: cause, .. }) => {
            Err(format!("it has no index: {cause}"))
        }
        Some(_) | None => Err("the worker with its index has crashed".to_owned()),
    }
}
