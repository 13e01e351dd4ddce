//! The cluster's metadata at one index of the log: immutable, cheap to clone, shared by `Arc`.
//!
//! Persistent maps share structure, so that a change copies only a path. Only `replay` makes a new image; it returns
//! the differences in a [`Delta`].

mod lookups;
mod snapshot;

use crate::acl::AclSet;
use crate::config::{
    DEAD_LETTERS_ENABLE_KEY, Durability, Layers, Overrides, ResourceKind, TopicConfig, sets_durability,
};
use crate::dead_letters;
use crate::delegation::DelegationTokens;
use crate::partition::{MinIsr, PartitionState};
use crate::quota::Quotas;
use crate::record::{FactorSource, Record, Registration, Resource};
use crate::scram::ScramUsers;
use crate::tier::Tiers;
use crate::topic_names::is_internal;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{BrokerId, PartitionIndex, ProducerId, TopicId, Uuid};
use rpds::RedBlackTreeMapSync as Map;

pub(crate) const OTTLA_VERSION: &str = "ottla.version";
/// The level of `ottla.version` that release 0.3.0 adds.
pub const LEVEL_17: i16 = 17;
/// The level of release 0.2.0, the only one from which a cluster is upgraded while it runs.
pub const PREVIOUS_LEVEL: i16 = 16;

/// A topic and its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Its name.
    pub name: Arc<str>,
    /// Its identity.
    pub id: TopicId,
    /// What decides its replication factor.
    pub factor_source: FactorSource,
    /// The deleted topic whose files it began with.
    pub restored_from: Option<TopicId>,
    /// Its partitions, by number; each is shared between images until it changes.
    pub partitions: Vec<Arc<PartitionState>>,
}

impl FactorSource {
    /// The source for a topic that is created now.
    #[must_use]
    pub fn of_new_topic(image: &Image, is_implicit: bool) -> Self {
        match (is_implicit, image.has_level_17()) {
            (false, _) => Self::Explicit,
            (true, true) => Self::Default,
            (true, false) => Self::FormerDefault,
        }
    }
}

/// A topic as it was when it was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    /// Its name and its partitions. No replica is in sync if their last state is unknown.
    pub topic: Arc<Topic>,
    /// Its settings.
    pub configs: Arc<Overrides>,
}

impl Topic {
    /// The partition of this number.
    #[must_use]
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionState> {
        self.partitions.get(usize::try_from(index.0).ok()?).map(|state| &**state)
    }

    /// True for topics that belong to the platform and not to a user.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }
}

/// The whole of the metadata.
#[derive(Clone, Debug)]
pub struct Image {
    /// The cluster's id, fixed when it was formed.
    pub cluster_id: Uuid,
    /// The log index of this image.
    pub index: u64,
    /// The Raft term of that entry.
    pub term: u64,
    /// The rules of access control.
    pub acls: AclSet,
    /// The first unused producer id.
    pub next_producer_id: ProducerId,
    /// The users of SCRAM.
    pub scram_users: ScramUsers,
    /// The limits for clients.
    pub quotas: Quotas,
    /// The delegation tokens.
    pub delegation_tokens: DelegationTokens,
    /// The tiers of topics.
    pub tiers: Tiers,
    topics: Map<Arc<str>, Arc<Topic>>,
    names: Map<TopicId, Arc<str>>,
    brokers: Map<BrokerId, Arc<Registration>>,
    configs: Map<Resource, Arc<Overrides>>,
    features: Map<String, i16>,
}

/// The changes of a replay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delta {
    /// New topics, and topics whose partitions changed.
    pub topics: Vec<TopicId>,
    /// Deleted topics, with their names.
    pub removed: Vec<(TopicId, Arc<str>)>,
    /// The same topics, as they were.
    pub deleted: Vec<DeletedTopic>,
    /// Owners whose configs changed.
    pub configs: Vec<Resource>,
    /// Brokers whose registration changed.
    pub brokers: Vec<BrokerId>,
    /// Topics whose tiers changed, each with its partition if only that has a new point.
    pub tiers: Vec<(TopicId, Option<PartitionIndex>)>,
}

