//! Records of consumer groups.

use super::{detached, load_value, millis};
use crate::group::classic::Protocol;
use crate::group::consumer::{
    ClassicSettings, ConsumerMember, ConsumerRecord, GroupEpoch, MemberAssignment, MemberState, PartitionMap,
    Partitions, ResolvedPattern, TargetEpoch,
};
use crate::group::ids::{
    AssignorName, Epoch, GroupId, InstanceId, Label, MemberId, ProtocolName, RackId, TopicName, TopicPattern,
};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{PartitionIndex, Span, Timestamp, TopicId};
use bytes::Bytes;
use wire::stored::group::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupCurrentMemberAssignmentKey as AssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue as AssignmentValue,
    ConsumerGroupMemberMetadataKey as MemberKey, ConsumerGroupMemberMetadataValue as MemberValue,
    ConsumerGroupMetadataKey as EpochKey, ConsumerGroupMetadataValue as EpochValue,
    ConsumerGroupPartitionMetadataKey as PartitionMetadataKey,
    ConsumerGroupRegularExpressionKey as PatternKey, ConsumerGroupRegularExpressionValue as PatternValue,
    ConsumerGroupTargetAssignmentMemberKey as TargetKey,
    ConsumerGroupTargetAssignmentMemberValue as TargetValue,
    ConsumerGroupTargetAssignmentMetadataKey as TargetEpochKey,
    ConsumerGroupTargetAssignmentMetadataValue as TargetEpochValue, CurrentPartitions, TargetPartitions,
};
use wire::stored::{key_from_bytes, key_to_bytes, versioned_to_bytes};
use wire::{DecodeError, EncodeError, Stored, Str};

/// The only version of each type.
const VERSION: i16 = 0;

pub(super) fn encode(
    group: &GroupId,
    record: &ConsumerRecord,
) -> Result<(Bytes, Option<Bytes>), EncodeError> {
    let group_id = text(group);
    Ok(match record {
        ConsumerRecord::Epoch(value) => {
            (key_to_bytes(&EpochKey { group_id })?, store(value.as_ref(), store_epoch)?)
        }
        ConsumerRecord::PartitionMetadata(value) => {
            (key_to_bytes(&PartitionMetadataKey { group_id })?, value.clone())
        }
        ConsumerRecord::Member(id, value) => (
            key_to_bytes(&MemberKey { group_id, member_id: text(id) })?,
            store(value.as_deref(), store_member)?,
        ),
        ConsumerRecord::TargetEpoch(value) => {
            (key_to_bytes(&TargetEpochKey { group_id })?, store(value.as_ref(), store_target_epoch)?)
        }
        ConsumerRecord::Target(id, value) => (
            key_to_bytes(&TargetKey { group_id, member_id: text(id) })?,
            store(value.as_deref(), store_target)?,
        ),
        ConsumerRecord::Assignment(id, value) => (
            key_to_bytes(&AssignmentKey { group_id, member_id: text(id) })?,
            store(value.as_deref(), store_assignment)?,
        ),
        ConsumerRecord::Pattern(pattern, value) => {
            let key = PatternKey { group_id, regular_expression: text(pattern) };
            (key_to_bytes(&key)?, store(value.as_deref(), store_pattern)?)
        }
    })
}

/// `None` for a record of another type.
pub(super) fn decode(
    number: i16,
    key: Bytes,
    value: Option<Bytes>,
) -> Result<Option<(GroupId, ConsumerRecord)>, DecodeError> {
    let (group, record) = match number {
        EpochKey::NUMBER => {
            let key = key_from_bytes::<EpochKey>(key)?;
            (key.group_id, ConsumerRecord::Epoch(load(value, load_epoch)?))
        }
        PartitionMetadataKey::NUMBER => {
            let key = key_from_bytes::<PartitionMetadataKey>(key)?;
            (key.group_id, ConsumerRecord::PartitionMetadata(value.as_ref().map(detached)))
        }
        MemberKey::NUMBER => {
            let key = key_from_bytes::<MemberKey>(key)?;
            let value = load(value, load_member)?.map(Arc::new);
            (key.group_id, ConsumerRecord::Member(member_id(&key.member_id), value))
        }
        TargetEpochKey::NUMBER => {
            let key = key_from_bytes::<TargetEpochKey>(key)?;
            (key.group_id, ConsumerRecord::TargetEpoch(load(value, load_target_epoch)?))
        }
        TargetKey::NUMBER => {
            let key = key_from_bytes::<TargetKey>(key)?;
            let value = load(value, load_target)?.map(Arc::new);
            (key.group_id, ConsumerRecord::Target(member_id(&key.member_id), value))
        }
        AssignmentKey::NUMBER => {
            let key = key_from_bytes::<AssignmentKey>(key)?;
            let value = load(value, load_assignment)?.map(Arc::new);
            (key.group_id, ConsumerRecord::Assignment(member_id(&key.member_id), value))
        }
        PatternKey::NUMBER => {
            let key = key_from_bytes::<PatternKey>(key)?;
            let value = load(value, load_pattern)?.map(Arc::new);
            (key.group_id, ConsumerRecord::Pattern(TopicPattern::from(&*key.regular_expression), value))
        }
        _ => return Ok(None),
    };
    Ok(Some((GroupId::from(group.as_str()), record)))
}

