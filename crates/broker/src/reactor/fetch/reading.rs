//! Reads the partitions of a fetch, and encodes its response.

use super::DelayedFetch;
use super::reader::{CachedPartition, LogOffsets, Reader};
use super::session::FetchContext;
use crate::job::Job;
use crate::node::request::{EncodedFrame, Fragment};
use crate::node::view::{BrokerEndpoint, View};
use crate::owner::effects::Effects;
use crate::owner::mail::StorageMail;
use crate::protocol::fetch::Fetch;
use crate::protocol::{Access, Api, Malformed, frame};
use base::{BrokerId, EndOffset, LeaderEpoch, Now, PartitionIndex, hit};
use bytes::Bytes;
use replica::{AbortedTransaction, FollowerFetch, Isolation, Read, ReadError, ReadRequest, Replica};
use seglog::{LookUp, ReadSlice, SliceEnd};
use std::sync::Arc;
use wire::fetch::{
    EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch,
    NodeEndpoint, PartitionData,
};
use wire::{ErrorCode, Records};

/// The result of reading: the response, and the file ranges of its records.
#[derive(Debug, Default)]
pub(crate) struct FetchResult {
    parts: Vec<PartitionResult>,
    /// Bytes of records.
    pub(crate) bytes: u64,
    /// Bytes that count towards `min_bytes`. As in Kafka, a partition with more than its limit counts with the whole limit.
    pub(crate) available: u64,
    /// True when waiting longer would not help.
    pub(crate) urgent: bool,
    /// Index lookups that some partitions need before they can be read.
    pub(crate) look_ups: Vec<(Arc<Replica>, LookUp)>,
}

/// The result for one partition.
#[derive(Debug)]
struct PartitionResult {
    part: u32,
    data: PartitionData,
    records: Option<FoundRecords>,
    is_throttled: bool,
}

#[derive(Debug)]
struct FoundRecords {
    slice: ReadSlice,
    replica: Arc<Replica>,
    /// The first requested offset in the slice.
    from: EndOffset,
}

impl FetchResult {
    pub(crate) fn error_codes(&self) -> impl Iterator<Item = i16> {
        self.parts.iter().map(|part| part.data.error_code)
    }

    /// Counts the records at their replicas, once they are sent.
    pub(crate) fn note_read(&self, view: &View, now: base::Instant) {
        for FoundRecords { slice, replica, .. } in self.parts.iter().filter_map(|part| part.records.as_ref())
        {
            replica.meter.note_read(
                slice.length,
                view.led_replica(replica.topic, replica.index).is_some(),
                now,
            );
        }
    }

    /// The partitions with records.
    pub(crate) fn with_records(&self) -> impl Iterator<Item = u32> {
        self.parts.iter().filter(|found| found.records.is_some()).map(|found| found.part)
    }

    /// Bytes for replicas that are throttled and not in sync.
    pub(crate) fn throttled_bytes(&self) -> u64 {
        let throttled = self.parts.iter().filter(|found| found.is_throttled);
        throttled.filter_map(|found| found.records.as_ref()).map(|records| records.slice.length).sum()
    }

    /// The file ranges of the records.
    pub(crate) fn slices(&self) -> impl Iterator<Item = &ReadSlice> {
        self.parts.iter().filter_map(|found| Some(&found.records.as_ref()?.slice))
    }

    /// The ranges that must not be sent before a check.
    pub(crate) fn unchecked(&self) -> impl Iterator<Item = &ReadSlice> {
        self.slices().filter(|slice| slice.unchecked.is_some())
    }

