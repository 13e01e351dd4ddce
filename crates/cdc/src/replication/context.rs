//! What lasts for as long as the worker of a replication, and the waits during which it reports its status.

use super::halt::Halt;
use super::monitor::Monitor;
use super::runtime::Runtime;
use super::state::ReplicationState;
use super::watch::{self, Watch};
use super::{Job, publication_names, server, slot_name};
use client::ProducerRecord;
use jobs::protocol::Task;
use postgres::server::Allowed;
use postgres::slot::ended;
use sql::Replication;
use std::cell::RefCell;
use std::time::Duration;
use worker_base::clock;
use worker_base::cluster::Cluster;
use worker_base::stop::Stop;

const TICK: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(20);

pub(super) struct Context<'a> {
    pub(super) task: &'a Task,
    pub(super) cluster: &'a Cluster,
    pub(super) runtime: &'a dyn Runtime,
    pub(super) options: Replication,
    pub(super) generation: u32,
    pub(super) source: Allowed,
    pub(super) target: Option<Allowed>,
    pub(super) slot: String,
    /// That of insertions, and that of updates and deletions.
    pub(super) publications: [String; 2],
    pub(super) watch: Watch,
    pub(super) state: RefCell<ReplicationState<'a>>,
    pub(super) monitor: RefCell<Monitor<'a>>,
}

impl<'a> Context<'a> {
    pub(super) fn new(
        job: Job<'a>,
        cluster: &'a Cluster,
        runtime: &'a dyn Runtime,
        state: ReplicationState<'a>,
        monitor: Monitor<'a>,
    ) -> Result<Self, Stop> {
        let Job { task, options, generation } = job;
        let allowed = |login| server(login)?.allowed_for(task);
        let (source, target) = (allowed(&options.source)?, options.target.as_ref().map(allowed).transpose()?);
        let (slot, watch) = (slot_name(task), monitor.watch.clone());
        let publications =
            options.publication.clone().map_or_else(|| publication_names(task), |name| [name.clone(), name]);
        let guarded = options.publication.is_none().then(|| publications[1].clone());
        watch.start(source.clone(), slot.clone(), guarded, options.needs_guard)?;
        let (state, monitor) = (state.into(), monitor.into());
        Ok(Self {
            task,
            cluster,
            runtime,
            options,
            generation,
            source,
            target,
            slot,
            publications,
            watch,
            state,
            monitor,
        })
    }

    /// Commits the head of its state with records and changed entries. A fenced worker fails here.
    pub(super) fn commit(&self, records: Vec<ProducerRecord>, entries: Vec<[String; 2]>) -> Result<(), Stop> {
        let (mut state, mut monitor) = (self.state.borrow_mut(), self.monitor.borrow_mut());
        state.head.complete_ms = monitor.complete_ms;
        state.commit(records, entries, &mut monitor.status)?;
        monitor.note(&state.head);
        Ok(())
    }

    /// Shows what the job does in place of applying changes.
    pub(super) fn begin(&self, activity: &str) {
        self.monitor.borrow_mut().begin(Some(activity.to_owned()));
    }

    /// Polls a condition. If that takes long, the job is waiting, and shows why.
    pub(super) fn wait_while(&self, cause: &str, holds: impl Fn() -> Result<bool, Halt>) -> Result<(), Halt> {
        if !holds()? {
            return Ok(());
        }
        self.begin(cause);
        while holds()? {
            self.sleep(POLL)?;
        }
        self.monitor.borrow_mut().begin(None);
        Ok(())
    }

    /// Notes the progress of an activity.
    pub(super) fn count_rows(&self, count: usize) {
        self.monitor.borrow_mut().count_rows(count);
    }

    pub(super) fn report(&self) -> Result<(), Stop> {
        self.monitor.borrow_mut().report(None)
    }

    /// Waits for the response of a database. Without a subject, the status has only the activity.
    pub(super) fn wait<T>(&self, subject: &str, work: impl Future<Output = T>) -> Result<T, Stop> {
        let start = clock::now();
        self.cluster.runtime.block_on(async {
            let mut work = std::pin::pin!(work);
            loop {
                self.monitor.borrow_mut().report(Some((subject, clock::now() - start)))?;
                if let Ok(done) = tokio::time::timeout(TICK, &mut work).await {
                    return Ok(done);
                }
            }
        })
    }

    pub(super) fn sleep(&self, time: Duration) -> Result<(), Stop> {
        self.wait("", async { tokio::time::sleep(time).await })
    }

    /// Waits for work on a replication connection, which blocks.
    pub(super) fn in_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Stop> + Send + 'static,
    ) -> Result<T, Halt> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        watch::spawn(move || drop(sender.send(work())))?;
        self.wait("", receiver)?.map_err(|_| ended())?.map_err(Halt::waiting)
    }
}
