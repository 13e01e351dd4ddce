//! Tells the node what a job is doing.

use super::checkpoint::Checkpoint;
use crate::clock;
use crate::cluster::Cluster;
use crate::parent::Parent;
use crate::stop::Stop;
use dataflow::{END, START};
use jobs::{Position, Slot, State, Status};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const EVERY: Duration = Duration::from_millis(250);
/// A job is reported as waiting when something takes longer.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Reporter<'a> {
    parent: &'a Parent,
    /// As of the last commit.
    pub(super) status: Status,
    sent_at: Option<Instant>,
    /// The input topics whose writers are behind, as the node has last said.
    pub(super) behind: BTreeSet<String>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(parent: &'a Parent) -> Self {
        Self { parent, status: Status::default(), sent_at: None, behind: BTreeSet::new() }
    }

    pub(super) fn is_due(&self) -> bool {
        self.sent_at.is_none_or(|at| clock::now() - at >= EVERY)
    }

    pub(super) fn send(&mut self, state: State, detail: Option<String>) -> Result<(), Stop> {
        let status = Status { state, detail, memory_bytes: private_bytes(), ..self.status.clone() };
        let status = if matches!(state, State::Running | State::Finished) {
            status
        } else {
            Status { is_current: false, lag: None, ..status }
        };
        let has_ended = matches!(state, State::Paused | State::Finished);
        self.behind = self
            .parent
            .report(Status { memory_bytes: status.memory_bytes.filter(|_| !has_ended), ..status })?;
        self.sent_at = Some(clock::now());
        Ok(())
    }

    /// Takes the figures of a committed checkpoint. Its positions count once all results before them are written.
    pub(super) fn note(&mut self, checkpoint: &Checkpoint, is_written: bool) {
        let Status { watermark_ms, records_in, rows_out, dead_letters, positions, .. } = &mut self.status;
        *watermark_ms = Some(checkpoint.watermark).filter(|watermark| ![START, END].contains(watermark));
        let counts = checkpoint.counts;
        (*records_in, *rows_out, *dead_letters) =
            (Some(counts.records_in), Some(counts.rows_out), Some(counts.dead_letters));
        if is_written {
            let all = checkpoint
                .topics
                .iter()
                .filter(|(_, own)| own.captured.is_none())
                .flat_map(|(topic, own)| own.positions.iter().map(move |at| (topic, at)));
            *positions = all
                .map(|(topic, (partition, offset))| Position {
                    topic: topic.clone(),
                    partition: *partition,
                    offset: *offset,
                })
                .collect();
        }
    }

    /// How far a slot is read also counts only once the results are written.
    pub(super) fn note_slots(&mut self, mut slots: Vec<Slot>, is_written: bool) {
        for (at, slot) in slots.iter_mut().enumerate().filter(|_| !is_written) {
            slot.complete_ms = self.status.slots.get(at).and_then(|known| known.complete_ms);
        }
        self.status.slots = slots;
    }

    /// Waits for something, and reports that if it takes long.
    pub(super) fn during<T>(
        &mut self,
        cluster: &Cluster,
        what: &str,
        work: impl Future<Output = T>,
    ) -> Result<T, Stop> {
        cluster.runtime.block_on(async {
            let mut work = std::pin::pin!(work);
            loop {
                match tokio::time::timeout(PATIENCE, &mut work).await {
                    Ok(done) => return Ok(done),
                    Err(_) => self.send(State::Waiting, Some(what.to_owned()))?,
                }
            }
        })
    }
}

fn private_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let kibibytes: u64 = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))?
        .trim()
        .strip_suffix(" kB")?
        .parse()
        .ok()?;
    Some(kibibytes << 10)
}
