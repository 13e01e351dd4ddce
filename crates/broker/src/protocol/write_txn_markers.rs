//! WriteTxnMarkers (27): appends transaction markers to partitions that this node leads. Transaction coordinators send it, and
//! admin clients that abort a hanging transaction. The response is sent when the markers are committed.

use super::{Api, Need, Operation, ResourceType, encode};
use crate::node::request::{EncodedFrame, RawRequest};
use crate::node::view::View;
use crate::owner::effects::Effects;
use wire::ErrorCode;
use wire::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopic,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

pub(crate) struct WriteTxnMarkers;

impl Api for WriteTxnMarkers {
    type Request = WriteTxnMarkersRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::ClusterAction, ResourceType::Cluster)
        .or(Operation::Alter, ResourceType::Cluster)];
}

/// Responds to a request whose markers are all decided.
pub(crate) fn respond(view: &View, raw: &RawRequest, response: WriteTxnMarkersResponse, fx: &mut Effects) {
    let changes = response.markers.iter().map(|marker| {
        let mut codes = marker.topics.iter().flat_map(|topic| &topic.partitions).map(|part| part.error_code);
        (
            format!("transaction of producer {}", marker.producer_id),
            codes.find_map(super::refusal).unwrap_or(ErrorCode::None),
        )
    });
    view.audit(&raw.caller, wire::ApiKey::WriteTxnMarkers, changes);
    fx.respond(raw.token, encode::<WriteTxnMarkers>(raw, response).map(EncodedFrame::bytes));
}

pub(crate) fn refused(request: &WriteTxnMarkersRequest, code: ErrorCode) -> WriteTxnMarkersResponse {
    let topic = |topic: &WritableTxnMarkerTopic| {
        let part = |index: &i32| WritableTxnMarkerPartitionResult {
            partition_index: *index,
            error_code: code as i16,
            ..WritableTxnMarkerPartitionResult::default()
        };
        WritableTxnMarkerTopicResult {
            name: topic.name.clone(),
            partitions: topic.partition_indexes.iter().map(part).collect(),
            ..WritableTxnMarkerTopicResult::default()
        }
    };
    let marker = |marker: &WritableTxnMarker| WritableTxnMarkerResult {
        producer_id: marker.producer_id,
        topics: marker.topics.iter().map(topic).collect(),
        ..WritableTxnMarkerResult::default()
    };
    WriteTxnMarkersResponse {
        markers: request.markers.iter().map(marker).collect(),
        ..WriteTxnMarkersResponse::default()
    }
}
