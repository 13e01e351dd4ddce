//! Lookups of the values that the image stores as configs: restores, schema ids and SQL jobs.
//!
//! [`crate::config`] has their keys and formats, and does not depend on the image.

use super::{Image, Topic};
use crate::config::{
    EPOCH_MARGIN, MIRROR_LINK_KEY, RESTORE_LINK, ResourceKind, SCHEMA_IDS_KEY, SchemaIds, SqlJob,
};
use alloc::string::{String, ToString};
use alloc::sync::Arc;

impl Image {
    /// Whether a restore or an import has begun to write a topic, and has not finished.
    #[must_use]
    pub fn is_being_restored(&self, topic: &str) -> bool {
        let link = self.overrides(ResourceKind::Topic, topic).and_then(|set| set.get(MIRROR_LINK_KEY));
        link.is_some_and(|link| link == RESTORE_LINK)
    }
}

impl SchemaIds {
    /// The copy in the metadata.
    #[must_use]
    pub fn of(image: &Image) -> Self {
        let value = image.overrides(ResourceKind::Broker, "").and_then(|set| set.get(SCHEMA_IDS_KEY));
        value.and_then(|value| Self::parse(value)).unwrap_or_default()
    }
}

impl SqlJob {
    /// The job with a name.
    #[must_use]
    pub fn of(image: &Image, name: &str) -> Option<Self> {
        Self::read(name, image.overrides(ResourceKind::SqlJob, name)?)
    }

    /// All jobs, by name.
    pub fn all(image: &Image) -> impl Iterator<Item = Self> {
        image.configs_of(ResourceKind::SqlJob).filter_map(|(resource, set)| Self::read(&resource.name, set))
    }

    /// The names of the jobs that write a topic. The output of a replication begins with `PREFIX.*`.
    pub fn writers<'a>(image: &'a Image, topic: &'a str) -> impl Iterator<Item = &'a str> {
        let all = image.configs_of(ResourceKind::SqlJob);
        let covers = move |output: &String| {
            output.split_once(".*").is_some_and(|(prefix, _)| topic.rsplitn(3, '.').nth(2) == Some(prefix))
        };
        all.filter(move |(_, set)| {
            set.get("output.topic").is_some_and(|output| output == topic)
                || set.get("output.connector").is_some_and(covers)
        })
        .map(|(resource, _)| &*resource.name)
    }

    /// Its state topic, unless that was deleted. Another topic of that name is not the job's.
    #[must_use]
    pub fn state_topic<'a>(&self, image: &'a Image) -> Option<&'a Arc<Topic>> {
        image.topic(&Self::state_topic_name(&self.name)).filter(|topic| {
            // A partition with a low epoch was restored empty.
            let has_records = topic.partitions.iter().all(|it| it.leader_epoch.0 >= EPOCH_MARGIN);
            let mut ids = [topic.id].into_iter().chain(topic.restored_from.filter(|_| has_records));
            ids.any(|id| id.0.to_string() == self.state_topic_id)
        })
    }

    /// The broker that runs it: the leader of its state topic.
    #[must_use]
    pub fn node(&self, image: &Image) -> Option<base::BrokerId> {
        self.state_topic(image)?.partitions.first()?.leader
    }
}
