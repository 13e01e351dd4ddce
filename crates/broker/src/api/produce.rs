//! Produce (0): appends batches. The response is sent when the requested durability is reached.
//!
//! Version notes: advertised from 0 although 0–2 are refused, because librdkafka disables features that it needs if it
//! does not see them (KAFKA-18659). From version 13 on topics are named by id. From version 12 on the first records of
//! a transaction add their partition to it (KIP-890); before, the client has done so, and the coordinator verifies
//! that.

use super::access::Access;
use super::{Api, Malformed, Need, Operation, ResourceType, encode};
use crate::caller::COPIER;
use crate::effects::{Effects, EncodedFrame, RawRequest};
use crate::reactor::Reactor;
use crate::reactor::produce::{DelayedProduce, Part};
use crate::reactor::schema_checks::SchemaVerdicts;
use crate::reactor::verification::{Unverified, UnverifiedPartition, VerificationResults};
use crate::transactions::AddOrVerify;
use crate::view::{BrokerEndpoint, View};
use base::{Now, PartitionIndex, Span};
use bytes::Bytes;
use cluster::{AUDIT_TOPIC, Topic};
use coordinator::Producer;
use core::ops::RangeInclusive;
use replica::{Acks, Appended, ProduceError, ProduceParams, Verification};
use std::sync::Arc;
use wire::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceData,
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use wire::record::BatchHeader;
use wire::{ErrorCode, Records};

pub(crate) struct Produce;

const _: () = assert!(*<ProduceRequest as wire::Request>::VERSIONS.end() == *Produce::SERVED.end());

impl Api for Produce {
    type Request = ProduceRequest;
    const NEEDS: &'static [Need] = &[
        Need::new(Operation::Write, ResourceType::Topic),
        Need::new(Operation::Write, ResourceType::TransactionalId).only("with a transactional id"),
    ];
    const SERVED: RangeInclusive<i16> = 3..=13;
    const ADVERTISED: RangeInclusive<i16> = 0..=13;

    fn downgrade(version: i16, response: &mut ProduceResponse) {
        // Before version 10 responses did not name the leader (KIP-951).
        if version < 10 {
            response.node_endpoints.clear();
        }
    }
}

pub(super) fn handle(
    reactor: &mut Reactor,
    raw: RawRequest,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    if raw.caller.node.is_some() && raw.head.client_id.as_deref() == Some(COPIER) {
        return super::copied_records::handle(reactor, raw, now, fx);
    }
    let Some(raw) = reactor.unless_verifying(raw) else { return Ok(()) };
    let request = super::decode::<Produce>(&raw)?;
    let verdicts = match reactor.check_schemas(&request, &raw, now) {
        Ok(verdicts) => verdicts,
        Err(schemas) => {
            reactor.look_up_schemas(raw, schemas, fx);
            return Ok(());
        }
    };
    match reactor.unless_dead_letters(raw, verdicts, fx) {
        Some((raw, verdicts)) => verify(reactor, raw, request, verdicts, now, fx),
        None => Ok(()),
    }
}

/// Continues a request whose dead letters are stored. If they could not be, the client has to send it again.
pub(crate) fn resume_after_dead_letters(
    reactor: &mut Reactor,
    raw: RawRequest,
    (verdicts, is_written): (SchemaVerdicts, bool),
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<Produce>(&raw)?;
    if is_written {
        return verify(reactor, raw, request, verdicts, now, fx);
    }
    append_records(reactor, raw, request, (Some(Err(ErrorCode::RequestTimedOut)), verdicts), now, fx)
}

/// Has the transaction verified if there is one, and appends the records.
fn verify(
    reactor: &mut Reactor,
    raw: RawRequest,
    request: ProduceRequest,
    verdicts: SchemaVerdicts,
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    match transaction(reactor, &raw, &request) {
        Ok(None) => append_records(reactor, raw, request, (None, verdicts), now, fx),
        Ok(Some(first)) => {
            reactor.verify_transaction(raw, Unverified { verdicts, ..first }, fx);
            Ok(())
        }
        Err(code) => append_records(reactor, raw, request, (Some(Err(code)), verdicts), now, fx),
    }
}

