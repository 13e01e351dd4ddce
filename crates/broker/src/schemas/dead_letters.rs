//! Records that a topic does not accept, on their way to the topic `dlq.TOPIC`. Their headers say why, as those of Kafka's
//! dead-letter queues do (KIP-1191).

use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::owner::mail::DeadLetters;
use crate::schema_check::DeadLetter;
use base::{Instant, Now, PartitionIndex, TopicId};
use bytes::Bytes;
use replica::Replica;
use std::sync::Arc;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, CheckedBatches, RecordFields, RecordHeader};
use wire::{ErrorCode, Records};

/// Begins the names of topics with dead letters.
const PREFIX: &str = "dlq.";
/// Tickets from here on belong to batches of dead letters, those below to the registry.
const FIRST_TICKET: u64 = 1 << 62;

impl DeadLetter {
    fn add_to(&self, batch: &mut BatchBuilder, topic: &str) {
        let partition = self.partition.to_string();
        let own = self.headers.iter().map(|(key, value)| RecordHeader { key, value: value.as_deref() });
        let reasons = [
            ("__dlq.errors.topic", topic),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.message", &self.reason),
        ];
        let reasons =
            reasons.map(|(key, value)| RecordHeader { key: key.as_bytes(), value: Some(value.as_bytes()) });
        let headers: Vec<RecordHeader<'_>> = own.chain(reasons).collect();
        let (key, value) = (self.key.as_deref(), self.value.as_deref());
        batch.push(&RecordFields { timestamp: self.timestamp, key, value, headers: &headers });
    }
}

/// What is waiting for a batch to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asker {
    /// The reactor, and its number for the request.
    Request(u16, u64),
    /// Nothing: the batch has records of the audit log.
    Audit {
        /// How many.
        records: u64,
    },
}

/// A batch of dead letters, or of the audit log, that is not committed yet.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub(super) asker: Asker,
    /// The topic that it goes to.
    pub(super) topic: String,
    pub(super) bytes: Bytes,
    pub(super) deadline: Instant,
}

/// What has happened to a batch.
pub(super) enum Written {
    /// It is committed.
    Yes,
    /// It will be, or not: the partition reports it.
    Pending,
    /// It has to be tried again.
    No,
}

/// One batch for each topic.
pub(super) fn batches(letters: &DeadLetters, deadline: Instant) -> Vec<Batch> {
    let batch = |(topic, letters_of_topic): (&String, &Vec<DeadLetter>)| {
        let mut batch = BatchBuilder::new(BatchMeta::default());
        letters_of_topic.iter().for_each(|letter| letter.add_to(&mut batch, topic));
        let asker = Asker::Request(letters.from, letters.ticket);
        Batch { asker, topic: format!("{PREFIX}{topic}"), bytes: batch.finish().into(), deadline }
    };
    letters.topics.iter().map(batch).collect()
}

/// The ticket of a batch, and the batch of a ticket.
pub(super) const fn ticket(number: u64) -> u64 {
    FIRST_TICKET | number
}

pub(super) const fn number_of(ticket: u64) -> Option<u64> {
    if ticket >= FIRST_TICKET { Some(ticket & !FIRST_TICKET) } else { None }
}

/// Appends a batch to a partition that this node leads.
pub(super) fn append(
    (number, batch): (u64, &Batch),
    view: &View,
    shared: &Shared,
    now: Now,
    fx: &mut Effects,
) -> Written {
    let replica: Option<Arc<Replica>> =
        view.image.topic(&batch.topic).and_then(|topic| view.replica(topic.id, PartitionIndex(0)).cloned());
    let Some(replica) = replica else { return Written::No };
    let Ok(checked) = CheckedBatches::from_broker(&batch.bytes) else { return Written::No };
    match replica.append_as_broker(&checked, now, Owner::Schemas.waiter(ticket(number), 0)) {
        Ok(mut appended) => {
            shared.appended(&replica, &mut appended, now, fx);
            if appended.waits { Written::Pending } else { Written::Yes }
        }
        Err(_) => Written::No,
    }
}

/// The request for a partition that another node leads.
pub(super) fn request(batch: &Batch, topic: TopicId) -> ProduceRequest {
    let records = Some(Records::Bytes(batch.bytes.clone()));
    let partition_data = vec![PartitionProduceData { index: 0, records, ..PartitionProduceData::default() }];
    let (name, topic_id) = (batch.topic.as_str().into(), topic.0);
    let topic = TopicProduceData { name, topic_id, partition_data, ..TopicProduceData::default() };
    ProduceRequest { acks: -1, timeout_ms: 5_000, topic_data: vec![topic], ..ProduceRequest::default() }
}

/// Whether a response says that the batch is committed.
pub(super) fn is_written(response: &wire::produce::ProduceResponse) -> bool {
    let mut codes = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    codes.all(|part| part.error_code == ErrorCode::None as i16)
}