    /// Cuts those ranges to their checked lengths. A partition whose first batch has failed gets an error.
    pub(crate) fn keep_checked(
        &mut self,
        checked: Vec<Result<u64, seglog::ReadError>>,
        waiting: &DelayedFetch,
        now: Now,
        fx: &mut Effects,
    ) {
        let is_unchecked = |part: &&mut PartitionResult| {
            part.records.as_ref().is_some_and(|records| records.slice.unchecked.is_some())
        };
        for (part, length) in self.parts.iter_mut().filter(is_unchecked).zip(checked) {
            let Some(FoundRecords { slice, replica, from }) = &mut part.records else { continue };
            self.bytes -= slice.length;
            let code = match length {
                Ok(length) => {
                    (slice.length, slice.unchecked) = (length, None);
                    self.bytes += length;
                    part.data.records = Some(Records::Elsewhere { length: slice_length(slice) });
                    continue;
                }
                Err(seglog::ReadError::Damaged(_)) => {
                    hit!(corrupt_batch_withheld);
                    fx.jobs.extend(replica.verify_job(*from, now.mono).map(Job::Partition));
                    corruption_code(waiting)
                }
                Err(seglog::ReadError::Disk(_) | seglog::ReadError::OutOfRange { .. }) => {
                    fx.send(StorageMail::ReadFailed(replica.clone()));
                    ErrorCode::KafkaStorageError
                }
            };
            let wanted = FetchPartition { partition: part.data.partition_index, ..FetchPartition::default() };
            (part.data, part.records) = (error(&wanted, code), None);
        }
    }
}

/// Consumers look up the leader and retry after a storage error, but pass `CORRUPT_MESSAGE` to the application. A leader that
/// recovers its tail needs that code to give up on a donor.
const fn corruption_code(waiting: &DelayedFetch) -> ErrorCode {
    if waiting.follower.is_some() { ErrorCode::CorruptMessage } else { ErrorCode::KafkaStorageError }
}

/// Reads every partition of a fetch that is due; the offsets of the others have not changed. Throttled replicas that
/// are not in sync get no records if `is_held`.
pub(crate) fn read_partitions(
    view: &View,
    reader: &mut Reader,
    waiting: &DelayedFetch,
    (now, is_held): (Now, bool),
    fx: &mut Effects,
) -> FetchResult {
    let mut found = FetchResult::default();
    let due = reader.due();
    let parts = if waiting.context.is_incremental() { &due } else { &waiting.named };
    for part in parts {
        if reader.is_due(*part) {
            read_partition(view, reader, waiting, *part, &mut found, (now, is_held, fx));
        } else if let Some(place) = reader.partition(*part) {
            let mut data = data(&place.wanted, waiting.isolation, place.last_read, None, Vec::new());
            if let Some(replica) = waiting.follower.and_then(|_| place.replica.upgrade()) {
                data.repairs = repairs_field(replica.repairs());
            }
            found.parts.push(PartitionResult { part: *part, data, records: None, is_throttled: false });
        }
    }
    found
}

