//! A reactor owns client connections. It answers requests from the view, appends to and reads partitions, and passes
//! other requests on to their owners. One thread drives it; it never blocks.

mod admission;
pub(crate) mod awaiting_flushes;
mod awaiting_leaders;
mod connection;
mod eviction;
pub(crate) mod fetch;
mod inner;
mod list_offsets;
pub(crate) mod login;
mod ordering;
pub(crate) mod produce;
mod throttle;
mod trim;
mod versions;

pub use connection::IN_FLIGHT_MAX;
pub(crate) use inner::Receiver;
pub(crate) use login::DelayedLogin;

use crate::job::JobDone;
use crate::limits::{Limit, LimitUse};
use crate::monitoring::latency::Latencies;
use crate::node::identity::Identity;
use crate::node::request::{Checks, ConnId, EncodedFrame, RawRequest, Token};
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, Level};
use crate::owner::mail::{GroupsMail, Mail, MetadataMail, ReactorMail};
use crate::protocol::{
    Access, CONTROLLER_BYTES_MAX, Handled, Handlers, Malformed, Row, Rows, Run, ViewContext,
};
use crate::security::audit;
use crate::security::caller::{Caller, Software};
use crate::session::Entry;
use base::{Instant, Now, hit};
use bytes::Bytes;
use cluster::controller::Command;
use connection::{Arrival, Connection};
use produce::Resumption;
use replica::Validator;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::{ApiKey, Reader, RequestHead};

/// Handles an API that needs the reactor.
pub(crate) type Handler = fn(&mut Reactor, RawRequest, Now, &mut Effects) -> Result<(), Malformed>;

/// One of the node's reactors.
#[derive(Debug)]
pub struct Reactor {
    id: u16,
    rows: Rows,
    handlers: Handlers<Handler>,
    pub(crate) view: Arc<View>,
    /// A view has had the registration of this process.
    was_registered: bool,
    pub(crate) shared: Arc<Shared>,
    connections: BTreeMap<ConnId, Connection>,
    pub(crate) produces: produce::delayed::DelayedProduces,
    parked_produces: produce::ParkedProduces,
    fetches: fetch::Fetches,
    delete_records: trim::DeleteRecordsPurgatory,
    searches: list_offsets::Searches,
    awaiting_flushes: awaiting_flushes::AwaitingFlushes,
    turns: produce::Turns,
    awaiting_leaders: awaiting_leaders::AwaitingLeaders,
    logins: login::Logins,
    muted: throttle::Muted,
    charges: throttle::Charges,
    validator: Validator,
    /// Connections whose deferred frames can begin.
    unblocked: BTreeSet<ConnId>,
    /// Requests that wait for a reply of the controller, by ticket.
    controller_requests: BTreeMap<u64, PendingControllerRequest>,
    next_ticket: u64,
    /// Requests so far that came without a connection of their own.
    inner: u64,
    /// The time of the input that is being handled.
    now: Instant,
    /// Answered requests whose latency is not noted yet: their APIs and when they were received.
    done: Vec<(ApiKey, Instant)>,
    latencies: Arc<Latencies>,
}

/// A request that waits for the controller.
#[derive(Debug)]
struct PendingControllerRequest {
    token: Token,
    caller: Arc<Caller>,
    /// The topics that are created automatically for it.
    topics: Vec<String>,
    /// The changes that its command names, for the audit log.
    changes: Vec<String>,
}

/// The bound of `done`. The simulator does not note latencies.
const DONE_MAX: usize = 4_096;
/// The most requests before the end of a login, because their responses take memory. Kerberos needs seven.
const LOGIN_REQUESTS_MAX: u64 = 16;

