//! Appends the records of a Produce request, once its schemas and its transaction are verified.

use super::PendingProduce;
use super::delayed::{DelayedProduce, Part};
use super::schema_checks::SchemaVerdicts;
use super::verification::VerificationResults;
use crate::limits::Limit;
use crate::node::request::{EncodedFrame, RawRequest, Validations};
use crate::owner::effects::Effects;
use crate::protocol::produce::{ADDS_PARTITIONS, Produce, accepted, failed, refusal_of, refused};
use crate::protocol::{Access, throttle_millis};
use crate::reactor::Reactor;
use base::{Now, PartitionIndex, Span};
use bytes::Bytes;
use cluster::{AUDIT_TOPIC, IDEMPOTENCY_KEYS_TOPIC, Topic};
use replica::{Acks, ProduceParams, Verification};
use std::sync::Arc;
use wire::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use wire::{ErrorCode, Records};

/// Appends the records of a request. `verified` has the result of the verification for the partitions that needed one, or
/// the error for the whole request.
pub(super) fn append_records(
    reactor: &mut Reactor,
    PendingProduce { mut raw, request }: PendingProduce,
    verdicts: SchemaVerdicts,
    verified: Result<&VerificationResults, ErrorCode>,
    now: Now,
    fx: &mut Effects,
) {
    let acks = match request.acks {
        0 => Ok(Acks::None),
        1 => Ok(Acks::Leader),
        -1 => Ok(Acks::All),
        _ => Err(ErrorCode::InvalidRequiredAcks),
    };
    let timeout = Span::from_wire_millis(i64::from(request.timeout_ms));
    let ticket = reactor.produces.next_ticket();
    let view = reactor.view.clone();
    let access = Access::of::<Produce>(&view, &raw.caller);
    let refused = verified.err().or(acks.err());
    let replies = verified.ok();
    let version = raw.head.version;
    let throttle_time_ms = throttle_millis(reactor.throttle_produce(&raw));
    let is_node = raw.caller.node.is_some();
    let (parts, batches) = (Vec::new(), core::mem::take(&mut raw.checks.batches));
    let mut turn =
        Execution { reactor, now, ticket, parts, refused, replies, verdicts, batches, version, is_node, fx };
    let acks_or_none = acks.unwrap_or(Acks::None);
    let topics = request.topic_data.into_iter().enumerate();
    let responses = topics.map(|(at, topic)| turn.topic(&access, at, topic, acks_or_none)).collect();
    let parts = turn.parts;
    let response = ProduceResponse { responses, throttle_time_ms, ..ProduceResponse::default() };
    if acks == Ok(Acks::None) {
        return without_ack(reactor, &raw, &response, fx);
    }
    // The records have been appended: the response needs only the header.
    let raw = raw.without_body();
    let waiting = DelayedProduce { raw, response, parts, deadline: now.mono + timeout };
    reactor.delay_produce(ticket, waiting, fx);
}

/// With acks=0 there is no response; after an error the connection is closed, as in Kafka.
fn without_ack(reactor: &mut Reactor, raw: &RawRequest, response: &ProduceResponse, fx: &mut Effects) {
    let failed = |part: &PartitionProduceResponse| part.error_code != 0;
    if response.responses.iter().flat_map(|topic| &topic.partition_responses).any(failed) {
        reactor.shared.counters.answered_produce(response);
        fx.close.push(raw.token.conn);
        return;
    }
    reactor.complete(raw.token, EncodedFrame::default(), fx);
}

/// The state while one request is handled.
struct Execution<'a> {
    reactor: &'a mut Reactor,
    now: Now,
    ticket: u64,
    /// The partitions that the response waits for.
    parts: Vec<Part>,
    refused: Option<ErrorCode>,
    /// The result of the verification.
    replies: Option<&'a VerificationResults>,
    /// The result of the checks against schemas.
    verdicts: SchemaVerdicts,
    batches: Validations,
    version: i16,
    /// Whether another node has sent the request.
    is_node: bool,
    fx: &'a mut Effects,
}

impl Execution<'_> {
    fn topic(
        &mut self,
        access: &Access<'_>,
        at: usize,
        data: TopicProduceData,
        acks: Acks,
    ) -> TopicProduceResponse {
        let topic = access
            .find_topic(&data.name, data.topic_id)
            .and_then(|topic| access.check_job_state(&topic.name).map(|()| topic));
        let parts = data.partition_data.into_iter().enumerate();
        let partition_responses = parts.map(|(nth, part)| match topic {
            Ok(topic) => self.partition(topic, (at, nth), part, acks),
            Err(code) => refused(part.index, code),
        });
        let partition_responses = partition_responses.collect();
        TopicProduceResponse {
            // A waiting response must not keep the request's records in memory.
            name: data.name.detached(),
            topic_id: data.topic_id,
            partition_responses,
            ..TopicProduceResponse::default()
        }
    }

    fn partition(
        &mut self,
        topic: &Arc<Topic>,
        place: (usize, usize),
        data: PartitionProduceData,
        acks: Acks,
    ) -> PartitionProduceResponse {
        let index = data.index;
        let reply = self.replies.and_then(|replies| replies.get(&(topic.id, index)));
        let refused_by_coordinator = reply.and_then(|(_, code)| refusal_of(*code, self.version));
        let refusal =
            self.refused.or_else(|| check_partition(topic, index, self.is_node)).or(refused_by_coordinator);
        if let Some(code) = refusal {
            return refused(index, code);
        }
        if let Some(error) = self.verdicts.refused.remove(&place) {
            return failed(index, error);
        }
        let replica = self.reactor.view.replica(topic.id, PartitionIndex(index)).cloned();
        let Some(replica) = replica.filter(|_| !self.reactor.may_have_lost(topic, index)) else {
            return refused(index, ErrorCode::NotLeaderOrFollower);
        };
        let records = match data.records {
            Some(Records::Bytes(bytes)) => bytes,
            Some(Records::Elsewhere { .. }) | None => Bytes::new(),
        };
        let part = u32::try_from(self.parts.len()).unwrap_or(u32::MAX);
        let waiter = self.reactor.owner().waiter(self.ticket, part);
        let dropped = self.verdicts.dropped.remove(&place).unwrap_or_default();
        let params = ProduceParams {
            dropped: &dropped,
            acks,
            verification: reply.map_or(Verification::Nothing, |(guard, _)| Verification::Guard(*guard)),
            is_strict: self.version >= ADDS_PARTITIONS && reply.is_some(),
        };
        match replica.produce(
            &records,
            params,
            self.now,
            waiter,
            self.batches.remove(&place).map(|it| it.result),
        ) {
            Ok(mut produced) => {
                self.reactor.shared.appended(&replica, &mut produced, self.now, self.fx);
                self.parts.push(Part { topic: place.0, partition: place.1, waits: produced.waits });
                accepted(index, &produced)
            }
            Err(error) => {
                if [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge].contains(&error.code) {
                    self.reactor.shared.limits.note(Limit::BatchSize);
                }
                failed(index, error)
            }
        }
    }
}

fn check_partition(topic: &Topic, index: i32, is_node: bool) -> Option<ErrorCode> {
    // Only coordinators write to internal topics, and all nodes to those without a coordinator.
    if topic.is_internal() && !(is_node && [AUDIT_TOPIC, IDEMPOTENCY_KEYS_TOPIC].contains(&&*topic.name)) {
        return Some(ErrorCode::InvalidTopicException);
    }
    topic.partition(PartitionIndex(index)).is_none().then_some(ErrorCode::UnknownTopicOrPartition)
}
