//! ShareFetch (78): a member of a share group acknowledges records, and acquires more (KIP-932).
//!
//! Version notes: version 2 adds the renewal of locks (KIP-1222) and an exact limit of records (KIP-1206).

use super::share_requests::{add_batch, by_topic, code_of, endpoints, leader_for, session_of};
use super::{Api, Malformed, Need};
use crate::groups::share::{Context, FetchLimits, NEEDS, Queues, ShareRequest, ShareResponse};
use crate::node::request::{EncodedFrame, Fragment, RawRequest};
use crate::node::view::{BrokerEndpoint, View};
use crate::protocol::{frame, throttle_millis};
use base::{PartitionIndex, Span, TopicId};
use std::collections::BTreeMap;
use wire::share_fetch::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchRequest, ShareFetchResponse,
    ShareFetchableTopicResponse,
};
use wire::{ErrorCode, Records};

pub(super) struct ShareFetch;

impl Api for ShareFetch {
    type Request = ShareFetchRequest;
    const NEEDS: &'static [Need] = NEEDS;
}

pub(super) fn handle(queues: &mut Queues, raw: RawRequest, cx: &mut Context<'_>) -> Result<(), Malformed> {
    match share_request(cx.view, &raw, &super::decode::<ShareFetch>(&raw)?) {
        Ok(request) => queues.begin(raw, request, cx),
        Err(code) => cx.fx.respond(
            raw.token,
            respond(cx.view, &raw, ShareResponse { error: Some(code), ..Default::default() }),
        ),
    }
    Ok(())
}

fn share_request(
    view: &View,
    raw: &RawRequest,
    request: &ShareFetchRequest,
) -> Result<ShareRequest, ErrorCode> {
    let (group, member) = session_of(view, raw, request.group_id.as_ref(), request.member_id.as_ref())?;
    let amounts = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    if (request.is_renew_ack && amounts != [0; 4]) || !(0..=1).contains(&request.share_acquire_mode) {
        return Err(ErrorCode::InvalidRequest);
    }
    let (mut added, mut acknowledgements) = (Vec::new(), BTreeMap::new());
    for (topic, partition) in
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)))
    {
        let part = (TopicId(topic.topic_id), PartitionIndex(partition.partition_index));
        added.push(part);
        for it in &partition.acknowledgement_batches {
            add_batch(
                &mut acknowledgements,
                part,
                (it.first_offset, it.last_offset, &it.acknowledge_types),
                request.is_renew_ack,
            );
        }
    }
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten = forgotten.flat_map(|topic| {
        topic.partitions.iter().map(|index| (TopicId(topic.topic_id), PartitionIndex(*index)))
    });
    let [_, bytes_min, bytes_max, records_max] = amounts.map(|amount| u64::try_from(amount).unwrap_or(0));
    let (wait_max, is_exact) =
        (Span::from_wire_millis(request.max_wait_ms.into()), request.share_acquire_mode == 1);
    let limits = (!request.is_renew_ack).then_some(FetchLimits {
        wait_max,
        bytes_min,
        bytes_max,
        records_max,
        is_exact,
    });
    let epoch = request.share_session_epoch;
    Ok(ShareRequest {
        group,
        member,
        epoch,
        acknowledgements,
        added,
        forgotten: forgotten.collect(),
        limits,
        respond,
    })
}

fn respond(view: &View, raw: &RawRequest, response: ShareResponse) -> Result<EncodedFrame, Malformed> {
    let endpoint = |it: BrokerEndpoint<'_>| NodeEndpoint {
        node_id: it.id.0,
        host: it.host.into(),
        port: it.port.into(),
        rack: it.rack.map(Into::into),
        ..NodeEndpoint::default()
    };
    let node_endpoints = endpoints(view, raw, &response).into_iter().map(endpoint).collect();
    let mut records = Vec::new();
    let partitions = response.partitions.into_iter().map(|(part, outcome)| {
        let acquired = outcome.acquired.iter().map(|(range, count)| AcquiredRecords {
            first_offset: range.start,
            last_offset: range.end - 1,
            delivery_count: *count,
            ..AcquiredRecords::default()
        });
        let leader = leader_for(view, part, outcome.fetch_error.or(outcome.acknowledge_error));
        let leader = leader.map(|(id, epoch)| LeaderIdAndEpoch {
            leader_id: id.0,
            leader_epoch: epoch.0,
            ..Default::default()
        });
        let mut data = PartitionData {
            partition_index: part.1.0,
            error_code: code_of(outcome.fetch_error),
            acknowledge_error_code: code_of(outcome.acknowledge_error),
            current_leader: leader.unwrap_or_default(),
            records: Some(Records::Bytes(bytes::Bytes::new())),
            acquired_records: acquired.collect(),
            ..PartitionData::default()
        };
        if let Ok(length @ 1..) = u32::try_from(outcome.records.len()) {
            data.records = Some(Records::Elsewhere { length });
            records.push(Fragment::Bytes(outcome.records));
        }
        (part, data)
    });
    let topic = |(id, partitions): (TopicId, _)| ShareFetchableTopicResponse {
        topic_id: id.0,
        partitions,
        ..Default::default()
    };
    let response = ShareFetchResponse {
        error_code: code_of(response.error),
        acquisition_lock_timeout_ms: throttle_millis(response.lock_duration),
        responses: by_topic(partitions).into_iter().map(topic).collect(),
        node_endpoints,
        ..ShareFetchResponse::default()
    };
    frame::encode_fragments::<ShareFetchRequest>(raw, &response, records)
}
