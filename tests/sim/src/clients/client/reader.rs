//! Readers: from the beginning of a partition to its end, always looking whether what they read may be there.

use super::isolation::Aborted;
use super::{Client, PendingRequest, Role};
use crate::clients::frames::{version, version_up_to};
use crate::clients::route::{FETCH_WITH_EPOCHS, FETCH_WITH_RACKS};
use crate::history::transactions::checker::Found;
use crate::history::{History, Partition, Trimmed, base_name};
use base::Rng;
use bytes::Bytes;
use std::collections::BTreeMap;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use wire::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use wire::record::parse_batches;
use wire::{ErrorCode, Records};

/// A reader of a damaged partition gives up after this many storage errors in a row, by which time any intact replica leads.
const STORAGE_ERRORS_MAX: u32 = 60;

/// What the reader knew when it sent the request.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) partition: Partition,
    pub(super) era: u32,
    pub(super) trimmed: Trimmed,
}

/// The position and the state of a reader.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadPosition {
    pub(super) next: i64,
    /// The log start offset, from the latest response.
    pub(super) start: i64,
    pub(super) found: BTreeMap<i64, u64>,
    pub(super) caught_up: bool,
    /// It has to request the log start offset.
    pub(super) is_lost: bool,
    /// It was refused, or noticed itself, what is damaged.
    pub(super) knows_of_damage: bool,
    /// The storage errors since its last successful fetch.
    pub(super) storage_errors: u32,
    /// It reads from a replica that its leader has sent it to, which need not have all that there is.
    pub(super) is_near: bool,
    pub(super) era: u32,
    /// It reads committed records only.
    pub(super) is_committed: bool,
    /// The last stable offset and the high watermark in the latest response.
    pub(super) bounds: (i64, i64),
}

impl ReadPosition {
    /// At the start of the topic's next incarnation.
    fn anew(&self, era: u32) -> Self {
        Self { era, is_committed: self.is_committed, ..Self::default() }
    }

    /// Notes whether there is nothing more to read. A reader of committed records waits for the end of open transactions.
    fn note_end(&mut self, part: &PartitionData, is_empty: bool, is_refused: bool) {
        self.bounds = (part.last_stable_offset, part.high_watermark);
        let is_stable = !self.is_committed || part.last_stable_offset >= part.high_watermark;
        self.caught_up = if part.error_code == 0 { is_empty && is_stable } else { is_refused };
        self.knows_of_damage |= is_refused;
    }

    fn count_storage_errors(&mut self, code: i16) {
        let is_storage_error = code == ErrorCode::KafkaStorageError.code();
        self.storage_errors = if code == 0 { 0 } else { self.storage_errors + u32::from(is_storage_error) };
    }

    /// A node of a cluster has returned an error. The leader may have more records than that replica; those that were read are kept.
    const fn note_refusal(&mut self, is_damaged: bool) {
        self.is_near = false;
        self.caught_up = is_damaged && self.storage_errors >= STORAGE_ERRORS_MAX;
        self.knows_of_damage |= self.caught_up;
    }

    /// Starts over, because a volatile topic may be shorter after a crash. At a quarantined batch it stays, as after a wrong CRC:
    /// several such readers would otherwise never be caught up at once.
    fn note_error(&mut self, is_quarantined: bool) {
        if !is_quarantined {
            self.is_lost = true;
            self.found.clear();
        }
    }

    /// What a reader of committed records has found.
    pub(super) fn committed(&self) -> Found {
        Found {
            start: self.start,
            records: self.found.iter().map(|(offset, value)| (*offset, *value)).collect(),
            earlier: Vec::new(),
            last_stable_offset: self.bounds.0,
            high_watermark: self.bounds.1,
        }
    }
}

impl Client {
    pub(super) fn read(
        &mut self,
        rng: &mut Rng,
        history: &History,
        partition: Partition,
        reader: &ReadPosition,
    ) -> Option<Bytes> {
        let era = history.era(&partition.0);
        if era != reader.era
            && let Role::Consumer { reader, .. } = &mut self.role
        {
            *reader = reader.anew(era);
        }
        let next = if era == reader.era { reader.next } else { 0 };
        let trimmed = history.trimmed(&partition);
        let is_lost = era == reader.era && reader.is_lost;
        let reading = Reading { partition, era, trimmed };
        let is_committed = reader.is_committed;
        if is_lost { self.ask_start(rng, reading) } else { self.fetch(rng, reading, (next, is_committed)) }
    }

    fn ask_start(&mut self, rng: &mut Rng, reading: Reading) -> Option<Bytes> {
        const EARLIEST: i64 = -2;
        let part = ListOffsetsPartition {
            partition_index: reading.partition.1,
            current_leader_epoch: -1,
            timestamp: EARLIEST,
            ..Default::default()
        };
        let topic = ListOffsetsTopic {
            name: base_name(&reading.partition.0).into(),
            partitions: vec![part],
            ..Default::default()
        };
        let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
        self.frame(version::<ListOffsetsRequest>(rng, 1), &request, PendingRequest::Earliest(reading))
    }

