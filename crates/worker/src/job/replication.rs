//! Runs a replication with the state topic, the local store and the status reports that other jobs have.

use super::log::{Commit, Log};
use super::report::Reporter;
use super::store::{Mark, Store, StoreConfig};
use crate::cluster::{Cluster, Offsets};
use crate::parent::Parent;
use crate::replicated;
use crate::source::{Extent, Reader as _, Topic, stable_ends};
use crate::stop::Stop;
use cdc::replication::index::Description;
use cdc::replication::runtime::{OnBatch, Runtime, SpillStore};
use cdc::replication::{self, BATCH_BYTES, Job};
use client::ProducerRecord;
use dataflow::State;
use jobs::Status;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// No cell is borrowed while a callback runs, so a callback may call the runtime.
struct JobRuntime<'a> {
    cluster: &'a Cluster,
    config: &'a StoreConfig,
    log: RefCell<Log<'a>>,
    reporter: RefCell<Reporter<'a>>,
}

struct TemporaryStore {
    config: StoreConfig,
    /// `None` until the first rows are spilled.
    store: Option<Store>,
}

pub(super) fn run(
    job: Job<'_>,
    config: &StoreConfig,
    cluster: &Cluster,
    parent: &Parent,
) -> Result<(), Stop> {
    let task = job.task;
    replication::run(job, cluster, || {
        let mut reporter = Reporter::new(parent);
        let log = Log::open(task, config, cluster, BATCH_BYTES, &mut reporter)?;
        Ok(JobRuntime { cluster, config, log: log.into(), reporter: reporter.into() })
    })
}

impl Runtime for JobRuntime<'_> {
    fn is_report_due(&self) -> bool {
        self.reporter.borrow().is_due()
    }

    fn report(&self, status: &Status, state: jobs::State, detail: Option<String>) -> Result<(), Stop> {
        let mut reporter = self.reporter.borrow_mut();
        reporter.status.clone_from(status);
        reporter.send(state, detail)
    }

    fn state(&self) -> State {
        State::new(Box::new(self.log.borrow().store.clone()), None)
    }

    fn commit(
        &self,
        records: Vec<ProducerRecord>,
        state: &mut State,
        status: &mut Status,
    ) -> Result<(), Stop> {
        let (mut log, mut reporter) = (self.log.borrow_mut(), self.reporter.borrow_mut());
        reporter.status.clone_from(status);
        let mut commit = Commit::new(records, state);
        log.transact(&mut commit, &mut reporter)?;
        status.state_bytes = Some(log.store.bytes());
        log.store(&commit).map_err(|stop| Stop::Retry(sql::Error::from(stop).message))
    }

    fn stable_ends(&self, topic: &str) -> Result<Offsets, Stop> {
        stable_ends(self.cluster, topic)
    }

    fn read_topic(&self, topic: &str, on_batch: OnBatch<'_>) -> Result<(), Stop> {
        let mut records = Topic::open(self.cluster, topic, Extent::default())?;
        while let Some(batch) = records.as_mut().map_or(Ok(None), Topic::next)? {
            on_batch(batch)?;
        }
        Ok(())
    }

    fn descriptions(
        &self,
        index: &str,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, Description>, Stop> {
        replicated::descriptions(self.cluster, index, is_wanted)
    }

    fn spill_store(&self) -> Box<dyn SpillStore> {
        let config = StoreConfig { directory: self.config.directory.join("compared"), ..*self.config };
        Box::new(TemporaryStore { config, store: None })
    }
}

impl SpillStore for TemporaryStore {
    fn spill(&mut self, state: &mut State) -> Result<(), Stop> {
        let store = self.store.take().map_or_else(|| self.config.replace(None), Ok)?;
        let written = store.write(state.take_changes(), Mark { offset: 0, millis: 0 });
        written.map_err(|error| Stop::Retry(error.to_string()))?;
        (*state, self.store) = (State::new(Box::new(store.clone()), None), Some(store));
        Ok(())
    }
}

impl Drop for TemporaryStore {
    fn drop(&mut self) {
        self.store = None;
        self.config.discard();
    }
}
