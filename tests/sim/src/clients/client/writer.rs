//! The idempotent producer: its requests, and what their responses mean.

use super::{Client, PendingRequest, Role};
use crate::clients::frames::{version, version_up_to};
use crate::history::{History, Partition, base_name};
use base::{Rng, Timestamp};
use bytes::Bytes;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::{ErrorCode, Records};

impl Client {
    pub(super) fn produce(
        &mut self,
        (rng, now): (&mut Rng, Timestamp),
        history: &mut History,
        partition: &Partition,
        id: (i64, i16),
        (values, sequence): (Vec<u64>, i32),
    ) -> Option<Bytes> {
        for value in &values {
            history.sent(partition, *value);
        }
        let meta = BatchMeta {
            producer_id: id.0,
            producer_epoch: id.1,
            base_sequence: sequence,
            ..BatchMeta::default()
        };
        let mut batch = BatchBuilder::new(meta);
        let padding = vec![b'x'; rng.index(self.padding)];
        for value in &values {
            let key = value.to_be_bytes();
            let (key, value) = (Some(&key[..]), Some(&padding[..]));
            batch.push(&RecordFields { timestamp: now.0, key, value, ..RecordFields::default() });
        }
        let data = PartitionProduceData {
            index: partition.1,
            records: Some(Records::Bytes(batch.finish().into())),
            ..Default::default()
        };
        let topic = TopicProduceData {
            name: base_name(&partition.0).into(),
            topic_id: self.route.topic_id(),
            partition_data: vec![data],
            ..Default::default()
        };
        let request =
            ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data: vec![topic], ..Default::default() };
        // From version 13 on topics are named by their ids.
        let version = if self.route.topic_id().is_zero() {
            version_up_to::<ProduceRequest>(rng, 3, 12)
        } else {
            version::<ProduceRequest>(rng, 13)
        };
        let era = history.era(&partition.0);
        let pending = PendingRequest::Produce { partition: partition.clone(), era, values, sequence };
        self.frame(version, &request, pending)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many; all but these are findings")]
    pub(super) fn produced(
        &mut self,
        partition: &Partition,
        values: Vec<u64>,
        sent_sequence: i32,
        (code, base): (i16, i64),
        history: &mut History,
    ) -> Result<(), String> {
        let Role::Producer { id, sequence, again, .. } = &mut self.role else { return Ok(()) };
        let code = ErrorCode::from_code(code);
        if code != ErrorCode::None {
            self.route.lose();
        }
        match code {
            ErrorCode::None => {
                for (offset, value) in (base..).zip(&values) {
                    history.acked_at(partition, *value, offset)?;
                }
                *sequence = sent_sequence + i32::try_from(values.len()).unwrap_or(0);
                *again = None;
                Ok(())
            }
            // On a topic that promises little the window may be lost with the records: begin anew.
            ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId => {
                *id = None;
                *again = None;
                Ok(())
            }
            ErrorCode::RequestTimedOut
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::KafkaStorageError
            | ErrorCode::UnknownTopicOrPartition => {
                *again = Some((values, sent_sequence));
                Ok(())
            }
            // The partition has forgotten the producer.
            ErrorCode::NotEnoughReplicas if sent_sequence != 0 => {
                *again = Some((values, sent_sequence));
                Ok(())
            }
            ErrorCode::NotEnoughReplicas
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::UnknownTopicId
                if self.route.is_in_cluster() =>
            {
                *again = Some((values, sent_sequence));
                Ok(())
            }
            _ => Err(format!("client {}: produce to {partition:?} refused with {code}", self.name)),
        }
    }

    /// The topic that the producer wrote to was deleted.
    pub(super) fn begin_anew(&mut self) {
        if let Role::Producer { id, again, .. } = &mut self.role {
            (*id, *again) = (None, None);
        }
    }
}

pub(super) fn fresh_values(rng: &mut Rng) -> Vec<u64> {
    (0..rng.between(1, 5)).map(|_| rng.next_u64()).collect()
}