fn read_partition(
    view: &View,
    reader: &mut Reader,
    waiting: &DelayedFetch,
    part: u32,
    found: &mut FetchResult,
    (now, is_held, fx): (Now, bool, &mut Effects),
) {
    let Some(place) = reader.partition(part) else { return };
    let left = u64::from(waiting.bytes_max).saturating_sub(found.bytes);
    let wanted = &place.wanted;
    let request = ReadRequest {
        from: EndOffset(wanted.fetch_offset),
        epoch: LeaderEpoch(wanted.current_leader_epoch),
        last_epoch: (wanted.last_fetched_epoch >= 0).then_some(LeaderEpoch(wanted.last_fetched_epoch)),
        bytes_max: u64::try_from(wanted.partition_max_bytes).unwrap_or(0).min(left),
        // The first partition with records returns at least one batch of any size, so that every consumer makes
        // progress.
        whole_batch: found.bytes == 0,
        may_follow: waiting.consumer.may_follow,
        skips_empty: waiting.consumer.skips_empty,
        hides_promotion: waiting.consumer.hides_promotion,
        reader: reader.waiter(part),
        must_not_wait: !waiting.has_looked_up,
        isolation: waiting.isolation,
    };
    let follower = waiting.follower.map(|follower| FollowerFetch {
        follower,
        high_watermark: place.follower_high_watermark(),
        log_start: place.follower_log_start(),
        own_start: EndOffset(wanted.log_start_offset),
        is_held,
    });
    let (replica, read) = match read_replica(view, place, &request, (waiting, follower.as_ref()), (now, fx)) {
        Ok((replica, read)) => (replica, read),
        Err(data) => {
            found.urgent = true;
            return found.parts.push(PartitionResult {
                part,
                data: *data,
                records: None,
                is_throttled: false,
            });
        }
    };
    if read.needs_download {
        fx.send(StorageMail::MaintenanceDue);
    }
    if let Some(look_up) = read.look_up {
        // It is read again after the lookup.
        reader.found(part, &replica);
        return found.look_ups.push((replica, look_up));
    }
    let offsets = (read.high_watermark.0, read.last_stable_offset.0, read.log_start.0);
    found.urgent |= read.has_new_offsets;
    let slice = read.slice.filter(|slice| slice.length > 0);
    found.bytes += slice.as_ref().map_or(0, |slice| slice.length);
    match slice.as_ref().map(|slice| (slice.end, slice.length)) {
        Some((SliceEnd::CaughtUp, length)) => found.available += length,
        Some((SliceEnd::Limit, length)) => found.available += length.max(request.bytes_max),
        Some((SliceEnd::Boundary, _)) => found.urgent = true,
        // The next batch exceeds the limit.
        None if !read.waits && !request.whole_batch => found.available += request.bytes_max,
        None => {}
    }
    let mut data = data(wanted, waiting.isolation, offsets, slice.as_ref(), read.aborted);
    if follower.is_some() {
        data.repairs = repairs_field(read.repairs);
    }
    reader.found(part, &replica);
    reader.was_read(part, offsets, read.seen_bytes, read.waits);
    let records =
        slice.map(|slice| FoundRecords { from: request.from.max(EndOffset(slice.base.0)), slice, replica });
    found.parts.push(PartitionResult { part, data, records, is_throttled: read.is_throttled });
}

fn read_replica(
    view: &View,
    place: &CachedPartition,
    request: &ReadRequest,
    (waiting, follower): (&DelayedFetch, Option<&FollowerFetch>),
    (now, fx): (Now, &mut Effects),
) -> Result<(Arc<Replica>, Read), Box<PartitionData>> {
    let replica = match place.replica.upgrade() {
        Some(replica) => {
            check(view, place, waiting, &replica.name)?;
            replica
        }
        None => find_replica(view, place, waiting)?.clone(),
    };
    let read = match follower {
        None => replica.read_at(request, now.mono),
        Some(follower) => fx.with_replica(|fx| replica.read_for_follower(request, follower, now.mono, fx)),
    };
    let read = read.map_err(|ReadError { code }| {
        let mut data = error(&place.wanted, code);
        if code == ErrorCode::CorruptMessage {
            data.error_code = corruption_code(waiting).code();
            fx.jobs.extend(replica.quarantine_job(request.from, now.mono).map(Job::Partition));
        } else if code == ErrorCode::KafkaStorageError && request.from >= replica.local_extent().0 {
            fx.send(StorageMail::ReadFailed(replica.clone()));
        }
        if follower.is_some() && code == ErrorCode::OffsetOutOfRange {
            // Where a follower may start over.
            data.log_start_offset = replica.first_batch().0;
        }
        add_current_leader(view, &replica, &mut data);
        Box::new(data)
    })?;
    if let Some((epoch, end)) = read.diverges {
        let mut data = error(&place.wanted, ErrorCode::None);
        if follower.is_some() {
            data.log_start_offset = read.log_start.0;
        }
        data.diverging_epoch =
            EpochEndOffset { epoch: epoch.0, end_offset: end.0, ..EpochEndOffset::default() };
        return Err(Box::new(data));
    }
    if follower.is_none()
        && let Some(nearer) = nearer(view, &replica, &waiting.consumer.rack, request.from)
    {
        let mut data = error(&place.wanted, ErrorCode::None);
        (data.high_watermark, data.last_stable_offset) = (read.high_watermark.0, read.last_stable_offset.0);
        (data.log_start_offset, data.preferred_read_replica) = (read.log_start.0, nearer.0);
        return Err(Box::new(data));
    }
    Ok((replica, read))
}

