//! Notices what happens to a topic while it is read: deletion, outages and new partitions.

use base::Uuid;
use client::{AdminError, TopicDescription};
use sql::{Error, Result};

pub(super) struct Watch {
    name: String,
    /// A topic that is recreated has another one.
    id: Uuid,
    /// The partitions without a leader in the latest description. `None` if the cluster did not respond.
    leaderless: Option<usize>,
    /// What the user has not been told yet.
    pub(super) warning: Option<String>,
}

impl Watch {
    pub(super) fn new(topic: &TopicDescription) -> Self {
        Self { name: topic.name.clone(), id: topic.id, leaderless: Some(0), warning: None }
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
