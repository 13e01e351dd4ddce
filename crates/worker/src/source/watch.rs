//! Notices what happens to a topic while it is read: deletion, outages and new partitions.

use super::log_ends::LogEnds;
use super::stalls::Stalls;
use super::tombstones::Tombstones;
use super::withheld::Withheld;
use base::Uuid;
use client::{AdminError, TopicDescription};
use sql::{Error, Result};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A leader that hands over or exits is replaced sooner, and an unresponsive one only after its session timeout.
const SILENCE: Duration = Duration::from_secs(5);
/// How long after a silence a description can still show the failover for the first time.
const SILENCE_COUNTS: Duration = Duration::from_secs(10);

pub(super) struct Watch {
    name: String,
    /// A topic that is recreated has another one.
    id: Uuid,
    /// The partitions without a leader in the latest description. `None` if the cluster did not respond.
    leaderless: Option<usize>,
    /// What the user has not been told yet.
    pub(super) warning: Option<String>,
    /// For each partition: when a fetch last had a response, and when it was last found silent.
    responses: BTreeMap<i32, (Option<Instant>, Option<Instant>)>,
    /// Stands in for the first of those until a partition has a response.
    resumed_at: Option<Instant>,
    pub(super) stalls: Stalls,
    pub(super) withheld: Withheld,
    /// Only a topic with a watermark has them.
    pub(super) log_ends: Option<LogEnds>,
    /// Only a compacted topic with the updates of a job's table has them.
    pub(super) tombstones: Option<Tombstones>,
}

impl Watch {
    pub(super) fn new(topic: &TopicDescription) -> Self {
        Self {
            name: topic.name.clone(),
            id: topic.id,
            leaderless: Some(0),
            warning: None,
            responses: BTreeMap::new(),
            resumed_at: None,
            stalls: Stalls::default(),
            withheld: Withheld::default(),
            log_ends: None,
            tombstones: None,
        }
    }

    /// Takes the [`Watch::responded_at`] of the job's previous worker.
    pub(super) const fn resume(&mut self, responded_at: Option<Instant>) {
        self.resumed_at = responded_at;
    }

    /// Takes the age of a partition's latest response, and returns whether that ends a silence.
    pub(super) fn note_response(&mut self, index: i32, age: Option<Duration>, now: Instant) -> bool {
        let (responded_at, silent_at) = self.responses.entry(index).or_insert((self.resumed_at, None));
        let is_old = |at: Option<Instant>| at.is_none_or(|at| now - at >= SILENCE);
        let was_silent = is_old(*responded_at);
        *silent_at = was_silent.then_some(now).or(*silent_at);
        *responded_at = age.and_then(|age| now.checked_sub(age)).max(*responded_at);
        was_silent && !is_old(*responded_at)
    }

    /// The time since which all partitions have had a response.
    pub(super) fn responded_at(&self) -> Option<Instant> {
        self.responses.values().map(|(at, _)| *at).min()?
    }

    /// Whether fetches of a partition have recently had no response for some seconds.
    pub(super) fn was_silent(&self, index: i32, now: Instant) -> bool {
        self.responses
            .get(&index)
            .and_then(|(_, silent_at)| *silent_at)
            .is_some_and(|at| now - at < SILENCE_COUNTS)
    }

    /// Takes a new description, and returns the partitions in it.
    pub(super) fn update(&mut self, described: Result<TopicDescription, AdminError>) -> Result<Vec<i32>> {
        let name = &self.name;
        if described.as_ref().map_or_else(AdminError::is_not_found, |topic| topic.id != self.id) {
            return Err(Error::new(format!("the topic {name} was deleted")));
        }
        let count =
            |topic: &TopicDescription| topic.partitions.iter().filter(|one| one.leader.is_none()).count();
        let leaderless = described.as_ref().ok().map(count);
        if std::mem::replace(&mut self.leaderless, leaderless) != leaderless {
            self.warning = Some(match described.as_ref().map(count) {
                Ok(0) => format!("{name} is available again"),
                Ok(count) => format!("waiting for {name}: no leader for {count} of its partitions"),
                Err(error) => format!("waiting for {name}: {error}"),
            });
        }
        Ok(described.into_iter().flat_map(|topic| topic.partitions).map(|one| one.index).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::core::PartitionMetadata;

    fn topic(id: u8, leaders: &[Option<i32>]) -> TopicDescription {
        let partition = |(index, leader): (i32, &Option<i32>)| PartitionMetadata {
            index,
            leader: *leader,
            leader_epoch: 0,
            replicas: Vec::new(),
            isr: Vec::new(),
            offline: Vec::new(),
        };
        let partitions = (0..).zip(leaders).map(partition).collect();
        TopicDescription { name: "t".to_owned(), id: Uuid([id; 16]), is_internal: false, partitions }
    }

    #[test]
    fn a_partition_is_silent_after_seconds_without_a_response() {
        let (mut watch, start) = (Watch::new(&topic(1, &[Some(1)])), crate::clock::now());
        assert!(watch.note_response(1, Some(Duration::ZERO), start), "its past is unknown");
        watch.resume(Some(start));
        // The second, the age of the response, whether a silence ends, and whether one counts.
        let steps = [
            (0, Some(0), false, false),
            (2, None, false, false),
            (2, Some(0), false, false),
            (7, Some(5), false, true),
            (9, None, false, true),
            (11, Some(0), true, true),
            (13, Some(0), false, true),
        ];
        for (second, age, ends, counts) in steps {
            let now = start + Duration::from_secs(second);
            assert_eq!(watch.note_response(0, age.map(Duration::from_secs), now), ends, "{second}");
            assert_eq!(watch.was_silent(0, now), counts, "{second}");
        }
        assert_eq!(watch.responded_at(), Some(start));
        assert!(!watch.was_silent(0, start + Duration::from_secs(21)));
    }

    #[test]
    fn a_partition_without_a_leader_is_an_outage_and_a_new_id_is_a_deletion() {
        let mut watch = Watch::new(&topic(1, &[Some(1)]));
        let steps = [
            (Some(2), None),
            (None, Some("waiting for t: no leader for 1 of its partitions")),
            (None, None),
            (Some(2), Some("t is available again")),
        ];
        for (leader, warning) in steps {
            assert_eq!(watch.update(Ok(topic(1, &[Some(1), leader]))).unwrap(), [0, 1]);
            assert_eq!(watch.warning.take().as_deref(), warning);
        }
        assert_eq!(watch.update(Ok(topic(2, &[Some(1)]))).unwrap_err().message, "the topic t was deleted");
    }
}