impl Reactor {
    pub(crate) fn new(
        id: u16,
        view: Arc<View>,
        shared: Arc<Shared>,
        (rows, handlers): (Rows, Handlers<Handler>),
    ) -> Self {
        let sessions = fetch::session::Sessions::new(id, view.node.config.fetch.sessions_max);
        let latencies = shared.latencies_of_reactor();
        Self {
            id,
            rows,
            handlers,
            was_registered: view.is_registered,
            view,
            shared,
            connections: BTreeMap::new(),
            produces: produce::delayed::DelayedProduces::default(),
            parked_produces: produce::ParkedProduces::default(),
            fetches: fetch::Fetches::new(sessions),
            delete_records: trim::DeleteRecordsPurgatory::default(),
            searches: list_offsets::Searches::default(),
            awaiting_flushes: awaiting_flushes::AwaitingFlushes::default(),
            turns: produce::Turns::new(),
            awaiting_leaders: awaiting_leaders::AwaitingLeaders::default(),
            logins: login::Logins::default(),
            muted: throttle::Muted::default(),
            charges: throttle::Charges::default(),
            validator: Validator::default(),
            unblocked: BTreeSet::new(),
            controller_requests: BTreeMap::new(),
            next_ticket: 0,
            inner: 0,
            now: Instant::from_nanos(0),
            done: Vec::new(),
            latencies,
        }
    }

    /// This reactor's name.
    #[must_use]
    pub const fn owner(&self) -> Owner {
        Owner::Reactor(self.id)
    }

    /// True while `conn` may send more requests.
    #[must_use]
    pub fn may_read(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(Connection::has_room) && !self.muted.contains(conn)
    }

    /// The largest request of a client that still has to log in; `None` if it has, or need not.
    #[must_use]
    pub fn login_bytes_max(&self, conn: ConnId) -> Option<usize> {
        let session = self.connections.get(&conn)?.session.as_ref()?;
        (!session.is_open()).then_some(self.view.node.config.sasl.frame_bytes_max)
    }

