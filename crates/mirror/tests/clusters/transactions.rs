//! A producer whose records count only once their transaction is committed.

use crate::clients::{EPOCH_MS, Known, PARTITIONS, Shared, TOPIC, admin};
use crate::sites::Sites;
use client::core::Target;
use client::{Admin, ErrorCode};
use std::convert::Infallible;
use std::time::Duration;
use wire::Records;
use wire::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use wire::end_txn::EndTxnRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

const ID: &str = "ledger";
/// What FindCoordinator calls transactional ids.
const TRANSACTION: i8 = 1;
/// The partition that has transactions only.
const PARTITION: i32 = PARTITIONS - 1;

/// Writes one transaction after the other until the task is aborted.
pub(crate) async fn transact(sites: Shared<Sites>, known: Shared<Known>, cluster: usize) {
    let admin = admin(&sites, cluster);
    loop {
        // After any error, a new epoch ends what is open.
        let Err(_error) = write(&admin, &known, cluster).await;
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

fn check(code: i16) -> Result<(), String> {
    let code = ErrorCode::from_code(code);
    if code.is_none() { Ok(()) } else { Err(code.to_string()) }
}

async fn write(admin: &Admin, known: &Shared<Known>, cluster: usize) -> Result<Infallible, String> {
    let text = |error: client::CallError| error.to_string();
    let find =
        FindCoordinatorRequest { key: ID.into(), key_type: TRANSACTION, ..FindCoordinatorRequest::default() };
    let found = admin.call(Target::Any, 1..=3, find).await.map_err(text)?;
    check(found.error_code)?;
    let coordinator = Target::Broker(found.node_id);
    let begin = InitProducerIdRequest {
        transactional_id: Some(ID.into()),
        transaction_timeout_ms: 20_000,
        ..InitProducerIdRequest::default()
    };
    let begun = admin.call(coordinator, 0..=4, begin).await.map_err(text)?;
    check(begun.error_code)?;
    let producer = (begun.producer_id, begun.producer_epoch);
    for sequence in (0..).step_by(2) {
        let add = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: ID.into(),
            v3_and_below_producer_id: producer.0,
            v3_and_below_producer_epoch: producer.1,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: TOPIC.into(),
                partitions: vec![PARTITION],
                ..AddPartitionsToTxnTopic::default()
            }],
            ..AddPartitionsToTxnRequest::default()
        };
        let added = admin.call(coordinator, 0..=3, add).await.map_err(text)?;
        let mut codes =
            added.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
        codes.try_for_each(|part| check(part.partition_error_code))?;
        let mut records = Vec::new();
        for sequence in [sequence, sequence + 1] {
            let number = known.borrow_mut().next_number();
            known.borrow_mut().open.insert(number);
            records.push((produce(admin, producer, sequence, number).await?, number));
            tokio::time::sleep(Duration::from_millis(number * 11 % 150)).await;
        }
        let committed = records[0].1 % 4 != 0;
        if committed {
            known.borrow_mut().open.retain(|number| records.iter().all(|(_, sent)| sent != number));
        }
        let end = EndTxnRequest {
            transactional_id: ID.into(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            committed,
            ..EndTxnRequest::default()
        };
        check(admin.call(coordinator, 0..=4, end).await.map_err(text)?.error_code)?;
        if committed {
            let records = records.into_iter().map(|(offset, number)| ((PARTITION, offset), number));
            known.borrow_mut().acknowledged[cluster].extend(records);
        }
    }
    Err("so many transactions are never written".to_owned())
}

/// Writes one record, and returns its offset.
async fn produce(admin: &Admin, (id, epoch): (i64, i16), sequence: i32, number: u64) -> Result<i64, String> {
    let described = admin.describe_topics(&[TOPIC]).await.map_err(|error| error.to_string())?;
    let mut partitions = described.iter().flat_map(|topic| &topic.partitions);
    let leader = partitions.find(|part| part.index == PARTITION).and_then(|part| part.leader);
    let mut batch = BatchBuilder::new(BatchMeta {
        transactional: true,
        producer_id: id,
        producer_epoch: epoch,
        base_sequence: sequence,
        ..BatchMeta::default()
    });
    let value = number.to_string();
    batch.push(&RecordFields {
        timestamp: EPOCH_MS,
        value: Some(value.as_bytes()),
        ..RecordFields::default()
    });
    let data = PartitionProduceData {
        index: PARTITION,
        records: Some(Records::Bytes(batch.finish().into())),
        ..PartitionProduceData::default()
    };
    let topic =
        TopicProduceData { name: TOPIC.into(), partition_data: vec![data], ..TopicProduceData::default() };
    let request = ProduceRequest {
        transactional_id: Some(ID.into()),
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![topic],
        ..ProduceRequest::default()
    };
    let leader = Target::Broker(leader.ok_or("the partition has no leader")?);
    let response = admin.call(leader, 3..=11, request).await.map_err(|error| error.to_string())?;
    let part = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
    let part = part.ok_or("an answer without the partition")?;
    check(part.error_code)?;
    Ok(part.base_offset)
}
