//! The format of the records: that of Kafka's `__transaction_state`, so that either broker can read the other's log.

use super::TransactionalId;
use super::partitions::Partitions;
use super::record::Record;
use super::state::{State, Transaction, TransactionVersion};
use crate::group::TopicName;
use crate::{Encoded, Producer};
use alloc::vec::Vec;
use base::{PartitionIndex, ProducerEpoch, ProducerId, Span, Timestamp};
use bytes::Bytes;
use wire::stored::transaction::{PartitionsSchema, TransactionLogKey, TransactionLogValue};
use wire::stored::{key_from_bytes, key_number, key_to_bytes, versioned_to_bytes};
use wire::{DecodeError, DecodeReason, EncodeError, Message as _, Reader, Stored as _};

/// What Kafka 4.4 writes once `transaction.version` is at least 1.
const VERSION: i16 = 1;

/// Encodes a record.
///
/// # Errors
/// When a name is longer than the format allows. Names in requests are never that long.
pub fn encode(record: &Record) -> Result<Encoded, EncodeError> {
    let key = key_to_bytes(&TransactionLogKey { transactional_id: record.id.as_str().into() })?;
    let value = record.transaction.as_ref().map(|known| versioned_to_bytes(&store(known), VERSION));
    Ok(Encoded::Plain { key, value: value.transpose()? })
}

/// Decodes a record of the log; none for one of an unknown type.
///
/// # Errors
/// When the bytes do not fit their type and version, or the version is newer than this code.
pub fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Record>, DecodeError> {
    if key_number(&key)? != TransactionLogKey::NUMBER {
        return Ok(None);
    }
    let key = key_from_bytes::<TransactionLogKey>(key)?;
    let transaction = value.map(load).transpose()?;
    Ok(Some(Record { id: TransactionalId::from(key.transactional_id.as_str()), transaction }))
}

fn store(known: &Transaction) -> TransactionLogValue {
    let topic =
        |(topic, indexes): (&TopicName, &alloc::collections::BTreeSet<PartitionIndex>)| PartitionsSchema {
            topic: topic.as_str().into(),
            partition_ids: indexes.iter().map(|index| index.0).collect(),
            ..PartitionsSchema::default()
        };
    let partitions: Vec<_> = known.partitions.topics().map(topic).collect();
    TransactionLogValue {
        producer_id: known.producer.id.0,
        previous_producer_id: known.previous_id.map_or(-1, |id| id.0),
        next_producer_id: known.next_id.map_or(-1, |id| id.0),
        producer_epoch: known.producer.epoch.0,
        transaction_timeout_ms: i32::try_from(known.timeout.as_millis()).unwrap_or(i32::MAX),
        transaction_status: known.state as i8,
        transaction_partitions: (known.state != State::Empty).then_some(partitions),
        transaction_last_update_timestamp_ms: known.updated_at.0,
        transaction_start_timestamp_ms: known.started_at.0,
        client_transaction_version: known.version.level(),
        ..TransactionLogValue::default()
    }
}

fn load(value: Bytes) -> Result<Transaction, DecodeError> {
    let mut r = Reader::new(value);
    let version = r.i16()?;
    if !TransactionLogValue::VERSIONS.contains(&version) {
        return Err(r.error(DecodeReason::UnsupportedVersion));
    }
    let stored = TransactionLogValue::decode(&mut r, version)?;
    let state = State::ALL.into_iter().find(|state| *state as i8 == stored.transaction_status);
    let state = state.ok_or_else(|| r.error(DecodeReason::UnsupportedVersion))?;
    let mut partitions = Partitions::default();
    for topic in stored.transaction_partitions.iter().flatten() {
        let name = TopicName::from(topic.topic.as_str());
        topic.partition_ids.iter().for_each(|index| partitions.insert(&name, PartitionIndex(*index)));
    }
    let id = |id: i64| (id >= 0).then_some(ProducerId(id));
    Ok(Transaction {
        producer: Producer {
            id: ProducerId(stored.producer_id),
            epoch: ProducerEpoch(stored.producer_epoch),
        },
        previous_id: id(stored.previous_producer_id),
        next_id: id(stored.next_producer_id),
        timeout: Span::from_wire_millis(stored.transaction_timeout_ms.into()),
        state,
        partitions,
        started_at: Timestamp(stored.transaction_start_timestamp_ms),
        updated_at: Timestamp(stored.transaction_last_update_timestamp_ms),
        version: TransactionVersion::from_level(stored.client_transaction_version),
    })
}
