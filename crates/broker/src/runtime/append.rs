//! From the records of a decision to batches in the partition.

use super::Coordinator;
use super::shard::ShardContext;
use base::{PartitionIndex, Timestamp};
use coordinator::{Encoded, Producer};
use replica::Replica;
use std::sync::Arc;
use wire::record::{BatchBuilder, BatchMeta, CheckedBatches, RecordFields};
use wire::{EncodeError, ErrorCode};

/// Whether what was appended is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Appended {
    /// It is, and so is everything before it.
    Committed,
    /// It will be when the partition reports this ticket.
    Pending(u64),
}

/// Appends records in as many batches as the partition's limit requires.
///
/// # Errors
/// The error for clients. Some batches may have been appended.
pub(super) fn append<C: Coordinator>(
    replica: &Arc<Replica>,
    shard: PartitionIndex,
    records: &[C::Record],
    cx: &mut ShardContext<'_>,
) -> Result<Appended, ErrorCode> {
    let bytes_max = replica.config().max_message_bytes as usize;
    let batches =
        batches::<C>(records, cx.now.wall, bytes_max).map_err(|_too_long| ErrorCode::UnknownServerError)?;
    let mut appended = Appended::Committed;
    for batch in batches {
        let checked = CheckedBatches::from_broker(&batch).map_err(|_odd| ErrorCode::UnknownServerError)?;
        let ticket = cx.ticket();
        let waiter = C::OWNER.waiter(ticket, shard.0.unsigned_abs());
        let produced = replica.append_as_broker(&checked, cx.now, waiter);
        let mut produced = produced.map_err(|error| client_error(error.code))?;
        cx.shared.appended(replica, &mut produced, cx.now, cx.fx);
        appended = if produced.waits { Appended::Pending(ticket) } else { Appended::Committed };
    }
    Ok(appended)
}

/// The error for clients of a coordinator whose partition refuses an append.
pub(super) const fn client_error(code: ErrorCode) -> ErrorCode {
    if matches!(
        code,
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut
        // The marker of the producer's previous transaction is on its way, or has gone to this coordinator's successor.
        | ErrorCode::InvalidTxnState
    ) {
        ErrorCode::CoordinatorNotAvailable
    } else if matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError) {
        ErrorCode::NotCoordinator
    } else {
        ErrorCode::UnknownServerError
    }
}

/// Batches of at most `bytes_max` bytes, unless one record is larger.
fn batches<C: Coordinator>(
    records: &[C::Record],
    now: Timestamp,
    bytes_max: usize,
) -> Result<Vec<Vec<u8>>, EncodeError> {
    let mut packing = Packing { now, bytes_max, open: None, done: Vec::new() };
    for record in records {
        match C::encode(record)? {
            Encoded::Plain { key, value } => packing.add(None, &key, value.as_deref()),
            Encoded::Transactional { producer, key, value } => {
                packing.add(Some(producer), &key, Some(&value));
            }
            Encoded::Marker { producer, marker } => {
                packing.close();
                packing.done.push(marker.batch(producer.id.0, producer.epoch.0, now));
            }
        }
    }
    packing.close();
    Ok(packing.done)
}

struct Packing {
    now: Timestamp,
    bytes_max: usize,
    /// The batch being filled, and whose transaction it belongs to.
    open: Option<(Option<Producer>, BatchBuilder)>,
    done: Vec<Vec<u8>>,
}

impl Packing {
    fn add(&mut self, producer: Option<Producer>, key: &[u8], value: Option<&[u8]>) {
        let fields = RecordFields { timestamp: self.now.0, key: Some(key), value, headers: &[] };
        let fits = |(owner, batch): &(Option<Producer>, BatchBuilder)| {
            *owner == producer
                && batch.total_bytes() + BatchBuilder::record_bytes_max(&fields) <= self.bytes_max
        };
        if !self.open.as_ref().is_some_and(fits) {
            self.close();
        }
        let (_, batch) = self.open.get_or_insert_with(|| (producer, BatchBuilder::new(meta(producer))));
        batch.push(&fields);
    }

    fn close(&mut self) {
        self.done.extend(self.open.take().map(|(_, batch)| batch.finish()));
    }
}

fn meta(producer: Option<Producer>) -> BatchMeta {
    let Some(producer) = producer else { return BatchMeta::default() };
    BatchMeta {
        transactional: true,
        producer_id: producer.id.0,
        producer_epoch: producer.epoch.0,
        ..BatchMeta::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use coordinator::group::{GroupId, GroupMachine, Record};

    fn tombstones(count: usize) -> Vec<Record> {
        let name = |at| GroupId::from(format!("group-{at}").as_str());
        (0..count).map(|at| Record::GroupMetadata { group: name(at), metadata: None }).collect()
    }

    #[test]
    fn records_are_split_into_batches_within_the_limit() {
        let all = batches::<GroupMachine>(&tombstones(100), Timestamp(7), 500).unwrap();
        assert!(all.len() > 1);
        let mut count = 0;
        for batch in &all {
            assert!(batch.len() <= 500, "{}", batch.len());
            count += CheckedBatches::from_broker(batch).unwrap().first().record_count;
        }
        assert_eq!(count, 100);
        assert_eq!(batches::<GroupMachine>(&tombstones(100), Timestamp(7), 1 << 20).unwrap().len(), 1);
        assert!(batches::<GroupMachine>(&[], Timestamp(7), 500).unwrap().is_empty());
    }

    #[test]
    fn a_record_above_the_limit_has_a_batch_of_its_own() {
        assert_eq!(batches::<GroupMachine>(&tombstones(3), Timestamp(7), 1).unwrap().len(), 3);
    }
}
