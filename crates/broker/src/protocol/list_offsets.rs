//! ListOffsets (2): the offset of a timestamp, or of the log's beginning or end.
//!
//! Version notes: special timestamps came one by one: −3 (the record with the greatest timestamp) with
//! version 7, −4 and −5 (tiered storage) with 8 and 9, −6 with 11. Version 0 returns a list of offsets: where the segments
//! begin that were last written to before the timestamp, newest first.
//!
//! A search by timestamp may read segments that are not in the page cache, so it is a job.

use super::access::Access;
use super::{Api, Need, Operation, ResourceType};
use crate::node::request::RawRequest;
use crate::node::view::View;
use base::{LeaderEpoch, Timestamp};
use replica::{AWAITS_STORE, Isolation, Position, Replica};
use std::collections::{BTreeMap, BTreeSet};
use wire::ErrorCode;
use wire::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};

pub(crate) struct ListOffsets;

pub(crate) const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
pub(crate) const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The version from which on a special timestamp is known.
const SINCE: &[(i64, i16)] =
    &[(MAX_TIMESTAMP, 7), (EARLIEST_LOCAL, 8), (LATEST_TIERED, 9), (EARLIEST_PENDING_UPLOAD, 11)];
/// With this replica id, the latest offset is the log end offset instead of the high watermark.
pub(crate) const DEBUGGING_REPLICA: i32 = -2;
/// An unknown special timestamp.
const UNKNOWN: i64 = i64::MIN;

impl Api for ListOffsets {
    type Request = ListOffsetsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Describe, ResourceType::Topic)];

    fn upgrade(version: i16, request: &mut ListOffsetsRequest) {
        if version == 0 {
            limit_repeated_lists(request);
        }
        for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            if SINCE.iter().any(|(special, since)| partition.timestamp == *special && version < *since) {
                partition.timestamp = UNKNOWN;
            }
        }
    }

    fn downgrade(version: i16, response: &mut ListOffsetsResponse) {
        for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            // Older clients do not know leader epochs.
            if version < 4 {
                partition.leader_epoch = -1;
            }
            // Nor do they know OFFSET_NOT_AVAILABLE (KIP-207).
            if version < 5 && partition.error_code == ErrorCode::OffsetNotAvailable as i16 {
                partition.error_code = ErrorCode::LeaderNotAvailable as i16;
            }
        }
    }
}

/// A partition that the request has named before gets one offset, so that the request's size bounds that of the response.
fn limit_repeated_lists(request: &mut ListOffsetsRequest) {
    let mut named = BTreeSet::new();
    for topic in &mut request.topics {
        for part in &mut topic.partitions {
            if !named.insert((topic.name.clone(), part.partition_index)) {
                part.max_num_offsets = part.max_num_offsets.min(1);
            }
        }
    }
}

/// Whether a search has to be repeated after a download.
pub(crate) fn awaits_store(response: &ListOffsetsResponse) -> bool {
    response
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .any(|part| part.error_code == AWAITS_STORE.code())
}

/// Keeps the results of an earlier attempt, whose downloads may have left the cache.
pub(crate) fn look_up_all(
    view: &View,
    raw: &RawRequest,
    request: &ListOffsetsRequest,
    earlier: Option<ListOffsetsResponse>,
) -> ListOffsetsResponse {
    let mut earlier = earlier.into_iter().flat_map(|response| response.topics);
    let isolation =
        if request.isolation_level == 1 { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
    // All clients from which Fetch hides a promotion marker use these versions. They would wait for its offset.
    let hides_promotion = raw.head.version < 6;
    let isolation = (request.replica_id != DEBUGGING_REPLICA).then_some(isolation);
    let access = Access::of::<ListOffsets>(view, &raw.caller);
    let topics = request.topics.iter().map(|topic| {
        let known = earlier
            .next()
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .filter(|part| part.error_code != AWAITS_STORE.code());
        let mut known: BTreeMap<_, _> = known.map(|part| (part.partition_index, part)).collect();
        let name = topic.name.clone();
        if raw.head.version == 0 {
            let partitions =
                topic.partitions.iter().map(|part| list_for(&access, &topic.name, part)).collect();
            return ListOffsetsTopicResponse { name, partitions, ..Default::default() };
        }
        // A partition that the request names repeatedly is refused once.
        let repeated = super::repeated(topic.partitions.iter().map(|part| part.partition_index));
        let mut partitions: Vec<_> = topic
            .partitions
            .iter()
            .map(|part| match repeated.contains(&part.partition_index) {
                true => failed(part, ErrorCode::InvalidRequest),
                false => known.remove(&part.partition_index).unwrap_or_else(|| {
                    response_for(&access, &topic.name, part, (isolation, hides_promotion))
                }),
            })
            .collect();
        super::keep_first(&mut partitions, |part| part.partition_index);
        ListOffsetsTopicResponse { name, partitions, ..ListOffsetsTopicResponse::default() }
    });
    ListOffsetsResponse { topics: topics.collect(), ..ListOffsetsResponse::default() }
}

fn blank(part: &ListOffsetsPartition) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse { partition_index: part.partition_index, ..Default::default() }
}

