//! The records of the metadata log.

use crate::acl::Acl;
use crate::config::{RegisteredSettings, ResourceKind};
use crate::delegation::DelegationToken;
use crate::partition::PartitionState;
use crate::quota::{QuotaEntity, QuotaKey, QuotaLimit};
use crate::tier::TierRecord;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::sasl::scram::{Credential, ScramMechanism};
use base::{BrokerId, PartitionIndex, ProducerId, TopicId, Uuid};

/// A config's owner: a kind and a name (empty for "all brokers").
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    /// What it is.
    pub kind: ResourceKind,
    /// Its name.
    pub name: Arc<str>,
}

/// What decides the replication factor of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FactorSource {
    /// A user has chosen the factor or the replicas.
    Explicit,
    /// `default.replication.factor`, or the key of an internal topic. The topic grows to that as brokers join.
    Default,
    /// The same for a topic from before level 17. While `default.replication.factor` is not set, its target stays 1, so that
    /// an upgrade does not triple the disk use (E23).
    FormerDefault,
}

impl FactorSource {
    /// Whether the topic was created without a replication factor.
    #[must_use]
    pub fn is_implicit(self) -> bool {
        self != Self::Explicit
    }
}

/// The address of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name.
    pub listener: String,
    /// The host for clients.
    pub host: String,
    /// The port for clients.
    pub port: u16,
}

/// A broker's registration. A later one of the same id replaces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The node's id.
    pub id: BrokerId,
    /// Chosen at every start of the process.
    pub incarnation: Uuid,
    /// The index of the entry that registered it; later requests carry it (KIP-903).
    pub epoch: i64,
    /// Where it listens.
    pub endpoints: Vec<Endpoint>,
    /// The listener by which other nodes reach it.
    pub peer_listener: String,
    /// Its rack.
    pub rack: Option<String>,
    /// The ids of its data directories.
    pub directories: Vec<Uuid>,
    /// Its settings; `None` if an earlier release registered it.
    pub settings: Option<RegisteredSettings>,
    /// A fenced broker leads nothing.
    pub fenced: bool,
}

impl Registration {
    /// Its address for clients of a listener.
    #[must_use]
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.listener == listener)
    }

    /// Its address for other nodes.
    #[must_use]
    pub fn peer_endpoint(&self) -> Option<&Endpoint> {
        self.endpoint(&self.peer_listener)
    }
}

/// A change of the metadata, in the order of the log. The records of a decision are applied together or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A topic exists. The partitions of a new one follow, and an existing one keeps its own.
    Topic {
        /// Its name.
        name: Arc<str>,
        /// Its identity.
        id: TopicId,
        /// What decides its replication factor.
        factor_source: crate::FactorSource,
        /// The deleted topic whose files it begins with.
        restored_from: Option<TopicId>,
    },
    /// A partition exists in this state.
    Partition {
        /// Its topic.
        topic: TopicId,
        /// Its number.
        index: PartitionIndex,
        /// Its replicas and leader.
        state: PartitionState,
    },
    /// A topic and all its partitions are gone for good.
    RemoveTopic {
        /// The topic.
        id: TopicId,
    },
    /// A config was set, or unset.
    Config {
        /// Its owner.
        resource: Resource,
        /// The key.
        key: String,
        /// The value; `None` unsets.
        value: Option<String>,
    },
    /// The finalized level of a feature.
    FeatureLevel {
        /// The feature.
        name: String,
        /// The level; zero removes it.
        level: i16,
    },
    /// Producer ids below this one have been handed out.
    ProducerIds {
        /// The broker that received the last block.
        broker: BrokerId,
        /// The first id not handed out.
        next: ProducerId,
    },
    /// A broker started.
    RegisterBroker(Registration),
    /// A broker is fenced or unfenced.
    BrokerFence {
        /// The broker.
        id: BrokerId,
        /// The registration that this is about.
        epoch: i64,
        /// The new state.
        fenced: bool,
    },
    /// There is a rule of access control.
    Acl {
        /// Its id.
        id: Uuid,
        /// The rule.
        acl: Arc<Acl>,
    },
    /// A rule of access control is gone.
    RemoveAcl {
        /// Its id.
        id: Uuid,
    },
    /// A decision that spans several entries begins: nothing of it counts before its end (KIP-868).
    Begin,
    /// It is complete.
    End,
    /// It will never be complete.
    Abort,
    /// A broker is no longer part of the cluster.
    UnregisterBroker {
        /// The broker.
        id: BrokerId,
        /// The registration that this is about.
        epoch: i64,
    },
    /// A user of SCRAM has another credential.
    ScramUser {
        /// The name of the user.
        user: Arc<str>,
        /// The mechanism that the credential is for.
        mechanism: ScramMechanism,
        /// The credential; `None` if the user has none any more.
        credential: Option<Arc<Credential>>,
        /// The link over which it was copied from another cluster.
        link: Option<Arc<str>>,
    },
    /// A limit for clients was set, or removed.
    Quota {
        /// The clients.
        entity: QuotaEntity,
        /// What is limited.
        key: QuotaKey,
        /// The limit; `None` removes it.
        limit: Option<QuotaLimit>,
    },
    /// There is a delegation token, or it has another expiry time.
    DelegationToken(Arc<DelegationToken>),
    /// A delegation token is gone.
    RemoveDelegationToken {
        /// Its id.
        id: Arc<str>,
    },
    /// A change of tiered storage.
    Tier(TierRecord),
}
