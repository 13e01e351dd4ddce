//! Requests to the controller. They are decided here if this node is the controller; otherwise they are sent to the
//! controller, or kept until there is one.

use super::Metadata;
use crate::node::request::{EncodedFrame, RawRequest};
use crate::owner::Owner;
use crate::owner::effects::Effects;
use crate::owner::mail::ReactorMail;
use crate::peer::Links;
use crate::protocol::allocate_producer_ids::AllocateProducerIds;
use crate::protocol::alter_partition::AlterPartition;
use crate::protocol::assign_replicas_to_dirs::AssignReplicasToDirs;
use crate::protocol::broker_heartbeat::BrokerHeartbeat;
use crate::protocol::broker_registration::BrokerRegistration;
use crate::protocol::create_topics::CreateTopics;
use crate::protocol::envelope::refuse as refuse_envelope;
use crate::protocol::{CONTROLLER_BYTES_MAX, ResponseOf, ToController, refused, schema_ids};
use base::{BrokerId, Instant, Now, Span, hit};
use bytes::{BufMut, Bytes, BytesMut};
use cluster::controller::{Command, Reply as ControllerReply};
use std::collections::{BTreeMap, VecDeque};
use wire::envelope::EnvelopeResponse;
use wire::{ErrorCode, Message as _, Reader};

/// How long a request may take, including the time without a controller.
const REQUEST_TIMEOUT: Span = Span::from_secs(15);
/// The pause before a request is sent again that reached a node which is not the controller.
const RETRY_BACKOFF: Span = Span::from_millis(20);

/// The origin of a request to the controller, which receives the reply.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each request of a client")]
pub(super) enum Requester {
    /// A client, or another node.
    Client(RawRequest),
    /// Another owner of this node.
    Owner { from: Owner, ticket: u64 },
    /// This broker's registration and heartbeats.
    Registration,
    /// The controller itself: expired broker sessions and the balance of replicas.
    Controller,
}

/// What a request to the controller consists of.
#[derive(Clone, Debug)]
pub(super) enum Payload {
    /// A command.
    Command(Command),
    /// The client's request, still encoded.
    Request,
}

#[derive(Debug)]
struct PendingRequest {
    requester: Requester,
    payload: Payload,
    /// When the request may be sent at the earliest.
    not_before: Instant,
    /// When the request fails.
    deadline: Instant,
}

/// Decodes the response of another node.
type Read = fn(&mut Reader, i16) -> Option<ControllerReply>;

#[derive(Debug)]
struct InFlightRequest {
    node: BrokerId,
    request: PendingRequest,
    /// `None` for a client's request: its response is passed on without decoding it.
    read: Option<Read>,
}

/// Requests that this node cannot decide. Bounded by the requests in flight and the owners of this node.
#[derive(Debug, Default)]
pub(super) struct Forwarding {
    waiting: VecDeque<PendingRequest>,
    in_flight: BTreeMap<i32, InFlightRequest>,
}

impl Forwarding {
    /// The link to the controller also carries heartbeats, so large requests of clients take turns.
    fn has_room_for(&self, request: &PendingRequest) -> bool {
        const SMALL_BYTES: usize = 1 << 10;
        let bytes = |request: &PendingRequest| {
            if let Requester::Client(raw) = &request.requester { raw.body.len() } else { 0 }
        };
        bytes(request) <= SMALL_BYTES
            || self.in_flight.values().map(|sent| bytes(&sent.request)).sum::<usize>() < CONTROLLER_BYTES_MAX
    }
}

impl Metadata {
    /// True if this node is the controller.
    pub(crate) const fn is_controller(&self) -> bool {
        self.controller.is_active()
    }

    /// Forwards a request that only the controller can answer.
    pub(crate) fn forward(&mut self, now: Now, raw: RawRequest, fx: &mut Effects) {
        self.submit(now, Requester::Client(raw), Payload::Request, fx);
    }

    /// Decides a command here, or sends it to the controller.
    pub(super) fn submit(&mut self, now: Now, requester: Requester, payload: Payload, fx: &mut Effects) {
        let deadline = now.mono + REQUEST_TIMEOUT;
        self.submit_pending(now, PendingRequest { requester, payload, not_before: now.mono, deadline }, fx);
    }

    fn submit_pending(&mut self, now: Now, request: PendingRequest, fx: &mut Effects) {
        if self.controller.is_active() {
            let PendingRequest { requester, payload, .. } = request;
            return match (requester, payload) {
                (requester, Payload::Command(command)) => self.decide(now, requester, command, fx),
                (Requester::Client(raw), Payload::Request) => self.carry_out(now, raw, fx),
                (
                    Requester::Owner { .. } | Requester::Registration | Requester::Controller,
                    Payload::Request,
                ) => {}
            };
        }
        if let Requester::Client(raw) = &request.requester
            && raw.envelope.is_some()
        {
            // Another node has forwarded it already: that node finds the controller.
            return self.fail(now, request, fx);
        }
        let node = self.controller_node().filter(|node| self.peers.links.is_up(*node));
        match node {
            Some(_) if request.not_before <= now.mono && !self.forwarding.has_room_for(&request) => {
                self.retry_later(now, request, fx)
            }
            Some(node) if request.not_before <= now.mono => self.send_to_controller(now, node, request, fx),
            Some(_) | None => self.forwarding.waiting.push_back(request),
        }
    }

