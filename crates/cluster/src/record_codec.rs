//! Records as bytes: Kafka's own metadata records, several to a log entry.
//!
//! An entry is a count and, per record, a length and the framed record. A record of a type that this program
//! does not know, or does not act on, stops the reader: a node that cannot apply committed metadata must not
//! go on (rule E1).

use crate::FactorSource;
use crate::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::config::{RegisteredSettings, ResourceKind};
use crate::delegation::DelegationToken;
use crate::partition::{PartitionState, Preference};
use crate::quota::{QuotaEntity, QuotaKey, QuotaLimit};
use crate::record::{Endpoint, Record, Registration, Resource};
use crate::tier::{Field as _, TierRecord};
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use auth::sasl::scram::{Credential, ScramMechanism};
use base::{BrokerId, LeaderEpoch, PartitionIndex, ProducerId, Timestamp, TopicId};
use bytes::Bytes;
use core::fmt;
use wire::stored::MetadataRecord;
use wire::stored::metadata::{
    AbortTransactionRecord, AccessControlEntryRecord, BeginTransactionRecord, BrokerEndpoint,
    ClientQuotaRecord, ConfigRecord, DelegationTokenRecord, EndTransactionRecord, EntityData,
    FeatureLevelRecord, FenceBrokerRecord, NoOpRecord, PartitionRecord, ProducerIdsRecord,
    RegisterBrokerRecord, RemoveAccessControlEntryRecord, RemoveDelegationTokenRecord, RemoveTopicRecord,
    RemoveUserScramCredentialRecord, TopicRecord, UnfenceBrokerRecord, UnregisterBrokerRecord,
    UserScramCredentialRecord,
};
use wire::{DecodeError, EncodeError, Reader, Writer};

/// Why an entry of the metadata log cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordError {
    /// The bytes are not records.
    Garbled(DecodeError),
    /// A record that this program does not act on.
    Unsupported(&'static str),
    /// A record whose values contradict its type.
    Invalid(&'static str),
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Garbled(error) => write!(f, "the metadata cannot be read: {error}"),
            Self::Unsupported(what) => write!(
                f,
                "the cluster's metadata has a record that this version of Ottla does not know ({what}): start this node with the \
                 version of the other nodes"
            ),
            Self::Invalid(what) => write!(f, "the metadata is damaged: {what}"),
        }
    }
}

impl From<DecodeError> for RecordError {
    fn from(error: DecodeError) -> Self {
        Self::Garbled(error)
    }
}

/// The records of one decision as one log entry.
///
/// # Errors
/// When a value is too long for the log's format.
pub fn encode_entry(records: &[Record]) -> Result<Bytes, EncodeError> {
    let mut w = Writer::with_capacity(64 * records.len());
    w.uvarint(u32::try_from(records.len()).unwrap_or(u32::MAX));
    for record in records {
        w.bytes(true, &to_wire(record).to_bytes(i16::MAX)?);
    }
    Ok(w.finish()?.bytes)
}

/// The records of a log entry.
///
/// # Errors
/// When the entry cannot be applied here.
pub fn decode_entry(entry: Bytes) -> Result<Vec<Record>, RecordError> {
    let mut r = Reader::new(entry);
    let count = r.uvarint()?;
    let mut records = Vec::new();
    for _ in 0..count {
        records.push(from_wire(MetadataRecord::from_bytes(r.bytes(true)?)?)?);
    }
    r.finish()?;
    Ok(records)
}

