//! DeleteRecords (21): advance a partition's log start offset. The response is sent when the in-sync replicas have done
//! so.

use super::{Api, Malformed, Need, Operation, ResourceType};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::view::View;
use base::{EndOffset, Span};
use wire::ErrorCode;
use wire::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopicResult,
};

pub(crate) struct DeleteRecords;

impl Api for DeleteRecords {
    type Request = DeleteRecordsRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Delete, ResourceType::Topic)];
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
    view.audit(&raw.caller, wire::ApiKey::DeleteRecords, changes);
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
