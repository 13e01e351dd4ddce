//! The schemas owner: the schema registry on the node that leads `_schemas`, and the requests that other nodes get for it.
//!
//! Every node takes requests by HTTP. They go to the leader of the topic, here or on another node, and are repeated while
//! there is none, if that does no harm.

mod audit_topic;
mod dead_letters;
mod machine;
#[cfg(test)]
mod tests;
mod used_ids;

pub(crate) use machine::{Command, RegistryMachine};

use crate::job::JobDone;
use crate::node::identity::Identity;
use crate::node::shared::Shared;
use crate::node::view::View;
use crate::owner::Owner;
use crate::owner::effects::{Effects, Input, OwnerLoop};
use crate::owner::mail::{
    Mail, MetadataMail, ReactorMail, SchemaCall, SchemaCallback, SchemaLookup, SchemasMail,
};
use crate::peer::{InFlight, LinkEvent, Links};
use crate::protocol::Handlers;
use crate::runtime::{Runtime, ToOwner};
use crate::schema_check::known_schemas::SchemaRef;
use base::{BrokerId, Instant, Now, PartitionIndex, Rng, Span, hit};
use cluster::SCHEMAS_TOPIC;
use cluster::controller::Command as ControllerCommand;
use dead_letters::{Asker, Written};
use schema_registry::api::{Failure, Method, Request, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wire::peer_schemas::{PeerSchemasRequest, PeerSchemasResponse};
use wire::produce::ProduceResponse;
use wire::{ErrorCode, Message as _, Reader};

/// Carries out an API of the registry.
pub(crate) type Handler = crate::runtime::Handler<RegistryMachine>;

/// How long a request may wait for a leader and its response.
const TIMEOUT: Span = Span::from_secs(10);
/// How long another node may take to respond.
const RESPONSE_TIMEOUT: Span = Span::from_secs(5);
/// The pause before a request is tried again.
const RETRY_AFTER: Span = Span::from_millis(20);
/// The only partition of the topic.
const SHARD: PartitionIndex = PartitionIndex(0);

/// A request that has no response yet.
#[derive(Debug)]
struct Waiting {
    request: Arc<Request>,
    sender: Sender,
    deadline: Instant,
}

/// Where a request comes from.
#[derive(Debug)]
enum Sender {
    /// An HTTP client.
    Http(SchemaCallback),
    /// The look-up with this number needs this schema.
    Lookup(u64, SchemaRef),
}

/// What another node was sent.
#[derive(Clone, Copy, Debug)]
enum Sent {
    /// The request with this number.
    Request(u64),
    /// The batch of dead letters with this number.
    Letters(u64),
}

/// A look-up that is not complete.
#[derive(Debug)]
struct Lookup {
    from: u16,
    ticket: u64,
    missing: usize,
}

/// The owner of the schema registry.
#[derive(Debug)]
pub(crate) struct Schemas {
    runtime: Runtime<RegistryMachine>,
    shared: Arc<Shared>,
    view: Arc<View>,
    links: Links<BrokerId>,
    /// The topic may belong to another registry. It is loaded once a client has sent a request to this one.
    is_used: bool,
    /// Bounded by the connections of the HTTP listener.
    waiting: BTreeMap<u64, Waiting>,
    last: u64,
    /// By the number of their first request.
    lookups: BTreeMap<u64, Lookup>,
    /// Requests that are tried again later.
    resting: BTreeSet<(Instant, u64)>,
    in_flight: InFlight<Sent>,
    /// Batches of dead letters that are not committed yet, and one of the audit log. Bounded by the requests in flight.
    letters: BTreeMap<u64, dead_letters::Batch>,
    /// Topics that the controller creates.
    creating: BTreeSet<String>,
    /// When the next records of the audit log are written.
    audit_due: Instant,
    used_ids: used_ids::UsedIds,
}

impl OwnerLoop for Schemas {
    fn handle(&mut self, now: Now, input: Input, fx: &mut Effects) {
        match input {
            Input::Mail(Mail::Schemas(mail)) => self.mail(mail, now),
            Input::Mail(Mail::CommitResult { ticket, is_committed, .. })
                if let Some(number) = dead_letters::number_of(ticket) =>
            {
                self.letters_written(number, is_committed, now, fx);
            }
            Input::Mail(Mail::View(view)) => {
                self.view = view.clone();
                if self.is_used {
                    self.runtime.handle(now, Input::Mail(Mail::View(view)), fx);
                }
                self.forget_brokers(now, fx);
            }
            Input::Mail(Mail::ControllerReply { ticket: used_ids::TICKET, .. }) => {}
            Input::Mail(Mail::ControllerReply { .. }) => self.creating.clear(),
            Input::Mail(mail @ Mail::Request(_)) => {
                self.start(now, fx);
                self.runtime.handle(now, Input::Mail(mail), fx);
            }
            Input::LinkUp { link } => self.links.connected(now.mono, link, fx),
            Input::LinkFrame { link, frame } => {
                let event = self.links.frame(now.mono, link, &frame, fx);
                self.link_event(now, event, fx);
            }
            Input::LinkDown { link, reason } => {
                let event = self.links.down(now.mono, link, reason, fx);
                self.link_event(now, event, fx);
            }
            Input::JobDone(done @ JobDone::ShardLoaded { .. }) => {
                self.runtime.handle(now, Input::JobDone(done), fx)
            }
            Input::JobDone(done) => self.shared.job_done(now, done, fx),
            input @ (Input::Mail(_) | Input::Tick) => self.runtime.handle(now, input, fx),
            Input::Connected { .. } | Input::Frame { .. } | Input::Closed { .. } => {
                fx.fatal = Some("the schemas owner was sent a connection".into());
            }
        }
        for event in self.links.tick(now.mono, fx) {
            self.link_event(now, Some(event), fx);
        }
        self.run_due(now, fx);
        self.save_used_ids(now, fx);
        self.report_lost_schemas(now, fx);
    }
}

impl Schemas {
    pub(crate) fn new(
        view: Arc<View>,
        shared: Arc<Shared>,
        handlers: Handlers<Handler>,
        identity: Identity,
        rng: Rng,
    ) -> Self {
        Self {
            links: Links::new(identity, rng.fork(1)),
            runtime: Runtime::new(view.clone(), shared.clone(), handlers, rng),
            shared,
            view,
            is_used: false,
            waiting: BTreeMap::new(),
            last: 0,
            lookups: BTreeMap::new(),
            resting: BTreeSet::new(),
            in_flight: InFlight::new(RESPONSE_TIMEOUT),
            letters: BTreeMap::new(),
            creating: BTreeSet::new(),
            audit_due: Instant::ZERO,
            used_ids: used_ids::UsedIds::default(),
        }
    }

    fn mail(&mut self, mail: SchemasMail, now: Now) {
        match mail {
            SchemasMail::Call(SchemaCall { request, callback }) => {
                self.add(request, Sender::Http(callback), now)
            }
            SchemasMail::Lookup(lookup) => self.look_up(lookup, now),
            SchemasMail::DeadLetters(letters) => {
                for batch in dead_letters::batches(&letters, now.mono + TIMEOUT) {
                    self.last += 1;
                    self.letters.insert(self.last, batch);
                    self.resting.insert((now.mono, self.last));
                }
            }
        }
    }

    /// Loads the topic, if this node leads it.
    fn start(&mut self, now: Now, fx: &mut Effects) {
        if !core::mem::replace(&mut self.is_used, true) {
            self.runtime.handle(now, Input::Mail(Mail::View(self.view.clone())), fx);
        }
    }

    // --- requests ---

    fn add(&mut self, request: Arc<Request>, sender: Sender, now: Now) {
        self.last += 1;
        self.waiting.insert(self.last, Waiting { request, sender, deadline: now.mono + TIMEOUT });
        self.resting.insert((now.mono, self.last));
    }

    fn look_up(&mut self, lookup: SchemaLookup, now: Now) {
        let SchemaLookup { from, ticket, schemas } = lookup;
        let number = self.last + 1;
        self.lookups.insert(number, Lookup { from, ticket, missing: schemas.len() });
        for schema in schemas {
            let path = match schema {
                SchemaRef::Id(id) => format!("/schemas/ids/{id}/resolved"),
                SchemaRef::Guid(guid) => format!("/schemas/guids/{guid}/resolved"),
            };
            let request = Request { method: Method::Get, path, query: String::new(), body: Vec::new() };
            self.add(Arc::new(request), Sender::Lookup(number, schema), now);
        }
    }

    fn run_due(&mut self, now: Now, fx: &mut Effects) {
        for unresponsive in self.in_flight.expire(now.mono, &mut self.links, fx) {
            self.lost(unresponsive, now, fx);
        }
        self.write_audit_records(now, fx);
        while let Some((at, number)) = self.resting.first().copied()
            && at <= now.mono
        {
            self.resting.pop_first();
            if self.letters.contains_key(&number) {
                self.send_letters(number, now, fx);
            } else {
                self.send(number, now, fx);
            }
        }
        for ToOwner { number, outcome, .. } in self.runtime.take_replies() {
            let Some(number) = number else { continue };
            match outcome {
                Ok(response) => self.answer(number, response, now, fx),
                Err(code) => self.refused(number, code, now, fx),
            }
        }
        if let Some((at, _)) = self.resting.first() {
            fx.wake(*at);
        }
    }

    /// Sends a request to the leader of the topic.
    fn send(&mut self, number: u64, now: Now, fx: &mut Effects) {
        let Some(waiting) = self.waiting.get(&number) else { return };
        if waiting.deadline <= now.mono {
            let text = match self.leader().filter(|id| self.links.contains(*id) && !self.links.is_up(*id)) {
                Some(id) => format!(
                    "Broker {id} leads the topic {SCHEMAS_TOPIC}, and there is no connection to {}: try again, or use another node",
                    self.links.describe(id)
                ),
                None => format!("No node leads the topic {SCHEMAS_TOPIC} at the moment: try again"),
            };
            return self.answer(number, Failure::unavailable(50004, &text).into(), now, fx);
        }
        let request = waiting.request.clone();
        self.start(now, fx);
        if self.view.image.topic(SCHEMAS_TOPIC).is_none() {
            if let Some(response) = machine::answer_after_deletion(&self.view, &request, now) {
                return self.answer(number, response, now, fx);
            }
            self.create_topic(SCHEMAS_TOPIC, fx);
        }
        match self.leader() {
            Some(leader) if leader == self.view.node.config.node_id => {
                self.runtime.command(now, SHARD, (number, None), |token| Command::Call(token, request), fx);
            }
            Some(leader) if self.is_linked(leader, fx) => {
                match self.links.send_request(leader, &for_peer(&request), fx) {
                    Some(sent) => self.in_flight.add(leader, sent, Sent::Request(number), now.mono),
                    None => {
                        let text = format!(
                            "Broker {leader} leads the topic {SCHEMAS_TOPIC} and runs a version without a schema registry"
                        );
                        self.answer(number, Failure::unavailable(50003, &text).into(), now, fx);
                    }
                }
            }
            Some(_) | None => self.rest(number, now),
        }
    }

    fn leader(&self) -> Option<BrokerId> {
        self.view.image.topic(SCHEMAS_TOPIC)?.partition(SHARD)?.leader
    }

    fn rest(&mut self, number: u64, now: Now) {
        self.resting.insert((now.mono + RETRY_AFTER, number));
    }

    fn create_topic(&mut self, name: &str, fx: &mut Effects) {
        if !self.creating.insert(name.to_owned()) {
            return;
        }
        let topics = vec![self.view.auto_created(name)];
        let command = ControllerCommand::CreateTopics { topics, validate_only: false };
        fx.send(MetadataMail::Command { from: Owner::Schemas, ticket: 0, command });
    }

    fn answer(&mut self, number: u64, response: Response, now: Now, fx: &mut Effects) {
        let (lookup, schema) = match self.waiting.remove(&number).map(|waiting| waiting.sender) {
            Some(Sender::Http(callback)) => return (callback.0)(response),
            Some(Sender::Lookup(lookup, schema)) => (lookup, schema),
            None => return,
        };
        self.shared.schemas.add(schema, response.status, &response.body, now.mono);
        let Some(open) = self.lookups.get_mut(&lookup) else { return };
        open.missing -= 1;
        if open.missing == 0
            && let Some(Lookup { from, ticket, .. }) = self.lookups.remove(&lookup)
        {
            fx.send_to_reactor(from, ReactorMail::SchemasFound { ticket });
        }
    }

    /// The leader could not handle a request.
    fn refused(&mut self, number: u64, code: ErrorCode, now: Now, fx: &mut Effects) {
        if code == ErrorCode::CoordinatorLoadInProgress || code == ErrorCode::CoordinatorNotAvailable {
            return self.rest(number, now);
        }
        self.interrupted(number, now, fx);
    }

    /// It is not known whether the leader has handled a request. Sending it again gives the same result, except for deletions.
    fn interrupted(&mut self, number: u64, now: Now, fx: &mut Effects) {
        let Some(waiting) = self.waiting.get(&number) else { return };
        hit!(schema_call_interrupted);
        if waiting.request.method == Method::Delete {
            let text = "The leader of the registry has failed: look whether the deletion was carried out";
            return self.answer(number, Failure::unavailable(50003, text).into(), now, fx);
        }
        self.rest(number, now);
    }

    // --- dead letters ---

    /// Writes a batch of dead letters to the leader of their topic.
    fn send_letters(&mut self, number: u64, now: Now, fx: &mut Effects) {
        let Some(batch) = self.letters.get(&number).cloned() else { return };
        if batch.deadline <= now.mono {
            return self.letters_written(number, false, now, fx);
        }
        let Some(topic) = self.view.image.topic(&batch.topic).cloned() else {
            self.create_topic(&batch.topic, fx);
            return self.rest(number, now);
        };
        let leader = topic.partition(SHARD).and_then(|state| state.leader);
        match leader {
            Some(leader) if leader == self.view.node.config.node_id => {
                match dead_letters::append((number, &batch), &self.view, &self.shared, now, fx) {
                    Written::Yes => self.letters_written(number, true, now, fx),
                    Written::Pending => {}
                    Written::No => self.rest(number, now),
                }
            }
            Some(leader) if self.is_linked(leader, fx) => {
                match self.links.send_request(leader, &dead_letters::request(&batch, topic.id), fx) {
                    Some(sent) => self.in_flight.add(leader, sent, Sent::Letters(number), now.mono),
                    None => self.rest(number, now),
                }
            }
            Some(_) | None => self.rest(number, now),
        }
    }

    /// A batch is committed, or has to be written again. The reactor is answered once none of its batches is left.
    fn letters_written(&mut self, number: u64, is_written: bool, now: Now, fx: &mut Effects) {
        let Some(batch) = self.letters.get(&number) else { return };
        if !is_written && now.mono < batch.deadline {
            return self.rest(number, now);
        }
        let asker = batch.asker;
        self.letters.remove(&number);
        if is_written && self.letters.values().any(|other| other.asker == asker) {
            return;
        }
        self.letters.retain(|_, other| other.asker != asker);
        match asker {
            Asker::Request(from, ticket) => {
                fx.send_to_reactor(from, ReactorMail::DeadLettersWritten { ticket, is_written });
            }
            Asker::Audit { records } if !is_written => self.lose_audit_records(records),
            Asker::Audit { .. } => {}
        }
    }

    // --- other nodes ---

    fn is_linked(&mut self, to: BrokerId, fx: &mut Effects) -> bool {
        if let Some(address) = self.view.peer_address(to) {
            self.links.ensure(to, &address, fx);
        }
        self.links.is_up(to)
    }

    fn forget_brokers(&mut self, now: Now, fx: &mut Effects) {
        let image = &self.view.image;
        let gone: Vec<BrokerId> = self.links.targets().filter(|id| image.broker(*id).is_none()).collect();
        for id in gone {
            self.links.close(id, fx);
            self.lost(id, now, fx);
        }
    }

    fn lost(&mut self, to: BrokerId, now: Now, fx: &mut Effects) {
        for sent in self.in_flight.remove_all(to) {
            match sent {
                Sent::Request(number) => self.interrupted(number, now, fx),
                Sent::Letters(number) => self.rest(number, now),
            }
        }
    }

    fn link_event(&mut self, now: Now, event: Option<LinkEvent<BrokerId>>, fx: &mut Effects) {
        match event {
            Some(LinkEvent::Up { to, peer }) if peer.node != to => {
                let down = self.links.reconnect(now.mono, to, fx);
                self.link_event(now, Some(down), fx);
            }
            Some(LinkEvent::Down { to, .. }) => self.lost(to, now, fx),
            Some(LinkEvent::Response { to, number, version, mut body }) => {
                let waiting = match self.in_flight.remove(to, u64::from(number.unsigned_abs())) {
                    Some(Sent::Request(number)) => number,
                    Some(Sent::Letters(number)) => {
                        let response = ProduceResponse::decode(&mut body, version);
                        let is_written = response.is_ok_and(|response| dead_letters::is_written(&response));
                        return self.letters_written(number, is_written, now, fx);
                    }
                    None => return,
                };
                match response(version, &mut body) {
                    Ok(response) => self.answer(waiting, response, now, fx),
                    Err(code) => self.refused(waiting, code, now, fx),
                }
            }
            Some(LinkEvent::Up { .. }) | None => {}
        }
    }
}

fn for_peer(request: &Request) -> PeerSchemasRequest {
    let Request { method, path, query, body } = request.clone();
    let method = match method {
        Method::Get => 0,
        Method::Post => 1,
        Method::Put => 2,
        Method::Delete => 3,
    };
    PeerSchemasRequest {
        method,
        path: path.into(),
        query: query.into(),
        body: body.into(),
        ..PeerSchemasRequest::default()
    }
}

/// The request that another node has sent.
pub(crate) fn from_peer(request: PeerSchemasRequest) -> Option<Request> {
    let PeerSchemasRequest { method, path, query, body, .. } = request;
    let method = match method {
        0 => Method::Get,
        1 => Method::Post,
        2 => Method::Put,
        3 => Method::Delete,
        _ => return None,
    };
    Some(Request { method, path: path.to_string(), query: query.to_string(), body: body.to_vec() })
}

fn response(version: i16, body: &mut Reader) -> Result<Response, ErrorCode> {
    let decoded = PeerSchemasResponse::decode(body, version).map_err(|_| ErrorCode::InvalidRequest)?;
    let PeerSchemasResponse { error_code, status, body, subjects, .. } = decoded;
    let code = ErrorCode::from_code(error_code);
    if code != ErrorCode::None {
        return Err(code);
    }
    let body = String::from_utf8(body.to_vec()).map_err(|_| ErrorCode::InvalidRequest)?;
    let subjects = subjects.iter().map(ToString::to_string).collect();
    Ok(Response { status: status.unsigned_abs(), body, subjects })
}