fn to_wire(record: &Record) -> MetadataRecord {
    match record {
        Record::Topic { name, id, factor_source, restored_from } => {
            topic_to_wire((name, *id), *factor_source, *restored_from).into()
        }
        Record::Partition { topic, index, state } => partition_to_wire(*topic, *index, state).into(),
        Record::RemoveTopic { id } => RemoveTopicRecord { topic_id: id.0, ..Default::default() }.into(),
        Record::Config { resource, key, value } => ConfigRecord {
            resource_type: resource.kind as i8,
            resource_name: resource.name.as_ref().into(),
            name: key.as_str().into(),
            value: value.as_deref().map(Into::into),
            ..Default::default()
        }
        .into(),
        Record::FeatureLevel { name, level } => {
            FeatureLevelRecord { name: name.as_str().into(), feature_level: *level, ..Default::default() }
                .into()
        }
        Record::ProducerIds { broker, next } => {
            ProducerIdsRecord { broker_id: broker.0, next_producer_id: next.0, ..Default::default() }.into()
        }
        Record::RegisterBroker(registration) => registration_to_wire(registration).into(),
        Record::BrokerFence { id, epoch, fenced: true } => {
            FenceBrokerRecord { id: id.0, epoch: *epoch, ..Default::default() }.into()
        }
        Record::BrokerFence { id, epoch, fenced: false } => {
            UnfenceBrokerRecord { id: id.0, epoch: *epoch, ..Default::default() }.into()
        }
        Record::Acl { id, acl } => AccessControlEntryRecord {
            id: *id,
            resource_type: acl.resource as i8,
            resource_name: acl.name.as_ref().into(),
            pattern_type: acl.pattern as i8,
            principal: acl.principal.as_ref().into(),
            host: acl.host.as_ref().into(),
            operation: acl.operation as i8,
            permission_type: acl.permission as i8,
            ..Default::default()
        }
        .into(),
        Record::RemoveAcl { id } => RemoveAccessControlEntryRecord { id: *id, ..Default::default() }.into(),
        Record::Begin => BeginTransactionRecord::default().into(),
        Record::End => EndTransactionRecord::default().into(),
        Record::Abort => AbortTransactionRecord::default().into(),
        Record::UnregisterBroker { id, epoch } => {
            UnregisterBrokerRecord { broker_id: id.0, broker_epoch: *epoch, ..Default::default() }.into()
        }
        Record::ScramUser { user, mechanism, credential, link } => {
            scram_to_wire((user, *mechanism), credential.as_deref(), link.as_deref())
        }
        Record::Quota { entity, key, limit } => ClientQuotaRecord {
            entity: entity.parts().map(entity_part_to_wire).collect(),
            key: key.name().into(),
            value: limit.map_or(0.0, QuotaLimit::get),
            remove: limit.is_none(),
            ..Default::default()
        }
        .into(),
        Record::DelegationToken(token) => token_to_wire(token).into(),
        Record::Tier(record) => tier_to_wire(record).into(),
        Record::RemoveDelegationToken { id } => {
            RemoveDelegationTokenRecord { token_id: id.as_ref().into(), ..Default::default() }.into()
        }
    }
}

fn topic_to_wire(
    (name, id): (&str, TopicId),
    factor_source: FactorSource,
    restored_from: Option<TopicId>,
) -> TopicRecord {
    TopicRecord {
        name: name.into(),
        topic_id: id.0,
        implicit_factor: factor_source.is_implicit(),
        has_default_of_three: factor_source == FactorSource::Default,
        restored_from: restored_from.map_or(base::Uuid::ZERO, |deleted| deleted.0),
        ..Default::default()
    }
}

fn tier_to_wire(record: &TierRecord) -> NoOpRecord {
    NoOpRecord { tier: Some(record.encoded()), ..Default::default() }
}

fn tier_from_wire(carrier: NoOpRecord) -> Result<Record, RecordError> {
    carrier.tier.and_then(TierRecord::decoded).map(Record::Tier).ok_or(RecordError::Unsupported("NoOpRecord"))
}

fn token_to_wire(token: &DelegationToken) -> DelegationTokenRecord {
    DelegationTokenRecord {
        owner: token.owner.as_ref().into(),
        requester: token.requester.as_ref().into(),
        renewers: token.renewers.iter().map(|renewer| renewer.as_ref().into()).collect(),
        issue_timestamp: token.issued.0,
        max_timestamp: token.renewable_until.0,
        expiration_timestamp: token.expires.0,
        token_id: token.id.as_ref().into(),
        ..Default::default()
    }
}