    /// Handles an input.
    pub fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        self.now = now.mono;
        match input {
            Input::Connected { conn, peer, listener, subject } => {
                let caller = Caller { port: peer.port(), ..Caller::new(peer.ip(), listener) };
                self.connected(conn, caller, subject.as_deref(), fx);
            }
            Input::Frame { conn, frame } => self.frame_in_order(now, conn, frame, fx),
            Input::Closed { conn } => drop(self.remove_connection(conn, fx)),
            Input::Mail(Mail::Reactor(mail)) => self.mail(now, mail, fx),
            Input::Mail(Mail::View(view)) => self.new_view(now, view, fx),
            Input::Mail(Mail::ControllerReply { ticket, reply }) => self.controlled(now, ticket, reply, fx),
            Input::Mail(Mail::CommitResult { ticket, part, is_committed }) => {
                self.produce_committed(ticket, part, is_committed, fx);
                self.trim_committed(ticket, part, is_committed, fx);
                self.awaited_flush_done(ticket, fx);
            }
            Input::Mail(Mail::Readable { ticket, part, bytes }) => {
                self.fetch_readable(now, ticket, (part, bytes), fx)
            }
            Input::Mail(Mail::PartitionsAdded { ticket, codes }) => {
                self.resume_produce(ticket, Resumption::Transaction { codes: &codes }, now, fx);
            }
            Input::Mail(_) => fx.fatal = Some("a reactor was sent a request for another owner".into()),
            Input::JobDone(done) => self.job_done(now, done, fx),
            Input::Tick => {}
            Input::LinkUp { .. } | Input::LinkFrame { .. } | Input::LinkDown { .. } => {
                fx.fatal = Some("a reactor was sent a link".into());
            }
        }
        self.expire(now, fx);
    }

    fn expire(&mut self, now: Now, fx: &mut Effects) {
        self.expire_produces(now, fx);
        self.expire_fetches(now, fx);
        self.expire_delete_records(now, fx);
        self.searches.repeat_due(now, fx);
        self.expire_awaiting_flushes(now, fx);
        self.expire_turns(now, fx);
        self.expire_awaiting_leaders(now, fx);
        self.expire_logins(now, fx);
        self.expire_muted(now, fx);
        self.begin_deferred(now, fx);
        let next = [
            self.produces.next_deadline(),
            self.fetches.next_deadline(),
            self.delete_records.next_deadline(),
            self.searches.next_deadline(),
            self.awaiting_flushes.next_deadline(),
            self.turns.first().map(|(at, _)| *at),
            self.awaiting_leaders.next_deadline(),
            self.logins.next_deadline(),
            self.muted.next_deadline(),
        ];
        if let Some(at) = next.into_iter().flatten().min() {
            fx.wake(at);
        }
    }

    fn frame(&mut self, now: Now, conn: ConnId, frame: Bytes, fx: &mut Effects) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        if let Some(session) = &connection.session {
            match session.admit(&frame, &self.view, now.mono) {
                // A login is answered at once, unless it has to wait.
                Entry::Request | Entry::Bare if !session.is_open() && connection.in_flight() > 0 => {
                    return self.refuse(conn, "the client does not wait for its authentication response", fx);
                }
                Entry::Request => {}
                Entry::Bare => return self.bare_message(now, conn, &frame, fx),
                Entry::Dropped => return,
                Entry::Closed(reason) => {
                    if !session.is_open() {
                        self.note_failed_login(conn, "it does not log in with SASL");
                    }
                    return self.refuse(conn, reason, fx);
                }
            }
        }
        let mut reader = Reader::new(frame);
        let head = match RequestHead::decode(&mut reader) {
            Ok(head) => head,
            Err(error) => return self.refuse(conn, &format!("a request header cannot be read: {error}"), fx),
        };
        let arrival = Arrival { api_key: head.api_key, version: head.version, at: now.mono };
        let token = Token { reactor: self.id, conn, slot: connection.open(arrival, reader.remaining()) };
        if token.slot >= LOGIN_REQUESTS_MAX
            && connection.session.as_ref().is_some_and(|session| !session.is_open())
        {
            return self.refuse(conn, "the client sends too many requests before it authenticates", fx);
        }
        connection.has_share_session |=
            [ApiKey::ShareFetch.code(), ApiKey::ShareAcknowledge.code()].contains(&head.api_key);
        let caller = connection.caller_as(head.client_id.as_ref());
        let (checks, body) = (Checks::default(), reader.rest());
        let raw = RawRequest { token, head, caller, envelope: None, checks, body };
        let row = self.rows.client(raw.head.api_key).or_else(|| self.peer_row(&raw));
        let Some(row) = row else {
            let text = format!("API key {} is not served", raw.head.api_key);
            return self.refuse(conn, &text, fx);
        };
        if !row.served.contains(&raw.head.version) {
            return self.unsupported_version(row, &raw, fx);
        }
        let is_handshake = matches!(
            row.key,
            ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate | ApiKey::PeerHello
        );
        if !is_handshake && (self.disconnect_if_early(conn, fx) || self.disconnect_if_anonymous(&raw, fx)) {
            return;
        }
        self.shared.counters.request(row.key);
        self.begin_charge(&raw.caller);
        self.run(now, row, raw, false, fx);
    }

    /// The row of an API for nodes only. The request has to come over a listener for nodes, from a node that has
    /// identified itself and is allowed to use it.
    fn peer_row(&self, raw: &RawRequest) -> Option<&'static Row> {
        let row = self.rows.peer(raw.head.api_key)?;
        let (_, takes_quorum) = self.view.node.config.peers.accepted_on(&raw.caller.listener)?;
        let access = Access::new(row.needs, &self.view, &raw.caller);
        let takes_quorum = takes_quorum && raw.caller.replicator.is_none();
        let is_between_brokers = [ApiKey::Envelope, ApiKey::PeerProgress].contains(&row.key)
            || (row.key == ApiKey::PeerSchemas && access.may_change_schemas());
        let is_node = raw.caller.node.is_some() && access.cluster().is_ok();
        // A hello always has a response, so that the other node can log why it is refused.
        (row.key == ApiKey::PeerHello || (is_node && (takes_quorum || is_between_brokers))).then_some(row)
    }

    /// A node has identified itself.
    pub(crate) fn peer_hello(
        &mut self,
        conn: ConnId,
        identity: Identity,
        (takes_quorum, replicator): (bool, Option<Arc<Caller>>),
        fx: &mut Effects,
    ) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.change_caller(|it| (it.node, it.replicator) = (Some(identity.node), replicator));
            if takes_quorum && connection.caller().replicator.is_none() {
                fx.send(MetadataMail::PeerHello(identity));
            }
        }
    }

    /// A client has named its library.
    pub(crate) fn named_software(&mut self, conn: ConnId, software: Software) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.change_caller(|caller| caller.software = Some(software));
        }
    }

    fn run(
        &mut self,
        now: Now,
        row: &'static Row,
        raw: RawRequest,
        controller_replied: bool,
        fx: &mut Effects,
    ) {
        let conn = raw.token.conn;
        if let Some(until) = self.waits_until(&raw) {
            return self.await_leaders(raw, until, controller_replied);
        }
        let done = match row.run {
            Run::View(handle) => {
                let caller = raw.caller.clone();
                let received_at = self.received_at(raw.token);
                let cx = ViewContext::new(&self.view, &self.shared, &caller, now.mono);
                let cx = ViewContext { controller_replied, received_at, ..cx };
                handle(&cx, &raw).map(|handled| self.handled(raw, handled, controller_replied, fx))
            }
            Run::Reactor => {
                let handle =
                    (self.handlers)(raw.head.api_key).expect("the table has the handlers of its rows");
                handle(self, raw, now, fx)
            }
            Run::Owner(owner) => {
                self.forward(owner, raw, fx);
                Ok(())
            }
            Run::Controller { .. } | Run::Metadata
                if raw.body.len() > CONTROLLER_BYTES_MAX && raw.caller.node.is_none() =>
            {
                self.shared.limits.note(Limit::RequestSize);
                return self.refuse(conn, "a request for the controller has more than 4 MiB: split it", fx);
            }
            Run::Controller { fits, local_reply, response, .. } => {
                let caller = raw.caller.clone();
                let cx = ViewContext::new(&self.view, &self.shared, &caller, now.mono);
                if !fits(&cx, &raw) {
                    self.shared.limits.note(Limit::RequestSize);
                    return self.refuse(
                        conn,
                        "a request for the controller has too many entries: split it",
                        fx,
                    );
                }
                if let Some(reply) = local_reply(&cx, &raw) {
                    let response = response(&cx, &raw, reply);
                    response.map(|bytes| self.complete(raw.token, EncodedFrame::bytes(bytes), fx))
                } else {
                    fx.send_mail(Owner::Metadata, Mail::Request(raw));
                    Ok(())
                }
            }
            Run::Metadata => {
                fx.send_mail(Owner::Metadata, Mail::Request(raw));
                Ok(())
            }
            Run::OneWay(owner) => {
                let token = raw.token;
                fx.send_mail(owner, Mail::Request(raw));
                self.complete(token, EncodedFrame::default(), fx);
                Ok(())
            }
        };
        if let Err(malformed) = done {
            self.reject(conn, row.key.name(), &malformed, fx);
        }
    }

    fn reject(&mut self, conn: ConnId, request: &str, malformed: &Malformed, fx: &mut Effects) {
        if matches!(malformed, Malformed::Request(error) if error.reason == wire::DecodeReason::TooManyElements)
        {
            self.shared.limits.note(Limit::RequestSize);
        }
        self.refuse(conn, &format!("{request} cannot be answered: {malformed:?}"), fx);
    }

    fn received_at(&self, token: Token) -> Instant {
        let arrival = self.connections.get(&token.conn).and_then(|open| open.arrival(token.slot));
        arrival.map_or(self.now, |arrival| arrival.at)
    }

    fn forward(&mut self, owner: Owner, raw: RawRequest, fx: &mut Effects) {
        if let Some(raw) = self.unless_about_to_coordinate(owner, raw) {
            fx.send_mail(owner, Mail::Request(raw));
        }
    }

    fn handled(
        &mut self,
        raw: RawRequest,
        handled: Handled<Bytes>,
        controller_replied: bool,
        fx: &mut Effects,
    ) {
        match handled {
            Handled::Response(bytes) => self.complete(raw.token, EncodedFrame::bytes(bytes), fx),
            Handled::Command(command) => self.send_to_controller(raw, command, fx),
            Handled::Forward(owner) => self.forward(owner, raw, fx),
            Handled::AwaitLeaders(until) => self.await_leaders(raw, until, controller_replied),
        }
    }

    /// Sends a command to the controller for a request, which is handled again after the reply.
    pub(crate) fn send_to_controller(&mut self, raw: RawRequest, command: Command, fx: &mut Effects) {
        let token = raw.token;
        let Some(connection) = self.connections.get_mut(&token.conn) else { return };
        let topics = if let Command::CreateTopics { topics, .. } = &command { &topics[..] } else { &[] };
        let topics = topics.iter().map(|topic| topic.name.clone()).collect();
        let (caller, changes) = (raw.caller.clone(), audit::named(&command));
        connection.keep(raw);
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.controller_requests.insert(ticket, PendingControllerRequest { token, caller, topics, changes });
        fx.send(MetadataMail::Command { from: self.owner(), ticket, command });
    }

    fn mail(&mut self, now: Now, mail: ReactorMail, fx: &mut Effects) {
        match mail {
            ReactorMail::Response { token, response } => self.complete(token, response, fx),
            ReactorMail::Malformed { token, malformed } => {
                self.reject(token.conn, "a request", &malformed, fx)
            }
            ReactorMail::Disconnect { token, reason } => self.refuse(token.conn, &reason, fx),
            ReactorMail::DisconnectClients => self.disconnect_clients(fx),
            ReactorMail::SchemasFound { ticket } => self.resume_produce(ticket, Resumption::Checks, now, fx),
            ReactorMail::DeadLettersWritten { ticket, is_written } => {
                self.resume_produce(ticket, Resumption::DeadLetters { is_written }, now, fx);
            }
            ReactorMail::Run(request) => self.local_request(now, request, fx),
        }
    }

    fn new_view(&mut self, now: Now, view: Arc<View>, fx: &mut Effects) {
        self.awaiting_leaders.note_changes(&self.view, &view, now.mono);
        self.was_registered |= view.is_registered;
        let before = std::mem::replace(&mut self.view, view);
        self.disconnect_revoked(&before, fx);
        // Leaders may have changed and topics may have been deleted, which waiting fetches have to report.
        self.recheck_fetches(now, fx);
        self.recheck_awaiting_leaders(now, fx);
    }

    fn controlled(&mut self, now: Now, ticket: u64, reply: cluster::controller::Reply, fx: &mut Effects) {
        if let cluster::controller::Reply::ProducerIds { first, count } = reply {
            self.shared.producer_ids.refill(first, count);
        }
        let Some(pending) = self.controller_requests.remove(&ticket) else { return };
        let PendingControllerRequest { token, caller, changes, topics } = pending;
        self.view.audit(&caller, ApiKey::CreateTopics, audit::decided(&changes, &reply));
        let Some(mut raw) = self.take_kept(token) else { return };
        raw.checks.created = awaiting_leaders::existing(topics, &reply);
        self.run_again(now, raw, true, fx);
    }

    /// Handles a request again that was kept, unless its connection was closed.
    fn run_kept(&mut self, now: Now, token: Token, controller_replied: bool, fx: &mut Effects) {
        if let Some(raw) = self.take_kept(token) {
            self.run_again(now, raw, controller_replied, fx);
        }
    }

    fn take_kept(&mut self, token: Token) -> Option<RawRequest> {
        self.connections.get_mut(&token.conn)?.take_kept(token.slot)
    }

    /// Handles a request that has waited.
    fn run_again(&mut self, now: Now, raw: RawRequest, controller_replied: bool, fx: &mut Effects) {
        if let Some(row) = self.rows.any(raw.head.api_key) {
            self.run(now, row, raw, controller_replied, fx);
        }
    }

    fn job_done(&mut self, now: Now, done: JobDone, fx: &mut Effects) {
        if let JobDone::Prefetched { reader, number, checked } = done {
            return self.fetch_prefetched(now, reader, number, checked, fx);
        }
        if let JobDone::Trimmed { raw, outcomes } = done {
            return self.trimmed(now, raw, outcomes, fx);
        }
        if let JobDone::Searched(search) = done {
            return self.searched(search, fx);
        }
        if let JobDone::Validated { ticket, batches } = done {
            return self.validated(ticket, batches, now, fx);
        }
        self.shared.job_done(now, done, fx);
    }

    /// Adds the response of a request, and sends all that are next in order.
    pub(crate) fn complete(&mut self, token: Token, mut response: EncodedFrame, fx: &mut Effects) {
        self.throttle_response(token, &mut response);
        let Some(connection) = self.connections.get_mut(&token.conn) else { return };
        let mut ready = connection.complete(token.slot, response);
        if connection.in_flight() == 0 && !connection.deferred.is_empty() {
            self.unblocked.insert(token.conn);
        }
        if let Some(receiver) = connection.receiver.take_if(|_| !ready.is_empty()) {
            // Such a connection has one request.
            self.remove_connection(token.conn, fx);
            return self.respond_to(receiver, ready.pop().map(|(_, response)| response), fx);
        }
        for (arrival, response) in ready {
            if self.done.len() < DONE_MAX
                && let Some(row) = self.rows.any(arrival.api_key)
            {
                self.done.push((row.key, arrival.at));
            }
            if !response.is_empty() {
                fx.responses.push((token.conn, response));
            }
        }
    }

    /// Notes the latencies of answered requests. Handling a request takes time as well, so the clock is read
    /// afterwards, and only if there is something to note.
    pub fn note_done(&mut self, now: impl FnOnce() -> Instant) {
        if self.done.is_empty() && self.charges.is_empty() {
            return;
        }
        let now = now();
        self.charge(now);
        for (key, since) in self.done.drain(..) {
            self.latencies.note(key, now.since(since));
        }
    }

    fn remove_connection(&mut self, conn: ConnId, fx: &mut Effects) -> Option<Connection> {
        self.fetches_closed(conn);
        self.muted.remove(conn);
        self.parked_produces.closed(conn);
        let connection = self.connections.remove(&conn)?;
        if connection.has_share_session {
            fx.send(GroupsMail::ConnectionClosed { reactor: self.id, conn });
        }
        Some(connection)
    }

    /// Closes the connection of a client whose request cannot be answered.
    fn refuse(&mut self, conn: ConnId, reason: &str, fx: &mut Effects) {
        let Some(mut connection) = self.remove_connection(conn, fx) else { return };
        if let Some(receiver) = connection.receiver.take() {
            return self.respond_to(receiver, None, fx);
        }
        hit!(connection_refused);
        fx.log(Level::Warn, format!("Closing the connection of {}: {reason}", connection.caller()));
        fx.close.push(conn);
    }

    /// The number of requests of a connection without a response.
    #[must_use]
    pub fn in_flight(&self, conn: ConnId) -> usize {
        self.connections.get(&conn).map_or(0, Connection::in_flight)
    }

    /// True for a connection that another node has opened.
    #[must_use]
    pub fn is_peer(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|connection| connection.caller().node.is_some())
    }

    /// What the node has refused at its limits.
    #[must_use]
    pub fn limits(&self) -> &LimitUse {
        &self.shared.limits
    }

    /// Its number among the node's reactors.
    #[must_use]
    pub const fn id(&self) -> u16 {
        self.id
    }
}
