//! Appends transaction markers to the partitions that this node leads, for a transaction coordinator here or on another node
//! (WriteTxnMarkers, API 27). The response is sent when the markers are committed.
//!
//! A marker for `__consumer_offsets` is passed to the group coordinator, which appends it and then applies or discards the
//! offsets of the transaction.

use super::Context;
use crate::node::request::RawRequest;
use crate::owner::Owner;
use crate::owner::mail::{GroupsMail, OffsetsMarker};
use base::PartitionIndex;
use cluster::OFFSETS_TOPIC;
use coordinator::Producer;
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::record::{EndTxn, EndTxnMarker};
use wire::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

/// Tickets from here on name markers, below them what the coordinators' own partitions wait for.
const FIRST_TICKET: u64 = 1 << 63;

/// True for the ticket of a marker.
pub(super) const fn is_ticket(ticket: u64) -> bool {
    ticket >= FIRST_TICKET
}

/// A request whose markers are all committed or refused.
#[derive(Debug)]
pub(super) struct Finished {
    /// The request of another node; `None` if this node's own coordinator has asked.
    pub(super) raw: Option<RawRequest>,
    /// The coordinator's number for the request.
    pub(super) number: u64,
    pub(super) response: WriteTxnMarkersResponse,
}

/// A request with markers that are not committed yet.
#[derive(Debug)]
struct Pending {
    finished: Finished,
    /// Where in the response the result of each part goes: marker, topic, partition.
    parts: Vec<[usize; 3]>,
    missing: usize,
}

/// All such requests. Each waits until its partitions have decided, which they do when they get another leader at the latest.
#[derive(Debug, Default)]
pub(super) struct MarkerWriter {
    waiting: BTreeMap<u64, Pending>,
    last: u64,
}

impl Pending {
    fn decide(&mut self, part: u32, code: ErrorCode) {
        let Some([marker, topic, partition]) = self.parts.get(part as usize).copied() else { return };
        let topics = &mut self.finished.response.markers[marker].topics;
        topics[topic].partitions[partition].error_code = code as i16;
        self.missing -= 1;
    }
}

impl MarkerWriter {
    /// Writes the markers of a request; returns it if there is nothing to wait for.
    pub(super) fn begin(
        &mut self,
        raw: Option<RawRequest>,
        number: u64,
        request: &WriteTxnMarkersRequest,
        cx: &mut Context<'_>,
    ) -> Option<Finished> {
        self.last += 1;
        let ticket = FIRST_TICKET | self.last;
        let is_coordinator = raw.as_ref().is_none_or(|raw| raw.caller.node.is_some());
        let mut parts = Vec::new();
        let mut markers = Vec::new();
        for (at, marker) in request.markers.iter().enumerate() {
            let mut topics = Vec::new();
            for topic in &marker.topics {
                let mut partitions = Vec::new();
                for index in &topic.partition_indexes {
                    let part = u32::try_from(parts.len()).unwrap_or(u32::MAX);
                    let written = write((marker, is_coordinator), (&topic.name, *index), (ticket, part), cx);
                    let place = [at, topics.len(), partitions.len()];
                    let error_code = written.err().unwrap_or(ErrorCode::None) as i16;
                    if written == Ok(false) {
                        parts.push(place);
                    }
                    partitions.push(WritableTxnMarkerPartitionResult {
                        partition_index: *index,
                        error_code,
                        ..WritableTxnMarkerPartitionResult::default()
                    });
                }
                let name = topic.name.detached();
                topics.push(WritableTxnMarkerTopicResult { name, partitions, ..Default::default() });
            }
            markers.push(WritableTxnMarkerResult {
                producer_id: marker.producer_id,
                topics,
                ..WritableTxnMarkerResult::default()
            });
        }
        let response = WriteTxnMarkersResponse { markers, ..WriteTxnMarkersResponse::default() };
        let finished = Finished { raw: raw.map(RawRequest::without_body), number, response };
        if parts.is_empty() {
            return Some(finished);
        }
        self.waiting.insert(ticket, Pending { finished, missing: parts.len(), parts });
        None
    }

    /// A marker is committed, or never will be.
    pub(super) fn safe(&mut self, ticket: u64, part: u32, is_committed: bool) -> Option<Finished> {
        let code = if is_committed { ErrorCode::None } else { ErrorCode::NotLeaderOrFollower };
        self.decided(ticket, part, code)
    }

    /// The result of a marker.
    pub(super) fn decided(&mut self, ticket: u64, part: u32, code: ErrorCode) -> Option<Finished> {
        let pending = self.waiting.get_mut(&ticket)?;
        pending.decide(part, code);
        if pending.missing > 0 {
            return None;
        }
        self.waiting.remove(&ticket).map(|pending| pending.finished)
    }
}

/// Writes a marker to a partition. True if it is committed already, false if it is to be waited for.
fn write(
    (marker, is_coordinator): (&WritableTxnMarker, bool),
    (topic, index): (&str, i32),
    (ticket, part): (u64, u32),
    cx: &mut Context<'_>,
) -> Result<bool, ErrorCode> {
    let index = PartitionIndex(index);
    let known = cx.view.image.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    known.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let replica = cx.view.replica(known.id, index).ok_or(ErrorCode::NotLeaderOrFollower)?;
    let producer = Producer::new(marker.producer_id, marker.producer_epoch);
    let version = i16::from(marker.transaction_version);
    let mut end = if marker.transaction_result { EndTxn::Commit } else { EndTxn::Abort };
    // An operator's marker is meant for the open transaction.
    if is_coordinator {
        let outcome =
            cx.fx.with_replica(|fx| replica.outcome_for((producer.id, producer.epoch), (end, version), fx));
        end = outcome.map_err(|error| error.code)?;
    }
    let end = EndTxnMarker { end, coordinator_epoch: marker.coordinator_epoch };
    if topic == OFFSETS_TOPIC {
        let marker = OffsetsMarker { ticket, part, shard: index, producer, marker: end };
        cx.fx.send(GroupsMail::EndTransaction(marker));
        return Ok(false);
    }
    let waiter = Owner::Transactions.waiter(ticket, part);
    let mut appended = replica
        .append_marker((producer.id, producer.epoch), end, version, cx.now, waiter)
        .map_err(|error| error.code)?;
    cx.shared.appended(replica, &mut appended, cx.now, cx.fx);
    Ok(!appended.waits)
}
