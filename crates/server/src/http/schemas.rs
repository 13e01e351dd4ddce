//! The schema registry by HTTP: rights, headers, and schemas by id, which never change and are kept here for a moment.

use super::connections::{Answer, HttpClient, Refused, Service, body, plain, typed};
use super::{HttpState, State, login, rebinding};
use base::{Instant, Span};
use broker::audit::Change;
use broker::{CLUSTER_NAME, Caller, Operation, ResourceType, SchemaCall, SchemaCallback, SchemasMail};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::{HeaderMap, Request, StatusCode, header};
use jobs::protocol::SchemaReply;
use schema_registry::api::{self, Failure, Method, Need, Response};
use schema_registry::registry::names;
use serde_json::json;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::oneshot;
use wire::ErrorCode;

/// The largest request. A schema takes at most 1 MB; as text in JSON it may take twice as much.
const BODY_BYTES_MAX: usize = 4 << 20;
/// How long a schema by id is answered without the registry. It can only be deleted for good in the meantime.
const KEPT_FOR: Span = Span::from_secs(5);
/// The most responses that are kept, and the largest of them.
const KEPT_MAX: usize = 2_000;
const KEPT_BYTES_MAX: usize = 16 << 10;

/// The error code of a denied operation in Confluent's API.
const FORBIDDEN_CODE: u16 = 40301;

/// The types of JSON that clients use, the usual one first.
const TYPES: [&str; 3] =
    ["application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"];

/// The schema registry.
#[derive(Clone)]
pub(super) struct SchemaService {
    http: Arc<HttpState>,
    kept: Arc<Mutex<HashMap<String, (Instant, Response)>>>,
}

impl SchemaService {
    pub(super) fn new(http: Arc<HttpState>) -> Self {
        Self { http, kept: Arc::default() }
    }
}

impl Service for SchemaService {
    async fn answer(&self, client: &HttpClient, request: Request<Incoming>) -> Answer {
        let Some(content_type) = accepted(request.headers()) else {
            return json(TYPES[0], &failure(406, "HTTP 406 Not Acceptable"));
        };
        let answered = match self.http.node.get() {
            Some(node) => self.handle(node, client, request).await,
            None => Ok(Failure::unavailable(50004, "The node is starting").into()),
        };
        match answered {
            Ok(response) => json(content_type, &response),
            Err(refused) => as_registry_error(refused, content_type).await,
        }
    }
}

/// A refusal in plain text as the registry's JSON, which is all that its clients can parse.
pub(super) async fn as_registry_error(refused: Refused, content_type: &str) -> Answer {
    let (head, text) = refused.into_parts();
    let Ok(text) = text.collect().await;
    let code = if head.status == StatusCode::FORBIDDEN { FORBIDDEN_CODE } else { head.status.as_u16() };
    let body = json!({ "error_code": code, "message": String::from_utf8_lossy(&text.to_bytes()).trim() });
    let mut answer = typed(head.status, content_type, body.to_string());
    if let Some(challenge) = head.headers.get(header::WWW_AUTHENTICATE) {
        answer.headers_mut().insert(header::WWW_AUTHENTICATE, challenge.clone());
    }
    answer
}

impl SchemaService {
    async fn handle(
        &self,
        node: &State,
        client: &HttpClient,
        request: Request<Incoming>,
    ) -> Result<Response, Refused> {
        let (head, incoming) = request.into_parts();
        rebinding::check(&self.http, client, &head.headers)?;
        let method = match head.method {
            hyper::Method::GET | hyper::Method::HEAD => Method::Get,
            hyper::Method::POST => Method::Post,
            hyper::Method::PUT => Method::Put,
            hyper::Method::DELETE => Method::Delete,
            _ => return Ok(failure(405, "HTTP 405 Method Not Allowed")),
        };
        if matches!(method, Method::Post | Method::Put) && !is_json(&head.headers) {
            return Ok(failure(415, "HTTP 415 Unsupported Media Type"));
        }
        let caller = node.caller(client, &head.headers).await?;
        let (path, query) = (head.uri.path().to_owned(), head.uri.query().unwrap_or_default().to_owned());
        let body = body(incoming, BODY_BYTES_MAX).await?.to_vec();
        self.answer_for(node, &caller, api::Request { method, path, query, body }).await
    }

