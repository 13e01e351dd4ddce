//! Produce (0) from a node of this cluster (`Caller::of_copier`): records that it has copied from another cluster.
//!
//! They are stored as they are, with their offsets. The response has the offset after them instead of that of the first. A
//! partition without records has its copying ended: clients can write to it next. Its response has the offset after the last
//! copied record.
//!
//! A client that restores a backup sends the same requests, to topics that are being restored. It needs the permission of
//! RestoreMetadata besides that of Produce.

use super::restore_metadata::RestoreMetadata;
use super::{Access, Malformed, decode};
use crate::node::request::RawRequest;
use crate::node::view::View;
use crate::owner::effects::Effects;
use crate::protocol::produce::{Produce, accepted, failed, refused};
use crate::protocol::throttle_millis;
use crate::reactor::Reactor;
use crate::reactor::produce::delayed::{DelayedProduce, Part};
use base::{Now, PartitionIndex, Span};
use cluster::Topic;
use std::sync::Arc;
use wire::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use wire::{ErrorCode, Records};

/// The request while its partitions are written.
struct Copying<'a> {
    reactor: &'a mut Reactor,
    ticket: u64,
    now: Now,
    parts: Vec<Part>,
    fx: &'a mut Effects,
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = decode::<Produce>(&raw)?;
    let ticket = reactor.produces.next_ticket();
    let deadline = now.mono + Span::from_wire_millis(i64::from(request.timeout_ms));
    let throttle_time_ms = throttle_millis(reactor.throttle_produce(&raw));
    let view = reactor.view.clone();
    let mut copying = Copying { reactor, ticket, now, parts: Vec::new(), fx };
    let mut responses = Vec::new();
    for (at, data) in request.topic_data.into_iter().enumerate() {
        let topic = writable(&view, &raw, &data);
        let parts = data.partition_data.into_iter().enumerate();
        responses.push(TopicProduceResponse {
            name: data.name.detached(),
            topic_id: data.topic_id,
            partition_responses: parts.map(|(nth, part)| copying.partition(topic, (at, nth), part)).collect(),
            ..TopicProduceResponse::default()
        });
    }
    let parts = copying.parts;
    let response = ProduceResponse { responses, throttle_time_ms, ..ProduceResponse::default() };
    let waiting = DelayedProduce { raw: raw.without_body(), response, parts, deadline };
    reactor.delay_produce(ticket, waiting, fx);
    Ok(())
}

fn writable<'a>(
    view: &'a View,
    raw: &'a RawRequest,
    data: &TopicProduceData,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    if raw.caller.is_copier(raw.head.client_id.as_deref()) {
        return view.topic_of(&data.name, data.topic_id).ok_or(ErrorCode::UnknownTopicOrPartition);
    }
    Access::of::<RestoreMetadata>(view, &raw.caller).cluster()?;
    let topic = Access::of::<Produce>(view, &raw.caller).find_topic(&data.name, data.topic_id)?;
    view.image.is_being_restored(&topic.name).then_some(topic).ok_or(ErrorCode::InvalidRequest)
}

impl Copying<'_> {
    fn partition(
        &mut self,
        topic: Result<&Arc<Topic>, ErrorCode>,
        (topic_place, partition_place): (usize, usize),
        data: PartitionProduceData,
    ) -> PartitionProduceResponse {
        let index = data.index;
        let topic = match topic {
            Ok(topic) => topic,
            Err(code) => return refused(index, code),
        };
        let Some(replica) = self.reactor.view.replica(topic.id, PartitionIndex(index)).cloned() else {
            return refused(index, ErrorCode::NotLeaderOrFollower);
        };
        let waiter =
            self.reactor.owner().waiter(self.ticket, u32::try_from(self.parts.len()).unwrap_or(u32::MAX));
        let stored = match &data.records {
            Some(Records::Bytes(records)) if !records.is_empty() => replica.copy(records, self.now, waiter),
            Some(_) | None => replica.end_copying(self.now, waiter),
        };
        match stored {
            Ok(mut appended) => {
                self.reactor.shared.appended(&replica, &mut appended, self.now, self.fx);
                self.parts.push(Part {
                    topic: topic_place,
                    partition: partition_place,
                    waits: appended.waits,
                });
                accepted(index, &appended)
            }
            Err(error) => failed(index, error),
        }
    }
}
