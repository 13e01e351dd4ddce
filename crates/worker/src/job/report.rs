//! Tells the node what a job is doing.

use super::checkpoint::Checkpoint;
use crate::clock;
use crate::cluster::{Cluster, Offsets};
use crate::parent::Parent;
use crate::source::Progress;
use crate::stop::Stop;
use dataflow::{END, START};
use jobs::{Position, Slot, State, Status, Upstream};

use std::time::{Duration, Instant};

const EVERY: Duration = Duration::from_millis(250);
/// A job is reported as waiting when something takes longer.
const PATIENCE: Duration = Duration::from_secs(2);

/// The rows that a checkpoint counts, and that the job's connector has not accepted.
#[derive(Clone, Copy, Default)]
pub(super) struct Undelivered {
    /// Those in the outbox, and the deferred ones.
    pub(super) pending: u64,
    /// Those that it has rejected since the checkpoint, less those that a redrive has delivered.
    pub(super) rejected: i64,
}

pub(crate) struct Reporter<'a> {
    parent: &'a Parent,
    /// As of the last commit.
    pub(crate) status: Status,
    pub(super) undelivered: Undelivered,
    sent_at: Option<Instant>,
    /// As the node has last reported it.
    pub(crate) upstream: Upstream,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(parent: &'a Parent) -> Self {
        Self {
            parent,
            status: Status::default(),
            undelivered: Undelivered::default(),
            sent_at: None,
            upstream: Upstream::default(),
        }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.sent_at.is_none_or(|at| clock::now() - at >= EVERY)
    }

    pub(crate) fn send(&mut self, state: State, detail: Option<String>) -> Result<(), Stop> {
        let status = Status { state, detail, memory_bytes: private_bytes(), ..self.status.clone() };
        let status = if matches!(state, State::Running | State::Finished) {
            status
        } else {
            Status { is_current: false, lag: None, ..status }
        };
        let has_ended = matches!(state, State::Paused | State::Finished);
        self.upstream = self
            .parent
            .report(Status { memory_bytes: status.memory_bytes.filter(|_| !has_ended), ..status })?;
        self.sent_at = Some(clock::now());
        Ok(())
    }

    /// Makes a report due for the time of a call, without postponing the next one.
    pub(super) fn out_of_turn<T>(&mut self, report: impl FnOnce(&mut Self) -> T) -> T {
        let sent_at = self.sent_at.take();
        let outcome = report(self);
        self.sent_at = sent_at;
        outcome
    }

    /// Takes the figures of a committed checkpoint. Its positions count once all results before them are written.
    pub(super) fn note(&mut self, checkpoint: &Checkpoint, is_written: bool) {
        self.status.receipt.clone_from(&checkpoint.extension.receipt);
        self.status.redriven_to = checkpoint.extension.redriven_to.as_ref().map(|(_, offset)| *offset);
        self.status.rejected_rows = Some(checkpoint.extension.held[1]);
        let Status { watermark_ms, records_in, rows_out, dead_letters, positions, starts, .. } =
            &mut self.status;
        *watermark_ms = Some(checkpoint.watermark).filter(|watermark| ![START, END].contains(watermark));
        let (counts, Undelivered { pending, rejected }) = (checkpoint.counts, self.undelivered);
        let written = counts.rows_out.saturating_sub_signed(rejected).saturating_sub(pending);
        (*records_in, *rows_out, *dead_letters) =
            (Some(counts.records_in), Some(written), Some(counts.dead_letters));
        let list = |offsets: fn(&Progress) -> &Offsets| {
            let topics = checkpoint.topics.iter().filter(|(_, own)| own.captured.is_none());
            topics
                .flat_map(|(topic, own)| {
                    offsets(own).iter().map(|(partition, offset)| Position {
                        topic: topic.clone(),
                        partition: *partition,
                        offset: *offset,
                    })
                })
                .collect()
        };
        if is_written {
            (*positions, *starts) = (list(|own| &own.positions), list(|own| &own.starts));
        }
    }

    /// How far a slot is read also counts only once the results are written.
    pub(crate) fn note_slots(&mut self, mut slots: Vec<Slot>, is_written: bool) {
        for (at, slot) in slots.iter_mut().enumerate().filter(|_| !is_written) {
            slot.complete_ms = self.status.slots.get(at).and_then(|known| known.complete_ms);
        }
        self.status.slots = slots;
    }

    /// Waits for something, and reports that if it takes long.
    pub(crate) fn during<T>(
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
