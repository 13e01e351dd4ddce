//! The static settings that a broker registers with, so that the controller decides with the values that brokers use.

use super::layers::{Described, Layers, Overrides, Source};
use super::{BALANCER_KEY, CORDON_KEY, DURABILITY_KEY, Durability};
use crate::partition::MinIsr;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use bytes::Bytes;
use wire::{Reader, Writer};

/// Not a setting: its presence says that all client listeners of the broker authenticate.
const AUTHENTICATES_KEY: &str = "ottla.clients.authenticated";
const FLUSH_KEY: &str = "log.flush.interval.messages";
const INTER_BROKER_KEY: &str = "inter.broker.listener.name";
const LOG_DIRS_KEY: &str = "log.dirs";
const MIN_ISR_KEY: &str = "min.insync.replicas";
const UNCLEAN_KEY: &str = "unclean.leader.election.enable";

const SHARE_FACTOR_KEY: &str = "share.coordinator.state.topic.replication.factor";

/// The keys that brokers register. None of them is a secret. Those of retention are only compared between brokers.
const KEYS: &[&str] = &[
    CORDON_KEY,
    "default.replication.factor",
    "delete.topic.enable",
    super::group::delivery::DEAD_LETTER_PREFIX_KEY,
    "group.consumer.max.assignment.interval.ms",
    "group.consumer.max.heartbeat.interval.ms",
    "group.consumer.max.session.timeout.ms",
    "group.consumer.min.assignment.interval.ms",
    "group.consumer.min.heartbeat.interval.ms",
    "group.consumer.min.session.timeout.ms",
    "group.share.max.assignment.interval.ms",
    "group.share.max.delivery.count.limit",
    "group.share.max.heartbeat.interval.ms",
    "group.share.max.partition.max.record.locks",
    "group.share.max.record.lock.duration.ms",
    "group.share.max.session.timeout.ms",
    "group.share.min.assignment.interval.ms",
    "group.share.min.delivery.count.limit",
    "group.share.min.heartbeat.interval.ms",
    "group.share.min.partition.max.record.locks",
    "group.share.min.record.lock.duration.ms",
    "group.share.min.session.timeout.ms",
    "group.streams.max.assignment.interval.ms",
    "group.streams.max.heartbeat.interval.ms",
    "group.streams.max.session.timeout.ms",
    "group.streams.max.standby.replicas",
    "group.streams.min.assignment.interval.ms",
    "group.streams.min.heartbeat.interval.ms",
    "group.streams.min.session.timeout.ms",
    "log.cleanup.policy",
    FLUSH_KEY,
    "log.local.retention.bytes",
    "log.local.retention.ms",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.minutes",
    "log.retention.ms",
    "log.segment.delete.delay.ms",
    MIN_ISR_KEY,
    "num.partitions",
    "offsets.topic.replication.factor",
    BALANCER_KEY,
    super::TRAFFIC_BALANCER_KEY,
    DURABILITY_KEY,
    super::REMOTE_URL_KEY,
    SHARE_FACTOR_KEY,
    "transaction.state.log.replication.factor",
    UNCLEAN_KEY,
];

/// Brokers register these too, for imports from their directories. They are not compared, because earlier releases omit them.
const IMPORT_KEYS: &[&str] = &[
    "log.cleaner.delete.retention.ms",
    "log.cleaner.max.compaction.lag.ms",
    "log.cleaner.min.compaction.lag.ms",
    "log.message.timestamp.type",
    "message.max.bytes",
];

/// The part of a broker's static settings that the controller decides with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegisteredSettings(Arc<Overrides>);

impl RegisteredSettings {
    /// Selects them from the settings of a node's file, environment and command line.
    #[must_use]
    pub fn of(fixed: &Overrides) -> Self {
        let set = KEYS
            .iter()
            .chain(IMPORT_KEYS)
            .filter_map(|key| Some((key.to_string(), fixed.get(*key)?.clone())));
        let dirs = super::data_dirs(fixed);
        let dirs = (dirs.len() > 1).then(|| (LOG_DIRS_KEY.into(), dirs.join(",")));
        Self(Arc::new(set.chain(dirs).collect()))
    }

    /// The value of `log.dirs` if the broker has several, and otherwise nothing.
    pub(crate) fn several_log_dirs(&self) -> &str {
        self.0.get(LOG_DIRS_KEY).map_or("", String::as_str)
    }

    /// Adds the listener over which the broker replicates.
    #[must_use]
    pub fn with_replication_listener(mut self, name: Option<&str>) -> Self {
        Arc::make_mut(&mut self.0).extend(name.map(|name| (INTER_BROKER_KEY.into(), name.into())));
        self
    }

    /// Adds whether all client listeners of the broker authenticate.
    #[must_use]
    pub fn with_authenticated_clients(mut self, is_so: bool) -> Self {
        Arc::make_mut(&mut self.0).extend(is_so.then(|| (AUTHENTICATES_KEY.into(), "true".into())));
        self
    }

    /// True if all client listeners of the broker authenticate.
    #[must_use]
    pub fn authenticates_clients(&self) -> bool {
        self.0.contains_key(AUTHENTICATES_KEY)
    }

    /// The listener over which the broker replicates, if its settings name one.
    #[must_use]
    pub fn replication_listener(&self) -> Option<&str> {
        self.0.get(INTER_BROKER_KEY).map(String::as_str)
    }

    /// What is assumed if a stored registration has no settings: the broker has the settings of the controller, but it may acknowledge
    /// without a flush, and it allows no unclean election.
    pub(crate) fn assumed(controller: &Overrides) -> Self {
        let mut assumed = Self::of(controller);
        let set = Arc::make_mut(&mut assumed.0);
        set.insert(FLUSH_KEY.into(), i64::MAX.to_string());
        set.remove(UNCLEAN_KEY);
        set.remove(LOG_DIRS_KEY);
        assumed
    }