/// Another replica in the consumer's rack.
fn nearer(view: &View, replica: &Replica, rack: &str, from: EndOffset) -> Option<BrokerId> {
    if rack.is_empty() || !view.node.config.fetch.is_rack_aware {
        return None;
    }
    let is_near = |id| {
        let broker = view.image.broker(id);
        broker.is_some_and(|broker| !broker.fenced && broker.rack.as_deref() == Some(rack))
    };
    let nearest = replica.nearest(from, is_near)?;
    if nearest == view.node.config.node_id {
        return None;
    }
    hit!(consumer_sent_to_its_rack);
    Some(nearest)
}

/// Consumers need a right on the topic, replicas one on the cluster. The error is the same.
fn check(
    view: &View,
    place: &CachedPartition,
    waiting: &DelayedFetch,
    topic: &str,
) -> Result<(), Box<PartitionData>> {
    let access = Access::of::<Fetch>(view, &waiting.raw.caller);
    let allowed = if waiting.follower.is_some() { access.cluster() } else { access.topic(topic) };
    allowed.map_err(|_| fail(place, ErrorCode::TopicAuthorizationFailed))
}

fn fail(place: &CachedPartition, code: ErrorCode) -> Box<PartitionData> {
    Box::new(error(&place.wanted, code))
}

fn find_replica<'a>(
    view: &'a View,
    place: &CachedPartition,
    waiting: &DelayedFetch,
) -> Result<&'a Arc<Replica>, Box<PartitionData>> {
    let by_name = place.topic.id.is_zero();
    let topic = view.topic_of(&place.topic.name, place.topic.id);
    if by_name || topic.is_some() {
        let name = topic.map_or(&*place.topic.name, |topic| &*topic.name);
        check(view, place, waiting, name)?;
    }
    let unknown = if by_name { ErrorCode::UnknownTopicOrPartition } else { ErrorCode::UnknownTopicId };
    let topic = topic.ok_or_else(|| fail(place, unknown))?;
    let index = PartitionIndex(place.wanted.partition);
    let state = topic.partition(index).ok_or_else(|| fail(place, ErrorCode::UnknownTopicOrPartition))?;
    view.replica(topic.id, index).ok_or_else(|| {
        let mut data = fail(place, ErrorCode::NotLeaderOrFollower);
        data.current_leader = leader_of((state.leader, state.leader_epoch));
        data
    })
}

fn leader_of((leader, epoch): (Option<BrokerId>, LeaderEpoch)) -> LeaderIdAndEpoch {
    LeaderIdAndEpoch {
        leader_id: leader.map_or(-1, |id| id.0),
        leader_epoch: epoch.0,
        ..LeaderIdAndEpoch::default()
    }
}

/// Adds the current leader to an error about the leader or its epoch (KIP-951).
fn add_current_leader(view: &View, replica: &Replica, data: &mut PartitionData) {
    let is_wrong = |code: ErrorCode| data.error_code == code as i16;
    if is_wrong(ErrorCode::NotLeaderOrFollower) || is_wrong(ErrorCode::FencedLeaderEpoch) {
        let topic = view.image.topic_by_id(replica.topic);
        let leads = topic.and_then(|topic| view.leader_of(topic, replica.index));
        data.current_leader = leads.map(leader_of).unwrap_or_default();
    }
}

fn data(
    part: &FetchPartition,
    isolation: Isolation,
    (high_watermark, last_stable_offset, log_start): LogOffsets,
    slice: Option<&ReadSlice>,
    aborted: Vec<AbortedTransaction>,
) -> PartitionData {
    let records = slice.map(|slice| Records::Elsewhere { length: slice_length(slice) });
    PartitionData {
        partition_index: part.partition,
        high_watermark,
        last_stable_offset,
        log_start_offset: log_start,
        aborted_transactions: (isolation == Isolation::ReadCommitted)
            .then(|| aborted.into_iter().map(aborted_transaction).collect()),
        preferred_read_replica: -1,
        records: Some(records.unwrap_or(Records::Bytes(Bytes::new()))),
        ..PartitionData::default()
    }
}