fn scram_to_wire(
    (user, mechanism): (&str, ScramMechanism),
    credential: Option<&Credential>,
    link: Option<&str>,
) -> MetadataRecord {
    let (name, mechanism) = (user.into(), mechanism as i8);
    match credential {
        Some(credential) => UserScramCredentialRecord {
            name,
            mechanism,
            salt: credential.salt.clone().into(),
            stored_key: credential.stored_key.expose().to_vec().into(),
            server_key: credential.server_key.expose().to_vec().into(),
            iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
            mirror_link: link.map(Into::into),
            ..Default::default()
        }
        .into(),
        None => RemoveUserScramCredentialRecord { name, mechanism, ..Default::default() }.into(),
    }
}

fn entity_part_to_wire((kind, name): (&str, Option<&str>)) -> EntityData {
    EntityData { entity_type: kind.into(), entity_name: name.map(Into::into), ..Default::default() }
}

fn partition_to_wire(topic: TopicId, index: PartitionIndex, state: &PartitionState) -> PartitionRecord {
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect();
    PartitionRecord {
        preference: state.preference as i8,
        unclean_epoch: state.unclean_epoch.0.max(0),
        partition_id: index.0,
        topic_id: topic.0,
        replicas: ids(&state.replicas),
        adding_replicas: ids(&state.adding),
        removing_replicas: ids(&state.removing),
        isr: ids(&state.isr),
        leader: state.leader.map_or(-1, |id| id.0),
        successor: state.successor.map_or(-1, |id| id.0),
        leader_epoch: state.leader_epoch.0,
        partition_epoch: state.partition_epoch,
        eligible_leader_replicas: (!state.elr.is_empty()).then(|| ids(&state.elr)),
        ..Default::default()
    }
}

fn registration_to_wire(registration: &Registration) -> RegisterBrokerRecord {
    let endpoint = |endpoint: &Endpoint| BrokerEndpoint {
        name: endpoint.listener.as_str().into(),
        host: endpoint.host.as_str().into(),
        port: endpoint.port,
        ..Default::default()
    };
    RegisterBrokerRecord {
        broker_id: registration.id.0,
        incarnation_id: registration.incarnation,
        broker_epoch: registration.epoch,
        end_points: registration.endpoints.iter().map(endpoint).collect(),
        rack: registration.rack.as_deref().map(Into::into),
        fenced: registration.fenced,
        log_dirs: registration.directories.clone(),
        peer_listener: registration.peer_listener.as_str().into(),
        settings: registration.settings.as_ref().and_then(RegisteredSettings::encode),
        ..Default::default()
    }
}

