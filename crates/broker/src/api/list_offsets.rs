//! ListOffsets (2): the offset of a timestamp, or of the log's beginning or end.
//!
//! Version notes: special timestamps came one by one: −3 (the record with the greatest timestamp) with
//! version 7, −4 and −5 (tiered storage) with 8 and 9, −6 with 11. There is no tier: its earliest local
//! offset is the log's start, its latest tiered one is none. Version 0 returns a list of offsets: where the segments
//! begin that were last written to before the timestamp, newest first.
//!
//! A search by timestamp may read segments that are not in the page cache, so it is a job.

use super::access::Access;
use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::effects::{Effects, EncodedFrame, RawRequest};
use crate::job::Job;
use crate::reactor::Reactor;
use crate::view::View;
use base::{LeaderEpoch, Now, Timestamp};
use replica::{Isolation, Position, Replica};
use std::collections::BTreeSet;
use std::sync::Arc;
use wire::ErrorCode;
use wire::list_offsets::{
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse,
};

pub(super) struct ListOffsets;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// The version from which on a special timestamp is known.
const SINCE: &[(i64, i16)] =
    &[(MAX_TIMESTAMP, 7), (EARLIEST_LOCAL, 8), (LATEST_TIERED, 9), (EARLIEST_PENDING_UPLOAD, 11)];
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
                part.set_max_num_offsets(part.max_num_offsets().min(1));
            }
        }
    }
}

/// A request with a search by timestamp.
#[derive(Debug)]
pub struct Search {
    pub(crate) raw: RawRequest,
    view: Arc<View>,
    request: ListOffsetsRequest,
}

impl Search {
    /// Searches and encodes the response; waits for the disk.
    pub(crate) fn run(self) -> (RawRequest, Result<EncodedFrame, Malformed>) {
        let response = respond(&self.view, &self.raw, self.request);
        (self.raw, response)
    }
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let mut request = super::decode::<ListOffsets>(&raw)?;
    if raw.head.version == 0 {
        // The end of the log counts as a segment that is written to now.
        let parts = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        parts.filter(|part| part.timestamp >= now.wall.0).for_each(|part| part.timestamp = LATEST);
    }
    let ticket = reactor.produces.next_ticket();
    let access = Access::of::<ListOffsets>(&reactor.view, &raw.caller).silent();
    let mut pending = 0;
    for topic in &request.topics {
        let parts = topic
            .partitions
            .iter()
            .filter(|part| part.timestamp >= LATEST || part.timestamp == MAX_TIMESTAMP);
        for replica in parts.filter_map(|part| access.find_replica(&topic.name, part.partition_index).ok()) {
            pending += u32::from(replica.await_acknowledged(reactor.owner().waiter(ticket, pending)));
        }
    }
    if pending == 0 {
        return answer(reactor, raw, request, fx);
    }
    reactor.delay_listing(ticket, raw, request, pending);
    Ok(())
}

/// Responds with the offsets that are readable now.
pub(crate) fn answer(
    reactor: &mut Reactor,
    raw: RawRequest,
    request: ListOffsetsRequest,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let parts = || request.topics.iter().flat_map(|topic| &topic.partitions);
    if parts().any(|part| part.timestamp >= 0 || part.timestamp == MAX_TIMESTAMP) {
        let view = reactor.view.clone();
        fx.jobs.push(Job::Search(Box::new(Search { raw: raw.without_body(), view, request })));
        return Ok(());
    }
    let response = respond(&reactor.view, &raw, request)?;
    reactor.complete(raw.token, response, fx);
    Ok(())
}

fn respond(view: &View, raw: &RawRequest, request: ListOffsetsRequest) -> Result<EncodedFrame, Malformed> {
    let isolation =
        if request.isolation_level == 1 { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
    // All clients from which Fetch hides a promotion marker use these versions. They would wait for its offset.
    let hides_promotion = raw.head.version < 6;
    let access = Access::of::<ListOffsets>(view, &raw.caller);
    let topics = request.topics.into_iter().map(|topic| {
        if raw.head.version == 0 {
            let partitions =
                topic.partitions.iter().map(|part| list_for(&access, &topic.name, part)).collect();
            return ListOffsetsTopicResponse { name: topic.name, partitions, ..Default::default() };
        }
        // A partition that the request names repeatedly is refused once.
        let repeated = super::repeated(topic.partitions.iter().map(|part| part.partition_index));
        let mut partitions: Vec<_> = topic
            .partitions
            .iter()
            .map(|part| match repeated.contains(&part.partition_index) {
                true => failed(part, ErrorCode::InvalidRequest),
                false => response_for(&access, &topic.name, part, (isolation, hides_promotion)),
            })
            .collect();
        super::keep_first(&mut partitions, |part| part.partition_index);
        ListOffsetsTopicResponse { name: topic.name, partitions, ..ListOffsetsTopicResponse::default() }
    });
    let response = ListOffsetsResponse { topics: topics.collect(), ..ListOffsetsResponse::default() };
    super::encode::<ListOffsets>(raw, response).map(EncodedFrame::bytes)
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
    (isolation, hides_promotion): (Isolation, bool),
) -> ListOffsetsPartitionResponse {
    let replica = match access.find_replica(topic, part.partition_index) {
        Ok(replica) => replica,
        Err(code) => return failed(part, code),
    };
    if let Err(error) = replica.check_epoch(LeaderEpoch(part.current_leader_epoch)) {
        return failed(part, error.code);
    }
    match look_up(replica, part.timestamp, isolation, hides_promotion) {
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
        EARLIEST | EARLIEST_LOCAL => Ok(Some(replica.earliest())),
        MAX_TIMESTAMP => replica.max_timestamp(isolation),
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Ok(None),
        other if other < 0 => Err(ErrorCode::UnsupportedVersion),
        other => replica.offset_at(Timestamp(other), isolation),
    }
}

/// The response for a partition in version 0.
fn list_for(access: &Access<'_>, topic: &str, part: &ListOffsetsPartition) -> ListOffsetsPartitionResponse {
    let count = usize::try_from(part.max_num_offsets()).unwrap_or(0);
    let listed = access.find_replica(topic, part.partition_index).and_then(|replica| {
        replica.check_epoch(LeaderEpoch(part.current_leader_epoch)).map_err(|error| error.code)?;
        list(replica, part.timestamp, count)
    });
    match listed {
        Ok(mut old_style_offsets) => {
            old_style_offsets.dedup();
            old_style_offsets.truncate(count);
            let mut response = blank(part);
            response.set_old_style_offsets(old_style_offsets);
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
    Ok(until.is_none().then_some(end).into_iter().chain(starts).map(|offset| offset.0).collect())
}
