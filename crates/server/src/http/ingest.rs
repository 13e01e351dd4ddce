//! `POST /topics/NAME`: who may post records, and from which web pages.

use super::connections::{Answer, HttpClient, Refused, body, plain};
use super::console::ConsoleService;
use super::{HttpState, Phase, State};
use broker::{Operation, Principal, ResourceType};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::{Method, Request, StatusCode};
use std::sync::PoisonError;

/// The name of a topic follows it.
pub(super) const PREFIX: &str = "/topics/";
const BODY_BYTES_MAX: usize = 4 << 20;

pub(super) async fn answer(
    http: &HttpState,
    console: &ConsoleService,
    client: &HttpClient,
    request: Request<Incoming>,
) -> Answer {
    let is_ready = *http.phase.lock().unwrap_or_else(PoisonError::into_inner) == Phase::Ready;
    let Some(node) = http.node.get().filter(|_| is_ready) else {
        return plain(StatusCode::SERVICE_UNAVAILABLE, "the node is not ready\n");
    };
    let origin = request.headers().get(header::ORIGIN).cloned();
    let is_allowed = |origin: &HeaderValue| {
        node.view().node.config.http.ingest_origins.iter().any(|one| one == "*" || origin == one)
    };
    if origin.as_ref().is_some_and(|origin| !is_allowed(origin)) {
        return plain(
            StatusCode::FORBIDDEN,
            "Pages of this origin may not post records. See ottla.http.ingest.origins\n",
        );
    }
    let mut answer = post(node, console, client, request).await.unwrap_or_else(|refused| *refused);
    // Credentials are not allowed, so a browser adds none by itself to a request whose response it shows.
    if let Some(origin) = origin {
        answer.headers_mut().extend([
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("authorization, content-type")),
            (header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("3600")),
            (header::VARY, HeaderValue::from_static("Origin")),
        ]);
    }
    answer
}

async fn post(
    node: &State,
    console: &ConsoleService,
    client: &HttpClient,
    request: Request<Incoming>,
) -> Result<Answer, Refused> {
    let refuse = |status, text: &'static str| Err(Box::new(plain(status, text)));
    let view = node.view();
    let (setting, has_sasl) = (view.node.config.http.ingest, !view.node.config.sasl.listeners.is_empty());
    if !setting.unwrap_or(console.is_local() || has_sasl) {
        return refuse(
            StatusCode::NOT_FOUND,
            "Posting records is off on this listener. See ottla.http.ingest.enable\n",
        );
    }
    let (head, incoming) = request.into_parts();
    match head.method {
        Method::OPTIONS => return Ok(plain(StatusCode::NO_CONTENT, "")),
        Method::POST
            if head.headers.get(header::CONTENT_ENCODING).is_none_or(|encoding| encoding == "identity") => {}
        Method::POST => {
            return refuse(StatusCode::UNSUPPORTED_MEDIA_TYPE, "Compressed requests are not supported\n");
        }
        _ => return refuse(StatusCode::METHOD_NOT_ALLOWED, "POST JSON or JSON lines here\n"),
    }
    let (caller, topic) = (node.caller(client, &head.headers).await?, &head.uri.path()[PREFIX.len()..]);
    node.check_login(&caller)?;
    if setting.is_none() && has_sasl && caller.principal == Principal::ANONYMOUS {
        return Err(super::login::login_needed(
            "A login is needed, unless ottla.http.ingest.enable is true.\n",
        ));
    }
    node.authorize(&caller, Operation::Write, ResourceType::Topic, topic)?;
    let (body, query) = (body(incoming, BODY_BYTES_MAX).await?, head.uri.query().unwrap_or_default());
    Ok(console
        .ingest(
            node,
            caller,
            console::Request { method: console::Method::Post, path: topic, query, body: &body },
        )
        .await)
}
