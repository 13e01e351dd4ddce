//! AddPartitionsToTxn (24): partitions that a producer is about to write to in its transaction.
//!
//! Version notes: up to version 3 a client adds the partitions of one transaction, all of them or none. From version 4
//! on nodes send the request, for many transactions at once: to add partitions for a newer client, or to check that an
//! older one has added them (KIP-890). Version 1 and below know no PRODUCER_FENCED.

use super::access::Access;
use super::{Api, CoordinatorContext, Need, OnCoordinator, Operation, ResourceType, fenced_before};
use crate::node::view::View;
use crate::runtime::ShardCommands;
use base::{PartitionIndex, planted};
use coordinator::Producer;
use coordinator::group::TopicName;
use coordinator::transaction::{
    AddPartitions, Command, PartitionError, Partitions, Reply, TransactionMachine, TransactionVersion,
};
use wire::ErrorCode;
use wire::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};

pub(super) struct AddPartitionsToTxn;

/// The first version that nodes use, and clients may not.
const OF_NODES: i16 = 4;

impl Api for AddPartitionsToTxn {
    type Request = AddPartitionsToTxnRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Write, ResourceType::TransactionalId).only("up to version 3"),
        Need::new(Operation::Write, ResourceType::Topic).only("up to version 3"),
        Need::new(Operation::ClusterAction, ResourceType::Cluster).only("from version 4 on"),
    ];

    fn upgrade(version: i16, request: &mut AddPartitionsToTxnRequest) {
        if version < OF_NODES {
            request.transactions = vec![AddPartitionsToTxnTransaction {
                transactional_id: core::mem::take(&mut request.v3_and_below_transactional_id),
                producer_id: request.v3_and_below_producer_id,
                producer_epoch: request.v3_and_below_producer_epoch,
                topics: core::mem::take(&mut request.v3_and_below_topics),
                ..AddPartitionsToTxnTransaction::default()
            }];
        }
    }

    fn downgrade(version: i16, response: &mut AddPartitionsToTxnResponse) {
        if version < OF_NODES {
            let mut only = response.results_by_transaction.pop().unwrap_or_default();
            let parts = only.topic_results.iter_mut().flat_map(|topic| &mut topic.results_by_partition);
            parts.for_each(|part| fenced_before(2, version, &mut part.partition_error_code));
            response.results_by_topic_v3_and_below = only.topic_results;
        }
    }
}

impl OnCoordinator<TransactionMachine> for AddPartitionsToTxn {
    /// Which of the transactions.
    type Part = usize;

    fn start(
        cx: &mut CoordinatorContext<'_>,
        request: AddPartitionsToTxnRequest,
        commands: &mut ShardCommands<TransactionMachine, usize>,
    ) -> AddPartitionsToTxnResponse {
        let access = cx.access::<Self>();
        let is_client = cx.raw.head.version < OF_NODES;
        let mut response = AddPartitionsToTxnResponse::default();
        if !is_client && let Err(code) = access.cluster() {
            response.error_code = code as i16;
            return response;
        }
        for (at, wanted) in request.transactions.into_iter().enumerate() {
            let codes = admit(cx, &access, &wanted, is_client);
            let is_refused = codes.iter().flatten().any(|code| *code != ErrorCode::None);
            response.results_by_transaction.push(results(&wanted, &codes));
            if is_refused {
                continue;
            }
            let shard = commands.shard_of(&wanted.transactional_id);
            let is_verified = wanted.verify_only;
            let version = if is_client { TransactionVersion::V0 } else { TransactionVersion::V2 };
            let command = AddPartitions {
                id: wanted.transactional_id.as_str().into(),
                producer: Producer::new(wanted.producer_id, wanted.producer_epoch),
                partitions: partitions(&wanted.topics),
                version,
            };
            commands.add(shard, at, |token| match is_verified {
                true => Command::VerifyPartitions(token, command),
                false => Command::AddPartitions(token, command),
            });
        }
        response
    }

