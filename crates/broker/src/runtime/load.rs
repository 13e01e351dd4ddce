//! Reading a shard back from its partition. It is a job, because the partition may not be in memory.
//!
//! The whole log is read, including records that are not committed yet: everything that an earlier coordinator has
//! written counts. The shard waits until it is committed.

use super::{Coordinator, StoredRecord};
use crate::job::{Load, Loaded};
use base::{PartitionIndex, Timestamp};
use bytes::Bytes;
use coordinator::Producer;
use replica::scan::{ScanError, each_batch_of};
use replica::{Replica, codec_of};
use std::sync::Arc;
use wire::record::{Batch, Compression, EndTxnMarker, Records};

impl Load {
    pub(super) fn new<C: Coordinator>(replica: Arc<Replica>, shard: PartitionIndex, number: u64) -> Self {
        Self { replica, shard, number, read: read::<C> }
    }
}

impl Loaded {
    /// The state, if it is that of this coordinator.
    pub(super) fn state<C: Coordinator>(self) -> Option<C::Hard> {
        self.state.downcast().ok().map(|state| *state)
    }
}

fn read<C: Coordinator>(replica: &Replica) -> Result<Loaded, ScanError> {
    let (start, end) = replica.extent();
    let plain_max = u64::from(replica.config().max_decompressed_bytes);
    let mut hard = C::Hard::default();
    let mut last_read = start;
    let slice = |from| {
        last_read = from;
        replica.slice(from, end)
    };
    let scanned = each_batch_of(slice, start, end, |batch| replay_batch::<C>(batch, plain_max, &mut hard));
    if scanned.as_ref().is_err_and(ScanError::is_corruption) {
        replica.quarantine_at(last_read);
    }
    scanned?;
    Ok(Loaded { state: Box::new(hard), end })
}

fn replay_batch<C: Coordinator>(
    batch: &Batch<'_>,
    plain_max: u64,
    hard: &mut C::Hard,
) -> Result<(), ScanError> {
    let header = batch.header();
    let wrong = |text: String| {
        ScanError::Content(format!("the batch at offset {} cannot be read: {text}", header.base_offset))
    };
    let producer = header
        .attributes
        .is_transactional()
        .then_some(Producer::new(header.producer_id, header.producer_epoch));
    let compression = header.attributes.compression().map_err(ScanError::Batch)?;
    let plain;
    let payload = if compression == Compression::None {
        batch.payload()
    } else {
        plain = codec::decompress_stored(codec_of(compression), batch.payload(), plain_max)
            .map_err(|error| wrong(error.to_string()))?;
        &plain
    };
    for record in Records::new(payload, header.record_count) {
        let record = record.map_err(|error| wrong(error.to_string()))?;
        if header.attributes.is_control() {
            let marker = EndTxnMarker::parse(&record);
            if let (Some(producer), Some(marker)) = (producer, marker)
                && let Some(record) = C::end_transaction(producer, marker)
            {
                C::replay(hard, &record);
            }
            continue;
        }
        let stored = StoredRecord {
            offset: header.base_offset + i64::from(record.offset_delta),
            timestamp: Timestamp(header.base_timestamp + record.timestamp_delta),
            key: record.key.map(Bytes::copy_from_slice),
            value: record.value.map(Bytes::copy_from_slice),
            producer,
        };
        C::load(hard, stored).map_err(wrong)?;
    }
    Ok(())
}
