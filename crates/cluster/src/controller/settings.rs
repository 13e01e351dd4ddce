//! The settings that the controller decides with: those that the brokers use, and the safest where nodes disagree.

use super::VolatileState;
use crate::config::{
    ConfigError, Durability, Layers, Overrides, RegisteredSettings, ResourceKind, TRAFFIC_BALANCER_KEY,
    check_group_setting, is_balanced, is_unclean_election_vetoed,
};
use crate::image::{Image, Topic};
use crate::partition::PartitionState;
use crate::record::FactorSource;
use crate::topic_names::{SCHEMAS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use base::{BrokerId, planted};

/// The settings of all brokers and of this controller.
#[derive(Clone, Copy)]
pub(super) struct Settings<'a> {
    image: &'a Image,
    soft: &'a VolatileState,
}

/// The settings of one topic on its brokers.
pub(super) struct TopicSettings<'a> {
    all: Settings<'a>,
    overrides: &'a Overrides,
}

impl<'a> Settings<'a> {
    pub(super) const fn new(image: &'a Image, soft: &'a VolatileState) -> Self {
        Self { image, soft }
    }

    pub(super) fn topic(self, topic: &Topic) -> TopicSettings<'a> {
        static NONE: Overrides = Overrides::new();
        let overrides = self.image.overrides(ResourceKind::Topic, &topic.name).map_or(&NONE, |set| set);
        TopicSettings { all: self, overrides }
    }

    /// The replication factor that a topic without an explicit one grows to: the highest that a node sets.
    pub(super) fn target_factor(self, topic: &str, source: FactorSource) -> i16 {
        let set = self.of_nodes(|layers| layers.explicit_factor(topic)).flatten().max();
        set.unwrap_or(match topic {
            TRANSACTIONS_TOPIC => self.soft.transactions_replication_factor,
            _ if topic == SCHEMAS_TOPIC || is_internal(topic) => self.soft.internal_replication_factor,
            _ if source == FactorSource::FormerDefault && !planted!(E23) => 1,
            _ => self.soft.replication_factor,
        })
    }

    /// The partitions of a topic that is created without a count: the most that a node sets.
    pub(super) fn partitions(self) -> i32 {
        self.of_nodes(|layers| layers.explicit_partitions())
            .flatten()
            .max()
            .unwrap_or(self.soft.num_partitions)
    }

    pub(super) fn allows_topic_deletion(self) -> bool {
        self.soft.delete_topics && self.of_nodes(|layers| layers.allows_topic_deletion()).all(|allows| allows)
    }

    pub(super) fn is_balancer_on(self) -> bool {
        self.of_nodes(is_balanced).all(|is_on| is_on)
    }

    pub(super) fn is_traffic_balancer_on(self) -> bool {
        self.of_nodes(|layers| {
            layers.broker_value(TRAFFIC_BALANCER_KEY).0.is_some_and(|it| it.trim() == "true")
        })
        .any(|is_on| is_on)
    }

    /// Checks a setting of groups against the limits of all brokers: any of them may be the coordinator.
    pub(super) fn check_group_limits(self, key: &str, value: &str) -> Result<(), ConfigError> {
        let check = |layers: &Layers<'_>| check_group_setting(layers, key, value);
        self.image.brokers().try_for_each(|broker| self.of_broker(broker.id, check))
    }

    fn of_nodes<T>(self, read: impl Fn(&Layers<'_>) -> T) -> impl Iterator<Item = T> {
        let own = self.of_controller(&read);
        self.image.of_brokers(read).map(|(_, value)| value).chain([own])
    }

    fn of_controller<T>(self, read: impl FnOnce(&Layers<'_>) -> T) -> T {
        self.image.with_layers(self.soft.node.unwrap_or(BrokerId(-1)), &self.soft.fixed, read)
    }

    fn of_broker<T>(self, id: BrokerId, read: impl FnOnce(&Layers<'_>) -> T) -> T {
        let registered = self.image.broker(id).and_then(|broker| broker.settings.clone());
        let settings = registered.unwrap_or_else(|| RegisteredSettings::assumed(&self.soft.fixed));
        self.image.with_layers(id, settings.by_key(), read)
    }
}

impl TopicSettings<'_> {
    /// The highest `min.insync.replicas` among the replicas, so that none loses its eligibility early. Where the leader
    /// has a lower one, [`super::eligibility`] corrects the result in the same decision.
    pub(super) fn min_isr(&self, state: &PartitionState) -> usize {
        state.replicas.iter().map(|id| self.min_isr_on(*id, state)).max().unwrap_or(1)
    }

    pub(super) fn min_isr_on(&self, broker: BrokerId, state: &PartitionState) -> usize {
        let set = self.all.of_broker(broker, |layers| layers.min_isr(self.overrides));
        set.unwrap_or_else(|| self.all.image.default_min_isr()).of(state)
    }

    /// True if committed records are flushed, whichever replica was the leader.
    pub(super) fn is_flushed(&self, state: &PartitionState) -> bool {
        self.on_all_replicas(state, |layers| layers.durability(self.overrides) == Durability::Flushed)
    }

    pub(super) fn allows_unclean_election(&self, state: &PartitionState) -> bool {
        self.on_all_replicas(state, |layers| layers.allows_unclean_election(self.overrides))
            && !self.all.of_controller(|layers| is_unclean_election_vetoed(layers, self.overrides))
    }

    fn on_all_replicas(&self, state: &PartitionState, holds: impl Fn(&Layers<'_>) -> bool) -> bool {
        state.replicas.iter().all(|id| self.all.of_broker(*id, &holds))
    }
}

/// The `min.insync.replicas` that applies to a partition.
pub(super) fn min_isr_of(
    image: &Image,
    soft: &VolatileState,
    topic: &Topic,
    state: &PartitionState,
) -> usize {
    Settings::new(image, soft).topic(topic).min_isr(state)
}

/// The settings of any broker, because a dedicated controller has none for logs.
pub(super) fn with_layers<T>(image: &Image, soft: &VolatileState, read: impl Fn(&Layers<'_>) -> T) -> T {
    let of_broker = image.of_brokers(&read).next().map(|(_, value)| value);
    of_broker.unwrap_or_else(|| image.with_layers(soft.node.unwrap_or(BrokerId(-1)), &soft.fixed, read))
}
