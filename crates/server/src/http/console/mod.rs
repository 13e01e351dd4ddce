//! Serves the console: its files, its logins, and its data by the crate `console`, which gets the node's gateway for it.

mod logins;
mod logout;
mod revocation;
mod scripts;
mod ticket;

use super::connections::{Answer, HttpClient, Payload, Refused, body, plain, typed};
use super::login::{caller, requires_login};
use super::schemas::{SchemaService, as_registry_error};
use super::{HttpState, Phase, State};
use crate::net::listen::HttpSocket;
use crate::runtime::gateway;
use crate::{settings, sql};
use auth::Secret;
use auth::sasl::PasswordDigest;
use base::{BrokerId, Now, Span};
use broker::{Action, Caller, Operation, Principal, ResourceType, View};
use client::core::{ClusterSettings, parse_addresses};
use client::{Admin, Security};
use cluster::config::{ConsoleMode, Overrides, TopicConfig};
use cluster::{Image, SCHEMAS_TOPIC};
use console::{Access, Cluster, Method, NodeConsole, Origin};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Request, StatusCode};
use logins::{Login, Logins, cookie, token};
use logout::since_last_logout;
use revocation::{StreamFormat, while_logged_in};
use schema_registry::api;
use serde_json::json;
use std::future::Future;
use std::sync::{Arc, OnceLock, PoisonError};
use std::time::Duration;
use ticket::{EndedTickets, Ticket};

/// The largest request: a record of 1 MB as text in JSON takes up to twice as much.
const BODY_BYTES_MAX: usize = 4 << 20;

/// How long another cluster may take to respond.
const OTHER_TIMEOUT: Duration = Duration::from_secs(8);

/// How often a starting node is looked at.
const START_LOOK: Duration = Duration::from_secs(1);

/// The response of a starting node to requests for data.
const STARTING: &str =
    r#"{"error":{"name":"BROKER_NOT_AVAILABLE","code":8,"says":"The broker is starting"}}"#;

/// The path that runs SQL scripts. It is open to those who may use the console.
pub(super) const SQL: &str = "/sql";

/// The console of a node on one of its HTTP listeners.
#[derive(Clone)]
pub(super) struct ConsoleService {
    http: Arc<HttpState>,
    shared: Arc<Shared>,
    schemas: SchemaService,
    /// Whether only this machine can connect to the listener.
    is_local: bool,
}

/// What the listeners share.
#[derive(Default)]
struct Shared {
    /// Empty until there is a node.
    console: OnceLock<NodeConsole>,
    /// It only writes posted records, also where the console is off.
    writer: OnceLock<NodeConsole>,
    scripts: sql::Scripts,
    logins: Logins,
    ended: EndedTickets,
}

/// The node as the console sees it.
#[derive(Clone)]
struct ConsoleNode {
    state: State,
    schemas: SchemaService,
}

impl Cluster for ConsoleNode {
    type Gateway = admin::Gateway;

    fn gateway(&self, caller: &Arc<Caller>) -> admin::Gateway {
        gateway::transport(self.state.router.clone(), self.state.view.clone(), caller.clone())
    }

    fn findings(&self) -> Vec<broker::health::NodeFinding> {
        self.state.shared.health.findings_of_cluster(self.state.view().node.config.node_id)
    }

    async fn registry(&self, caller: &Arc<Caller>, path: String) -> Result<String, String> {
        let view = self.state.view();
        if view.node.config.http.schema_registry.is_empty() {
            return Err("this broker has no schema registry".into());
        }
        // Looking at records does not create the topic.
        if view.image.topic(SCHEMAS_TOPIC).is_none() {
            return Err("no schema is registered".into());
        }
        let request = api::Request { method: api::Method::Get, path, query: String::new(), body: Vec::new() };
        match self.schemas.answer_for(&self.state, caller, request).await {
            Ok(response) if response.status == 200 => Ok(response.body),
            Ok(response) => Err(console::registry_error(&response.body)),
            Err(_) => Err(format!("{} may not see it", caller.principal)),
        }
    }

    async fn look_at_other(&self, servers: String, client_config: String) -> Result<(String, usize), String> {
        let looked = tokio::time::timeout(OTHER_TIMEOUT, look_at_other(&servers, &client_config)).await;
        looked.unwrap_or_else(|_| Err(format!("{servers} does not respond")))
    }

    fn image(&self) -> Arc<Image> {
        self.state.view().image.clone()
    }

    fn cluster_id(&self) -> String {
        self.state.view().node.cluster_id.clone()
    }