fn aborted_transaction(aborted: AbortedTransaction) -> wire::fetch::AbortedTransaction {
    wire::fetch::AbortedTransaction {
        producer_id: aborted.producer.0,
        first_offset: aborted.first.0,
        ..wire::fetch::AbortedTransaction::default()
    }
}

/// A fetch is limited to less than 2³¹ bytes, and so is a batch.
fn slice_length(slice: &ReadSlice) -> u32 {
    u32::try_from(slice.length).unwrap_or(0)
}

fn error(part: &FetchPartition, code: ErrorCode) -> PartitionData {
    // For an unknown partition Kafka sends an empty list of aborted transactions, for other errors none at all.
    let unknown = matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId);
    PartitionData {
        partition_index: part.partition,
        error_code: code as i16,
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        preferred_read_replica: -1,
        aborted_transactions: unknown.then(Vec::new),
        records: Some(Records::Bytes(Bytes::new())),
        ..PartitionData::default()
    }
}

/// The addresses of the leaders in a response.
fn endpoints(view: &View, listener: &str, responses: &[FetchableTopicResponse]) -> Vec<NodeEndpoint> {
    let parts = responses.iter().flat_map(|topic| &topic.partitions);
    let mut leaders: Vec<i32> =
        parts.map(|part| part.current_leader.leader_id).filter(|leader| *leader >= 0).collect();
    leaders.sort_unstable();
    leaders.dedup();
    let endpoint = |leader| view.endpoint_of(BrokerId(leader), listener);
    let node = |endpoint: BrokerEndpoint<'_>| NodeEndpoint {
        node_id: endpoint.id.0,
        host: endpoint.host.into(),
        port: i32::from(endpoint.port),
        rack: endpoint.rack.map(Into::into),
        ..NodeEndpoint::default()
    };
    leaders.into_iter().filter_map(endpoint).map(node).collect()
}

/// Encodes the response, without partitions that have not changed in the session.
pub(crate) fn response(
    view: &View,
    reader: &mut Reader,
    waiting: &DelayedFetch,
    found: FetchResult,
) -> Result<EncodedFrame, Malformed> {
    let mut responses: Vec<FetchableTopicResponse> = Vec::new();
    let mut files = Vec::new();
    for PartitionResult { part, data, records, .. } in found.parts {
        let slice = records.map(|records| records.slice);
        let offsets: LogOffsets = (data.high_watermark, data.last_stable_offset, data.log_start_offset);
        // A follower that has to truncate its log gets that result until it has done so.
        let is_well = data.error_code == 0 && data.diverging_epoch.end_offset < 0;
        let with_records = slice.is_some();
        let changed = with_records || !is_well || reader.needs_sending(part, offsets);
        if waiting.context.is_incremental() && !changed {
            continue;
        }
        let Some(place) = reader.partition(part) else { continue };
        let topic = place.topic.clone();
        reader.sent(part, is_well.then_some(offsets), with_records);
        files.extend(slice.map(|slice| Fragment::File {
            length: slice_length(&slice),
            file: slice.file,
            position: slice.position,
        }));
        match responses.last_mut() {
            Some(last) if last.topic_id == topic.id && last.topic.as_str() == topic.name => {
                last.partitions.push(data);
            }
            Some(_) | None => responses.push(FetchableTopicResponse {
                topic: topic.name.as_str().into(),
                topic_id: topic.id,
                partitions: vec![data],
                ..FetchableTopicResponse::default()
            }),
        }
    }
    let session_id = match waiting.context {
        FetchContext::Full => 0,
        FetchContext::New(id) | FetchContext::Incremental(id) => id,
    };
    let node_endpoints = endpoints(view, &waiting.raw.caller.listener, &responses);
    let mut response = FetchResponse { session_id, responses, node_endpoints, ..FetchResponse::default() };
    Fetch::downgrade(waiting.raw.head.version, &mut response);
    frame::encode_fragments::<FetchRequest>(&waiting.raw, &response, files)
}

fn repairs_field(repairs: seglog::Repairs) -> Option<bytes::Bytes> {
    (repairs != seglog::Repairs::default()).then(|| repairs.encode().into())
}
