//! WriteTxnMarkers (27): appends transaction markers to partitions that this node leads. Transaction coordinators send it, and
//! admin clients that abort a hanging transaction. The response is sent when the markers are committed.

use super::access::Access;
use super::{Api, Malformed, Need, Operation, ResourceType, encode};
use crate::audit;
use crate::effects::{Effects, EncodedFrame, Mail, Owner, RawRequest};
use crate::transactions::Transactions;
use crate::view::View;
use base::Now;
use wire::ErrorCode;
use wire::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopic,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

pub(super) struct WriteTxnMarkers;

impl Api for WriteTxnMarkers {
    type Request = WriteTxnMarkersRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::ClusterAction, ResourceType::Cluster)
        .or(Operation::Alter, ResourceType::Cluster)];
}

pub(super) fn handle(
    owner: &mut Transactions,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<WriteTxnMarkers>(&raw)?;
    match Access::of::<WriteTxnMarkers>(owner.view(), &raw.caller).cluster() {
        Ok(()) => owner.write_markers(raw, request, now, fx),
        Err(code) => respond(owner.view(), &raw, refused(&request, code), fx),
    }
    Ok(())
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
    audit::record(view, &raw.caller, wire::ApiKey::WriteTxnMarkers, changes);
    let token = raw.token;
    let mail = match encode::<WriteTxnMarkers>(raw, response) {
        Ok(bytes) => Mail::Response { token, response: EncodedFrame::bytes(bytes) },
        Err(malformed) => Mail::Disconnect { token, reason: format!("{malformed:?}") },
    };
    fx.send_mail(Owner::Reactor(token.reactor), mail);
}

fn refused(request: &WriteTxnMarkersRequest, code: ErrorCode) -> WriteTxnMarkersResponse {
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
