//! The brokers of a cluster and the replicas on them: from requests, or from the metadata of a node.

use super::PlanError;
use base::BrokerId;
use client::{Admin, AdminError, ConfigResource};
use cluster::Image;
use cluster::config::{CORDON_KEY, cordon_covers_all};
use cluster::placement::Location;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Everything that a reassignment is planned from.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    pub(super) brokers: BTreeMap<i32, Broker>,
    pub(super) partitions: Vec<Partition>,
}

#[derive(Clone, Debug)]
pub(super) struct Broker {
    pub(super) rack: Option<String>,
    pub(super) state: BrokerState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BrokerState {
    Usable,
    Cordoned,
    Fenced,
}

#[derive(Clone, Debug)]
pub(super) struct Partition {
    pub(super) topic: Arc<str>,
    pub(super) index: i32,
    /// Without those in `removing`.
    pub(super) replicas: Vec<i32>,
    pub(super) removing: Vec<i32>,
    pub(super) isr: Vec<i32>,
}

impl Layout {
    /// The layout in the metadata of a node, with all topics.
    #[must_use]
    pub fn of(image: &Image) -> Self {
        let brokers = image.brokers().map(|broker| {
            let state = BrokerState::new(broker.fenced, is_cordoned(image, broker.id));
            (broker.id.0, Broker { rack: broker.rack.as_deref().map(str::to_owned), state })
        });
        let partitions = image.topics().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(|(index, state)| Partition {
                topic: topic.name.clone(),
                index,
                replicas: ids(&state.target_replicas()),
                removing: ids(&state.removing),
                isr: ids(&state.isr),
            })
        });
        Self { brokers: brokers.collect(), partitions: partitions.collect() }
    }

    /// The layout as a client gets it, with the topics that it may describe.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn describe(admin: &Admin) -> Result<Self, AdminError> {
        let mut layout = Self::default();
        for broker in admin.describe_cluster().await?.brokers {
            let is_cordoned = !broker.is_fenced && has_cordon(admin, broker.id).await?;
            let state = BrokerState::new(broker.is_fenced, is_cordoned);
            layout.brokers.insert(broker.id, Broker { rack: broker.rack, state });
        }
        // In this order, a reassignment that completes in between leaves no removed replica in the layout.
        let ongoing = admin.list_reassignments().await?;
        let mut removing: BTreeMap<_, _> =
            ongoing.into_iter().map(|one| ((one.topic, one.partition), one.removing)).collect();
        for topic in admin.describe_all_topics().await? {
            let name: Arc<str> = topic.name.as_str().into();
            for partition in topic.partitions {
                let listed = removing.remove(&(topic.name.clone(), partition.index)).unwrap_or_default();
                let (removing, replicas) = partition.replicas.iter().partition(|id| listed.contains(id));
                let (topic, index, isr) = (name.clone(), partition.index, partition.isr);
                layout.partitions.push(Partition { topic, index, replicas, removing, isr });
            }
        }
        Ok(layout)
    }

    /// Whether a broker is registered and not fenced.
    #[must_use]
    pub fn serves(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.state != BrokerState::Fenced)
    }

    /// The brokers that take new replicas.
    pub(super) fn usable(&self) -> impl Iterator<Item = i32> {
        self.brokers.iter().filter(|(_, broker)| broker.state == BrokerState::Usable).map(|(id, _)| *id)
    }

    pub(super) fn locate(&self, ids: &[i32]) -> Vec<Location<'_>> {
        let rack = |id| self.brokers.get(id).and_then(|broker| broker.rack.as_deref());
        ids.iter().map(|id| Location { id: BrokerId(*id), rack: rack(id) }).collect()
    }

    pub(super) fn partitions_of(&self, topic: &str) -> Result<impl Iterator<Item = &Partition>, PlanError> {
        let mut partitions = self.partitions.iter().filter(move |one| &*one.topic == topic).peekable();
        partitions.peek().ok_or_else(|| PlanError::UnknownTopic(topic.to_owned()))?;
        Ok(partitions)
    }
}

/// Checks that the user may describe all topics on a broker: [`Layout::describe`] leaves out the others. A fenced broker
/// cannot be checked.
///
/// # Errors
/// `TOPIC_AUTHORIZATION_FAILED` for the first such topic, or if a request fails.
pub async fn require_visible_topics(admin: &Admin, broker: i32) -> Result<(), AdminError> {
    if !admin.brokers().await?.contains(&broker) {
        return Ok(());
    }
    let directories = admin.describe_log_dirs_of(broker).await?;
    let mut topics: BTreeSet<&str> =
        directories.iter().flat_map(|one| &one.partitions).map(|one| one.topic.as_str()).collect();
    for visible in admin.describe_all_topics().await? {
        topics.remove(visible.name.as_str());
    }
    for topic in topics {
        match admin.describe_topics(&[topic]).await {
            Err(error) if !error.is_not_found() => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

/// Whether a broker serves but takes no new replicas.
#[must_use]
pub fn is_cordoned(image: &Image, id: BrokerId) -> bool {
    image.broker(id).is_some_and(|broker| !broker.fenced && !image.takes_replicas(broker))
}

impl BrokerState {
    const fn new(is_fenced: bool, is_cordoned: bool) -> Self {
        match (is_fenced, is_cordoned) {
            (true, _) => Self::Fenced,
            (false, true) => Self::Cordoned,
            (false, false) => Self::Usable,
        }
    }
}

pub(super) async fn has_cordon(admin: &Admin, id: i32) -> Result<bool, AdminError> {
    let configs =
        admin.describe_configs(&ConfigResource::Broker(id), Some(&[CORDON_KEY, "log.dirs"])).await?;
    let value =
        |key| configs.iter().find(|config| config.name == key).and_then(|config| config.value.as_deref());
    Ok(cordon_covers_all(value(CORDON_KEY).unwrap_or_default(), value("log.dirs").unwrap_or_default()))
}

pub(super) fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}
