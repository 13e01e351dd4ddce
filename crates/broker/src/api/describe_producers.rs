//! DescribeProducers (61): the idempotent producers that a partition remembers, and their open transactions.

use super::access::Access;
use super::{Api, Handled, Need, OnView, Operation, ResourceType, ViewContext};
use base::LeaderEpoch;
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};

pub(super) struct DescribeProducers;

impl Api for DescribeProducers {
    type Request = DescribeProducersRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Read, ResourceType::Topic)];
}

impl OnView for DescribeProducers {
    fn handle(cx: &ViewContext<'_>, request: DescribeProducersRequest) -> Handled<DescribeProducersResponse> {
        let access = cx.access::<Self>();
        let mut of_topics = BTreeMap::new();
        let topics = request.topics.into_iter().map(|mut topic| {
            let is_answered = of_topics.entry(topic.name.clone()).or_insert_with(super::first_two);
            topic.partition_indexes.retain(|index| is_answered(*index));
            let partitions =
                topic.partition_indexes.iter().map(|index| partition(&access, &topic.name, *index)).collect();
            TopicResponse { name: topic.name, partitions, ..TopicResponse::default() }
        });
        Handled::Response(DescribeProducersResponse {
            topics: topics.collect(),
            ..DescribeProducersResponse::default()
        })
    }
}

fn partition(access: &Access<'_>, topic: &str, index: i32) -> PartitionResponse {
    let blank = PartitionResponse { partition_index: index, ..PartitionResponse::default() };
    let led = access.find_replica(topic, index).and_then(|replica| {
        let led = replica.check_epoch(LeaderEpoch::UNKNOWN);
        led.map(|()| replica).map_err(|_| ErrorCode::NotLeaderOrFollower)
    });
    match led {
        Ok(replica) => PartitionResponse { active_producers: replica.producers(producer), ..blank },
        Err(code) => {
            PartitionResponse { error_code: code as i16, error_message: Some(code.message().into()), ..blank }
        }
    }
}

fn producer(known: &replica::KnownProducer) -> ProducerState {
    ProducerState {
        producer_id: known.id.0,
        producer_epoch: i32::from(known.epoch.0),
        last_sequence: known.last_sequence,
        last_timestamp: known.last_timestamp.0,
        coordinator_epoch: known.coordinator_epoch.unwrap_or(-1),
        current_txn_start_offset: known.transaction.map_or(-1, |first| first.0),
        ..ProducerState::default()
    }
}
