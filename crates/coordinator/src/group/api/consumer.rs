//! ConsumerGroupHeartbeat, ConsumerGroupDescribe.

use super::{Peer, code_of, opt_str, str_of, str_or_empty};
use crate::group::consumer::{
    ConsumerBeat, ConsumerHeartbeat, ConsumerRefused, DescribedConsumer, DescribedConsumerGroup,
    DescribedPartitions, Partitions, TopicFilter,
};
use crate::group::ids::{
    AssignorName, Epoch, GroupId, InstanceId, Label, MemberId, RackId, TopicName, TopicPattern,
};
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use base::{PartitionIndex, Span, TopicId, Uuid};
use wire::consumer_group_describe::{
    Assignment as DescribedAssignment, DescribedGroup, Member, TopicPartitions as NamedPartitions,
};
use wire::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestTopicPartitions,
    TopicPartitions,
};
use wire::{ErrorCode, Str};

/// A ConsumerGroupHeartbeat request. From version 1 on, clients choose their member id. Before that, a member that joins
/// without one gets an id made from `random`, which was never used before.
///
/// # Errors
/// The response to a request that contradicts itself.
pub fn consumer_heartbeat_command(
    request: &ConsumerGroupHeartbeatRequest,
    peer: Peer<'_>,
    has_own_id: bool,
    random: [u8; 16],
    visible: TopicFilter,
) -> Result<ConsumerHeartbeat, ConsumerGroupHeartbeatResponse> {
    if let Some(message) = contradiction(request, has_own_id) {
        return Err(ConsumerGroupHeartbeatResponse {
            error_code: ErrorCode::InvalidRequest.code(),
            error_message: Some(Str::from_static(message)),
            ..ConsumerGroupHeartbeatResponse::default()
        });
    }
    let member = MemberId::from_wire(&request.member_id)
        .unwrap_or_else(|| MemberId::from(Uuid::random(random).to_string().as_str()));
    let topics = request.subscribed_topic_names.as_ref();
    let rebalance_timeout = request.rebalance_timeout_ms;
    Ok(ConsumerHeartbeat {
        group: GroupId::from(request.group_id.as_str()),
        member,
        epoch: Epoch(request.member_epoch),
        instance: request.instance_id.as_deref().map(InstanceId::from),
        rack: request.rack_id.as_deref().map(RackId::from),
        client_id: Label::from(peer.client_id),
        client_host: Label::from(peer.client_host),
        rebalance_timeout: (rebalance_timeout != -1)
            .then(|| Span::from_wire_millis(rebalance_timeout.into())),
        topics: topics.map(|names| names.iter().map(|name| TopicName::from(name.as_str())).collect()),
        pattern: request.subscribed_topic_regex.as_deref().map(TopicPattern::from),
        assignor: request.server_assignor.as_deref().map(AssignorName::from),
        owned: request.topic_partitions.as_deref().map(owned),
        visible,
        classic: None,
    })
}

/// What is wrong with a request, whatever the state of the group.
fn contradiction(request: &ConsumerGroupHeartbeatRequest, has_own_id: bool) -> Option<&'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    let epoch = Epoch(request.member_epoch);
    if (has_own_id || epoch > Epoch::JOINING || epoch == Epoch::LEAVING) && is_blank(&request.member_id) {
        return Some("MemberId can't be empty.");
    }
    if is_blank(&request.group_id) {
        return Some("GroupId can't be empty.");
    }
    if request.instance_id.as_deref().is_some_and(is_blank) {
        return Some("InstanceId can't be empty.");
    }
    if request.rack_id.as_deref().is_some_and(is_blank) {
        return Some("RackId can't be empty.");
    }
    match epoch {
        Epoch::JOINING if request.rebalance_timeout_ms == -1 => {
            Some("RebalanceTimeoutMs must be provided in first request.")
        }
        Epoch::JOINING if request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) => {
            Some("TopicPartitions must be empty when (re-)joining.")
        }
        Epoch::JOINING
            if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() =>
        {
            Some("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
        }
        Epoch::AWAY if request.instance_id.is_none() => Some("InstanceId can't be null."),
        _ if epoch < Epoch::AWAY => Some("MemberEpoch is invalid."),
        _ => None,
    }
}

