//! The requests of the transaction protocol, and what their responses say.

use super::{End, Step, Transaction};
use crate::core::CallId;
use crate::core::cluster::{Cluster, Completion, Target, millis};
use crate::core::consumer::ConsumedOffsets;
use crate::core::error::code_of;
use crate::core::producer::ProduceError;
use crate::core::record::TopicPartition;
use base::Now;
use std::collections::BTreeMap;
use wire::add_offsets_to_txn::AddOffsetsToTxnRequest;
use wire::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use wire::api_versions::ApiVersionsRequest;
use wire::end_txn::EndTxnRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::{ErrorCode, Request, Str};

/// What a successful response contains.
pub(super) enum Accepted {
    Nothing,
    /// The finalized `transaction.version`.
    Version(i16),
    /// The producer id and the epoch to use from now on.
    Producer(i64, i16),
}

impl Transaction {
    pub(super) fn send(&self, now: Now, cluster: &mut Cluster, broker: i32, step: &Step) -> CallId {
        let (target, timeout) = (Target::Coordinator(broker), cluster.settings().request_timeout);
        let (producer_id, producer_epoch) = self.producer.unwrap_or((-1, -1));
        let transactional_id = self.id();
        match step {
            Step::Features => {
                let request = ApiVersionsRequest {
                    client_software_name: crate::core::connection::SOFTWARE_NAME,
                    client_software_version: crate::core::connection::SOFTWARE_VERSION,
                    ..Default::default()
                };
                cluster.call(now, target, 3..=4, request, timeout)
            }
            Step::Init => {
                let request = InitProducerIdRequest {
                    transactional_id: Some(transactional_id),
                    transaction_timeout_ms: millis(self.timeout),
                    producer_id,
                    producer_epoch,
                    ..Default::default()
                };
                cluster.call(now, target, 3..=5, request, timeout)
            }
            Step::AddPartitions(partitions) => {
                let request = AddPartitionsToTxnRequest {
                    v3_and_below_transactional_id: transactional_id,
                    v3_and_below_producer_id: producer_id,
                    v3_and_below_producer_epoch: producer_epoch,
                    v3_and_below_topics: partitions
                        .chunk_by(|a, b| a.topic == b.topic)
                        .map(added_topic)
                        .collect(),
                    ..Default::default()
                };
                cluster.call(now, target, 0..=3, request, timeout)
            }
            Step::AddGroup(group) => {
                let group_id = group.clone();
                let request = AddOffsetsToTxnRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    group_id,
                    ..Default::default()
                };
                cluster.call(now, target, 0..=4, request, timeout)
            }
            Step::CommitOffsets(consumed) => {
                let request = TxnOffsetCommitRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    ..offset_commit(consumed)
                };
                cluster.call(now, target, if self.is_v2() { 5..=5 } else { 3..=4 }, request, timeout)
            }
            Step::End(end) => {
                let committed = *end == End::Commit;
                let request = EndTxnRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    committed,
                    ..Default::default()
                };
                cluster.call(now, target, if self.is_v2() { 5..=5 } else { 0..=4 }, request, timeout)
            }
        }
    }
}

fn added_topic(partitions: &[TopicPartition]) -> AddPartitionsToTxnTopic {
    AddPartitionsToTxnTopic {
        name: partitions[0].topic.clone(),
        partitions: partitions.iter().map(|one| one.partition).collect(),
        ..Default::default()
    }
}

fn offset_commit(ConsumedOffsets { member, offsets }: &ConsumedOffsets) -> TxnOffsetCommitRequest {
    let mut topics: BTreeMap<Str, Vec<TxnOffsetCommitRequestPartition>> = BTreeMap::new();
    for (TopicPartition { topic, partition }, offset) in offsets {
        topics.entry(topic.clone()).or_default().push(TxnOffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: offset.0,
            committed_metadata: Some(Str::EMPTY),
            ..Default::default()
        });
    }
    let topic = |(name, partitions)| TxnOffsetCommitRequestTopic { name, partitions, ..Default::default() };
    TxnOffsetCommitRequest {
        group_id: member.group.clone(),
        generation_id_or_member_epoch: member.generation,
        member_id: member.member_id.clone(),
        group_instance_id: member.instance_id.clone(),
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

/// Reads the response to a step.
pub(super) fn read(step: &Step, done: &Completion) -> Result<Accepted, ProduceError> {
    match step {
        Step::Features => {
            let response = decode::<ApiVersionsRequest>(done)?;
            let feature =
                response.finalized_features.iter().find(|feature| feature.name == "transaction.version");
            check(
                [response.error_code],
                Accepted::Version(feature.map_or(0, |feature| feature.max_version_level)),
            )
        }
        Step::Init => {
            let response = decode::<InitProducerIdRequest>(done)?;
            check([response.error_code], Accepted::Producer(response.producer_id, response.producer_epoch))
        }
        Step::AddPartitions(_) => {
            let topics = decode::<AddPartitionsToTxnRequest>(done)?.results_by_topic_v3_and_below;
            let partitions = topics.iter().flat_map(|topic| &topic.results_by_partition);
            check(partitions.map(|one| one.partition_error_code), Accepted::Nothing)
        }
        Step::AddGroup(_) => check([decode::<AddOffsetsToTxnRequest>(done)?.error_code], Accepted::Nothing),
        Step::CommitOffsets(..) => {
            let topics = decode::<TxnOffsetCommitRequest>(done)?.topics;
            check(
                topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code),
                Accepted::Nothing,
            )
        }
        Step::End(_) => {
            let response = decode::<EndTxnRequest>(done)?;
            let next = Accepted::Producer(response.producer_id, response.producer_epoch);
            check([response.error_code], if response.producer_id < 0 { Accepted::Nothing } else { next })
        }
    }
}

fn decode<R: Request>(done: &Completion) -> Result<R::Response, ProduceError> {
    done.decode::<R>().map_err(ProduceError::Call)
}

/// Fails with the error that explains the others: a final one before a retriable one, and OPERATION_NOT_ATTEMPTED last.
fn check(codes: impl IntoIterator<Item = i16>, accepted: Accepted) -> Result<Accepted, ProduceError> {
    let errors = codes.into_iter().map(code_of).filter(|code| *code != ErrorCode::None);
    let error = errors.min_by_key(|code| (*code == ErrorCode::OperationNotAttempted, code.is_retriable()));
    error.map_or(Ok(accepted), |code| Err(ProduceError::Refused { code, message: None }))
}