fn store<T, M: Stored>(value: Option<&T>, store: impl FnOnce(&T) -> M) -> Result<Option<Bytes>, EncodeError> {
    value.map(|value| versioned_to_bytes(&store(value), VERSION)).transpose()
}

fn load<T, M: Stored>(value: Option<Bytes>, load: impl FnOnce(&M) -> T) -> Result<Option<T>, DecodeError> {
    Ok(value.map(load_value::<M>).transpose()?.as_ref().map(load))
}

fn text(name: impl AsRef<str>) -> Str {
    Str::from(name.as_ref())
}

fn member_id(text: &str) -> MemberId {
    MemberId::from(text)
}

// --- the group ---

fn store_epoch(value: &GroupEpoch) -> EpochValue {
    EpochValue { epoch: value.epoch.0, metadata_hash: value.metadata_hash, ..EpochValue::default() }
}

fn load_epoch(stored: &EpochValue) -> GroupEpoch {
    GroupEpoch { epoch: Epoch(stored.epoch), metadata_hash: stored.metadata_hash }
}

fn store_target_epoch(value: &TargetEpoch) -> TargetEpochValue {
    TargetEpochValue {
        assignment_epoch: value.epoch.0,
        assignment_timestamp: value.timestamp.map_or(0, |at| at.0),
        ..TargetEpochValue::default()
    }
}

fn load_target_epoch(stored: &TargetEpochValue) -> TargetEpoch {
    let timestamp = (stored.assignment_timestamp > 0).then_some(Timestamp(stored.assignment_timestamp));
    TargetEpoch { epoch: Epoch(stored.assignment_epoch), timestamp }
}

fn store_pattern(value: &ResolvedPattern) -> PatternValue {
    PatternValue {
        topics: value.topics.iter().map(text).collect(),
        version: value.version,
        timestamp: value.timestamp.0,
        ..PatternValue::default()
    }
}

fn load_pattern(stored: &PatternValue) -> ResolvedPattern {
    ResolvedPattern {
        topics: stored.topics.iter().map(|name| TopicName::from(name.as_str())).collect(),
        version: stored.version,
        timestamp: Timestamp(stored.timestamp),
    }
}

// --- members ---

fn store_member(member: &ConsumerMember) -> MemberValue {
    MemberValue {
        instance_id: member.instance.as_ref().map(text),
        rack_id: member.rack.as_ref().map(text),
        client_id: text(&member.client_id),
        client_host: text(&member.client_host),
        subscribed_topic_names: member.topics.iter().map(text).collect(),
        // Kafka stores the empty one for a member that has none.
        subscribed_topic_regex: Some(member.pattern.as_ref().map_or(Str::EMPTY, text)),
        rebalance_timeout_ms: millis(member.rebalance_timeout),
        server_assignor: member.assignor.as_ref().map(text),
        classic_member_metadata: member.classic.as_ref().map(store_classic),
        ..MemberValue::default()
    }
}

fn store_classic(classic: &ClassicSettings) -> ClassicMemberMetadata {
    let protocols = classic.protocols.iter().map(|offer| ClassicProtocol {
        name: text(&offer.name),
        metadata: offer.metadata.clone(),
        ..ClassicProtocol::default()
    });
    ClassicMemberMetadata {
        session_timeout_ms: millis(classic.session_timeout),
        supported_protocols: protocols.collect(),
        ..ClassicMemberMetadata::default()
    }
}