fn from_wire(record: MetadataRecord) -> Result<Record, RecordError> {
    Ok(match record {
        MetadataRecord::Topic(r) => Record::Topic {
            name: r.name.as_str().into(),
            id: TopicId(r.topic_id),
            factor_source: match (r.implicit_factor, r.has_default_of_three) {
                (false, _) => FactorSource::Explicit,
                (true, true) => FactorSource::Default,
                (true, false) => FactorSource::FormerDefault,
            },
            restored_from: (!r.restored_from.is_zero()).then_some(TopicId(r.restored_from)),
        },
        MetadataRecord::Partition(r) => partition_from_wire(r)?,
        MetadataRecord::RemoveTopic(r) => Record::RemoveTopic { id: TopicId(r.topic_id) },
        MetadataRecord::Config(r) => config_from_wire(&r)?,
        MetadataRecord::FeatureLevel(r) => {
            Record::FeatureLevel { name: r.name.to_string(), level: r.feature_level }
        }
        MetadataRecord::ProducerIds(r) => {
            Record::ProducerIds { broker: BrokerId(r.broker_id), next: ProducerId(r.next_producer_id) }
        }
        MetadataRecord::RegisterBroker(r) => Record::RegisterBroker(registration_from_wire(r)),
        MetadataRecord::FenceBroker(r) => {
            Record::BrokerFence { id: BrokerId(r.id), epoch: r.epoch, fenced: true }
        }
        MetadataRecord::UnfenceBroker(r) => {
            Record::BrokerFence { id: BrokerId(r.id), epoch: r.epoch, fenced: false }
        }
        MetadataRecord::UnregisterBroker(r) => {
            Record::UnregisterBroker { id: BrokerId(r.broker_id), epoch: r.broker_epoch }
        }
        MetadataRecord::UserScramCredential(r) => scram_user_from_wire(&r)?,
        MetadataRecord::RemoveUserScramCredential(r) => Record::ScramUser {
            user: r.name.as_str().into(),
            mechanism: scram_mechanism(r.mechanism)?,
            credential: None,
            link: None,
        },
        MetadataRecord::ClientQuota(r) => quota_from_wire(&r)?,
        MetadataRecord::DelegationToken(r) => Record::DelegationToken(Arc::new(token_from_wire(&r))),
        MetadataRecord::RemoveDelegationToken(r) => {
            Record::RemoveDelegationToken { id: r.token_id.as_str().into() }
        }
        MetadataRecord::AccessControlEntry(r) => Record::Acl { id: r.id, acl: Arc::new(acl_from_wire(&r)?) },
        MetadataRecord::RemoveAccessControlEntry(r) => Record::RemoveAcl { id: r.id },
        MetadataRecord::BeginTransaction(_) => Record::Begin,
        MetadataRecord::EndTransaction(_) => Record::End,
        MetadataRecord::AbortTransaction(_) => Record::Abort,
        MetadataRecord::NoOp(r) => tier_from_wire(r)?,
        MetadataRecord::PartitionChange(_)
        | MetadataRecord::BrokerRegistrationChange(_)
        | MetadataRecord::RegisterController(_)
        | MetadataRecord::ClearElr(_) => return Err(RecordError::Unsupported(record.name())),
    })
}

fn partition_from_wire(r: PartitionRecord) -> Result<Record, RecordError> {
    let ids = |ids: Vec<i32>| -> Vec<BrokerId> { ids.into_iter().map(BrokerId).collect() };
    if r.replicas.is_empty() || r.partition_id < 0 {
        return Err(RecordError::Invalid("a partition without number or replicas"));
    }
    let is_stored = |it: &Preference| r.preference == *it as i8;
    let state = PartitionState {
        unclean_epoch: LeaderEpoch(r.unclean_epoch),
        preference: [Preference::Manual, Preference::Traffic].into_iter().find(is_stored).unwrap_or_default(),
        replicas: ids(r.replicas),
        adding: ids(r.adding_replicas),
        removing: ids(r.removing_replicas),
        isr: ids(r.isr),
        elr: ids(r.eligible_leader_replicas.unwrap_or_default()),
        leader: Some(BrokerId(r.leader)).filter(|id| id.0 >= 0),
        successor: Some(BrokerId(r.successor)).filter(|id| id.0 >= 0),
        leader_epoch: LeaderEpoch(r.leader_epoch),
        partition_epoch: r.partition_epoch,
    };
    Ok(Record::Partition { topic: TopicId(r.topic_id), index: PartitionIndex(r.partition_id), state })
}

fn config_from_wire(r: &ConfigRecord) -> Result<Record, RecordError> {
    let kind = ResourceKind::from_wire(r.resource_type)
        .ok_or(RecordError::Unsupported("ConfigRecord of a new kind"))?;
    Ok(Record::Config {
        resource: Resource { kind, name: r.resource_name.as_str().into() },
        key: r.name.to_string(),
        value: r.value.as_ref().map(ToString::to_string),
    })
}

