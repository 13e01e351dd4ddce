//! The traits that an API file implements: its messages, its needs and its handler; and the context of handlers.

use super::access::Access;
use super::{Malformed, Need, Operation, ResourceType, commands, outdated_links, refused};
use crate::directories::Directories;
use crate::limits::quotas::{QuotaClient, QuotaUse};
use crate::monitoring::health::Health;
use crate::monitoring::loggers::Loggers;
use crate::monitoring::telemetry::Telemetry;
use crate::node::mirrors::MirrorLinks;
use crate::node::request::RawRequest;
use crate::node::shared::{ProducerIds, Shared};
use crate::node::sql_jobs::JobStatuses;
use crate::node::view::View;
use crate::owner::Owner;
use crate::protocol::frame;
use crate::security::audit;
use crate::security::caller::{COPIER, Caller};
use base::{Instant, Span};
use bytes::Bytes;
use cluster::QuotaKey;
use cluster::controller::{Command, Outcome, Reply as ControllerReply};
use core::ops::RangeInclusive;
use wire::{ErrorCode, Message as _, Reader, Request};

/// The context of a handler that reads the view.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ViewContext<'a> {
    pub(crate) view: &'a View,
    pub(crate) producer_ids: &'a ProducerIds,
    pub(crate) directories: &'a Directories,
    pub(crate) loggers: &'a Loggers,
    pub(crate) quotas: &'a QuotaUse,
    pub(crate) mirrors: &'a MirrorLinks,
    pub(crate) sql_jobs: &'a JobStatuses,
    pub(crate) telemetry: &'a Telemetry,
    pub(crate) health: &'a Health,
    /// The client that sent the request.
    pub(crate) caller: &'a Caller,
    /// True if the controller has already replied for this request.
    pub(crate) controller_replied: bool,
    pub(crate) now: Instant,
    /// When the request was received.
    pub(crate) received_at: Instant,
}

impl<'a> ViewContext<'a> {
    /// The leader of a partition, unless that is this broker and another one is known to have taken over.
    pub(crate) fn current_leader(&self, state: &cluster::PartitionState) -> Option<base::BrokerId> {
        let is_own = state.leader == Some(self.view.node.config.node_id);
        state.leader.filter(|_| !(is_own && state.isr.len() > 1 && self.health.board.is_superseded()))
    }

    /// The context of a new request for which the controller is not needed.
    pub(crate) fn new(view: &'a View, shared: &'a Shared, caller: &'a Caller, now: Instant) -> Self {
        let Shared {
            producer_ids, directories, loggers, quotas, mirrors, sql_jobs, telemetry, health, ..
        } = shared;
        Self {
            view,
            producer_ids,
            directories,
            loggers,
            quotas,
            mirrors,
            sql_jobs,
            telemetry,
            health,
            caller,
            controller_replied: true,
            now,
            received_at: now,
        }
    }

    /// What the caller may do with an API.
    pub(crate) const fn access<A: Api>(&self) -> Access<'a> {
        Access::of::<A>(self.view, self.caller)
    }
}

/// The result of a handler: the response, or what has to happen before it.
#[derive(Debug)]
pub(crate) enum Handled<R> {
    /// The response.
    Response(R),
    /// Send a command to the controller. After the reply, a view handler runs again, and a controller handler makes the
    /// response.
    Command(Command),
    /// Pass the request on to another owner.
    Forward(Owner),
    /// Wait for a view with new leaders, until this time at most; then a view handler runs again.
    AwaitLeaders(Instant),
}

/// The definition of an API.
pub(crate) trait Api {
    type Request: Request;
    const NEEDS: &'static [Need];
    const SERVED: RangeInclusive<i16> = <Self::Request as Request>::VERSIONS;
    const ADVERTISED: RangeInclusive<i16> = Self::SERVED;
    /// From this version on, changes of the metadata are refused if the client is over its quota (KIP-599). Earlier ones
    /// are made, and the client has to wait.
    const STRICT_QUOTA_FROM: i16 = i16::MAX;

    /// Brings a request of an old version into the form that the handler expects.
    fn upgrade(_version: i16, _request: &mut Self::Request) {}

    /// Brings a response into the form that clients of `version` expect.
    fn downgrade(_version: i16, _response: &mut ResponseOf<Self>) {}
}

pub(crate) type ResponseOf<A> = <<A as Api>::Request as Request>::Response;

/// An API that reads the view.
pub(crate) trait OnView: Api {
    fn handle(cx: &ViewContext<'_>, request: Self::Request) -> Handled<ResponseOf<Self>>;
}

/// An API that changes the metadata.
pub(crate) trait OnController: Api {
    /// Checks what only the node that the client is connected to can check, such as the client's connection or the node's files.
    /// It runs before the request is passed on to the controller.
    fn admit(_cx: &ViewContext<'_>, _raw: &RawRequest) -> Outcome<()> {
        Ok(())
    }

    /// The reply to a request that is not passed on to the controller.
    fn local_reply(cx: &ViewContext<'_>, raw: &RawRequest) -> Option<ControllerReply> {
        Self::admit(cx, raw).err().map(|refusal| ControllerReply::Done(Err(refusal)))
    }

