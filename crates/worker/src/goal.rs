//! The input that `--wait` waits for.

use crate::cluster::{Cluster, Offsets};
use crate::source::stable_ends;
use crate::stop::Stop;
use jobs::Status;
use std::collections::BTreeSet;

/// A status can be so much older than the statement, by the clock of the job's node.
const STATUS_AGE_MILLIS: i64 = 1_500;

/// The rounds that a watermark takes to follow that of a job before it: up to two proposals, each with a status of that job.
const UPSTREAM_ROUNDS: u64 = 12;

pub(crate) struct Goal {
    ends: Vec<(String, Offsets)>,
    /// The time up to which each replication slot has to be read.
    times: Vec<i64>,
    /// The round in which the job's watermark covers those ends, once they are read.
    round: Option<u64>,
}

impl Goal {
    /// The present ends of a job's inputs. `None` while that of a replication slot is unknown.
    pub(crate) fn now(
        cluster: &Cluster,
        topics: BTreeSet<&str>,
        status: &Status,
    ) -> Result<Option<Self>, Stop> {
        let times = status.slots.iter().map(|slot| Some(slot.checked_ms? + STATUS_AGE_MILLIS));
        let Some(times) = times.collect() else { return Ok(None) };
        let ends = topics.into_iter().map(|topic| Ok((topic.to_owned(), stable_ends(cluster, topic)?)));
        Ok(Some(Self { ends: ends.collect::<Result<_, Stop>>()?, times, round: None }))
    }

    pub(crate) fn is_reached(&mut self, status: &Status) -> bool {
        self.is_read(status)
            && status.upstream_rounds.is_none_or(|round| {
                let last = self.round.unwrap_or(u64::MAX).min(round + UPSTREAM_ROUNDS);
                *self.round.insert(last) <= round
            })
    }

    fn is_read(&self, Status { positions, slots, .. }: &Status) -> bool {
        let has_reached = |topic: &str, (partition, end): (&i32, &i64)| {
            *end == 0
                || positions
                    .iter()
                    .any(|at| at.topic == topic && at.partition == *partition && at.offset >= *end)
        };
        (self.ends.is_empty() || !positions.is_empty())
            && self.ends.iter().all(|(topic, ends)| ends.iter().all(|end| has_reached(topic, end)))
            && slots.len() == self.times.len()
            && slots.iter().zip(&self.times).all(|(slot, time)| slot.complete_ms >= Some(*time))
    }
}