/// The partitions that the transaction coordinator has to verify first: those without earlier records of the
/// transaction.
fn transaction(
    reactor: &Reactor,
    raw: &RawRequest,
    request: &ProduceRequest,
) -> Result<Option<Unverified>, ErrorCode> {
    let access = Access::of::<Produce>(&reactor.view, &raw.caller);
    if let Some(id) = &request.transactional_id {
        access.transactional_id(id)?;
    }
    let mut producer = None;
    let mut partitions = Vec::new();
    for data in &request.topic_data {
        let topic = access.find_topic(&data.name, data.topic_id);
        for part in &data.partition_data {
            let Some(Records::Bytes(records)) = &part.records else { continue };
            // Invalid batches are refused later, with their partition.
            let Ok(header) = BatchHeader::decode(records) else { continue };
            if !header.attributes.is_transactional() {
                continue;
            }
            let own = Producer::new(header.producer_id, header.producer_epoch);
            if request.transactional_id.is_none() {
                return Err(ErrorCode::TransactionalIdAuthorizationFailed);
            }
            if *producer.get_or_insert(own) != own {
                return Err(ErrorCode::InvalidProducerIdMapping);
            }
            let Ok(topic) = topic else { continue };
            let replica = reactor.view.replica(topic.id, PartitionIndex(part.index));
            if let Some(guard) = replica
                .and_then(|replica| replica.start_verification(own.id, own.epoch, header.base_sequence))
            {
                partitions.push(UnverifiedPartition {
                    topic: topic.id,
                    name: topic.name.clone(),
                    index: part.index,
                    guard,
                });
            }
        }
    }
    let Some((producer, id)) = producer.zip(request.transactional_id.as_ref()) else { return Ok(None) };
    if partitions.is_empty() {
        return Ok(None);
    }
    // For newer clients the broker adds the partition.
    let what = if raw.head.version >= ADDS_PARTITIONS { AddOrVerify::Add } else { AddOrVerify::Verify };
    let verdicts = SchemaVerdicts::default();
    Ok(Some(Unverified { id: id.as_str().into(), producer, what, partitions, verdicts }))
}

/// The first version whose clients do not add partitions to a transaction themselves (KIP-890).
const ADDS_PARTITIONS: i16 = 12;
/// The first version whose clients know TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE: i16 = 11;

/// The error code for the client if the verification of its transaction fails.
#[expect(clippy::wildcard_enum_match_arm, reason = "Kafka's codes are many, these are the exceptions")]
fn refusal_of(code: ErrorCode, version: i16) -> Option<ErrorCode> {
    match code {
        ErrorCode::None => None,
        ErrorCode::ProducerFenced => Some(ErrorCode::InvalidProducerEpoch),
        ErrorCode::TransactionAbortable if version < KNOWS_ABORTABLE => Some(ErrorCode::InvalidTxnState),
        // The client tries again.
        ErrorCode::ConcurrentTransactions
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::NotCoordinator
        | ErrorCode::UnknownTopicOrPartition => Some(ErrorCode::NotEnoughReplicas),
        code => Some(code),
    }
}

/// Continues a request whose transaction has been verified.
pub(crate) fn resume(
    reactor: &mut Reactor,
    raw: RawRequest,
    (replies, verdicts): (&VerificationResults, SchemaVerdicts),
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let request = super::decode::<Produce>(&raw)?;
    append_records(reactor, raw, request, (Some(Ok(replies)), verdicts), now, fx)
}

/// Appends the records of a request. `answered` is the result of the verification, or the error for the whole request;
/// `verdicts` is that of the checks against schemas.
fn append_records(
    reactor: &mut Reactor,
    raw: RawRequest,
    request: ProduceRequest,
    (answered, verdicts): (Option<Result<&VerificationResults, ErrorCode>>, SchemaVerdicts),
    now: Now,
    fx: &mut Effects,
) -> Result<(), Malformed> {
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
    let refused = answered.and_then(Result::err).or(acks.err());
    let replies = answered.and_then(Result::ok);
    let version = raw.head.version;
    let throttle_time_ms = super::throttle_millis(reactor.throttle_produce(&raw));
    let is_node = raw.caller.node.is_some();
    let parts = Vec::new();
    let mut turn =
        Execution { reactor, now, ticket, parts, refused, replies, verdicts, version, is_node, fx };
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
    Ok(())
}

