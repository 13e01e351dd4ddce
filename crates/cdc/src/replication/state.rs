//! The state topic of a replication: its counters and commands, and the position and the register of its topics.

use super::Job;
use super::register::{Entry, Progress};
use super::runtime::Runtime;
use client::ProducerRecord;
use dataflow::Space;
use jobs::{Command, Operation, Receipt, Status, Warning, state_gap};
use postgres::server::Server;
use serde::{Deserialize, Serialize};
use worker_base::stop::Stop;

/// The most bytes in a batch of several records.
pub const BATCH_BYTES: usize = 256 << 10;
const SKIPS_MAX: usize = 1_000;
/// The collections of a job with a query have lower numbers.
const HEAD: Space = Space::of_caller(0, 16);
const ENTRIES: Space = Space::of_caller(0, 17);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Head {
    /// The hash of the last definition that has passed the checks before its start.
    pub(super) checked_definition: Option<u64>,
    /// The generation of that. An earlier release stores only this.
    pub(super) checked: Option<u32>,
    /// The generation and the addresses of the source and the target, once all tables are copied between them.
    pub(super) loaded: (u32, Vec<String>),
    /// The prefix of the topics, and how far they are written.
    pub(super) topics: Option<(String, Progress)>,
    /// The ids of the changes that an operator has skipped.
    pub(super) skips: Vec<String>,
    pub(super) receipt: Option<Receipt>,
    pub(super) warnings: Vec<Warning>,
    pub(super) complete_ms: Option<i64>,
    pub(super) records_in: u64,
    pub(super) rows_out: u64,
}

impl Head {
    /// Whether the database at an address has had the job's slot or position.
    pub(super) fn has_loaded(&self, generation: u32, server: &Server) -> bool {
        self.loaded.0 == generation && self.loaded.1.contains(&server.to_string())
    }
}

/// The durable state of a replication, in its state topic.
pub(super) struct ReplicationState<'a> {
    runtime: &'a dyn Runtime,
    /// The next commit stores it.
    pub(super) head: Head,
}

fn invalid(error: &serde_json::Error) -> Stop {
    Stop::fail(format!("its state is corrupt, or of a later release: {error}"))
}

impl<'a> ReplicationState<'a> {
    pub(super) fn open(job: &Job<'_>, runtime: &'a dyn Runtime, status: &mut Status) -> Result<Self, Stop> {
        let mut state = Self { runtime, head: Head::default() };
        let store = runtime.state();
        let stored = store.get(&HEAD.key(&[]))?.map(|json| serde_json::from_slice(&json));
        if store.get(&state_gap::KEY)? == Some(state_gap::value(&job.task.definition))
            || (stored.is_none() && job.task.has_committed)
        {
            let topic = &job.task.state_topic;
            return Err(Stop::fail(format!(
                "its state topic {topic} has lost records: run its statement with --rebuild"
            )));
        }
        state.head = stored.transpose().map_err(|error| invalid(&error))?.unwrap_or_default();
        if let Some(command @ Command { operation: Operation::Skip(id), .. }) = state.command(job.task) {
            let Head { skips, receipt, .. } = &mut state.head;
            skips.drain(..skips.len().saturating_sub(SKIPS_MAX));
            skips.push(id.clone());
            *receipt = Some(
                command
                    .receipt("1 change skipped; its table differs until `ottla job recopy`".to_owned(), &[]),
            );
        }
        // A skip has its receipt only once it is stored.
        state.commit(Vec::new(), Vec::new(), status).map(|()| state)
    }

    /// The job's command, unless it is done.
    pub(super) fn command<'t>(&self, task: &'t jobs::protocol::Task) -> Option<&'t Command> {
        task.command
            .as_ref()
            .filter(|command| self.head.receipt.as_ref().is_none_or(|last| last.id != command.id))
    }

    pub(super) fn entries(&self) -> Result<Vec<Entry>, Stop> {
        self.runtime
            .state()
            .prefixed(&ENTRIES.key(&[]))
            .map(|entry| serde_json::from_slice(&entry?.1).map_err(|error| invalid(&error)))
            .collect()
    }

    pub(super) fn commit(
        &mut self,
        records: Vec<ProducerRecord>,
        entries: Vec<[String; 2]>,
        status: &mut Status,
    ) -> Result<(), Stop> {
        let mut store = self.runtime.state();
        for [name, entry] in entries {
            store.put(ENTRIES.key(&[name.as_bytes()]), entry.into_bytes());
        }
        store.put(HEAD.key(&[]), serde_json::json!(self.head).to_string().into_bytes());
        self.runtime.commit(records, &mut store, status)
    }
}
