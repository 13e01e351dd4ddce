//! `POST /topics/NAME`: who may post records, from which web pages, and with which headers.

use super::connections::{Answer, HttpClient, Refused, body, plain};
use super::console::ConsoleService;
use super::{HttpState, Phase, State};
use broker::{Operation, Principal, ResourceType};
use bytes::Bytes;
use codec::{Codec, CodecError};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::{HeaderMap, Method, Request, StatusCode};
use std::sync::PoisonError;

/// The name of a topic follows it.
pub(super) const PREFIX: &str = "/topics/";
/// Applies before and after decompression.
const BODY_BYTES_MAX: usize = 4 << 20;
const ALLOWED_HEADERS: &str = "authorization, content-type, content-encoding, idempotency-key";
const REST_PROXY: &str = "This Content-Type is for the Confluent REST Proxy, whose envelope is not supported. Nothing was written. \
    Post an array of the values as application/json, without \"records\" and \"value\" around them, and name the key with ?key=FIELD\n";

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
    // A beacon is always sent with credentials. The console's cookie does not count here.
    if let Some(origin) = origin {
        answer.headers_mut().extend([
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin),
            (header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true")),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static(ALLOWED_HEADERS)),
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
        Method::POST => {}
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
    // A client that is still sending its body may miss the response.
    let body = body(incoming, BODY_BYTES_MAX).await?;
    if is_for_rest_proxy(&head.headers) {
        return refuse(StatusCode::UNSUPPORTED_MEDIA_TYPE, REST_PROXY);
    }
    let request = console::IngestRequest {
        topic,
        query: head.uri.query().unwrap_or_default(),
        body: &decompress(&head.headers, body)?,
        // Unrelated requests can have an empty key, for instance from a variable that is not set.
        idempotency_key: head
            .headers
            .get("idempotency-key")
            .map(HeaderValue::as_bytes)
            .filter(|key| !key.is_empty()),
    };
    Ok(console.ingest(node, caller, request).await)
}

/// The REST Proxy has the same route. Only the content type distinguishes its envelope from a plain record.
fn is_for_rest_proxy(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    content_type
        .is_some_and(|name| name.as_bytes().to_ascii_lowercase().starts_with(b"application/vnd.kafka"))
}

fn decompress(headers: &HeaderMap, body: Bytes) -> Result<Bytes, Refused> {
    let encodings: Vec<_> =
        headers.get_all(header::CONTENT_ENCODING).iter().map(HeaderValue::as_bytes).collect();
    match encodings.join(&b',').to_ascii_lowercase().as_slice() {
        b"" | b"identity" => return Ok(body),
        b"gzip" | b"x-gzip" => {}
        _ => {
            let text = "This Content-Encoding is not supported. Send the body with gzip, or uncompressed\n";
            let mut answer = plain(StatusCode::UNSUPPORTED_MEDIA_TYPE, text);
            answer.headers_mut().insert(header::ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
            return Err(Box::new(answer));
        }
    }
    codec::decompress(Codec::Gzip, &body, BODY_BYTES_MAX as u64).map(Bytes::from).map_err(|error| {
        Box::new(if let CodecError::TooLarge { ceiling } = error {
            let text = format!(
                "The decompressed body has more than {ceiling} bytes. Send fewer records per request\n"
            );
            plain(StatusCode::PAYLOAD_TOO_LARGE, text)
        } else {
            let text = "The body is not valid gzip. Compress it, or remove the header Content-Encoding\n";
            plain(StatusCode::BAD_REQUEST, text)
        })
    })
}
