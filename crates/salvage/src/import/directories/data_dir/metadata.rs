//! What the metadata of an Ottla node say about topics, replicas and tiers.

use super::DataDir;
use crate::import::directories::replica::Replica;
use backup::{Partition, Topic, name_of};
use base::{BrokerId, EndOffset, PartitionIndex, TopicId};
use cluster::Image;
use cluster::config::{Cut, Cuts, Overrides, ResourceKind, manifest_settings};
use cluster::controller::OTTLA_VERSION;
use cluster::tier::{ManifestName, Tier, TierId};
use std::collections::BTreeSet;
use tier::TierPartition;

/// From this level on, every release registers `log.cleanup.policy`.
const REGISTERED_POLICY_LEVEL: i16 = 8;

/// What the metadata know about a partition of a tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TierState {
    pub(crate) start: EndOffset,
    pub(crate) term: u64,
    pub(crate) manifest: Option<ManifestName>,
}

impl DataDir {
    pub(crate) fn has_topic(&self, id: TopicId) -> bool {
        self.image.as_ref().is_some_and(|image| image.topic_by_id(id).is_some())
    }

    pub(crate) fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.image.iter().flat_map(|image| image.topics().map(|topic| &*topic.name))
    }

    /// A tier outlives its topic until its purge.
    pub(crate) fn has_had_topic(&self, id: TopicId) -> bool {
        self.has_topic(id) || self.image.as_ref().is_some_and(|image| image.tiers.of(id).next().is_some())
    }

    pub(crate) fn topic_of(&self, tier: TierId) -> Option<TopicId> {
        Some(self.image.as_ref()?.tiers.get(tier)?.topic)
    }

    pub(crate) fn all_tiers(&self) -> impl Iterator<Item = TierId> {
        self.image.iter().flat_map(|image| image.tiers.iter().map(|tier| tier.id))
    }

    /// The leader epoch of a replica's partition, if the replica could lead in it. `own` is its directory.
    pub(crate) fn in_sync_epoch(&self, own: &Self, replica: &Replica) -> Option<i32> {
        let (node, key) = (own.node()?, (replica.topic_id?, replica.name.partition()));
        let state = self.image.as_ref()?.topic_by_id(key.0)?.partition(key.1)?;
        // Its node has another directory for it after a move, or after the replacement of this disk.
        let home = own.homes.as_ref().and_then(|homes| homes.home(key));
        let is_home = home.zip(own.own.as_ref()).is_none_or(|(id, it)| id == it.identity().directory_id);
        let is_current = is_home && replica.name.to_string() == name_of(&replica.path);
        (is_current && (state.isr.contains(&node) || state.elr.contains(&node)))
            .then_some(state.leader_epoch.0)
    }

    /// The settings of a topic on each of its brokers, with the defaults that those have registered.
    pub(crate) fn settings(&self, id: TopicId) -> Vec<Overrides> {
        let Some((image, topic)) = self.image.as_ref().and_then(|it| Some((it, it.topic_by_id(id)?))) else {
            return Vec::new();
        };
        let mut own =
            image.overrides(ResourceKind::Topic, &topic.name).map(|set| (**set).clone()).unwrap_or_default();
        own.retain(|key, _| !key.starts_with("ottla.mirror."));
        let none = Overrides::new();
        let of = |broker| {
            image.with_layers(broker, registered(image, broker).unwrap_or(&none), |layers| {
                manifest_settings(layers, &own)
            })
        };
        brokers(topic).into_iter().map(of).collect()
    }

    /// Whether those include the cleanup policy in the config file of each of these brokers.
    pub(crate) fn has_default_policy(&self, id: TopicId) -> bool {
        let Some((image, topic)) = self.image.as_ref().and_then(|it| Some((it, it.topic_by_id(id)?))) else {
            return false;
        };
        image.feature_level(OTTLA_VERSION) >= REGISTERED_POLICY_LEVEL
            && brokers(topic).into_iter().all(|broker| registered(image, broker).is_some())
    }

    /// A topic as the metadata have it, with empty partitions and no settings.
    pub(crate) fn topic(&self, id: TopicId) -> Option<Topic> {
        let topic = self.image.as_ref()?.topic_by_id(id)?;
        let partitions = topic
            .partitions
            .iter()
            .map(|state| Partition { leader_epoch: state.leader_epoch.0, ..Partition::default() });
        Some(Topic {
            replication_factor: topic
                .partitions
                .first()
                .and_then(|state| i16::try_from(state.replicas.len()).ok()),
            partitions: partitions.collect(),
            ..Topic::default()
        })
    }

    /// The tiers of a replica's topic, with the state that each has for it.
    pub(crate) fn tiers(&self, replica: &Replica) -> Vec<(TierId, Option<TierState>)> {
        let of = |topic| self.tiers_of(topic, replica.name.partition(), self.bounds(replica).start);
        replica.topic_id.map(of).unwrap_or_default()
    }

    fn tiers_of(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        local_start: i64,
    ) -> Vec<(TierId, Option<TierState>)> {
        let Some(image) = &self.image else { return Vec::new() };
        let point = |id| image.tiers.point(id, index);
        // The point of a disabled tier no longer follows the log start offset.
        let disabled_to = image.tiers.floor(topic, index).0;
        let later_start = match image.tiers.active(topic) {
            Some(active) => point(active.id).map_or(0, |it| it.start.0),
            None => local_start,
        };
        let state = |tier: &Tier| {
            let deleted_to = EndOffset(if tier.is_disabled { later_start.max(disabled_to) } else { 0 });
            point(tier.id).map(|it| TierState {
                start: it.start.max(deleted_to),
                term: it.term,
                manifest: it.manifest,
            })
        };
        image.tiers.of(topic).map(|tier| (tier.id, state(tier))).collect()
    }

    /// The partitions of the topics that have a tier, whether or not it has replicas of them.
    fn tiered_partitions(&self) -> impl Iterator<Item = (&Image, &cluster::Topic, PartitionIndex)> {
        let topics = self.image.iter().flat_map(|image| image.topics().map(move |topic| (image, &**topic)));
        let tiered = topics.filter(|(image, topic)| image.tiers.of(topic.id).next().is_some());
        tiered.flat_map(|(image, topic)| {
            (0..).zip(&topic.partitions).map(move |(index, _)| (image, topic, PartitionIndex(index)))
        })
    }

    /// Their log start offsets.
    pub(crate) fn tier_starts(&self) -> impl Iterator<Item = (TierPartition, EndOffset)> {
        self.tiered_partitions().flat_map(|(_, topic, partition)| {
            let tiers = self.tiers_of(topic.id, partition, 0).into_iter();
            tiers.filter_map(move |(tier, state)| Some((TierPartition { tier, partition }, state?.start)))
        })
    }

    /// Where the last failback has cut them, with the names of their topics.
    pub(crate) fn cuts(&self) -> impl Iterator<Item = (&str, Cut)> {
        self.tiered_partitions().filter_map(|(image, topic, index)| {
            let settings = image.overrides(ResourceKind::Topic, &topic.name)?;
            Some((&*topic.name, Cuts::of(settings).get(index)?))
        })
    }

    /// Whether its metadata are at least as recent as a commit.
    pub(crate) fn has_commit(
        &self,
        TierPartition { tier, partition }: TierPartition,
        commit: Option<ManifestName>,
    ) -> bool {
        self.image.as_ref().is_some_and(|image| {
            image.tiers.get(tier).is_some_and(|it| it.is_disabled)
                || image.tiers.point(tier, partition).and_then(|it| it.manifest) >= commit
        })
    }

    pub(crate) fn next_producer_id(&self) -> i64 {
        self.image.as_ref().map_or(0, |image| image.next_producer_id.0)
    }

    /// For each partition of a topic, the brokers that can have led it last.
    pub(crate) fn electable(&self, id: TopicId) -> Vec<Vec<BrokerId>> {
        let topic = self.image.as_ref().and_then(|image| image.topic_by_id(id));
        let electable = topic.iter().flat_map(|it| it.partitions.iter()).map(|state| {
            let members = Vec::from_iter(state.isr.iter().chain(&state.elr).copied());
            if members.is_empty() { state.replicas.to_vec() } else { members }
        });
        electable.collect()
    }
}

fn brokers(topic: &cluster::Topic) -> BTreeSet<BrokerId> {
    topic.partitions.iter().flat_map(|it| it.replicas.iter().copied()).collect()
}

fn registered(image: &Image, broker: BrokerId) -> Option<&Overrides> {
    Some(image.broker(broker)?.settings.as_ref()?.by_key())
}