fn owned(topics: &[RequestTopicPartitions]) -> Partitions {
    let partitions = topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|index| (TopicId(topic.topic_id), PartitionIndex(*index), ()))
    });
    partitions.collect()
}

/// The response to a ConsumerGroupHeartbeat request.
#[must_use]
pub fn consumer_heartbeat_response(
    result: Result<ConsumerBeat, ConsumerRefused>,
) -> ConsumerGroupHeartbeatResponse {
    match result {
        Ok(beat) => ConsumerGroupHeartbeatResponse {
            member_id: Some(str_of(&beat.member)),
            member_epoch: beat.epoch.0,
            heartbeat_interval_ms: i32::try_from(beat.heartbeat_interval.as_millis()).unwrap_or(i32::MAX),
            assignment: beat.assignment.as_ref().map(assignment),
            ..ConsumerGroupHeartbeatResponse::default()
        },
        Err(refused) => ConsumerGroupHeartbeatResponse {
            error_code: code_of(Some(refused.error)),
            error_message: Some(Str::from(&*refused.message)),
            ..ConsumerGroupHeartbeatResponse::default()
        },
    }
}

fn assignment(partitions: &Partitions) -> Assignment {
    let topics = partitions.topics().map(|(topic, partitions)| TopicPartitions {
        topic_id: topic.0,
        partitions: partitions.keys().map(|index| index.0).collect(),
        ..TopicPartitions::default()
    });
    Assignment { topic_partitions: topics.collect(), ..Assignment::default() }
}

/// One shard's part of the response to a ConsumerGroupDescribe request. The broker adds the authorized operations, and hides
/// groups with topics that the client may not see.
#[must_use]
pub fn described_consumers(groups: Vec<Result<DescribedConsumerGroup, GroupId>>) -> Vec<DescribedGroup> {
    groups.into_iter().map(|group| group.map_or_else(|id| unknown_group(&id), described_group)).collect()
}

fn unknown_group(id: &GroupId) -> DescribedGroup {
    DescribedGroup {
        error_code: ErrorCode::GroupIdNotFound.code(),
        error_message: Some(format!("Group {id} is not a consumer group.").into()),
        group_id: str_of(id),
        ..DescribedGroup::default()
    }
}

fn described_group(group: DescribedConsumerGroup) -> DescribedGroup {
    DescribedGroup {
        group_id: str_of(&group.group),
        group_state: Str::from_static(group.state.name()),
        group_epoch: group.epoch.0,
        assignment_epoch: group.assignment_epoch.0,
        assignor_name: Str::from_static(group.assignor),
        members: group.members.iter().map(described_member).collect(),
        ..DescribedGroup::default()
    }
}

fn described_member(described: &DescribedConsumer) -> Member {
    let member = &described.member;
    Member {
        member_id: str_of(&described.id),
        instance_id: opt_str(member.instance.as_ref()),
        rack_id: opt_str(member.rack.as_ref()),
        member_epoch: described.epoch.0,
        client_id: str_of(&member.client_id),
        client_host: str_of(&member.client_host),
        subscribed_topic_names: member.topics.iter().map(str_of).collect(),
        subscribed_topic_regex: Some(str_or_empty(member.pattern.as_ref())),
        assignment: named_assignment(&described.assignment),
        target_assignment: named_assignment(&described.target),
        member_type: i8::from(member.classic.is_none()),
        ..Member::default()
    }
}

fn named_assignment(topics: &[DescribedPartitions]) -> DescribedAssignment {
    let topics = topics.iter().map(|topic| NamedPartitions {
        topic_id: topic.id.0,
        topic_name: str_of(&topic.name),
        partitions: topic.partitions.iter().map(|index| index.0).collect(),
        ..NamedPartitions::default()
    });
    DescribedAssignment { topic_partitions: topics.collect(), ..DescribedAssignment::default() }
}