    fn send_to_controller(&mut self, now: Now, node: BrokerId, request: PendingRequest, fx: &mut Effects) {
        let links = &mut self.peers.links;
        let sent = match (&request.requester, &request.payload) {
            (Requester::Client(raw), Payload::Request) => {
                send_envelope(links, node, raw, fx).map(|number| (number, None))
            }
            (_, Payload::Command(command)) => {
                send_command(links, node, command, fx).map(|(number, read)| (number, Some(read)))
            }
            (Requester::Owner { .. } | Requester::Registration | Requester::Controller, Payload::Request) => {
                None
            }
        };
        match sent {
            Some((number, read)) => {
                self.forwarding.in_flight.insert(number, InFlightRequest { node, request, read });
            }
            // Other commands are issued by the controller only.
            None => self.fail(now, request, fx),
        }
    }

    /// Handles a response of the controller on another node.
    pub(super) fn controller_response(
        &mut self,
        now: Now,
        number: i32,
        version: i16,
        mut body: Reader,
        fx: &mut Effects,
    ) {
        let Some(InFlightRequest { request, read, .. }) = self.forwarding.in_flight.remove(&number) else {
            return;
        };
        match (read, request.requester) {
            (None, Requester::Client(raw)) => {
                self.envelope_response(now, raw, request.deadline, (version, &mut body), fx)
            }
            (Some(read), requester) => match read(&mut body, version) {
                Some(reply) if is_not_controller(&reply) => {
                    self.retry_later(now, PendingRequest { requester, ..request }, fx);
                }
                Some(reply) => self.deliver(now, requester, reply, fx),
                None => self.fail(now, PendingRequest { requester, ..request }, fx),
            },
            (None, Requester::Owner { .. } | Requester::Registration | Requester::Controller) => {}
        }
    }

    fn envelope_response(
        &mut self,
        now: Now,
        raw: RawRequest,
        deadline: Instant,
        (version, body): (i16, &mut Reader),
        fx: &mut Effects,
    ) {
        let opened = EnvelopeResponse::decode(body, version).ok();
        match opened {
            Some(EnvelopeResponse { error_code: 0, response_data: Some(data), .. }) => {
                let (token, response) = (raw.token, EncodedFrame::bytes(framed(&data)));
                fx.send_to_reactor(token.reactor, ReactorMail::Response { token, response });
            }
            Some(reply) if reply.error_code == ErrorCode::NotController.code() => {
                let request = PendingRequest {
                    requester: Requester::Client(raw),
                    payload: Payload::Request,
                    not_before: now.mono,
                    deadline,
                };
                self.retry_later(now, request, fx);
            }
            Some(_) | None => fx.disconnect(raw.token, "the controller could not read it".into()),
        }
    }

    fn retry_later(&mut self, now: Now, request: PendingRequest, fx: &mut Effects) {
        hit!(controller_request_retried);
        let not_before = now.mono + RETRY_BACKOFF;
        fx.wake(not_before);
        self.forwarding.waiting.push_back(PendingRequest { not_before, ..request });
    }

    /// This node is not the controller any more: submits the request to the next one.
    pub(super) fn resubmit(&mut self, now: Now, requester: Requester, payload: Payload, fx: &mut Effects) {
        match requester {
            // The next controller issues these commands itself.
            Requester::Controller => {}
            // Another node's own request is not forwarded: that node finds the controller itself.
            Requester::Client(raw) if self.rows.peer(raw.head.api_key).is_some() => {
                self.request(now, raw, fx)
            }
            Requester::Client(_) | Requester::Owner { .. } | Requester::Registration => {
                self.submit(now, requester, payload, fx);
            }
        }
    }

    /// The link to a node is lost. Its requests may have been carried out; repeating them does no harm.
    pub(super) fn link_to_controller_lost(&mut self, now: Now, node: BrokerId, fx: &mut Effects) {
        let lost: Vec<i32> = self
            .forwarding
            .in_flight
            .iter()
            .filter(|(_, in_flight)| in_flight.node == node)
            .map(|(number, _)| *number)
            .collect();
        for number in lost {
            if let Some(InFlightRequest { request, .. }) = self.forwarding.in_flight.remove(&number) {
                self.retry_later(now, request, fx);
            }
        }
    }

    /// Sends requests again if another node has become the controller: the old one may be stopped or disconnected, and
    /// its link can stay open without a response.
    fn resend_to_new_controller(&mut self, now: Now, fx: &mut Effects) {
        let leads = if self.controller.is_active() { None } else { self.controller_node() };
        if leads.is_none() && !self.controller.is_active() {
            return;
        }
        let stale = self.forwarding.in_flight.extract_if(.., |_, in_flight| Some(in_flight.node) != leads);
        for (_, InFlightRequest { request, .. }) in stale.collect::<Vec<_>>() {
            hit!(controller_request_resent);
            self.submit_pending(now, request, fx);
        }
    }

