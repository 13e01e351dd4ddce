//! The thread that runs the jobs whose state topics this node leads. So jobs fail over, and move off a draining node, with those.

use super::job::{Runner, end_transaction};
use super::release;
use super::worker::Node;
use crate::process::lifecycle::End;
use crate::process::thread;
use base::PartitionIndex;
use broker::View;
use cluster::config::SqlJob;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::JoinHandle;

/// How often the metadata is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The folder of the data directory with a local store for each state topic, by its id.
pub const STORES: &str = "sql";
/// The folder in that one with the indexes.
const INDEXES: &str = "indexes";

/// Starts the thread.
pub(crate) fn start(node: Node, end: UnboundedSender<End>) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let config = node.view().node.config.clone();
    let stores = std::path::absolute(Path::new(&config.log.dir).join(STORES))?;
    runtime.spawn(super::indexes::serve(node.clone(), stores.join(INDEXES)));
    let supervisor = Supervisor {
        node,
        stores,
        workers: Arc::new(Semaphore::new(config.sql.workers_max)),
        running: BTreeMap::new(),
        releasing: Vec::new(),
    };
    thread::start("sql", end, move || runtime.block_on(supervisor.run())).map(drop)
}

struct Supervisor {
    node: Node,
    stores: PathBuf,
    workers: Arc<Semaphore>,
    running: BTreeMap<String, (SqlJob, JoinHandle<()>)>,
    releasing: Vec<Release>,
}

/// A former revision of a running job, whose slots are being dropped.
struct Release {
    job: SqlJob,
    task: JoinHandle<()>,
}

impl Supervisor {
    async fn run(mut self) {
        let (mut seen, mut kept) = (None, None);
        loop {
            let view = self.node.view();
            if seen.replace(view.image.index) != Some(view.image.index) {
                let needed = self.follow(&view).await;
                if kept.as_ref() != Some(&needed) {
                    let (stores, all) = (self.stores.clone(), needed.clone());
                    let removed =
                        tokio::task::spawn_blocking(move || remove_other_stores(&stores, &all)).await;
                    (seen, kept) = if removed.unwrap_or(false) { (seen, Some(needed)) } else { (None, None) };
                }
            }
            drop(view);
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Starts and stops jobs. Returns the state topics that have a replica here, whose stores are kept for a failover.
    async fn follow(&mut self, view: &View) -> BTreeSet<String> {
        let (own, mut led, mut needed) = (view.node.config.node_id, BTreeMap::new(), BTreeSet::new());
        for job in SqlJob::all(&view.image) {
            let Some(state) =
                job.state_topic(&view.image).and_then(|topic| topic.partition(PartitionIndex(0)))
            else {
                continue;
            };
            needed.extend(state.is_on(own).then(|| job.state_topic_id.clone()));
            led.extend((state.leader == Some(own)).then(|| (job.name.clone(), job)));
        }
        let is_outdated = |name: &String, (old, _): &mut (SqlJob, JoinHandle<()>)| {
            led.get(name).is_none_or(|job: &SqlJob| job.revision != old.revision)
        };
        for (name, (old, task)) in self.running.extract_if(.., is_outdated).collect::<Vec<_>>() {
            task.abort();
            let _aborted = task.await;
            let new = SqlJob::of(&view.image, &name);
            self.retire(&old, new.as_ref().filter(|new| new.state_topic_id == old.state_topic_id), view)
                .await;
            if new.is_none_or(|job| job.state_topic(&view.image).is_none()) {
                let node = self.node.clone();
                tokio::spawn(async move {
                    end_transaction(&node, &name).await;
                    // The group only shows the lag.
                    let _expires = node.admin().delete_group(&SqlJob::client_name(&name)).await;
                });
            }
        }
        self.release_former(&led).await;
        led.retain(|name, _| !self.running.contains_key(name));
        for (name, job) in led {
            let task = tokio::spawn(self.runner(job.clone()).run(self.workers.clone()));
            self.running.insert(name, (job, task));
        }
        needed
    }

    /// Removes the status of a revision that has stopped, and releases the inputs that the metadata has lost.
    async fn retire(&mut self, old: &SqlJob, successor: Option<&SqlJob>, view: &View) {
        let (name, released) = (&old.name, old.released_by(successor));
        if successor.is_some() {
            self.node.shared.sql_jobs.remove(name);
            return;
        }
        let former = self.end_releases(|release| release.job.name == *name).await;
        let all: Vec<_> = released.into_iter().chain(former).map(|job| self.runner(job)).collect();
        if all.is_empty() || SqlJob::of(&view.image, name).is_some() {
            self.node.shared.sql_jobs.remove(name);
        }
        if !all.is_empty() {
            tokio::spawn(release::of_deleted(self.node.clone(), name.clone(), all));
        }
    }

    /// Starts and stops the releases of the jobs that run here.
    async fn release_former(&mut self, led: &BTreeMap<String, SqlJob>) {
        let is_over =
            |Release { job, .. }: &Release| led.get(&job.name).is_none_or(|new| !new.former.contains(job));
        self.end_releases(is_over).await;
        for job in led.values().flat_map(|job| &job.former) {
            if !self.releasing.iter().any(|release| release.job == *job) {
                let task = tokio::spawn(release::of_former(self.runner(job.clone())));
                self.releasing.push(Release { job: job.clone(), task });
            }
        }
    }

    /// Returns the revisions whose release has not succeeded.
    async fn end_releases(&mut self, is_over: impl Fn(&Release) -> bool) -> Vec<SqlJob> {
        let mut left = Vec::new();
        for Release { job, task } in Vec::from_iter(self.releasing.extract_if(.., |release| is_over(release)))
        {
            task.abort();
            left.extend(task.await.is_err().then_some(job));
        }
        left
    }

    fn runner(&self, job: SqlJob) -> Runner {
        Runner::new(self.node.clone(), job, &self.stores)
    }
}

/// Returns whether all are gone. A worker that was just killed may still write.
fn remove_other_stores(stores: &Path, needed: &BTreeSet<String>) -> bool {
    let entries = std::fs::read_dir(stores).into_iter().flatten().flatten();
    let others = entries.filter(|entry| {
        entry.file_name().to_str().is_some_and(|id| !needed.contains(id) && id.parse::<base::Uuid>().is_ok())
    });
    others
        .filter(|entry| {
            std::fs::remove_dir_all(entry.path())
                .is_err_and(|error| error.kind() == std::io::ErrorKind::DirectoryNotEmpty)
        })
        .count()
        == 0
}