    fn topic_config(&self, image: &Image, topic: &str) -> TopicConfig {
        let view = self.state.view();
        image.topic_config(topic, view.node.config.node_id, &view.node.fixed)
    }

    fn refused(&self, caller: &Caller, operation: Operation, resource: ResourceType, name: &str) {
        self.state.view().node.audit.refused(caller, operation, resource, name);
    }

    fn allows(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: ResourceType,
        names: &[&str],
    ) -> Vec<bool> {
        let view = self.state.view();
        let actions: Vec<Action<'_>> =
            names.iter().map(|name| Action { operation, resource, name: Some(*name) }).collect();
        let mut allowed = vec![false; names.len()];
        view.node.authorizer.authorize(&view.image, caller, &actions, &mut allowed);
        allowed
    }

    fn node(&self) -> BrokerId {
        self.state.view().node.config.node_id
    }

    fn now(&self) -> Now {
        self.state.clock.now()
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(work);
    }

    async fn sleep(&self, span: Span) {
        tokio::time::sleep(Duration::from_nanos(span.as_nanos())).await;
    }
}

impl ConsoleService {
    pub(super) fn new(http: Arc<HttpState>) -> Self {
        Self { schemas: SchemaService::new(http.clone()), http, shared: Arc::default(), is_local: false }
    }

    /// The same for another listener.
    pub(super) fn for_listener(&self, listener: &HttpSocket) -> Self {
        let address = listener.socket.local_addr();
        Self { is_local: address.is_ok_and(|address| address.ip().is_loopback()), ..self.clone() }
    }

    pub(super) const fn is_local(&self) -> bool {
        self.is_local
    }

    /// `None` if the console is off on this listener.
    fn console(&self, node: &State) -> Option<&NodeConsole> {
        let access = access(&node.view(), self.is_local)?;
        let new = || {
            let node = ConsoleNode { state: node.clone(), schemas: self.schemas.clone() };
            NodeConsole::new(node, access)
        };
        Some(self.shared.console.get_or_init(new))
    }

    /// Writes the JSON values of a request to a topic.
    pub(super) async fn ingest(
        &self,
        node: &State,
        caller: Caller,
        request: console::IngestRequest<'_>,
    ) -> Answer {
        let new = || {
            let node = ConsoleNode { state: node.clone(), schemas: self.schemas.clone() };
            NodeConsole::new(node, Access { is_read_only: false, needs_login: false, has_schemas: false })
        };
        respond(self.shared.writer.get_or_init(new).ingest(Arc::new(caller), request).await)
    }

    /// Lets the console note the figures of the last hour, if it is on.
    pub(super) async fn watch(self) {
        loop {
            tokio::time::sleep(START_LOOK).await;
            if let Some(console) = self.http.node.get().and_then(|node| self.console(node)) {
                console.watch().await;
            }
        }
    }

    pub(super) async fn answer(&self, client: &HttpClient, request: Request<Incoming>) -> Answer {
        let answered = match self.http.node.get() {
            Some(node) => self.handle(node, client, request).await,
            None => Err(Box::new(plain(StatusCode::SERVICE_UNAVAILABLE, "the node is starting\n"))),
        };
        answered.unwrap_or_else(|refused| *refused)
    }

    async fn handle(
        &self,
        node: &State,
        client: &HttpClient,
        request: Request<Incoming>,
    ) -> Result<Answer, Refused> {
        let Some(console) = self.console(node) else {
            let text = "The console is off on this listener. See ottla.console; try /metrics, /health/live or /health/ready\n";
            return Err(Box::new(plain(StatusCode::NOT_FOUND, text)));
        };
        let method = match *request.method() {
            hyper::Method::GET | hyper::Method::HEAD => Method::Get,
            // Only the schema registry has this one.
            hyper::Method::POST | hyper::Method::PUT => Method::Post,
            hyper::Method::DELETE => Method::Delete,
            _ => return Err(Box::new(plain(StatusCode::METHOD_NOT_ALLOWED, "only GET, POST and DELETE\n"))),
        };
        let (path, mut from) = (request.uri().path(), origin(request.headers()));
        // Browsers name their origin in each POST, so other programs need no marker.
        from.is_marked |= path == SQL && from.origin.is_none();
        console.admit(from, method).map_err(|refused| Box::new(respond(refused)))?;
        // The cookie of a login is sent only to the console's paths.
        if path == SQL || path.strip_prefix(console::API) == Some("sql") {
            return self.sql(console, (node, client), request).await;
        }
        if path == "/" || path == "/ui" {
            let mut response = plain(StatusCode::FOUND, "");
            response.headers_mut().insert(header::LOCATION, HeaderValue::from_static("/ui/"));
            return Ok(response);
        }
        if !path.starts_with(console::API) {
            return Ok(file(&request));
        }
        // Until the node has loaded the metadata, topics and users seem not to exist, and open pages would stop their requests.
        if *self.http.phase.lock().unwrap_or_else(PoisonError::into_inner) == Phase::Starting {
            return Ok(json(StatusCode::SERVICE_UNAVAILABLE, STARTING.to_owned()));
        }
        self.data(console, (node, client), method, request).await
    }

