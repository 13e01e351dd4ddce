//! The input that `--wait` waits for.

use crate::clock;
use crate::cluster::{Cluster, Offsets};
use crate::parent::Parent;
use crate::source::stable_ends;
use crate::stop::Stop;
use client::OffsetSpec;
use jobs::Status;
use std::collections::BTreeSet;
use std::time::Duration;

/// A status can be so much older than the statement, by the clock of the job's node.
const STATUS_AGE_MILLIS: i64 = 1_500;

/// The rounds that a watermark takes to follow that of a job before it: up to two proposals, each with a status of that job.
const UPSTREAM_ROUNDS: u64 = 12;

/// A longer wait for markers is reported. Another producer of the output can keep a transaction open for minutes.
const MARKERS_PATIENCE: Duration = Duration::from_secs(5);
const MARKERS_POLL: Duration = Duration::from_millis(20);

/// Waits until what is written to a topic can be read. The markers of a transaction follow its commit.
pub(crate) fn await_markers(cluster: &Cluster, topic: &str, parent: &Parent) -> Result<(), Stop> {
    let (written, start) = (cluster.offsets(topic, OffsetSpec::Latest)?, clock::now());
    loop {
        let stable = stable_ends(cluster, topic)?;
        let Some((index, _)) = written.iter().find(|(index, end)| stable.get(index) < Some(end)) else {
            return Ok(());
        };
        if clock::now() - start >= MARKERS_PATIENCE {
            parent.warn_once(format!(
                "the result can be read when an open transaction in {topic}-{index} ends or times out"
            ))?;
            parent.flush()?;
        }
        cluster.sleep(MARKERS_POLL);
    }
}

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