fn scram_user_from_wire(r: &UserScramCredentialRecord) -> Result<Record, RecordError> {
    let iterations = u32::try_from(r.iterations);
    let credential = Credential {
        salt: r.salt.to_vec(),
        stored_key: r.stored_key[..].into(),
        server_key: r.server_key[..].into(),
        iterations: iterations.map_err(|_| RecordError::Invalid("a negative number of SCRAM iterations"))?,
    };
    Ok(Record::ScramUser {
        user: r.name.as_str().into(),
        mechanism: scram_mechanism(r.mechanism)?,
        credential: Some(Arc::new(credential)),
        link: r.mirror_link.as_deref().map(Into::into),
    })
}

fn scram_mechanism(number: i8) -> Result<ScramMechanism, RecordError> {
    ScramMechanism::from_wire(number).ok_or(RecordError::Invalid("an unknown SCRAM mechanism"))
}

fn quota_from_wire(r: &ClientQuotaRecord) -> Result<Record, RecordError> {
    let parts = r.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
    let entity = QuotaEntity::of(parts).map_err(|_| RecordError::Invalid("a quota of an unknown entity"))?;
    let key = QuotaKey::of(&r.key).ok_or(RecordError::Invalid("a quota with an unknown key"))?;
    let limit = if r.remove {
        None
    } else {
        Some(QuotaLimit::new(r.value).ok_or(RecordError::Invalid("a quota of zero"))?)
    };
    Ok(Record::Quota { entity, key, limit })
}

fn token_from_wire(r: &DelegationTokenRecord) -> DelegationToken {
    DelegationToken {
        id: r.token_id.as_str().into(),
        owner: r.owner.as_str().into(),
        requester: r.requester.as_str().into(),
        renewers: r.renewers.iter().map(|renewer| renewer.as_str().into()).collect(),
        issued: Timestamp(r.issue_timestamp),
        renewable_until: Timestamp(r.max_timestamp),
        expires: Timestamp(r.expiration_timestamp),
    }
}

fn acl_from_wire(r: &AccessControlEntryRecord) -> Result<Acl, RecordError> {
    let unknown = RecordError::Invalid("a rule of access control with an unknown number");
    let known = || {
        Some(Acl {
            resource: ResourceType::from_wire(r.resource_type)?,
            name: r.resource_name.as_str().into(),
            pattern: PatternType::from_wire(r.pattern_type)?,
            principal: r.principal.as_str().into(),
            host: r.host.as_str().into(),
            operation: Operation::from_wire(r.operation)?,
            permission: Permission::from_wire(r.permission_type)?,
        })
    };
    known().ok_or(unknown)
}

