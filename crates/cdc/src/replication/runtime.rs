//! The interface between a replication and the worker that runs it.

use super::index::Description;
use client::ProducerRecord;
use dataflow::State;
use jobs::Status;
use std::collections::BTreeMap;
use worker_base::cluster::Offsets;
use worker_base::record::Record;
use worker_base::stop::Stop;

/// Takes a batch of records.
pub type OnBatch<'a> = &'a mut dyn FnMut(Vec<Record>) -> Result<(), Stop>;

/// The services that a worker provides to each of its jobs. It has fenced the previous worker, and restored the state.
pub trait Runtime {
    /// Whether it is time to send the status again.
    fn is_report_due(&self) -> bool;

    /// Sends the status to the node.
    fn report(&self, status: &Status, state: jobs::State, detail: Option<String>) -> Result<(), Stop>;

    /// The committed state of the job.
    fn state(&self) -> State;

    /// Writes records and the changes of a state in one transaction. It reports `status` while it waits, and
    /// sets its `state_bytes`.
    fn commit(
        &self,
        records: Vec<ProducerRecord>,
        state: &mut State,
        status: &mut Status,
    ) -> Result<(), Stop>;

    /// The last stable offsets of a topic.
    fn stable_ends(&self, topic: &str) -> Result<Offsets, Stop>;

    /// Reads the committed records of a topic, if it exists, up to its present end. A batch can be empty.
    fn read_topic(&self, topic: &str, on_batch: OnBatch<'_>) -> Result<(), Stop>;

    /// The latest records of an index for some topics.
    fn descriptions(
        &self,
        index: &str,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, Description>, Stop>;

    /// An empty store for temporary rows. Only one may exist at a time.
    fn spill_store(&self) -> Box<dyn SpillStore>;
}

/// A temporary store on the disk, which is deleted when it is dropped.
pub trait SpillStore {
    /// Moves the changes of a state to the disk. The state reads them from there afterwards.
    fn spill(&mut self, state: &mut State) -> Result<(), Stop>;
}