fn load_member(stored: &MemberValue) -> ConsumerMember {
    let mut topics: Vec<_> =
        stored.subscribed_topic_names.iter().map(|name| TopicName::from(name.as_str())).collect();
    topics.sort_unstable();
    topics.dedup();
    ConsumerMember {
        instance: stored.instance_id.as_deref().map(InstanceId::from),
        rack: stored.rack_id.as_deref().map(RackId::from),
        client_id: Label::from(stored.client_id.as_str()),
        client_host: Label::from(stored.client_host.as_str()),
        topics: topics.into(),
        pattern: stored.subscribed_topic_regex.as_deref().and_then(TopicPattern::from_wire),
        rebalance_timeout: Span::from_wire_millis(stored.rebalance_timeout_ms.into()),
        assignor: stored.server_assignor.as_deref().map(AssignorName::from),
        classic: stored.classic_member_metadata.as_ref().map(load_classic),
    }
}

fn load_classic(stored: &ClassicMemberMetadata) -> ClassicSettings {
    let protocols = stored.supported_protocols.iter().map(|offer| Protocol {
        name: ProtocolName::from(offer.name.as_str()),
        metadata: detached(&offer.metadata),
    });
    ClassicSettings {
        session_timeout: Span::from_wire_millis(stored.session_timeout_ms.into()),
        protocols: protocols.collect(),
    }
}

// --- partitions ---

fn store_target(target: &Partitions) -> TargetValue {
    let topics = target.topics().map(|(topic, partitions)| TargetPartitions {
        topic_id: topic.0,
        partitions: partitions.keys().map(|index| index.0).collect(),
        ..TargetPartitions::default()
    });
    TargetValue { topic_partitions: topics.collect(), ..TargetValue::default() }
}

fn load_target(stored: &TargetValue) -> Partitions {
    let topics = stored.topic_partitions.iter();
    topics
        .flat_map(|topic| {
            topic.partitions.iter().map(|index| (TopicId(topic.topic_id), PartitionIndex(*index), ()))
        })
        .collect()
}

fn store_assignment(assignment: &MemberAssignment) -> AssignmentValue {
    AssignmentValue {
        member_epoch: assignment.epoch.0,
        previous_member_epoch: assignment.previous_epoch.0,
        state: match assignment.state {
            MemberState::Stable => 0,
            MemberState::UnrevokedPartitions => 1,
            MemberState::UnreleasedPartitions => 2,
            MemberState::Unknown(number) => number,
        },
        assigned_partitions: store_current(&assignment.assigned),
        partitions_pending_revocation: store_current(&assignment.pending_revocation),
        ..AssignmentValue::default()
    }
}

fn store_current(partitions: &PartitionMap<Epoch>) -> Vec<CurrentPartitions> {
    let topics = partitions.topics().map(|(topic, partitions)| CurrentPartitions {
        topic_id: topic.0,
        partitions: partitions.keys().map(|index| index.0).collect(),
        assignment_epochs: Some(partitions.values().map(|epoch| epoch.0).collect()),
        ..CurrentPartitions::default()
    });
    topics.collect()
}

fn load_assignment(stored: &AssignmentValue) -> MemberAssignment {
    let epoch = Epoch(stored.member_epoch);
    MemberAssignment {
        epoch,
        previous_epoch: Epoch(stored.previous_member_epoch),
        state: match stored.state {
            0 => MemberState::Stable,
            1 => MemberState::UnrevokedPartitions,
            2 => MemberState::UnreleasedPartitions,
            number => MemberState::Unknown(number),
        },
        assigned: load_current(&stored.assigned_partitions, epoch),
        pending_revocation: load_current(&stored.partitions_pending_revocation, epoch),
    }
}

/// Logs before Kafka 4.3 have no epochs of partitions. That of the member is the latest that it can be.
fn load_current(stored: &[CurrentPartitions], member: Epoch) -> PartitionMap<Epoch> {
    let default = member.max(Epoch::JOINING);
    let mut partitions = PartitionMap::default();
    for topic in stored {
        let epochs = topic.assignment_epochs.as_ref().filter(|epochs| epochs.len() == topic.partitions.len());
        for (at, index) in topic.partitions.iter().enumerate() {
            let epoch = epochs.and_then(|epochs| epochs.get(at)).map_or(default, |epoch| Epoch(*epoch));
            partitions.insert(TopicId(topic.topic_id), PartitionIndex(*index), epoch);
        }
    }
    partitions
}

#[cfg(test)]
mod tests;