    async fn data(
        &self,
        console: &NodeConsole,
        (node, client): (&State, &HttpClient),
        method: Method,
        request: Request<Incoming>,
    ) -> Result<Answer, Refused> {
        let (head, incoming) = request.into_parts();
        let body = body(incoming, BODY_BYTES_MAX).await?;
        let path = head.uri.path().strip_prefix(console::API).unwrap_or_default();
        match (method, path) {
            (Method::Post, "login") => return self.login((node, client), &body).await,
            (Method::Post, "logout") => return Ok(self.logout((node, client), &head.headers).await),
            _ => {}
        }
        let caller = self.caller((node, client), &head.headers).await?;
        // Brokers can register after the console was made.
        if caller.principal == Principal::ANONYMOUS && requires_login(&node.view()) {
            return Ok(respond(console::login_needed()));
        }
        let is_logged_in = self.login_check((node, client), &head.headers, &caller);
        let answer = self.data_for(console, node, caller, (&head, method, path), &body).await?;
        let mut answer = while_logged_in(answer, StreamFormat::Events, is_logged_in);
        // The login may have ended in the meantime.
        let renewed =
            self.ticket(node, &head.headers).and_then(|ticket| ticket.renewed(node.clock.now().wall));
        if let Some(token) = renewed.and_then(|ticket| ticket.seal(&*node.view().node.encryption)) {
            set(answer.headers_mut(), header::SET_COOKIE, &cookie(&token, client.is_encrypted));
        }
        Ok(answer)
    }

    async fn data_for(
        &self,
        console: &NodeConsole,
        node: &State,
        caller: Caller,
        (head, method, path): (&Parts, Method, &str),
        body: &[u8],
    ) -> Result<Answer, Refused> {
        let query = head.uri.query().unwrap_or_default();
        if let Some(path) = path.strip_prefix("registry/") {
            // A check of compatibility changes nothing, so a console that is read only allows it.
            let effect = if path.starts_with("compatibility/") { Method::Get } else { method };
            console.check_user(&caller, effect).map_err(|refused| Box::new(respond(refused)))?;
            let method = match (method, &head.method) {
                (Method::Get, _) => api::Method::Get,
                (Method::Delete, _) => api::Method::Delete,
                (Method::Post, &hyper::Method::PUT) => api::Method::Put,
                (Method::Post, _) => api::Method::Post,
            };
            let (path, query, body) = (format!("/{path}"), query.to_owned(), body.to_vec());
            let request = api::Request { method, path, query, body };
            let response = match self.schemas.answer_for(node, &caller, request).await {
                Ok(response) => response,
                Err(refused) => return Ok(as_registry_error(refused, "application/json").await),
            };
            let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            return Ok(json(status, response.body));
        }
        let request = console::Request { method, path, query, body };
        Ok(respond(console.answer(Arc::new(caller), request).await))
    }

    async fn sql(
        &self,
        console: &NodeConsole,
        (node, client): (&State, &HttpClient),
        request: Request<Incoming>,
    ) -> Result<Answer, Refused> {
        let (head, incoming) = request.into_parts();
        let mut request = scripts::request(&head, incoming).await?;
        let caller = self.caller((node, client), &head.headers).await?;
        console.check_user(&caller, Method::Get).map_err(|refused| Box::new(respond(refused)))?;
        if caller.principal == Principal::ANONYMOUS && requires_login(&node.view()) {
            return Ok(respond(console::login_needed()));
        }
        node.check_login(&caller)?;
        request.read_only = console.check_user(&caller, Method::Post).is_err();
        let is_logged_in = self.login_check((node, client), &head.headers, &caller);
        let answer = scripts::answer(&self.http, &self.shared.scripts, &caller, request).await;
        Ok(while_logged_in(answer, StreamFormat::SqlLines, is_logged_in))
    }