    fn command(cx: &ViewContext<'_>, request: Self::Request) -> Handled<ResponseOf<Self>>;
    fn response(cx: &ViewContext<'_>, request: Self::Request, reply: ControllerReply) -> ResponseOf<Self>;
}

/// An API for commands to the controller on another node: it translates between commands and requests.
pub(crate) trait ToController: Api {
    fn request(command: &Command) -> Option<Self::Request>;
    fn reply(response: ResponseOf<Self>) -> ControllerReply;
}

pub(crate) fn run_view<A: OnView>(
    cx: &ViewContext<'_>,
    raw: &RawRequest,
) -> Result<Handled<Bytes>, Malformed> {
    let request = decode::<A>(raw)?;
    encode_handled::<A>(raw, A::handle(cx, request))
}

/// False for a request with so many entries that it would delay the controller's heartbeats. Administrators may send those.
pub(crate) fn fits_controller<A: Api>(cx: &ViewContext<'_>, raw: &RawRequest) -> bool {
    /// No request of this size has too many.
    const SMALL_BYTES: usize = 16 << 10;
    /// The memory for the decoded entries. This is enough for 10,000 topics, which is Kafka's limit.
    const ENTRIES_BYTES_MAX: usize = 2 << 20;
    const ADMINISTRATOR: &[Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];
    raw.body.len() <= SMALL_BYTES
        || Access::new(ADMINISTRATOR, cx.view, cx.caller).silent().cluster().is_ok()
        || A::Request::decode(&mut Reader::with_budget(raw.body.clone(), ENTRIES_BYTES_MAX), raw.head.version)
            .is_ok()
}

/// Runs on the controller, also for requests that other nodes forward: rights are checked there.
pub(crate) fn run_command<A: OnController>(
    cx: &ViewContext<'_>,
    raw: &mut RawRequest,
) -> Result<Handled<Bytes>, Malformed> {
    let access = cx.access::<A>();
    if let Err(code) = access.request() {
        return run_response::<A>(cx, raw, refused(code)).map(Handled::Response);
    }
    let mut result = A::command(cx, decode::<A>(raw)?);
    if let Handled::Command(command) = &mut result {
        if raw.caller.node.is_none() {
            raw.checks.changes = audit::named(command);
        }
        // Envelopes do not carry the node's identity, so the client id identifies a link. Spoofing it only adds checks.
        if raw.head.client_id.as_deref() == Some(COPIER) {
            if !outdated_links::is_current(&cx.view.image, command) {
                return run_response::<A>(cx, raw, outdated_links::refusal(command)).map(Handled::Response);
            }
            if let Command::AlterConfigs { subjects, .. } = command {
                subjects.iter_mut().for_each(|subject| subject.is_from_link = true);
            }
        }
        raw.checks.refusals = commands::restrict(&access, command);
        limit_changes::<A>(cx, raw, command);
    }
    encode_handled::<A>(raw, result)
}

pub(crate) fn run_response<A: OnController>(
    cx: &ViewContext<'_>,
    raw: &RawRequest,
    reply: ControllerReply,
) -> Result<Bytes, Malformed> {
    let request = decode::<A>(raw)?;
    let reply = commands::with_refusals(reply, &raw.checks.refusals);
    cx.view.audit(&raw.caller, A::Request::KEY, audit::decided(&raw.checks.changes, &reply));
    let response = encode::<A>(raw, A::response(cx, request, reply))?;
    let place = super::throttle_time::place(A::Request::KEY, A::Request::THROTTLED_FROM, raw.head.version);
    Ok(match raw.checks.throttle_time {
        Span::ZERO => response,
        span => super::throttle_time::with_throttle_time(place, &response, span),
    })
}

/// Applies `controller_mutation_rate` to what a command changes.
fn limit_changes<A: Api>(cx: &ViewContext<'_>, raw: &mut RawRequest, command: &mut Command) {
    let quotas = &cx.view.image.quotas;
    let has_limits = quotas.has(QuotaKey::ControllerMutationRate);
    let Some(client) = QuotaClient::of(cx.caller).filter(|_| has_limits) else { return };
    // The time to wait reaches the client's broker in the response. Versions without that field would never wait.
    let version = raw.head.version;
    let is_strict = version >= A::STRICT_QUOTA_FROM || version < A::Request::THROTTLED_FROM;
    let mut throttle_time = Span::ZERO;
    commands::limit(cx.view, command, &mut raw.checks.refusals, |partitions| {
        let excess = cx.quotas.change(quotas, client, (partitions, is_strict), cx.now);
        throttle_time = throttle_time.max(excess);
        if is_strict && excess > Span::ZERO { Err(ErrorCode::ThrottlingQuotaExceeded) } else { Ok(()) }
    });
    raw.checks.throttle_time = throttle_time;
}

/// Decodes a request's body and brings it into its newest form.
pub(crate) fn decode<A: Api>(raw: &RawRequest) -> Result<A::Request, Malformed> {
    let mut request = frame::decode_body::<A::Request>(raw)?;
    A::upgrade(raw.head.version, &mut request);
    Ok(request)
}

/// Encodes a response in the version of its request.
pub(crate) fn encode<A: Api>(raw: &RawRequest, mut response: ResponseOf<A>) -> Result<Bytes, Malformed> {
    A::downgrade(raw.head.version, &mut response);
    frame::encode_response::<A::Request>(raw, &response)
}

fn encode_handled<A: Api>(
    raw: &RawRequest,
    result: Handled<ResponseOf<A>>,
) -> Result<Handled<Bytes>, Malformed> {
    match result {
        Handled::Response(response) => encode::<A>(raw, response).map(Handled::Response),
        Handled::Command(command) => Ok(Handled::Command(command)),
        Handled::Forward(owner) => Ok(Handled::Forward(owner)),
        Handled::AwaitLeaders(until) => Ok(Handled::AwaitLeaders(until)),
    }
}