fn registration_from_wire(r: RegisterBrokerRecord) -> Registration {
    let endpoint =
        |e: BrokerEndpoint| Endpoint { listener: e.name.to_string(), host: e.host.to_string(), port: e.port };
    Registration {
        id: BrokerId(r.broker_id),
        incarnation: r.incarnation_id,
        epoch: r.broker_epoch,
        endpoints: r.end_points.into_iter().map(endpoint).collect(),
        peer_listener: r.peer_listener.to_string(),
        rack: r.rack.as_ref().map(ToString::to_string),
        directories: r.log_dirs,
        settings: r.settings.clone().and_then(RegisteredSettings::decode),
        fenced: r.fenced,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Uuid;

    fn token() -> DelegationToken {
        DelegationToken {
            id: "t1".into(),
            owner: "User:alice".into(),
            requester: "User:bob".into(),
            renewers: alloc::vec!["User:carol".into()],
            issued: Timestamp(1),
            renewable_until: Timestamp(3),
            expires: Timestamp(2),
        }
    }

    /// A user that a link has copied, or one that is removed.
    fn scram_user(link: Option<&str>) -> Record {
        let mechanism = ScramMechanism::Sha256;
        let credential = || Arc::new(Credential::of_salted(mechanism, b"salted", b"salt", 4_096));
        let credential = link.map(|_| credential());
        Record::ScramUser { user: "alice".into(), mechanism, credential, link: link.map(Into::into) }
    }

    fn one_of_each() -> Vec<Record> {
        let id = TopicId(Uuid([7; 16]));
        let resource = Resource { kind: ResourceKind::Topic, name: "t".into() };
        let registration = Registration {
            settings: Some(RegisteredSettings::of(&[("num.partitions".into(), "3".into())].into())),
            id: BrokerId(0),
            incarnation: Uuid([1; 16]),
            epoch: 3,
            endpoints: alloc::vec![Endpoint { listener: "PLAINTEXT".into(), host: "h".into(), port: 9092 }],
            peer_listener: "PLAINTEXT".into(),
            rack: Some("r1".into()),
            directories: alloc::vec![Uuid([2; 16])],
            fenced: true,
        };
        let state = PartitionState {
            adding: alloc::vec![BrokerId(2)],
            preference: Preference::Traffic,
            unclean_epoch: LeaderEpoch(7),
            ..PartitionState::new(alloc::vec![BrokerId(0), BrokerId(2)])
        };
        let acl = Acl {
            resource: ResourceType::Topic,
            name: "t".into(),
            pattern: PatternType::Prefixed,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        alloc::vec![
            Record::Topic {
                name: "t".into(),
                id,
                factor_source: FactorSource::Default,
                restored_from: Some(TopicId(Uuid([8; 16])))
            },
            Record::Partition { topic: id, index: PartitionIndex(0), state },
            Record::Config {
                resource: resource.clone(),
                key: "retention.ms".into(),
                value: Some("1".into())
            },
            Record::Config { resource, key: "retention.ms".into(), value: None },
            Record::FeatureLevel { name: "metadata.version".into(), level: 33 },
            Record::ProducerIds { broker: BrokerId(0), next: ProducerId(1000) },
            Record::RegisterBroker(registration),
            Record::BrokerFence { id: BrokerId(0), epoch: 3, fenced: false },
            Record::BrokerFence { id: BrokerId(0), epoch: 3, fenced: true },
            Record::UnregisterBroker { id: BrokerId(0), epoch: 3 },
            Record::RemoveTopic { id },
            scram_user(Some("east")),
            scram_user(None),
            Record::Quota {
                entity: QuotaEntity::UserAndClientId(Some("alice".into()), None),
                key: QuotaKey::RequestPercentage,
                limit: QuotaLimit::new(12.5),
            },
            Record::Quota {
                entity: QuotaEntity::Ip(Some("::1".into())),
                key: QuotaKey::ConnectionCreationRate,
                limit: None,
            },
            Record::DelegationToken(Arc::new(token())),
            Record::RemoveDelegationToken { id: "t1".into() },
            Record::Acl { id: Uuid([3; 16]), acl: Arc::new(acl) },
            Record::RemoveAcl { id: Uuid([3; 16]) },
            Record::Begin,
            Record::End,
            Record::Abort,
        ]
    }

    fn of_tiers() -> [Record; 5] {
        use crate::tier::{ManifestName, ObjectName, Phase, Tier, TierId, TierPoint, TierRecord};
        let (id, topic) = (TierId(Uuid([5; 16])), TopicId(Uuid([7; 16])));
        let manifest =
            Some(ManifestName { name: ObjectName { term: 1, sequence: 2, random: 3 }, generation: 4 });
        let point = TierPoint { manifest, is_unverified: true, ..TierPoint::at(base::EndOffset(9)) };
        let tier = Tier { id, topic, phase: Phase::Scheduled(base::Timestamp(6)), is_disabled: true };
        [
            TierRecord::Marker,
            TierRecord::Tier(tier),
            TierRecord::Point((id, PartitionIndex(1)), point),
            TierRecord::Obsolete,
            TierRecord::Remove(id),
        ]
        .map(Record::Tier)
    }

    #[test]
    fn every_record_survives_the_log() {
        let records = [&one_of_each()[..], &of_tiers()].concat();
        let entry = encode_entry(&records).unwrap();
        assert_eq!(decode_entry(entry.clone()), Ok(records));
        for end in 0..entry.len() {
            assert!(decode_entry(entry.slice(..end)).is_err(), "cut at {end}");
        }
    }
}