    /// Returns a test of whether a new request with the same credentials would still be that of `caller`.
    fn login_check(
        &self,
        (node, client): (&State, &HttpClient),
        headers: &HeaderMap,
        caller: &Caller,
    ) -> impl Fn() -> bool + Send + use<> {
        let (service, node, client) = (self.clone(), node.clone(), client.clone());
        let (headers, principal) = (headers.clone(), caller.principal.clone());
        move || {
            service.user_of_cookie(&node, &headers).is_some()
                || node.still_accepts(&client, &headers, &principal)
        }
    }

    /// The login in the cookie of a request, if all nodes accept it.
    fn ticket(&self, node: &State, headers: &HeaderMap) -> Option<Ticket> {
        let view = node.view();
        let proofs = |user: &str| {
            State::proofs(&view, user).iter().map(|proof| since_last_logout(&view, user, proof)).collect()
        };
        let ticket = Ticket::open(token(headers)?, &*view.node.encryption, node.clock.now().wall, proofs)?;
        (!self.shared.ended.has(&ticket)).then_some(ticket)
    }

    /// The user of a request, by the cookie or as for other HTTP clients.
    async fn caller(
        &self,
        (node, client): (&State, &HttpClient),
        headers: &HeaderMap,
    ) -> Result<Caller, Refused> {
        match self.user_of_cookie(node, headers) {
            Some(user) => Ok(caller(Principal::user(user), client.host)),
            None => node.caller(client, headers).await,
        }
    }

    fn user_of_cookie(&self, node: &State, headers: &HeaderMap) -> Option<String> {
        self.ticket(node, headers).map(|ticket| ticket.user).or_else(|| {
            let login = self.shared.logins.find(headers, node.clock.now().mono)?;
            node.is_known(&node.view(), &login.user, login.password).then_some(login.user)
        })
    }

    async fn login(&self, (node, client): (&State, &HttpClient), body: &[u8]) -> Result<Answer, Refused> {
        let refuse = |status, says: &str| {
            let body = format!(
                "{{\"error\":{{\"name\":\"SASL_AUTHENTICATION_FAILED\",\"code\":58,\"says\":\"{says}\"}}}}"
            );
            Err(Box::new(json(status, body)))
        };
        if !client.is_encrypted && !client.host.is_loopback() {
            return refuse(
                StatusCode::FORBIDDEN,
                "Passwords are accepted over https only, except from this machine",
            );
        }
        let Some((user, password)) = console::login(body) else {
            return refuse(StatusCode::BAD_REQUEST, "Expected user and password");
        };
        let (view, digest) = (node.view(), PasswordDigest::of(password.as_bytes()));
        let checked = node.check_in_turn(&view, client.host, user, Secret::from(password.as_bytes())).await;
        let Ok(checked) = checked else {
            let says = "Too many logins of this user have failed: try again in a few seconds";
            return refuse(StatusCode::TOO_MANY_REQUESTS, says);
        };
        let Some(user) = checked else {
            let delay = Duration::from_nanos(view.node.config.sasl.failure_delay.as_nanos());
            tokio::time::sleep(delay).await;
            return refuse(StatusCode::UNAUTHORIZED, "User or password is wrong");
        };
        match self.begin(node, &view, Login { user, password: digest }) {
            Ok(token) => Ok(with_cookie(&token, client.is_encrypted)),
            Err(_) => refuse(StatusCode::SERVICE_UNAVAILABLE, "The system has no random numbers"),
        }
    }
}

impl ConsoleService {
    /// The browser keeps its cookie if the other nodes would still accept it, so that the user can try again.
    async fn logout(&self, (node, client): (&State, &HttpClient), headers: &HeaderMap) -> Answer {
        self.shared.logins.end(headers);
        if let Some(ticket) = self.ticket(node, headers) {
            let view = node.view();
            let own = Arc::new(Caller::of_node(view.node.config.node_id));
            let gateway = gateway::transport(node.router.clone(), node.view.clone(), own);
            if let Err(cause) = logout::store(&view, gateway, &ticket.user).await {
                let says = format!("The logout cannot be stored, so you are still logged in: {cause}");
                let error = json!({ "error": { "name": "BROKER_NOT_AVAILABLE", "code": 8, "says": says } });
                return json(StatusCode::SERVICE_UNAVAILABLE, error.to_string());
            }
            self.shared.ended.add(ticket, node.clock.now().wall);
        }
        with_cookie("", client.is_encrypted)
    }

    /// Begins a login, and returns what the cookie contains.
    fn begin(&self, node: &State, view: &View, login: Login) -> std::io::Result<String> {
        let now = node.clock.now();
        if let Some(proof) = State::proof(view, &login.user, login.password) {
            let ticket =
                Ticket::new(login.user.clone(), since_last_logout(view, &login.user, &proof), now.wall)?;
            if let Some(token) = ticket.seal(&*view.node.encryption) {
                return Ok(token);
            }
        }
        self.shared.logins.begin(login, now.mono)
    }
}

