//! The image as records, for snapshots of the metadata log.

use super::{Image, Topic};
use crate::partition::PartitionState;
use crate::record::Record;
use alloc::string::String;
use alloc::sync::Arc;
use base::{BrokerId, PartitionIndex};

impl Image {
    /// The records that create this image from an empty one: the content of a snapshot.
    pub fn snapshot(&self) -> impl Iterator<Item = Record> + '_ {
        let ids = Record::ProducerIds { broker: BrokerId(-1), next: self.next_producer_id };
        let features = self
            .features
            .iter()
            .map(|(name, level)| Record::FeatureLevel { name: name.clone(), level: *level });
        let brokers = self.brokers.values().map(|broker| Record::RegisterBroker((**broker).clone()));
        let topics = self.topics.values().flat_map(|topic| topic_records(topic));
        let configs = self.configs.iter().flat_map(|(resource, set)| {
            let record = |(key, value): (&String, &String)| Record::Config {
                resource: resource.clone(),
                key: key.clone(),
                value: Some(value.clone()),
            };
            set.iter().map(record)
        });
        let acls = self.acls.iter().map(|(id, acl)| Record::Acl { id, acl: acl.clone() });
        let users = self.scram_users.entries().map(|((user, mechanism), stored)| Record::ScramUser {
            user: user.clone(),
            mechanism: *mechanism,
            credential: Some(stored.credential.clone()),
            link: stored.link.clone(),
        });
        let quotas = self.quotas.iter().map(|(key, entity, limit)| Record::Quota {
            entity: entity.clone(),
            key,
            limit: Some(limit),
        });
        let tokens = self.delegation_tokens.iter().cloned().map(Record::DelegationToken);
        let all =
            core::iter::once(ids).chain(features).chain(brokers).chain(topics).chain(configs).chain(acls);
        let all = all.chain(self.tiers.snapshot().map(Record::Tier));
        all.chain(users).chain(quotas).chain(tokens)
    }
}

fn topic_records(topic: &Topic) -> impl Iterator<Item = Record> + '_ {
    let &Topic { ref name, id, factor_source, restored_from, .. } = topic;
    let head = Record::Topic { name: name.clone(), id, factor_source, restored_from };
    let partition = |(index, state): (usize, &Arc<PartitionState>)| Record::Partition {
        topic: topic.id,
        index: PartitionIndex(i32::try_from(index).unwrap_or(i32::MAX)),
        state: (**state).clone(),
    };
    core::iter::once(head).chain(topic.partitions.iter().enumerate().map(partition))
}
