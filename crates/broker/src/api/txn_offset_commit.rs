//! TxnOffsetCommit (28): offsets of a group that count if a transaction commits.
//!
//! The groups owner has the transaction verified first ([`crate::transactions`]).
//!
//! Version notes: from version 6 on topics are named by id. From version 5 on the partition is added to the transaction;
//! before, the client has done so with AddOffsetsToTxn (KIP-890). Up to version 2 there is no member, and a coordinator that
//! loads is not available.

use super::access::Access;
use super::offset_commit::{OffsetCommit, places};
use super::{Api, CoordinatorContext, Malformed, Need, OnCoordinator, Operation, ResourceType};
use crate::groups::{OffsetsTransaction, ShardCommands};
use crate::node::request::RawRequest;
use crate::node::view::View;
use crate::owner::mail::AddOrVerify;
use coordinator::Producer;
use coordinator::group::api::commit_command;
use coordinator::group::{Command, Reply};
use wire::ErrorCode;
use wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
    OffsetCommitResponseTopic,
};
use wire::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

pub(super) struct TxnOffsetCommit;

/// The first version that adds the group's partition to the transaction.
const ADDS_PARTITION: i16 = 5;

impl Api for TxnOffsetCommit {
    type Request = TxnOffsetCommitRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Write, ResourceType::TransactionalId),
        Need::new(Operation::Read, ResourceType::Group),
        Need::new(Operation::Read, ResourceType::Topic),
    ];

    fn downgrade(version: i16, response: &mut TxnOffsetCommitResponse) {
        if version >= 2 {
            return;
        }
        for part in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if part.error_code == ErrorCode::CoordinatorLoadInProgress as i16 {
                part.error_code = ErrorCode::CoordinatorNotAvailable as i16;
            }
        }
    }
}

/// The transaction to verify; `None` if the request is refused in any case.
pub(crate) fn transaction_of(view: &View, raw: &RawRequest) -> Result<Option<OffsetsTransaction>, Malformed> {
    let request = super::decode::<TxnOffsetCommit>(raw)?;
    let access = Access::of::<TxnOffsetCommit>(view, &raw.caller);
    if access.transactional_id(&request.transactional_id).and(access.group(&request.group_id)).is_err() {
        return Ok(None);
    }
    let is_new = raw.head.version >= ADDS_PARTITION;
    let wanted = OffsetsTransaction {
        id: request.transactional_id.as_str().into(),
        producer: producer(&request),
        group: request.group_id.to_string(),
        what: if is_new { AddOrVerify::Add } else { AddOrVerify::Verify },
    };
    let (command, _) =
        commit_command(&plain(request), |topic| access.admit_topic(&topic.name, topic.topic_id));
    Ok((!command.topics.is_empty()).then_some(wanted))
}

fn producer(request: &TxnOffsetCommitRequest) -> Producer {
    Producer::new(request.producer_id, request.producer_epoch)
}

impl OnCoordinator for TxnOffsetCommit {
    /// The response if the shard refuses, without the error code.
    type Part = Vec<OffsetCommitResponseTopic>;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: TxnOffsetCommitRequest,
        commands: &mut ShardCommands<Self::Part>,
    ) -> TxnOffsetCommitResponse {
        let access = cx.access::<Self>();
        let by_coordinator = cx.raw.checks.refusals.first().copied().flatten();
        let allowed = access
            .transactional_id(&request.transactional_id)
            .and_then(|()| access.group(&request.group_id))
            .and_then(|()| by_coordinator.map_or(Ok(()), Err));
        let producer = producer(&request);
        let (command, refused) = commit_command(&plain(request), |topic| {
            allowed.and_then(|()| access.admit_topic(&topic.name, topic.topic_id))
        });
        if !command.topics.is_empty() {
            let shard = commands.shard_of(command.group.as_str());
            commands.add(shard, places(&command), |token| Command::StageOffsets(token, producer, command));
        }
        TxnOffsetCommitResponse {
            topics: refused.topics.into_iter().map(result).collect(),
            ..TxnOffsetCommitResponse::default()
        }
    }

    fn add_reply(
        view: &View,
        response: &mut TxnOffsetCommitResponse,
        places: Self::Part,
        outcome: Result<Reply, ErrorCode>,
    ) {
        let mut plain = OffsetCommitResponse::default();
        OffsetCommit::add_reply(view, &mut plain, places, outcome);
        response.topics.extend(plain.topics.into_iter().map(result));
    }
}

/// The same offsets as in an OffsetCommit.
fn plain(request: TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topic = |topic: TxnOffsetCommitRequestTopic| {
        let partitions = topic.partitions.into_iter().map(|part| OffsetCommitRequestPartition {
            partition_index: part.partition_index,
            committed_offset: part.committed_offset,
            committed_leader_epoch: part.committed_leader_epoch,
            committed_metadata: part.committed_metadata,
            ..OffsetCommitRequestPartition::default()
        });
        OffsetCommitRequestTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..OffsetCommitRequestTopic::default()
        }
    };
    OffsetCommitRequest {
        group_id: request.group_id,
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        retention_time_ms: -1,
        topics: request.topics.into_iter().map(topic).collect(),
        ..OffsetCommitRequest::default()
    }
}

fn result(topic: OffsetCommitResponseTopic) -> TxnOffsetCommitResponseTopic {
    let partitions = topic.partitions.into_iter().map(|part| TxnOffsetCommitResponsePartition {
        partition_index: part.partition_index,
        error_code: part.error_code,
        ..TxnOffsetCommitResponsePartition::default()
    });
    TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..TxnOffsetCommitResponseTopic::default()
    }
}
