//! Replication throttles for reassignments (KIP-73). The keys and their values are those of Kafka's
//! `kafka-reassign-partitions`, so that either tool can remove a throttle that the other has set.

use super::Move;
use client::{Admin, AdminError, AlterOp, ConfigResource, ConfigSource, Transport};
use cluster::config::{FOLLOWER_RATE_KEY, FOLLOWER_THROTTLED_KEY, LEADER_RATE_KEY, LEADER_THROTTLED_KEY};
use std::collections::{BTreeMap, BTreeSet};

const LIST_KEYS: [&str; 2] = [LEADER_THROTTLED_KEY, FOLLOWER_THROTTLED_KEY];
const RATE_KEYS: [&str; 2] = [LEADER_RATE_KEY, FOLLOWER_RATE_KEY];
/// A longer list becomes `*`. The value of a config has at most 32,767 bytes, and may have entries already.
const LIST_BYTES_MAX: usize = 16_000;

/// The topics and brokers that have a throttle.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Throttle {
    /// The throttled replicas of each topic.
    pub topics: BTreeMap<String, ThrottledReplicas>,
    /// The brokers that have a rate.
    pub brokers: BTreeSet<i32>,
}

/// The throttled replicas of a topic, as `PARTITION:BROKER`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ThrottledReplicas {
    /// The existing replicas, any of which may be the leader.
    pub leaders: Vec<String>,
    /// The new replicas.
    pub followers: Vec<String>,
}

impl Throttle {
    /// The throttle for some reassignments.
    #[must_use]
    pub fn plan(moves: &[Move]) -> Self {
        let mut throttle = Self::default();
        for one in moves {
            let existing = one.now.iter().chain(&one.removing).copied();
            let entry = |id: i32| format!("{}:{id}", one.partition);
            let replicas = throttle.topics.entry(one.topic.to_string()).or_default();
            replicas.leaders.extend(existing.clone().map(entry));
            replicas.followers.extend(one.added().map(entry));
            throttle.brokers.extend(existing.chain(one.added()));
        }
        throttle
    }

    /// All topics and unfenced brokers that have a throttle, without the lists of replicas.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn find<T: Transport>(admin: &Admin<T>) -> Result<Self, AdminError> {
        let mut throttle = Self::default();
        for topic in admin.describe_all_topics().await? {
            let configs =
                admin.describe_configs(&ConfigResource::Topic(topic.name.clone()), Some(&LIST_KEYS)).await?;
            if configs.iter().any(|config| config.source == ConfigSource::Topic) {
                throttle.topics.insert(topic.name, ThrottledReplicas::default());
            }
        }
        for broker in admin.brokers().await? {
            let configs = admin.describe_configs(&ConfigResource::Broker(broker), Some(&RATE_KEYS)).await?;
            if configs.iter().any(|config| config.source == ConfigSource::Broker) {
                throttle.brokers.insert(broker);
            }
        }
        Ok(throttle)
    }

    /// Adds the replicas to the lists of their topics, and limits each unfenced broker to `rate` bytes per second.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn apply<T: Transport>(&self, admin: &Admin<T>, rate: u64) -> Result<(), AdminError> {
        for (topic, replicas) in &self.topics {
            let change =
                |list: Option<String>| list.map_or_else(|| AlterOp::Set("*".to_owned()), AlterOp::Append);
            alter_lists(admin, topic, replicas, change).await?;
        }
        self.alter_rates(admin, AlterOp::Set(rate.to_string())).await
    }

    /// Undoes [`Self::apply`] as far as no reassignment in progress may depend on it. Returns whether that was all.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn release<T: Transport>(&self, admin: &Admin<T>) -> Result<bool, AdminError> {
        let ongoing = admin.list_reassignments().await?;
        for (topic, replicas) in
            self.topics.iter().filter(|(topic, _)| ongoing.iter().all(|one| one.topic != **topic))
        {
            alter_lists(admin, topic, replicas, |_| AlterOp::Delete).await?;
        }
        if ongoing.is_empty() {
            self.alter_rates(admin, AlterOp::Delete).await?;
        }
        Ok(ongoing.is_empty())
    }

    /// Removes the lists of the topics and the rates of the unfenced brokers.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn remove<T: Transport>(&self, admin: &Admin<T>) -> Result<(), AdminError> {
        let lists = LIST_KEYS.map(|key| (key.to_owned(), AlterOp::Delete));
        for topic in self.topics.keys() {
            admin.alter_configs(&ConfigResource::Topic(topic.clone()), &lists).await?;
        }
        self.alter_rates(admin, AlterOp::Delete).await
    }

    async fn alter_rates<T: Transport>(&self, admin: &Admin<T>, change: AlterOp) -> Result<(), AdminError> {
        let rates = RATE_KEYS.map(|key| (key.to_owned(), change.clone()));
        for broker in admin.brokers().await? {
            if self.brokers.contains(&broker) {
                admin.alter_configs(&ConfigResource::Broker(broker), &rates).await?;
            }
        }
        Ok(())
    }
}

/// Changes both lists of a topic. `change` gets the entries, or `None` if there are so many that `*` stands for them. Any
/// other `*` was set by an operator, covers all replicas and stays.
async fn alter_lists<T: Transport>(
    admin: &Admin<T>,
    topic: &str,
    ThrottledReplicas { leaders, followers }: &ThrottledReplicas,
    change: impl Fn(Option<String>) -> AlterOp,
) -> Result<(), AdminError> {
    let topic = ConfigResource::Topic(topic.to_owned());
    let configs = admin.describe_configs(&topic, Some(&LIST_KEYS)).await?;
    let mut changes = Vec::new();
    for (key, entries) in LIST_KEYS.into_iter().zip([leaders, followers]) {
        let list = Some(entries.join(",")).filter(|list| list.len() <= LIST_BYTES_MAX);
        let is_all =
            configs.iter().any(|one| one.name == key && one.value.as_deref().map(str::trim) == Some("*"));
        if list.is_none() || !is_all {
            changes.push((key.to_owned(), change(list)));
        }
    }
    if changes.is_empty() { Ok(()) } else { admin.alter_configs(&topic, &changes).await }
}