    /// Sends the waiting requests if there is a controller, and fails those that are overdue.
    pub(super) fn send_waiting(&mut self, now: Now, fx: &mut Effects) {
        self.resend_to_new_controller(now, fx);
        for _ in 0..self.forwarding.waiting.len() {
            let Some(request) = self.forwarding.waiting.pop_front() else { break };
            if request.deadline <= now.mono {
                hit!(controller_request_timed_out);
                self.fail(now, request, fx);
            } else {
                self.submit_pending(now, request, fx);
            }
        }
        let late = |(_, in_flight): &(&i32, &InFlightRequest)| in_flight.request.deadline <= now.mono;
        let late: Vec<i32> =
            self.forwarding.in_flight.iter().filter(late).map(|(number, _)| *number).collect();
        for number in late {
            if let Some(InFlightRequest { request, .. }) = self.forwarding.in_flight.remove(&number) {
                self.fail(now, request, fx);
            }
        }
        let waiting = self.forwarding.waiting.iter();
        let due = waiting.map(|it| if it.not_before > now.mono { it.not_before } else { it.deadline });
        let due = due.chain(self.forwarding.in_flight.values().map(|in_flight| in_flight.request.deadline));
        if let Some(at) = due.min() {
            fx.wake(at);
        }
    }

    fn fail(&mut self, now: Now, request: PendingRequest, fx: &mut Effects) {
        match request.requester {
            Requester::Client(raw) => match &raw.envelope {
                Some(envelope) => {
                    let refusal = refuse_envelope(envelope, ErrorCode::NotController);
                    fx.respond(raw.token, refusal.map(EncodedFrame::bytes));
                }
                // A connection that is closed is retried by every client; the request had no effect.
                None => fx.disconnect(raw.token, "there is no controller".into()),
            },
            requester @ (Requester::Owner { .. } | Requester::Registration | Requester::Controller) => {
                self.deliver(now, requester, refused(ErrorCode::NotController), fx);
            }
        }
    }
}

fn is_not_controller(reply: &ControllerReply) -> bool {
    matches!(reply, ControllerReply::Done(Err(refusal)) if refusal.code == ErrorCode::NotController)
}

/// Puts the size field before a frame.
fn framed(data: &Bytes) -> Bytes {
    let mut frame = BytesMut::with_capacity(4 + data.len());
    frame.put_u32(u32::try_from(data.len()).unwrap_or(u32::MAX));
    frame.extend_from_slice(data);
    frame.freeze()
}

fn send_envelope(
    links: &mut Links<BrokerId>,
    node: BrokerId,
    raw: &RawRequest,
    fx: &mut Effects,
) -> Option<i32> {
    links.send_request(node, &raw.caller.envelop(&raw.head, &raw.body).ok()?, fx)
}

/// `None` for commands that only the controller itself issues.
fn send_command(
    links: &mut Links<BrokerId>,
    node: BrokerId,
    command: &Command,
    fx: &mut Effects,
) -> Option<(i32, Read)> {
    match command {
        Command::RegisterBroker(_) => send::<BrokerRegistration>(links, node, command, fx),
        Command::Heartbeat(_) => send::<BrokerHeartbeat>(links, node, command, fx),
        Command::AlterPartitions { .. } | Command::AlterTiers { .. } => {
            send::<AlterPartition>(links, node, command, fx)
        }
        Command::AllocateProducerIds { .. } => send::<AllocateProducerIds>(links, node, command, fx),
        Command::AssignReplicas { .. } => send::<AssignReplicasToDirs>(links, node, command, fx),
        Command::CreateTopics { .. } => send::<CreateTopics>(links, node, command, fx),
        Command::AlterConfigs { subjects, .. } => {
            Some((links.send_request(node, &schema_ids::request(subjects)?, fx)?, schema_ids::reply))
        }
        Command::DeleteTopics { .. }
        | Command::GrowTopics { .. }
        | Command::ExpireSessions
        | Command::FenceBroker { .. }
        | Command::ReassignPartitions { .. }
        | Command::ElectLeaders { .. }
        | Command::BalanceTraffic(_)
        | Command::UnregisterBroker { .. }
        | Command::Balance { .. }
        | Command::CreateAcls { .. }
        | Command::DeleteAcls { .. }
        | Command::Initialize { .. }
        | Command::UpdateFeatures { .. }
        | Command::AlterScramUsers { .. }
        | Command::CopyScramUsers { .. }
        | Command::AlterQuotas { .. }
        | Command::AlterSqlJob(_)
        | Command::RestoreTopic(_)
        | Command::Restore(_)
        | Command::Delegation(_) => None,
    }
}

fn send<A: ToController>(
    links: &mut Links<BrokerId>,
    node: BrokerId,
    command: &Command,
    fx: &mut Effects,
) -> Option<(i32, Read)> {
    let number = links.send_request(node, &A::request(command)?, fx)?;
    Some((number, read::<A>))
}

fn read<A: ToController>(body: &mut Reader, version: i16) -> Option<ControllerReply> {
    <ResponseOf<A> as wire::Message>::decode(body, version).ok().map(A::reply)
}
