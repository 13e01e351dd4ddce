//! DeleteRecords (21): advance a partition's log start offset. The response is sent when the in-sync replicas have done
//! so.

use super::access::Access;
use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::audit;
use crate::effects::{Effects, EncodedFrame, RawRequest};
use crate::job::{Job, Trim};
use crate::reactor::Reactor;
use crate::view::View;
use base::{EndOffset, Now, Span};
use wire::ErrorCode;
use wire::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopicResult,
};

pub(super) struct DeleteRecords;

/// "Up to the high watermark" as an offset.
const HIGH_WATERMARK: i64 = -1;

impl Api for DeleteRecords {
    type Request = DeleteRecordsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Delete, ResourceType::Topic)];
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    _now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<DeleteRecords>(&raw)?;
    let mut trims = Vec::new();
    let access = Access::of::<DeleteRecords>(&reactor.view, &raw.caller);
    for topic in &request.topics {
        let allowed = access.topic(&topic.name).and_then(|()| match cluster::is_internal(&topic.name) {
            true => Err(ErrorCode::InvalidTopicException),
            false => Ok(()),
        });
        for part in &topic.partitions {
            let replica = allowed.and_then(|()| access.find_replica(&topic.name, part.partition_index));
            let to = (part.offset != HIGH_WATERMARK).then_some(EndOffset(part.offset));
            trims.push(replica.map(|replica| (replica.clone(), to)));
        }
    }
    fx.jobs.push(Job::Trim(Trim { raw, trims }));
    Ok(())
}

/// How long a request may wait for the followers.
pub(crate) fn timeout(raw: &RawRequest) -> Span {
    let request = super::decode::<DeleteRecords>(raw);
    request.map_or(Span::ZERO, |request| Span::from_wire_millis(i64::from(request.timeout_ms)))
}

/// The response to a request whose partitions are all decided, in the order of the request.
pub(crate) fn response(
    view: &View,
    raw: &RawRequest,
    outcomes: Vec<Result<EndOffset, ErrorCode>>,
) -> Result<EncodedFrame, Malformed> {
    let request = super::decode::<DeleteRecords>(raw)?;
    let parts =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|part| (&topic.name, part)));
    let changes = parts.zip(&outcomes).map(|((topic, part), outcome)| {
        let offset = outcome.map_or(part.offset, |start| start.0);
        (
            format!("records of {:.249}-{} before {offset}", topic.as_str(), part.partition_index),
            outcome.err().unwrap_or(ErrorCode::None),
        )
    });
    audit::record(view, &raw.caller, wire::ApiKey::DeleteRecords, changes);
    let mut outcomes = outcomes.into_iter();
    let topics = request.topics.into_iter().map(|topic| {
        let result = |part: wire::delete_records::DeleteRecordsPartition| {
            let outcome = outcomes.next().unwrap_or(Err(ErrorCode::UnknownServerError));
            DeleteRecordsPartitionResult {
                partition_index: part.partition_index,
                low_watermark: outcome.map_or(-1, |low| low.0),
                error_code: outcome.err().unwrap_or(ErrorCode::None) as i16,
                ..DeleteRecordsPartitionResult::default()
            }
        };
        let partitions = topic.partitions.into_iter().map(result).collect();
        DeleteRecordsTopicResult { name: topic.name, partitions, ..DeleteRecordsTopicResult::default() }
    });
    let topics = topics.collect();
    super::encode::<DeleteRecords>(raw, DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() })
        .map(EncodedFrame::bytes)
}