impl Image {
    /// The metadata of an empty cluster.
    #[must_use]
    pub fn new(cluster_id: Uuid) -> Self {
        Self {
            cluster_id,
            index: 0,
            term: 0,
            acls: AclSet::default(),
            next_producer_id: ProducerId(0),
            scram_users: ScramUsers::default(),
            quotas: Quotas::default(),
            delegation_tokens: DelegationTokens::default(),
            tiers: Tiers::default(),
            topics: Map::default(),
            names: Map::default(),
            brokers: Map::default(),
            configs: Map::default(),
            features: Map::default(),
        }
    }

    /// The topic of this name.
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    /// The topic of this id.
    #[must_use]
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.names.get(&id).and_then(|name| self.topics.get(name))
    }

    /// All topics by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.values()
    }

    /// The topics whose names sort at or after `from`.
    pub fn topics_from<'a>(&'a self, from: &'a str) -> impl Iterator<Item = &'a Arc<Topic>> {
        let start: Arc<str> = from.into();
        self.topics.range(start..).map(|(_, topic)| topic)
    }

    /// How many topics there are.
    #[must_use]
    pub fn topic_count(&self) -> usize {
        self.topics.size()
    }

    /// The broker of this id.
    #[must_use]
    pub fn broker(&self, id: BrokerId) -> Option<&Arc<Registration>> {
        self.brokers.get(&id)
    }

    /// Whether a broker is registered and not fenced.
    #[must_use]
    pub fn serves(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(|broker| !broker.fenced)
    }

    /// All registered brokers by id.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<Registration>> {
        self.brokers.values()
    }

    /// True for a broker that may get replicas: it is not fenced and not cordoned.
    #[must_use]
    pub fn takes_replicas(&self, broker: &Registration) -> bool {
        !broker.fenced && !self.is_cordoned(broker)
    }

    pub(crate) fn is_cordoned(&self, broker: &Registration) -> bool {
        let settings = broker.settings.clone().unwrap_or_default();
        self.with_layers(broker.id, settings.by_key(), |layers| layers.is_cordoned())
    }

    /// Calls `read` with the settings of each broker that has registered them.
    pub(crate) fn of_brokers<T>(
        &self,
        read: impl Fn(&Layers<'_>) -> T,
    ) -> impl Iterator<Item = (BrokerId, T)> {
        self.brokers().filter_map(move |broker| {
            Some((broker.id, self.with_layers(broker.id, broker.settings.as_ref()?.by_key(), &read)))
        })
    }

    /// The durability on `broker` of topics that set none: `flushed` if any broker has that, because a leader that
    /// waits for flushes needs followers that flush.
    #[must_use]
    pub fn default_durability(&self, broker: BrokerId, fixed: &Overrides) -> Durability {
        let flushes = |layers: &Layers<'_>| layers.durability(&Overrides::new()) == Durability::Flushed;
        let mut others = self.of_brokers(flushes).filter(|(id, _)| *id != broker);
        if self.with_layers(broker, fixed, flushes) || others.any(|(_, flushes)| flushes) {
            Durability::Flushed
        } else {
            Durability::Replicated
        }
    }

    /// A sentence for each setting that `broker` should have in common with `other`, and has not.
    #[must_use]
    pub fn disagreements(&self, broker: BrokerId, fixed: &Overrides, other: BrokerId) -> Vec<String> {
        let Some(settings) = self.broker(other).and_then(|other| other.settings.as_ref()) else {
            return Vec::new();
        };
        let compare =
            |own: &Layers<'_>| self.with_layers(other, settings.by_key(), |other| own.differences(other));
        let sentence = |(key, own, theirs)| {
            alloc::format!("{key} is {own} on this broker and {theirs} on broker {other}")
        };
        self.with_layers(broker, fixed, compare).into_iter().map(sentence).collect()
    }

    /// What was set for an owner of configs.
    #[must_use]
    pub fn overrides(&self, kind: ResourceKind, name: &str) -> Option<&Arc<Overrides>> {
        self.configs.get(&Resource { kind, name: name.into() })
    }

    /// All owners of configs with what was set for them.
    pub fn configs(&self) -> impl Iterator<Item = (&Resource, &Arc<Overrides>)> {
        self.configs.iter()
    }

    /// The settings of all resources of a kind, in the order of their names.
    pub fn configs_of(&self, kind: ResourceKind) -> impl Iterator<Item = (&Resource, &Arc<Overrides>)> {
        let from = Resource { kind, name: "".into() };
        self.configs.range(from..).take_while(move |(resource, _)| resource.kind == kind)
    }

    /// The finalized level of each feature.
    pub fn features(&self) -> impl Iterator<Item = (&str, i16)> {
        self.features.iter().map(|(name, level)| (name.as_str(), *level))
    }

    /// The finalized level of a feature. One that is not finalized is off.
    #[must_use]
    pub fn feature_level(&self, name: &str) -> i16 {
        self.features.get(name).copied().unwrap_or(0)
    }

    /// Whether no node can run release 0.2.0 any more. Until then, nodes write only its formats, and keep those of its
    /// defaults that they have to agree on.
    #[must_use]
    pub fn has_level_17(&self) -> bool {
        self.feature_level(OTTLA_VERSION) >= LEVEL_17
    }

    /// The dead-letter topic of `source`, if it exists. A user's topic that only has its name is none.
    #[must_use]
    pub fn dead_letter_topic(&self, source: &str) -> Option<&Arc<Topic>> {
        let name = dead_letters::topic_of(source);
        let is_enabled = self.overrides(ResourceKind::Topic, &name)?.get(DEAD_LETTERS_ENABLE_KEY)? == "true";
        self.topic(&name).filter(|_| is_enabled)
    }

    /// The minimum ISR of topics for which no setting has one.
    #[must_use]
    pub fn default_min_isr(&self) -> MinIsr {
        if self.has_level_17() { MinIsr::Automatic } else { MinIsr::Fixed(1) }
    }

    /// The settings of a topic as `broker` with these fixed settings sees them.
    #[must_use]
    pub fn topic_config(&self, name: &str, broker: BrokerId, fixed: &Overrides) -> TopicConfig {
        let none = Overrides::new();
        let own = self.overrides(ResourceKind::Topic, name).map_or(&none, |set| set);
        let mut config = self.with_layers(broker, fixed, |layers| TopicConfig {
            min_isr: layers.min_isr(own).unwrap_or_else(|| self.default_min_isr()),
            ..TopicConfig::resolve(layers, own)
        });
        if config.durability == Durability::Replicated && !sets_durability(own) {
            config.durability = self.default_durability(broker, fixed);
        }
        config
    }

    /// Calls `use_layers` with the settings that apply to `broker`.
    pub fn with_layers<T>(
        &self,
        broker: BrokerId,
        fixed: &Overrides,
        use_layers: impl FnOnce(&Layers<'_>) -> T,
    ) -> T {
        let none = Overrides::new();
        let of = |name: &str| self.overrides(ResourceKind::Broker, name);
        let name = alloc::format!("{broker}");
        let layers = Layers {
            broker: of(&name).map_or(&none, |set| set),
            cluster: of("").map_or(&none, |set| set),
            fixed,
        };
        use_layers(&layers)
    }

    /// Applies one record and notes what it changed. A record about something that does not exist changes nothing: it
    /// was decided before a later record removed that.
    pub fn replay(&mut self, record: &Record, delta: &mut Delta) {
        match record {
            &Record::Topic { ref name, id, factor_source, restored_from } => {
                let name = name.clone();
                let known = self.topic(&name).filter(|topic| topic.id == id);
                let partitions = known.map(|topic| topic.partitions.clone()).unwrap_or_default();
                self.replay_topic(Topic { name, id, factor_source, restored_from, partitions }, delta);
            }
            Record::Partition { topic, index, state } => self.replay_partition(*topic, *index, state, delta),
            Record::RemoveTopic { id } => self.replay_remove_topic(*id, delta),
            Record::Config { resource, key, value } => {
                self.replay_config(resource, key, value.as_ref(), delta)
            }
            Record::FeatureLevel { name, level: 0 } => {
                self.features.remove_mut(name);
            }
            Record::FeatureLevel { name, level } => {
                self.features.insert_mut(name.clone(), *level);
            }
            Record::ProducerIds { next, .. } => self.next_producer_id = *next,
            Record::RegisterBroker(registration) => {
                self.brokers.insert_mut(registration.id, Arc::new(registration.clone()));
                delta.brokers.push(registration.id);
            }
            Record::ScramUser { user, mechanism, credential, link } => {
                self.scram_users.replay((user, *mechanism), credential.as_ref(), link.as_ref());
            }
            Record::Quota { entity, key, limit } => self.quotas.replay(entity, *key, *limit),
            Record::DelegationToken(token) => self.delegation_tokens.insert(token.clone()),
            Record::RemoveDelegationToken { id } => self.delegation_tokens.remove(id),
            Record::BrokerFence { id, epoch, fenced } => self.replay_fence(*id, *epoch, *fenced, delta),
            Record::Acl { id, acl } => self.acls.insert(*id, acl.clone()),
            Record::RemoveAcl { id } => self.acls.remove(*id),
            Record::Tier(record) => delta.tiers.extend(self.tiers.replay(record)),
            // These are handled by the reader of the log.
            Record::Begin | Record::End | Record::Abort => {}
            Record::UnregisterBroker { id, epoch } => {
                if self.brokers.get(id).is_some_and(|broker| broker.epoch == *epoch) {
                    self.brokers.remove_mut(id);
                    delta.brokers.push(*id);
                }
            }
        }
    }

    fn replay_topic(&mut self, topic: Topic, delta: &mut Delta) {
        delta.note_topic(topic.id);
        self.names.insert_mut(topic.id, topic.name.clone());
        self.topics.insert_mut(topic.name.clone(), Arc::new(topic));
    }

    fn replay_partition(
        &mut self,
        id: TopicId,
        index: PartitionIndex,
        state: &PartitionState,
        delta: &mut Delta,
    ) {
        let Some(topic) = self.names.get(&id).and_then(|name| self.topics.get_mut(name)) else { return };
        let partitions = &mut Arc::make_mut(topic).partitions;
        match usize::try_from(index.0) {
            Ok(at) if at < partitions.len() => partitions[at] = Arc::new(state.clone()),
            Ok(at) if at == partitions.len() => partitions.push(Arc::new(state.clone())),
            // Partitions are written in the order of their numbers, so a gap cannot come from our own log.
            Ok(_) | Err(_) => return,
        }
        delta.note_topic(id);
    }

    fn replay_remove_topic(&mut self, id: TopicId, delta: &mut Delta) {
        let Some(name) = self.names.get(&id).cloned() else { return };
        delta.deleted.extend(self.topic(&name).map(|topic| self.as_deleted(topic.clone())));
        self.names.remove_mut(&id);
        self.topics.remove_mut(&name);
        self.configs.remove_mut(&Resource { kind: ResourceKind::Topic, name: name.clone() });
        delta.topics.retain(|topic| *topic != id);
        delta.removed.push((id, name));
    }

    fn as_deleted(&self, topic: Arc<Topic>) -> DeletedTopic {
        let configs = self.overrides(ResourceKind::Topic, &topic.name).cloned().unwrap_or_default();
        DeletedTopic { topic, configs }
    }

    fn replay_config(&mut self, resource: &Resource, key: &str, value: Option<&String>, delta: &mut Delta) {
        if resource.kind == ResourceKind::Role {
            self.acls.set_role(&resource.name, key, value.is_some());
        }
        let mut set = self.configs.get(resource).map(|set| (**set).clone()).unwrap_or_default();
        match value {
            Some(value) => set.insert(key.into(), value.clone()),
            None => set.remove(key),
        };
        if set.is_empty() {
            self.configs.remove_mut(resource);
        } else {
            self.configs.insert_mut(resource.clone(), Arc::new(set));
        }
        if !delta.configs.contains(resource) {
            delta.configs.push(resource.clone());
        }
    }

    fn replay_fence(&mut self, id: BrokerId, epoch: i64, fenced: bool, delta: &mut Delta) {
        let Some(broker) = self.brokers.get(&id).filter(|broker| broker.epoch == epoch) else { return };
        let changed = Registration { fenced, ..(**broker).clone() };
        self.brokers.insert_mut(id, Arc::new(changed));
        delta.brokers.push(id);
    }

    /// The differences between this image and a later one, for a node that skipped the entries in between.
    #[must_use]
    pub fn difference(&self, later: &Self) -> Delta {
        let mut delta = Delta::default();
        for topic in self.topics() {
            if later.topic_by_id(topic.id).is_none() {
                delta.removed.push((topic.id, topic.name.clone()));
                let mut last = Topic::clone(topic);
                for state in last.partitions.iter_mut().map(Arc::make_mut) {
                    (state.isr, state.elr) = (Vec::new(), Vec::new());
                }
                delta.deleted.push(self.as_deleted(Arc::new(last)));
            }
        }
        let is_new = |topic: &&Arc<Topic>| {
            !self.topic_by_id(topic.id).is_some_and(|old| Arc::ptr_eq(old, topic) || old == *topic)
        };
        delta.topics.extend(later.topics().filter(is_new).map(|topic| topic.id));
        let differs =
            |(resource, set): &(&Resource, &Arc<Overrides>)| self.configs.get(*resource) != Some(*set);
        delta.configs.extend(later.configs().filter(differs).map(|(resource, _)| resource.clone()));
        let is_gone = |resource: &&Resource| later.configs.get(*resource).is_none();
        delta.configs.extend(self.configs.keys().filter(is_gone).cloned());
        let differs = |broker: &&Arc<Registration>| self.broker(broker.id) != Some(*broker);
        delta.brokers.extend(later.brokers().filter(differs).map(|broker| broker.id));
        let is_gone = |broker: &&Arc<Registration>| later.broker(broker.id).is_none();
        delta.brokers.extend(self.brokers().filter(is_gone).map(|broker| broker.id));
        delta.tiers.extend(self.tiers.iter().chain(later.tiers.iter()).map(|tier| (tier.topic, None)));
        delta
    }
}

impl Delta {
    /// Adds what changed after that.
    pub fn extend(&mut self, later: Self) {
        let is_gone = |id: &TopicId| later.removed.iter().any(|(removed, _)| removed == id);
        self.topics.retain(|id| !is_gone(id));
        self.topics.extend(later.topics);
        self.removed.extend(later.removed);
        self.deleted.extend(later.deleted);
        self.configs.extend(later.configs);
        self.brokers.extend(later.brokers);
        self.tiers.extend(later.tiers);
    }

    fn note_topic(&mut self, id: TopicId) {
        // A topic's partitions follow each other in the log: looking at the last is enough.
        if self.topics.last() != Some(&id) {
            self.topics.push(id);
        }
    }

    /// True when nothing changed.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.topics.is_empty()
            && self.removed.is_empty()
            && self.configs.is_empty()
            && self.brokers.is_empty()
            && self.tiers.is_empty()
    }
}