    /// Answers a request of this client, if it has the rights.
    pub(super) async fn answer_for(
        &self,
        node: &State,
        caller: &Caller,
        request: api::Request,
    ) -> Result<Response, Refused> {
        check(node, caller, &request)?;
        let is_change = matches!(api::needs(&request), Need::Write(_) | Need::Administer);
        let what = is_change.then(|| format!("{:?} {}", request.method, request.path));
        let response = self.respond(node, request).await;
        if let Some(what) = what {
            let outcome = match response.status {
                ..300 => ErrorCode::None,
                300..500 => ErrorCode::InvalidRequest,
                500.. => ErrorCode::UnknownServerError,
            };
            node.view().node.audit.changed(caller, &Change { api: "SchemaRegistry", what, outcome });
        }
        check_subjects(node, caller, &response)?;
        Ok(response)
    }

    /// Looks up or registers a schema for a SQL worker. Looking does not create the registry's topic.
    pub(super) async fn for_worker(
        &self,
        node: &State,
        caller: &Caller,
        path: String,
        body: Option<String>,
    ) -> SchemaReply {
        if body.is_none() && node.view().image.topic(cluster::SCHEMAS_TOPIC).is_none() {
            return SchemaReply::Missing("no schema is registered in this cluster".to_owned());
        }
        let (method, permission) =
            if body.is_some() { (Method::Post, "Write") } else { (Method::Get, "Describe") };
        let request =
            api::Request { method, path, query: String::new(), body: body.unwrap_or_default().into_bytes() };
        match self.answer_for(node, caller, request).await {
            Ok(response) => SchemaReply::of_response(response.status, &response.body),
            Err(_) => SchemaReply::Failed(format!(
                "{} lacks the permission {permission} on its topic",
                caller.principal
            )),
        }
    }

    async fn respond(&self, node: &State, request: api::Request) -> Response {
        let kept = || self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if request.method != Method::Get || !is_by_id(&request.path) {
            let is_deletion = request.method == Method::Delete;
            let response = call(node, request).await;
            if is_deletion {
                kept().clear();
            }
            return response;
        }
        let key = format!("{}?{}", request.path, request.query);
        let now = node.clock.now().mono;
        if let Some((until, response)) = kept().get(&key)
            && now < *until
        {
            return response.clone();
        }
        let response = call(node, request).await;
        if response.status == 200 && response.body.len() <= KEPT_BYTES_MAX {
            let mut kept = kept();
            if kept.len() >= KEPT_MAX {
                kept.clear();
            }
            kept.insert(key, (now + KEPT_FOR, response.clone()));
        }
        response
    }
}

/// Whether a path names a schema by its id alone. What else there is below an id can change.
fn is_by_id(path: &str) -> bool {
    path.strip_prefix("/schemas/ids/").is_some_and(|id| !id.contains('/'))
}

/// Sends a request to the schemas owner.
async fn call(node: &State, request: api::Request) -> Response {
    let (sender, receiver) = oneshot::channel();
    // Sending fails only if the client has gone.
    let callback = SchemaCallback::new(move |response| drop(sender.send(response)));
    node.router.send(SchemasMail::Call(SchemaCall { request: Arc::new(request), callback }));
    receiver.await.unwrap_or_else(|_| Failure::unavailable(50004, "The node is about to end").into())
}

/// Subjects have the rights of the topic whose name they begin with, as `orders-value` does.
fn topic_of(subject: &str) -> &str {
    let (_, name) = names::split(subject);
    name.strip_suffix("-value").or_else(|| name.strip_suffix("-key")).unwrap_or(name)
}