/// With acks=0 there is no response; after an error the connection is closed, as in Kafka.
fn without_ack(
    reactor: &mut Reactor,
    raw: &RawRequest,
    response: &ProduceResponse,
    fx: &mut Effects,
) -> Result<(), Malformed> {
    let failed = |part: &PartitionProduceResponse| part.error_code != 0;
    if response.responses.iter().flat_map(|topic| &topic.partition_responses).any(failed) {
        fx.close.push(raw.token.conn);
        return Ok(());
    }
    reactor.complete(raw.token, EncodedFrame::default(), fx);
    Ok(())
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
        let topic = access.find_topic(&data.name, data.topic_id);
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
        let Some(replica) = self.reactor.view.replica(topic.id, PartitionIndex(index)).cloned() else {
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
        match replica.produce(&records, params, self.now, waiter, &mut self.reactor.decompressor) {
            Ok(mut produced) => {
                self.reactor.shared.appended(&replica, &mut produced, self.now, self.fx);
                self.parts.push(Part { topic: place.0, partition: place.1, waits: produced.waits });
                accepted(index, &produced)
            }
            Err(error) => failed(index, error),
        }
    }
}

fn check_partition(topic: &Topic, index: i32, is_node: bool) -> Option<ErrorCode> {
    // Only coordinators write to internal topics, and all nodes to the audit topic.
    if topic.is_internal() && !(is_node && *topic.name == *AUDIT_TOPIC) {
        return Some(ErrorCode::InvalidTopicException);
    }
    topic.partition(PartitionIndex(index)).is_none().then_some(ErrorCode::UnknownTopicOrPartition)
}

pub(super) fn accepted(index: i32, produced: &Appended) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        base_offset: produced.base.0,
        log_append_time_ms: produced.log_append_time.map_or(-1, |time| time.0),
        log_start_offset: produced.log_start.0,
        ..PartitionProduceResponse::default()
    }
}

pub(super) fn refused(index: i32, code: ErrorCode) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: code as i16,
        base_offset: -1,
        ..PartitionProduceResponse::default()
    }
}

pub(super) fn failed(index: i32, error: ProduceError) -> PartitionProduceResponse {
    if error.code == ErrorCode::NotLeaderOrFollower {
        return refused(index, error.code);
    }
    let record = |(batch_index, message): (i32, String)| BatchIndexAndErrorMessage {
        batch_index,
        batch_index_error_message: Some(message.into()),
        ..BatchIndexAndErrorMessage::default()
    };
    PartitionProduceResponse {
        log_start_offset: error.log_start.map_or(-1, |start| start.0),
        record_errors: error.records.into_iter().map(record).collect(),
        error_message: error.message.map(Into::into),
        ..refused(index, error.code)
    }
}

/// Encodes the response of a request whose partitions are all decided.
pub(crate) fn response(
    view: &View,
    raw: &RawRequest,
    mut response: ProduceResponse,
) -> Result<EncodedFrame, Malformed> {
    response.node_endpoints = name_leaders(view, &raw.caller.listener, &mut response.responses);
    encode::<Produce>(raw, response).map(EncodedFrame::bytes)
}

/// Adds the leaders of partitions that this broker does not lead (KIP-951).
fn name_leaders(view: &View, listener: &str, responses: &mut [TopicProduceResponse]) -> Vec<NodeEndpoint> {
    let mut endpoints: Vec<NodeEndpoint> = Vec::new();
    for topic in responses {
        let is_elsewhere =
            |part: &&mut PartitionProduceResponse| part.error_code == ErrorCode::NotLeaderOrFollower as i16;
        for part in topic.partition_responses.iter_mut().filter(is_elsewhere) {
            let known = view.topic_of(&topic.name, topic.topic_id);
            let leads = known.and_then(|known| view.leader_of(known, PartitionIndex(part.index)));
            let Some((leader, epoch)) = leads else { continue };
            part.current_leader = LeaderIdAndEpoch {
                leader_id: leader.map_or(-1, |id| id.0),
                leader_epoch: epoch.0,
                ..LeaderIdAndEpoch::default()
            };
            let leader = leader.and_then(|leader| view.endpoint_of(leader, listener));
            let is_new = |leader: &BrokerEndpoint<'_>| endpoints.iter().all(|e| e.node_id != leader.id.0);
            endpoints.extend(leader.filter(is_new).map(node_endpoint));
        }
    }
    endpoints
}

fn node_endpoint(endpoint: BrokerEndpoint<'_>) -> NodeEndpoint {
    NodeEndpoint {
        node_id: endpoint.id.0,
        host: endpoint.host.into(),
        port: i32::from(endpoint.port),
        rack: endpoint.rack.map(Into::into),
        ..NodeEndpoint::default()
    }
}