    /// The settings by key.
    #[must_use]
    pub fn by_key(&self) -> &Overrides {
        &self.0
    }

    /// The field `Settings` of a registration.
    #[must_use]
    pub fn encode(&self) -> Option<Bytes> {
        let mut writer = Writer::with_capacity(64);
        writer.array(true, &Vec::from_iter(self.0.iter()), |writer, (key, value)| {
            writer.string(true, &key.as_str().into());
            writer.string(true, &value.as_str().into());
        });
        writer.finish().ok().map(|encoded| encoded.bytes)
    }

    /// The reverse of [`Self::encode`].
    #[must_use]
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let count = reader.uvarint().ok()?.checked_sub(1)?;
        let mut text = || reader.string(true).ok().map(|text| String::from(text.as_str()));
        let set: Option<Overrides> = (0..count).map(|_| Some((text()?, text()?))).collect();
        Some(Self(Arc::new(set?)))
    }
}

/// The values that the controller decides with. `topic` has the overrides of a topic.
impl<'a> Layers<'a> {
    pub(crate) fn durability(&self, topic: &'a Overrides) -> Durability {
        // Kafka's key counts records between flushes. Anything short of its maximum asks for a flush, and we
        // flush before every acknowledgement.
        match self.topic_value(topic, "flush.messages").0.and_then(|value| value.parse().ok()) {
            Some(i64::MAX) => Durability::Replicated,
            Some(_) | None => Durability::Flushed,
        }
    }

    /// `min.insync.replicas`, if the topic or the broker sets it.
    pub(crate) fn min_isr(&self, topic: &'a Overrides) -> Option<MinIsr> {
        let (value, source) = self.topic_value(topic, MIN_ISR_KEY);
        value.filter(|_| source != Source::Default)?.parse().ok().map(MinIsr::Fixed)
    }

    /// Whether a setting applies to the minimum ISR of the topic of transactions or of share groups.
    #[must_use]
    pub fn sets_min_isr_of(&self, internal_topic: &str) -> bool {
        let key = match internal_topic {
            crate::TRANSACTIONS_TOPIC => "transaction.state.log.min.isr",
            _ => "share.coordinator.state.topic.min.isr",
        };
        self.set_value(key).or_else(|| self.set_value(MIN_ISR_KEY)).is_some()
    }

    pub(crate) fn allows_unclean_election(&self, topic: &'a Overrides) -> bool {
        self.topic_value(topic, UNCLEAN_KEY).0.is_some_and(|value| value == "true")
    }

    pub(crate) fn allows_topic_deletion(&self) -> bool {
        self.set_value("delete.topic.enable").is_none_or(|(value, _)| value == "true")
    }

    /// `num.partitions`, if it is set.
    #[must_use]
    pub fn explicit_partitions(&self) -> Option<i32> {
        self.set_value("num.partitions")?.0.parse().ok()
    }

    /// The replication factor for a topic that is created without one, if it is set.
    pub(crate) fn explicit_factor(&self, topic: &str) -> Option<i16> {
        let key = match topic {
            crate::TRANSACTIONS_TOPIC => "transaction.state.log.replication.factor",
            crate::SHARE_STATE_TOPIC if self.set_value(SHARE_FACTOR_KEY).is_some() => SHARE_FACTOR_KEY,
            _ if topic == crate::SCHEMAS_TOPIC || crate::is_internal(topic) => {
                "offsets.topic.replication.factor"
            }
            _ => "default.replication.factor",
        };
        self.set_value(key)?.0.parse().ok()
    }

    /// The registered keys in which two brokers differ, with both values.
    pub(crate) fn differences(&self, other: &Layers<'_>) -> Vec<(&'static str, String, String)> {
        let value =
            |layers: &Layers<'_>, key| layers.broker_value(key).0.unwrap_or("unset".into()).into_owned();
        let durability = |layers: &Layers<'_>| match layers.durability(&Overrides::new()) {
            Durability::Flushed => String::from("flushed"),
            Durability::Replicated => String::from("replicated"),
        };
        let keys = KEYS.iter().copied().filter(|key| ![CORDON_KEY, FLUSH_KEY, DURABILITY_KEY].contains(key));
        let all = keys.map(|key| (key, value(self, key), value(other, key)));
        let all = all.chain([(DURABILITY_KEY, durability(self), durability(other))]);
        all.filter(|(_, own, other)| own != other).collect()
    }
}

impl Described {
    /// Shows `default` as the default of `min.insync.replicas`, which depends on the topic's replicas.
    #[must_use]
    pub fn with_default_min_isr(mut self, default: usize) -> Self {
        if self.key.name == MIN_ISR_KEY && self.source == Source::Default {
            self.value = Some(default.to_string());
            self.synonyms.iter_mut().for_each(|synonym| synonym.value.clone_from(&self.value));
        }
        self
    }
}

/// True if a change of this key can change which replicas may lead.
pub(crate) fn affects_elections(key: &str) -> bool {
    key == MIN_ISR_KEY || key == UNCLEAN_KEY
}

/// True if the controller's own settings forbid unclean elections explicitly, and the topic does not override them.
pub(crate) fn is_unclean_election_vetoed(controller: &Layers<'_>, topic: &Overrides) -> bool {
    controller.fixed.contains_key(UNCLEAN_KEY) && !controller.allows_unclean_election(topic)
}

/// True if the overrides of a topic choose its durability.
pub(crate) fn sets_durability(topic: &Overrides) -> bool {
    topic.contains_key("flush.messages")
}
