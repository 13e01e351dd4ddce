//! The requests of transactional producers, in every version that the protocol of the producer allows.

use super::{Batch, Frame, Target};
use crate::clients::frames::{encode, version, version_up_to};
use crate::history::{Partition, base_name};
use base::{Rng, Timestamp, Uuid};
use wire::add_offsets_to_txn::AddOffsetsToTxnRequest;
use wire::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use wire::end_txn::EndTxnRequest;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::init_producer_id::InitProducerIdRequest;
use wire::metadata::{MetadataRequest, MetadataRequestTopic};
use wire::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, EndTxn, RecordFields};
use wire::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::{Records, Request};

/// The key types of FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// What all requests of a producer have in common.
pub(super) struct Call<'a> {
    pub(super) correlation: i32,
    pub(super) id: &'a str,
    pub(super) group: &'a str,
    /// Producer id and epoch.
    pub(super) producer: (i64, i16),
    /// It uses the protocol of KIP-890.
    pub(super) is_new: bool,
}

impl Call<'_> {
    fn frame<R: Request>(&self, version: i16, request: &R) -> Frame {
        (version, encode(self.correlation, version, request))
    }

    /// Asks which node leads a partition or coordinates the transactional id or the group.
    pub(super) fn find(&self, rng: &mut Rng, target: &Target) -> Frame {
        let (key, key_type) = match target {
            Target::Leader(partition) => return self.find_leader(rng, partition),
            Target::Coordinator => (self.id, TRANSACTION),
            Target::Group => (self.group, GROUP),
        };
        let version = version::<FindCoordinatorRequest>(rng, 1);
        let mut request = FindCoordinatorRequest { key_type, ..Default::default() };
        if version < 4 {
            request.key = key.into();
        } else {
            request.coordinator_keys = vec![key.into()];
        }
        self.frame(version, &request)
    }

    fn find_leader(&self, rng: &mut Rng, partition: &Partition) -> Frame {
        let name = Some(base_name(&partition.0).into());
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic { name, ..Default::default() }]),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        // From version 10 on the response has the id of the topic.
        self.frame(version::<MetadataRequest>(rng, 10), &request)
    }

    /// InitProducerId. A producer that continues sends its id and epoch (KIP-360).
    pub(super) fn init(&self, rng: &mut Rng, timeout_ms: i32, continues: bool) -> Frame {
        let (producer_id, producer_epoch) = if continues { self.producer } else { (-1, -1) };
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id.into()),
            transaction_timeout_ms: timeout_ms,
            producer_id,
            producer_epoch,
            ..Default::default()
        };
        self.frame(version_up_to::<InitProducerIdRequest>(rng, if continues { 3 } else { 0 }, 5), &request)
    }

    pub(super) fn add_partitions(&self, rng: &mut Rng, partitions: &[Partition]) -> Frame {
        let topic = |(topic, index): &Partition| AddPartitionsToTxnTopic {
            name: base_name(topic).into(),
            partitions: vec![*index],
            ..Default::default()
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.into(),
            v3_and_below_producer_id: self.producer.0,
            v3_and_below_producer_epoch: self.producer.1,
            v3_and_below_topics: partitions.iter().map(topic).collect(),
            ..Default::default()
        };
        // Later versions are for brokers.
        self.frame(version_up_to::<AddPartitionsToTxnRequest>(rng, 0, 3), &request)
    }

    /// Produce, with a sequence for each batch.
    pub(super) fn write(&self, (rng, now): (&mut Rng, Timestamp), batches: &[(&Batch, i32)]) -> Frame {
        let topic = |(batch, sequence): &(&Batch, i32)| TopicProduceData {
            name: base_name(&batch.partition.0).into(),
            topic_id: batch.topic_id,
            partition_data: vec![PartitionProduceData {
                index: batch.partition.1,
                records: Some(self.records(batch, *sequence, now)),
                ..Default::default()
            }],
            ..Default::default()
        };
        let request = ProduceRequest {
            transactional_id: Some(self.id.into()),
            acks: -1,
            timeout_ms: 5_000,
            topic_data: batches.iter().map(topic).collect(),
            ..Default::default()
        };
        // Version 12 adds partitions to the transaction. From version 13 on topics are named by their ids.
        let version = match batches.first() {
            Some((batch, _)) if !batch.topic_id.is_zero() => version::<ProduceRequest>(rng, 13),
            _ if self.is_new => 12,
            _ => version_up_to::<ProduceRequest>(rng, 3, 11),
        };
        self.frame(version, &request)
    }

    fn records(&self, batch: &Batch, sequence: i32, now: Timestamp) -> Records {
        let mut builder = BatchBuilder::new(BatchMeta {
            transactional: true,
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            base_sequence: sequence,
            ..BatchMeta::default()
        });
        for value in &batch.values {
            let key = value.to_be_bytes();
            let (key, value) = (Some(&key[..]), Some(&b"x"[..]));
            builder.push(&RecordFields { timestamp: now.0, key, value, ..RecordFields::default() });
        }
        Records::Bytes(builder.finish().into())
    }

    pub(super) fn add_offsets(&self, rng: &mut Rng) -> Frame {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.id.into(),
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            group_id: self.group.into(),
            ..Default::default()
        };
        self.frame(version::<AddOffsetsToTxnRequest>(rng, 0), &request)
    }

    pub(super) fn commit_offset(&self, rng: &mut Rng, (topic, index): &Partition, offset: i64) -> Frame {
        let part = TxnOffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: offset,
            ..Default::default()
        };
        let topic = TxnOffsetCommitRequestTopic {
            name: base_name(topic).into(),
            topic_id: Uuid::ZERO,
            partitions: vec![part],
            ..Default::default()
        };
        let request = TxnOffsetCommitRequest {
            transactional_id: self.id.into(),
            group_id: self.group.into(),
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            topics: vec![topic],
            ..Default::default()
        };
        // Version 5 adds the partition of the group to the transaction. From version 6 on topics are named by their ids.
        let (least, most) = if self.is_new { (5, 5) } else { (0, 4) };
        self.frame(version_up_to::<TxnOffsetCommitRequest>(rng, least, most), &request)
    }

    pub(super) fn end(&self, rng: &mut Rng, end: EndTxn) -> Frame {
        let request = EndTxnRequest {
            transactional_id: self.id.into(),
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            committed: end == EndTxn::Commit,
            ..Default::default()
        };
        let (least, most) = if self.is_new { (5, 5) } else { (0, 4) };
        self.frame(version_up_to::<EndTxnRequest>(rng, least, most), &request)
    }

    /// OffsetFetch. The offset is returned only if no open transaction may change it.
    pub(super) fn fetch_offset(&self, rng: &mut Rng, (topic, index): &Partition) -> Frame {
        let version = version_up_to::<OffsetFetchRequest>(rng, 7, 9);
        let (name, partition_indexes) = (base_name(topic).into(), vec![*index]);
        let mut request = OffsetFetchRequest { require_stable: true, ..Default::default() };
        if version < 8 {
            request.group_id = self.group.into();
            request.topics =
                Some(vec![OffsetFetchRequestTopic { name, partition_indexes, ..Default::default() }]);
        } else {
            let topic = OffsetFetchRequestTopics { name, partition_indexes, ..Default::default() };
            request.groups = vec![OffsetFetchRequestGroup {
                group_id: self.group.into(),
                topics: Some(vec![topic]),
                ..Default::default()
            }];
        }
        self.frame(version, &request)
    }
}