/// The id of another cluster, and how many topics it has, as `ottla mirror link test` shows them.
async fn look_at_other(servers: &str, client_config: &str) -> Result<(String, usize), String> {
    let set = match client_config {
        "" => Overrides::new(),
        file => settings::read_requested_file(file)?,
    };
    let security = Security::from_settings(&set).map_err(|error| error.to_string())?;
    let servers = parse_addresses(servers).map_err(|error| error.to_string())?;
    let admin = Admin::new(ClusterSettings { security, fail_fast: true, ..ClusterSettings::new(servers) });
    let cluster = admin.cluster_id().await.map_err(|error| error.to_string())?;
    let topics = admin.describe_all_topics().await.map_err(|error| error.to_string())?;
    Ok((cluster, topics.iter().filter(|topic| !topic.is_internal).count()))
}

/// Who may use the console on a listener. `None` if it is off there.
pub(super) fn access(view: &View, is_local: bool) -> Option<Access> {
    let config = &view.node.config;
    let has_sasl = !config.sasl.listeners.is_empty();
    let is_read_only = match config.http.console {
        Some(ConsoleMode::Off) => return None,
        Some(ConsoleMode::ReadOnly) => true,
        Some(ConsoleMode::On) => false,
        None if is_local || has_sasl => false,
        None => return None,
    };
    let has_schemas = !config.http.schema_registry.is_empty();
    Some(Access { is_read_only, needs_login: has_sasl || requires_login(view), has_schemas })
}

fn origin(headers: &HeaderMap) -> Origin<'_> {
    let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    Origin {
        host: text("host"),
        origin: text("origin"),
        fetch_site: text("sec-fetch-site"),
        is_marked: text(console::MARKER) == Some("1"),
    }
}

/// A file of the pages.
fn file(request: &Request<Incoming>) -> Answer {
    let Some(file) = console::file(request.uri().path()) else {
        return plain(StatusCode::NOT_FOUND, "there is no such file\n");
    };
    let headers = request.headers();
    let has = |name: header::HeaderName, wanted: &str| {
        headers.get(name).and_then(|value| value.to_str().ok()).is_some_and(|value| value.contains(wanted))
    };
    let is_unchanged = has(header::IF_NONE_MATCH, &file.etag());
    let is_gzip = has(header::ACCEPT_ENCODING, "gzip");
    let mut response = match (is_unchanged, is_gzip) {
        (true, _) => typed(StatusCode::NOT_MODIFIED, file.content_type(), ""),
        (false, true) => typed(StatusCode::OK, file.content_type(), file.gzip),
        (false, false) => typed(StatusCode::OK, file.content_type(), file.plain),
    };
    let lifetime = if file.is_immutable() { "public, max-age=31536000, immutable" } else { "no-cache" };
    let headers = response.headers_mut();
    set(headers, header::CACHE_CONTROL, lifetime);
    set(headers, header::ETAG, &file.etag());
    set(headers, header::VARY, "Accept-Encoding");
    set(headers, header::CONTENT_SECURITY_POLICY, console::CONTENT_SECURITY_POLICY);
    set(headers, header::REFERRER_POLICY, "no-referrer");
    set(headers, header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    if is_gzip && !is_unchanged {
        set(headers, header::CONTENT_ENCODING, "gzip");
    }
    response
}

fn set(headers: &mut HeaderMap, name: header::HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(name, value);
    }
}

fn respond(response: console::Response) -> Answer {
    match response {
        console::Response::Json(status, body) => {
            json(StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), body)
        }
        console::Response::Events(console::Events { receiver, work }) => {
            tokio::spawn(work);
            let mut response = json(StatusCode::OK, String::new());
            set(response.headers_mut(), header::CONTENT_TYPE, "text/event-stream");
            *response.body_mut() = Payload::Stream(receiver);
            response
        }
    }
}

fn json(status: StatusCode, body: String) -> Answer {
    let mut response = typed(status, "application/json", body);
    let headers = response.headers_mut();
    set(headers, header::CACHE_CONTROL, "no-store");
    set(headers, header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    set(headers, header::HeaderName::from_static("ottla-version"), console::VERSION);
    response
}

fn with_cookie(token: &str, is_encrypted: bool) -> Answer {
    let mut response = json(StatusCode::OK, "{}".into());
    set(response.headers_mut(), header::SET_COOKIE, &cookie(token, is_encrypted));
    response
}