fn failed(part: &ListOffsetsPartition, code: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse { error_code: code as i16, ..blank(part) }
}

fn response_for(
    access: &Access<'_>,
    topic: &str,
    part: &ListOffsetsPartition,
    (isolation, hides_promotion): (Option<Isolation>, bool),
) -> ListOffsetsPartitionResponse {
    let replica = match access.find_replica(topic, part.partition_index) {
        Ok(replica) => replica,
        Err(code) => return failed(part, code),
    };
    if let Err(error) = replica.check_epoch(LeaderEpoch(part.current_leader_epoch)) {
        return failed(part, error.code);
    }
    let found = match isolation {
        None if part.timestamp == LATEST => Ok(Some(replica.log_end())),
        _ => {
            look_up(replica, part.timestamp, isolation.unwrap_or(Isolation::ReadUncommitted), hides_promotion)
        }
    };
    match found {
        Ok(Some(found)) => ListOffsetsPartitionResponse {
            timestamp: found.timestamp.0,
            offset: found.offset.0,
            leader_epoch: found.epoch.0,
            ..blank(part)
        },
        // There is no such record or no such offset: the response has −1.
        Ok(None) => blank(part),
        Err(code) => failed(part, code),
    }
}

fn look_up(
    replica: &Replica,
    timestamp: i64,
    isolation: Isolation,
    hides_promotion: bool,
) -> Result<Option<Position>, ErrorCode> {
    match timestamp {
        LATEST => replica.latest(isolation, hides_promotion).map(Some),
        EARLIEST => Ok(Some(replica.earliest())),
        EARLIEST_LOCAL => Ok(Some(replica.earliest_local())),
        MAX_TIMESTAMP => replica.max_timestamp(isolation),
        LATEST_TIERED => Ok(replica.latest_tiered()),
        EARLIEST_PENDING_UPLOAD => Ok(replica.earliest_pending()),
        other if other < 0 => Err(ErrorCode::UnsupportedVersion),
        other => replica.offset_at(Timestamp(other), isolation),
    }
}

/// The response for a partition in version 0.
fn list_for(access: &Access<'_>, topic: &str, part: &ListOffsetsPartition) -> ListOffsetsPartitionResponse {
    let count = usize::try_from(part.max_num_offsets).unwrap_or(0);
    let listed = access.find_replica(topic, part.partition_index).and_then(|replica| {
        replica.check_epoch(LeaderEpoch(part.current_leader_epoch)).map_err(|error| error.code)?;
        list(replica, part.timestamp, count)
    });
    match listed {
        Ok(mut old_style_offsets) => {
            old_style_offsets.dedup();
            old_style_offsets.truncate(count);
            let mut response = blank(part);
            response.old_style_offsets = old_style_offsets;
            response
        }
        Err(code) => failed(part, code),
    }
}

fn list(replica: &Replica, timestamp: i64, count: usize) -> Result<Vec<i64>, ErrorCode> {
    let until = match timestamp {
        EARLIEST => return Ok(vec![replica.earliest().offset.0]),
        LATEST => None,
        other if other < 0 => return Err(ErrorCode::UnsupportedVersion),
        other => Some(Timestamp(other)),
    };
    let end = replica.latest(Isolation::ReadUncommitted, true)?.offset;
    let starts = replica.segment_starts(until, count)?.into_iter().map(|start| start.min(end));
    let starts = starts.chain(replica.is_tiered().then(|| replica.earliest().offset));
    Ok(until.is_none().then_some(end).into_iter().chain(starts).map(|offset| offset.0).collect())
}