    fn add_reply(
        _view: &View,
        response: &mut AddPartitionsToTxnResponse,
        at: usize,
        outcome: Result<Reply, ErrorCode>,
    ) {
        for topic in &mut response.results_by_transaction[at].topic_results {
            for part in &mut topic.results_by_partition {
                let code = match &outcome {
                    Ok(Reply::AddPartitions(result)) => {
                        result.map_or_else(ErrorCode::from, |()| ErrorCode::None)
                    }
                    Ok(Reply::VerifyPartitions(found)) => verified(found, &topic.name, part.partition_index),
                    Ok(_) => ErrorCode::UnknownServerError,
                    Err(code) => *code,
                };
                part.partition_error_code = code as i16;
            }
        }
    }
}

type Verified = (TopicName, PartitionIndex, Option<PartitionError>);

fn verified(found: &[Verified], topic: &str, index: i32) -> ErrorCode {
    let own = found.iter().find(|(name, at, _)| name.as_str() == topic && at.0 == index);
    own.and_then(|(_, _, error)| *error).map_or(ErrorCode::None, ErrorCode::from)
}

/// A code for each partition of each topic. If one of them is refused, none is added.
fn admit(
    cx: &CoordinatorContext<'_>,
    access: &Access<'_>,
    wanted: &AddPartitionsToTxnTransaction,
    is_client: bool,
) -> Vec<Vec<ErrorCode>> {
    let id = match is_client {
        true => access.transactional_id(&wanted.transactional_id),
        false => Ok(()),
    };
    let check = |topic: &AddPartitionsToTxnTopic, index: i32| {
        id?;
        if is_client {
            access.topic(&topic.name)?;
        }
        // The coordinator has to find the partition's leader for the marker.
        let known = cx.view.image.topic(&topic.name).and_then(|topic| topic.partition(PartitionIndex(index)));
        known.map(|_| ()).or(planted!(C16).then_some(())).ok_or(ErrorCode::UnknownTopicOrPartition)
    };
    let of = |topic: &AddPartitionsToTxnTopic| {
        let codes =
            topic.partitions.iter().map(|index| check(topic, *index).err().unwrap_or(ErrorCode::None));
        codes.collect()
    };
    let mut codes: Vec<Vec<ErrorCode>> = wanted.topics.iter().map(of).collect();
    if id.is_ok() && codes.iter().flatten().any(|code| *code != ErrorCode::None) {
        let good = codes.iter_mut().flatten().filter(|code| **code == ErrorCode::None);
        good.for_each(|code| *code = ErrorCode::OperationNotAttempted);
    }
    codes
}

fn results(wanted: &AddPartitionsToTxnTransaction, codes: &[Vec<ErrorCode>]) -> AddPartitionsToTxnResult {
    let topic = |(topic, codes): (&AddPartitionsToTxnTopic, &Vec<ErrorCode>)| {
        let part = |(index, code): (&i32, &ErrorCode)| AddPartitionsToTxnPartitionResult {
            partition_index: *index,
            partition_error_code: *code as i16,
            ..AddPartitionsToTxnPartitionResult::default()
        };
        AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: topic.partitions.iter().zip(codes).map(part).collect(),
            ..AddPartitionsToTxnTopicResult::default()
        }
    };
    AddPartitionsToTxnResult {
        transactional_id: wanted.transactional_id.clone(),
        topic_results: wanted.topics.iter().zip(codes).map(topic).collect(),
        ..AddPartitionsToTxnResult::default()
    }
}

fn partitions(topics: &[AddPartitionsToTxnTopic]) -> Partitions {
    let mut all = Partitions::default();
    for topic in topics {
        let name = TopicName::from(topic.name.as_str());
        topic.partitions.iter().for_each(|index| all.insert(&name, PartitionIndex(*index)));
    }
    all
}
