use crate::test_node::{Hold, TestNode};
use seglog::disk::{Fault, Operation};
use wire::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::{ErrorCode, Records};

fn produce(node: &mut TestNode, acks: i16) {
    let mut batch = BatchBuilder::new(BatchMeta::default());
    batch.push(&RecordFields { timestamp: node.now.wall.0, value: Some(b"x"), ..Default::default() });
    let records = Some(Records::Bytes(batch.finish().into()));
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks, timeout_ms: 1_000, topic_data, ..Default::default() };
    assert_eq!(node.call(9, &request).responses[0].partition_responses[0].error_code, 0);
}

fn deletion(offset: i64) -> DeleteRecordsRequest {
    let partitions = vec![DeleteRecordsPartition { offset, ..Default::default() }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions, ..Default::default() }];
    DeleteRecordsRequest { topics, timeout_ms: 1_000, ..Default::default() }
}

/// The error code and the log start offset.
fn delete_before(node: &mut TestNode, offset: i64) -> (i16, i64) {
    let response = node.latest(&deletion(offset));
    let partition = &response.topics[0].partitions[0];
    (partition.error_code, partition.low_watermark)
}

#[test]
fn a_deletion_that_succeeds_on_retry_survives_a_power_failure() {
    let mut node = TestNode::new();
    (0..3).for_each(|_| produce(&mut node, -1));
    node.disk.inject(Operation::Write, 0, Fault::NoMemory);
    assert_eq!(delete_before(&mut node, 2).0, ErrorCode::KafkaStorageError as i16);
    assert_eq!(delete_before(&mut node, 2), (0, 2));
    node.crash();
    assert_eq!(delete_before(&mut node, 0), (0, 2));
}

#[test]
fn a_deletion_includes_a_record_that_is_acknowledged_before_its_flush() {
    for offset in [1, -1] {
        let mut node = TestNode::new();
        node.hold = Hold::Flushes;
        produce(&mut node, 1);
        let sent = node.send(2, &deletion(offset));
        node.release();
        let response = node.reply::<DeleteRecordsRequest>(sent).unwrap();
        let partition = &response.topics[0].partitions[0];
        assert_eq!((partition.error_code, partition.low_watermark), (0, 1));
    }
}