fn check(node: &State, caller: &Caller, request: &api::Request) -> Result<(), Refused> {
    node.check_login(caller)?;
    for subject in api::referenced_subjects(request) {
        node.authorize(caller, Operation::Describe, ResourceType::Topic, topic_of(&subject))?;
    }
    match api::needs(request) {
        Need::Nothing => Ok(()),
        Need::Read(subject) => {
            node.authorize(caller, Operation::Describe, ResourceType::Topic, topic_of(&subject))
        }
        Need::Write(subject) => {
            node.authorize(caller, Operation::Write, ResourceType::Topic, topic_of(&subject))
        }
        Need::List => node.authorize(caller, Operation::Describe, ResourceType::Cluster, CLUSTER_NAME),
        Need::Administer => node.authorize(caller, Operation::Alter, ResourceType::Cluster, CLUSTER_NAME),
    }
}

/// A schema by its id is shown to clients that may read a subject that has it. Others do not learn the topics' names.
fn check_subjects(node: &State, caller: &Caller, response: &Response) -> Result<(), Refused> {
    let may_read =
        |subject: &String| node.may(caller, Operation::Describe, ResourceType::Topic, topic_of(subject));
    match response.subjects.first() {
        Some(first) if !response.subjects.iter().any(may_read) => {
            node.view().node.audit.refused(caller, Operation::Describe, ResourceType::Topic, topic_of(first));
            Err(login::lacks(caller, "Describe on a topic that uses this schema"))
        }
        Some(_) | None => Ok(()),
    }
}

fn is_json(headers: &HeaderMap) -> bool {
    // A page of any site can make a browser post a body without a type, but not one with these types.
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return !headers.contains_key(header::ORIGIN) };
    let text = value.to_str().unwrap_or_default();
    let name = text.split(';').next().unwrap_or_default().trim();
    TYPES.contains(&name) || name == "application/octet-stream"
}

/// The type of the response, by the header `Accept`.
fn accepted(headers: &HeaderMap) -> Option<&'static str> {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let Some(accept) = accept.filter(|text| !text.trim().is_empty()) else { return Some(TYPES[0]) };
    let mut names = accept.split(',').map(|item| item.split(';').next().unwrap_or_default().trim());
    // Old Java clients send `*` for `*/*`.
    names.find_map(|name| match name {
        "*" | "application/*" => Some(TYPES[0]),
        name if name.starts_with("*/") => Some(TYPES[0]),
        name => TYPES.into_iter().find(|known| *known == name),
    })
}

fn failure(status: u16, text: &str) -> Response {
    let body = format!("{{\"error_code\":{status},\"message\":\"{text}\"}}");
    Response { status, body, subjects: Vec::new() }
}

fn json(content_type: &str, response: &Response) -> Answer {
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if status == StatusCode::NO_CONTENT {
        return plain(status, Bytes::new());
    }
    typed(status, content_type, response.body.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: header::HeaderName, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name, header::HeaderValue::from_static(value))])
    }

    #[test]
    fn the_usual_type_is_sent_unless_the_client_wants_another() {
        let accepted = |value| accepted(&headers(header::ACCEPT, value));
        assert_eq!(accepted("application/json, */*;q=0.1"), Some(TYPES[2]));
        assert_eq!(accepted("text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"), Some(TYPES[0]));
        assert_eq!(accepted("text/html"), None);
        assert_eq!(super::accepted(&HeaderMap::new()), Some(TYPES[0]));
    }

    #[test]
    fn bodies_are_json() {
        assert!(is_json(&headers(
            header::CONTENT_TYPE,
            "application/vnd.schemaregistry.v1+json; charset=utf-8"
        )));
        assert!(!is_json(&headers(header::CONTENT_TYPE, "text/plain")));
        assert!(is_json(&HeaderMap::new()));
        assert!(!is_json(&headers(header::ORIGIN, "https://shop.example")));
    }

    #[test]
    fn subjects_belong_to_topics() {
        assert_eq!(topic_of("orders-value"), "orders");
        assert_eq!(topic_of(":.c:orders-key"), "orders");
        assert_eq!(topic_of("com.example.Order"), "com.example.Order");
    }
}