    fn fetch(&mut self, rng: &mut Rng, reading: Reading, (next, is_committed): (i64, bool)) -> Option<Bytes> {
        let partition = reading.partition.clone();
        let part = FetchPartition {
            partition: partition.1,
            current_leader_epoch: -1,
            fetch_offset: next,
            last_fetched_epoch: -1,
            partition_max_bytes: i32::try_from(rng.between(1, 1 << 20)).unwrap_or(1),
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: base_name(&partition.0).into(),
            topic_id: self.route.topic_id(),
            partitions: vec![part],
            ..Default::default()
        };
        let mut request = FetchRequest {
            replica_id: -1,
            max_wait_ms: i32::try_from(rng.between(0, 200)).unwrap_or(0),
            min_bytes: 1,
            max_bytes: 1 << 20,
            isolation_level: i8::from(is_committed),
            session_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        // From version 13 on topics are named by their ids.
        let version = match &self.rack {
            _ if !self.route.topic_id().is_zero() => version::<FetchRequest>(rng, 13),
            Some(_) => version_up_to::<FetchRequest>(rng, FETCH_WITH_RACKS, 12),
            None => version_up_to::<FetchRequest>(rng, 4, 12),
        };
        request.rack_id = self.rack.as_deref().unwrap_or_default().into();
        if version >= FETCH_WITH_EPOCHS {
            request.topics[0].partitions[0].current_leader_epoch = self.route.epoch();
        }
        self.frame(version, &request, PendingRequest::Fetch(reading))
    }

    /// The leader refers it to a replica in its own rack.
    pub(super) fn sent_nearer(&mut self, replica: i32) -> Result<(), String> {
        let Role::Consumer { reader, .. } = &mut self.role else { return Ok(()) };
        (reader.caught_up, reader.is_near) = (false, true);
        self.route.is_sent_to(replica)
    }

    /// The partition begins there.
    pub(super) fn start_at(&mut self, offset: i64) {
        let Role::Consumer { reader, .. } = &mut self.role else { return };
        reader.found.retain(|found, _| *found >= offset);
        (reader.start, reader.next, reader.is_lost) = (offset, offset, false);
    }

    pub(super) fn fetched(
        &mut self,
        reading: &Reading,
        part: &PartitionData,
        history: &mut History,
    ) -> Result<(), String> {
        let Some(Records::Bytes(records)) = &part.records else { return Ok(()) };
        let code = part.error_code;
        let Role::Consumer { reader, .. } = &mut self.role else { return Ok(()) };
        let partition = &reading.partition;
        if reading.era != history.era(&partition.0) {
            return Ok(());
        }
        let is_of_leader = code == ErrorCode::OffsetOutOfRange.code() && !reader.is_near;
        let is_damaged = history.is_damaged(partition);
        reader.count_storage_errors(code);
        if self.route.is_in_cluster() && code != 0 && !is_of_leader {
            reader.note_refusal(is_damaged);
            self.route.lose();
            return Ok(());
        }
        let is_refused = is_damaged && code != 0 && code != ErrorCode::OffsetOutOfRange.code();
        // A response is also empty while the leader waits for the store.
        let is_at_end = records.is_empty() && (!history.has_tier || reader.next >= part.high_watermark);
        reader.note_end(part, is_at_end, is_refused);
        if code != 0 {
            // Versions before 6 get NOT_LEADER_OR_FOLLOWER in place of a storage error.
            let is_repeated = code == ErrorCode::NotLeaderOrFollower.code() && reader.storage_errors > 0;
            reader.note_error(is_refused && (code == ErrorCode::KafkaStorageError.code() || is_repeated));
            return Ok(());
        }
        let mut moved = false;
        let mut aborted = Aborted::of(part.aborted_transactions.as_ref());
        for batch in parse_batches(records) {
            // The last batch may be cut short.
            let Ok(batch) = batch else {
                if is_damaged && !moved {
                    (reader.caught_up, reader.knows_of_damage) = (true, true);
                }
                break;
            };
            match batch.check_crc() {
                Ok(()) => {}
                // The client notices: that is what the checksum is for.
                Err(_) if is_damaged => {
                    (reader.caught_up, reader.knows_of_damage) = (true, true);
                    return Ok(());
                }
                Err(error) => return Err(format!("{partition:?}: a batch with a wrong CRC: {error:?}")),
            }
            // Compaction may have left no record at the batch's end, or none at all.
            let end = batch.header().last_offset().0 + 1;
            if aborted.skips(&batch) {
                (reader.next, moved) = (reader.next.max(end), true);
                continue;
            }
            for record in wire::record::Records::new(batch.payload(), batch.header().record_count) {
                let record = record.map_err(|error| format!("{partition:?}: {error:?}"))?;
                let key = record.key.and_then(|key| key.try_into().ok());
                let value = u64::from_be_bytes(key.ok_or("a record without its key")?);
                let offset = batch.header().base_offset + i64::from(record.offset_delta);
                if offset < reader.next {
                    continue;
                }
                if offset < reading.trimmed.acked {
                    return Err(format!("{partition:?}: {offset} was deleted and is read again"));
                }
                if offset != reader.next && !history.traits(&partition.0).is_compacted {
                    return Err(format!("{partition:?}: who asks for {} reads {offset}", reader.next));
                }
                history.saw(partition, offset, value)?;
                if reader.is_committed {
                    history.transactions.saw(partition, offset, value)?;
                }
                reader.found.insert(offset, value);
                reader.next = offset + 1;
                moved = true;
            }
            reader.next = reader.next.max(end);
        }
        Ok(())
    }
}
